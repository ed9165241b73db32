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

// DML, DDL, `GRANT` and other changes; prepared statements.
mod statement;

// The statements that run without a plan of their own.
mod keyed;

// From the text of a query to a running plan.
mod plan;

// Queries across nodes.
mod distributed;

// Cardinality estimates and the order of joins.
mod cost;

// The schemas of a query, `pg_catalog` and `information_schema`.
mod catalog;

// The `system` tables.
mod system;

// Nearest neighbors, full-text and hybrid search.
mod search;

// The change feed of a table or view.
mod changes;

// The tables that the query of a view reads.
mod view_sources;

// Names to tables and views, with the privilege check for reads.
mod name_lookup;

// Sequences by their names.
mod sequences;

// Schemas and the search path.
mod schemas;

// Views, row filters and redaction.
mod view;

// Tables by their keys.
mod identity;

// The `WHERE` condition of a `DELETE` or a view.
mod condition;

// Bound queries and expressions as DataFusion's.
mod lower;

// Table scans over Parquet files, indexes and the log.
mod scan;

// The state of one query.
mod scope;

// Admission, tasks, retries, cancellation and the result stream.
mod exec;

// Joins that spill, and their runtime filters.
mod join;

// The operator that moves rows between nodes.
mod exchange;

// The rows of a key, without a scan.
mod key_lookup;

// The object stores that a query may read.
mod stores;

// Tombstones to row positions.
mod tombstones;

// Results, pinned files, Parquet footers and decoded log rows.
mod cache;

// The options of a query, and its cancel token.
mod request;

// A table's metadata at an index, and uncommitted changes.
mod snapshot;

// Rows and hashes of any size, in local files.
mod spill;

// Bounds on what DataFusion allocates outside its memory pool.
mod memory;

// PostgreSQL's results where DataFusion's differ.
mod semantics;

// The function library, as DataFusion calls it.
mod functions;

pub mod vector;

// A statement between the layers.
mod sql;

// The dialect and the time zone.
mod mode;

// What a query has read and returned.
mod cancellation;
mod stats;

// The traits through which a query reads the node.
mod sources;

// Prometheus metrics.
mod metrics;

// Errors, their messages and their SQLSTATEs.
mod error;

pub use alluvium_sql::UNSIZED_NUMERIC;
pub use alluvium_sql::parser::ddl::{AccessStatement, Password};
pub use alluvium_sql::parser::session::{
    Control, Copy, CopyColumns, CopyFormat, CopyRows, CopyTable, Discard, Modes,
};
pub use alluvium_sql::parser::{Class, Fragment, Literal, compose};
pub use alluvium_sql::statement::{Action, ActionKind, EXISTING_TABLE, PROPOSED_TABLE};
pub use catalog::postgres::cursors::CursorInfo;
pub use catalog::postgres::types::sql_type_name;
pub use changes::cursor::FeedCursor;
pub use changes::{CHANGE_COLUMN, CHANGE_INDEX_COLUMN};
pub use distributed::cluster::{
    Cluster, Connection, Request as PeerRequest, Response as PeerResponse,
};
pub use engine::activity::{QueryReport, WriteProgress};
pub use engine::{QueryConfig, QueryEngine};
pub use error::{Error, PredicateFault, SharedError};
pub use exec::statistics::StatementTimer;
pub use exec::stream::QueryStream;
pub use identity::table_reference;
pub use key_lookup::LOOKUP_UNSEALED_ROWS_MAX;
pub use keyed::{KeyUpdate, KeyWrite, LiteralInsert};
pub use metrics::{CacheBytes, CacheReads, Events, Seconds, Timings, seconds};
pub use mode::{Distribution, SqlMode, TextStyle};
pub use plan::formula::Formula;
pub use request::{CancelToken, Cancelled, QueryRequest};
pub use scan::local_files::{FileBatches, FileOpener, LocalFile};
pub use search::description::{IndexInfo, SearchTarget};
pub use snapshot::effects::{Counter, Effects, LockCall};
pub use snapshot::uncommitted::{BoundColumns, IntermediateTable};
pub use snapshot::uncommitted::{ChangedRows, Part, Pending, SessionNames};
pub use sources::{BucketSource, JobReport, Sources, SystemSource};
pub use spill::hash_join::{HashJoin, Pairing};
pub use spill::hashes::Hashes;
pub use spill::spool::Spool;
pub use spill::{Spill, SpillDirectory, threshold};
pub use sql::{Statement, is_change, statements};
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
pub use stats::{LockedRows, QueryStats, Setting, SettingCalls};
pub use system::{failure_rows, failures_in};
