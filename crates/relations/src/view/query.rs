//! A view over any query, as a table of the plan that reads it.
//!
//! For a user who may read everything, its plan becomes part of the outer one. For anyone else it
//! is planned apart, so that their expressions are never evaluated on rows that it hides. So is
//! a view that is evaluated in another time zone than the outer plan.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::Column;
use datafusion::common::tree_node::Transformed;
use datafusion::datasource::{TableType, source_as_provider};
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::expr_rewriter::unnormalize_col;
use datafusion::logical_expr::{
    Expr, LogicalPlan, LogicalPlanBuilder, TableProviderFilterPushDown,
};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::sql::sqlparser::ast;

use alluvium_scan::delegate_scan;
use alluvium_semantics::corrections::fix_instants;
use alluvium_semantics::mode::SqlMode;
use alluvium_sql::{Options, Reading, SqlType};
use alluvium_types::DatasetName;

use super::leakproof;
use super::redaction::{Redactor, Shown, ViewExec};
use super::settings::in_mode;
use crate::lower::{self, Lowered};

/// A view and its typed plan.
#[derive(Debug, Clone)]
pub struct QueryViewTable {
    pub name: DatasetName,
    pub plan: LogicalPlan,
    pub definition: Arc<Definition>,
    /// For each column, as the binder has it.
    pub types: Vec<SqlType>,
    pub declared_types: BTreeMap<String, String>,
    /// The mode of its plan.
    pub mode: SqlMode,
    /// Whether its plan may become part of the outer one.
    pub is_open: bool,
}

/// What the plan of a view is made from.
#[derive(Debug)]
pub struct Definition {
    pub query: ast::Query,
    pub reading: Reading,
    pub state: SessionState,
}

impl Definition {
    /// Plans its query, for a reader that stores the columns at some positions.
    pub fn lower(&self, stored_columns: Vec<usize>) -> PlanResult<Lowered> {
        let mode = SqlMode::of(&self.state);
        let options =
            Options { is_view: true, stored_columns, ..lower::options(&mode, self.reading) };
        let lowered = lower::query_with(&self.query, options, &self.state)?;
        let plan = fix_instants(lowered.plan, &mode, self.reading == Reading::AsWritten)?;
        Ok(Lowered { plan, ..lowered })
    }
}

/// Returns the plan of a view with the plans of its open sources, and the names of its columns.
pub fn with_names<'a>(
    plan: LogicalPlan,
    names: impl Iterator<Item = &'a String>,
) -> PlanResult<LogicalPlan> {
    let named = plan.schema().columns().into_iter().zip(names);
    let named = Vec::from_iter(named.map(|(own, name)| Expr::Column(own).alias(name)));
    LogicalPlanBuilder::from(inline(plan)?).project(named)?.build()
}

/// Replaces the scans of open views by their plans.
pub fn inline(plan: LogicalPlan) -> PlanResult<LogicalPlan> {
    let inlined = plan.transform_up_with_subqueries(|node| {
        let LogicalPlan::TableScan(scan) = &node else { return Ok(Transformed::no(node)) };
        let Ok(provider) = source_as_provider(&scan.source) else {
            return Ok(Transformed::no(node));
        };
        match provider.downcast_ref::<QueryViewTable>().filter(|view| view.is_open) {
            Some(view) => {
                let aliased =
                    LogicalPlanBuilder::from(view.plan.clone()).alias(scan.table_name.clone());
                Ok(Transformed::yes(aliased?.build()?))
            }
            None => Ok(Transformed::no(node)),
        }
    });
    Ok(inlined?.data)
}

impl TableProvider for QueryViewTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(self.plan.schema().inner())
    }

    fn table_type(&self) -> TableType {
        TableType::View
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> PlanResult<Vec<TableProviderFilterPushDown>> {
        let supports = |filter: &&Expr| match leakproof(filter, &Some) {
            Some(_) => TableProviderFilterPushDown::Inexact,
            None => TableProviderFilterPushDown::Unsupported,
        };
        Ok(filters.iter().map(supports).collect())
    }

    delegate_scan!(QueryViewTable);
}

impl QueryViewTable {
    /// Returns its plan for a scan, with the filters that may be evaluated within it.
    pub fn narrowed(
        &self,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
    ) -> PlanResult<LogicalPlan> {
        let schema = self.schema();
        let wanted = projection.cloned().unwrap_or_else(|| (0..schema.fields().len()).collect());
        let mut plan = LogicalPlanBuilder::from(self.plan.clone());
        for filter in filters {
            plan = plan.filter(unnormalize_col(filter.clone()))?;
        }
        let column = |place: &usize| Expr::Column(Column::from_name(schema.field(*place).name()));
        plan.project(wanted.iter().map(column))?.build()
    }

    async fn plan_scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        _limit: Option<usize>,
    ) -> PlanResult<Arc<dyn ExecutionPlan>> {
        let state = state.as_any().downcast_ref::<SessionState>();
        let state = state.expect("queries are planned by DataFusion's own session");
        let state = in_mode(state, &self.mode);
        let state: &SessionState = &state;
        let plan = lower::inlining::optimize(self.narrowed(projection, filters)?, state)?;
        let input = state.query_planner().create_physical_plan(&plan, state).await?;
        let schema = match projection {
            Some(wanted) => Arc::new(self.schema().project(wanted)?),
            None => self.schema(),
        };
        let shown = (0..schema.fields().len()).map(|source| Shown { source, redaction: None });
        let redactor = Redactor { hash_key: [0; 32], shown: shown.collect(), schema };
        Ok(Arc::new(ViewExec::new(self.name.clone(), input, redactor)))
    }
}
