//! openraft's type configuration, in one place, so that the simulator replaces only the runtime.
//!
//! It holds no behavior. An entry's payload is exactly the frame that the WAL stores.

use openraft::impls::leader_id_adv::LeaderId;
use openraft::type_config::alias;

use alluvium_types::Response;

use crate::frame::Frame;

/// The runtime that openraft's own tasks run on.
#[cfg(not(simulation))]
pub type Runtime = openraft::impls::TokioRuntime;
/// The simulator's runtime: see `tests/simulation/raft`.
#[cfg(simulation)]
pub type Runtime = alluvium_simulated_runtime::Runtime;

/// A node's address.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Address {
    /// Host and port of its peer port.
    pub peer: String,
}

openraft::declare_raft_types!(
    /// openraft's type configuration. The response is `None` for entries without a command.
    pub TypeConfig:
        D = Frame,
        R = Option<Response>,
        NodeId = u64,
        Node = Address,
        Term = u64,
        LeaderId = LeaderId<u64, u64>,
        Payload = Frame,
        AsyncRuntime = Runtime,
);

/// The log ID of an entry: term, leader and index.
pub type LogId = alias::LogIdOf<TypeConfig>;
/// A vote, requested or granted.
pub type Vote = alias::VoteOf<TypeConfig>;
/// A log entry in openraft's form.
pub type RaftEntry = alias::EntryOf<TypeConfig>;
/// Voters and learners.
pub type Membership = openraft::Membership<u64, Address>;
/// A membership and the log ID of the entry that set it.
pub(crate) type StoredMembership = alias::StoredMembershipOf<TypeConfig>;
/// openraft's metadata for a snapshot.
pub type SnapshotMeta = alias::SnapshotMetaOf<TypeConfig>;
