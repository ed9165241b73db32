//! What a member under repair has for others that are, too: several logs may be damaged at once, each elsewhere.
//!
//! It must not say how this member stands: that is not known before its repair ends, and who may have forgotten a promise must
//! not count on it. Invariant: it names only entries that the damaged log certainly has, and gives only those that are intact.

use std::ops::Range;
use std::sync::Arc;

use alluvium_types::{LogIndex, codec};
use alluvium_wal::{Owner, Storage};

use super::irreparable::Gap;
use super::salvage::{Run, Salvage};
use super::standing::Standing;
use super::{RaftEntry, Unanswered};
use crate::encoding::{
    LogIdRecord, log_id_of, log_id_of_record, record_of_log_id, tag_of, value_of,
};
use crate::error::{EntryFault, Fault};
use crate::frame::Frame;
use crate::limits;

/// The version of what a member under repair says. What a [`Standing`] begins with is another one, so that a program that
/// knows of these alone takes this for no answer.
const REMNANT_VERSION: u16 = 2;

/// What a member says to one that repairs its log.
#[expect(clippy::large_enum_variant, reason = "there is one for each member, and most of them run")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Told {
    /// It runs, and stands so.
    Stands(Standing),
    /// It repairs its own log.
    Repairs(Remnant),
}

/// What a member under repair says of its log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Remnant {
    /// Whether it may have forgotten a promise.
    pub(crate) forgets: bool,
    /// Entries that its log certainly has, intact or not.
    pub(crate) certain: Vec<Run>,
    /// Entries that are intact, in its log or cut off.
    pub(crate) held: Vec<Run>,
}

/// The first entry and the last index.
type RunRecord = (LogIdRecord, u64);

fn record_of_run(run: &Run) -> RunRecord {
    (record_of_log_id(&log_id_of(run.first, run.tag)), run.last)
}

fn run_of_record((first, last): RunRecord) -> Run {
    let first = log_id_of_record(first);
    Run { first: first.index, last, tag: tag_of(&first) }
}

impl Told {
    /// Returns the bytes that travel.
    ///
    /// # Errors
    /// When there are too many leaders to be told.
    pub fn encode(&self) -> Result<Vec<u8>, EntryFault> {
        let Remnant { forgets, certain, held } = match self {
            Self::Stands(standing) => return standing.encode(),
            Self::Repairs(remnant) => remnant,
        };
        let records = |runs: &[Run]| runs.iter().map(record_of_run).collect::<Vec<RunRecord>>();
        let encoded = codec::encode(&(*forgets, records(certain), records(held)))?;
        Ok([&REMNANT_VERSION.to_le_bytes()[..], &encoded].concat())
    }

    /// Reads what [`Told::encode`] wrote.
    ///
    /// # Errors
    /// When the bytes are none.
    pub fn decode(bytes: &[u8]) -> Result<Self, EntryFault> {
        let Some(value) = bytes.strip_prefix(&REMNANT_VERSION.to_le_bytes()) else {
            value_of(bytes)?;
            return Standing::decode(bytes).map(Self::Stands);
        };
        let (forgets, certain, held): (bool, Vec<RunRecord>, Vec<RunRecord>) =
            codec::decode(value)?;
        let runs = |records: Vec<RunRecord>| records.into_iter().map(run_of_record).collect();
        Ok(Self::Repairs(Remnant { forgets, certain: runs(certain), held: runs(held) }))
    }
}

impl Remnant {
    /// Returns the tag of an entry, if its log certainly has it.
    pub(crate) fn tag(&self, index: u64) -> Option<u128> {
        self.certain.iter().find(|run| run.has(index)).map(|run| run.tag)
    }

    /// Says whether it has an entry intact.
    pub(crate) fn holds(&self, index: u64, tag: u128) -> bool {
        self.held.iter().any(|run| run.tag == tag && run.has(index))
    }
}

/// What is left of a damaged log, for other members while the repair lasts. Clones share it.
#[derive(Debug, Clone)]
pub struct Remains(pub(super) Arc<Salvage>);

impl Remains {
    /// Reads what is left of the log of `owner`, which nobody has open.
    ///
    /// # Errors
    /// When the storage cannot be read.
    pub fn look(storage: Arc<dyn Storage>, owner: Owner) -> Result<Self, Fault> {
        Ok(Self(Arc::new(Salvage::read(storage, owner, None)?)))
    }

    /// Returns the entries that are not intact, of those behind the last one of a `snapshot`.
    #[must_use]
    pub fn gaps(&self, snapshot: Option<LogIndex>) -> Vec<Gap> {
        self.0.gaps(snapshot.map(|snapshot| snapshot.0))
    }

    /// Says whether the log may have forgotten a promise: then its member needs an answer of every other one.
    #[must_use]
    pub fn forgets(&self) -> bool {
        self.0.forgets()
    }

    /// Returns what this member says to one that repairs its log.
    #[must_use]
    pub fn told(&self) -> Told {
        let (certain, held) = (self.0.certain(), self.0.held());
        Told::Repairs(Remnant { forgets: self.forgets(), certain, held })
    }

    /// Returns the intact entries from the first of `range` on, as many as fit one answer.
    ///
    /// # Errors
    /// When one cannot be read any more.
    pub fn raft_entries(&self, range: Range<LogIndex>) -> Result<Vec<RaftEntry>, Unanswered> {
        let unanswered = |reason: String| Unanswered { reason: reason.into_boxed_str() };
        let intact = self.0.intact(range.start.0..range.end.0, limits::READ_BYTES_MAX);
        let intact = intact.map_err(|fault| unanswered(crate::health::chain(&fault)))?;
        let parse = |((index, tag), payload)| {
            let payload = Frame::parse(payload).map_err(|error| unanswered(error.to_string()))?;
            Ok(RaftEntry { log_id: log_id_of(index, tag), payload })
        };
        intact.into_iter().map(parse).collect()
    }
}
