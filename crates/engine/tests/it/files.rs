//! The bookkeeping of data files, without a node.

mod leases;
mod local_files;
mod missing;
mod pending_moves;
mod quorum_wait;
mod seal_queue;
mod streaming;
