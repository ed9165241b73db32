//! A node's status.
//!
//! It makes no decisions. A status comes from one consistent read of openraft's metrics.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::Instant as _;
use openraft::{RaftMetrics, ServerState};

use alluvium_types::{LogIndex, Term};

use crate::error::Fault;
use crate::limits;
use crate::node::RaftNode;
use crate::type_config::{LogId, TypeConfig};

/// A node's Raft role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It receives entries but does not vote.
    Learner,
    /// It follows a leader.
    Follower,
    /// It requests votes.
    Candidate,
    /// It is the leader.
    Leader,
    /// It is shut down.
    Stopped,
}

/// A node's status.
#[derive(Debug, Clone)]
pub struct Status {
    /// Its node ID.
    pub node: u64,
    /// Its term.
    pub term: Term,
    /// Its role.
    pub role: Role,
    /// The leader, if known.
    pub leader: Option<u64>,
    /// The voters.
    pub voters: Vec<u64>,
    /// The learners.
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

/// The bounds of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogBounds {
    /// The first entry, or `None` if the log is empty.
    pub first: Option<LogIndex>,
    /// The last entry, or `None` if the log is empty.
    pub last: Option<LogIndex>,
    /// The last entry that is known to be committed.
    pub committed: LogIndex,
}

impl Status {
    /// Fills in everything but the fault, which openraft does not know.
    pub(crate) fn new(metrics: &RaftMetrics<TypeConfig>) -> Self {
        let membership = metrics.membership_config.membership();
        Self {
            node: metrics.id,
            term: Term(metrics.current_term),
            role: role_of(metrics.state),
            leader: metrics.current_leader,
            voters: membership.voter_ids().collect(),
            learners: membership.non_write_voter_ids().collect(),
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
    /// Returns whether this node has recently heard from a leader or, as the leader, from a
    /// majority. openraft keeps reporting a dead leader as long as no other can be elected.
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
                // `None` if this node is a majority by itself.
                self.quorum_silent_for().is_none_or(|silent| silent < silence)
            }
            Some(_) => self.heard.borrow().is_some_and(|at| at.elapsed() < silence),
            None => false,
        }
    }
}
