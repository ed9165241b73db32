//! The log status that a running member reports to a member that is repairing its log.
//!
//! The vote and the log positions in a status are read at the same point in time.

use std::ops::Range;

use openraft::RaftState;

use alluvium_types::{LogIndex, codec};
use alluvium_wal::Record;

use crate::encoding::{
    LogIdRecord, MembershipRecord, log_id_of, log_id_of_record, membership_of, record_of,
    record_of_log_id, tag_of, value_of, versioned,
};
use crate::error::{EntryFault, Error};
use crate::frame::Frame;
use crate::limits;
use crate::log_store::STREAM;
use crate::node::RaftNode;
use crate::type_config::{LogId, RaftEntry, StoredMembership, TypeConfig, Vote};

/// Vote; last purged and last entry; each leader's first entry; committed and effective membership.
type StandingRecord = (
    (u64, u64, bool),
    Option<LogIdRecord>,
    Option<LogIdRecord>,
    Vec<LogIdRecord>,
    [StoredRecord; 2],
);

/// A membership and the log ID that set it.
pub(super) type StoredRecord = (Option<LogIdRecord>, MembershipRecord);

pub(super) fn record_of_stored(stored: &StoredMembership) -> StoredRecord {
    (stored.log_id().as_ref().map(record_of_log_id), record_of(stored.membership()))
}

pub(super) fn stored_of((id, record): StoredRecord) -> Result<StoredMembership, EntryFault> {
    Ok(StoredMembership::new(id.map(log_id_of_record), membership_of(record)?))
}

/// The log status of a running member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Standing {
    pub(crate) vote: Vote,
    pub(crate) purged: Option<LogId>,
    pub(crate) last: Option<LogId>,
    /// The first entry of each leader in the log, ascending.
    pub(crate) leaders: Vec<LogId>,
    pub(crate) committed: StoredMembership,
    /// The effective membership, committed or not.
    pub(crate) newest: StoredMembership,
}

impl Standing {
    fn of(state: &RaftState<TypeConfig>) -> Self {
        let (purged, last) = (state.log_ids.purged().copied(), state.log_ids.last().copied());
        let first = purged.map_or(0, |purged| purged.index.saturating_add(1));
        let end = last.map_or(0, |last| last.index.saturating_add(1));
        let mut leaders = Vec::new();
        let mut next = first;
        while let Some(id) = state.log_ids.get(next).filter(|_| next < end) {
            leaders.push(id);
            let is_same = |index| {
                let at = state.log_ids.get(index);
                at.is_some_and(|at| at.leader_id == id.leader_id)
            };
            next = first_other(next..end, is_same);
        }
        Self {
            vote: *state.vote_ref(),
            purged,
            last,
            leaders,
            committed: state.membership_state.committed().as_ref().clone(),
            newest: state.membership_state.effective().as_ref().clone(),
        }
    }

    /// Returns the tag of an entry in the log, or of the last purged entry.
    pub(crate) fn tag(&self, index: u64) -> Option<u128> {
        if let Some(purged) = self.purged.filter(|purged| index <= purged.index) {
            return (purged.index == index).then(|| tag_of(&purged));
        }
        self.last.filter(|last| index <= last.index)?;
        let before = self.leaders.partition_point(|first| first.index <= index);
        self.leaders.get(before.checked_sub(1)?).map(tag_of)
    }

    /// Returns whether the log has an entry.
    pub(crate) fn holds(&self, index: u64, tag: u128) -> bool {
        self.tag(index) == Some(tag) && self.purged.is_none_or(|purged| purged.index < index)
    }

    /// Encodes the status for the wire.
    ///
    /// # Errors
    /// If there were too many leaders since the last purge.
    pub fn encode(&self) -> Result<Vec<u8>, EntryFault> {
        let vote = self.vote.leader_id;
        let record: StandingRecord = (
            (vote.term, vote.node_id, self.vote.committed),
            self.purged.as_ref().map(record_of_log_id),
            self.last.as_ref().map(record_of_log_id),
            self.leaders.iter().map(record_of_log_id).collect(),
            [&self.committed, &self.newest].map(record_of_stored),
        );
        Ok(versioned(Ok(codec::encode(&record)?)))
    }

    /// Decodes the output of [`Standing::encode`].
    ///
    /// # Errors
    /// If the bytes are invalid.
    pub fn decode(bytes: &[u8]) -> Result<Self, EntryFault> {
        let (vote, purged, last, leaders, memberships): StandingRecord =
            codec::decode(value_of(bytes)?)?;
        let (term, node, is_committed) = vote;
        let vote = match is_committed {
            true => Vote::new_committed(term, node),
            false => Vote::new(term, node),
        };
        let [committed, newest] = memberships;
        Ok(Self {
            vote,
            purged: purged.map(log_id_of_record),
            last: last.map(log_id_of_record),
            leaders: leaders.into_iter().map(log_id_of_record).collect(),
            committed: stored_of(committed)?,
            newest: stored_of(newest)?,
        })
    }
}

/// Finds the first index in `range` for which `is_same` is false. `is_same` must be true for a
/// prefix of the range that includes its start.
fn first_other(range: Range<u64>, is_same: impl Fn(u64) -> bool) -> u64 {
    let (mut same, mut other) = (range.start, range.end);
    while same.saturating_add(1) < other {
        let middle = same.midpoint(other);
        if is_same(middle) { same = middle } else { other = middle }
    }
    other
}

impl RaftNode {
    /// Returns this node's log status, for a member that is repairing its log.
    ///
    /// # Errors
    /// [`Error::Poisoned`], [`Error::Shutdown`].
    pub async fn standing(&self) -> Result<Standing, Error> {
        self.check_running()?;
        let standing = self.unless_failed(self.raft.with_raft_state(Standing::of)).await?;
        standing.map_err(|fatal| self.stopped_error(&fatal))
    }

    /// Returns log entries, committed or not, for a member that is repairing its log: as many of
    /// `range` as fit in one response.
    ///
    /// # Errors
    /// [`Error::ReadLog`], [`Error::ReadEntry`].
    pub fn raft_entries(&self, range: Range<LogIndex>) -> Result<Vec<RaftEntry>, Error> {
        let range = range.start.0..range.end.0;
        let records = self.wal.reader().read_limited(STREAM, range, limits::READ_BYTES_MAX);
        let records = records.inspect_err(|error| self.note_log_damage(error));
        let parse = |Record { index, tag, payload }: Record| {
            let payload = Frame::parse(payload);
            let unread = |source| Error::ReadEntry { index: LogIndex(index), source };
            Ok(RaftEntry { log_id: log_id_of(index, tag), payload: payload.map_err(unread)? })
        };
        records.map_err(|source| Error::ReadLog { source })?.into_iter().map(parse).collect()
    }
}
