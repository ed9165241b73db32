//! The Lance tables of the tables that have `lance = 'on'`.
//!
//! The `lance` job never delays a write. A Lance table that is late shows an earlier index, and one
//! that is missing or corrupt is written again.

mod cleanup;
pub(crate) mod directory;
pub(crate) mod exporter;
mod rename;
mod table;
mod verification;
