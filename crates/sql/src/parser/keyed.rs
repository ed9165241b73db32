//! The statements that run without a syntax tree or a plan: a query or an `UPDATE` of one key, and an
//! `INSERT` of literals (ADR 0052). A general parse would cost as much as running them.
//!
//! These productions report no errors. Whatever they do not recognize, or the standard grammar might
//! read differently, is `None` and left to that.

mod cells;
mod filter;
mod shape;
mod writes;

pub use cells::Cell;
pub use filter::{KeyFilter, Name, NamedKey};
pub use shape::{Conditions, Omitted};
pub use writes::{Assigned, Conflict, InsertOfLiterals, UpdateOfKey};
