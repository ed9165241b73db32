//! What a name in `FROM` means: a table, a view, a change feed or a search. A view is a query, so
//! bound queries are lowered to DataFusion here too.
//!
//! It is a layer of `alluvium-query`, and has no API of its own (ADR 0098). The modules are declared
//! from the top down. Each imports only those declared after it, which `cargo xtask tidy` checks.

// Nearest neighbors, full-text and hybrid search.
pub mod search;

// Waiting for a materialized view.
pub mod view_waits;

// The heads of streams.
pub mod streams;

// The change feed of a table or view.
pub mod changes;

// The tables that the query of a view reads.
pub mod view_sources;

// Names to tables and views, with the privilege check for reads.
pub mod name_lookup;

// Sequences by their names.
pub mod sequences;

// Schemas and the search path.
pub mod schemas;

// Views, row filters and redaction.
pub mod view;

// Tables by their keys.
pub mod identity;

// The `WHERE` condition of a `DELETE` or a view.
pub mod condition;

// Bound queries and expressions as DataFusion's.
pub mod lower;
