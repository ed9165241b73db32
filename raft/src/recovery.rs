//! Startup recovery: reconciles the state, the snapshot and the log before Raft sees them.
//!
//! openraft trusts its stores, so the restore from a snapshot happens here, and inconsistencies are
//! rejected. An index is never adopted without its data. After a successful recovery, the log
//! continues the state without a gap.

use std::path::Path;
use std::sync::Arc;

use alluvium_state_machine::record::{AppliedEntry, RaftRecord};
use alluvium_state_machine::{CommitBatch, MetaStore};
use alluvium_stdx::plant::is_awake;
use alluvium_types::LogIndex;
use alluvium_wal::{Operation, Reader, WalHandle};

use crate::applier::import;
use crate::encoding::{decode_log_id, log_id_of_applied, tag_of};
use crate::error::Fault;
use crate::log_store::{COMMITTED_SLOT, STREAM, position_of};
use crate::snapshots::{Snapshots, SpaceLimit};
use crate::thread::on_thread;

/// Opens the snapshots and reconciles the state with them and the log.
pub(crate) async fn prepare(
    dir: &Path,
    wal: &WalHandle,
    store: &Arc<dyn MetaStore>,
) -> Result<Snapshots, Fault> {
    let (dir, wal, store) = (dir.to_owned(), wal.clone(), Arc::clone(store));
    let snapshots = on_thread("raft-recover", move || Snapshots::open(&dir)).await?;
    let newest = snapshots.current().and_then(|current| current.meta.applied);
    if let Some(applied) = newest.filter(|_| store.raft().applied < newest) {
        cut_what_lost(applied, &wal).await?;
    }
    let (log, state) = (wal.clone(), Arc::clone(&store));
    let restore = move || reconcile(state.as_ref(), &snapshots, &log).map(|()| snapshots);
    let snapshots = on_thread("raft-recover", restore).await?;
    if let Some(applied) = store.raft().applied {
        close_hole(applied, &wal).await?;
    }
    Ok(snapshots)
}

/// Purges a log that ends before the state, so that it continues after it. `reconcile` has checked
/// that a snapshot has that state. openraft does this only if the log's last entry is not from a
/// later leader than the state's. Otherwise it would keep superseded entries and reuse applied
/// indexes.
async fn close_hole(applied: AppliedEntry, wal: &WalHandle) -> Result<(), Fault> {
    let end = wal.state(STREAM).map_err(Fault::Log)?.end();
    if end.map(|end| end.index) < Some(applied.index.0) {
        let upto = position_of(&log_id_of_applied(&applied));
        let purge = vec![Operation::Purge { stream: STREAM, upto }];
        wal.append_durable(purge).await.map_err(Fault::Log)?;
    }
    Ok(())
}

/// Brings the state to the newest verified snapshot, and checks that the log continues both.
fn reconcile(store: &dyn MetaStore, snapshots: &Snapshots, wal: &WalHandle) -> Result<(), Fault> {
    let snapshot = snapshots.current();
    if let Some(snapshot) = &snapshot
        && store.raft().applied < snapshot.meta.applied
    {
        tracing::info!(path = %snapshot.file.path.display(), "restoring the state from a snapshot");
        if is_awake("half-installed-snapshot") {
            let (applied, membership) = (snapshot.meta.applied, snapshot.meta.membership.clone());
            let raft = RaftRecord { applied, membership };
            store.commit(CommitBatch::without_mutations(raft)).map_err(Fault::Store)?;
        } else {
            import(store, snapshot)?;
        }
    }
    let applied = store.raft().applied;
    let covered = snapshot.and_then(|snapshot| snapshot.meta.applied);
    check_history(applied, covered, wal.reader())?;
    let purged = wal.reader().state(STREAM).map_err(Fault::Log)?.purged;
    if covered.map(|covered| covered.index.0) < purged.map(|purged| purged.index) {
        // The newest snapshot was corrupt, and the previous one ends before the log begins. The
        // state covers the gap, but openraft needs that in a snapshot before it starts.
        tracing::warn!("no snapshot covers the purged log, building one from the state");
        snapshots.build(store, wal.reader(), SpaceLimit::Any)?;
    }
    Ok(())
}

/// Truncates log entries that conflict with a snapshot, which holds only committed entries.
/// openraft does the same when it installs a snapshot. This precedes the import, so that a crash in
/// between leaves a log that ends before the snapshot, and no state that contradicts it.
async fn cut_what_lost(applied: AppliedEntry, wal: &WalHandle) -> Result<(), Fault> {
    let index = applied.index;
    match tag_at(index, wal.reader())? {
        Some(tag) if tag != tag_of(&log_id_of_applied(&applied)) => {}
        Some(_) | None => return Ok(()),
    }
    let committed = wal.slot(STREAM, COMMITTED_SLOT).map_err(Fault::Log)?;
    let committed = committed.map(|bytes| decode_log_id(&bytes)).transpose();
    let committed = committed.map_err(|source| Fault::Slot { slot: "committed index", source })?;
    let purged = wal.state(STREAM).map_err(Fault::Log)?.purged;
    let known = committed.map(|id| id.index).max(purged.map(|purged| purged.index));
    if Some(index.0) <= known {
        // Both entries were committed, so they belong to different histories.
        return Err(Fault::HistoryConflict { index });
    }
    tracing::warn!(%index, "discarding uncommitted log entries that conflict with the snapshot");
    let after = index.0.checked_sub(1);
    wal.append_durable(vec![Operation::Truncate { stream: STREAM, after }])
        .await
        .map_err(Fault::Log)?;
    Ok(())
}

/// Rejects a state that the log does not continue.
pub(crate) fn check_history(
    applied: Option<AppliedEntry>,
    snapshot: Option<AppliedEntry>,
    reader: &Reader,
) -> Result<(), Fault> {
    let log = reader.state(STREAM).map_err(Fault::Log)?;
    let index = applied.map(|entry| entry.index.0);
    let purged = log.purged.map(|position| position.index);
    if index < purged {
        let (applied, purged) = (LogIndex(index.unwrap_or(0)), LogIndex(purged.unwrap_or(0)));
        return Err(Fault::HistoryMissing { applied, purged });
    }
    let Some(applied) = applied else { return Ok(()) };
    let end = log.end().map(|position| position.index);
    if end < index && snapshot < Some(applied) {
        // Only an installed snapshot can put the state ahead of the log.
        let end = LogIndex(end.unwrap_or(0));
        return Err(Fault::LogBehindState { end, applied: applied.index });
    }
    match tag_at(applied.index, reader)? {
        Some(tag) if tag != tag_of(&log_id_of_applied(&applied)) => {
            Err(Fault::HistoryConflict { index: applied.index })
        }
        Some(_) | None => Ok(()),
    }
}

/// Returns the tag of the entry at an index, if the log holds it or it is the last purged entry.
fn tag_at(index: LogIndex, reader: &Reader) -> Result<Option<u128>, Fault> {
    let log = reader.state(STREAM).map_err(Fault::Log)?;
    if let Some(purged) = log.purged.filter(|purged| purged.index == index.0) {
        return Ok(Some(purged.tag));
    }
    let held = log.first_index.is_some_and(|first| first <= index.0)
        && log.last.is_some_and(|last| index.0 <= last.index);
    match held {
        true => Ok(Some(reader.read_record(STREAM, index.0).map_err(Fault::Log)?.tag)),
        false => Ok(None),
    }
}

#[cfg(test)]
mod tests;
