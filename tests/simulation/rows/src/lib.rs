//! Rows without Arrow and files without Parquet, for the simulator: what `crates/materialize` asks of the three crates that
//! have them, under the same names.
//!
//! A row is the body of an entry, as the simulated clients write it: who wrote it, its number there, a key, and some filling. It
//! stands for encoding alone: which rows go into a file, what hides them and whether they add up is the product's to say.
//!
//! **Does not** know buckets, the log or tombstones. Invariant: a file's bytes are a function of its rows and the recipe, and damaged
//! ones are an error, never fewer rows.
//!
//! Reading order: `array` (columns), `datatypes`, `compute`, `row` (what is in a row), `file` (a file of them).

#![forbid(unsafe_code)]
#![deny(missing_docs)]

pub mod array;
pub mod compute;
pub mod datatypes;
mod error;
mod file;
mod row;
mod sort;
pub mod vector;

pub use error::Error;
pub use file::{
    Codec, ColumnStats, ParquetTableWriter, Projection, Recipe, RowGroup, StatValue, TableWriter,
    Verified, WrittenFile, open, row_groups, verify, verify_with_stats,
};
pub use row::{
    EVENT_BYTES, INDEX_COLUMN, KeyEncoder, Row, adapt, decode_body, row_hash, row_hashes, rows_in,
    rows_part, to_arrow, with_index, with_position,
};
pub use sort::{SortedRows, Sorter};
