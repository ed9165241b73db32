//! SQL's results on DataFusion: the kernels, guards and optimizer wrappers for where DataFusion's
//! differ, the vector type, and the errors of a query. It knows no table.
//!
//! It is a layer of `alluvium-query`, and has no API of its own (ADR 0098). The modules are declared
//! from the top down. Each imports only those declared after it, which `cargo xtask tidy` checks.

// PostgreSQL's results where DataFusion's differ.
pub mod corrections;

// The function library, as DataFusion calls it.
pub mod functions;

// The vector type and its functions.
pub mod vector;

// The dialect and the time zone.
pub mod mode;

// The flag by which an expensive function stops.
pub mod cancellation;

// Errors, their messages and their SQLSTATEs.
pub mod error;
