//! Binds a statement with `alluvium_sql`, and lowers the result to a logical plan (ADR 0066).
//!
//! The plan has no correlated subquery, and no two of its columns share a name. `semantics` types
//! it next.

#![expect(clippy::wildcard_enum_match_arm, reason = "a rule concerns a few kinds of nodes")]

use crate::mode::SqlMode;
use alluvium_types::Dialect;
use datafusion::common::TableReference;
use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::catalog::TableProvider;
use datafusion::common::DFSchema;
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::sql::sqlparser::ast;
use datafusion::sql::sqlparser::tokenizer::Location;

use alluvium_sql::{Columns, Error as BindError, Options, Reading, Rel, StarExpansion};

use crate::error::{Error, invalid, nearest, unsupported};
pub(crate) use catalog::{Origin, SessionCatalog, to_binder, whole_table};
use expressions::{Exprs, Purpose};
use relations::Relations;

mod calls;
mod catalog;
mod expressions;
pub(crate) mod inlining;
mod literals;
mod operators;
mod relations;
pub(crate) mod result;
mod series;
pub(crate) mod shared;
mod statements;
mod usage;

pub(crate) use statements::{explain_option, statement};

/// The plan of a query, with what a view's definition needs from [`alluvium_sql::Bound`].
pub(crate) struct Lowered {
    pub(crate) plan: LogicalPlan,
    pub(crate) referenced: BTreeSet<String>,
    pub(crate) stars: Vec<StarExpansion>,
    /// For each column.
    pub(crate) declared_types: Vec<Option<&'static str>>,
}

/// The extension of a session that returns the columns of a table, marked with their formats.
pub(crate) struct TableFormats(pub(crate) fn(&Arc<dyn TableProvider>) -> PlanResult<SchemaRef>);

pub(crate) fn marked_columns(
    table: &Arc<dyn TableProvider>,
    state: &SessionState,
) -> PlanResult<SchemaRef> {
    let marks = state.config().get_extension::<TableFormats>();
    marks.map_or_else(|| Ok(table.schema()), |it| it.0(table))
}

pub(crate) fn options(mode: &SqlMode, reading: Reading) -> Options {
    Options { reading, dialect: mode.dialect, has_zone: mode.zone.is_some() }
}

/// Lowers the query of a statement, or with a [`Reading`] that of a view.
pub(crate) fn query(
    query: &ast::Query,
    view: Option<Reading>,
    state: &SessionState,
) -> PlanResult<Lowered> {
    let reading = view.unwrap_or(Reading::AsWritten);
    let mut catalog = SessionCatalog::new(state);
    let bound =
        alluvium_sql::bind_query(query, &mut catalog, options(&SqlMode::of(state), reading))
            .map_err(from_binder)?;
    let plan =
        Relations::new(&bound.rel, &bound.columns, &catalog).result(&bound.rel, view.is_some())?;
    let columns = bound.rel.columns().into_iter();
    let declared_types =
        columns.map(|id| bound.columns[id].catalog_type?.declared_name()).collect();
    Ok(Lowered { plan, referenced: bound.referenced, stars: bound.stars, declared_types })
}

/// Lowers a plan that was bound earlier. Of the tables of its statement, it reads those in `read`.
pub(crate) fn bound(
    root: &Rel,
    columns: &Columns,
    (origins, read): (&[Origin], &[usize]),
    state: &SessionState,
) -> PlanResult<LogicalPlan> {
    SessionCatalog::reopened(origins, read, state)?.lowered(root, columns)
}

/// Lowers an expression over one row, without subqueries.
pub(crate) fn expr(
    expr: &ast::Expr,
    schema: &DFSchema,
    state: &SessionState,
    mode: &SqlMode,
) -> PlanResult<Expr> {
    let bound = alluvium_sql::bind_expr(
        expr,
        schema.as_arrow(),
        &mut SessionCatalog::new(state),
        options(mode, Reading::AsWritten),
    );
    let (expr, columns) = bound.map_err(from_binder)?;
    Exprs { state, schema, columns: &columns, purpose: Purpose::Row }.lower(&expr)
}

pub(crate) fn data_type(name: &ast::DataType, dialect: Dialect) -> PlanResult<DataType> {
    let field =
        alluvium_sql::field_of(name, dialect, &catalog::extension_type).map_err(from_binder)?;
    Ok(field.data_type().clone())
}

pub(crate) fn from_binder(error: BindError) -> DataFusionError {
    let own = match error {
        BindError::Invalid { message } => return DataFusionError::Plan(message),
        BindError::Catalog { source } => {
            return source.downcast().map_or_else(DataFusionError::External, |error| *error);
        }
        BindError::Malformed { message } => invalid(message),
        BindError::Syntax { message, location: Location { line, column } } => {
            Error::Syntax { message: message.to_owned(), line, column }
        }
        BindError::Refused { sqlstate, message } => Error::refused(sqlstate, message),
        BindError::Unsupported { what } => unsupported(what),
        BindError::NotAQuery { statement } => Error::NotAQuery { statement: statement.to_owned() },
        BindError::TooLarge { what, value, limit } => Error::TooComplex { what, value, limit },
        BindError::UnknownColumn { qualifier, name, visible } => {
            let under = |table: &str| {
                if table.is_empty() { name.clone() } else { format!("{table}.{name}") }
            };
            let (name, suggestion) = match visible.iter().find(|(_, other)| *other == name) {
                Some((table, _)) => (under(&qualifier), Some(under(table))),
                None => (name.clone(), nearest(&name, visible.iter().map(|it| it.1.as_str()))),
            };
            Error::ColumnNotFound { name, suggestion }
        }
    };
    own.into()
}

/// Returns whether a scan of a plan, by its name, is of a catalog table.
pub(crate) fn is_catalog_scan(name: &TableReference) -> bool {
    name.table().split_once('.').is_some_and(|(schema, _)| schema == "pg_catalog")
}
