//! The salvaged entries that a member under repair serves to other members under repair.
//!
//! Several logs can be corrupt at once, each at different entries. A member lists only entries that
//! its log certainly has, and serves only intact ones. It reports no log status: it may have lost a
//! vote or an acknowledged entry, so others cannot count on it until its repair ends.

use std::ops::Range;
use std::sync::Arc;

use alluvium_types::{LogIndex, codec};
use alluvium_wal::{Owner, Storage};

use super::irreparable::Gap;
use super::peer_status::{Standing, StoredRecord, record_of_stored, stored_of};
use super::salvage::{Run, Salvage};
use super::{RaftEntry, Unanswered};
use crate::encoding::{
    LogIdRecord, log_id_of, log_id_of_record, record_of_log_id, tag_of, value_of,
};
use crate::error::{EntryFault, Fault};
use crate::frame::Frame;
use crate::limits;
use crate::type_config::StoredMembership;

/// The version of a [`Remnant`]'s encoding. It differs from a [`Standing`]'s, so that a binary that
/// knows only those treats this as no response.
const REMNANT_VERSION: u16 = 3;

/// A member's response to a member that is repairing its log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Told {
    /// It is running, with this log status.
    Stands(Standing),
    /// It is repairing its own log.
    Repairs(Remnant),
}

/// The report of a member under repair about its log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Remnant {
    /// Whether it may have lost a vote or an acknowledged entry.
    pub(crate) forgets: bool,
    /// Entries that its log certainly has, intact or not.
    pub(crate) certain: Vec<Run>,
    /// Intact entries, whether current or truncated.
    pub(crate) held: Vec<Run>,
    /// The last entry of its newest snapshot.
    pub(crate) snapshot: Option<u64>,
    /// The newest membership that it knows, committed or not.
    pub(crate) newest: StoredMembership,
}

/// The fields of a [`Remnant`], in their order.
type RemnantRecord = (bool, Vec<RunRecord>, Vec<RunRecord>, Option<u64>, StoredRecord);

/// The first log ID and the last index.
type RunRecord = (LogIdRecord, u64);

fn record_of_run(run: &Run) -> RunRecord {
    (record_of_log_id(&log_id_of(run.first, run.tag)), run.last)
}

fn run_of_record((first, last): RunRecord) -> Run {
    let first = log_id_of_record(first);
    Run { first: first.index, last, tag: tag_of(&first) }
}

impl Told {
    /// Encodes the response for the wire.
    ///
    /// # Errors
    /// If there are too many leaders to encode.
    pub fn encode(&self) -> Result<Vec<u8>, EntryFault> {
        let Remnant { forgets, certain, held, snapshot, newest } = match self {
            Self::Stands(standing) => return standing.encode(),
            Self::Repairs(remnant) => remnant,
        };
        let records = |runs: &[Run]| runs.iter().map(record_of_run).collect::<Vec<RunRecord>>();
        let record: RemnantRecord =
            (*forgets, records(certain), records(held), *snapshot, record_of_stored(newest));
        let encoded = codec::encode(&record)?;
        Ok([&REMNANT_VERSION.to_le_bytes()[..], &encoded].concat())
    }

    /// Decodes the output of [`Told::encode`].
    ///
    /// # Errors
    /// If the bytes are invalid.
    pub fn decode(bytes: &[u8]) -> Result<Self, EntryFault> {
        let Some(value) = bytes.strip_prefix(&REMNANT_VERSION.to_le_bytes()) else {
            value_of(bytes)?;
            return Standing::decode(bytes).map(Self::Stands);
        };
        let (forgets, certain, held, snapshot, newest): RemnantRecord = codec::decode(value)?;
        let runs = |records: Vec<RunRecord>| records.into_iter().map(run_of_record).collect();
        let (certain, held, newest) = (runs(certain), runs(held), stored_of(newest)?);
        Ok(Self::Repairs(Remnant { forgets, certain, held, snapshot, newest }))
    }

    /// Returns the tag of an entry, if its log certainly has it.
    pub(crate) fn tag(&self, index: u64) -> Option<u128> {
        match self {
            Self::Stands(standing) => standing.tag(index),
            Self::Repairs(remnant) => remnant.tag(index),
        }
    }

    /// Returns whether the member can send an entry.
    pub(crate) fn holds(&self, index: u64, tag: u128) -> bool {
        match self {
            Self::Stands(standing) => standing.holds(index, tag),
            Self::Repairs(remnant) => remnant.holds(index, tag),
        }
    }
}

impl Remnant {
    /// Returns the tag of an entry, if its log certainly has it.
    pub(crate) fn tag(&self, index: u64) -> Option<u128> {
        self.certain.iter().find(|run| run.has(index)).map(|run| run.tag)
    }

    /// Returns whether the member has an entry intact.
    pub(crate) fn holds(&self, index: u64, tag: u128) -> bool {
        self.held.iter().any(|run| run.tag == tag && run.has(index))
    }
}

/// The data salvaged from a corrupt log, served to other members during the repair. Clones share
/// it.
#[derive(Debug, Clone)]
pub struct Remains {
    pub(super) salvage: Arc<Salvage>,
    /// The last entry of the newest snapshot when the repair began.
    pub(super) snapshot: Option<u64>,
    /// The newest membership in the log, the state and the snapshot.
    pub(super) newest: Option<StoredMembership>,
}

impl Remains {
    /// Salvages the closed log of `owner`.
    ///
    /// # Errors
    /// If the storage cannot be read.
    pub fn look(storage: Arc<dyn Storage>, owner: Owner) -> Result<Self, Fault> {
        let salvage = Arc::new(Salvage::read(storage, owner, None)?);
        let newest = salvage.membership.clone();
        Ok(Self { salvage, snapshot: None, newest })
    }

    /// Returns the entries after `snapshot` that are not intact.
    #[must_use]
    pub fn gaps(&self, snapshot: Option<LogIndex>) -> Vec<Gap> {
        self.salvage.gaps(snapshot.map(|snapshot| snapshot.0))
    }

    /// Returns whether the log may have lost a vote or an acknowledged entry. Its repair then needs
    /// a response from every other member.
    #[must_use]
    pub fn forgets(&self) -> bool {
        self.salvage.forgets()
    }

    /// Returns this member's response to a member that is repairing its log.
    #[must_use]
    pub fn told(&self) -> Told {
        let (certain, held) = (self.salvage.certain(), self.salvage.held());
        // Without a known membership, report an empty one, as a new node does.
        let nobody = StoredMembership::default();
        let (snapshot, newest) = (self.snapshot, self.newest.clone().unwrap_or(nobody));
        Told::Repairs(Remnant { forgets: self.forgets(), certain, held, snapshot, newest })
    }

    /// Returns the intact entries from the start of `range`, as many as fit in one response.
    ///
    /// # Errors
    /// If one of them can no longer be read.
    pub fn raft_entries(&self, range: Range<LogIndex>) -> Result<Vec<RaftEntry>, Unanswered> {
        let unanswered = |reason: String| Unanswered { reason: reason.into_boxed_str() };
        let intact = self.salvage.intact(range.start.0..range.end.0, limits::READ_BYTES_MAX);
        let intact = intact.map_err(|fault| unanswered(crate::health::chain(&fault)))?;
        let parse = |((index, tag), payload)| {
            let payload = Frame::parse(payload).map_err(|error| unanswered(error.to_string()))?;
            Ok(RaftEntry { log_id: log_id_of(index, tag), payload })
        };
        intact.into_iter().map(parse).collect()
    }
}
