//! What the log records of a written data file.
//!
//! A replica can compute all of it from the file's bytes.

use bincode::{Decode, Encode};

use crate::{FieldId, LogIndex};

/// What is known of a written file. Every other replica must write or find the same.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Attested {
    /// Hashes of its bytes.
    pub digest: FileDigest,
    /// Rows in it.
    pub rows: u64,
    /// Rows of its inputs that tombstones hid (compaction only).
    pub rows_hidden: u64,
    /// The wrapping sum of the hashes of its rows.
    pub row_hash_sum: u128,
    /// The lowest log index of a row.
    pub first_index: LogIndex,
    /// The highest log index of a row.
    pub last_index: LogIndex,
    /// Statistics of its top-level columns.
    pub stats: Vec<ColumnStats>,
}

/// Hashes of an object: of the whole, and of each block, so that any range can be verified when read.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FileDigest {
    /// The object's length.
    pub len_bytes: u64,
    /// BLAKE3 of the whole.
    pub blake3: [u8; 32],
    /// Bytes of a block; the last one may be shorter.
    pub block_bytes: u32,
    /// XXH3-128 of each block.
    pub blocks: Vec<u128>,
}

/// What is known of one column of a file.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ColumnStats {
    /// The column.
    pub field: FieldId,
    /// Rows that are NULL.
    pub null_count: u64,
    /// No value is below it, if known.
    pub min: Option<StatValue>,
    /// No value is above it, if known.
    pub max: Option<StatValue>,
}

/// A bound of a column.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum StatValue {
    /// Of a boolean column.
    Bool(bool),
    /// Of a signed integer, date, time or timestamp column.
    Int(i64),
    /// Of an unsigned column.
    UInt(u64),
    /// The bits of a 64-bit float; never NaN.
    Float(u64),
    /// Of a text column, maybe shortened.
    Utf8(String),
    /// Of a binary column, maybe shortened.
    Binary(Vec<u8>),
    /// Of a decimal column, unscaled.
    Decimal(i128),
}
