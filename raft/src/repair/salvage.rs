//! Salvages a corrupt log: its last entry and its vote where certain, and every intact entry.
//!
//! It never writes and never guesses: whatever a hole may have held counts as lost. An end or a
//! vote that it reports as known is the one that the log had before the corruption.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;

use alluvium_types::LogIndex;
use alluvium_wal::inspect::{Finding, Inspection, inspect, read_payload, stream_state};
use alluvium_wal::record::{Header, Kind, chain_hash};
use alluvium_wal::{Error as Wal, Owner, Position, Reason, SegmentSeq, Storage};

use super::irreparable::Gap;
use crate::encoding::{decode_vote, log_id_of};
use crate::error::Fault;
use crate::frame::Frame;
use crate::log_store::{STREAM, VOTE_SLOT};
use crate::type_config::{StoredMembership, Vote};

/// Index and tag, which together identify an entry permanently.
type Name = (u64, u128);

/// Consecutive entries of one leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Run {
    pub(crate) first: u64,
    pub(crate) last: u64,
    pub(crate) tag: u128,
}

impl Run {
    pub(crate) fn has(&self, index: u64) -> bool {
        (self.first..=self.last).contains(&index)
    }
}

/// The data salvaged from a log.
#[derive(Debug)]
pub(crate) struct Salvage {
    storage: Arc<dyn Storage>,
    /// The location of each intact entry, including those that were truncated later.
    held: BTreeMap<Name, (SegmentSeq, u64)>,
    /// The tags of entries that the log certainly has.
    live: BTreeMap<u64, u128>,
    /// The last entry, if known. The inner `None` is an empty log.
    pub(crate) end: Option<Option<Position>>,
    /// The vote, if known. The inner `None` means that there was none.
    pub(crate) vote: Option<Option<Vote>>,
    /// The highest term in any intact record.
    pub(crate) term: u64,
    /// The newest membership in an intact entry.
    pub(crate) membership: Option<StoredMembership>,
    /// All corruption that was found.
    pub(crate) damage: Vec<Wal>,
    /// Whether another log is replacing this one, so that reads may now return its bytes.
    is_replaced: AtomicBool,
}

/// Lost records, until a later record reveals what they were.
#[derive(Debug)]
struct Hole {
    records: u64,
    end: Option<Option<Position>>,
    vote: Option<Option<Vote>>,
    live: BTreeMap<u64, u128>,
}

struct Walk {
    salvage: Salvage,
    purged: Option<Position>,
    /// The last entry of the newest snapshot.
    snapshot: Option<u64>,
    hole: Option<Hole>,
    /// How often the log was opened, according to its records.
    opens: u64,
    /// The last record, held until the next one has confirmed its hash.
    waiting: Option<Finding>,
}

impl Salvage {
    /// Reads the closed log of `owner`. `snapshot` is the last index of the node's newest snapshot.
    pub(crate) fn read(
        storage: Arc<dyn Storage>,
        owner: Owner,
        snapshot: Option<u64>,
    ) -> Result<Self, Fault> {
        let mut inspection = inspect(Arc::clone(&storage), owner).map_err(Fault::Log)?;
        let salvage = Self {
            storage,
            held: BTreeMap::new(),
            live: BTreeMap::new(),
            end: None,
            vote: None,
            term: 0,
            membership: None,
            damage: Vec::new(),
            is_replaced: AtomicBool::new(false),
        };
        let twin = inspection.twin().cloned();
        let (purged, hole, waiting) = (None, None, None);
        let mut walk = Walk { salvage, purged, snapshot, hole, opens: 0, waiting };
        let is_vouched = walk.all(&mut inspection)?;
        let (mut salvage, opens) = (walk.salvage, walk.opens);
        if salvage.vote.is_none() {
            // A version that does not write the vote's twin may have opened the log since.
            let twin = twin.filter(|twin| opens <= twin.opens).and_then(|twin| twin.value);
            let vote = twin.and_then(|value| decode_vote(&value).ok());
            salvage.vote = vote.filter(|vote| salvage.term <= vote.leader_id.term).map(Some);
        }
        if !is_vouched {
            // What was acknowledged after the last intact record is then unknown.
            salvage.doubt();
        }
        Ok(salvage)
    }

    /// Discards the end, vote and tags: the log failed to open for a reason that its individual
    /// records do not show.
    pub(crate) fn doubt(&mut self) {
        (self.end, self.vote) = (None, None);
        self.live.clear();
    }

    /// Returns whether a vote or an acknowledged entry may be lost.
    pub(crate) fn forgets(&self) -> bool {
        self.vote.is_none() || self.end.is_none()
    }

    /// Returns the tag of an entry that the log certainly has.
    pub(crate) fn tag(&self, index: u64) -> Option<u128> {
        let (_, &before) = self.live.range(..=index).next_back()?;
        let (_, &behind) = self.live.range(index..).next()?;
        // Leader IDs never decrease, so entries between two of one leader are from that leader.
        (before == behind).then_some(before)
    }

    /// Returns the entries whose tags [`Salvage::tag`] knows.
    pub(crate) fn certain(&self) -> Vec<Run> {
        let mut runs: Vec<Run> = Vec::new();
        for (&index, &tag) in &self.live {
            match runs.last_mut().filter(|run| run.tag == tag) {
                Some(run) => run.last = index,
                None => runs.push(Run { first: index, last: index, tag }),
            }
        }
        runs
    }

    /// Returns the intact entries, including those that were truncated later.
    pub(crate) fn held(&self) -> Vec<Run> {
        let mut runs: Vec<Run> = Vec::new();
        for &(index, tag) in self.held.keys() {
            let before = index.checked_sub(1);
            // After truncations an index has a few tags, and the run to extend is among the last.
            match runs.iter_mut().rev().find(|run| run.tag == tag && Some(run.last) == before) {
                Some(run) => run.last = index,
                None => runs.push(Run { first: index, last: index, tag }),
            }
        }
        runs
    }

    /// Returns intact entries from the start of `range`, up to the first corrupt one or `bytes_max`
    /// bytes. Of two entries at an index, it prefers the log's current one, or else the later one.
    pub(crate) fn intact(
        &self,
        range: Range<u64>,
        bytes_max: u64,
    ) -> Result<Vec<(Name, Bytes)>, Fault> {
        let (mut found, mut bytes) = (Vec::new(), 0_u64);
        for index in range {
            let latest = || self.held.range((index, 0)..=(index, u128::MAX)).next_back();
            let tag = self.tag(index).or_else(|| latest().map(|((_, tag), _)| *tag));
            let Some(tag) = tag.filter(|tag| self.holds(index, *tag)) else { break };
            let payload = self.payload(index, tag)?;
            bytes = bytes.saturating_add(u64::try_from(payload.len()).unwrap_or(u64::MAX));
            found.push(((index, tag), payload));
            if bytes_max <= bytes {
                break;
            }
        }
        // Checked after reading: if the flag is clear, the bytes were this log's.
        match self.is_replaced.load(Ordering::SeqCst) {
            true => Ok(Vec::new()),
            false => Ok(found),
        }
    }

    /// Records that another log is about to replace this one.
    pub(crate) fn is_to_be_replaced(&self) {
        self.is_replaced.store(true, Ordering::SeqCst);
    }

    /// Returns whether an entry is intact.
    pub(crate) fn holds(&self, index: u64, tag: u128) -> bool {
        self.held.contains_key(&(index, tag))
    }

    /// Returns the bytes of an intact entry.
    pub(crate) fn payload(&self, index: u64, tag: u128) -> Result<Bytes, Fault> {
        let (segment, offset) =
            *self.held.get(&(index, tag)).expect("the caller saw that it is held");
        read_payload(self.storage.as_ref(), segment, offset).map_err(Fault::Log)
    }

    /// Returns the gaps between intact entries after `base`, and before the end if that is known.
    pub(crate) fn gaps(&self, base: Option<u64>) -> Vec<Gap> {
        let mut next = base.map_or(0, |base| base.saturating_add(1));
        let mut gaps = Vec::new();
        let behind = self.end.flatten().map(|end| end.index.saturating_add(1));
        for index in self.held.keys().map(|(index, _)| *index).chain(behind) {
            if next < index {
                gaps.push((LogIndex(next), LogIndex(index.saturating_sub(1))));
            }
            next = next.max(index.saturating_add(1));
        }
        gaps
    }
}

impl Walk {
    /// Scans to the end, or to an apparent torn write. Returns whether the log certainly ended
    /// there.
    fn all(&mut self, inspection: &mut Inspection) -> Result<bool, Fault> {
        let Some(watermark) = inspection.watermark() else {
            for finding in inspection {
                self.follow(finding.map_err(Fault::Log)?);
            }
            self.settle_waiting();
            return Ok(false);
        };
        let (mut is_vouched, mut has_jumped) = (true, false);
        for finding in inspection {
            let finding = finding.map_err(Fault::Log)?;
            if let Finding::Record { header, .. } = &finding
                && header.lsn == watermark.lsn
            {
                is_vouched = is_vouched && chain_hash(&header.encode()) == watermark.hash;
            }
            if let Finding::Damage { acknowledged: false, .. } = &finding {
                // After corruption in this segment the scan resumed at the next header, which may
                // be from a misdirected write. The end of such a copy looks torn, although the log
                // continues.
                is_vouched = is_vouched && !has_jumped;
                break;
            }
            match &finding {
                Finding::Damage { .. } => has_jumped = true,
                Finding::Segment(_) => has_jumped = false,
                Finding::Record { .. } | Finding::End { .. } => {}
            }
            self.follow(finding);
        }
        self.settle_waiting();
        // A hole at the end may have held anything.
        Ok(is_vouched && self.hole.is_none())
    }

    /// Accepts the pending record, and holds the new one if `finding` is a record.
    ///
    /// Where the hash chain breaks, either of the two records may be the wrong one even though it
    /// is intact, so both count as lost.
    fn follow(&mut self, finding: Finding) {
        match &finding {
            // The chain continues in the next segment.
            Finding::End { .. } => return,
            Finding::Damage { error: Wal::Corrupt { reason: Reason::ChainBroken, .. }, .. } => {
                if self.waiting.take().is_some() {
                    self.open_hole(Some(1));
                }
            }
            Finding::Segment(_) | Finding::Record { .. } | Finding::Damage { .. } => {
                self.settle_waiting();
            }
        }
        match finding {
            Finding::Record { .. } => self.waiting = Some(finding),
            Finding::Segment(_) | Finding::Damage { .. } | Finding::End { .. } => {
                self.take(&finding);
            }
        }
    }

    fn settle_waiting(&mut self) {
        if let Some(record) = self.waiting.take() {
            self.take(&record);
        }
    }

    fn take(&mut self, finding: &Finding) {
        match finding {
            Finding::Segment(header) => {
                if header.seq == SegmentSeq(1) {
                    (self.salvage.end, self.salvage.vote) = (Some(None), Some(None));
                }
            }
            Finding::Record { header, payload, offset } => self.record(header, payload, *offset),
            Finding::Damage { error, header, until, .. } => {
                // If a whole segment is missing, its number of records is unknown.
                let first = if let Wal::Corrupt { lsn, .. } = error { lsn.0 } else { 0 };
                let first = Some(first).filter(|first| 0 < *first);
                let records =
                    first.zip(*until).and_then(|(first, until)| until.0.checked_sub(first));
                self.salvage.damage.push(error.clone());
                self.damaged(header.as_ref(), records);
            }
            Finding::End { .. } => {}
        }
    }

    fn record(&mut self, header: &Header, payload: &Bytes, offset: u64) {
        if header.stream != STREAM {
            return;
        }
        let position = Position { index: header.index, tag: header.tag };
        match header.kind {
            Kind::Entry => {
                let place = (header.segment, offset);
                self.salvage.held.insert((position.index, position.tag), place);
                if let Ok(frame) = Frame::parse(payload.clone())
                    && let Some(membership) = frame.membership()
                {
                    let at = Some(log_id_of(position.index, position.tag));
                    self.salvage.membership = Some(StoredMembership::new(at, membership.clone()));
                }
                self.entry(position);
            }
            Kind::Truncate => self.truncate((!header.all).then_some(position)),
            Kind::Purge => self.purge(position),
            Kind::Slot if header.slot == VOTE_SLOT => self.vote(payload),
            Kind::Base => {
                if let Some(state) = stream_state(header, payload) {
                    self.purged = state.purged;
                    self.settle(state.end());
                    // After a hole the end is unknown, and the tags that it may affect are
                    // discarded.
                    if self.salvage.end.is_some_and(|end| end != state.end()) {
                        self.salvage.live.clear();
                    }
                    self.salvage.end = Some(state.end());
                    self.salvage.live.extend(state.last.map(|last| (last.index, last.tag)));
                }
            }
            Kind::Checkpoint => self.opens = self.opens.max(header.index),
            Kind::Slot => {}
        }
    }

    fn vote(&mut self, payload: &Bytes) {
        let vote = decode_vote(payload).ok();
        match (&vote, &mut self.hole) {
            (Some(vote), _) => self.salvage.term = self.salvage.term.max(vote.leader_id.term),
            (None, Some(hole)) => hole.vote = None,
            (None, None) => {}
        }
        self.salvage.vote = vote.map(Some);
    }

    fn entry(&mut self, position: Position) {
        let before = position.index.checked_sub(1);
        if self.hole.is_some() {
            self.settle(before.map(|index| Position { index, tag: 0 }));
        }
        let follows = match self.salvage.end {
            Some(Some(end)) => Some(end.index) == before,
            // A log can start at any index, and the content of a hole is unknown.
            Some(None) | None => true,
        };
        if !follows {
            self.salvage.live.clear();
        }
        self.salvage.term = self.salvage.term.max(log_id_of(0, position.tag).leader_id.term);
        self.salvage.live.insert(position.index, position.tag);
        self.salvage.end = Some(Some(position));
    }

    fn truncate(&mut self, last: Option<Position>) {
        if self.hole.take().is_some() {
            return;
        }
        let Some(end) = self.salvage.end else { return };
        match last {
            Some(last) if end.is_some_and(|end| last.index < end.index) => {
                drop(self.salvage.live.split_off(&last.index.saturating_add(1)));
                self.salvage.end = Some(Some(last));
            }
            Some(_) => {}
            None => {
                self.salvage.live.clear();
                self.salvage.end = Some(self.purged);
            }
        }
    }

    fn purge(&mut self, upto: Position) {
        self.purged = Some(upto);
        let is_within = |end: Option<Position>| end.is_some_and(|end| upto.index <= end.index);
        if let Some(hole) = &self.hole {
            if !hole.end.is_some_and(is_within) {
                // It may have moved the end.
                self.hole = None;
            }
        } else if self.salvage.end.is_some_and(|end| !is_within(end)) {
            self.salvage.live.clear();
            self.salvage.end = Some(Some(upto));
        }
    }

    /// Records corruption. `first` is the header of its first record, if that is intact.
    fn damaged(&mut self, first: Option<&Header>, records: Option<u64>) {
        let Some(header) = first else { return self.open_hole(records.filter(|count| 0 < *count)) };
        if header.stream == STREAM {
            match header.kind {
                // Its payload is lost, but its index and tag are not.
                Kind::Entry => self.entry(Position { index: header.index, tag: header.tag }),
                Kind::Slot if header.slot == VOTE_SLOT => {
                    self.salvage.vote = None;
                    if let Some(hole) = &mut self.hole {
                        hole.vote = None;
                    }
                }
                Kind::Truncate => {
                    let last = Position { index: header.index, tag: header.tag };
                    self.truncate((!header.all).then_some(last));
                }
                Kind::Purge => self.purge(Position { index: header.index, tag: header.tag }),
                // These only repeat what is known, or are hints.
                Kind::Slot | Kind::Checkpoint | Kind::Base => {}
            }
        }
        match records {
            Some(0 | 1) => {}
            Some(count) => self.open_hole(Some(count.saturating_sub(1))),
            None => self.open_hole(None),
        }
    }

    /// Sets aside what the lost records may have changed, until a later record settles it.
    fn open_hole(&mut self, records: Option<u64>) {
        let salvage = &mut self.salvage;
        let (end, vote) = (salvage.end.take(), salvage.vote.take());
        let live = std::mem::take(&mut salvage.live);
        self.hole = match (records, self.hole.take()) {
            (None, _) => None,
            (Some(records), None) => Some(Hole { records, end, vote, live }),
            (Some(records), Some(hole)) => {
                let records = hole.records.saturating_add(records);
                Some(Hole { records, vote: vote.or(hole.vote), ..hole })
            }
        };
    }

    /// Infers what a hole held from where the log ended after it.
    ///
    /// An appended entry advances the end by one. The only other way to advance it is a purge past
    /// the end, after a snapshot install. So if the end advanced by the number of lost records, all
    /// of them were entries, unless there is such a snapshot. A single record that advanced the end
    /// was not a vote in either case. A smaller advance allows for a truncation. Replacing a
    /// truncated entry takes a record for it and for each later one, so the entries before those
    /// are unchanged.
    fn settle(&mut self, end: Option<Position>) {
        let Some(Hole { records, end: before, vote, live }) = self.hole.take() else { return };
        let Some(before) = before else { return };
        let next = |end: Option<Position>| end.map_or(0, |end| end.index.saturating_add(1));
        let is_jump = self.snapshot.is_some_and(|snapshot| next(before) <= snapshot);
        if next(end).checked_sub(next(before)) == Some(records) && (records == 1 || !is_jump) {
            self.salvage.vote = self.salvage.vote.take().or(vote);
        }
        if !is_jump {
            let mut live = live;
            drop(live.split_off(&next(end).saturating_add(1).saturating_sub(records)));
            self.salvage.live = live;
        }
    }
}
