//! Reads entries and the vote for openraft's replication and apply.
//!
//! It never writes. Every entry that it returns was verified by the WAL's hash and its own frame.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};

use futures::{Stream, StreamExt, stream};
use openraft::storage::{EntryResponder, RaftLogReader};

use alluvium_types::LogIndex;
use alluvium_wal::{Reader, Record, WalHandle};

use super::read_ahead::{ReadAhead, ReadAheadState};
use super::{STREAM, VOTE_SLOT};
use crate::encoding::{decode_vote, log_id_of};
use crate::error::Fault;
use crate::frame::Frame;
use crate::health::Health;
use crate::limits;
use crate::type_config::{RaftEntry, TypeConfig, Vote};

/// Reads the log. Clones are cheap.
#[derive(Debug, Clone)]
pub(crate) struct LogReader {
    wal: WalHandle,
    health: Health,
    read_ahead: ReadAhead,
}

impl LogReader {
    pub(crate) fn new(wal: WalHandle, health: Health) -> Self {
        Self { wal, health, read_ahead: ReadAhead::new(limits::READ_AHEAD_BYTES_MAX) }
    }

    fn read(&self, range: Range<u64>, bytes_max: u64) -> io::Result<Vec<RaftEntry>> {
        let records = self.wal.reader().read_limited(STREAM, range, bytes_max);
        let records = records.map_err(|error| self.health.fail(Fault::Log(error)))?;
        records.into_iter().map(|record| decode(record, &self.health)).collect()
    }
}

/// Fails closed: an entry that this version cannot decode is reported by index, never skipped.
fn decode(record: Record, health: &Health) -> io::Result<RaftEntry> {
    let Record { index, tag, payload } = record;
    let payload = Frame::parse(payload)
        .map_err(|source| health.fail(Fault::Entry { index: LogIndex(index), source }))?;
    Ok(RaftEntry { log_id: log_id_of(index, tag), payload })
}

/// Reads an entry again if its command was evicted after openraft's read. The entry is committed
/// and not yet applied, so it was neither truncated nor purged.
pub(crate) fn reload(
    (entry, responder): EntryResponder<TypeConfig>,
    log: &Reader,
    health: &Health,
) -> io::Result<EntryResponder<TypeConfig>> {
    if !matches!(entry.payload.read_ahead, ReadAheadState::Evicted) {
        return Ok((entry, responder));
    }
    let record = log.read_record(STREAM, entry.log_id.index);
    let reloaded = decode(record.map_err(|error| health.fail(Fault::Log(error)))?, health)?;
    assert_eq!(reloaded.log_id, entry.log_id, "a committed entry changed in the log");
    Ok((reloaded, responder))
}

/// Converts openraft's range bounds to a half-open range.
fn half_open(range: &impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(&start) => start,
        Bound::Excluded(&before) => before.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(&last) => last.saturating_add(1),
        Bound::Excluded(&end) => end,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}

impl RaftLogReader<TypeConfig> for LogReader {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<RaftEntry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + Send,
    {
        self.read(half_open(&range), u64::MAX)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        let slot = self.wal.slot(STREAM, VOTE_SLOT);
        let slot = slot.map_err(|error| self.health.fail(Fault::Log(error)))?;
        slot.map(|bytes| decode_vote(&bytes))
            .transpose()
            .map_err(|source| self.health.fail(Fault::Slot { slot: "vote", source }))
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> io::Result<Vec<RaftEntry>> {
        self.read(start..end, limits::READ_BYTES_MAX)
    }

    /// Reads in chunks and evicts commands beyond the read-ahead limit: openraft collects the whole
    /// range, which may not fit in memory.
    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = io::Result<RaftEntry>> + Send
    where
        RB: RangeBounds<u64> + Clone + Debug + Send,
    {
        let cursor = Cursor { reader: self.clone(), range: half_open(&range) };
        let steps = stream::unfold(Some(cursor), |cursor| async move { cursor?.step() });
        steps.flat_map(stream::iter)
    }
}

struct Cursor {
    reader: LogReader,
    range: Range<u64>,
}

impl Cursor {
    /// Returns the next entries and the next cursor, or `None` at the end of the range or the log.
    fn step(mut self) -> Option<(Vec<io::Result<RaftEntry>>, Option<Self>)> {
        if self.range.is_empty() {
            return None;
        }
        match self.reader.read(self.range.clone(), limits::READ_BYTES_MAX) {
            Err(error) => Some((vec![Err(error)], None)),
            Ok(entries) => {
                self.range.start = entries.last()?.log_id.index.saturating_add(1);
                let admit = |entry| Ok(self.reader.read_ahead.admit(entry));
                let entries = entries.into_iter().map(admit).collect();
                Some((entries, Some(self)))
            }
        }
    }
}
