//! Every bound of this crate, named once. Those that shape bytes are fixed for all writer versions.

/// Rows handed to the encoder at once; fixes where pages may end.
pub const CHUNK_ROWS: usize = 16 * 1024;
/// Rows between two checks whether a page is full.
pub const WRITE_BATCH_ROWS: usize = 1024;
/// Bytes after which a data page is cut.
pub const PAGE_BYTES: usize = 1024 * 1024;
/// Rows after which a data page is cut: what a row selection can skip. A row that is asked for by its key has a page of
/// each column unpacked. Files are a fiftieth larger than with pages of 20,000 rows, and read as fast.
pub const PAGE_ROWS: usize = 4_096;
/// Bytes after which a data page of a vector column is cut: what reading one vector decodes.
pub const VECTOR_PAGE_BYTES: usize = 256 * 1024;
/// Most bytes of vectors in a chunk, and in a batch that a reader returns.
pub const VECTOR_CHUNK_BYTES: usize = 4 * 1024 * 1024;
/// Most bytes of vectors in a row group.
pub const VECTOR_GROUP_BYTES: usize = 64 * 1024 * 1024;
/// Bytes of dictionary after which a column chunk falls back to its plain encoding.
pub const DICTIONARY_BYTES: usize = 1024 * 1024;
/// A column with more than one new value in so many rows is tried without a dictionary.
pub const DICTIONARY_SHARE: usize = 10;
/// Bytes of a column's first values on which encodings are tried, from writer version 4 on.
pub(crate) const TRIAL_BYTES: usize = 2 * 1024 * 1024;
/// Fewest rows of a row group.
pub const ROW_GROUP_ROWS_MIN: u32 = 1024;
/// Most rows of a row group.
pub const ROW_GROUP_ROWS_MAX: u32 = 16 * 1024 * 1024;
/// Bytes kept of a text or binary bound.
pub const STAT_BYTES_MAX: usize = 64;
/// Rows of a batch that a reader returns.
pub const READ_BATCH_ROWS: usize = 8 * 1024;
/// Columns that are open at once when there is at most one batch of rows to read.
pub const OPEN_COLUMNS: usize = 128;
/// Deepest nesting of a column's type.
pub const NESTING_MAX: usize = 16;
/// Rows of a row group of a streamed answer.
pub const STREAMED_GROUP_ROWS: usize = 128 * 1024;
/// Bytes of it, before they are compressed.
pub const STREAMED_GROUP_BYTES: usize = 16 * 1024 * 1024;

const _: () = assert!(CHUNK_ROWS >= ROW_GROUP_ROWS_MIN as usize);
const _: () = assert!(ROW_GROUP_ROWS_MIN < ROW_GROUP_ROWS_MAX);
