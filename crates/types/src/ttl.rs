//! The time to live of a table's rows (ADR 0074).

use bincode::{Decode, Encode};

/// Deletes the rows whose date or timestamp is too old.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Ttl {
    /// The column.
    pub column: String,
    /// The age above which a row is deleted.
    pub age_ms: u64,
}

impl Ttl {
    /// The highest age, about 250 years. Nanosecond timestamps begin in 1677.
    pub const AGE_MS_MAX: u64 = 250 * 372 * 24 * 60 * 60 * 1_000;
}
