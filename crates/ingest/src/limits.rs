//! How much of a file is in memory at once.

/// Rows of a batch.
pub const BATCH_ROWS: usize = 8_192;
/// Rows of a batch of a Parquet file that somebody sent: it can say a large value once for all of them.
pub(crate) const RECEIVED_BATCH_ROWS: usize = 512;
/// Bytes of text after which a batch ends early.
pub const BATCH_BYTES: usize = 4 * 1024 * 1024;
/// Fields after which a block of CSV records ends early.
pub(crate) const BLOCK_FIELDS: usize = 512 * 1024;
/// Bytes at the end of a CSV file in which its footer is certain to be found.
pub(crate) const FOOTER_BYTES_MAX: usize = 1024 * 1024;
/// Bytes of one line or CSV record. A larger one could not become a row: an entry holds 8 MiB.
pub const RECORD_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Bytes to which a compressed request body may expand.
pub(crate) const RECEIVED_BYTES_MAX: u64 = 1024 * 1024 * 1024;
/// Bytes of a workbook, and of one of its sheets as text.
pub(crate) const SHEET_BYTES_MAX: usize = 1024 * 1024 * 1024;
/// The same for a workbook in a request, and the bytes to which its parts may expand.
pub(crate) const RECEIVED_SHEET_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Bytes of the styles of a workbook in a request, which take far more memory than their XML.
pub(crate) const RECEIVED_STYLES_BYTES_MAX: u64 = 1024 * 1024;
/// Bytes of a text from which its dialect is detected, and its types if it cannot be read twice.
pub const SAMPLE_BYTES: usize = 1024 * 1024;

const _: () = assert!(BATCH_BYTES <= RECORD_BYTES_MAX && SAMPLE_BYTES <= RECORD_BYTES_MAX);
