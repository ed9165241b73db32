//! Every limit that the log or its users can meet, with the relations between them asserted.

/// One kibibyte.
pub const KIB: u32 = 1024;
/// One mebibyte.
pub const MIB: u32 = 1024 * KIB;

/// Bytes of one log entry, frame included. Larger appends become several entries.
pub const ENTRY_BYTES_MAX: u32 = 8 * MIB;
/// Bytes of an entry's body (Arrow IPC rows or a key block).
pub const BODY_BYTES_MAX: u32 = ENTRY_BYTES_MAX - 256 * KIB;
/// Bytes of an entry's header: names, schema, statistics.
pub const HEADER_BYTES_MAX: u32 = 192 * KIB;
/// Rows of one batch in an entry.
pub const BATCH_ROWS_MAX: u32 = 1_048_576;
/// Parts of one upload that may be in no data file. Only the parts of an append can be sealed.
pub const UPLOAD_PARTS_MAX: u32 = 256;
/// Parts of an append that is sealed as it arrives: about 4 TB of rows.
pub const LOAD_PARTS_MAX: u32 = 1024 * 1024;
/// Milliseconds of log time after which an upload that was never committed is forgotten.
pub const UPLOAD_TTL_MS: u64 = 10 * 60 * 1_000;
/// Milliseconds by which log time may be ahead of a node's clock before one of them counts as wrong.
pub const LOG_TIME_AHEAD_MS_MAX: u64 = 15_000;
/// Uploads open at once.
pub const UPLOADS_MAX: u32 = 256;
/// Steps of one transaction.
pub const TRANSACTION_STEPS_MAX: usize = 256;
/// Views there can be.
pub const VIEWS_MAX: usize = 4_096;
/// Views over each other.
pub const VIEWS_DEPTH_MAX: usize = 16;
/// Characters that a mask may show.
pub const MASK_CHARS_MAX: usize = 64;

/// Users there can be.
pub const USERS_MAX: usize = 1_024;
/// Secrets of a user: a new one is given out before the old one ends.
pub const SECRETS_MAX: usize = 8;
/// Datasets and views that a user can be given a role on.
pub const GRANTS_MAX: usize = 512;
/// Bytes of the name of a user or a secret.
pub const WORD_BYTES_MAX: usize = 63;

/// Names that buckets can have had, at all times together.
pub const BUCKETS_MAX: usize = 1_024;
/// Bytes of a bucket's name.
pub const BUCKET_NAME_BYTES_MAX: usize = 63;
/// Bytes of each text that says where a bucket is.
pub const PLACE_BYTES_MAX: usize = 1_024;

/// Bytes of the name of an object that users keep in a bucket.
pub const BLOB_NAME_BYTES_MAX: usize = 1_024;

/// Characters of a dataset name.
pub const NAME_CHARS_MAX: usize = 128;
/// Characters of a column name.
pub const COLUMN_NAME_BYTES_MAX: usize = 256;
/// Columns of a dataset, nested ones counted.
pub const COLUMNS_MAX: usize = 2_000;
/// Levels of nesting of a column's type.
pub const NESTING_MAX: usize = 8;
/// Dimensions of a vector column.
pub const VECTOR_DIMENSIONS_MAX: u16 = 16_000;
/// Indexes of a dataset.
pub const INDEXES_MAX: u32 = 64;
/// Trials that are kept of each index.
pub const TRIALS_MAX: usize = 256;
/// The requested trials that can wait for one index.
pub const QUEUED_TRIALS_MAX: usize = 64;
/// Search profiles.
pub const PROFILES_MAX: usize = 256;
/// Connectors of a cluster.
pub const CONNECTORS_MAX: usize = 256;
/// Streams that one write appends to: apply moves their heads in one batch.
pub const STREAMS_PER_WRITE_MAX: usize = 1_048_576;
/// Heads of dropped stream tables that one entry deletes.
pub const HEADS_SWEPT_MAX: usize = 8_192;
/// Consumers of a cluster.
pub const CONSUMERS_MAX: usize = 1_024;
/// Tables of a consumer.
pub const CONSUMER_TABLES_MAX: usize = 64;
/// The longest hold of a consumer: ten years of twelve months of 31 days.
pub const CONSUMER_HOLD_MS_MAX: u64 = 10 * 12 * 31 * 24 * 60 * 60 * 1_000;
/// Materialized views of a cluster.
pub const MATERIALIZED_VIEWS_MAX: usize = 1_024;
/// The age up to which a materialized view keeps the changes of its sources that it lacks.
pub const MATERIALIZED_VIEW_HOLD_MS: u64 = 7 * 24 * 60 * 60 * 1_000;
/// The longest interval of an automatic refresh: twelve months of 31 days.
pub const REFRESH_MS_MAX: u64 = 12 * 31 * 24 * 60 * 60 * 1_000;
/// Keys of one erasure below cluster format 15.
pub const ERASURE_KEYS_MAX: u32 = 4_096;
/// Keys of one erasure from that format on.
pub const TARGETED_ERASURE_KEYS_MAX: u32 = 131_072;
/// Log indexes whose rows one rewrite of a seal removes.
pub const REWRITE_INDEXES_MAX: usize = 4_096;
/// Tags of a cluster.
pub const TAGS_MAX: usize = 1_024;
/// The newest loads and imports of a table whose lineage is kept.
pub const LINEAGE_MAX: usize = 1_024;
/// Key columns of a dataset.
pub const KEY_COLUMNS_MAX: usize = 16;
/// Bytes of one encoded key.
pub const KEY_BYTES_MAX: usize = 4 * 1024;
/// Keys in one key block.
pub const KEYS_PER_BLOCK_MAX: u32 = 1_048_576;
/// Characters of the actor's name on a command.
pub const ACTOR_BYTES_MAX: usize = 256;

/// Sequence numbers a session remembers.
pub const SESSION_WINDOW: u64 = 1_024;
/// Sessions open at once; the least recently active is closed first.
pub const SESSIONS_MAX: u64 = 65_536;
/// The longest a session may be idle, in milliseconds of log time.
pub const SESSION_TTL_MS_MAX: u64 = 30 * 24 * 60 * 60 * 1_000;
/// The default idle time of a session.
pub const SESSION_TTL_MS_DEFAULT: u64 = 24 * 60 * 60 * 1_000;
/// How finely the last activity of sessions is told apart when the longest idle is sought, in milliseconds.
pub const SESSION_ACTIVITY_STEP_MS: u64 = 1_000;
/// Sessions that one entry may close as expired, so that no entry grows without bound.
pub const SESSIONS_EXPIRED_PER_ENTRY_MAX: usize = 64;

/// Keys that a write may declare as written. A larger write conflicts with its whole table.
pub const WRITTEN_KEYS_MAX: usize = 256;
/// Keys that a write may depend on. With more, it depends on whole tables.
pub const UNCHANGED_KEYS_MAX: usize = 16_384;
/// Log entries for which the keys of a write are remembered at least.
pub const RECENT_WRITES: u64 = 16_384;

/// Unsealed bytes of a dataset at which apply cuts a file.
pub const SEAL_BYTES: u64 = 64 * 1024 * 1024;
/// The most that a dataset may ask for: a file of them stays below the limit of a file.
pub const SEAL_BYTES_MAX: u64 = 1536 * 1024 * 1024;
/// Unsealed rows of a dataset at which apply cuts a file.
pub const SEAL_ROWS: u64 = 4 * 1024 * 1024;
/// Unsealed deltas of a dataset at which apply cuts a file.
pub const SEAL_DELTAS: u64 = 8_192;
/// Input files of one compaction.
pub const COMPACT_INPUTS_MAX: usize = 1_024;
/// Rows of the output of one compaction.
pub const COMPACT_ROWS_MAX: u64 = 64 * 1024 * 1024;
/// Files that one compaction of a clustered table writes.
pub const SLICES_MAX: u64 = 256;
/// Columns by which a table is clustered.
pub const CLUSTER_COLUMNS_MAX: usize = 8;
/// Metadata versions that one expire entry may prune.
pub const EXPIRE_VERSIONS_MAX: usize = 65_536;
/// Branches of a cluster, besides the main one.
pub const BRANCHES_MAX: usize = 256;
/// Advisory locks of one connection.
pub const ADVISORY_LOCKS_MAX: usize = 1_024;
/// Files that one swept entry may name.
pub const SWEPT_FILES_MAX: usize = 4_096;
/// Bytes of one data-file block that is hashed on its own.
pub const FILE_BLOCK_BYTES: u32 = 256 * KIB;
/// Bytes of a data file: its block hashes must fit an entry's header.
pub const FILE_BYTES_MAX: u64 = 2 * 1024 * 1024 * 1024;

const _: () = assert!(HEADER_BYTES_MAX + BODY_BYTES_MAX < ENTRY_BYTES_MAX);
const _: () = assert!(FILE_BYTES_MAX / (FILE_BLOCK_BYTES as u64) * 16 < HEADER_BYTES_MAX as u64);
