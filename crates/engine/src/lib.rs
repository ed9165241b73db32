//! A replicated lakehouse node, embedded in your program.
//!
//! [`Node::open`] starts a node in a directory. Rows are written through the Raft log and read with
//! SQL. This crate has no client port (see `alluvium-server`) and no file readers (see
//! `alluvium-ingest`). [`Node`] has an example.
//!
//! # Guarantees
//!
//! - When a write returns, it is durable on a quorum and every later query sees it.
//! - After a crash, the node recovers from its own metadata and log.
//! - A query reads at one log index, which its result reports.
//! - An entry is purged from the log only after the files with its rows were read back and attested.
//!
//! # Errors
//!
//! Every call returns [`Error`]. [`Error::kind`] tells the caller what to do, and is what each
//! protocol maps.
//!
//! # Stability
//!
//! `docs/guides/embedding.md` lists the stable types. The other exports serve this workspace's crates.
//!
//! # Layout
//!
//! The modules are declared from the top layer down. Each imports only those declared after it, which
//! `cargo xtask tidy` checks. The simulator compiles this crate with `cfg(simulation)`, from `replica`
//! down and with `health`, against simulated versions of its dependencies.

#![deny(missing_docs)]
#![cfg_attr(
    simulation,
    expect(dead_code, unreachable_pub, reason = "the layers that use these items are left out")
)]

#[cfg(simulation)]
extern crate alluvium_simulated_materialize as alluvium_materialize;
#[cfg(simulation)]
extern crate alluvium_simulated_materialize as alluvium_parquet;
#[cfg(simulation)]
extern crate alluvium_simulated_raft as alluvium_raft;
#[cfg(simulation)]
extern crate alluvium_simulated_rows as alluvium_rows;
#[cfg(simulation)]
extern crate alluvium_simulated_runtime as tokio;
#[cfg(simulation)]
extern crate alluvium_simulated_services as alluvium_metastore;
#[cfg(simulation)]
extern crate alluvium_simulated_services as alluvium_peer;
#[cfg(simulation)]
extern crate alluvium_simulated_services as alluvium_query;
#[cfg(simulation)]
extern crate alluvium_simulated_storage as alluvium_storage;
#[cfg(simulation)]
extern crate plain_object_store as object_store;

#[cfg(not(simulation))]
#[doc(hidden)]
pub mod internals;

#[cfg(not(simulation))]
mod node;

#[cfg(simulation)]
#[path = "../../../tests/simulation/engine/src/monitor.rs"]
pub mod monitor;

pub mod health;

#[cfg(not(simulation))]
pub mod search;

#[cfg(not(simulation))]
pub mod import;

#[cfg(not(simulation))]
pub mod erasure;

#[cfg_attr(simulation, path = "../../../tests/simulation/engine/src/backup.rs")]
pub mod backup;

#[cfg(not(simulation))]
mod sql;

#[cfg(not(simulation))]
mod tables;

#[cfg(not(simulation))]
mod effects;

#[cfg_attr(simulation, path = "../../../tests/simulation/engine/src/integrity.rs")]
mod integrity;

#[cfg(not(simulation))]
mod holders;

#[cfg(not(simulation))]
mod indexes;

#[cfg(not(simulation))]
mod export;

#[cfg(not(simulation))]
mod authentication;

mod replica;

mod maintenance;

mod buckets;

mod cluster;

mod files;

mod log;

mod job_runner;

mod privileges;

mod context;

mod clock;

mod store;

mod config;

mod api;

mod runtime;

mod error;

pub use api::{
    Caller, CompactReport, DEFAULT_BUCKET, DetailedVerifyReport, LogRecord, Member,
    RegisterOptions, Registered, SealReport, SqlOptions, Status, VerifyReport, Written,
};
pub use config::{Config, DeltaLake, PeerConfig, Reinstall};
pub use error::{BackupFault, Error, PlaceFault, SearchFault, StatementFault};
pub use privileges::Identity;
#[cfg(simulation)]
pub use replica::simulation::{Fullness, Held, Setup, SimulatedReplica};
pub use runtime::machine::{Machine, RealMachine, variables};
pub use runtime::startup_progress::Opening;
#[cfg(not(simulation))]
pub use {
    alluvium_materialize::lance::LanceBackend,
    alluvium_peer::Security,
    alluvium_query::Error as QueryError,
    alluvium_query::vector,
    alluvium_query::{
        CHANGE_COLUMN, CHANGE_INDEX_COLUMN, ConsumerCursor, Distribution, FeedCursor,
        InvalidCursor, JobReport, QueryReport, Timings,
    },
    alluvium_query::{
        Class, Control, Copy, CopyColumns, CopyFormat, CopyRows, CopyTable, CursorInfo, Described,
        Discard, Fragment, IndexInfo, Literal, Modes, NewView, Setting, SettingCalls, SqlMode,
        Statement, TextStyle, compose, is_change, sql_type_name, statements,
    },
    alluvium_query::{FileBatches, FileOpener, LocalFile},
    alluvium_rows::cast::{
        ArrayLiteral, DateOrder, Zone, cast, parse_interval, plain_decimal, unpadded, with_zone,
    },
    alluvium_rows::event_stream::{EventStream, Expected},
    alluvium_rows::formatted::canonical_text,
    alluvium_rows::{cast::decode_hex, formatted::format_of as text_format},
    alluvium_state_machine::record::Properties,
    alluvium_storage::patience::with_deadline,
    alluvium_storage::s3::{open as open_s3, with_complete_listings},
    alluvium_storage::{Copies, Failure as BucketFailure, Health as BucketHealth},
    alluvium_types::WrongVersion,
    alluvium_types::{Dialect, TextFormat},
    authentication::oidc::Oidc,
    authentication::scram::{Proved, Scram},
    authentication::secrets::{draw_number, draw_secret, token_of, token_parts},
    authentication::users::{AccessRequest, NewSecret, UserInfo},
    buckets::admin::BucketInfo,
    buckets::blobs::{BlobInfo, BlobRead, BlobWriter},
    config::builder::{ConfigBuilder, ConfigError},
    export::lance::directory::LanceTable,
    integrity::offline::{
        Recovered, recover_directory, verify_directory, verify_directory_detailed,
    },
    log::search::{LogFilter, LogPage},
    node::Node,
    node::inspection::Counters,
    node::lance::Optimized,
    prometheus_client,
    runtime::ollama::Ollama,
    sql::branches::{BranchDiff, MergeConflict, TableDiff},
    sql::change_feed::consumer::{ConsumerChanges, ConsumerFeed, TABLE_COLUMN},
    sql::change_feed::{CURSOR_COLUMN, ChangeFeed, Changes},
    sql::execute::Executed,
    sql::held::Hold,
    sql::intake::Intake,
    sql::stream::QueryStream,
    sql::transaction::frames::Frames,
    sql::transaction::load::AlteringLoader,
    sql::transaction::returning::Returned,
    sql::transaction::{Isolation, Savepoint, Transaction},
    store::data_dir::RUN_DIRECTORY,
    tables::appender::Appender,
    tables::appender::loader::LoadedTable,
    tables::appender::loader::{LoadMode, Loaded, Loader},
    tables::listing::{FileSummary, Relation, TableDetails, TableFilter, TablePage},
    tables::types::{DatasetInfo, TombstoneKeys},
    tables::views::ViewInfo,
};
