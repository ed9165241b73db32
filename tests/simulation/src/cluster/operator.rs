//! The operator: bootstraps a cluster, and later replaces its members.
//!
//! A node joins as a learner and is given a vote; another one is removed after that. The operator
//! takes one step at a time, checks the leader's status before each, and repeats what failed.

use std::collections::BTreeSet;
use std::rc::Rc;

use alluvium_simulated_raft::{RaftNode, Role};
use alluvium_simulated_runtime::Process;

use super::machine::{Machine, address_of, machine_of};
use super::{Cluster, Event, Note, Phase};

/// Members that stay when others leave, and that there are at most.
const NODES_MIN: usize = 2;
const NODES_MAX: usize = 7;

/// A step of the operator has ended.
pub(super) struct Operated;

/// What is to be done next.
enum Step {
    Add(u64),
    Promote(Vec<u64>),
    Remove(u64),
    /// A change was cut off between its two steps.
    Settle,
}

impl Cluster {
    pub(super) fn operate(&mut self) {
        self.within(100_000, Event::Operate);
        // A step ends with the process that it was asked of.
        if self.operating.is_some_and(|process| self.life(process).is_some()) {
            return;
        }
        let Some((process, leader)) = self.leader() else { return };
        if self.waits_for_files(&leader) {
            return;
        }
        let Some(step) = self.next_step(&leader) else {
            self.is_settled = true;
            if self.phase == Phase::Making {
                self.begin_chaos();
            }
            return;
        };
        self.is_settled = false;
        let keeper = self.lake.as_ref().and_then(|lake| lake.node(process)).cloned();
        if matches!(step, Step::Remove(_)) && self.lake.is_some() && keeper.is_none() {
            return;
        }
        self.operating = Some(process);
        let notes = Rc::clone(&self.notes);
        self.world.spawn(process, async move {
            // What fails is tried again at a later look.
            drop(match step {
                Step::Add(id) => leader.add_learner(Some(id), &address_of(id)).await.map(drop),
                Step::Promote(ids) => leader.promote(&ids).await,
                Step::Remove(id) => match &keeper {
                    Some(keeper) if !keeper.can_spare(id).await => Ok(()),
                    _ => leader.remove(&[id]).await,
                },
                Step::Settle => leader.settle_voters().await,
            });
            notes.borrow_mut().push(Note::Operated(Operated));
        });
    }

    pub(super) fn operated(&mut self, _: Operated) {
        self.operating = None;
    }

    fn next_step(&self, leader: &RaftNode) -> Option<Step> {
        let membership = leader.membership();
        if 1 < membership.get_joint_config().len() {
            return Some(Step::Settle);
        }
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        let mut missing: Vec<u64> = self.wanted.difference(&voters).copied().collect();
        if !self.is_varied() {
            missing.truncate(1);
        }
        if let Some(&id) = missing.iter().find(|id| membership.get_node(id).is_none()) {
            return Some(Step::Add(id));
        }
        if !missing.is_empty() {
            return Some(Step::Promote(missing));
        }
        let members = membership.nodes().map(|(id, _)| *id);
        { members }.find(|id| !self.wanted.contains(id)).map(Step::Remove)
    }

    /// Has a new machine take the place of another. That runs on, and knows nothing of it.
    pub(super) fn replace(&mut self, old: u64) -> bool {
        // One change at a time: the newcomers are to come in.
        let is_settled = self.is_settled;
        if is_settled {
            self.wanted.remove(&old);
            self.want_new();
        }
        is_settled
    }

    /// Has a new machine join.
    pub(super) fn add(&mut self) -> bool {
        let can_join = self.is_settled && self.wanted.len() < NODES_MAX;
        if can_join {
            self.want_new();
        }
        can_join
    }

    /// Has a machine leave, which runs on.
    pub(super) fn remove(&mut self, id: u64) -> bool {
        let can_leave = self.is_settled && NODES_MIN < self.wanted.len();
        if can_leave {
            self.wanted.remove(&id);
            self.is_settled = false;
        }
        can_leave
    }

    fn want_new(&mut self) {
        let id = self.machines.last_key_value().map_or(1, |(last, _)| last + 1);
        let machine = Machine::new(id, &self.dir, &mut self.prng, &self.plan);
        self.machines.insert(id, machine);
        self.wanted.insert(id);
        self.is_settled = false;
        self.within(100_000, Event::Boot(id));
    }

    /// Returns which member leads.
    pub(super) fn leader_id(&self) -> Option<u64> {
        let leader = self.leader().map(|(process, _)| machine_of(process));
        leader.filter(|leader| self.wanted.contains(leader))
    }

    /// Returns the node that leads, as far as it knows: of several, the newest.
    pub(super) fn leader(&self) -> Option<(Process, RaftNode)> {
        let nodes = self.machines.values().filter_map(Machine::running);
        let leaders = nodes.map(|(process, node)| (node.status(), process, node));
        let leaders = leaders.filter(|(status, _, _)| status.role == Role::Leader);
        let newest = leaders.max_by_key(|(status, _, _)| status.term.0);
        newest.map(|(_, process, node)| (process, node.clone()))
    }
}
