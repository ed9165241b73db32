//! Finds the scan below a sort, in an optimized plan.

#![expect(clippy::wildcard_enum_match_arm, reason = "few operators keep every row")]

use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::common::{Column, DFSchema, JoinType};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::expr_rewriter::unnormalize_col;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, LogicalPlan, SortExpr, TableScan};

use super::Provider;

type Replace<'a> = &'a dyn Fn(&Provider, &[SortExpr]) -> PlanResult<Option<Provider>>;

/// What may lie between the sort and the scan, besides projections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    /// A filter that the scan knows in full.
    Filters,
    /// Any filter, and joins in which each result comes from one row of the scan.
    Joins,
}

/// Returns the input of a sort with another table, if `replace` has one for its keys over that.
pub(super) fn with_table(
    plan: &LogicalPlan,
    keys: Vec<SortExpr>,
    reach: Reach,
    replace: Replace<'_>,
) -> PlanResult<Option<LogicalPlan>> {
    // The results of a join are counted first, and computed again afterwards.
    let is_volatile = |it: &LogicalPlan| Ok(it.expressions().iter().any(Expr::is_volatile));
    if reach == Reach::Joins && plan.exists(is_volatile)? {
        return Ok(None);
    }
    let (input, keys) = match plan {
        LogicalPlan::TableScan(scan) => {
            let table = replace(&source_as_provider(&scan.source)?, &keys)?;
            let source = table.filter(|_| scan.fetch.is_none()).map(provider_as_source);
            return Ok(
                source.map(|source| LogicalPlan::TableScan(TableScan { source, ..scan.clone() }))
            );
        }
        LogicalPlan::Projection(projection) => {
            let source = |column: usize| projection.expr[column].clone().unalias();
            (&projection.input, substituted(keys, &projection.schema, source)?)
        }
        LogicalPlan::SubqueryAlias(alias) => {
            let source =
                |column| Expr::Column(Column::from(alias.input.schema().qualified_field(column)));
            (&alias.input, substituted(keys, &alias.schema, source)?)
        }
        LogicalPlan::Join(join) if reach == Reach::Joins => {
            let has_keys = |side: &LogicalPlan| {
                keys.iter()
                    .flat_map(|it| it.expr.column_refs())
                    .all(|it| side.schema().has_column(it))
            };
            let mut new = join.clone();
            let side = match join.join_type {
                JoinType::Inner if !has_keys(&join.left) => &mut new.right,
                JoinType::Inner | JoinType::Left | JoinType::LeftSemi | JoinType::LeftAnti => {
                    &mut new.left
                }
                JoinType::Right | JoinType::RightSemi | JoinType::RightAnti => &mut new.right,
                _ => return Ok(None),
            };
            if !has_keys(side) {
                return Ok(None);
            }
            let Some(input) = with_table(side, keys, reach, replace)? else { return Ok(None) };
            *side = input.into();
            return Ok(Some(LogicalPlan::Join(new)));
        }
        LogicalPlan::Filter(filter) if reach == Reach::Joins => (&filter.input, keys),
        LogicalPlan::Filter(filter) => {
            let LogicalPlan::TableScan(scan) = filter.input.as_ref() else { return Ok(None) };
            let plain = |expr: &Expr| unnormalize_col(expr.clone());
            let known: Vec<Expr> =
                scan.filters.iter().flat_map(split_conjunction).map(plain).collect();
            if !split_conjunction(&filter.predicate)
                .into_iter()
                .all(|it| known.contains(&plain(it)))
            {
                return Ok(None);
            }
            (&filter.input, keys)
        }
        _ => return Ok(None),
    };
    let Some(input) = with_table(input, keys, reach, replace)? else { return Ok(None) };
    Ok(Some(plan.clone().map_children(|_| Ok(Transformed::yes(input.clone())))?.data))
}

/// Rewrites keys over `schema` as those over the input that its columns come from.
fn substituted(
    keys: Vec<SortExpr>,
    schema: &DFSchema,
    source: impl Fn(usize) -> Expr,
) -> PlanResult<Vec<SortExpr>> {
    let substitute = |key: SortExpr| {
        let expr = key.expr.transform_up(|part| {
            let column = part.try_as_col().and_then(|column| schema.maybe_index_of_column(column));
            Ok(column.map_or(Transformed::no(part), |column| Transformed::yes(source(column))))
        })?;
        Ok(SortExpr { expr: expr.data, ..key })
    };
    keys.into_iter().map(substitute).collect()
}
