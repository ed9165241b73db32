//! SQL on DataFusion: plans and runs a statement at one log index.
//!
//! A query reads data files, whose bytes are verified as they are read, and unsealed rows from the
//! log, minus the rows that tombstones hide. Planning reads only metadata and the rows of keys. The crate writes nothing
//! but spill files, and opens no file or address that a user names. A statement that changes
//! something becomes a [`Change`], which `alluvium-engine` proposes. That crate also chooses the
//! index.
//!
//! The modules are declared from the top layer down. Each imports only those declared after it, which
//! `cargo xtask tidy` checks.

#![deny(missing_docs)]

#[doc(hidden)]
pub mod internals;

pub mod engine;

pub mod fuzz;

// The plans that are kept for small statements.
mod kept;

// DML, DDL, `GRANT` and other changes; prepared statements.
mod statement;

// The refresh of a materialized view.
mod refresh;

// `INSERT` of constants, which needs no plan.
mod literal_insert;

// From the text of a query to a running plan.
mod plan;

// Queries across nodes.
mod distributed;

// Cardinality estimates and the order of joins.
mod cost;

// Admission, tasks, retries, cancellation and the result stream.
mod exec;

// Joins that spill, and their runtime filters.
mod join;

pub use alluvium_relations::changes::consumer::{ConsumerCursor, InvalidCursor};
pub use alluvium_relations::changes::cursor::{CursorFault, FeedCursor, FeedIdentity};
pub use alluvium_relations::changes::{CHANGE_COLUMN, CHANGE_INDEX_COLUMN};
pub use alluvium_relations::identity::table_reference;
pub use alluvium_relations::search::description::{IndexInfo, SearchTarget};
pub use alluvium_scan::activity::statistics::StatementTimer;
pub use alluvium_scan::key_lookup::LOOKUP_UNSEALED_ROWS_MAX;
pub use alluvium_scan::metrics::{CacheBytes, CacheReads, Events, Seconds, Timings, seconds};
pub use alluvium_scan::request::{CancelToken, Cancelled, QueryRequest};
pub use alluvium_scan::snapshot::effects::{Counter, Effects, LockCall, ViewWaits};
pub use alluvium_scan::snapshot::uncommitted::{BoundColumns, IntermediateTable};
pub use alluvium_scan::snapshot::uncommitted::{ChangedRows, Part, Pending, SessionNames};
pub use alluvium_scan::sources::{BucketSource, JobReport, Sources, SystemSource};
pub use alluvium_scan::spill::hash_join::{HashJoin, Pairing};
pub use alluvium_scan::spill::hashes::Hashes;
pub use alluvium_scan::spill::spool::Spool;
pub use alluvium_scan::spill::{Spill, SpillDirectory, threshold};
pub use alluvium_scan::sql::{Statement, is_change, statements};
pub use alluvium_scan::stats::{LockedRows, QueryStats, Setting, SettingCalls};
pub use alluvium_scan::table::local_files::{FileBatches, FileOpener, LocalFile};
pub use alluvium_semantics::error::{Error, PredicateFault, SharedError};
pub use alluvium_semantics::mode::{Distribution, SqlMode, TextStyle};
pub use alluvium_semantics::vector;
pub use alluvium_sql::UNSIZED_NUMERIC;
pub use alluvium_sql::parser::ddl::StreamSettings;
pub use alluvium_sql::parser::ddl::{AccessStatement, Password};
pub use alluvium_sql::parser::session::{
    Control, Copy, CopyColumns, CopyFormat, CopyRows, CopyTable, Discard, Modes,
};
pub use alluvium_sql::parser::{Class, Fragment, Literal, compose};
pub use alluvium_sql::statement::{Action, ActionKind, EXISTING_TABLE, PROPOSED_TABLE};
pub use alluvium_system_tables::catalog::postgres::cursors::CursorInfo;
pub use alluvium_system_tables::catalog::postgres::types::sql_type_name;
pub use alluvium_system_tables::system::{failure_rows, failures_in};
pub use distributed::cluster::{
    Cluster, Connection, Request as PeerRequest, Response as PeerResponse,
};
pub use engine::activity::{QueryReport, WriteProgress};
pub use engine::feed::{FeedRange, FeedSelection};
pub use engine::{QueryConfig, QueryEngine};
pub use exec::stream::QueryStream;
pub use literal_insert::LiteralInsert;
pub use plan::formula::Formula;
pub use refresh::{RefreshQuery, RefreshReport};
pub use statement::checks::{CHECKED_TABLE, violations, violations_with};
pub use statement::clones::{CatalogStatement, NewClone};
pub use statement::create_table::{bound_columns, storable};
pub use statement::ddl::{Ddl, DdlAction, NewSequence, Reshaping, TableDefinition};
pub use statement::defaults::Defaults;
pub use statement::delete_keys::ResolvedKeys;
pub use statement::describe::Described;
pub use statement::history::{HistoryStatement, Restore};
pub use statement::index::tuning::{EVALUATION_COLUMNS, evaluated_key};
pub use statement::index::{IndexStatement, Missed};
pub use statement::scans::Scan;
pub use statement::view_sql::NewView;
pub use statement::writes::{Modification, NewRows, Returning, Step, Work};
pub use statement::{Change, NewTable};
