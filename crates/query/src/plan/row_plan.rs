//! The filters and projections of a query of one table, compiled for the rows of key lookups.
//!
//! It comes from the ordinary planner, and holds no file, index or user, so it can be kept.

use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::compute::concat_batches;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::datasource::source_as_provider;
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::{Expr, FetchType, LogicalPlan, SkipType};
use datafusion::physical_expr::{PhysicalExpr, create_physical_expr};
use datafusion::physical_plan::ExecutionPlan as _;
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::filter::batch_filter;
use datafusion::physical_plan::projection::ProjectionExec;

use alluvium_relations::lower::{self, result::restored_schema};
use alluvium_rows::slice_bytes;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::with_schema;
use alluvium_scan::sql::Statement;
use alluvium_scan::table::DatasetTable;
use alluvium_semantics::error::Error;
use alluvium_types::DatasetKey;

use super::cacheability::is_repeatable;
use super::{Planner, optimized};
use crate::exec::error_mapping::from_datafusion;

/// The largest result. No memory pool accounts for it.
const RESULT_BYTES_MAX: u64 = 8 * 1024 * 1024;

enum Step {
    Filter(Arc<dyn PhysicalExpr>),
    Project(Vec<Arc<dyn PhysicalExpr>>, SchemaRef),
}

pub(crate) struct RowPlan {
    /// The columns of the table that it takes.
    pub(crate) columns: Vec<usize>,
    steps: Vec<Step>,
    /// The columns of its result.
    pub(crate) schema: SchemaRef,
    /// Whether it does more than select columns.
    pub(crate) computes: bool,
    /// Whether it omits a sort or a limit, which change nothing about one row.
    needs_one_row: bool,
    pub(crate) constant_bytes: usize,
}

impl Planner {
    /// Returns `None` unless a query computes each row from one of `table`, with immutable functions.
    pub(crate) fn row_plan(
        &self,
        (sql, table): (&Statement, DatasetKey),
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<Option<RowPlan>, Error> {
        let (statement, _) = self.resolve(sql, scope)?;
        let state = self.state(scope, memory_bytes)?;
        let compiled = lower::statement(&statement, &state).and_then(|lowered| {
            if !is_repeatable(&lowered.plan)? {
                return Ok(None);
            }
            let columns = lowered.described(lowered.plan.schema().inner(), scope.mode.dialect);
            let plan = optimized(lowered.plan, scope, &state)?;
            let compiled = RowPlan::of(&plan, table, &state)?;
            Ok(compiled.map(|it| RowPlan { schema: restored_schema(&it.schema, &columns), ..it }))
        });
        compiled.map_err(|error| from_datafusion(error, &scope.stats, memory_bytes))
    }
}

pub(super) fn is_column(expr: &Expr) -> bool {
    if let Expr::Alias(alias) = expr {
        is_column(&alias.expr)
    } else {
        matches!(expr, Expr::Column(_))
    }
}

impl RowPlan {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other operators relate several rows")]
    fn of(node: &LogicalPlan, table: DatasetKey, state: &SessionState) -> PlanResult<Option<Self>> {
        let [input] = node.inputs()[..] else { return Self::of_scan(node, table) };
        let Some(mut plan) = Self::of(input, table, state)? else { return Ok(None) };
        match node {
            LogicalPlan::SubqueryAlias(_) => {}
            LogicalPlan::Filter(filter) => {
                let condition = plan.compile(&filter.predicate, input, state)?;
                plan.steps.push(Step::Filter(condition));
            }
            LogicalPlan::Projection(list) => {
                let values = list.expr.iter().map(|it| plan.compile(it, input, state));
                let values = values.collect::<PlanResult<Vec<_>>>()?;
                let names = list.schema.fields().iter().map(|field| field.name().clone());
                let rows = Arc::new(EmptyExec::new(plan.schema));
                plan.schema =
                    ProjectionExec::try_new(values.iter().cloned().zip(names), rows)?.schema();
                plan.steps.push(Step::Project(values, Arc::clone(&plan.schema)));
            }
            LogicalPlan::Sort(sort)
                if sort.fetch != Some(0) && sort.expr.iter().all(|it| is_column(&it.expr)) =>
            {
                plan.needs_one_row = true
            }
            LogicalPlan::Limit(limit) => match (limit.get_skip_type()?, limit.get_fetch_type()?) {
                (SkipType::Literal(0), FetchType::Literal(None | Some(1..))) => {
                    plan.needs_one_row = true
                }
                _ => return Ok(None),
            },
            _ => return Ok(None),
        }
        Ok(Some(plan))
    }

    /// The filters and the limit of a scan are only hints, so the plan has them again.
    fn of_scan(node: &LogicalPlan, table: DatasetKey) -> PlanResult<Option<Self>> {
        let LogicalPlan::TableScan(scan) = node else { return Ok(None) };
        let provider = source_as_provider(&scan.source)?;
        if provider.downcast_ref::<DatasetTable>().is_none_or(|it| it.dataset().key() != table) {
            return Ok(None);
        }
        let all = provider.schema();
        let columns = scan.projection.clone().unwrap_or_else(|| (0..all.fields().len()).collect());
        Ok(Some(Self {
            schema: Arc::new(all.project(&columns)?),
            // A lookup needs a column.
            columns: if columns.is_empty() { vec![0] } else { columns },
            steps: Vec::new(),
            computes: false,
            needs_one_row: false,
            constant_bytes: 0,
        }))
    }

    fn compile(
        &mut self,
        expr: &Expr,
        input: &LogicalPlan,
        state: &SessionState,
    ) -> PlanResult<Arc<dyn PhysicalExpr>> {
        self.computes |= !is_column(expr);
        expr.apply(|part| {
            self.constant_bytes += part.as_literal().map_or(0, |value| value.size());
            Ok(TreeNodeRecursion::Continue)
        })?;
        create_physical_expr(expr, input.schema(), state.execution_props())
    }

    /// Returns the result for rows in a batch each. After `None`, the query must be planned, which
    /// also reports an error.
    pub(crate) fn run(&self, rows: Vec<RecordBatch>) -> Option<RecordBatch> {
        let (mut results, mut bytes) = (Vec::with_capacity(rows.len()), 0);
        for row in rows {
            let Some(result) = self.result_of(row).ok()? else { continue };
            bytes += slice_bytes(&result);
            if RESULT_BYTES_MAX < bytes || (self.needs_one_row && !results.is_empty()) {
                return None;
            }
            results.push(result);
        }
        if results.len() == 1 { results.pop() } else { concat_batches(&self.schema, &results).ok() }
    }

    fn result_of(&self, mut row: RecordBatch) -> PlanResult<Option<RecordBatch>> {
        for step in &self.steps {
            row = match step {
                Step::Filter(condition) => batch_filter(&row, condition)?,
                Step::Project(values, schema) => {
                    let columns = values.iter().map(|it| it.evaluate(&row)?.into_array(1));
                    let one = RecordBatchOptions::new().with_row_count(Some(1));
                    RecordBatch::try_new_with_options(
                        Arc::clone(schema),
                        columns.collect::<PlanResult<_>>()?,
                        &one,
                    )?
                }
            };
            if row.num_rows() == 0 {
                return Ok(None);
            }
        }
        Ok(Some(with_schema(&self.schema, &row)?))
    }
}
