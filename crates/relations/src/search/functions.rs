//! The table functions `text_search` and `hybrid_search`: their arguments and their result table.

use std::sync::Arc;

use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::catalog::{Session, TableFunctionArgs, TableFunctionImpl, TableProvider};
use datafusion::common::{ScalarValue, plan_datafusion_err, plan_err};
use datafusion::datasource::TableType;
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown};
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::{LexOrdering, PhysicalExpr, PhysicalSortExpr};
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::sorts::sort::SortExec;

use alluvium_scan::delegate_scan;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::table::search_exec::Plan;
use alluvium_semantics::error::{Error, nearest};
use alluvium_semantics::vector;

use super::hybrid::{self, VectorSide};
use super::text::TextSide;
use super::{Provider, RANKED_ROWS_MAX};
use crate::name_lookup::read_index;
use crate::view_sources::{Source, argument, of_argument, with_columns};

/// The column that a search adds. A higher score is better.
pub(super) const SCORE: &str = "_score";
/// The rows that a hybrid search takes from each ranking by default.
const CANDIDATES: usize = 100;

const TEXT_USAGE: &str = "text_search(table, column, query)";
const HYBRID_USAGE: &str =
    "hybrid_search(table, text_column, query, vector_column, vector [, candidates])";

/// Adds the functions to the session of one query.
pub fn install(state: &mut SessionState, scope: &Arc<QueryScope>) {
    for (name, is_hybrid) in [("text_search", false), ("hybrid_search", true)] {
        state.register_udtf(name, Arc::new(SearchFunction { is_hybrid, scope: Arc::clone(scope) }));
    }
}

#[derive(Debug)]
struct SearchFunction {
    is_hybrid: bool,
    scope: Arc<QueryScope>,
}

impl TableFunctionImpl for SearchFunction {
    fn call_with_args(&self, arguments: TableFunctionArgs<'_, '_>) -> PlanResult<Provider> {
        let (usage, counts) =
            if self.is_hybrid { (HYBRID_USAGE, 5..=6) } else { (TEXT_USAGE, 3..=3) };
        let arguments = arguments.exprs();
        if !counts.contains(&arguments.len()) {
            return plan_err!("wrong number of arguments: expected {usage}");
        }
        let name = |nth: usize| {
            let name = arguments[nth].as_literal().and_then(|value| value.try_as_str().flatten());
            name.ok_or_else(|| {
                plan_datafusion_err!(
                    "argument {} of {usage} must be a name in single quotes",
                    nth + 1
                )
            })
        };
        let (table, columns) = self.table(name(0)?)?;
        let schema = table.schema();
        let text_column = column(&schema, name(1)?, "text", DataType::is_string)?;
        let vector_column =
            self.is_hybrid.then(|| column(&schema, name(3)?, "vector", vector::is_vector));
        if schema.index_of(SCORE).is_ok() {
            return plan_err!(
                "cannot search a table that has a column {SCORE}; rename it in a view"
            );
        }
        let score = Arc::new(Field::new(SCORE, DataType::Float64, false));
        let fields: Vec<_> = schema.fields().iter().cloned().chain([score]).collect();
        let search = Arc::new(SearchTable {
            table,
            scope: Arc::clone(&self.scope),
            schema: Arc::new(Schema::new(fields)),
            text_column,
            vector_column: vector_column.transpose()?,
            arguments: arguments.to_vec(),
            count: None,
        });
        with_columns(search, columns.map(|columns| [columns, vec![SCORE.to_owned()]].concat()))
    }
}

impl SearchFunction {
    /// Returns the table, and the columns that a view sees of it.
    fn table(&self, text: &str) -> Result<(Provider, Option<Vec<String>>), Error> {
        let (argument, scope) = (argument(text, &self.scope)?, &self.scope);
        let at = read_index(&argument.name(), argument.is_quoted(), scope)?;
        let Source { found, columns } = of_argument(&argument, at, scope)?;
        Ok((found.into_provider(at, scope), columns))
    }
}

fn column(
    schema: &Schema,
    name: &str,
    kind: &str,
    has_type: fn(&DataType) -> bool,
) -> PlanResult<usize> {
    let Some((column, field)) = schema.column_with_name(name) else {
        let suggestion = nearest(name, schema.fields().iter().map(|field| field.name().as_str()));
        return Err(Error::ColumnNotFound { name: name.to_owned(), suggestion }.into());
    };
    if has_type(field.data_type()) {
        Ok(column)
    } else {
        plan_err!("column {name:?} is not a {kind} column")
    }
}

/// The matching rows of a table, with their scores.
#[derive(Debug, Clone)]
pub struct SearchTable {
    pub table: Provider,
    scope: Arc<QueryScope>,
    schema: SchemaRef,
    text_column: usize,
    vector_column: Option<usize>,
    /// Not all are constants while a prepared statement is described.
    arguments: Vec<Expr>,
    /// Only the best so many rows are needed, and those that tie with them.
    count: Option<usize>,
}

impl SearchTable {
    pub(super) fn with_count(&self, count: usize) -> Self {
        Self { count: Some(count), ..self.clone() }
    }

    fn constant(&self, nth: usize) -> PlanResult<&ScalarValue> {
        let value = self.arguments[nth].as_literal();
        value.ok_or_else(|| {
            plan_datafusion_err!(
                "argument {} of a search must be a constant or a parameter",
                nth + 1
            )
        })
    }

    fn vector_side(&self, column: usize) -> PlanResult<VectorSide> {
        let vector =
            vector::cast(&self.constant(4)?.to_array()?, self.schema.field(column).data_type())?;
        let candidates = match (self.arguments.len() == 6).then(|| self.constant(5)).transpose()? {
            Some(value) => {
                value.to_string().parse().ok().filter(|it| (1..=RANKED_ROWS_MAX).contains(it))
            }
            None => Some(CANDIDATES),
        };
        let candidates = candidates.ok_or_else(|| {
            plan_datafusion_err!("candidates must be from 1 to {RANKED_ROWS_MAX}")
        })?;
        Ok(VectorSide { column, vector, candidates })
    }
}

impl TableProvider for SearchTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::Temporary
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> PlanResult<Vec<TableProviderFilterPushDown>> {
        let supports =
            |filter: &&Expr| match filter.column_refs().iter().any(|column| column.name == SCORE) {
                true => TableProviderFilterPushDown::Unsupported,
                false => TableProviderFilterPushDown::Exact,
            };
        Ok(filters.iter().map(supports).collect())
    }

    delegate_scan!(SearchTable);
}

impl SearchTable {
    async fn plan_scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> PlanResult<Plan> {
        let score = self.schema.fields().len() - 1;
        let projection = projection.cloned().unwrap_or_else(|| (0..=score).collect());
        let mut read: Vec<usize> = projection
            .iter()
            .copied()
            .chain([self.text_column])
            .chain(self.vector_column)
            .collect();
        read.retain(|column| *column != score);
        read.sort_unstable();
        read.dedup();
        let query = self.constant(2)?.cast_to(&DataType::Utf8)?;
        let query = query.try_as_str().flatten().unwrap_or_default();
        let text =
            TextSide { table: &self.table, scope: &self.scope, column: self.text_column, query };
        let mut plan = match self.vector_column {
            Some(column) => {
                hybrid::plan(&text, &self.vector_side(column)?, state, &read, filters).await?
            }
            None => {
                let count = self.count.or(limit).filter(|count| *count <= RANKED_ROWS_MAX);
                text.plan(state, &read, filters, count).await?
            }
        };
        if let Some(limit) = limit {
            // A LIMIT without ORDER BY takes the best rows.
            plan = best(plan, true, limit);
        }
        let output = |column: &usize| {
            let (name, place) =
                (self.schema.field(*column).name(), read.partition_point(|it| it < column));
            (Arc::new(Column::new(name, place)) as Arc<dyn PhysicalExpr>, name.clone())
        };
        Ok(Arc::new(ProjectionExec::try_new(projection.iter().map(output), plan)?))
    }
}

/// Keeps the first `count` rows in the order of the last column.
pub(super) fn best(plan: Plan, descending: bool, count: usize) -> Plan {
    let schema = plan.schema();
    let last = schema.fields().len() - 1;
    let key = Arc::new(Column::new(schema.field(last).name(), last));
    let order = LexOrdering::from([PhysicalSortExpr::new(
        key,
        SortOptions { descending, nulls_first: false },
    )]);
    Arc::new(SortExec::new(order, plan).with_fetch(Some(count)))
}
