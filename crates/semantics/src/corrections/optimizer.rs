//! The third stage: DataFusion's optimizer rules, each kept from the plans that it gets wrong.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::common::{DFSchema, FunctionalDependencies, JoinType, NullEquality};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, Limit, LogicalPlan};
use datafusion::optimizer::{ApplyOrder, Optimizer, OptimizerConfig, OptimizerRule};

use super::join_constants::JoinConstants;
use super::simplifier::ShieldedSimplifier;

type Rule = Arc<dyn OptimizerRule + Send + Sync>;

pub(super) fn rules() -> Vec<Rule> {
    let guarded = |rule: Rule| -> Vec<Rule> {
        let unless = |is_skipped| Arc::new(Unless { rule: Arc::clone(&rule), is_skipped });
        match rule.name() {
            "simplify_expressions" => vec![Arc::new(ShieldedSimplifier::default())],
            "single_distinct_aggregation_to_group_by" => vec![unless(has_plain_sum)],
            "eliminate_group_by_constant" => vec![unless(has_no_group_column)],
            // The binder has done this.
            "decorrelate_predicate_subquery"
            | "decorrelate_lateral_join"
            | "rewrite_set_comparison" => Vec::new(),
            "common_sub_expression_eliminate" => vec![unless(repeats_call)],
            "push_down_filter" => {
                vec![
                    unless(|plan| filters_barrier(plan) || is_huge_filter(plan)),
                    Arc::new(JoinConstants),
                ]
            }
            "extract_equijoin_predicate" => vec![unless(matches_nulls)],
            "eliminate_cross_join" => vec![unless(has_inner_join_on_nulls)],
            "replace_distinct_aggregate" | "eliminate_duplicated_expr" | "optimize_projections" => {
                vec![Arc::new(ForgetDependencies), rule]
            }
            _ => vec![rule],
        }
    };
    let last: Rule = Arc::new(OffsetAboveSort);
    Optimizer::new().rules.into_iter().flat_map(guarded).chain([last]).collect()
}

/// The rule would sum the rows of each distinct value apart, and such a part may overflow.
fn has_plain_sum(plan: &LogicalPlan) -> bool {
    let LogicalPlan::Aggregate(aggregate) = plan else { return false };
    aggregate.aggr_expr.iter().any(|expr| {
        matches!(expr, Expr::AggregateFunction(call) if call.func.name() == "sum" && !call.params.distinct)
    })
}

/// The rule could remove the last key, and an aggregate without one has a row for an empty input.
fn has_no_group_column(plan: &LogicalPlan) -> bool {
    let LogicalPlan::Aggregate(aggregate) = plan else { return false };
    !aggregate.group_expr.iter().any(|key| matches!(key, Expr::Column(_)))
}

/// The rule would move a condition without columns below an aggregate that has a row regardless,
/// or into rows that are shared.
fn filters_barrier(plan: &LogicalPlan) -> bool {
    let LogicalPlan::Filter(filter) = plan else { return false };
    match filter.input.as_ref() {
        LogicalPlan::Aggregate(below) => {
            matches!(below.group_expr[..], [] | [Expr::GroupingSet(_)])
        }
        LogicalPlan::Extension(_) => true,
        below => filters_barrier(below),
    }
}

/// The rule would move a repeated window function into a projection, and lose the number of a
/// grouping set beside a repeated aggregate.
fn repeats_call(plan: &LogicalPlan) -> bool {
    let search = plan.apply_with_subqueries(|mut node| {
        let mut calls = Vec::new();
        match node {
            LogicalPlan::Aggregate(it) if matches!(it.group_expr[..], [Expr::GroupingSet(_)]) => {
                calls.extend(&it.aggr_expr)
            }
            _ => {
                while let LogicalPlan::Window(window) = node {
                    calls.extend(&window.window_expr);
                    node = &window.input;
                }
            }
        }
        let calls = Vec::from_iter(calls.into_iter().map(|it| it.clone().unalias_nested().data));
        let is_found = (1..calls.len()).any(|nth| calls[..nth].contains(&calls[nth]));
        Ok(if is_found { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    });
    !matches!(search, Ok(TreeNodeRecursion::Continue))
}

/// A join matches NULLs in all its keys or in none, and the rule would add keys compared with `=`.
fn matches_nulls(plan: &LogicalPlan) -> bool {
    matches!(plan, LogicalPlan::Join(join) if join.null_equality == NullEquality::NullEqualsNull)
}

/// The rule would reorder the joins, and give all of them the top one's treatment of NULLs.
fn has_inner_join_on_nulls(plan: &LogicalPlan) -> bool {
    let is_inner = matches!(plan, LogicalPlan::Join(join) if join.join_type == JoinType::Inner);
    let mut is_found = is_inner && matches_nulls(plan);
    let mut search = |below: &LogicalPlan| {
        is_found |= has_inner_join_on_nulls(below);
        Ok(TreeNodeRecursion::Continue)
    };
    let searched = plan.apply_subqueries(&mut search).and_then(|_| plan.apply_children(search));
    is_found || searched.is_err()
}

/// A rule that skips some nodes.
#[derive(Debug)]
struct Unless {
    rule: Rule,
    is_skipped: fn(&LogicalPlan) -> bool,
}

impl OptimizerRule for Unless {
    fn name(&self) -> &str {
        self.rule.name()
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        self.rule.apply_order()
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> PlanResult<Transformed<LogicalPlan>> {
        match (self.is_skipped)(&plan) {
            true => Ok(Transformed::no(plan)),
            false => self.rule.rewrite(plan, config),
        }
    }
}

/// Moves an `OFFSET` without `LIMIT` below projections, down to its sort.
///
/// The physical optimizer removes a sort without a limit if a projection above it drops its keys.
#[derive(Debug)]
struct OffsetAboveSort;

impl OptimizerRule for OffsetAboveSort {
    fn name(&self) -> &'static str {
        "offset_above_sort"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::TopDown)
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _config: &dyn OptimizerConfig,
    ) -> PlanResult<Transformed<LogicalPlan>> {
        let LogicalPlan::Limit(offset @ Limit { fetch: None, input, .. }) = &plan else {
            return Ok(Transformed::no(plan));
        };
        if !matches!(**input, LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_)) {
            return Ok(Transformed::no(plan));
        }
        input.as_ref().clone().map_children(|below| {
            let input = Arc::new(below);
            Ok(Transformed::yes(LogicalPlan::Limit(Limit { input, ..offset.clone() })))
        })
    }
}

/// Removes the functional dependencies that DataFusion derives from `GROUP BY`.
///
/// They are wrong above a join, and the next rule would drop a `DISTINCT`, a sort key or a group
/// key because of them.
#[derive(Debug)]
struct ForgetDependencies;

impl OptimizerRule for ForgetDependencies {
    fn name(&self) -> &'static str {
        "forget_dependencies"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(
        &self,
        mut plan: LogicalPlan,
        _config: &dyn OptimizerConfig,
    ) -> PlanResult<Transformed<LogicalPlan>> {
        let schema = match &mut plan {
            LogicalPlan::Aggregate(node) => &mut node.schema,
            LogicalPlan::Join(node) => &mut node.schema,
            LogicalPlan::Projection(node) => &mut node.schema,
            LogicalPlan::SubqueryAlias(node) => &mut node.schema,
            LogicalPlan::Union(node) => &mut node.schema,
            LogicalPlan::Unnest(node) => &mut node.schema,
            LogicalPlan::Window(node) => &mut node.schema,
            _ => return Ok(Transformed::no(plan)),
        };
        if schema.functional_dependencies().is_empty() {
            return Ok(Transformed::no(plan));
        }
        let none = FunctionalDependencies::empty();
        *schema = Arc::new(DFSchema::clone(schema).with_functional_dependencies(none)?);
        Ok(Transformed::yes(plan))
    }
}

/// Each projection that a filter is pushed through may double its condition.
fn is_huge_filter(plan: &LogicalPlan) -> bool {
    const COLUMNS_MAX: usize = 10_000;
    let LogicalPlan::Filter(filter) = plan else { return false };
    COLUMNS_MAX < filter.predicate.column_refs_counts().values().sum()
}
