//! INV-R32, the sweep: an object goes when the state of no node that reads it refers to it any more, and nobody reads as of an index
//! at which it did.

use alluvium_simulated_materialize::file_key;
use alluvium_state_machine::{MemoryStore, catalog};
use alluvium_storage::DataFileName;
use alluvium_types::{DatasetId, DatasetKey, FileId, Incarnation, LogIndex};
use object_store::path::Path;

use super::model::Model;
use super::{Violation, hold};

/// Judges that a node deleted an object; `readers` are the nodes that read the bucket it was in.
pub(super) fn check<'a>(
    node: u64,
    location: &str,
    key: &Path,
    readers: impl IntoIterator<Item = (u64, &'a MemoryStore)>,
) -> Result<(), Violation> {
    for (reader, store) in readers {
        hold("INV-R32", !refers(store, key, location), || {
            format!(
                "node {node} deleted {key} in {location}, to which the state of node {reader} refers"
            )
        })?;
    }
    Ok(())
}

/// Judges the same by those who read at that moment, the `oldest` of them as of an index.
pub(super) fn check_reads(
    node: u64,
    location: &str,
    key: &Path,
    model: &Model,
    oldest: Option<LogIndex>,
) -> Result<(), Violation> {
    let (Some(file), Some(oldest)) = (file_of(key), oldest) else { return Ok(()) };
    let since = model.given_up_at(file, location);
    hold("INV-R32", since.is_none_or(|since| since <= oldest), || {
        format!(
            "node {node} deleted {key} in {location}, given up at {since:?}, while somebody reads as of {oldest}"
        )
    })
}

/// Returns whether a table in this location has a record of the object, which may be shared.
pub(super) fn refers(store: &MemoryStore, key: &Path, location: &str) -> bool {
    let tables = catalog::stored(store).expect("a store in memory has no faults");
    tables.iter().filter(|table| table.bucket == location).any(|table| {
        let files = catalog::files(store, table.dataset, LogIndex::MAX);
        let files = files.expect("a store in memory has no faults");
        files.iter().any(|file| file_key(table.dataset, file) == *key)
    })
}

fn file_of(key: &Path) -> Option<(DatasetKey, FileId)> {
    let name = DataFileName::parse(key).ok()?;
    let id = DatasetId(*name.dataset.as_bytes());
    Some((DatasetKey { id, incarnation: Incarnation(name.incarnation) }, FileId(name.file)))
}
