//! Raft consensus: openraft on Alluvium's write-ahead log and state machine.
//!
//! A proposal that returns a response is synced on a quorum and applied exactly once. A restart
//! resumes from what is on disk, or fails. A disk fault stops the node and is reported with its
//! cause. The caller opens the log and the metadata store, and supplies the network.
//!
//! - Types and encodings: `type_config`, `frame`, `encoding`.
//! - Storage: `log_store` (the log), `applier` and `snapshots` (the state), `recovery` (startup
//!   checks).
//! - The engine's interface: `node`, `log_access`, `members`, `outcome`, `shutdown`.
//! - Other nodes: `network` (outgoing), `peers` (incoming), `fast_failover`, `quiet_periods`.
//! - Failures: `corruption`, `repair`, `disk_full_retry`, `quarantine`, `force_new_cluster`.
//! - Tools: `offline` (reads the log of a stopped node), [`fuzz`].

#![forbid(unsafe_code)]
#![deny(missing_docs)]

mod applier;
mod checkpoints;
mod config;
mod corruption;
mod disk_full_retry;
mod durable_index;
mod encoding;
mod error;
mod fast_failover;
mod force_new_cluster;
mod frame;
pub mod fuzz;
mod health;
pub mod limits;
mod log_access;
mod log_store;
mod long_apply;
mod members;
mod network;
mod node;
mod offline;
mod outcome;
mod peers;
mod quarantine;
mod quiet_periods;
mod recovery;
mod reinstall;
mod repair;
mod shutdown;
mod single_voter;
mod snapshots;
mod status;
#[cfg(test)]
mod support;
mod thread;
mod traced;
mod type_config;

pub use applier::{AppliedState, EffectSender};
pub use checkpoints::Divergence;
pub use config::{RaftConfig, Timings};
pub use error::{
    EntryFault, Error, Fault, LeaderHint, MembershipFault, MessageFault, SnapshotFault,
};
pub use force_new_cluster::{Refounded, refound};
pub use frame::Frame;
pub use members::Progress;
pub use network::{NoPeers, PeerNetwork};
pub use node::{Leadership, RaftNode};
pub use offline::{OfflineLog, restore};
pub use peers::{ReceivedSnapshot, check_append, encode_membership_of};
pub use reinstall::{members_of, replace_snapshots};
pub use repair::{
    DamagedLog, DirectoryPlaces, Gap, Irreparable, LogPlaces, Remains, Remnant, Repair,
    RepairPeers, RepairStep, Repaired, Standing, Told, Unanswered, WayOut,
};
pub use snapshots::{CheckedSnapshot, SnapshotFile, check_snapshots};
pub use status::{LogBounds, Role, Status};
pub use type_config::{
    Address, LogId, Membership, RaftEntry, Runtime, SnapshotMeta, TypeConfig, Vote,
};
