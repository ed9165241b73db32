//! The path into and out of the Raft log: proposing, routing to the leader, backpressure and
//! reading.

pub(crate) mod backpressure;
mod branch;
mod dependents;
pub(crate) mod description;
mod fence;
pub(crate) mod format;
pub(crate) mod lost_entries;
pub(crate) mod priority;
pub(crate) mod proposer;
pub(crate) mod reader;
pub(crate) mod replay;
pub(crate) mod routing;
pub(crate) mod search;
mod sessions;
pub(crate) mod targets;
