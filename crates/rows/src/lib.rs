//! Arrow rows in log entries: schema conversion, validation, IPC encoding and key encoding.
//!
//! A batch from [`conform`] has exactly the columns of its schema, with no value truncated or
//! replaced by NULL, and none rounded except the elements of vectors. Untrusted bytes are fully
//! validated within a memory budget. Two rows have the same encoded key exactly when their keys are
//! equal. The crate uses no I/O and no clock.
//!
//! | module | contents |
//! |---|---|
//! | [`schema`], `conform` | Arrow types and column types; checking batches against a table |
//! | `ipc`, `split` | the body of a log entry; splitting batches to fit |
//! | `stream` | Arrow IPC streams from clients |
//! | `keys` | key encoding |
//! | [`omitted`] | values that single rows leave to their column's default |
//! | `adapt` | reading old rows under a newer schema |
//! | `sort` | sorting the rows of a compaction |
//! | [`cast`], [`text`] | SQL casts; JSON and CSV output |
//! | [`vector`] | the `vector(n)` type: text form, conversion and validation |
//! | [`fuzz`] | entry points of the fuzz targets |

#![deny(missing_docs)]

mod adapt;
pub mod cast;
mod conform;
mod error;
pub mod event_stream;
pub mod formatted;
pub mod fuzz;
mod ipc;
mod key_text;
mod keys;
mod layout;
mod lz4;
pub mod omitted;
pub mod schema;
mod size;
mod sort;
mod split;
mod stream;
mod stream_schema;
pub mod text;
pub mod vector;

#[cfg(test)]
mod samples;

pub use adapt::adapt;
pub use conform::conform;
pub use error::{Error, StreamFault};
pub use ipc::{decode_body, encode_body, join_keys, keys_part, rows_part};
pub use keys::{KeyEncoder, NULL_KEY, encode_index_keys, long_keys};
pub use schema::{INDEX_COLUMN, INDEX_FIELD_ID, from_arrow, to_arrow, with_index};
pub use size::slice_bytes;
pub use sort::{SortedRows, Sorter};
pub use split::{Piece, split};
pub use stream::{StreamLimits, decode_stream};
