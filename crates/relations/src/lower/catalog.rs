//! The tables, functions and types of a session, as the binder sees them.

use std::sync::Arc;

use datafusion::arrow::datatypes::{FieldRef, Schema, SchemaRef};
use datafusion::catalog::{MemTable, TableFunctionArgs};
use datafusion::common::{DFSchema, ScalarValue, TableReference, internal_err, plan_err};
use datafusion::datasource::empty::EmptyTable;
use datafusion::datasource::source_as_provider;
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::context::SessionState;
use datafusion::functions_table::generate_series::GenerateSeriesTable;
use datafusion::logical_expr::planner::TypePlanner as _;
use datafusion::logical_expr::{LogicalPlan, Volatility};
use datafusion::sql::sqlparser::ast;
use datafusion_pg_catalog::pg_catalog::oid_type_planner::PgOidTypePlanner;
use futures::FutureExt as _;

use alluvium_scan::table::DatasetTable;
use alluvium_semantics::corrections::{date_order, guarded_filter};
use alluvium_semantics::error::nearest;
use alluvium_semantics::mode::SqlMode;
use alluvium_sql::syntax::MAIN;
use alluvium_sql::{
    Argument, Call, Callee, Catalog, Columns, Error, Expr, FunctionKind, Kind, Rel, Signature,
    Table,
};

use super::expressions::{Exprs, Purpose};
use super::relations::Relations;
use super::result::ResultColumn;
use super::{Lowered, Provider};

pub struct SessionCatalog<'a> {
    pub(super) state: &'a SessionState,
    pub(super) mode: SqlMode,
    /// By [`Table::id`].
    pub(super) scans: Vec<Scan>,
    no_columns: DFSchema,
}

/// One use of a table.
pub(super) struct Scan {
    origin: Origin,
    /// No other scan of the query has it. DataFusion compares scans by their names.
    pub(super) name: TableReference,
    pub(super) provider: Provider,
}

/// How a statement names a table, so that another session can open it.
pub struct Origin {
    written: Vec<String>,
    /// The function and the arguments, unless it is a table or a view.
    call: Option<(String, Vec<Expr>)>,
    columns: SchemaRef,
}

impl Origin {
    /// Returns the schema and the name of a table or a view.
    pub fn name(&self) -> Option<(&str, &str)> {
        match &self.written[..] {
            _ if self.call.is_some() => None,
            [.., schema, table] => Some((schema, table)),
            other => Some((MAIN, other.first()?)),
        }
    }
}

/// Returns the table of which a view's query sees only the columns that it had at the definition.
pub fn whole_table(provider: &Provider) -> Option<Provider> {
    let plan = provider.get_logical_plan()?;
    let [LogicalPlan::TableScan(scan)] = plan.inputs()[..] else { return None };
    source_as_provider(&scan.source).ok()
}

pub fn to_binder(error: DataFusionError) -> Error {
    Error::Catalog { source: Box::new(error) }
}

pub(super) fn extension_type(name: &ast::DataType) -> Result<Option<FieldRef>, Error> {
    let vector = alluvium_semantics::vector::types::field_named(name).transpose();
    vector
        .map_or_else(|| PgOidTypePlanner.plan_type_field(name), |it| it.map(Some))
        .map_err(to_binder)
}

pub(super) fn provider(name: &[String], state: &SessionState) -> PlanResult<Provider> {
    let reference = match Vec::from_iter(name.iter().map(String::as_str))[..] {
        [table] => TableReference::bare(table),
        [schema, table] => TableReference::partial(schema, table),
        [database, schema, table] => TableReference::full(database, schema, table),
        _ => return plan_err!("table name {:?} has too many parts", name.join(".")),
    };
    let schema = state.schema_for_ref(reference.clone())?;
    match tokio::task::unconstrained(schema.table(reference.table())).now_or_never().transpose()? {
        Some(Some(table)) => Ok(table),
        Some(None) => plan_err!("table {:?} does not exist", name.join(".")),
        None => internal_err!("the lookup of table {reference} had to wait"),
    }
}

/// Returns whether DataFusion's table function would step beyond the range of `bigint`. A series
/// that is too long to be read to its end does not count: it may be below a `LIMIT`.
fn overflows(series: &[datafusion::logical_expr::Expr]) -> bool {
    let number = |nth: usize| {
        if let ScalarValue::Int64(number) = series.get(nth)?.as_literal()? { *number } else { None }
    };
    let (Some(start), Some(end), step) = (number(0), number(1), number(2).unwrap_or(1)) else {
        return false;
    };
    end.checked_add(step).is_none() && end.abs_diff(start) / step.unsigned_abs() < 1 << 40
}

impl<'a> SessionCatalog<'a> {
    pub fn new(state: &'a SessionState) -> Self {
        Self { state, mode: SqlMode::of(state), scans: Vec::new(), no_columns: DFSchema::empty() }
    }

    /// Returns a catalog with the tables of another, by the same numbers. Only those in `read` are
    /// opened.
    pub(super) fn reopened(
        origins: &[Origin],
        read: &[usize],
        state: &'a SessionState,
    ) -> PlanResult<Self> {
        let mut catalog = Self::new(state);
        for (id, Origin { written, call, columns }) in origins.iter().enumerate() {
            let table = match call {
                _ if !read.contains(&id) => {
                    catalog.add(Vec::new(), Arc::new(EmptyTable::new(Schema::empty().into())))?;
                    continue;
                }
                Some((function, args)) => catalog.call(function, args)?,
                None => Some(catalog.open(written)?),
            };
            if table.is_none_or(|it| it.schema != *columns) {
                let name = written.join(".");
                return plan_err!("the columns of {name} have changed during the statement");
            }
        }
        Ok(catalog)
    }

    pub fn into_origins(self) -> Vec<Origin> {
        self.scans.into_iter().map(|scan| scan.origin).collect()
    }

    pub fn provider(&self, table: usize) -> &Provider {
        &self.scans[table].provider
    }

    pub fn origin(&self, table: usize) -> &Origin {
        &self.scans[table].origin
    }

    /// Returns the number of its tables.
    pub fn tables(&self) -> usize {
        self.scans.len()
    }

    /// Lowers a projection without parameters whose columns are no client's result.
    pub fn plan(&self, root: &Rel, columns: &Columns) -> PlanResult<LogicalPlan> {
        let plan = Relations::new(root, (columns, true), self).lower(root)?;
        date_order::apply_to_plan(plan, self.mode.style.date_order)
    }

    /// Lowers a plan over its tables.
    pub fn lowered(&self, root: &Rel, columns: &Columns, is_view: bool) -> PlanResult<Lowered> {
        let lowered =
            |are_typed| Relations::new(root, (columns, are_typed), self).result(root, is_view);
        // A parameter without a type is text. An expression that takes none reports that once it has
        // the value.
        let plan = lowered(true).or_else(|error| match columns.has_parameters() {
            true => lowered(false),
            false => Err(error),
        })?;
        let plan = date_order::apply_to_plan(plan, self.mode.style.date_order)?;
        let result = root.columns().into_iter().map(|id| &columns[id]).map(|column| {
            Ok(ResultColumn {
                sql_type: column.sql_type.clone(),
                declared_type: column
                    .catalog_type
                    .and_then(|it| it.declared_name())
                    .map(str::to_owned)
                    .or_else(|| {
                        column.sql_type.declared_name().filter(|_| self.mode.is_postgresql())
                    }),
                has_size: column.has_size,
                source: self.source_of(column)?,
            })
        });
        Ok(Lowered { result: result.collect::<PlanResult<_>>()?, ..plan.into() })
    }

    fn source_of(&self, column: &alluvium_sql::Column) -> PlanResult<Option<(i32, i16)>> {
        let Some(source) = column.source else { return Ok(None) };
        let table = self.scans[source.table].provider.downcast_ref::<DatasetTable>();
        Ok(table.map(|it| it.source_of(source.position)).transpose()?.flatten())
    }

    fn open(&mut self, name: &[String]) -> PlanResult<Table> {
        let found = match self.scans.iter().find(|scan| scan.origin.written == name) {
            Some(earlier) => Arc::clone(&earlier.provider),
            None => provider(name, self.state)?,
        };
        self.add(name.to_vec(), found)
    }

    fn exprs<'e>(&'e self, columns: &'e Columns, purpose: Purpose<'e>) -> Exprs<'e> {
        Exprs { state: self.state, mode: &self.mode, schema: &self.no_columns, columns, purpose }
    }

    pub fn add(&mut self, written: Vec<String>, provider: Provider) -> PlanResult<Table> {
        let (id, mut name) = (self.scans.len(), written.join("."));
        if self.scans.iter().any(|other| other.name.table() == name) {
            name = format!("{name}#{id}");
        }
        let whole = whole_table(&provider);
        let stored = whole.as_ref().unwrap_or(&provider).downcast_ref::<DatasetTable>();
        let super::TableColumns { schema, types } = super::columns_of(&provider, self.state)?;
        let hidden = stored.map(DatasetTable::hidden_column).transpose()?.flatten();
        let table = Table {
            id,
            hidden: hidden.and_then(|name| schema.index_of(name).ok()),
            schema,
            types,
            key: stored.map(|it| it.key_columns().to_vec()).unwrap_or_default(),
            is_repeatable: stored.is_some()
                || provider.is::<MemTable>()
                || provider.is::<GenerateSeriesTable>(),
        };
        let origin = Origin { written, call: None, columns: Arc::clone(&table.schema) };
        self.scans.push(Scan { origin, name: TableReference::bare(name), provider });
        Ok(table)
    }

    fn call(&mut self, name: &str, args: &[Expr]) -> PlanResult<Option<Table>> {
        let Some(function) = self.state.table_functions().get(name) else { return Ok(None) };
        let (no_columns, mut values) = (Columns::default(), Vec::new());
        for arg in args {
            let value = self.exprs(&no_columns, Purpose::Row).lower_alone(arg)?;
            values.push(match arg.any(&mut |part| matches!(part.kind, Kind::Parameter(_))) {
                true => value,
                false => guarded_filter(value, DFSchema::empty(), self.state, &self.mode)?,
            });
        }
        if matches!(name, "generate_series" | "range")
            && (values.iter().any(|value| value.as_literal().is_none_or(|it| it.is_null()))
                || overflows(&values))
        {
            return Ok(None);
        }
        let provider = function
            .create_table_provider_with_args(TableFunctionArgs::new(&values, self.state))?;
        let texts = Vec::from_iter(values.iter().map(ToString::to_string));
        let table = self.add(vec![format!("{name}({})", texts.join(", "))], provider)?;
        self.scans[table.id].origin.call = Some((name.to_owned(), args.to_vec()));
        Ok(Some(table))
    }
}

impl Catalog for SessionCatalog<'_> {
    fn table(&mut self, name: &[String]) -> Result<Table, Error> {
        self.open(name).map_err(to_binder)
    }

    fn has_table_function(&self, name: &str) -> bool {
        self.state.table_functions().contains_key(name)
    }

    fn table_function(&mut self, name: &str, args: &[Expr]) -> Result<Option<Table>, Error> {
        self.call(name, args).map_err(to_binder)
    }

    fn function(&self, name: &str) -> Result<FunctionKind, Error> {
        let state = self.state;
        let (scalars, aggregates) = (state.scalar_functions(), state.aggregate_functions());
        Ok(match (scalars.get(name), aggregates.get(name)) {
            (Some(it), _) if it.signature().volatility == Volatility::Volatile => {
                FunctionKind::Volatile
            }
            (Some(_), _) => FunctionKind::Scalar,
            (_, Some(it)) if it.supports_within_group_clause() => FunctionKind::OrderedSet,
            (_, Some(_)) => FunctionKind::Aggregate,
            _ if name == "make_map" => FunctionKind::Scalar,
            _ if state.window_functions().contains_key(name) => FunctionKind::Window,
            _ if state.table_functions().contains_key(name) => {
                let message =
                    format!("{name} is a table function; call it in FROM, with constant arguments");
                return Err(Error::Invalid { message });
            }
            _ => {
                let known =
                    scalars.keys().chain(aggregates.keys()).chain(state.window_functions().keys());
                let mut message = format!("function {name} does not exist");
                message.extend(
                    nearest(name, known.map(String::as_str))
                        .map(|it| format!("; did you mean {it}?")),
                );
                return Err(Error::Invalid { message });
            }
        })
    }

    fn extension_type(&self, name: &ast::DataType) -> Result<Option<FieldRef>, Error> {
        extension_type(name)
    }

    fn callee(&self, function: &str) -> Callee {
        super::signatures::callee(function, self.state)
    }

    fn signature(&self, call: &Call, arguments: Vec<Argument<'_>>) -> Option<Signature> {
        self.exprs(&Columns::default(), Purpose::Row).signature(call, arguments)
    }

    fn name_of(&self, expr: &Expr, columns: &Columns, level: usize) -> Option<String> {
        let named = |are_typed| self.exprs(columns, Purpose::Name { level, are_typed }).lower(expr);
        Some(named(false).or_else(|_| named(true)).ok()?.schema_name().to_string())
    }
}
