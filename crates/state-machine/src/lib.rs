//! The replicated state machine: what each log entry does to the metadata, as a pure function.
//!
//! `apply(view, entry) -> { mutations, effects, response }`. The same entries give the same
//! mutations, digest and responses on every replica and in every run. A rejected command changes
//! only its session. Nothing here is async, reads a clock, generates random numbers, does I/O or
//! computes with floats.
//!
//! The metastore commits the mutations, and the engine carries out the effects. Apply does not
//! decode Arrow data: the proposer has validated it.
//!
//! - The state: `table` (the keyspace), [`record`], `view` (raw reads), [`catalog`] (typed reads).
//! - Applying entries: `apply`, `batch`, `digest`.
//! - Stores: `store` (the contract), `memory` (for tests), `snapshot`, `references`.
//! - Test inputs: [`fuzz`], [`workload`].

#![deny(clippy::float_arithmetic, missing_docs)]

mod apply;
mod batch;
pub mod catalog;
mod digest;
mod error;
pub mod fuzz;
mod memory;
mod on_branch;
mod overlay;
mod planted;
pub mod record;
mod references;
mod snapshot;
mod store;
mod table;
mod view;
pub mod workload;

pub use apply::{EntryRef, Preview, Previewed, apply, payload_hash, predicate_hash};
pub use batch::{BatchApplier, BatchEntry, BatchResult, EntryContent, apply_batch};
pub use digest::StateDigest;
pub use error::{SnapshotError, StoreError};
pub use memory::MemoryStore;
pub use on_branch::OnBranch;
pub use overlay::Overlay;
#[doc(hidden)]
pub use planted::is_lost_on_install;
pub use references::references;
pub use snapshot::{RowSink, SNAPSHOT_VERSION, SnapshotMeta, SnapshotReader, SnapshotWriter};
pub use store::{CommitBatch, MetaStore, Resolved, VersionKey, VersionWrite, resolve};
pub use table::{Key, RowValues, Table};
pub use view::{
    Applied, Effect, FileHint, Mutation, Operation, ScanRange, Version, View, ViewError,
    decode_record, record_at, unreachable_versions,
};
