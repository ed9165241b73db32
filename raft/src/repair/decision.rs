//! The repair decision: a pure function of the salvaged log and the other members' responses.
//!
//! It returns a plan only if the plan loses no vote or entry that the member acknowledged. The
//! parent module gives the argument.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_stdx::plant::is_awake;
use alluvium_types::LogIndex;
use alluvium_wal::Position;

use super::irreparable::{Gap, Irreparable};
use super::peer_status::Standing;
use super::salvage::Salvage;
use super::serve_salvaged::Remnant;
use super::step::WayOut;
use crate::log_store::position_of;
use crate::type_config::{LogId, StoredMembership, Vote};

/// The log to be built.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Plan {
    pub(crate) vote: Option<Vote>,
    pub(crate) end: Option<Position>,
    pub(crate) entries: Entries,
}

/// Which entries the new log has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Entries {
    /// Those of the corrupt log, all intact.
    Here,
    /// Those of the corrupt log. `names` has the tags of missing entries that the corrupt log does
    /// not determine. `source` is a running member that has all missing entries. Without one,
    /// several members have them between them.
    Own { names: BTreeMap<u64, u128>, source: Option<u64> },
    /// Those of another member.
    Of(u64),
}

impl Entries {
    /// Returns the member that has the missing entries, if known.
    pub(crate) fn source(&self) -> Option<u64> {
        match self {
            Self::Here => None,
            Self::Own { source, .. } => *source,
            Self::Of(source) => Some(*source),
        }
    }
}

/// The next action of a repair.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Decision {
    Make(Plan),
    /// These members must respond first. An empty set means all known members.
    Ask(BTreeSet<u64>),
    /// These voters must first know of a leader that responds.
    Settle(BTreeSet<u64>),
    Refuse(Irreparable),
}

/// The other members' responses.
#[derive(Debug, Clone, Default)]
pub(crate) struct PeerResponses {
    pub(crate) standing: BTreeMap<u64, Standing>,
    pub(crate) repairing: BTreeMap<u64, Remnant>,
}

impl PeerResponses {
    /// Returns whether any member can send an entry.
    fn have(&self, index: u64, tag: u128) -> bool {
        self.standing.values().any(|standing| standing.holds(index, tag))
            || self.repairing.values().any(|remnant| remnant.holds(index, tag))
    }

    /// Returns the entries after `base` that are intact neither in `salvage` nor in any other
    /// member's log or snapshot.
    pub(crate) fn lacking(&self, base: Option<u64>, salvage: &Salvage) -> Vec<Gap> {
        let purged = self.standing.values().filter_map(|standing| Some(standing.purged?.index));
        let covered = self.repairing.values().filter_map(|remnant| remnant.snapshot);
        let first = purged.chain(covered).chain(base).max().map_or(0, |it| it.saturating_add(1));
        let gaps = salvage.gaps(base);
        let is_had = |index: &u64| match salvage.tag(*index) {
            Some(tag) => salvage.holds(*index, tag) || self.have(*index, tag),
            // The tag is unknown, so any member's entry at this index may be the right one.
            None => {
                let ends = self.standing.values().filter_map(|standing| standing.last);
                let runs = self.repairing.values().flat_map(|remnant| &remnant.held);
                !gaps.iter().any(|(first, last)| (first.0..=last.0).contains(index))
                    || { ends }.any(|end| *index <= end.index)
                    || { runs }.any(|run| run.has(*index))
            }
        };
        let end = salvage.end.flatten().map(|end| end.index);
        let indexes = end.max(gaps.last().map(|(_, last)| last.0)).map(|last| first..=last);
        let indexes = indexes.into_iter().flatten();
        let mut lacking: Vec<Gap> = Vec::new();
        for index in indexes.filter(|index| !is_had(index)).map(LogIndex) {
            match lacking.last_mut().filter(|(_, last)| last.next() == index) {
                Some((_, last)) => *last = index,
                None => lacking.push((index, index)),
            }
        }
        lacking
    }

    /// Returns how to resolve a deadlock between repairing members, given the running members.
    pub(crate) fn way_out(&self) -> WayOut {
        let told = self.standing.values().map(|standing| &standing.newest);
        let told = told.filter(|stored| stored.log_id().is_some());
        let Some(newest) = told.max_by_key(|stored| *stored.log_id()) else {
            return WayOut::Restore;
        };
        let has_majority = |voters: &BTreeSet<u64>| {
            let running = voters.iter().filter(|voter| self.standing.contains_key(voter));
            voters.len() / 2 < running.count()
        };
        match newest.membership().get_joint_config().iter().all(has_majority) {
            true => WayOut::Remove,
            false => WayOut::Recover,
        }
    }
}

/// Decides for node `own`, whose newest snapshot ends at `base`, from the other members' responses.
pub(crate) fn decide(
    own: u64,
    base: Option<&LogId>,
    salvage: &Salvage,
    answers: &PeerResponses,
) -> Decision {
    if let (Some(vote), Some(end)) = (salvage.vote, salvage.end) {
        let base = base.map(position_of);
        // Leader IDs never decrease along a log. Entries of an older leader after a committed entry
        // are superseded, as are those that follow a different entry at its index.
        let is_other = |base: Position| salvage.tag(base.index).is_some_and(|own| own != base.tag);
        let is_over = |end: &Position| {
            base.is_some_and(|base| {
                base.index < end.index && (end.tag < base.tag || is_other(base))
            })
        };
        let end = end.filter(|end| !is_over(end)).or(base);
        if let Some(entries) = complete(base, end, salvage, answers) {
            return Decision::Make(Plan { vote, end, entries });
        }
    }
    begin_anew(own, base.map(|base| base.index), salvage, &answers.standing)
}

/// Finds a source for the missing entries of a log from `base` to `end`, or returns `None`.
///
/// Two logs with the same entry at an index are identical up to it. So a member that shares an
/// entry with this log, at or after the last missing one, has every missing entry or has purged it.
fn complete(
    base: Option<Position>,
    end: Option<Position>,
    salvage: &Salvage,
    answers: &PeerResponses,
) -> Option<Entries> {
    let next = |position: Option<Position>| {
        position.map_or(0, |position| position.index.saturating_add(1))
    };
    let wanted = next(base)..next(end);
    let is_here = |index: &u64| salvage.tag(*index).is_some_and(|tag| salvage.holds(*index, tag));
    let Some(last) = wanted.clone().rfind(|index| !is_here(index)) else {
        return Some(Entries::Here);
    };
    let shares = |tag: &dyn Fn(u64) -> Option<u128>| {
        let mut common = last..wanted.end;
        common.any(|index| salvage.tag(index).is_some_and(|own| tag(index) == Some(own)))
    };
    let purged = |standing: &Standing| standing.purged.map(|purged| purged.index);
    let holds = |standing: &&Standing| {
        // Their snapshot covers every missing entry. Its last entry determines whether this log's
        // later entries are kept.
        let is_behind = purged(standing).is_some_and(|purged| {
            wanted.end <= purged || last <= purged && salvage.tag(purged).is_some()
        });
        is_behind || shares(&|index| standing.tag(index))
    };
    let unnamed = { wanted.start..=last }.filter(|index| salvage.tag(*index).is_none());
    let unnamed: Vec<u64> = unnamed.collect();
    let holders = answers.standing.iter().filter(|(_, standing)| holds(standing));
    if let Some((&source, standing)) = { holders }.min_by_key(|(_, standing)| purged(standing)) {
        let name = |index: u64| Some((index, standing.tag(index)?));
        let names = unnamed.into_iter().filter_map(name).collect();
        return Some(Entries::Own { names, source: Some(source) });
    }
    let others = answers.repairing.values();
    let others: Vec<&Remnant> = others.filter(|other| shares(&|index| other.tag(index))).collect();
    let name = |index: u64| Some((index, others.iter().find_map(|other| other.tag(index))?));
    let names: BTreeMap<u64, u128> = unnamed.into_iter().map(name).collect::<Option<_>>()?;
    let mut missing = { wanted.start..=last }.filter(|index| !is_here(index));
    let is_had = |index: u64| {
        let tag = salvage.tag(index).or_else(|| names.get(&index).copied());
        tag.is_some_and(|tag| answers.have(index, tag))
    };
    missing.all(is_had).then_some(Entries::Own { names, source: None })
}

/// Decides for a member that may have lost a vote or acknowledged entries.
fn begin_anew(
    own: u64,
    base: Option<u64>,
    salvage: &Salvage,
    answers: &BTreeMap<u64, Standing>,
) -> Decision {
    let committed = answers.values().map(|standing| &standing.committed);
    // A new node that has not heard from a leader yet knows no membership.
    let committed = committed.filter(|stored| stored.log_id().is_some());
    let Some(committed) = committed.max_by_key(|stored| *stored.log_id()) else {
        return Decision::Ask(BTreeSet::new());
    };
    let newer = answers.values().map(|standing| &standing.newest);
    let newer = newer.filter(|stored| committed.log_id() < stored.log_id());
    let memberships: Vec<&StoredMembership> = newer.chain([committed]).collect();
    let members = memberships.iter().flat_map(|stored| stored.membership().nodes());
    let mut members: BTreeSet<u64> = members.map(|(&id, _)| id).collect();
    let is_member = members.remove(&own);
    members.retain(|member| !answers.contains_key(member));
    if !members.is_empty() {
        return Decision::Ask(members);
    }
    // Only after all have responded: a member that was down for long may report an old membership.
    if !is_member {
        return Decision::Refuse(Irreparable::Removed { node: own });
    }
    // A joint configuration is on its way to its last voter set.
    let newest = memberships.iter().max_by_key(|stored| *stored.log_id());
    let configs = newest.map(|stored| stored.membership().get_joint_config());
    if configs.and_then(|configs| configs.last()).is_some_and(|voters| voters.iter().eq([&own])) {
        // A removed member reports an old membership. The corrupt log may name later members.
        let named = salvage.membership.iter().flat_map(|stored| stored.membership().nodes());
        let silent = named.map(|(&id, _)| id).filter(|id| *id != own && !answers.contains_key(id));
        let silent: BTreeSet<u64> = silent.collect();
        return match silent.is_empty() {
            true => Decision::Refuse(alone(base, salvage)),
            false => Decision::Ask(silent),
        };
    }
    let voters = memberships.iter().flat_map(|stored| stored.membership().voter_ids());
    let unsettled = voters.filter(|voter| {
        answers.get(voter).is_some_and(|standing| {
            let leader = standing.vote.leader_id;
            let is_old = committed.log_id().is_some_and(|id| leader < id.leader_id);
            is_old || leader.node_id != own && !answers.contains_key(&leader.node_id)
        })
    });
    let unsettled: BTreeSet<u64> = unsettled.collect();
    if !unsettled.is_empty() {
        return Decision::Settle(unsettled);
    }
    let (source, best) = longest(answers).expect("a membership came from someone");
    let terms = answers.values().map(|standing| standing.vote.leader_id.term);
    let term = terms.fold(salvage.term, u64::max).saturating_add(1);
    let vote = (!is_awake("repaired-node-votes-again")).then(|| Vote::new(term, own));
    let end = best.last.as_ref().map(position_of);
    Decision::Make(Plan { vote, end, entries: Entries::Of(*source) })
}

/// Returns the member with the most up-to-date log.
fn longest(answers: &BTreeMap<u64, Standing>) -> Option<(&u64, &Standing)> {
    if is_awake("repair-from-a-stale-peer") {
        return answers.iter().min_by_key(|(_, standing)| standing.last);
    }
    answers.iter().max_by_key(|(_, standing)| standing.last)
}

/// Describes what is missing when there is no member to ask.
pub(crate) fn alone(base: Option<u64>, salvage: &Salvage) -> Irreparable {
    Irreparable::Alone { missing: salvage.gaps(base), is_end_known: salvage.end.is_some() }
}
