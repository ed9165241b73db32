//! Reads text columns as string views where a filter only compares them with constants.
//!
//! The scan then copies no text of a dictionary page, and most comparisons end at the inline
//! prefix. The rows that pass the filter get the table's types again.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::Column;
use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, Filter, LogicalPlan, Projection, cast};

use alluvium_scan::table::views::{compared_column, comparing_views};

use super::text_keys::{remove_used, scan_with_views};

/// Rewrites every filter of an optimized plan that reads one table directly.
pub(crate) fn read_as_views(plan: LogicalPlan) -> PlanResult<LogicalPlan> {
    let rewrite = |plan: LogicalPlan| {
        let LogicalPlan::Filter(filter) = &plan else { return Ok(Transformed::no(plan)) };
        Ok(with_views(filter)?.map_or(Transformed::no(plan), Transformed::yes))
    };
    Ok(plan.transform_up(rewrite)?.data)
}

fn with_views(filter: &Filter) -> PlanResult<Option<LogicalPlan>> {
    let LogicalPlan::TableScan(scan) = filter.input.as_ref() else { return Ok(None) };
    let (mut names, mut others) = (Vec::new(), Vec::new());
    for condition in scan.filters.iter().chain([&filter.predicate]) {
        condition.apply(|expr| {
            others.extend(expr.try_as_col().map(|_| expr));
            let Some(column) = compared_column(expr) else {
                return Ok(TreeNodeRecursion::Continue);
            };
            names.push(column.name());
            Ok(TreeNodeRecursion::Jump)
        })?;
    }
    remove_used(&mut names, others);
    let Some(input) = scan_with_views(scan, &names)? else { return Ok(None) };
    let is_view = |name: &str| {
        let field = input.schema().field_with_unqualified_name(name);
        field.is_ok_and(|field| *field.data_type() == DataType::Utf8View)
    };
    let predicate = comparing_views(filter.predicate.clone(), is_view)?;
    let before = filter.input.schema();
    let restored = before.iter().zip(input.schema().fields()).map(|((table, field), now)| {
        let column = Expr::Column(Column::new(table.cloned(), field.name()));
        match field.data_type() == now.data_type() {
            true => column,
            false => cast(column, DataType::Utf8).alias_qualified(table.cloned(), field.name()),
        }
    });
    let restored = restored.collect();
    let changed = Arc::new(LogicalPlan::Filter(Filter::try_new(predicate, Arc::new(input))?));
    let restored = Projection::try_new_with_schema(restored, changed, Arc::clone(before))?;
    Ok(Some(LogicalPlan::Projection(restored)))
}
