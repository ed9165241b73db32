//! DataFusion's physical optimizer rules, each kept from the plans that it gets wrong.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::JoinType;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::error::Result as PlanResult;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::{AcrossPartitions, PhysicalExpr};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::aggregate_statistics::AggregateStatistics;
use datafusion::physical_optimizer::filter_pushdown::FilterPushdown;
use datafusion::physical_optimizer::optimizer::PhysicalOptimizer;
use datafusion::physical_optimizer::output_requirements::OutputRequirements;
use datafusion::physical_optimizer::projection_pushdown::ProjectionPushdown;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::filter::{FilterExec, FilterExecBuilder};
use datafusion::physical_plan::joins::{HashJoinExec, NestedLoopJoinExec};
use datafusion::physical_plan::limit::LocalLimitExec;
use datafusion::physical_plan::projection::{ProjectionExec, remove_unnecessary_projections};
use datafusion::physical_plan::recursive_query::RecursiveQueryExec;
use datafusion::physical_plan::scalar_subquery::ScalarSubqueryExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties as _};

use crate::cancellation::check_cancelled;

type Plan = Arc<dyn ExecutionPlan>;
type Rule = Arc<dyn PhysicalOptimizerRule + Send + Sync>;

pub(super) fn rules() -> Vec<Rule> {
    let guarded = |rule: Rule| -> Vec<Rule> {
        let guard = |name, optimize: fn(Plan, &ConfigOptions) -> PlanResult<Plan>| {
            Arc::new(Guard { name, optimize })
        };
        match rule.name() {
            // It moves a HAVING without columns below its aggregate. Scans have their filters.
            "FilterPushdown" => Vec::new(),
            "FilterPushdown(Post)" => vec![guard("FilterPushdown(Post)", push_down_bounds)],
            // `crate::cost` has chosen the build sides.
            "join_selection" => vec![guard("UnorderedBuild", |plan, _| {
                replace_each(plan, super::outer_joins::forget_build_order)
            })],
            "aggregate_statistics" => vec![guard("aggregate_statistics", use_statistics)],
            "ProjectionPushdown" => vec![guard("ProjectionPushdown", push_down_projections)],
            "EnsureCooperative" => {
                vec![guard("SeparateTopK", |plan, _| replace_each(plan, separate_top_k)), rule]
            }
            _ => vec![rule],
        }
    };
    // First: the other rules act on what a plan claims about its rows.
    let padded: Rule = Arc::new(Guard {
        name: "PaddedSides",
        optimize: |plan, _| {
            let plan = replace_each(plan, separate_join)?;
            let plan = replace_each(plan, super::outer_joins::forget_constants)?;
            replace_each(plan, super::outer_joins::forget_partial_order)
        },
    });
    let rules = PhysicalOptimizer::new().rules.into_iter().flat_map(guarded);
    let ordered = Arc::new(Guard { name: "OrderBesideSubqueries", optimize: require_order });
    [padded, ordered].into_iter().chain(rules).collect()
}

/// DataFusion does not find the order of the result below the operator that runs subqueries, and
/// would remove a sort whose keys are not returned.
fn require_order(plan: Plan, config: &ConfigOptions) -> PlanResult<Plan> {
    if plan.downcast_ref::<ScalarSubqueryExec>().is_none() {
        return Ok(plan);
    }
    let mut inputs = Vec::from_iter(plan.children().into_iter().cloned());
    inputs[0] = OutputRequirements::new_add_mode().optimize(Arc::clone(&inputs[0]), config)?;
    plan.with_new_children(inputs)
}

/// Grouping sets claim to have no rows for an empty input, and the rule would count that.
fn use_statistics(plan: Plan, config: &ConfigOptions) -> PlanResult<Plan> {
    let has_sets = |node: &Plan| {
        Ok(node
            .downcast_ref::<AggregateExec>()
            .is_some_and(|it| it.group_expr().has_grouping_set()))
    };
    if plan.exists(has_sets)? {
        Ok(plan)
    } else {
        AggregateStatistics::new().optimize(plan, config)
    }
}

/// The rule finds the column of a top-k bound by its name, and would prune the wrong table. The
/// step of a recursion would keep the bounds of its previous run.
fn push_down_bounds(plan: Plan, config: &ConfigOptions) -> PlanResult<Plan> {
    let repeats_name = |node: &Plan| {
        let (schema, mut names) = (node.schema(), BTreeSet::new());
        Ok(!schema.fields().iter().all(|field| names.insert(field.name())))
    };
    if plan.exists(|it| Ok(it.downcast_ref::<RecursiveQueryExec>().is_some()))?
        || plan.exists(repeats_name)?
    {
        return Ok(plan);
    }
    let mut config = Cow::Borrowed(config);
    if plan.exists(|it| ungrouped(it).map_or(Ok(false), has_unsound_bound))? {
        config.to_mut().optimizer.enable_aggregate_dynamic_filter_pushdown = false;
    }
    FilterPushdown::new_post_optimization().optimize(plan, &config)
}

/// Returns an aggregation whose `min` or `max` so far could prune its input.
fn ungrouped(plan: &Plan) -> Option<&AggregateExec> {
    plan.downcast_ref::<AggregateExec>()
        .filter(|it| *it.mode() == AggregateMode::Partial && it.group_expr().is_empty())
}

/// The bound of one aggregate prunes the files that another one needs, statistics omit NaN, and
/// only a scan is sure to lose no other rows than those that the bound excludes.
fn has_unsound_bound(aggregate: &AggregateExec) -> PlanResult<bool> {
    const SCANNING: [&str; 5] =
        ["CooperativeExec", "FilterExec", "ProjectionExec", "RepartitionExec", "UnionExec"];
    let is_other = |it: &Plan| {
        let scans = it.children().is_empty() || SCANNING.contains(&it.name());
        Ok(!scans || it.fetch().is_some())
    };
    let is_exact = |it: &DataType| {
        it.is_integer()
            || it.is_decimal()
            || matches!(it, DataType::Date32 | DataType::Timestamp(..))
    };
    Ok(!matches!(aggregate.aggr_expr(), [only] if is_exact(only.field().data_type()))
        || aggregate.input().exists(is_other)?)
}

fn replace_each(plan: Plan, replace: fn(&Plan) -> PlanResult<Option<Plan>>) -> PlanResult<Plan> {
    let each = |node| Ok(replace(&node)?.map_or(Transformed::no(node), Transformed::yes));
    Ok(plan.transform_up(each)?.data)
}

/// The pushdown takes the output of every join for the left columns followed by the right ones.
fn push_down_projections(plan: Plan, config: &ConfigOptions) -> PlanResult<Plan> {
    let plan = replace_each(replace_each(plan, separate_filter)?, project_join)?;
    let plan = replace_each(plan, super::filters::shield)?;
    let is_right_sided = |node: &Plan| {
        let join = node.downcast_ref::<NestedLoopJoinExec>();
        Ok(join.is_some_and(|join| gives_right_side(*join.join_type())))
    };
    let plan = match plan.exists(is_right_sided)? {
        // The rule's other step, which precomputes parts of a join condition, assumes the same.
        true => plan.transform_down(remove_unnecessary_projections)?.data,
        false => ProjectionPushdown::new().optimize(plan, config)?,
    };
    replace_each(plan, super::filters::unshield)
}

/// Moves a filter's own projection above it: the pushdown takes its output for its input.
fn separate_filter(plan: &Plan) -> PlanResult<Option<Plan>> {
    let Some(filter) = plan.downcast_ref::<FilterExec>() else { return Ok(None) };
    let Some(kept) = filter.projection() else { return Ok(None) };
    let whole = FilterExecBuilder::from(filter).apply_projection(None)?.build()?;
    select(Arc::new(whole), kept).map(Some)
}

/// Moves a join's own projection above it: the pushdown of sorts takes its first columns for those
/// of the build side. A join has one this early if it belongs to a view that was planned apart.
fn separate_join(plan: &Plan) -> PlanResult<Option<Plan>> {
    let Some(join) = plan.downcast_ref::<HashJoinExec>() else { return Ok(None) };
    let Some(kept) = &join.projection else { return Ok(None) };
    select(join.builder().with_projection(None).build_exec()?, kept).map(Some)
}

fn select(input: Plan, kept: &[usize]) -> PlanResult<Plan> {
    let schema = input.schema();
    let column = |index: &usize| {
        let name = schema.field(*index).name();
        (Arc::new(Column::new(name, *index)) as Arc<dyn PhysicalExpr>, name.clone())
    };
    Ok(Arc::new(ProjectionExec::try_new(kept.iter().map(column), input)?))
}

fn gives_right_side(kind: JoinType) -> bool {
    matches!(kind, JoinType::RightSemi | JoinType::RightAnti)
}

/// Gives a join with another output a projection of all its columns, so that none is pushed in.
fn project_join(plan: &Plan) -> PlanResult<Option<Plan>> {
    let is_other = |kind: &JoinType| {
        gives_right_side(*kind) || matches!(kind, JoinType::LeftMark | JoinType::RightMark)
    };
    let all = || Some((0..plan.schema().fields().len()).collect());
    if let Some(join) = plan.downcast_ref::<HashJoinExec>()
        && is_other(join.join_type())
        && !join.contains_projection()
    {
        return Ok(Some(Arc::new(join.with_projection(all())?)));
    }
    if let Some(join) = plan.downcast_ref::<NestedLoopJoinExec>()
        && is_other(join.join_type())
        && !join.contains_projection()
    {
        return Ok(Some(Arc::new(join.with_projection(all())?)));
    }
    Ok(None)
}

/// Sorts and limits each partition by itself where a column has another constant in each.
///
/// A sort drops such a key. The partitions of a top-k share one bound on the remaining keys, which
/// then discards rows that the dropped key puts first.
fn separate_top_k(plan: &Plan) -> PlanResult<Option<Plan>> {
    let Some(sort) = plan.downcast_ref::<SortExec>() else { return Ok(None) };
    let (Some(fetch), true) = (sort.fetch(), sort.preserve_partitioning()) else { return Ok(None) };
    let constants = sort.input().equivalence_properties().constants();
    if constants.iter().all(|it| it.across_partitions != AcrossPartitions::Heterogeneous) {
        return Ok(None);
    }
    let whole = SortExec::new(sort.expr().clone(), Arc::clone(sort.input()));
    Ok(Some(Arc::new(LocalLimitExec::new(Arc::new(whole.with_preserve_partitioning(true)), fetch))))
}

#[derive(Debug)]
struct Guard {
    name: &'static str,
    optimize: fn(Plan, &ConfigOptions) -> PlanResult<Plan>,
}

impl PhysicalOptimizerRule for Guard {
    fn name(&self) -> &str {
        self.name
    }

    fn schema_check(&self) -> bool {
        true
    }

    fn optimize(&self, plan: Plan, config: &ConfigOptions) -> PlanResult<Plan> {
        check_cancelled(config)?;
        (self.optimize)(plan, config)
    }
}
