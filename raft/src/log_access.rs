//! The engine's access to the log: reads, snapshots and purges.
//!
//! Unsealed rows are read from here, so a purge has three bounds: the snapshot, the store's durable
//! index and the caller's limit. Entries that were purged, or that a node never had because it
//! installed a snapshot, are read from the snapshot, which carries them. This module writes no
//! entries, and purges nothing that a restart could need.

use std::ops::Range;
use std::sync::Arc;

use openraft::RaftMetrics;
use openraft::metrics::WaitError;
use openraft::storage::Snapshot;
use openraft::type_config::alias::SnapshotOf;

use alluvium_state_machine::record::AppliedEntry;
use alluvium_types::{Entry, EntryKind, LogIndex, Term};
use alluvium_wal::{Error as Wal, FreshStart, Reader, Record};

use crate::encoding::{log_id_of, log_id_of_applied};
use crate::error::{EntryFault, Error, Fault};
use crate::frame::Frame;
use crate::limits;
use crate::log_store::STREAM;
use crate::node::RaftNode;
use crate::snapshots::{Carried, Current, SnapshotFile, SpaceLimit};
use crate::status::{LogBounds, committed};
use crate::thread::on_thread;
use crate::type_config::{LogId, TypeConfig};

impl RaftNode {
    /// Returns an entry from the log or, failing that, from the newest snapshot. An entry above the
    /// committed index may still be replaced.
    ///
    /// # Errors
    /// [`Error::NotInLog`]; [`Error::ReadLog`], [`Error::ReadSnapshot`] and [`Error::ReadEntry`] if
    /// it is corrupt: use another node.
    pub fn log_entry(&self, index: LogIndex) -> Result<Entry, Error> {
        let entry = read_entry(self.wal.reader(), || self.snapshots.carried(), index);
        entry.inspect_err(|error| self.note_unread(error))
    }

    /// Returns, in ascending order, the entries that the newest snapshot refers to and that no
    /// member had intact. Their rows are lost.
    #[must_use]
    pub fn lost_entries(&self) -> Vec<LogIndex> {
        self.snapshots.carried().map_or_else(Vec::new, |carried| carried.lost().to_vec())
    }

    /// Returns the term of an entry that the log holds or the newest snapshot carries.
    ///
    /// # Errors
    /// As [`RaftNode::log_entry`].
    pub fn log_term(&self, index: LogIndex) -> Result<Term, Error> {
        let record = read_record(self.wal.reader(), || self.snapshots.carried(), index)?;
        Ok(Term(log_id_of(record.index, record.tag).leader_id.term))
    }

    /// Returns the log's entries in a range, up to [`limits::READ_BYTES_MAX`] but at least one.
    /// Call again from after the last one. Entries carried by a snapshot are not contiguous, and
    /// are not returned.
    ///
    /// # Errors
    /// As [`RaftNode::log_entry`]; [`Error::NotInLog`] if the range starts before the log.
    pub fn log_range(&self, range: Range<LogIndex>) -> Result<Vec<(LogIndex, Entry)>, Error> {
        let reader = self.wal.reader();
        let numbers = range.start.0..range.end.0;
        let records = reader.read_limited(STREAM, numbers, limits::READ_BYTES_MAX);
        let records = records.inspect_err(|error| self.note_log_damage(error));
        let records = records.map_err(|source| Error::ReadLog { source })?;
        // A gap at the start would read as "no rows", so it is an error.
        if !range.is_empty() && records.first().is_none_or(|first| first.index != range.start.0) {
            return Err(Error::NotInLog { index: range.start });
        }
        let parse = |record: Record| {
            let index = LogIndex(record.index);
            Ok((index, parse(index, record.payload)?))
        };
        records.into_iter().map(parse).collect()
    }

    /// Returns the bounds of the log.
    ///
    /// # Errors
    /// [`Error::ReadLog`] if the log has failed.
    pub fn log_bounds(&self) -> Result<LogBounds, Error> {
        let state = self.wal.state(STREAM).map_err(|source| Error::ReadLog { source })?;
        Ok(LogBounds {
            first: state.first_index.map(LogIndex),
            last: state.last.map(|last| LogIndex(last.index)),
            committed: self.look(committed),
        })
    }

    /// Continues the log in a new file; see [`alluvium_wal::WalHandle::start_fresh`].
    ///
    /// # Errors
    /// If the disk has no space for it, or the log has failed.
    pub async fn start_fresh_log(&self) -> Result<FreshStart, Error> {
        self.wal.start_fresh().await.map_err(|source| Error::ReadLog { source })
    }

    /// Returns the snapshot files before an index, which may be deleted. Corrupt and partly
    /// received ones are included, and the current one is not.
    ///
    /// # Errors
    /// If the directory cannot be listed.
    pub fn snapshots_before(&self, index: LogIndex) -> Result<Vec<std::path::PathBuf>, Error> {
        self.snapshots.before(index).map_err(|fault| self.poison(fault))
    }

    /// Builds a snapshot of the applied state, waits for it, and returns its last index.
    ///
    /// # Errors
    /// [`Error::NoRoom`] if it would use the disk's reserve; [`Error::Poisoned`] if it fails for
    /// another reason, which stops the node; [`Error::Shutdown`].
    pub async fn trigger_snapshot(&self) -> Result<LogIndex, Error> {
        self.check_running()?;
        let Some(applied) = self.store.raft().applied else { return Ok(LogIndex(0)) };
        self.build_snapshot(applied).await?;
        self.show_snapshot(log_id_of_applied(&applied)).await
    }

    /// Builds a snapshot that covers an entry, unless one exists. openraft stops the node if a
    /// build that it requested fails, so it is triggered only after the snapshot exists.
    async fn build_snapshot(&self, wanted: AppliedEntry) -> Result<(), Error> {
        // The thread holds the permit, because it continues after its caller is gone.
        let turn = Arc::clone(&self.building).acquire_owned().await;
        let turn = turn.expect("the semaphore is never closed");
        let (snapshots, store) = (self.snapshots.clone(), Arc::clone(&self.store));
        let (log, room) =
            (self.wal.clone(), SpaceLimit::Beside(self.config.snapshot_reserve_bytes));
        let build = move || {
            let _turn = turn;
            let is_there =
                |current: &Current| Some(wanted) <= current.meta.applied && current.file.is_there();
            match snapshots.current().is_some_and(|current| is_there(&current)) {
                true => Ok(()),
                false => snapshots.build(store.as_ref(), log.reader(), room).map(drop),
            }
        };
        match self.unless_failed(on_thread("snapshot-build", build)).await? {
            Err(fault) if fault.lacks_space() => Err(Error::NoRoom { fault: Arc::new(fault) }),
            // The node was shut down meanwhile. The snapshot is not needed, and this is no fault.
            Err(Fault::Log(Wal::Closed)) => Err(Error::Shutdown),
            built => built.map_err(|fault| self.poison(fault)),
        }
    }

    /// Registers the current snapshot with openraft.
    async fn show_snapshot(&self, wanted: LogId) -> Result<LogIndex, Error> {
        // openraft ignores a trigger while it handles an earlier one, which may have found an older
        // snapshot. Repeat until its snapshot covers `wanted`.
        loop {
            let have = self.metrics().snapshot;
            if Some(wanted) <= have {
                return Ok(LogIndex(have.map_or(0, |id| id.index)));
            }
            let triggered = self.raft.trigger().snapshot().await;
            triggered.map_err(|fatal| self.stopped_error(&fatal))?;
            let moved = move |metrics: &RaftMetrics<TypeConfig>| have < metrics.snapshot;
            let wait = self.raft.wait(None);
            let waited = self.unless_failed(wait.metrics(moved, "a snapshot is built")).await?;
            waited.map_err(|_stopping| self.why_stopped())?;
        }
    }

    /// Builds a snapshot of the applied state for another node.
    ///
    /// # Errors
    /// [`Error::Unavailable`] if this node has not applied `at_least` yet; as
    /// [`RaftNode::trigger_snapshot`].
    pub async fn new_snapshot(
        &self,
        at_least: LogIndex,
    ) -> Result<SnapshotOf<TypeConfig, SnapshotFile>, Error> {
        self.check_trusted()?;
        // The requester does not report a corrupt snapshot, and an idle node would keep sending it.
        self.replace_damaged_snapshots().await?;
        if self.trigger_snapshot().await? < at_least {
            return Err(Error::Unavailable);
        }
        let current = self.snapshots.current().ok_or(Error::Unavailable)?;
        let meta = current.raft_meta().map_err(|fault| self.poison(fault))?;
        Ok(Snapshot { meta, snapshot: current.file })
    }

    /// Purges the log up to an index, as far as is safe: never beyond the snapshot minus the
    /// margin, nor beyond the store's durable index. Returns the last purged index, which may be
    /// lower: openraft keeps entries that it is replicating, and does not purge them after a leader
    /// change. Call again later.
    ///
    /// # Errors
    /// [`Error::Poisoned`] or [`Error::Shutdown`].
    pub async fn purge(&self, upto: LogIndex) -> Result<Option<LogIndex>, Error> {
        self.purge_with_margin(upto, self.config.purge_margin).await
    }

    /// Like [`RaftNode::purge`], but keeps at most `margin` entries before the snapshot's last
    /// index. For a log whose entries are so large that the configured margin would fill it.
    ///
    /// # Errors
    /// As [`RaftNode::purge`].
    pub async fn purge_with_margin(
        &self,
        upto: LogIndex,
        margin: u64,
    ) -> Result<Option<LogIndex>, Error> {
        self.check_running()?;
        let metrics = self.metrics();
        let purged = metrics.purged.map(|id| LogIndex(id.index));
        let Some(bound) = self.purge_bound(upto, margin) else { return Ok(purged) };
        if Some(bound) <= purged {
            return Ok(purged);
        }
        let triggered = self.raft.trigger().purge_log(bound.0).await;
        triggered.map_err(|fatal| self.stopped_error(&fatal))?;
        let gone = move |metrics: &RaftMetrics<TypeConfig>| {
            Some(bound.0) <= metrics.purged.map(|id| id.index)
        };
        let wait = self.raft.wait(Some(limits::PURGE_MAX));
        let waited = self.unless_failed(wait.metrics(gone, "the log is purged")).await?;
        let metrics = match waited {
            Ok(metrics) => metrics,
            Err(WaitError::Timeout(..)) => self.metrics(),
            Err(WaitError::ShuttingDown) => return Err(self.why_stopped()),
        };
        Ok(metrics.purged.map(|id| LogIndex(id.index)))
    }

    fn purge_bound(&self, upto: LogIndex, margin: u64) -> Option<LogIndex> {
        let snapshot = self.snapshots.current()?.meta.applied?.index;
        // openraft's snapshot may be older, and it purges nothing that its snapshot does not cover.
        let known = self.metrics().snapshot.map(|id| LogIndex(id.index))?;
        let behind_margin =
            snapshot.min(known).0.checked_sub(margin.min(self.config.purge_margin))?;
        let durable = self.store.durable()?.index;
        Some(upto.min(durable).min(LogIndex(behind_margin)))
    }
}

/// Returns an entry from the log or from the snapshot that carries it.
pub(crate) fn read_entry(
    reader: &Reader,
    carried: impl Fn() -> Option<Arc<Carried>>,
    index: LogIndex,
) -> Result<Entry, Error> {
    let entry = parse(index, read_record(reader, &carried, index)?.payload)?;
    let is_lost = || carried().is_some_and(|it| it.lost().binary_search(&index).is_ok());
    match entry.kind() == EntryKind::Blank && is_lost() {
        true => Err(Error::ReadEntry { index, source: EntryFault::Lost }),
        false => Ok(entry),
    }
}

/// Returns an entry's record from the log or from the snapshot that carries it.
///
/// The log is read first: an entry that it purges meanwhile is in a snapshot that became current
/// before the purge.
pub(crate) fn read_record(
    reader: &Reader,
    carried: impl FnOnce() -> Option<Arc<Carried>>,
    index: LogIndex,
) -> Result<Record, Error> {
    let logged = reader.read_record(STREAM, index.0);
    let carried = carried();
    let place = carried.as_ref().and_then(|carried| Some((carried, carried.find(index)?)));
    match (logged, place) {
        (Ok(record), None) => Ok(record),
        (Ok(record), Some((_, place))) if record.tag == place.tag() => Ok(record),
        // During a snapshot install, the log below it may end in entries that were never committed.
        (Ok(_), Some((carried, place))) => carried.read(place),
        (Err(Wal::NotFound { .. } | Wal::Corrupt { .. }), Some((carried, place))) => {
            carried.read(place)
        }
        (Err(Wal::NotFound { .. }), None) => Err(Error::NotInLog { index }),
        (Err(source), _) => Err(Error::ReadLog { source }),
    }
}

fn parse(index: LogIndex, payload: bytes::Bytes) -> Result<Entry, Error> {
    let frame = Frame::parse(payload).map_err(|source| Error::ReadEntry { index, source })?;
    Ok(frame.into_entry())
}
