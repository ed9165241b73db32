//! Readers of PostgreSQL and MySQL: one consistent snapshot of a table or query, and the changes of
//! tables after it (ADR 0055, ADR 0071).
//!
//! Both databases deliver values as text, which is parsed into the types of the target table and
//! never rounded. Memory is bounded by one batch, or one source transaction. No error has a
//! password. The crate reads no clock and knows nothing of the log.
//!
//! Start with `source`. `address` parses URLs, `layout` turns rows into batches, and `changes`
//! combines source transactions. `evolution` classifies changes of a definition, and `checksums`
//! compares tables.

#![deny(missing_docs)]

mod address;
mod changes;
mod checksums;
mod description;
mod error;
mod evolution;
mod layout;
mod limits;
mod mysql;
mod password;
mod position;
mod postgres;
mod source;

pub use address::{Address, Dialect};
pub use changes::{Changes, Commit, Event, TableCommit};
pub use checksums::{Checksums, KeyRanges, KeySample};
pub use description::{Column, Description};
pub use error::Error;
pub use evolution::{Evolution, Verdict};
pub use layout::Layout;
pub use position::{Checkpoint, LogOffset, Position};
pub use source::{
    ChangeStream, Followed, Listed, Opened, Selection, Snapshot, Source, StreamRequest, Survey,
};
