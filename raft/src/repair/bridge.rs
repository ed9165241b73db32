//! Replaces entries that no member has intact, and that this node had applied, with a snapshot.
//!
//! Their effect is in the state, so nothing is applied differently. Rows that existed only in such
//! an entry are lost: the snapshot carries a blank entry in its place, and reading it reports the
//! loss (ADR 0041). An entry that was never applied here is never replaced, because what it deleted
//! or dropped is unknown. An entry is abandoned only after every member has reported that it lacks
//! it.

use std::collections::BTreeMap;
use std::sync::Arc;

use alluvium_state_machine::MetaStore;
use alluvium_types::{Entry, LogIndex};
use alluvium_wal::{Position, Record};

use super::RepairPeers;
use super::decision::PeerResponses;
use super::irreparable::Gap;
use super::salvage::Salvage;
use super::serve_salvaged::Told;
use crate::encoding::tag_of;
use crate::error::{Error, Fault, LeaderHint};
use crate::log_store::position_of;
use crate::snapshots::Snapshots;
use crate::thread::on_thread;
use crate::type_config::StoredMembership;

/// Returns the entries that node `own` abandons. Its state ends at `applied` and has the membership
/// `known`, and its newest snapshot ends at `base`. The result is empty unless the state covers
/// every entry that no member has.
pub(crate) fn to_give_up(
    (own, known): (u64, &StoredMembership),
    (base, applied): (Option<u64>, Position),
    salvage: &Salvage,
    answers: &PeerResponses,
) -> Vec<Gap> {
    let is_continued = salvage.end.flatten().is_some_and(|end| applied.index <= end.index)
        && salvage.tag(applied.index).is_none_or(|tag| tag == applied.tag);
    let of_running = answers.standing.values().map(|standing| &standing.newest);
    let told = of_running.chain(answers.repairing.values().map(|remnant| &remnant.newest));
    let told = told.chain(&salvage.membership);
    // A later membership may never commit. An earlier one may name nodes that no longer exist.
    let memberships = told.filter(|told| known.log_id() < told.log_id()).chain([known]);
    let mut members = memberships.flat_map(|stored| stored.membership().nodes());
    let have_answered = members.all(|(id, _)| {
        *id == own || answers.standing.contains_key(id) || answers.repairing.contains_key(id)
    });
    if salvage.forgets() || !is_continued || known.log_id().is_none() || !have_answered {
        return Vec::new();
    }
    let lost = answers.lacking(base, salvage);
    match lost.iter().all(|(_, last)| last.0 <= applied.index) {
        true => lost,
        false => Vec::new(),
    }
}

/// A snapshot to be built.
pub(crate) struct Bridge {
    pub(crate) state: Arc<dyn MetaStore>,
    /// The last entry of the state.
    pub(crate) applied: Position,
    /// The result of [`to_give_up`].
    pub(crate) lost: Vec<Gap>,
    pub(crate) salvage: Arc<Salvage>,
    /// The other members, with their last responses.
    pub(crate) sources: Vec<(LeaderHint, Told)>,
    /// The missing entry on which the last attempt failed.
    pub(crate) lacked: Option<LogIndex>,
}

impl Bridge {
    /// Builds the snapshot and makes it current. Or returns an entry that it must carry, that is
    /// not lost, and that no member sends.
    pub(crate) async fn run(
        self,
        peers: &impl RepairPeers,
        snapshots: &Snapshots,
    ) -> Result<Option<LogIndex>, Fault> {
        // Exporting the state is slow, and it refers to the same entries each time.
        if let Some(index) = self.lacked
            && self.intact_here(index).is_none()
            && self.obtain(index, peers).await.is_none()
        {
            return Ok(Some(index));
        }
        let (state, directory) = (Arc::clone(&self.state), snapshots.clone());
        let unfinished = on_thread("repair-bridge", move || directory.begin(&*state)).await?;
        let before = snapshots.carried();
        let is_carried =
            |index: LogIndex| before.as_ref().is_some_and(|it| it.find(index).is_some());
        let mut from_elsewhere = BTreeMap::new();
        let mut here = BTreeMap::new();
        for &index in unfinished.wanted().iter().filter(|index| !is_carried(**index)) {
            if let Some(tag) = self.intact_here(index) {
                here.insert(index, tag);
                continue;
            }
            let Some(record) = self.obtain(index, peers).await else { return Ok(Some(index)) };
            from_elsewhere.insert(index, record);
        }
        let (directory, Self { salvage, applied, .. }) = (snapshots.clone(), self);
        let entry = move |index: LogIndex| {
            if let Some(&tag) = here.get(&index) {
                let read = salvage.payload(index.0, tag);
                let payload = read.map_err(|fault| Error::Poisoned { fault: Arc::new(fault) })?;
                return Ok(Record { index: index.0, tag, payload });
            }
            let carried = || before.as_ref().and_then(|it| Some(it.read(it.find(index)?)));
            let found = from_elsewhere.get(&index).cloned().map(Ok).or_else(carried);
            found.expect("each wanted entry has one of the three sources")
        };
        let made = on_thread("repair-bridge", move || directory.finish(unfinished, &entry)).await?;
        let end = made.last_log_id().as_ref().map(position_of);
        assert_eq!(end, Some(applied), "nothing is applied during a repair");
        Ok(None)
    }

    /// Returns the tag of an entry that was applied here. By the Log Matching property, two logs
    /// with the same entry at an index are identical up to it.
    fn tag(&self, index: u64) -> Option<u128> {
        let Position { index: last, tag } = self.applied;
        let mut alike = self.sources.iter().filter(|(_, told)| told.tag(last) == Some(tag));
        self.salvage.tag(index).or_else(|| alike.find_map(|(_, told)| told.tag(index)))
    }

    /// Returns the tag of an entry that is intact in the corrupt log.
    fn intact_here(&self, index: LogIndex) -> Option<u128> {
        self.tag(index.0).filter(|tag| self.salvage.holds(index.0, *tag))
    }

    /// Fetches an entry that is not intact here, or returns the blank entry that replaces it.
    async fn obtain(&self, index: LogIndex, peers: &impl RepairPeers) -> Option<Record> {
        let tag = self.tag(index.0);
        let record = |tag, entry: &Entry| {
            Some(Record { index: index.0, tag, payload: entry.as_bytes().clone() })
        };
        if self.lost.iter().any(|(first, last)| (*first..=*last).contains(&index)) {
            // If its header is lost everywhere, its term and leader are unknown.
            return record(tag.unwrap_or(0), &Entry::blank());
        }
        let tag = tag?;
        for (member, _) in self.sources.iter().filter(|(_, told)| told.holds(index.0, tag)) {
            let sent = peers.entries(member, index..index.next()).await.inspect_err(|reason| {
                tracing::warn!(node = member.node, %reason, "could not fetch entries from a member");
            });
            if let Some(entry) = sent.iter().flatten().next()
                && (entry.log_id.index, tag_of(&entry.log_id)) == (index.0, tag)
            {
                return record(tag, entry.payload.entry());
            }
        }
        None
    }
}
