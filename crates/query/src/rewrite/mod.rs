//! Rewrites of the syntax tree, applied before DataFusion plans it.
//!
//! They make DataFusion accept PostgreSQL's syntax and name columns as PostgreSQL does.
//! [`statement`] and [`expressions`] list all of them in the order in which they run. Corrections
//! that need types work on the plan, in `semantics`.

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::VisitMut;

use crate::error::Error;
use crate::parse::sql_statement_mut;
use crate::semantics::Literals;

pub(crate) mod array_literals;
pub(crate) mod assignment;
pub(crate) mod built_ins;
pub(crate) mod column_names;
pub(crate) mod duplicate_columns;
pub(crate) mod generate_series;
mod join_using;
mod lateral_unnest;
pub(crate) mod library;
pub(crate) mod numeric_literals;
pub(crate) mod oid_aliases;
pub(crate) mod precedence;
mod recursive_cte;
mod row_constructors;
mod search_arguments;
pub(crate) mod syntax;
mod values;

/// Rewrites a statement. Returns its numeric literals, whose exact values typing needs.
pub(crate) fn statement(statement: &mut Statement) -> Result<Literals, Error> {
    let statement = sql_statement_mut(statement)?;
    generate_series::name_series(statement);
    lateral_unnest::expand(statement);
    search_arguments::remove_vector_casts(statement);
    column_names::name_casts(statement);
    recursive_cte::name_recursions(statement);
    assignment::omit_vector_literals(statement);
    duplicate_columns::rename_duplicates(statement);
    oid_aliases::expand(statement);
    expressions(statement)?;
    // Different expressions may have become the same constant.
    duplicate_columns::rename_duplicates(statement);
    Literals::of(statement)
}

/// Rewrites the expressions of a statement, or a condition on its own.
pub(crate) fn expressions(part: &mut impl VisitMut) -> Result<(), Error> {
    precedence::restore(part);
    built_ins::expand(part);
    assignment::mark_all_rows(part);
    values::expand(part);
    row_constructors::expand(part);
    syntax::expand(part);
    array_literals::expand(part)?;
    library::expand(part)?;
    numeric_literals::widen(part);
    join_using::qualify(part)
}
