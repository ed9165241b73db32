//! A dataset as a Lance table.
//!
//! Each live data file has a twin: a Lance file with the same rows in the same order, in the
//! current schema and without the hidden index column. The table is derived from the state, and a
//! lost one is written again. Invariant INV-O1: a version belongs to a log index, and its rows are
//! those that a query as of that index sees.

use alluvium_state_machine::record::DatasetRecord;
use alluvium_storage::layout::lance::LanceTableName;

use crate::Error;

pub mod backend;
pub mod index;
mod rename;
#[cfg(test)]
mod tests;
mod twin;
mod verify;
mod writer;

pub use backend::LanceBackend;
pub use rename::LanceDirectories;
pub use twin::count_twin_keys;
pub use verify::{LanceReport, verify_lance};
pub use writer::{LanceProgress, LanceWriter, WriteOptions};

/// Returns the name of a dataset's table in its bucket.
#[must_use]
pub fn table_name(dataset: &DatasetRecord) -> LanceTableName {
    let key = dataset.dataset;
    LanceTableName::new(key.id.uuid(), key.incarnation.0, dataset.name.as_str())
}

impl From<backend::LanceError> for Error {
    fn from(error: backend::LanceError) -> Self {
        Self::Lance { kind: error.kind(), source: Box::new(error) }
    }
}
