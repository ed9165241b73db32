//! A segmented write-ahead log: many streams, one sequence of records, and group commit.
//!
//! After any crash or power loss, acknowledged records are intact, or opening reports the
//! corruption and changes nothing. A torn write is truncated and reported. Every read is verified.
//! A full disk rejects appends and does no harm. A failed fsync is final.
//!
//! The log knows nothing of Raft, rows or time. It does not retry or repair; [`inspect`] reports
//! which records to fetch from a peer. The bytes of a purged entry stay in a spare segment until
//! that is overwritten.
//!
//! ```text
//! let storage = Arc::new(FsStorage::open(&dir)?);
//! let (wal, recovery) = Wal::open(storage, Options::new(owner))?;
//! let (handle, service) = WalService::start(wal)?;
//! let entry = Operation::Append { stream, index: 1, tag, payload };
//! handle.append(vec![entry], Box::new(|result| { /* durable, or failed for good */ })).await?;
//! let records = handle.read(stream, 1..2)?; // readable at once, durable or not
//! service.shutdown()?;
//! ```
//!
//! - Formats (`docs/internals/formats/wal.md`): [`record`], [`segment`], [`watermark`], [`twin`].
//! - The disk, real and simulated: [`storage`], [`sim`].
//! - Writing: `shared` (accepts appends), `bases` (per-stream rules), `batch`, `writer`, `spares`.
//! - Reading: `index`, `reader`.
//! - Interfaces: `core` (single-threaded), `service` and `handle` (concurrent).
//! - Opening and checking: `recovery`, [`inspect`], `model` (the model test), [`fuzz`].
//!
//! On [`Error::is_corruption`], fetch from a peer. On [`Error::Poisoned`], stop the process. On
//! [`Error::Full`] and [`Error::Busy`], retry later. Other errors are the caller's, and nothing was
//! accepted.
#![forbid(unsafe_code)]
#![deny(missing_docs)]
#![cfg_attr(not(test), deny(clippy::indexing_slicing, clippy::arithmetic_side_effects))]

mod bases;
mod batch;
mod core;
mod error;
mod fields;
mod fresh_start;
pub mod fuzz;
mod handle;
mod ids;
mod index;
pub mod inspect;
pub mod limits;
#[cfg(test)]
mod model;
mod number;
mod operation;
mod planted;
mod reader;
pub mod record;
mod recovery;
pub mod segment;
mod service;
mod shared;
pub mod sim;
mod spares;
pub mod storage;
pub mod twin;
pub mod watermark;
mod writer;

pub use crate::core::Wal;
pub use crate::error::{Error, IoOperation, Reason};
pub use crate::fresh_start::FreshStart;
pub use crate::handle::WalHandle;
pub use crate::ids::{Lsn, Owner, Position, SegmentSeq, StreamId};
pub use crate::operation::{Durable, Operation, Options, Record, StreamState};
pub use crate::reader::Reader;
pub use crate::recovery::{Notice, Recovery};
pub use crate::segment::SEGMENT_PREFIX;
pub use crate::service::{SteppedService, WalService, Written};
pub use crate::shared::Callback;
pub use crate::storage::fs::FsStorage;
pub use crate::storage::{Access, Storage, StorageFile};

#[cfg(test)]
pub(crate) use crate::model::records as model_records;
