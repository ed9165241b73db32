//! Binds a statement with `alluvium_sql`, and lowers the result to a logical plan (ADR 0066).
//!
//! The plan has no correlated subquery, and no two of its columns share a name.

#![expect(clippy::wildcard_enum_match_arm, reason = "a rule concerns a few kinds of nodes")]

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::catalog::TableProvider;
use datafusion::common::DFSchema;
use datafusion::common::TableReference;
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::{ExplainOption, Expr, LogicalPlan, LogicalPlanBuilder};
use datafusion::sql::sqlparser::ast;
use datafusion::sql::sqlparser::tokenizer::Location;

use alluvium_semantics::error::{Error, invalid, nearest, unsupported};
use alluvium_semantics::mode::SqlMode;
use alluvium_sql::{Columns, Error as BindError, Options, Reading, Rel, SqlType, StarExpansion};
use alluvium_types::Dialect;
pub use catalog::{Origin, SessionCatalog, to_binder, whole_table};
use expressions::{Exprs, Purpose};
use result::ResultColumn;

mod calls;
mod catalog;
mod expressions;
pub mod inlining;
mod operators;
mod relations;
pub mod result;
pub mod shared;
mod signatures;
mod statements;
mod usage;

pub use statements::{explain_option, statement};
pub use usage::columns_read;

/// The plan of a statement, with what the binder has found of it.
pub struct Lowered {
    pub plan: LogicalPlan,
    /// Empty unless the statement is a query.
    pub result: Vec<ResultColumn>,
    /// The columns and parameters of a query that was bound for this plan.
    pub bound: Columns,
    pub referenced: BTreeSet<String>,
    pub stars: Vec<StarExpansion>,
}

impl From<LogicalPlan> for Lowered {
    fn from(plan: LogicalPlan) -> Self {
        let (result, bound, referenced, stars) = Default::default();
        Self { plan, result, bound, referenced, stars }
    }
}

impl Lowered {
    /// Returns the statement that describes its plan.
    pub fn explained(self, option: ExplainOption) -> PlanResult<Self> {
        let plan = LogicalPlanBuilder::from(self.plan).explain_option_format(option)?.build()?;
        Ok(Self { plan, result: Vec::new(), ..self })
    }
}

pub struct TableColumns {
    /// Text columns are marked with their declared types.
    pub schema: SchemaRef,
    pub types: Vec<SqlType>,
}

/// The extension of a session that knows the kinds of tables.
pub struct TableTypes(pub fn(&Arc<dyn TableProvider>) -> PlanResult<TableColumns>);

/// The extension of a session that adapts a table to a reader who stores the columns at some
/// positions: see [`alluvium_sql::Column::is_stored`].
pub struct ForStoring(pub fn(&Provider, Vec<usize>) -> PlanResult<Provider>);

type Provider = Arc<dyn TableProvider>;

pub fn columns_of(
    table: &Arc<dyn TableProvider>,
    state: &SessionState,
) -> PlanResult<TableColumns> {
    if let Some(known) = state.config().get_extension::<TableTypes>() {
        return known.0(table);
    }
    let schema = table.schema();
    let types = schema.fields().iter().map(|it| SqlType::of_field(it)).collect();
    Ok(TableColumns { schema, types })
}

pub fn options(mode: &SqlMode, reading: Reading) -> Options {
    let (zone, rounds_floats) = (mode.zone.clone(), mode.style.extra_float_digits.is_some());
    Options {
        reading,
        dialect: mode.dialect,
        revision: mode.revision,
        zone,
        rounds_floats,
        is_view: false,
        stored_columns: Vec::new(),
    }
}

/// Lowers the query of a statement, or with a [`Reading`] that of a view.
pub fn query(
    query: &ast::Query,
    view: Option<Reading>,
    state: &SessionState,
) -> PlanResult<Lowered> {
    let (is_view, mode) = (view.is_some(), SqlMode::of(state));
    query_with(query, Options { is_view, ..options(&mode, view.unwrap_or_default()) }, state)
}

/// Lowers a query with any options.
pub fn query_with(
    query: &ast::Query,
    options: Options,
    state: &SessionState,
) -> PlanResult<Lowered> {
    let (mut catalog, is_view) = (SessionCatalog::new(state), options.is_view);
    let alluvium_sql::Bound { rel, columns, referenced, stars } =
        alluvium_sql::bind_query(query, &mut catalog, options).map_err(from_binder)?;
    let lowered = catalog.lowered(&rel, &columns, is_view)?;
    Ok(Lowered { bound: columns, referenced, stars, ..lowered })
}

/// Lowers a plan that was bound earlier. Of the tables of its statement, it reads those in `read`.
pub fn bound(
    root: &Rel,
    columns: &Columns,
    (origins, read): (&[Origin], &[usize]),
    state: &SessionState,
) -> PlanResult<Lowered> {
    SessionCatalog::reopened(origins, read, state)?.lowered(root, columns, false)
}

/// Lowers an expression over one row, without subqueries.
pub fn expr(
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
    Exprs { state, mode, schema, columns: &columns, purpose: Purpose::Row }.lower_alone(&expr)
}

pub fn data_type(name: &ast::DataType, dialect: Dialect) -> PlanResult<DataType> {
    let field =
        alluvium_sql::field_of(name, dialect, &catalog::extension_type).map_err(from_binder)?;
    Ok(field.data_type().clone())
}

pub fn from_binder(error: BindError) -> DataFusionError {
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
pub fn is_catalog_scan(name: &TableReference) -> bool {
    name.table().split_once('.').is_some_and(|(schema, _)| schema == "pg_catalog")
}
