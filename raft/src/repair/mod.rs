//! Repairs a corrupt log from the other members, before Raft starts.
//!
//! The node does not vote or acknowledge anything meanwhile: the caller starts Raft afterwards, on
//! the new log. The new log has every entry that this node acknowledged and that may be committed,
//! and its vote is at least as high as any that this node granted to another.
//!
//! **Known end.** A corrupt log may still determine its last entry and its vote, which is stored
//! twice (`salvage`). Two logs with the same entry at an index are identical up to it. So any
//! member that shares an entry with this node, at or after the last missing one, has everything
//! that is missing. The log is restored exactly, nothing is forgotten, and one other member is
//! enough. That member may itself be under repair, as long as it has the entries
//! (`serve_salvaged`).
//!
//! **Amnesia.** Otherwise a vote or an acknowledged entry may be lost. Then every other member must
//! respond, including learners, and a member under repair does not count. The new log is a copy of
//! the most up-to-date of their logs. The new vote is for this node itself, in a term above all
//! reported ones, as if it were a candidate whose requests were lost. This is safe for the
//! following reasons, where *old* is this node before the corruption:
//!
//! - *A vote that old granted.* The candidate saved its term before requesting it. Either it is
//!   still a member, so it responds and the new vote is higher, or its removal was committed by a
//!   quorum whose logs no longer let it win.
//! - *An entry that old acknowledged to a leader that still counts it.* That leader has the entry
//!   when it responds. The most up-to-date log has it too, or is from a later leader, whose
//!   election decided the entry's fate without the repaired node. The first leader's next message
//!   meets a higher vote, and it starts over.
//! - *A committed entry.* Another member of that quorum has it, and it is never truncated, so the
//!   most up-to-date log has it.
//! - *Old's own leadership.* It needed another voter, which reports that term. This node never
//!   creates another entry in it.
//! - *Messages in flight.* Old sent only what it had written, and had stopped before any member was
//!   asked. Responses go to the old process, which is gone.
//! - *Membership changes in the meantime.* The newest committed membership that any member reports
//!   counts, and every later one. A change needs a quorum of the previous voters, so one that old
//!   took part in is known to another of them. A removed leader may lead briefly afterwards, so a
//!   voter's response counts only if it knows a leader that responded, or a later one.
//! - *No other voter.* If this node was ever a quorum by itself, no member can know what it
//!   committed, and the repair is rejected.
//!
//! **Entries that no member has.** If this node had applied them, a snapshot of its state replaces
//! them, once every member has reported that it lacks them (`bridge`). Otherwise the repair waits
//! and lists them.
//!
//! Two members with amnesia wait for each other: in a cluster of three, what both forgot was
//! forgotten by a majority. ADR 0037 explains why no term that they agree on would be high enough.

mod bridge;
mod decision;
mod irreparable;
mod log_swap;
mod peer_status;
mod rebuild;
mod salvage;
mod serve_salvaged;
mod state;
mod step;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::future::join_all;
use openraft::type_config::TypeConfigExt as _;

use alluvium_state_machine::MetaStore;
use alluvium_state_machine::record::RaftRecord;
use alluvium_types::LogIndex;
use alluvium_wal::{Error as Wal, Options, Storage};

use crate::encoding::{decode_kept_membership, log_id_of_applied};
use crate::error::{Fault, LeaderHint};
use crate::health::chain;
use crate::limits;
use crate::log_store::position_of;
use crate::snapshots::Snapshots;
use crate::thread::on_thread;
use crate::type_config::{LogId, Membership, RaftEntry, StoredMembership, TypeConfig};

use bridge::{Bridge, to_give_up};
use decision::{Decision, Entries, PeerResponses, Plan, decide};
use rebuild::{Outcome, Rebuild};
use salvage::Salvage;

pub use irreparable::{Gap, Irreparable};
pub use log_swap::{DirectoryPlaces, LogPlaces};
pub use peer_status::Standing;
pub use serve_salvaged::{Remains, Remnant, Told};
pub use step::{RepairStep, WayOut};

/// Why a member did not respond.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct Unanswered {
    /// The cause.
    pub reason: Box<str>,
}

/// The requests that a repair sends to other members. Each must have a timeout.
pub trait RepairPeers: Sync {
    /// Returns [`RaftNode::standing`](crate::RaftNode::standing) of a running member, or
    /// [`Remains::told`] of one under repair.
    fn standing(
        &self,
        member: &LeaderHint,
    ) -> impl Future<Output = Result<Told, Unanswered>> + Send;

    /// Returns [`RaftNode::raft_entries`](crate::RaftNode::raft_entries) of a member, or
    /// [`Remains::raft_entries`].
    fn entries(
        &self,
        member: &LeaderHint,
        range: Range<LogIndex>,
    ) -> impl Future<Output = Result<Vec<RaftEntry>, Unanswered>> + Send;

    /// Writes a snapshot of a member that has applied `at_least` to `path`.
    fn snapshot(
        &self,
        member: &LeaderHint,
        at_least: LogIndex,
        path: &Path,
    ) -> impl Future<Output = Result<(), Unanswered>> + Send;
}

/// A log that fails to open.
#[derive(Debug, Clone)]
pub struct DamagedLog {
    /// The error from opening it.
    pub damage: Wal,
    /// The options for opening it.
    pub options: Options,
    /// The snapshot directory.
    pub snapshots_dir: PathBuf,
    /// The members of the cluster, as far as they are known from other sources.
    pub members: Vec<LeaderHint>,
    /// The node's state, unless it may be corrupt. It is only read.
    pub state: Option<Arc<dyn MetaStore>>,
}

/// The result of a repair.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Repaired {
    /// What was corrupt.
    pub damage: Vec<Box<str>>,
    /// Entries that came from another member.
    pub fetched: u64,
    /// Entries that were intact.
    pub kept: u64,
    /// The last entry of the new log.
    pub end: Option<LogIndex>,
    /// Whether a vote or acknowledged entries may have been lost, so that a new vote was needed.
    pub is_vote_new: bool,
    /// Entries that no member had intact. A snapshot of this node's state replaces them.
    pub given_up: Vec<Gap>,
}

/// A repair that has read the corrupt log, and changed nothing yet.
#[derive(Debug)]
pub struct Repair {
    log: DamagedLog,
    snapshots: Snapshots,
    salvage: Arc<Salvage>,
    /// The newest membership in the log, the state and the snapshot.
    newest: Option<StoredMembership>,
    /// The missing entry that prevented a snapshot of the state.
    lacked: Option<LogIndex>,
}

impl Repair {
    /// Salvages what it can from a log.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn begin(log: DamagedLog, places: &dyn LogPlaces) -> Result<Self, Fault> {
        let dir = log.snapshots_dir.clone();
        let snapshots = on_thread("repair-snapshots", move || Snapshots::open(&dir)).await?;
        let salvage = read(&log, places.damaged(), &snapshots).await?;
        let newest = newest_membership(&log, &snapshots, &salvage);
        Ok(Self { log, snapshots, salvage, newest, lacked: None })
    }

    /// Returns the salvaged data that other members under repair may request meanwhile.
    #[must_use]
    pub fn remains(&self) -> Remains {
        let (salvage, snapshot) = (Arc::clone(&self.salvage), self.base().map(|base| base.index));
        Remains { salvage, snapshot, newest: self.newest.clone() }
    }

    /// Rebuilds the log from the corrupt one and the other members' data, and swaps it in. Waits
    /// for the members indefinitely, and reports through `tell` which ones it is waiting for.
    ///
    /// # Errors
    /// [`Fault::Irreparable`] if no other member can know what is missing, in which case nothing
    /// was changed; or a disk failure.
    pub async fn run(
        mut self,
        places: &dyn LogPlaces,
        peers: &impl RepairPeers,
        tell: &(dyn Fn(RepairStep) + Send + Sync),
    ) -> Result<Repaired, Fault> {
        let mut others = OtherMembers::of(self.log.options.owner.node, &self.log.members);
        others.note(self.salvage.membership.iter().map(StoredMembership::membership));
        let (mut is_asked, mut given_up) = (false, Vec::new());
        loop {
            let base = self.base();
            let decision = decide(others.own, base.as_ref(), &self.salvage, &others.answers);
            tracing::debug!(?decision, answers = ?others.answers, "log repair decision");
            let step = match decision {
                Decision::Make(plan) => {
                    let is_sure = !matches!(plan.entries, Entries::Own { source: None, .. });
                    if is_sure {
                        let end = LogIndex(plan.end.map_or(0, |end| end.index));
                        tell(RepairStep::Writes { end, source: plan.entries.source() });
                    }
                    let rebuild = self.rebuild(plan, base, &others);
                    match rebuild.run(&self.log.options, places, peers, &self.snapshots).await? {
                        Outcome::Done(repaired) => return Ok(Repaired { given_up, ..repaired }),
                        Outcome::Anew => None,
                        Outcome::Lacks(_) if !is_sure => {
                            // The members under repair lack it. Decide again from the running ones.
                            others.answers.repairing.clear();
                            continue;
                        }
                        Outcome::Lacks(index) => Some(RepairStep::WaitsForEntry(index)),
                    }
                }
                Decision::Refuse(why) => return Err(Fault::Irreparable { why }),
                Decision::Ask(missing) if others.wanted(&missing).is_empty() => {
                    let why = decision::alone(base.map(|base| base.index), &self.salvage);
                    return Err(Fault::Irreparable { why });
                }
                Decision::Ask(missing) => {
                    if is_asked && let Some(lost) = self.bridge(&others, peers).await? {
                        given_up = lost;
                        continue;
                    }
                    let waits =
                        || others.step(&missing, base.map(|base| base.index), &self.salvage);
                    Some(self.lacked.map_or_else(waits, RepairStep::WaitsForEntry))
                }
                Decision::Settle(voters) => {
                    Some(RepairStep::WaitsForLeader(voters.into_iter().collect()))
                }
            };
            if is_asked {
                step.into_iter().for_each(tell);
                TypeConfig::sleep(limits::REPAIR_AGAIN).await;
            }
            others.ask(peers).await;
            is_asked = true;
        }
    }

    /// Returns the last entry of the newest snapshot.
    fn base(&self) -> Option<LogId> {
        self.snapshots.current().and_then(|current| current.last_log_id())
    }

    /// Replaces entries that no member has with a snapshot of the state, if possible, and returns
    /// them.
    async fn bridge(
        &mut self,
        others: &OtherMembers,
        peers: &impl RepairPeers,
    ) -> Result<Option<Vec<Gap>>, Fault> {
        let lacked = self.lacked.take();
        let Some(state) = self.log.state.clone() else { return Ok(None) };
        let RaftRecord { applied, membership } = state.raft();
        let (Some(applied), Ok(kept)) = (applied, decode_kept_membership(&membership)) else {
            return Ok(None);
        };
        let applied = position_of(&log_id_of_applied(&applied));
        let ends = (self.base().map(|base| base.index), applied);
        let lost = to_give_up((others.own, &kept.stored), ends, &self.salvage, &others.answers);
        if lost.is_empty() {
            return Ok(None);
        }
        let (salvage, sources) = (Arc::clone(&self.salvage), others.answered(None));
        let bridge = Bridge { state, applied, lost: lost.clone(), salvage, sources, lacked };
        match bridge.run(peers, &self.snapshots).await {
            // Another member's state may work, and that member may need the entries intact here.
            Err(fault @ Fault::Store(_)) => {
                tracing::warn!(error = chain(&fault), "could not build a snapshot from the state");
                self.log.state = None;
                Ok(None)
            }
            lacked => {
                self.lacked = lacked?;
                Ok(self.lacked.is_none().then_some(lost))
            }
        }
    }

    fn rebuild(&self, plan: Plan, base: Option<LogId>, others: &OtherMembers) -> Rebuild<'_> {
        let sources = match &plan.entries {
            Entries::Here => Vec::new(),
            Entries::Own { .. } | Entries::Of(_) => others.answered(plan.entries.source()),
        };
        Rebuild { plan, base, salvage: &self.salvage, sources }
    }
}

async fn read(
    log: &DamagedLog,
    damaged: Arc<dyn Storage>,
    snapshots: &Snapshots,
) -> Result<Arc<Salvage>, Fault> {
    let snapshot = snapshots.current().and_then(|current| current.last_log_id());
    let (owner, snapshot) = (log.options.owner, snapshot.map(|id| id.index));
    let read = move || Salvage::read(damaged, owner, snapshot);
    let mut salvage = on_thread("repair-read", read).await?;
    if salvage.damage.is_empty() {
        salvage.damage.push(log.damage.clone());
        salvage.doubt();
    }
    tracing::debug!(damage = ?salvage.damage, end = ?salvage.end, vote = ?salvage.vote, snapshot,
        certain = ?salvage.certain(), intact = ?salvage.held(), "salvaged the corrupt log");
    Ok(Arc::new(salvage))
}

/// Returns the membership of the newer of state and snapshot, or a later one in the log.
fn newest_membership(
    log: &DamagedLog,
    snapshots: &Snapshots,
    left: &Salvage,
) -> Option<StoredMembership> {
    let of_state = log.state.iter().map(|state| state.raft()).map(|it| (it.applied, it.membership));
    let of_snapshot = snapshots.current().map(|it| (it.meta.applied, it.meta.membership));
    // An unreadable state does not prevent the repair of the log.
    let read = |(applied, kept): (_, Vec<u8>)| Some((applied, decode_kept_membership(&kept).ok()?));
    let kept = of_state.chain(of_snapshot).filter_map(read).max_by_key(|(applied, _)| *applied);
    let applied = kept.as_ref().and_then(|(applied, _)| applied.as_ref().map(log_id_of_applied));
    let later = left.membership.clone().filter(|logged| applied < *logged.log_id());
    later.or(kept.map(|(_, kept)| kept.stored))
}

/// The other members and their last responses.
struct OtherMembers {
    own: u64,
    addresses: BTreeMap<u64, String>,
    answers: PeerResponses,
    /// The members that last responded as under repair, and whether each may have amnesia.
    repairing: BTreeMap<u64, bool>,
}

impl OtherMembers {
    fn of(own: u64, members: &[LeaderHint]) -> Self {
        let others = members.iter().filter(|member| member.node != own);
        let addresses = others.map(|member| (member.node, member.address.clone())).collect();
        Self { own, addresses, answers: PeerResponses::default(), repairing: BTreeMap::new() }
    }

    fn all(&self) -> Vec<LeaderHint> {
        self.addresses.keys().map(|&id| self.hint(id)).collect()
    }

    fn note<'a>(&mut self, memberships: impl Iterator<Item = &'a Membership>) {
        let nodes = memberships.flat_map(|membership| membership.nodes());
        self.addresses.extend(nodes.map(|(&id, address)| (id, address.peer.clone())));
        self.addresses.remove(&self.own);
    }

    /// Queries all members concurrently.
    async fn ask(&mut self, peers: &impl RepairPeers) {
        let members = self.all();
        let answers = join_all(members.iter().map(|member| peers.standing(member))).await;
        self.answers = PeerResponses::default();
        self.repairing.clear();
        for (member, answer) in members.iter().zip(answers) {
            match answer {
                Ok(Told::Repairs(remnant)) => {
                    self.note([remnant.newest.membership()].into_iter());
                    self.repairing.insert(member.node, remnant.forgets);
                    self.answers.repairing.insert(member.node, remnant);
                }
                Ok(Told::Stands(standing)) => {
                    self.note(
                        [&standing.committed, &standing.newest].map(|s| s.membership()).into_iter(),
                    );
                    self.answers.standing.insert(member.node, standing);
                }
                Err(reason) => {
                    tracing::debug!(node = member.node, %reason, "could not get the log status of a member");
                }
            }
        }
    }

    fn hint(&self, node: u64) -> LeaderHint {
        let address = self.addresses.get(&node).map_or("", String::as_str);
        LeaderHint { node, address: address.to_owned() }
    }

    /// Returns the members that responded: `first`, the other running ones, then those under
    /// repair.
    fn answered(&self, first: Option<u64>) -> Vec<(LeaderHint, Told)> {
        let stands =
            |(id, standing): (&u64, &Standing)| (self.hint(*id), Told::Stands(standing.clone()));
        let repairs =
            |(id, remnant): (&u64, &Remnant)| (self.hint(*id), Told::Repairs(remnant.clone()));
        let mut answered: Vec<_> = self.answers.standing.iter().map(stands).collect();
        answered.sort_by_key(|(member, _)| Some(member.node) != first);
        answered.extend(self.answers.repairing.iter().map(repairs));
        answered
    }

    /// Describes what the repair waits for while `missing` have not reported their log status.
    fn step(&self, missing: &BTreeSet<u64>, base: Option<u64>, salvage: &Salvage) -> RepairStep {
        let wanted = self.wanted(missing).into_iter();
        let (repairing, silent): (Vec<_>, Vec<_>) =
            wanted.partition(|member| self.repairing.contains_key(&member.node));
        let is_hopeless = salvage.forgets()
            && repairing.iter().any(|other| self.repairing.get(&other.node) == Some(&true));
        // Nothing is known about other copies before a member has responded.
        let lost = match repairing.is_empty() {
            true => Vec::new(),
            false => self.answers.lacking(base, salvage),
        };
        let way_out = is_hopeless.then(|| self.answers.way_out());
        RepairStep::WaitsFor { silent, repairing, lost, way_out }
    }

    /// Returns the members in `wanted` with their addresses, or all known ones if it is empty.
    fn wanted(&self, wanted: &BTreeSet<u64>) -> Vec<LeaderHint> {
        match wanted.is_empty() {
            true => self.all(),
            false => wanted.iter().map(|id| self.hint(*id)).collect(),
        }
    }
}
