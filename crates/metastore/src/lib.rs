//! The metadata store on RocksDB. No other crate uses RocksDB.
//!
//! Mutations, the applied entry, the membership and the digest are written in one batch, so a crash
//! leaves the state after some entry and records which. A snapshot import replaces everything or
//! nothing. Corruption is returned as an error that names the directory.
//!
//! The store does not interpret records, and the engine decides when it flushes. Everything in it
//! can be rebuilt from a snapshot and the log.
//!
//! Start with `store` (commit, flush, import). It uses `generation` and `database` (one RocksDB
//! instance), `pointer` (which instance is current), `layout` (stored keys), `recent` (a cache),
//! `changes` (change notifications) and `tuning`.

#![deny(missing_docs)]

mod changes;
mod database;
mod file_hints;
mod file_lists;
mod generation;
mod layout;
mod pointer;
mod recent;
mod store;
mod tuning;
mod uploads;

pub use changes::Changed;
pub use store::{OpenOptions, RocksStore};
