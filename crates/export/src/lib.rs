//! Exports: a stream of rows written as Parquet, Lance, CSV, JSON Lines or Arrow on a local disk.
//!
//! Guarantees: the output appears at its path complete and synced, or not at all; what is already
//! there is replaced only on request; a column that the format cannot hold is refused by name;
//! memory does not grow with the number of rows.
//!
//! Does not: run queries or check privileges. The caller supplies the batches.
//!
//! Reading order: `destination` (the path), `columns` (types for each format), `export` (the
//! writer), `encoder` and `csv` (formats that are one file).

#![deny(missing_docs)]

mod columns;
mod csv;
mod destination;
mod encoder;
mod error;
mod export;
mod format;

pub use destination::{Destination, Existing};
pub use error::Error;
pub use export::Export;
pub use format::Format;
