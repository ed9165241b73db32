//! Reads and replays the log of a stopped node.
//!
//! It never proposes, votes or writes to the log. It applies entries with the same code as a
//! running node, so the results cannot differ.

use std::path::Path;
use std::sync::Arc;

use alluvium_state_machine::MetaStore;
use alluvium_state_machine::record::AppliedEntry;
use alluvium_types::{Entry, LogIndex};
use alluvium_wal::{Reader, Record};

use crate::applier::apply_again;
use crate::encoding::{decode_log_id, log_id_of};
use crate::error::{Error, Fault};
use crate::frame::Frame;
use crate::limits;
use crate::log_access::{read_entry, read_record};
use crate::log_store::{COMMITTED_SLOT, STREAM};
use crate::recovery::check_history;
use crate::snapshots::{Carried, open_carried, open_state};
use crate::type_config::RaftEntry;

/// The entries of a log that no node has open. Clones are cheap.
#[derive(Debug, Clone)]
pub struct OfflineLog {
    reader: Reader,
    carried: Option<Arc<Carried>>,
}

impl OfflineLog {
    /// Reads through `reader`.
    #[must_use]
    pub fn new(reader: Reader) -> Self {
        Self { reader, carried: None }
    }

    /// Adds the entries that the snapshot at `path` carries, which the log may have purged. It must
    /// be the newest intact snapshot, as on a running node.
    ///
    /// # Errors
    /// If the file is invalid.
    pub fn with_snapshot(self, path: &Path) -> Result<Self, Fault> {
        Ok(Self { carried: Some(Arc::new(open_carried(path)?)), ..self })
    }

    /// Returns the first and the last index, or `None` if the log is empty.
    ///
    /// # Errors
    /// [`Error::ReadLog`].
    pub fn bounds(&self) -> Result<Option<(LogIndex, LogIndex)>, Error> {
        let state = self.reader.state(STREAM).map_err(|source| Error::ReadLog { source })?;
        Ok(state
            .first_index
            .zip(state.last)
            .map(|(first, last)| (LogIndex(first), LogIndex(last.index))))
    }

    /// Returns whether the log never had an entry.
    ///
    /// # Errors
    /// [`Error::ReadLog`].
    pub fn is_new(&self) -> Result<bool, Error> {
        let state = self.reader.state(STREAM).map_err(|source| Error::ReadLog { source })?;
        Ok(state.end().is_none())
    }

    /// Returns an entry from the log or, failing that, from the snapshot.
    ///
    /// # Errors
    /// [`Error::NotInLog`]; [`Error::ReadLog`], [`Error::ReadSnapshot`] and [`Error::ReadEntry`] if
    /// it is corrupt.
    pub fn entry(&self, index: LogIndex) -> Result<Entry, Error> {
        read_entry(&self.reader, || self.carried.clone(), index)
    }

    /// Returns the last index that this log's node knew to be committed, if any.
    ///
    /// # Errors
    /// [`Error::ReadLog`]. A committed index that does not decode yields `None`.
    pub fn committed(&self) -> Result<Option<LogIndex>, Error> {
        let slot = self.reader.slot(STREAM, COMMITTED_SLOT);
        let slot = slot.map_err(|source| Error::ReadLog { source })?;
        let committed = slot.and_then(|bytes| decode_log_id(&bytes).ok());
        Ok(committed.map(|committed| LogIndex(committed.index)))
    }

    pub(crate) fn record(&self, index: LogIndex) -> Result<Record, Error> {
        read_record(&self.reader, || self.carried.clone(), index)
    }

    /// Checks that the log continues a state, as startup does. `snapshot` is the last entry of the
    /// newest snapshot, which can account for a state that is ahead of the log.
    ///
    /// # Errors
    /// [`Fault::HistoryMissing`], [`Fault::LogBehindState`], [`Fault::HistoryConflict`], or the log
    /// cannot be read.
    pub fn continues(
        &self,
        applied: Option<AppliedEntry>,
        snapshot: Option<AppliedEntry>,
    ) -> Result<(), Fault> {
        check_history(applied, snapshot, &self.reader)
    }

    /// Applies to `store` the entries that it lacks, through `upto` or the end of the log.
    ///
    /// # Errors
    /// The first entry that cannot be read or applied, or a store error.
    ///
    /// # Panics
    /// If the log does not continue the store. Call [`OfflineLog::continues`] first.
    pub fn replay(&self, store: &dyn MetaStore, upto: LogIndex) -> Result<(), Fault> {
        loop {
            let applied = store.raft().applied.map(|applied| applied.index.0);
            let next = applied.map_or(0, |applied| applied.saturating_add(1));
            let most = next.saturating_add(limits::APPLY_ENTRIES_MAX as u64);
            let range = next..upto.0.saturating_add(1).min(most);
            let records = self.reader.read_limited(STREAM, range, limits::APPLY_BYTES_MAX);
            let records = records.map_err(Fault::Log)?;
            let Some(first) = records.first() else { return Ok(()) };
            assert_eq!(first.index, next, "the log goes on where the state ends");
            let entries = records.into_iter().map(decode).collect::<Result<Vec<_>, _>>()?;
            let last = entries.last().map(|entry| entry.log_id.index);
            apply_again(store, &entries)?;
            let applied = store.raft().applied.map(|applied| applied.index.0);
            assert_eq!(applied, last, "the store took the whole batch");
        }
    }
}

fn decode(record: Record) -> Result<RaftEntry, Fault> {
    let Record { index, tag, payload } = record;
    let payload = Frame::parse(payload);
    let payload = payload.map_err(|source| Fault::Entry { index: LogIndex(index), source })?;
    Ok(RaftEntry { log_id: log_id_of(index, tag), payload })
}

/// Replaces the state of `store` with the snapshot at `path`.
///
/// # Errors
/// If the file is invalid, or the store fails.
pub fn restore(store: &dyn MetaStore, path: &Path) -> Result<(), Fault> {
    store.import(&mut open_state(path)?).map(drop).map_err(Fault::Store)
}
