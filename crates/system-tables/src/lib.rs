//! The schemas of a query, with `system`, `pg_catalog` and `information_schema`.
//!
//! It is a layer of `alluvium-query`, and has no API of its own (ADR 0098). The modules are declared
//! from the top down. Each imports only those declared after it, which `cargo xtask tidy` checks.

// The schemas of a query, `pg_catalog` and `information_schema`.
pub mod catalog;

// The `system` tables.
pub mod system;
