//! Readers of PostgreSQL and MySQL: one consistent snapshot of a table or query, and the changes of
//! a table after it (ADR 0055).
//!
//! Both databases deliver values as text, which is parsed into the types of the target table and
//! never rounded. Memory is bounded by one batch, or one source transaction. No error has a
//! password. The crate reads no clock and knows nothing of the log.
//!
//! Start with `source`. `address` parses URLs, `layout` turns rows into batches, and `changes`
//! combines source transactions.

#![deny(missing_docs)]

mod address;
mod changes;
mod description;
mod error;
mod layout;
mod limits;
mod mysql;
mod password;
mod postgres;
mod source;

pub use address::{Address, Dialect};
pub use changes::{Changes, Commit, Event};
pub use description::{Column, Description};
pub use error::Error;
pub use layout::Layout;
pub use source::{ChangeStream, Selection, Snapshot, Source};
