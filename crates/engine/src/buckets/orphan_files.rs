//! The deletion of data files that garbage collection has missed: the object of a writer that was
//! stalled until after its abort, and the copies of a learner that had timed out.

use std::collections::BTreeSet;

use alluvium_materialize::{file_key, object_key};
use alluvium_state_machine::{View, catalog};
use alluvium_storage::layout::table_object::{ObjectKind, TableObject, data_root};
use alluvium_types::{DatasetId, DatasetKey, Incarnation, LogIndex};
use object_store::path::Path;

use crate::buckets::mirror::Mirror;
use crate::error::Error;
use crate::files::pending_moves::UNNAMED_MS;
use crate::store::bucket_registry::is_shared;

impl Mirror {
    /// Deletes the unreferenced files that `suspects` has from the last run, and leaves the new ones
    /// in it. The leader does so in shared buckets, and a learner in its own.
    pub(super) async fn sweep_files(
        &self,
        suspects: &mut BTreeSet<(String, Path)>,
    ) -> Result<(), Error> {
        let (before, mut outcome) = (std::mem::take(suspects), Ok(()));
        let is_learner =
            self.cx.members().iter().any(|it| it.node == self.cx.node_id() && !it.votes);
        for name in self.inventory.buckets.locations()? {
            if self.cx.writes_to(&name) && (is_learner || is_shared(self.cx.view(), &name)) {
                outcome = self.sweep_files_in(&name, &before, suspects).await.and(outcome);
            }
        }
        outcome
    }

    async fn sweep_files_in(
        &self,
        name: &str,
        before: &BTreeSet<(String, Path)>,
        suspects: &mut BTreeSet<(String, Path)>,
    ) -> Result<(), Error> {
        let Some(bucket) = self.inventory.buckets.bucket_to_empty(name).await? else {
            return Ok(());
        };
        let listed = bucket.list_objects(&data_root()).await?;
        // A file is planned before it is written, so the state now knows of all that are listed.
        let applied = self.proposer.linearizable().await?;
        let (view, now_ms) = (self.cx.store.as_ref(), self.cx.clock.trusted_ms());
        let referenced = referenced(view)?;
        if !catalog::erasure_queue(view)?.is_empty() {
            // Queries may still read the files that it has replaced.
            return Ok(());
        }
        // As in garbage collection, a state that may have diverged deletes nothing.
        let agreed =
            if self.cx.members().len() < 2 { Some(applied) } else { self.cx.raft.agreed_at() };
        let Some(agreed) = agreed.filter(|_| !self.cx.raft.is_quarantined()) else { return Ok(()) };
        for meta in listed.into_iter().filter(|it| !referenced.contains(&it.location)) {
            let Some(object) = TableObject::parse(&meta.location) else { continue };
            if !matches!(object.kind, ObjectKind::DataFile(it) if it.file <= applied.min(agreed).0)
                || catalog::dataset(self.cx.view(), table_of(&object), LogIndex::MAX)?.is_none()
            {
                continue;
            }
            let written_ms = u64::try_from(meta.last_modified.timestamp_millis()).unwrap_or(0);
            let found = (name.to_owned(), meta.location);
            if before.contains(&found) && written_ms.saturating_add(UNNAMED_MS) < now_ms {
                bucket.delete(&found.1).await?;
            } else {
                suspects.insert(found);
            }
        }
        Ok(())
    }
}

/// Returns the data files that a table has, or that garbage collection is responsible for.
pub(crate) fn referenced(view: &dyn View) -> Result<BTreeSet<Path>, Error> {
    let mut keys = BTreeSet::new();
    let mut read = BTreeSet::new();
    // A clone may be created, and its source purged, between two of these reads.
    loop {
        let mut tables = catalog::stored(view)?;
        tables.retain(|table| read.insert(table.dataset));
        if tables.is_empty() {
            break;
        }
        for dataset in tables.iter().map(|table| table.dataset) {
            let files = catalog::files(view, dataset, LogIndex::MAX)?;
            keys.extend(files.iter().map(|file| file_key(dataset, file)));
        }
    }
    let released = catalog::sweepable(view)?.into_iter();
    keys.extend(released.map(|(owner, file, it)| object_key(owner, file, it.generation)));
    Ok(keys)
}

/// Returns the table in whose directory an object is.
pub(crate) fn table_of(object: &TableObject) -> DatasetKey {
    let (id, incarnation) =
        (DatasetId(*object.dataset.as_bytes()), Incarnation(object.incarnation));
    DatasetKey { id, incarnation }
}
