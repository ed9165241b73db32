//! The stable API of `alluvium-engine`.

use std::collections::BTreeMap;
use std::fmt::{Debug, Display};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use alluvium_engine::backup::{Backup, Created};
use alluvium_engine::erasure::{Erasure, ReplacedFile};
use alluvium_engine::health::{Alarm, AlarmKind, Health, Notice};
use alluvium_engine::search::{Mode, Search};
use alluvium_engine::{
    Appender, BackupFault, BlobInfo, BlobRead, BlobWriter, BranchDiff, BucketInfo, Caller,
    ChangeFeed, Changes, CompactReport, Config, DatasetInfo, DeltaLake, DetailedVerifyReport,
    Error, Executed, FeedCursor, Isolation, LanceBackend, LanceTable, LoadMode, Loaded, Loader,
    LogRecord, Machine, Member, MergeConflict, Node, Ollama, Opening, Optimized, PeerConfig,
    PlaceFault, QueryError, QueryStream, RealMachine, RegisterOptions, Registered, Reinstall,
    Returned, Savepoint, SealReport, SearchFault, Security, SqlOptions, StatementFault, Status,
    TableDiff, TombstoneKeys, Transaction, VerifyReport, Written, open_s3,
};
use alluvium_types::{
    BucketPlace, DatasetKey, DatasetName, DatasetOptions, ErrorKind, FileId, LogIndex, Metric,
    PersonalKind, PolicySetting, Recipe, Rejection, Role, Schema, SchemaChange, SchemaVersion,
    Sequence, SessionId,
};
use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use bytes::Bytes;
use futures::Stream;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use object_store::ObjectStore;

structs! {
    Config {
        data_dir: PathBuf, node_id: Option<u64>, query_memory_bytes: usize,
        concurrent_queries: usize, query_queue_len: usize, row_limit: Option<u64>,
        pinned_memory_bytes: usize, answer_cache_bytes: usize, statement_timeout: Duration,
        log_bytes_max: u64, segment_bytes: u64, scrub_every: Duration, scrub_bytes_per_second: u64,
        heartbeat: Duration, compare_every: Duration, reinstall: Reinstall,
        peer: Option<PeerConfig>, shared_buckets: BTreeMap<String, Arc<dyn ObjectStore>>,
        delta_lake: DeltaLake, machine: Arc<dyn Machine>, opening: Opening,
    }
    PeerConfig {
        listen: SocketAddr, advertise: Option<String>, security: Security, insecure: bool,
        join: Vec<String>, found: bool, learner: bool,
    }
    Caller {
        actor: String, session: Option<(SessionId, Sequence)>, expected_index: Option<LogIndex>,
    }
    RegisterOptions { key_columns: Vec<String>, bucket: String, options: DatasetOptions }
    Registered {
        dataset: DatasetKey, schema_version: SchemaVersion, existing: bool, index: LogIndex,
    }
    Written { index: LogIndex, count: u64 }
    SealReport { index: LogIndex, files: Vec<FileId>, rows: u64 }
    CompactReport {
        index: LogIndex, files_in: u64, files_out: u64, rows_in: u64, rows_hidden: u64,
        rows_out: u64, bytes_in: u64, bytes_out: u64,
    }
    SqlOptions {
        as_of: Option<LogIndex>, at_least: Option<LogIndex>, local: bool,
        max_stale: Option<Duration>, timeout: Option<Duration>, memory_bytes: Option<usize>,
        row_limit: Option<u64>, settings: Option<Arc<BTreeMap<String, String>>>,
    }
    Executed { statement: &'static str, index: LogIndex, count: u64, rows: Option<Returned> }
    Returned { schema: SchemaRef, batches: Vec<RecordBatch> }
    DatasetInfo {
        name: DatasetName, dataset: DatasetKey, schema_version: SchemaVersion, schema: SchemaRef,
        key_columns: Vec<String>, bucket: String, changed_at: LogIndex, floor: LogIndex, files: u64,
        file_bytes: u64, file_rows: u64, deltas: u64, delta_rows: u64, tombstones: u64,
        index: LogIndex,
    }
    Status {
        version: String, cluster_id: String, node_id: u64, leader: Option<u64>,
        members: Vec<Member>, term: u64, log: (LogIndex, LogIndex), log_bytes: u64,
        committed: LogIndex, applied: LogIndex, durable: LogIndex, snapshot: Option<LogIndex>,
        digest: String, agreed_at: Option<LogIndex>, quarantine: Option<String>, datasets: u64,
        jobs: u64, files_missing: u64, job_errors: Vec<String>, scrubs: u64, damage: Vec<String>,
    }
    Member {
        node: u64, address: String, votes: bool, leads: bool, behind: Option<u64>,
        silent_for: Option<Duration>, client_url: Option<String>,
    }
    LogRecord {
        index: LogIndex, kind: String, dataset: Option<String>, actor: Option<String>,
        session: Option<(u64, u64)>, proposed_at_ms: Option<u64>, rows: Option<u64>, bytes: u64,
        detail: String,
    }
    VerifyReport {
        index: LogIndex, digest_kept: String, digest_recomputed: String, entries: u64, files: u64,
        rows: u64, damage: Vec<String>, notices: Vec<String>,
    }
    BlobInfo {
        name: String, len_bytes: u64, blake3: [u8; 32], changed_at: LogIndex, changed_at_ms: u64,
    }
    BlobRead {
        info: BlobInfo, bytes: Bytes, rest: BoxStream<'static, Result<Bytes, Error>>,
        served_by: String, index: LogIndex,
    }
    BucketInfo {
        name: String, place: Option<BucketPlace>, datasets: u64, changed_at: LogIndex,
        problem: Option<String>,
    }
    Search {
        table: String, vector: Option<Vec<f32>>, text: Option<String>, mode: Option<Mode>,
        k: Option<u32>, filter: Option<String>, columns: Vec<String>, vector_column: Option<String>,
        text_column: Option<String>, metric: Option<Metric>, model: Option<String>,
        ef_search: Option<u32>, probes: Option<u32>, exact: bool,
    }
}

readable_fields! {
    Loaded {
        index: LogIndex, rows: u64, personal: Vec<(String, PersonalKind)>,
        suggested_view: Option<String>,
    }
    DetailedVerifyReport { report: VerifyReport, lance_tables: u64 }
    Changes { cursor: FeedCursor, rows: Option<RecordBatch> }
    FeedCursor { index: LogIndex }
    BranchDiff { index: LogIndex, tables: Vec<TableDiff>, conflicts: Vec<MergeConflict> }
    TableDiff {
        table: String, change: &'static str, inserted: u64, updated: u64, deleted: u64,
        conflicts: u64,
    }
    MergeConflict { table: String, key: Vec<String>, reason: &'static str }
    LanceTable { location: Option<String>, index: Option<LogIndex> }
    Optimized {
        index: LogIndex, files_in: u64, files_out: u64, rows_hidden: u64, segments_built: u64,
    }
    Health {
        verdict: String, alarms: Vec<Alarm>, notices: Vec<Notice>, cluster_format: Option<u16>,
    }
    Alarm {
        kind: AlarmKind, object: String, message: String, command: String, blocks_readiness: bool,
    }
    Notice { object: String, message: String, command: String }
    Created { backup: Backup, copied_bytes: u64, notices: Vec<String> }
    Backup {
        index: LogIndex, time_ms: u64, restorable_from: LogIndex, digest: String, tables: u64,
        files: u64, bytes: u64,
    }
    Erasure {
        id: LogIndex, table: String, actor: String, requested_at_ms: u64, keys: u64,
        keys_hash: String, state: &'static str, waiting_for: Vec<u64>, progress: Option<String>,
        completed_at_ms: Option<u64>, files: Vec<ReplacedFile>, members: Vec<u64>,
        backups: Vec<String>, backups_before: Option<LogIndex>, checked_by: Vec<u64>,
        problems: Vec<String>,
    }
    ReplacedFile { object: String, blake3: String, rows: u64 }
}

enums! {
    Reinstall { ByHand, Automatic }
    DeltaLake { Off, Vectors, Compacted, Contiguous }
    Isolation { Snapshot, Serializable }
    TombstoneKeys { Batches(Vec<RecordBatch>), Texts(Vec<Vec<String>>), Predicate(String) }
    Error {
        Rejected(Rejection), Invalid(_), Rows(_), Query(QueryError),
        NotPermitted { role: Role, on: &'static str }, NotWritable { table: String },
        WriteConflict { table: String, actual: LogIndex },
        LanceBehind { table: String, reason: String }, BadSecret, SignInsFull, Raft(_),
        FileNotHere { dataset: String, file: u64 }, FewCopies { file: FileId, holders: Vec<u64> },
        CopyLeaves { file: FileId, dataset: String },
        NotHad { file: FileId, rows: Box<str>, is_nowhere: bool, source: _ }, NotInQuarantine,
        Reopen, Reinstall { reason: String }, Materialize(_), Storage(_), Wal(_), Store(_), View(_),
        DatasetNotFound { name: String, similar: Option<String> }, BucketNotFound { name: String },
        InputsMissing { file: FileId }, OwnBucket, NotForObjects, Place(PlaceFault),
        IndexOutOfRange { index: LogIndex, low: LogIndex, high: LogIndex },
        NotReached { index: LogIndex, applied: LogIndex },
        TooLarge { what: &'static str, value: u64, limit: u64 },
        JobFailed { file: FileId, reason: String, kind: ErrorKind },
        CompactionAbandoned { file: FileId, reason: String, kind: ErrorKind },
        Backlog { bytes: u64, limit: u64 }, DiskFull { path: PathBuf, available: u64, needed: u64 },
        Unmeasured { path: PathBuf }, Contended { tries: u32 },
        Overtaken { dataset: String, floor: LogIndex }, UploadAborted,
        FormatTooOld { command: &'static str, needed: u16, current: u16, members: Vec<u64> },
        NotPausable { job: String }, TaskFailed { task: &'static str },
        DirectoryLocked { path: PathBuf },
        ForeignDirectory { path: PathBuf, found: u64, expected: u64 },
        NewerDirectory { path: PathBuf, found: u16, supported: u16 },
        NotADataDirectory { path: PathBuf, found: String },
        LogMissing { path: PathBuf, remains: PathBuf },
        OlderLog { path: PathBuf, end: LogIndex, acknowledged: LogIndex },
        NodeRuns { path: PathBuf, reason: String }, Statement(StatementFault), Search(SearchFault),
        Backup(BackupFault),
        Import { kind: ErrorKind, message: String, hint: Option<&'static str> },
        Begun { source: Box<Error> }, SweepFailed { reason: String, kind: ErrorKind },
        DamagedIdentity { path: PathBuf }, Peer(_), NoAddress { listen: SocketAddr },
        OtherCertificate { path: PathBuf }, Member { path: PathBuf }, NotFounded { path: PathBuf },
        NoPeerPort, Diverged { file: FileId }, RowsLost { dataset: String, index: LogIndex },
        PartLost { index: LogIndex }, Unfit { fault: _ },
        ScratchUnusable { path: PathBuf, source: _ },
        DirectoryUnusable { path: PathBuf, source: _ },
    }
    StatementFault {
        TableExists { name: String }, ColumnCount { found: usize, expected: usize }, SharedKey,
        DuplicateKey { table: String, key: String }, ChangedTwice { table: String },
        HoldsMore { user: String, role: Role }, NotAValue { column: String, reason: String },
        MergeConflicts { branch: String, count: u64, named: Vec<String> },
        CursorErased { index: LogIndex },
    }
    PlaceFault { OfNode { path: PathBuf }, Nested { name: _ }, Unusable(_) }
    Mode { Vector, Text, Hybrid }
    Security { Open, Mutual { authority: Vec<u8>, certificate: Vec<u8>, key: Vec<u8> } }
}

variants! {
    LoadMode { Append, Upsert, Replace }
    SearchFault {
        Request { reason: &'static str }, Range { name: &'static str, value: u32, limit: u32 },
        UnknownColumn { column: String }, ColumnType { column: String, kind: &'static str },
        NoColumn { kind: &'static str },
        SeveralColumns { kind: &'static str, columns: Vec<String> },
        SeveralMetrics { column: String },
        HybridMetric { column: String, used: &'static str, requested: &'static str },
        Vector { column: String, reason: String }, VectorsGiven { column: String },
        VectorCount { vectors: usize, texts: usize },
        OutsideProfile { table: String, profile: String },
        OutsideBucket { table: String, bucket: String, profile: String, allowed: String },
        OtherModel { model: String, profile: String, allowed: String }, NoModel,
        ModelDimensions { model: String, found: usize, column: String, expected: u16 }, NoOllama,
        OllamaSetting { reason: String }, OllamaDown { url: String, reason: String },
        OllamaSlow { url: String, timeout: Duration }, UnknownModel { url: String, model: String },
        OllamaRefused { url: String, status: u16, subject: String, message: String },
        OllamaResponse { url: String, reason: String },
    }
    AlarmKind {
        TaskFailed, Quarantine, NoQuorum, WritesRefused, Corruption, JobFailing, LaggingMember,
        LowDisk, FormatMismatch, RequestPanicked,
    }
}

functions! {
    Node::back_up(&Node, &BucketPlace) -> BoxFuture<'_, Result<Created, Error>>;
    Node::schedule_backups(&Node, BucketPlace, Duration) -> Result<(), Error>;
    Node::peer_address(&Node) -> Option<&str>;
    Node::members(&Node) -> Vec<Member>;
    Node::cluster_format(&Node) -> Result<u16, Error>;
    Node::serves_clients_at(&Node, String) -> ();
    Node::client_url(&Node, u64) -> Option<String>;
    Node::has_leader(&Node) -> bool;
    Node::quarantine(&Node) -> Option<String>;
    Node::branch(&Node) -> &str;
    Node::set_drop_grace(&Node, Duration) -> ();
    Node::loader(&Node, Caller, &str, LoadMode, &str) -> Loader;
    Node::settings(&Node) -> Result<Vec<(&'static str, String)>, Error>;
    Node::lance_table(&Node, &DatasetInfo) -> Result<Option<LanceTable>, Error>;
    Node::applied(&Node) -> LogIndex;
    Node::node_id(&Node) -> u64;
    Node::draw_id(&Node) -> u128;
    Node::with_sql_session(&Node) -> Node;
    Node::set_sql_names(&Node, Option<Vec<String>>, Option<String>) -> ();
    Node::drop_temporary_tables(&Node) -> ();
    Node::take_notices(&Node) -> Vec<String>;
    Node::statement_timeout(&Node) -> Duration;
    Node::row_limit(&Node, Option<u64>) -> Option<u64>;
    Node::alarms(&Node) -> Vec<Alarm>;
    Node::health(&Node) -> Health;
    Node::unready(&Node) -> Vec<String>;
    Node::report_panic(&Node, &'static str) -> ();
    Node::appender(&Node, Caller, &str, bool) -> Appender;
    Config::single(&str) -> Config;
    RealMachine::with_lance(RealMachine, Arc<dyn LanceBackend>) -> RealMachine;
    RealMachine::with_ollama(RealMachine, Ollama) -> RealMachine;
    RealMachine::with_bucket_urls(RealMachine, BTreeMap<String, String>) -> RealMachine;
    Ollama::new(&str, Duration) -> Result<Ollama, Error>;
    Opening::stage(&Opening) -> String;
    Caller::named(&str) -> Caller;
    RegisterOptions::keyed(&[&str]) -> RegisterOptions;
    RegisterOptions::with_recipe(RegisterOptions, Recipe) -> RegisterOptions;
    QueryStream::schema(&QueryStream) -> SchemaRef;
    QueryStream::index(&QueryStream) -> LogIndex;
    Transaction::act_as(&mut Transaction, &Node) -> ();
    Transaction::naming_conflicts(Transaction) -> Transaction;
    Transaction::index(&Transaction) -> LogIndex;
    Transaction::save(&Transaction) -> Savepoint;
    Transaction::go_back(&mut Transaction, Savepoint) -> ();
    Transaction::isolation(&Transaction) -> Isolation;
    Transaction::set_isolation(&mut Transaction, Isolation) -> ();
    Transaction::create_table(&mut Transaction, &str, &SchemaRef) -> Result<(), Error>;
    Transaction::append(&mut Transaction, &str, &RecordBatch) -> Result<(), Error>;
    Transaction::schema(&Transaction, &str) -> Result<Schema, Error>;
    ChangeFeed::new(&str, Option<FeedCursor>) -> ChangeFeed;
    FeedCursor::after(LogIndex) -> FeedCursor;
    Error::kind(&Error) -> ErrorKind;
    Error::sqlstate(&Error) -> Option<&'static str>;
    Error::is_before_the_log(&Error) -> bool;
    Error::hint(&Error) -> Option<String>;
    AlarmKind::name(AlarmKind) -> &'static str;
    Security::read(&Path, &Path, &Path) -> Result<Security, _>;
    QueryError::kind(&QueryError) -> ErrorKind;
    open_s3(&str, std::vec::IntoIter<(String, String)>) -> Result<Arc<dyn ObjectStore>, _>;
}

async_functions! {
    Node::put_blob(&Node, &Caller, (&str, &str), Bytes) -> Result<Written, Error>;
    Node::begin_blob(&Node, (&str, &str)) -> Result<BlobWriter, Error>;
    Node::drop_blob(&Node, &Caller, (&str, &str)) -> Result<Written, Error>;
    Node::blob(&Node, &str, &str) -> Result<BlobRead, Error>;
    Node::blobs(&Node, &str, &str, usize) -> Result<(LogIndex, Vec<BlobInfo>), Error>;
    Node::move_dataset(&Node, &Caller, &str, &str) -> Result<Written, Error>;
    Node::set_rescue(&Node, &Caller, Option<&str>) -> Result<Written, Error>;
    Node::put_bucket(&Node, &Caller, &str, BucketPlace, bool) -> Result<Written, Error>;
    Node::drop_bucket(&Node, &Caller, &str) -> Result<Written, Error>;
    Node::bucket_list(&Node) -> Result<Vec<BucketInfo>, Error>;
    Node::give_up_bucket(&Node, &Caller, &str) -> Result<Written, Error>;
    Node::flush_bucket_errors(&Node) -> Result<u64, Error>;
    Node::compact_bucket_errors(&Node) -> Result<u64, Error>;
    Node::members_as_led(&Node) -> Vec<Member>;
    Node::add_learner(&Node, Option<u64>, &str) -> Result<u64, Error>;
    Node::promote(&Node, &[u64]) -> Result<(), Error>;
    Node::remove(&Node, &[u64]) -> Result<(), Error>;
    Node::transfer_leader(&Node, u64) -> Result<(), Error>;
    Node::reinstall(&Node) -> Result<(), Error>;
    Node::erase(&Node, &Caller, &str, TombstoneKeys) -> Result<Erasure, Error>;
    Node::erasure(&Node, LogIndex) -> Result<Erasure, Error>;
    Node::verify_erasure(&Node, &Caller, LogIndex) -> Result<Erasure, Error>;
    Node::on_branch(&Node, &str) -> Result<Node, Error>;
    Node::diff_branch(&Node, &str) -> Result<BranchDiff, Error>;
    Node::drop_and_purge(&Node, &Caller, &str) -> Result<Written, Error>;
    Node::next_changes(&Node, &mut ChangeFeed) -> Result<Changes, Error>;
    Node::resume_connector(&Node, &Caller, &str) -> Result<LogIndex, Error>;
    Node::drop_connector(&Node, &Caller, &str) -> Result<(LogIndex, Option<String>), Error>;
    Node::sync_lance(&Node) -> Result<(), Error>;
    Node::optimize(&Node, &Caller, &str) -> Result<Optimized, Error>;
    Node::wait_applied(&Node, LogIndex) -> Result<(), Error>;
    Node::open_session(&Node, &str, Option<Duration>) -> Result<SessionId, Error>;
    Node::log(&Node, Option<LogIndex>, usize) -> Result<Vec<LogRecord>, Error>;
    Node::log_with_tables(&Node, Option<LogIndex>, usize)
        -> Result<Vec<(LogRecord, Option<String>)>, Error>;
    Node::search(&Node, &Search, SqlOptions) -> Result<QueryStream, Error>;
    Node::document(&Node, &str, Option<&str>, &str, SqlOptions) -> Result<QueryStream, Error>;
    Node::embed(&Node, &str, Option<&str>, &[String]) -> Result<Vec<Vec<f32>>, Error>;
    Node::drop_profile(&Node, &Caller, &str) -> Result<Written, Error>;
    Node::shutdown(Node) -> Result<(), Error>;
    Node::stopped(&Node) -> Option<Error>;
    Node::sql(&Node, &str, SqlOptions) -> Result<QueryStream, Error>;
    Node::execute(&Node, &Caller, &str) -> Result<Executed, Error>;
    Node::pause_job(&Node, &Caller, &str, bool) -> Result<Written, Error>;
    Node::begin(&Node, Caller, Isolation) -> Result<Transaction, Error>;
    Node::open(Config) -> Result<Node, Error>;
    Node::verify(&Node) -> Result<VerifyReport, Error>;
    Node::verify_detailed(&Node) -> Result<DetailedVerifyReport, Error>;
    Node::status(&Node) -> Result<Status, Error>;
    Node::register(&Node, &Caller, &str, SchemaRef, RegisterOptions) -> Result<Registered, Error>;
    Node::register_with(&Node, &Caller, &str, SchemaRef, RegisterOptions, Vec<PolicySetting>)
        -> Result<Registered, Error>;
    Node::evolve(&Node, &Caller, &str, Vec<SchemaChange>) -> Result<Written, Error>;
    Node::drop_dataset(&Node, &Caller, &str) -> Result<Written, Error>;
    Node::expire(&Node, &Caller, &str, Option<LogIndex>) -> Result<Written, Error>;
    Node::set_policy(&Node, &Caller, &str, Vec<PolicySetting>) -> Result<Written, Error>;
    Node::set_lance(&Node, &Caller, &str, bool) -> Result<Written, Error>;
    Node::pin_dataset(&Node, &Caller, &str, bool) -> Result<Written, Error>;
    Node::append(&Node, &Caller, &str, Vec<RecordBatch>) -> Result<Written, Error>;
    Node::upsert(&Node, &Caller, &str, Vec<RecordBatch>) -> Result<Written, Error>;
    Node::tombstone(&Node, &Caller, &str, TombstoneKeys) -> Result<Written, Error>;
    Node::preview_tombstone(&Node, &str, &str) -> Result<Written, Error>;
    Node::seal(&Node, &Caller, &str) -> Result<SealReport, Error>;
    Node::compact(&Node, &Caller, &str) -> Result<CompactReport, Error>;
    Node::datasets(&Node, Option<LogIndex>) -> Result<(LogIndex, Vec<DatasetInfo>), Error>;
    Node::dataset(&Node, &str, Option<LogIndex>) -> Result<DatasetInfo, Error>;
    Node::rotate_view_key(&Node, &Caller, &str) -> Result<Written, Error>;
    Node::drop_view(&Node, &Caller, &str) -> Result<Written, Error>;
    Node::found_access(&Node) -> Result<Option<PathBuf>, Error>;
    Opening::waiting(&Opening) -> ();
    QueryStream::collect(QueryStream) -> Result<Vec<RecordBatch>, Error>;
    Transaction::commit(Transaction) -> Result<LogIndex, Error>;
    Transaction::sql(&mut Transaction, &str, SqlOptions) -> Result<QueryStream, Error>;
    Transaction::execute(&mut Transaction, &str) -> Result<Executed, Error>;
    Appender::schema(&mut Appender) -> Result<Schema, Error>;
    Appender::confirm_schema(&mut Appender) -> Result<(), Error>;
    Appender::push(&mut Appender, RecordBatch) -> Result<(), Error>;
    Appender::finish(Appender) -> Result<Written, Error>;
    Appender::finish_combined(Appender) -> Result<Written, Error>;
    Loader::push(&mut Loader, RecordBatch) -> Result<(), Error>;
    Loader::finish(Loader) -> Result<Loaded, Error>;
    BlobWriter::push(&mut BlobWriter, Bytes) -> Result<(), Error>;
    BlobWriter::finish(BlobWriter, &Caller) -> Result<Written, Error>;
}

implements! {
    [Send] { QueryStream, BlobRead }
    [Send + Sync + Clone] { Security }
    [Send + Sync + Clone + Eq + std::error::Error] { StatementFault, SearchFault }
    [Send + Sync + Debug] { RealMachine, Transaction, Appender, Loader, ChangeFeed, BlobWriter }
    [Send + Sync + Debug + Clone] {
        Node, Config, PeerConfig, Ollama, Opening, RegisterOptions, Executed, Returned, Savepoint,
        TombstoneKeys, DatasetInfo, Status, Changes,
    }
    [Send + Sync + Debug + Clone + Default] { Caller, SqlOptions, Search }
    [Send + Sync + Debug + Clone + Default + Eq] {
        Loaded, VerifyReport, DetailedVerifyReport, BranchDiff, TableDiff, LanceTable,
    }
    [Send + Sync + Debug + Clone + Eq] {
        Registered, Written, SealReport, CompactReport, Member, LogRecord, MergeConflict, Optimized,
        BlobInfo, BucketInfo, Health, Alarm, Notice, Created, Backup, Erasure, ReplacedFile,
    }
    [Send + Sync + Debug + Copy + Default + Eq] { Isolation }
    [Send + Sync + Debug + Copy + Default + Eq + Ord] { FeedCursor }
    [Send + Sync + Debug + Copy + Eq] { LoadMode, Mode }
    [Send + Sync + Debug + Copy + Eq + Default] { Reinstall, DeltaLake }
    [Send + Sync + Debug + Copy + Eq + Ord] { AlarmKind }
    [Send + Sync + std::error::Error] { Error, PlaceFault, BackupFault }
    [Stream<Item = Result<RecordBatch, Error>> + Unpin] { QueryStream }
    [Display + FromStr] { FeedCursor }
    [Default + Machine] { RealMachine }
    [Send + Sync + Clone + std::error::Error] { QueryError }
}
