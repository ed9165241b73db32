//! A table at one log index: data files, unsealed rows, tombstones, key indexes and their caches,
//! with the state and the memory that the scans of a query share.
//!
//! It is a layer of `alluvium-query`, and has no API of its own (ADR 0098). The modules are declared
//! from the top down. Each imports only those declared after it, which `cargo xtask tidy` checks.

// Table scans over Parquet files, indexes and the log.
pub mod table;

// The state of one query.
pub mod scope;

// The OIDs of tables.
pub mod oids;

// The running statements, and the statistics of finished ones.
pub mod activity;

// The operator that moves rows between nodes.
pub mod exchange;

// The ordered index: the rows of a range of keys, without a scan.
pub mod key_lookup;

// The object stores that a query may read.
pub mod stores;

// Tombstones to row positions.
pub mod tombstones;

// Results, pinned files, Parquet footers and decoded log rows.
pub mod cache;

// The options of a query, and its cancel token.
pub mod request;

// A table's metadata at an index, and uncommitted changes.
pub mod snapshot;

// Rows and hashes of any size, in local files.
pub mod spill;

// Bounds on what DataFusion allocates outside its memory pool.
pub mod memory;

// A statement between the layers.
pub mod sql;

// What a query has read and returned.
pub mod stats;

// The traits through which a query reads the node.
pub mod sources;

// Prometheus metrics.
pub mod metrics;
