//! The parser: from SQL text to one [`Statement`] (ADR 0095).
//!
//! It is the only code that reads tokens. sqlparser has the standard grammar; what that lacks is
//! either a production here, or a token pass that leaves a [marker](crate::markers) in the tree.
//! Nothing here reads the catalog.

mod as_of;
mod backtracking;
mod compose;
mod cursor;
pub mod ddl;
mod dispatch;
mod error;
mod expressions;
mod json_object;
mod keywords;
mod limits;
pub mod markers;
mod normalized;
mod page_ranges;
mod parameters;
mod passwords;
mod script;
pub mod session;
mod shape;
mod sql;
mod standard;
mod statement;
mod substitution;
mod synonyms;
mod template;
#[cfg(test)]
mod tests;
mod tokens;
mod unsupported;
mod writes;

pub use as_of::PointKind;
pub use compose::{Fragment, compose};
pub use error::Error;
pub use parameters::{Literal, PARAMETERS_MAX};
pub use passwords::may_contain_password;
pub use script::split;
pub use shape::{Slot, SlotValue};
pub use sql::{Class, Sql};
pub use standard::{parse_name, parse_predicate, stored_query, table_name};
pub use statement::{Explain, ParsedDrop, ParsedQuery, Statement};
pub use template::{Constant, Template};
pub use unsupported::check as check_clauses;
