//! The calls that have an effect, such as `nextval`. They are kept in a subquery whose column is not
//! used, and `EXPLAIN` makes none.

use std::sync::Arc;

use datafusion::arrow::array::BooleanArray;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Explain, Expr, Filter, LogicalPlan, Values, lit};

use alluvium_semantics::functions::Plain;
use alluvium_system_tables::catalog::postgres::has_effect;

/// Puts a filter that reads each such column above its subquery, and above the `LIMIT` of that.
pub(super) fn keep_effects(plan: LogicalPlan) -> PlanResult<LogicalPlan> {
    let keep = |input: LogicalPlan| {
        let columns = effects_of(&input)?;
        if columns.is_empty() {
            return Ok(Transformed::no(input));
        }
        let always = Plain::new(("evaluated", 1..=usize::MAX), DataType::Boolean, |_, rows| {
            Ok(Arc::new(BooleanArray::from(vec![true; rows])))
        });
        let filter = Filter::try_new(always.volatile().call(columns), Arc::new(input))?;
        Ok(Transformed::yes(LogicalPlan::Filter(filter)))
    };
    let kept = plan.transform_up(|node| match matches!(node, LogicalPlan::Limit(_)) {
        true => Ok(Transformed::no(node)),
        false => node.map_children(keep),
    });
    Ok(kept?.data)
}

/// Replaces the volatile values of the `VALUES` lists in an `EXPLAIN`, which planning would compute.
pub(super) fn none_in_explain(mut plan: LogicalPlan) -> PlanResult<LogicalPlan> {
    let LogicalPlan::Explain(Explain { plan: explained, .. }) = &mut plan else { return Ok(plan) };
    let replaced = LogicalPlan::clone(explained).transform_up_with_subqueries(|mut node| {
        let LogicalPlan::Values(Values { schema, values }) = &mut node else {
            return Ok(Transformed::no(node));
        };
        let cells = values.iter_mut().flat_map(|row| row.iter_mut().zip(schema.fields()));
        for (cell, column) in cells.filter(|it| it.0.is_volatile()) {
            *cell = lit(ScalarValue::try_from(column.data_type())?).alias(cell.to_string());
        }
        Ok(Transformed::yes(node))
    });
    *explained = Arc::new(replaced?.data);
    Ok(plan)
}

/// Returns whether a plan has effects that follow the order of a window. They need one partition.
pub(super) fn are_ordered(plan: &LogicalPlan) -> PlanResult<bool> {
    let has_window = plan.exists(|node| Ok(matches!(node, LogicalPlan::Window(_))))?;
    Ok(has_window && plan.exists(|node| Ok(!effects_of(node)?.is_empty()))?)
}

fn effects_of(plan: &LogicalPlan) -> PlanResult<Vec<Expr>> {
    if let LogicalPlan::Limit(limit) = plan {
        return effects_of(&limit.input);
    }
    let LogicalPlan::Projection(projection) = plan else { return Ok(Vec::new()) };
    let mut columns = Vec::new();
    for (value, column) in projection.expr.iter().zip(projection.schema.iter()) {
        if value
            .exists(|it| Ok(matches!(it, Expr::ScalarFunction(call) if has_effect(call.name()))))?
        {
            columns.push(Expr::Column(column.into()));
        }
    }
    Ok(columns)
}
