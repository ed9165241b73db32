//! Whole clusters in one process and one thread, from one seed.
//!
//! The log, consensus and the state machine are the product's own; the disk, the network, the clocks and the order in which
//! tasks run are simulated, and fail as the seed says. Every run has three parts: the cluster is made, it works under
//! faults, and then all faults end: it must come together again, serve, and have lost nothing.
//!
//! Some runs have data files, too: the product's jobs make, rewrite and delete them in simulated buckets.
//! Those with a [`Lasting`] fault must also serve before it ends.
//!
//! **Does not** simulate the metadata store's disk, but that it may be full: [`MemoryStore`](alluvium_state_machine::MemoryStore)
//! forgets what it had not flushed. Snapshots are real files, which a crash leaves as they are.
//!
//! Reading order: `plan` (what a seed decides), `cluster` (the run), `alluvium_simulated_network` (what is between nodes),
//! `invariants` (what must hold), `sweep` (many seeds), `proof` (whether they would notice).

#![forbid(unsafe_code)]
#![deny(missing_docs)]

extern crate alluvium_simulated_storage as alluvium_storage;
extern crate plain_object_store as object_store;

mod cluster;
mod invariants;
mod lasting;
mod less;
mod objects;
mod plan;
#[cfg(any(feature = "planted", debug_assertions))]
pub mod proof;
mod sweep;
mod trace;

pub use invariants::Violation;
pub use lasting::Lasting;
pub use less::Less;
pub use plan::{Mischief, Network, Plan};
pub use sweep::{Outcome, Sweep, run, search, shrink, sweep};
pub use trace::Counts;
