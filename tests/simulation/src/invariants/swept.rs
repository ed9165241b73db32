//! INV-R32, the sweep: an object goes when the state of no node that reads it refers to it any more, and nobody reads as of an index
//! at which it did.

use alluvium_state_machine::{MemoryStore, catalog};
use alluvium_storage::DataFileName;
use alluvium_types::{DatasetId, DatasetKey, FileId, Incarnation, LogIndex};
use object_store::path::Path;

use super::model::Model;
use super::{Violation, hold};

/// Judges that a node deleted an object; `readers` are the nodes that read the bucket it was in.
pub(super) fn check<'a>(
    node: u64,
    (home, key): (&str, &Path),
    readers: impl IntoIterator<Item = (u64, &'a MemoryStore)>,
) -> Result<(), Violation> {
    let Some((dataset, file)) = file_of(key) else { return Ok(()) };
    for (reader, store) in readers {
        hold("INV-R32", !refers(store, (dataset, file), home), || {
            format!(
                "node {node} deleted {key} in {home}, to which the state of node {reader} refers"
            )
        })?;
    }
    Ok(())
}

/// Judges the same by those who read at that moment, the `oldest` of them as of an index.
pub(super) fn check_reads(
    node: u64,
    (home, key): (&str, &Path),
    (model, oldest): (&Model, Option<LogIndex>),
) -> Result<(), Violation> {
    let (Some(file), Some(oldest)) = (file_of(key), oldest) else { return Ok(()) };
    let since = model.given_up_at(file, home);
    hold("INV-R32", since.is_none_or(|since| since <= oldest), || {
        format!(
            "node {node} deleted {key} in {home}, given up at {since:?}, while somebody reads as of {oldest}"
        )
    })
}

/// Returns whether a table in this location, or a clone of it, has a record of the file.
pub(super) fn refers(
    store: &MemoryStore,
    (dataset, file): (DatasetKey, FileId),
    home: &str,
) -> bool {
    let others = catalog::stored(store).expect("a store in memory has no faults");
    others.into_iter().map(|other| other.dataset).chain([dataset]).any(|user| {
        let found = catalog::file(store, user, file, LogIndex::MAX);
        let record = catalog::dataset(store, user, LogIndex::MAX);
        found.expect("a store in memory has no faults").is_some_and(|it| it.owner(user) == dataset)
            && record.expect("a store in memory has no faults").is_none_or(|it| it.bucket == home)
    })
}

fn file_of(key: &Path) -> Option<(DatasetKey, FileId)> {
    let name = DataFileName::parse(key).ok()?;
    let id = DatasetId(*name.dataset.as_bytes());
    Some((DatasetKey { id, incarnation: Incarnation(name.incarnation) }, FileId(name.file)))
}
