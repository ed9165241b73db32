//! What apply answers. A rejected command is an answer, not an error: every replica gives the same.

use bincode::{Decode, Encode};

use crate::stored_text::shown;
use crate::{
    BucketName, CommandKind, DataType, DatasetKey, DatasetName, ErrorKind, FileId, IndexFault,
    LogIndex, ProfileFault, SchemaVersion, Sequence, SessionId, UploadId, UserName,
};

mod fault;

pub use fault::{FileFault, LanceFault, MoveFault, UploadFault};

/// The answer to one entry, and the index that a reader needs to see its effect.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Response {
    /// The entry's index. A retry gets the index of the first try.
    pub index: LogIndex,
    /// What happened.
    pub outcome: Outcome,
}

/// What an entry did.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Outcome {
    /// A session was opened.
    SessionOpened {
        /// Its id.
        session: SessionId,
    },
    /// A dataset is registered.
    Registered {
        /// Its identity.
        dataset: DatasetKey,
        /// Its current schema.
        schema_version: SchemaVersion,
        /// Whether it was there before.
        existing: bool,
    },
    /// A dataset has a new schema.
    Evolved {
        /// The new schema's number.
        schema_version: SchemaVersion,
    },
    /// A part waits for its command.
    Staged {
        /// Its upload.
        upload: UploadId,
        /// Its number.
        part: u32,
    },
    /// Rows were added.
    Appended {
        /// How many.
        rows: u64,
    },
    /// Rows were added, and older ones with their keys hidden.
    Upserted {
        /// How many were added.
        rows: u64,
    },
    /// Keys are hidden below this index.
    Tombstoned {
        /// How many distinct keys.
        keys: u64,
    },
    /// Deltas were cut.
    Sealed {
        /// The planned file; none when there was nothing to cut.
        file: Option<FileId>,
        /// Rows it will have.
        rows: u64,
    },
    /// A compaction was planned.
    CompactionPlanned {
        /// Its output.
        file: FileId,
    },
    /// A file was attested.
    Attested {
        /// The file.
        file: FileId,
    },
    /// The floor moved.
    Expired {
        /// The floor now.
        floor: LogIndex,
        /// Metadata versions pruned by this entry.
        versions_pruned: u64,
        /// Whether another expire would prune more.
        more: bool,
    },
    /// Files are known to be gone.
    Swept {
        /// How many.
        files: u64,
    },
    /// The dataset ended.
    Dropped,
    /// The command changed nothing.
    Rejected(Rejection),
    /// Every replica noted or compared its digest.
    Checked,
    /// All steps of a transaction took effect.
    Committed {
        /// How many.
        steps: u32,
    },
    /// A view is defined.
    ViewPut {
        /// Whether it took the place of another definition.
        replaced: bool,
    },
    /// The view ended.
    ViewDropped,
    /// Who may do what has changed.
    AccessChanged,
    /// Which buckets there are has changed, or is what was asked for.
    BucketsChanged,
    /// How the dataset is kept has changed, or is what was asked for.
    Kept,
    /// What users keep under a name has changed.
    BlobChanged,
    /// A maintenance command took effect, or had nothing to do.
    Maintained,
}

/// Why a command changed nothing.
///
/// Apply stores the text of some variants: read `stored_text.rs` before rewording one.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum Rejection {
    /// The session is not open: it expired, or never was.
    #[error(
        "session {session} has expired or does not exist; the outcome of its earlier commands is unknown"
    )]
    SessionExpired {
        /// The session.
        session: SessionId,
    },
    /// A sequence number was reused for another command.
    #[error(
        "sequence number {sequence} of session {session} was already used for a different command"
    )]
    SequenceConflict {
        /// The session.
        session: SessionId,
        /// The number.
        sequence: Sequence,
    },
    /// A sequence number too far back to be remembered.
    #[error(
        "sequence number {sequence} of session {session} is too old; only the last {window} are remembered"
    )]
    SequenceTooOld {
        /// The session.
        session: SessionId,
        /// The number.
        sequence: Sequence,
        /// How many are remembered.
        window: u64,
    },
    /// The dataset does not exist in this life.
    #[error("table with ID {dataset} does not exist")]
    DatasetNotFound {
        /// The dataset.
        dataset: DatasetKey,
    },
    /// The name is taken by a dataset with another schema or other options.
    #[error(
        "table \"{name}\" already exists with a different schema or options; alter it or choose another name"
    )]
    SchemaConflict {
        /// The name.
        name: DatasetName,
        /// The dataset that has it.
        dataset: DatasetKey,
    },
    /// The dataset changed since the caller read it.
    #[error(
        "could not serialize access due to concurrent update: last changed at index {actual}, expected {expected}"
    )]
    ExpectedIndex {
        /// What the caller expected.
        expected: LogIndex,
        /// What is true.
        actual: LogIndex,
    },
    /// The rows have another schema than the dataset has now.
    #[error("the rows have schema version {found}, but the table has version {current}", found = .found.0, current = .current.0)]
    SchemaVersion {
        /// The rows' schema.
        found: SchemaVersion,
        /// The dataset's schema.
        current: SchemaVersion,
    },
    /// A name, schema, key or block that is not legal.
    #[error("{}", shown(.reason))]
    Illegal {
        /// The command.
        command: CommandKind,
        /// What is wrong. Sessions store this text, so it must be the same in every version.
        reason: String,
    },
    /// A command that needs keys, on a dataset without.
    #[error("the table has no key columns, which this operation requires")]
    Keyless,
    /// An append without rows.
    #[error("the write contains no rows")]
    NoRows,
    /// A column that evolve names and the schema does not have.
    #[error("column {column:?} does not exist")]
    ColumnNotFound {
        /// The column.
        column: String,
    },
    /// A change that would lose or change values.
    #[error("cannot change column {column:?} from type {from} to {to}: some values would not fit")]
    NotWider {
        /// The column.
        column: String,
        /// Its type.
        from: DataType,
        /// The type asked for.
        to: DataType,
    },
    /// An added column that older rows could not have.
    #[error("new column {column:?} must be nullable: existing rows have no value for it")]
    AddedNotNullable {
        /// The column.
        column: String,
    },
    /// A key column cannot be dropped.
    #[error("cannot drop column {column:?}: it is part of the key")]
    KeyColumn {
        /// The column.
        column: String,
    },
    /// A part or command for an upload that is not as it says.
    #[error("upload {upload}: {reason}")]
    Upload {
        /// The upload.
        upload: UploadId,
        /// What is wrong.
        reason: UploadFault,
    },
    /// Too many uploads at once.
    #[error("too many open uploads (limit {limit})")]
    TooManyUploads {
        /// The limit.
        limit: u32,
    },
    /// A file that a command names and that is not as it says.
    #[error("data file {file}: {reason}")]
    File {
        /// The file.
        file: FileId,
        /// What is wrong.
        reason: FileFault,
    },
    /// A compaction of nothing.
    #[error("there is nothing to compact")]
    NothingToCompact,
    /// A compaction with too many inputs or rows, or inputs out of order.
    #[error(
        "a compaction is limited to {files_max} files, in ascending order, and {rows_max} rows"
    )]
    CompactionTooLarge {
        /// The limit of files.
        files_max: u64,
        /// The limit of rows.
        rows_max: u64,
    },
    /// An index that the log has not reached, or a floor that moves back.
    #[error("index {index} is out of range: it must be between {low} and {high}")]
    IndexOutOfRange {
        /// The index given.
        index: LogIndex,
        /// The lowest possible.
        low: LogIndex,
        /// The highest possible.
        high: LogIndex,
    },
    /// A dataset's rows are not accounted for.
    #[error(
        "row count mismatch: {rows_in} input rows, {rows_hidden} deleted, {rows_out} output rows"
    )]
    Conservation {
        /// Rows of the inputs.
        rows_in: u64,
        /// Rows that tombstones hid.
        rows_hidden: u64,
        /// Rows of the output.
        rows_out: u64,
    },
    /// Datasets and views share their names.
    #[error("{owner} \"{name}\" already exists", owner = if *.is_view { "view" } else { "table" })]
    NameTaken {
        /// The name.
        name: DatasetName,
        /// Whether a view has it.
        is_view: bool,
    },
    /// No view has that name.
    #[error("view \"{name}\" does not exist")]
    ViewNotFound {
        /// The name.
        name: DatasetName,
    },
    /// Views show what would be gone.
    #[error("views depend on {}: {}", shown(.what), names_of(.views))]
    ViewsNeed {
        /// The name of a dataset, view or column, with what it is.
        what: String,
        /// Some of them, by name.
        views: Vec<DatasetName>,
    },
    /// There is a user of that name.
    #[error("user \"{name}\" already exists")]
    UserExists {
        /// The name.
        name: UserName,
    },
    /// Nobody has that name.
    #[error("user \"{name}\" does not exist")]
    UserNotFound {
        /// The name.
        name: UserName,
    },
    /// Nobody could change who may do what any more.
    #[error("user \"{name}\" is the last administrator with a password or token")]
    LastAdmin {
        /// The user.
        name: UserName,
    },
    /// There is a bucket of that name, at another place.
    #[error("bucket \"{name}\" already exists at a different location")]
    BucketExists {
        /// The name.
        name: BucketName,
    },
    /// No bucket has that name, or none has it any more.
    #[error("bucket \"{name}\" does not exist")]
    BucketNotFound {
        /// The name.
        name: String,
    },
    /// Something is in a bucket.
    #[error("bucket \"{name}\" is in use by {}", users_of(.datasets))]
    BucketInUse {
        /// The name.
        name: BucketName,
        /// Some of the datasets whose files it has; none, when files are left in it that are still to be deleted.
        datasets: Vec<DatasetName>,
    },
    /// The bucket has the copies of all others.
    #[error("bucket \"{name}\" is the rescue bucket, which mirrors the other buckets")]
    BucketProtected {
        /// The name.
        name: BucketName,
    },
    /// Users keep something in a bucket.
    #[error("bucket \"{name}\" is not empty: it contains object {blob:?}")]
    BucketHasBlobs {
        /// The name.
        name: BucketName,
        /// The first of the objects.
        blob: String,
    },
    /// A dataset whose files cannot go to another bucket now.
    #[error("cannot move the table: {reason}")]
    NotMovable {
        /// Why.
        reason: MoveFault,
    },
    /// Users keep nothing under that name.
    #[error("object {name:?} does not exist in bucket \"{bucket}\"")]
    BlobNotFound {
        /// The bucket.
        bucket: BucketName,
        /// The name.
        name: String,
    },
    /// What a view is to be over is not what its definition was checked against.
    #[error("\"{base}\" was changed concurrently while a view on it was being defined")]
    BaseChanged {
        /// The dataset or view.
        base: DatasetName,
    },
    /// A column that a table with a Lance table cannot have.
    #[error("column {column:?} cannot be stored in a Lance table: {reason}")]
    LanceColumn {
        /// The top-level column.
        column: String,
        /// Why not.
        reason: LanceFault,
    },
    /// A command on an index is refused.
    #[error("index {name:?} {reason}")]
    Index {
        /// The index.
        name: String,
        /// Why.
        reason: IndexFault,
    },
    /// A command on a profile is refused.
    #[error("profile {name:?} {reason}")]
    Profile {
        /// The profile.
        name: String,
        /// Why.
        reason: ProfileFault,
    },
    /// A command on a connector, or on its table, is refused.
    #[error("table \"{table}\" {reason}")]
    Connector {
        /// The table.
        table: DatasetName,
        /// Why.
        reason: crate::ConnectorFault,
    },
    /// A change of clones, branches or dropped tables.
    #[error("{0}")]
    Catalog(crate::CatalogFault),
    /// A definition cannot be changed that way.
    #[error(transparent)]
    Definition(crate::DefinitionFault),
}

fn users_of(datasets: &[DatasetName]) -> String {
    match datasets.is_empty() {
        true => "files that are still to be deleted".to_owned(),
        false => names_of(datasets),
    }
}

pub(crate) fn names_of(views: &[DatasetName]) -> String {
    views.iter().map(DatasetName::as_str).collect::<Vec<_>>().join(", ")
}

impl Rejection {
    /// Returns the kind by which protocols report it.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::SessionExpired { .. } | Self::SequenceTooOld { .. } => ErrorKind::OutOfRange,
            Self::DatasetNotFound { .. }
            | Self::ViewNotFound { .. }
            | Self::UserNotFound { .. }
            | Self::BucketNotFound { .. }
            | Self::BlobNotFound { .. } => ErrorKind::NotFound,
            Self::SchemaConflict { .. }
            | Self::NameTaken { .. }
            | Self::ViewsNeed { .. }
            | Self::UserExists { .. }
            | Self::LastAdmin { .. }
            | Self::BucketExists { .. }
            | Self::BucketInUse { .. }
            | Self::BucketHasBlobs { .. } => ErrorKind::Conflict,
            Self::BucketProtected { .. } => ErrorKind::PermissionDenied,
            Self::ExpectedIndex { .. }
            | Self::SchemaVersion { .. }
            | Self::NotMovable { .. }
            | Self::BaseChanged { .. } => ErrorKind::Precondition,
            Self::TooManyUploads { .. } => ErrorKind::ResourceExhausted,
            Self::Conservation { .. } => ErrorKind::Internal,
            Self::File { reason, .. } => reason.kind(),
            Self::Index { reason, .. } => reason.kind(),
            Self::Profile { reason, .. } => reason.kind(),
            Self::Connector { reason, .. } => reason.kind(),
            Self::Catalog(fault) => fault.kind(),
            Self::Definition(fault) => fault.kind(),
            Self::SequenceConflict { .. }
            | Self::Illegal { .. }
            | Self::Keyless
            | Self::NoRows
            | Self::ColumnNotFound { .. }
            | Self::NotWider { .. }
            | Self::AddedNotNullable { .. }
            | Self::KeyColumn { .. }
            | Self::LanceColumn { .. }
            | Self::Upload { .. }
            | Self::NothingToCompact
            | Self::CompactionTooLarge { .. }
            | Self::IndexOutOfRange { .. } => ErrorKind::InvalidArgument,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Error;

    #[test]
    fn a_refused_file_has_the_kind_of_its_fault() {
        let kind = |reason| Rejection::File { file: FileId(1), reason }.kind();
        assert_eq!(kind(FileFault::NotFound), ErrorKind::NotFound);
        assert_eq!(kind(FileFault::Differs), ErrorKind::Corrupt);
        assert_eq!(kind(FileFault::SealAbandoned), ErrorKind::InvalidArgument);
        for fault in [
            FileFault::NotLive,
            FileFault::Reserved,
            FileFault::NotPlanned,
            FileFault::NotSweepable,
        ] {
            assert_eq!(kind(fault), ErrorKind::Precondition, "{fault}");
        }
    }

    #[test]
    fn an_illegal_command_says_which_it_was_and_why() {
        let illegal = Rejection::illegal(CommandKind::Register, &Error::SchemaEmpty);
        let reason = "a schema must have at least one column".to_owned();
        assert_eq!(illegal, Rejection::Illegal { command: CommandKind::Register, reason });
        assert_eq!(illegal.kind(), ErrorKind::InvalidArgument);
    }
    #[test]
    fn what_is_in_the_way_is_named() {
        let names = || ["a", "b"].map(|name| name.parse().expect("legal")).to_vec();
        let bucket = || "lake".parse().expect("legal");
        let needed = Rejection::ViewsNeed { what: "column \"x\"".to_owned(), views: names() };
        assert_eq!(needed.to_string(), "views depend on column \"x\": a, b");
        let in_use = |datasets| Rejection::BucketInUse { name: bucket(), datasets }.to_string();
        assert_eq!(in_use(names()), "bucket \"lake\" is in use by a, b");
        let files = "bucket \"lake\" is in use by files that are still to be deleted";
        assert_eq!(in_use(Vec::new()), files);
    }
}
