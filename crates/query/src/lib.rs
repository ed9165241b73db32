//! Answers SQL at one log index: the only direct user of DataFusion.
//!
//! A query sees what the log says at its index: data files whose bytes are verified as they are read,
//! deltas decoded from the log, minus what tombstones hide. Guarantees: planning reads metadata alone; the
//! answer names its index; a tombstone that cannot be read fails the query, it never shows hidden rows.
//!
//! Does not: write anything but spill files, spawn tasks of its own, open a file or address that a user
//! names, or decide which index is linearizable (the engine does).
//!
//! Reading order: [`engine`], `planner`, `sql` (text to statement), `control` (what a connection says
//! besides), `bind` (values of parameters), `describe` (what a statement
//! takes and gives), `by_key` (questions for one row),
//! `catalog`, `table` (a dataset at an index), `pending` (what a transaction changed), `files`,
//! `deltas`, `tombstones`, `pins` (files in memory), `answers` (those given before),
//! [`predicate`] (keys of a predicate), `change` (statements that change something), `access` (those about users), `system` (tables about the log itself and this node),
//! `semantics` (PostgreSQL's results where DataFusion's differ),
//! `pg_catalog` (the same for programs that expect Postgres), `checked` and `sums` (integers that do not wrap around),
//! `light` (questions that wait for nobody's memory), `lengths` (functions whose results no memory holds), `portions` (operators that count less than they keep),
//! `repeats` and `attempt` (long values that joins copy), `written` (bytes that are written as text).

#![deny(missing_docs)]

mod access;
mod answers;
mod apart;
mod attempt;
mod bind;
mod by_key;
mod cache;
mod catalog;
mod change;
mod checked;
mod control;
mod deep;
mod deltas;
mod describe;
mod error;
mod files;
pub mod fuzz;
mod lengths;
mod light;
mod listed;
mod maintenance;
mod measures;
mod memory;
mod metadata;
mod pending;
mod pg_catalog;
mod pins;
mod planner;
mod portions;
mod predicate;
mod pruning;
mod recover;
mod repeats;
mod request;
mod running;
mod schema_map;
mod semantics;
mod session;
mod sources;
mod sql;
mod stop;
mod stores;
mod stream;
mod sums;
mod system;
mod table;
mod tombstones;
mod view;
mod words;
mod written;

pub mod engine;

#[cfg(test)]
mod lake;

pub use access::{AccessStatement, Password};
pub use bind::{Literal, bind, parameters};
pub use change::{Change, NewRows, NewTable};
pub use control::{
    Control, Copy, CopyFormat, CopyRows, Modes, Setting, Spoken, is_transactional, settings_within,
    statements,
};
pub use describe::Described;
pub use engine::{QueryConfig, QueryEngine};
pub use error::{Error, PredicateFault, SharedError};
pub use measures::{CacheBytes, CacheReads, Seconds, seconds};
pub use pending::{ChangedRows, Pending};
pub use predicate::ResolvedKeys;
pub use request::{CancelToken, Cancelled, QueryRequest};
pub use sources::{BucketSource, JobReport, Sources, SystemSource};
pub use sql::{is_change, list_of};
pub use stream::{QueryStats, QueryStream};
pub use system::{failure_rows, failures_in};
pub use view::spell::NewView;
