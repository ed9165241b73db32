//! Writes the new log from the entries that are intact here, and fetches the rest from members.
//!
//! The corrupt log is not modified. An entry is accepted only if its tag matches the plan's.

use std::sync::Arc;

use bytes::Bytes;

use alluvium_types::LogIndex;
use alluvium_wal::{Operation, Options, Wal};

use super::decision::{Entries, Plan};
use super::log_swap::LogPlaces;
use super::salvage::Salvage;
use super::serve_salvaged::Told;
use super::state::fetch_snapshot;
use super::{RepairPeers, Repaired};
use crate::encoding::{encode_vote, log_id_of, tag_of};
use crate::error::{Fault, LeaderHint};
use crate::limits;
use crate::log_store::{STREAM, VOTE_SLOT, append_operation, divide, part_bytes, position_of};
use crate::snapshots::Snapshots;
use crate::thread::on_thread;
use crate::type_config::{LogId, Vote};

/// A log to be written.
pub(crate) struct Rebuild<'a> {
    pub(crate) plan: Plan,
    /// The last entry of the newest snapshot. The log starts after it.
    pub(crate) base: Option<LogId>,
    pub(crate) salvage: &'a Arc<Salvage>,
    /// The plan's source, then the other members, with their last responses. Empty if every entry
    /// is intact here.
    pub(crate) sources: Vec<(LeaderHint, Told)>,
}

/// The result of a rebuild.
pub(crate) enum Outcome {
    Done(Repaired),
    /// The log now has to start at a later index.
    Anew,
    /// No member sent this entry.
    Lacks(LogIndex),
}

impl Rebuild<'_> {
    /// Writes the log and swaps it in. If something was missing, the caller queries the members
    /// again.
    pub(crate) async fn run(
        self,
        options: &Options,
        places: &dyn LogPlaces,
        peers: &impl RepairPeers,
        snapshots: &Snapshots,
    ) -> Result<Outcome, Fault> {
        let is_named = !matches!(self.plan.entries, Entries::Own { source: None, .. });
        if let Some((_, Told::Stands(standing))) = self.sources.first().filter(|_| is_named)
            && let Some(purged) = standing.purged
            && self.base.map(|base| base.index) < Some(purged.index)
        {
            // With the snapshot the log starts later, and there may be nothing else to fetch.
            let members: Vec<_> = self.sources.iter().map(|(member, _)| member.clone()).collect();
            fetch_snapshot(peers, &members, LogIndex(purged.index), snapshots).await?;
            return Ok(Outcome::Anew);
        }
        let storage = places.begin().map_err(Fault::ExchangeLog)?;
        let (wal, _new) = Wal::open(storage, *options).map_err(Fault::Log)?;
        let part = part_bytes(options.segment_bytes);
        let mut wal = commit(wal, self.beginning(), part).await?;
        let (mut fetched, mut kept) = (0_u64, 0_u64);
        let mut next = after(self.base.map(|base| base.index));
        let end = after(self.plan.end.map(|end| end.index));
        while next < end {
            let own = self.own(next, end).await?;
            let (entries, count) = match own.is_empty() {
                true => (self.others(next, end, peers).await, &mut fetched),
                false => (own, &mut kept),
            };
            if entries.is_empty() {
                return Ok(Outcome::Lacks(LogIndex(next)));
            }
            let more = u64::try_from(entries.len()).unwrap_or(u64::MAX);
            (next, *count) = (next.saturating_add(more), count.saturating_add(more));
            wal = commit(wal, entries, part).await?;
        }
        on_thread("repair-write", move || wal.close().map_err(Fault::Log)).await?;
        self.salvage.is_to_be_replaced();
        places.exchange().map_err(Fault::ExchangeLog)?;
        let damage = self.salvage.damage.iter().map(|damage| damage.to_string().into_boxed_str());
        Ok(Outcome::Done(Repaired {
            damage: damage.collect(),
            fetched,
            kept,
            end: end.checked_sub(1).map(LogIndex),
            is_vote_new: self.salvage.vote != Some(self.plan.vote),
            given_up: Vec::new(),
        }))
    }

    /// Returns the operations that precede the entries.
    fn beginning(&self) -> Vec<Operation> {
        let last = self.plan.end.map(|end| log_id_of(end.index, end.tag)).max(self.base);
        // A snapshot that replaced the last entries may be from a later leader than the vote.
        let known = last.map(|last| Vote::new(last.leader_id.term, last.leader_id.node_id));
        let vote = match (self.plan.vote, known) {
            (Some(vote), Some(known)) if vote.leader_id < known.leader_id => Some(known),
            (vote, known) => vote.or(known),
        };
        let slot = |vote: Vote| {
            let value = Bytes::from(encode_vote(&vote));
            Operation::Slot { stream: STREAM, slot: VOTE_SLOT, value }
        };
        let purge = |base: LogId| Operation::Purge { stream: STREAM, upto: position_of(&base) };
        vote.map(slot).into_iter().chain(self.base.map(purge)).collect()
    }

    fn tag(&self, index: u64) -> Option<u128> {
        match (&self.plan.entries, self.sources.first()) {
            (Entries::Here, _) => self.salvage.tag(index),
            (Entries::Own { names, .. }, _) => {
                self.salvage.tag(index).or_else(|| names.get(&index).copied())
            }
            (Entries::Of(_), Some((_, Told::Stands(standing)))) => standing.tag(index),
            (Entries::Of(_), Some((_, Told::Repairs(_))) | None) => None,
        }
    }

    /// Reads the next entries from the corrupt log, as long as they are intact.
    async fn own(&self, next: u64, end: u64) -> Result<Vec<Operation>, Fault> {
        let most = next.saturating_add(limits::APPLY_ENTRIES_MAX as u64).min(end);
        let names = (next..most).map_while(|index| Some((index, self.tag(index)?)));
        let salvage = Arc::clone(self.salvage);
        let names: Vec<(u64, u128)> =
            names.take_while(|&(index, tag)| salvage.holds(index, tag)).collect();
        let read = move || {
            let mut bytes = 0_u64;
            let mut entries = Vec::new();
            for (index, tag) in names {
                let payload = salvage.payload(index, tag)?;
                bytes = bytes.saturating_add(u64::try_from(payload.len()).unwrap_or(u64::MAX));
                entries.push(Operation::Append { stream: STREAM, index, tag, payload });
                if limits::READ_BYTES_MAX <= bytes {
                    break;
                }
            }
            Ok(entries)
        };
        on_thread("repair-read", read).await
    }

    /// Fetches the next entries that are not intact here. Ignores those that do not match the plan.
    async fn others(&self, next: u64, end: u64, peers: &impl RepairPeers) -> Vec<Operation> {
        let is_missing =
            |index: &u64| self.tag(*index).is_some_and(|tag| !self.salvage.holds(*index, tag));
        let missing = (next..end).take_while(is_missing).last();
        let range = LogIndex(next)..LogIndex(after(missing));
        let may_have_it = |(_, told): &&(LeaderHint, Told)| match told {
            Told::Stands(standing) => standing.tag(next) == self.tag(next),
            Told::Repairs(remnant) => self.tag(next).is_some_and(|tag| remnant.holds(next, tag)),
        };
        for (member, _) in self.sources.iter().filter(may_have_it) {
            let entries = match peers.entries(member, range.clone()).await {
                Ok(entries) => entries,
                Err(reason) => {
                    tracing::warn!(node = member.node, %reason, "could not fetch entries from a member");
                    continue;
                }
            };
            let right = (next..end).zip(entries).take_while(|(index, entry)| {
                entry.log_id.index == *index && Some(tag_of(&entry.log_id)) == self.tag(*index)
            });
            let right: Vec<Operation> = right.map(|(_, entry)| append_operation(entry)).collect();
            if !right.is_empty() {
                return right;
            }
        }
        Vec::new()
    }
}

fn after(index: Option<u64>) -> u64 {
    index.map_or(0, |index| index.saturating_add(1))
}

async fn commit(mut wal: Wal, operations: Vec<Operation>, part: u64) -> Result<Wal, Fault> {
    let write = move || {
        for operations in divide(operations, part).into_iter().filter(|part| !part.is_empty()) {
            wal.commit(operations).map_err(Fault::Log)?;
        }
        Ok(wal)
    };
    on_thread("repair-write", write).await
}
