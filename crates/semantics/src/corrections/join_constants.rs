//! Replaces a column of a join's condition by the constant that it always has.
//!
//! In `FROM t, to_tsquery('a') q WHERE v @@ q`, the condition then reaches the scan and its indexes.

use datafusion::common::JoinType;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};

#[derive(Debug)]
pub(super) struct JoinConstants;

/// Returns the literal that a column of a plan has in every row.
fn constant(plan: &LogicalPlan, nth: usize) -> Option<Expr> {
    match plan {
        LogicalPlan::SubqueryAlias(alias) => constant(&alias.input, nth),
        LogicalPlan::Projection(node) => match node.expr[nth].clone().unalias() {
            Expr::Column(column) => {
                constant(&node.input, node.input.schema().maybe_index_of_column(&column)?)
            }
            // Only a list without `FROM` is sure to have a row, for which the condition may fail.
            literal @ Expr::Literal(..) => {
                matches!(&*node.input, LogicalPlan::EmptyRelation(it) if it.produce_one_row)
                    .then_some(literal)
            }
            _ => None,
        },
        _ => None,
    }
}

impl OptimizerRule for JoinConstants {
    fn name(&self) -> &str {
        "join_constants"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _config: &dyn OptimizerConfig,
    ) -> PlanResult<Transformed<LogicalPlan>> {
        let LogicalPlan::Join(mut join) = plan else { return Ok(Transformed::no(plan)) };
        let Some(filter) = join.filter.take_if(|_| join.join_type == JoinType::Inner) else {
            return Ok(Transformed::no(LogicalPlan::Join(join)));
        };
        let filter = filter.transform_up(|part| {
            let value = [&join.left, &join.right].into_iter().find_map(|side| {
                constant(side, side.schema().maybe_index_of_column(part.try_as_col()?)?)
            });
            Ok(value.map_or(Transformed::no(part), Transformed::yes))
        })?;
        Ok(filter.update_data(|filter| {
            join.filter = Some(filter);
            LogicalPlan::Join(join)
        }))
    }
}
