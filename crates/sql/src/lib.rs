//! The SQL front end: from text to relational operators without names or correlation.
//!
//! The [`parser`] makes a syntax tree of any statement, and [`syntax`] folds its names.
//! [`bind_query`] resolves every name to a [`ColumnId`] by PostgreSQL's scope rules, and turns each
//! correlated subquery into joins. [`bind_write`] does the same for a statement that changes rows.
//! Both give each column and parameter a [`SqlType`], and refuse a clause that they do not implement.
//! The crate knows no query engine: tables, and the engine's own functions, come from a [`Catalog`]
//! (ADR 0066).
//!
//! Identifiers must already be folded, and are compared exactly. Binding recurses as deep as the
//! statement nests.

#![expect(clippy::wildcard_enum_match_arm, reason = "a rule concerns a few kinds of nodes")]

mod bind;
mod catalog;
mod columns;
mod decimal;
mod decorrelate;
mod error;
mod expr;
mod internal;
pub mod markers;
pub mod parser;
mod rel;
pub mod slots;
mod sql_type;
pub mod statement;
pub mod syntax;
#[cfg(test)]
mod tests;
mod types;
mod typing;
mod volatile;

pub use bind::text_search::DECLARED_TYPE;
pub use bind::writes::{ASSIGN, WriteOptions, bind_write, column_named, write_in};
pub use bind::{
    Bound, CatalogType, IN_DIALECT, Options, Reading, StarExpansion, bind_expr, bind_query,
    is_binary_collation, is_set_function, postgres_name,
};
pub use catalog::{
    Argument, Callee, Catalog, Definition, FunctionKind, Intermediate, Signature, Table,
    WriteCatalog,
};
pub use columns::{Column, ColumnId, ColumnSet, ColumnSource, Columns};
pub use decimal::Decimal;
pub use error::Error;
pub use expr::{
    Call, Evaluator, Exclusion, Expr, Kind, Literal, Order, SortKey, SubqueryKind, Unary,
};
pub use internal::{Internal, Rounding, Underflow, Use};
pub use rel::{Aggregate, Computed, JoinKind, Op, Rel, Sharing, pass_on};
pub use sql_type::{SqlType, any_vector, is_vector};
pub use types::{NUMERIC_SCALE, UNROUNDED, UNSIZED_NUMERIC, declared_type, field_of, format_named};
pub use typing::{
    has_other_text, local_zone, operator_function, positional, with_floats_as_text, zone_named_by,
};
