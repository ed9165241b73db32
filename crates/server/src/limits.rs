//! What one call may send, take and last.

use std::time::Duration;

use alluvium_rows::StreamLimits;

/// Bytes of one message from a client: an Arrow stream must hold any row that an entry can hold.
pub const REQUEST_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Bytes of all bodies of HTTP requests that are in memory at one time.
pub const BODIES_BYTES_MAX: usize = 512 * 1024 * 1024;
/// Until the body of an HTTP request has come.
pub const BODY_MAX: Duration = Duration::from_secs(5 * 60);
/// Characters of an id that a client gives its request.
pub const REQUEST_ID_CHARS_MAX: usize = 128;
/// Time for the transport to send the buffered part of a response that fails.
pub const LAST_WORDS: Duration = Duration::from_millis(100);
/// Characters of what a refusal says in words.
pub const DETAIL_CHARS_MAX: usize = 4_096;
/// Bytes of rows in one message to a client.
pub const RESPONSE_CHUNK_BYTES: usize = 1024 * 1024;
/// Bytes of rows that a change may answer with: they are in one message, which a client of Flight SQL sends back.
pub const RETURNED_BYTES_MAX: u64 = 8 * 1024 * 1024;
/// Values that one call of Flight SQL may give to a statement, and their bytes: rows in bulk are not given to one.
pub const VALUES_MAX: usize = 1024 * 1024;
/// See [`VALUES_MAX`].
pub const VALUES_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Bytes of the dictionaries that a stream of Flight SQL has at one time: each batch is read with them.
pub const DICTIONARIES_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Keys as text in one message.
pub const TEXT_KEYS_MAX: usize = 65_536;
/// Bytes of rows in one message of `AppendPipelined`.
pub const PIPELINED_BYTES_MAX: usize = 256 * 1024;
/// Appends of one `AppendPipelined` stream that run at one time. Later messages wait unread.
pub const PIPELINED_APPENDS_MAX: usize = 256;
/// Texts in one `Embed` request.
pub const EMBED_TEXTS_MAX: usize = 256;
/// Bytes of keys that one tombstone may send.
pub const TOMBSTONE_BYTES_MAX: usize = 256 * 1024 * 1024;
/// Log records in one answer.
pub const LOG_RECORDS_MAX: u32 = 10_000;
/// Tables or log entries in a page of the `Admin` service, if the request names no limit.
pub const PAGE_DEFAULT: usize = 50;
/// Tables in one page.
pub const TABLES_PAGE_MAX: usize = 500;
/// Log entries in one page.
pub const LOG_PAGE_MAX: usize = 1_000;
/// Data files in one description of a table.
pub const FILES_PAGE: usize = 25;
/// Running queries in one status message.
pub const QUERIES_LISTED_MAX: usize = 200;
/// Rows in one result of `RunSql`, if the request names no limit.
pub const TEXT_ROWS_DEFAULT: usize = 1_000;
/// Rows in one result of `RunSql`.
pub const TEXT_ROWS_MAX: usize = 10_000;
/// Bytes of rows in one result of `RunSql`: below the 4 MiB that gRPC clients accept by default.
pub const TEXT_RESULT_BYTES_MAX: usize = 3 * 1024 * 1024;
/// Bytes of one value in a result of `RunSql`.
pub const TEXT_VALUE_BYTES_MAX: usize = 64 * 1024;
/// Connections of clients at one time. Each costs about 40 KiB as long as nothing is asked on it.
pub const CONNECTIONS_MAX: usize = 4_096;
/// Bytes that begin HTTP/2: the preface and the head of the first frame.
pub const OPENING_BYTES: usize = 24 + 9;
/// Until a client has sent these.
pub const OPENING_MAX: Duration = Duration::from_secs(5);
/// Between two signs of life on a connection, and until it counts as dead.
pub const KEEPALIVE: Duration = Duration::from_secs(20);
/// Calls that one connection may have open.
pub const STREAMS_PER_CONNECTION_MAX: u32 = 256;
/// How long a call may last when the client says nothing.
pub const DEADLINE_DEFAULT: Duration = Duration::from_secs(600);
/// The longest deadline that a client may ask for.
pub const DEADLINE_MAX: Duration = Duration::from_secs(24 * 60 * 60);
/// How long a node may open before callers are told so; until then they wait, as a restart is over soon.
pub const OPENING_UNTOLD: Duration = Duration::from_secs(5);
/// How long connections that were told so may take to end when the node is open.
pub const OPENING_GRACE: Duration = Duration::from_secs(1);
/// How long open calls may go on after the server was told to stop.
pub const SHUTDOWN_GRACE: Duration = Duration::from_secs(10);

/// What one Arrow stream of a client may become in memory.
pub(crate) const STREAM_LIMITS: StreamLimits =
    StreamLimits { memory_bytes: 256 * 1024 * 1024, rows: 4 * 1024 * 1024, batches: 4_096 };

const _: () = assert!(alluvium_types::limits::ENTRY_BYTES_MAX as usize <= REQUEST_BYTES_MAX);
