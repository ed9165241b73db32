//! SQL functions with PostgreSQL's results, over Arrow arrays.
//!
//! A function is a declaration in SQL's notation and a kernel that computes one value. [`resolve`]
//! chooses the overload for the types of a call. The resulting [`Function`] converts arguments,
//! handles NULL and limits the size of results, so that no kernel does.
//!
//! The crate knows no query planner (ADR 0065). `tests/differential/functions.py` compares it with
//! PostgreSQL.

#![expect(clippy::wildcard_enum_match_arm, reason = "a function concerns a few of SQL's types")]

mod budget;
mod call;
mod column;
mod error;
mod function;
mod json_path;
mod library;
mod limits;
mod quoting;
mod regexp;
mod resolution;
mod signature;
mod types;
mod value;

pub use error::Error;
pub use function::Function;
pub use library::intervals::IntervalTotal;
pub use quoting::quoted_if_needed;
pub use regexp::{POSTGRESQL_SYNTAX, linear_pattern};
pub use resolution::{Kind, is_declared, kind_of, names, parameters, resolve, result_formats};
pub use types::Type;

#[cfg(test)]
mod tests;
