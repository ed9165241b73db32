//! The stable types of `alluvium-types`.

use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::str::FromStr;

use alluvium_types::{
    BucketPlace, Codec, Command, Credentials, DataType, DatasetId, DatasetKey, DatasetName,
    DatasetOptions, ErrorKind, Field, FieldId, FileId, Incarnation, LogIndex, Metric, PersonalKind,
    PolicySetting, Recipe, Rejection, Role, Schema, SchemaChange, SchemaVersion, Sequence,
    SessionId, SessionRef, TextFormat, TimeUnit,
};

structs! {
    DatasetKey { id: DatasetId, incarnation: Incarnation }
    DatasetOptions { recipe: Recipe, seal_bytes: u64, seal_rows: u64 }
    Field { id: FieldId, name: String, data_type: DataType, nullable: bool }
    Recipe { writer_version: u16, codec: Codec, row_group_rows: u32 }
    Schema { fields: Vec<Field>, key_columns: Vec<String> }
    SessionRef { id: SessionId, sequence: Sequence }
    BucketPlace {
        url: String, endpoint: Option<String>, region: Option<String>, allow_http: bool,
        credentials: Credentials,
    }
}

enums! {
    Codec { Uncompressed, Snappy, Zstd { level: u8 }, Lz4Raw }
    Command {
        OpenSession(_), Register(_), Evolve(_), Stage(_), Append(_), Upsert(_), Tombstone(_),
        Seal(_), Compact(_), Attest(_), Expire(_), Swept(_), Drop(_), Checkpoint(_), Transaction(_),
        PutView(_), DropView(_), Access(_), OpenSessionOf(_), Bucket(_), Keep(_), Blob(_),
        AttestIn(_), PutViewOver(_), Maintenance(_), RegisterWith(_), Keyed(_), Catalog(_),
        Erasure(_),
    }
    DataType {
        Boolean, Int8, Int16, Int32, Int64, UInt8, UInt16, UInt32, UInt64, Float32, Float64, Utf8,
        Binary, FixedSizeBinary(u16), Date32, Time64Microsecond,
        Timestamp(TimeUnit, Option<String>), Decimal128(u8, i8), List(Box<Field>),
        Struct(Vec<Field>), Vector(u16), Duration(TimeUnit), Formatted(TextFormat),
    }
    ErrorKind {
        InvalidArgument, NotFound, Conflict, Precondition, Unauthenticated, PermissionDenied,
        ResourceExhausted, Unavailable, DeadlineExceeded, StorageFull, Corrupt, OutOfRange,
        Internal,
    }
    Metric { L2, Cosine, InnerProduct }
    PolicySetting { SealAfter(Option<u64>), AutoCompact(bool), Retention(Option<u64>), Lance(bool) }
    Rejection {
        SessionExpired { session: SessionId },
        SequenceConflict { session: SessionId, sequence: Sequence },
        SequenceTooOld { session: SessionId, sequence: Sequence, window: u64 },
        DatasetNotFound { dataset: DatasetKey },
        SchemaConflict { name: DatasetName, dataset: DatasetKey },
        ExpectedIndex { expected: LogIndex, actual: LogIndex },
        SchemaVersion { found: SchemaVersion, current: SchemaVersion },
        Illegal { command: _, reason: String }, Keyless, NoRows, ColumnNotFound { column: String },
        NotWider { column: String, from: DataType, to: DataType },
        AddedNotNullable { column: String }, KeyColumn { column: String },
        Upload { upload: _, reason: _ }, TooManyUploads { limit: u32 },
        File { file: FileId, reason: _ }, NothingToCompact,
        CompactionTooLarge { files_max: u64, rows_max: u64 },
        IndexOutOfRange { index: LogIndex, low: LogIndex, high: LogIndex },
        Conservation { rows_in: u64, rows_hidden: u64, rows_out: u64 },
        NameTaken { name: DatasetName, is_view: bool }, ViewNotFound { name: DatasetName },
        ViewsNeed { what: String, views: Vec<DatasetName> }, UserExists { name: _ },
        UserNotFound { name: _ }, LastAdmin { name: _ }, BucketExists { name: _ },
        BucketNotFound { name: String }, BucketInUse { name: _, datasets: Vec<DatasetName> },
        BucketProtected { name: _ }, BucketHasBlobs { name: _, blob: String },
        NotMovable { reason: _ }, BlobNotFound { bucket: _, name: String },
        BaseChanged { base: DatasetName }, LanceColumn { column: String, reason: _ },
        Index { name: String, reason: _ }, Profile { name: String, reason: _ },
        Connector { table: DatasetName, reason: _ }, Catalog(_), Definition(_),
    }
    Role { Reader, Writer, Admin }
    SchemaChange {
        Add(Field), Widen { column: String, to: DataType }, Rename { column: String, to: String },
        Drop { column: String },
    }
    TextFormat { Uuid, Json, Jsonb }
    TimeUnit { Second, Millisecond, Microsecond, Nanosecond }
    Credentials { Environment, File { path: String } }
}

variants! {
    PersonalKind { Name, Email, Phone, CardNumber }
}

functions! {
    Command::dataset(&Command) -> Option<DatasetKey>;
    Command::format(&Command) -> u16;
    Command::inline_rows(&Command) -> Option<u32>;
    Command::inline_keys(&Command, &[u8]) -> Option<u32>;
    DataType::has_exact_equality(&DataType) -> bool;
    DataType::widens_to(&DataType, &DataType) -> bool;
    DataType::holds_decimals(&DataType) -> bool;
    DataType::holds_vectors(&DataType) -> bool;
    DataType::children(&DataType) -> &[Field];
    DataType::from_text(&str) -> Option<DataType>;
    DatasetId::of(&DatasetName) -> DatasetId;
    DatasetOptions::standard() -> DatasetOptions;
    ErrorKind::name(ErrorKind) -> &'static str;
    Metric::name(Metric) -> &'static str;
    Metric::operator(Metric) -> &'static str;
    Metric::operator_class(Metric) -> &'static str;
    PersonalKind::name(PersonalKind) -> &'static str;
    Recipe::newest_writer_of(u16) -> u16;
    Recipe::fault(&Recipe) -> Option<&'static str>;
    Recipe::standard() -> Recipe;
    Rejection::kind(&Rejection) -> ErrorKind;
    Rejection::stored_text(&Rejection) -> String;
    Role::name(Role) -> &'static str;
    Schema::check_lance(&Schema) -> Result<(), Rejection>;
    Schema::field(&Schema, &str) -> Option<&Field>;
    Schema::key_fields(&Schema) -> Vec<&Field>;
    TextFormat::name(TextFormat) -> &'static str;
    TextFormat::named(&str) -> Option<TextFormat>;
    TimeUnit::symbol(TimeUnit) -> &'static str;
    BucketPlace::is_memory(&BucketPlace) -> bool;
    BucketPlace::is_nested_with(&BucketPlace, &BucketPlace) -> bool;
    LogIndex(u64) -> LogIndex;
    FileId(u64) -> FileId;
    SessionId(u64) -> SessionId;
    Sequence(u64) -> Sequence;
    Incarnation(u64) -> Incarnation;
    FieldId(u32) -> FieldId;
    SchemaVersion(u32) -> SchemaVersion;
    DatasetId([u8; 16]) -> DatasetId;
    LogIndex::next(LogIndex) -> LogIndex;
    DatasetName::as_str(&DatasetName) -> &str;
}

implements! {
    [Send + Sync + Clone + Eq + std::error::Error] { Rejection }
    [Send + Sync + Copy + Eq + Ord + Hash] { DatasetId }
    [Send + Sync + Debug + Clone + Eq] {
        Command, DatasetOptions, Recipe, SchemaChange, BucketPlace, Credentials,
    }
    [Send + Sync + Debug + Clone + Eq + Hash] { DataType, Field, Schema }
    [Send + Sync + Debug + Clone + Eq + Ord + Hash] { DatasetName }
    [Send + Sync + Debug + Copy + Eq] { Codec, Metric, PersonalKind, PolicySetting, SessionRef }
    [Send + Sync + Debug + Copy + Eq + Hash] { ErrorKind, TextFormat, TimeUnit }
    [Send + Sync + Debug + Copy + Eq + Ord + Hash] { DatasetKey, Role }
    [Send + Sync + Debug + Copy + Ord + Hash] {
        LogIndex, FileId, SessionId, Sequence, Incarnation, FieldId, SchemaVersion,
    }
    [Display] { DatasetName, DataType, LogIndex, Rejection }
    [FromStr] { DatasetName }
}
