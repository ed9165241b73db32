//! The Lance tables of the tables that have `lance = 'on'`, and their index files.
//!
//! The `lance` job never delays a write. A Lance table that is late shows an earlier index, and one
//! that is missing or corrupt is written again.

mod autotune;
mod cleanup;
pub(crate) mod directory;
mod evaluation;
pub(crate) mod exporter;
mod index_plan;
pub(crate) mod indexer;
mod recall;
mod rename;
mod segment_builder;
mod table;
mod verification;
