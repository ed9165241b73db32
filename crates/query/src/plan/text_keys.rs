//! Reads the text keys of a `GROUP BY` as string views.
//!
//! A view of a dictionary page copies no text, and short ones are hashed and compared inline. The
//! rule runs after the optimizer and changes only columns that nothing else reads, so no function or operator sees
//! the type. The aggregate's result has the table's types again.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::Column;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan, Projection, TableScan, cast};

use alluvium_scan::table::DatasetTable;

/// Rewrites every aggregate of an optimized plan that reads one table directly.
pub(crate) fn read_as_views(plan: LogicalPlan) -> PlanResult<LogicalPlan> {
    let rewrite = |plan: LogicalPlan| {
        let LogicalPlan::Aggregate(aggregate) = &plan else { return Ok(Transformed::no(plan)) };
        Ok(with_views(aggregate)?.map_or(Transformed::no(plan), Transformed::yes))
    };
    Ok(plan.transform_up(rewrite)?.data)
}

fn with_views(aggregate: &Aggregate) -> PlanResult<Option<LogicalPlan>> {
    let Aggregate { input, group_expr, aggr_expr, schema, .. } = aggregate;
    if group_expr.iter().any(|key| matches!(key, Expr::GroupingSet(_))) {
        return Ok(None);
    }
    let mut names: Vec<&str> = group_expr.iter().filter_map(name_of).collect();
    remove_used(&mut names, group_expr.iter().filter(|key| name_of(key).is_none()));
    remove_used(&mut names, aggr_expr);
    let Some(input) = reading_views(input, names)? else { return Ok(None) };
    let changed = Aggregate::try_new(Arc::new(input), group_expr.clone(), aggr_expr.clone())?;
    let restored = schema.iter().zip(changed.schema.fields()).map(|((table, field), now)| {
        let column = Expr::Column(Column::new(table.cloned(), field.name()));
        match field.data_type() == now.data_type() {
            true => column,
            false => cast(column, DataType::Utf8).alias_qualified(table.cloned(), field.name()),
        }
    });
    let (restored, changed) = (restored.collect(), Arc::new(LogicalPlan::Aggregate(changed)));
    let restored = Projection::try_new_with_schema(restored, changed, Arc::clone(schema))?;
    Ok(Some(LogicalPlan::Projection(restored)))
}

/// Returns `plan` with those of the columns as views that it only passes on, unless there is none.
#[expect(clippy::wildcard_enum_match_arm, reason = "other nodes may read any column")]
fn reading_views<'a>(
    plan: &'a LogicalPlan,
    mut names: Vec<&'a str>,
) -> PlanResult<Option<LogicalPlan>> {
    let input = match plan {
        LogicalPlan::TableScan(scan) => {
            remove_used(&mut names, &scan.filters);
            return scan_with_views(scan, &names);
        }
        LogicalPlan::SubqueryAlias(alias) => &alias.input,
        LogicalPlan::Filter(filter) => {
            remove_used(&mut names, [&filter.predicate]);
            &filter.input
        }
        LogicalPlan::Projection(Projection { expr, input, schema, .. }) => {
            let (keys, mut others) = (std::mem::take(&mut names), Vec::new());
            for (expr, field) in expr.iter().zip(schema.fields()) {
                let value = if let Expr::Alias(alias) = expr { &alias.expr } else { expr };
                match name_of(value).filter(|_| keys.contains(&field.name().as_str())) {
                    Some(source) => names.push(source),
                    None => others.push(value),
                }
            }
            remove_used(&mut names, others);
            input
        }
        _ => return Ok(None),
    };
    let input = reading_views(input, names)?;
    input.map(|input| plan.with_new_exprs(plan.expressions(), vec![input])).transpose()
}

pub(super) fn scan_with_views(scan: &TableScan, names: &[&str]) -> PlanResult<Option<LogicalPlan>> {
    let Ok(table) = source_as_provider(&scan.source) else { return Ok(None) };
    let table = table.downcast_ref::<DatasetTable>().and_then(|table| table.with_views(names));
    let Some(source) = table.map(|table| provider_as_source(Arc::new(table))) else {
        return Ok(None);
    };
    let TableScan { table_name, projection, filters, fetch, .. } = scan.clone();
    Ok(Some(LogicalPlan::TableScan(TableScan::try_new(
        table_name, source, projection, filters, fetch,
    )?)))
}

fn name_of(expr: &Expr) -> Option<&str> {
    expr.try_as_col().map(Column::name)
}

pub(super) fn remove_used<'a>(names: &mut Vec<&str>, exprs: impl IntoIterator<Item = &'a Expr>) {
    for column in exprs.into_iter().flat_map(Expr::column_refs) {
        names.retain(|name| *name != column.name);
    }
}
