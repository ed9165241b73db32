//! What a node says of itself.
//!
//! It must not decide anything. Invariant: a status is one consistent look at openraft's metrics.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::Instant as _;
use openraft::{RaftMetrics, ServerState};

use alluvium_types::{LogIndex, Term};

use crate::error::Fault;
use crate::limits;
use crate::node::RaftNode;
use crate::type_config::{LogId, TypeConfig};

/// What a node does in its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It only listens.
    Learner,
    /// It follows a leader.
    Follower,
    /// It asks for votes.
    Candidate,
    /// It leads.
    Leader,
    /// It is shut down.
    Stopped,
}

/// How a node stands.
#[derive(Debug, Clone)]
pub struct Status {
    /// This node.
    pub node: u64,
    /// Its term.
    pub term: Term,
    /// What it does.
    pub role: Role,
    /// Who leads, if known.
    pub leader: Option<u64>,
    /// Who votes.
    pub voters: Vec<u64>,
    /// Who only listens.
    pub learners: Vec<u64>,
    /// The last entry in its log.
    pub last: LogIndex,
    /// The last entry that it knows to be committed.
    pub committed: LogIndex,
    /// The last applied entry.
    pub applied: LogIndex,
    /// The last entry in its snapshot, if it has one.
    pub snapshot: Option<LogIndex>,
    /// The last purged entry, if there is one.
    pub purged: Option<LogIndex>,
    /// Why it stopped, if it did.
    pub fault: Option<Arc<Fault>>,
}

/// What the log holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogBounds {
    /// The first entry; nothing when there is none.
    pub first: Option<LogIndex>,
    /// The last entry; nothing when there is none.
    pub last: Option<LogIndex>,
    /// The last entry that is known to be committed.
    pub committed: LogIndex,
}

impl Status {
    /// Takes all but the fault, which openraft does not know.
    pub(crate) fn new(metrics: &RaftMetrics<TypeConfig>) -> Self {
        let membership = metrics.membership_config.membership();
        Self {
            node: metrics.id,
            term: Term(metrics.current_term),
            role: role_of(metrics.state),
            leader: metrics.current_leader,
            voters: membership.voter_ids().collect(),
            learners: membership.learner_ids().collect(),
            last: LogIndex(metrics.last_log_index.unwrap_or(0)),
            committed: committed(metrics),
            applied: index_of(metrics.last_applied.as_ref()).unwrap_or(LogIndex(0)),
            snapshot: index_of(metrics.snapshot.as_ref()),
            purged: index_of(metrics.purged.as_ref()),
            fault: None,
        }
    }
}

pub(crate) fn committed(metrics: &RaftMetrics<TypeConfig>) -> LogIndex {
    index_of(metrics.local_committed.as_ref()).unwrap_or(LogIndex(0))
}

fn index_of(id: Option<&LogId>) -> Option<LogIndex> {
    id.map(|id| LogIndex(id.index))
}

fn role_of(state: ServerState) -> Role {
    match state {
        ServerState::Learner => Role::Learner,
        ServerState::Follower => Role::Follower,
        ServerState::Candidate => Role::Candidate,
        ServerState::Leader => Role::Leader,
        ServerState::Shutdown => Role::Stopped,
    }
}

impl RaftNode {
    /// Says whether a leader was heard of lately, or a majority if this node leads. openraft goes on naming a leader that is gone
    /// for as long as no other can be elected.
    #[must_use]
    pub fn hears_leader(&self) -> bool {
        if self.alone.is_sure() {
            return true;
        }
        let silence =
            self.config.timings.heartbeat_ms.saturating_mul(limits::SILENT_HEARTBEATS_MAX);
        let silence = Duration::from_millis(silence);
        let (own, leader) = self.look(|metrics| (metrics.id, metrics.current_leader));
        match leader {
            Some(leader) if leader == own => {
                // Nothing, when it needs nobody else for a majority.
                self.quorum_silent_for().is_none_or(|silent| silent < silence)
            }
            Some(_) => self.heard.borrow().is_some_and(|at| at.elapsed() < silence),
            None => false,
        }
    }
}
