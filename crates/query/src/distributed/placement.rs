//! Placement: which operators of a physical plan run on all nodes, and the exchanges between them.
//!
//! An operator with several partitions is as correct with those partitions on several nodes. So rows
//! cross the network only where the plan moves them between partitions, and at joins. An operator
//! that is not known here runs on the coordinator.
//!
//! Invariant: a rewritten operator keeps the order and the hash partitioning that the original
//! promised. All nodes make the same choices.

use std::sync::{Arc, OnceLock};

use datafusion::common::{JoinSide, JoinType};
use datafusion::error::Result as PlanResult;
use datafusion::physical_expr::expressions::{UnKnownColumn, lit};
use datafusion::physical_expr::{AcrossPartitions, Distribution, PhysicalExprRef};
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};
use datafusion::physical_plan::{
    ExecutionPlanProperties as _, Partitioning, displayable, with_new_children_if_necessary,
};

use alluvium_scan::exchange::{ExchangeExec, Link, Nodes, Routing};
use alluvium_scan::stats::QueryStats;
use alluvium_scan::table::shares;

use super::Plan;
use super::stages::CoordinatorExec;
use crate::cost::join_sizes::JoinSizes;
use crate::join::{JoinSpec, TABLE_ROW_BYTES};

/// The operators whose output for a partition does not depend on the node that has the others.
const BY_PARTITION: [&str; 13] = [
    "AggregateExec",
    "BoundedWindowAggExec",
    "CooperativeExec",
    "FilterExec",
    "LocalLimitExec",
    "PaddedExec",
    "ProjectionExec",
    "RepartitionExec",
    "SortExec",
    "SortExec(TopK)",
    "UnnestExec",
    "ViewExec",
    "WindowAggExec",
];
/// A build side is broadcast if it is expected to take at most this fraction of a query's memory.
const BROADCAST_SHARE: f64 = 0.25;
/// The assumed size of a text or a list.
const VALUE_BYTES: usize = 32;
/// A build side is trimmed if the probe side has this many times its rows, for each node.
const TRIM_RATIO: f64 = 4.0;
/// An extra key of shuffles. Without it, a node's rows would all hash to the same local partition.
const SALT: u64 = 0x9e37_79b9_7f4a_7c15;

pub(super) struct Placement<'a> {
    pub(super) nodes: &'a Nodes,
    pub(super) sizes: &'a JoinSizes,
    pub(super) stats: &'a Arc<QueryStats>,
    pub(super) threads: usize,
    pub(super) memory_bytes: usize,
}

struct Placed {
    plan: Plan,
    /// Whether every node has some of its rows. Otherwise the coordinator has all.
    is_spread: bool,
}

fn central(plan: Plan) -> Placed {
    Placed { plan, is_spread: false }
}

fn spread(plan: Plan) -> Placed {
    Placed { plan, is_spread: true }
}

fn over(plan: &Plan, inputs: impl IntoIterator<Item = Plan>) -> PlanResult<Plan> {
    with_new_children_if_necessary(Arc::clone(plan), inputs.into_iter().collect())
}

fn coalesced(plan: Plan) -> Plan {
    Arc::new(CoalescePartitionsExec::new(plan))
}

fn salted(keys: &[PhysicalExprRef]) -> Vec<PhysicalExprRef> {
    keys.iter().cloned().chain([lit(SALT)]).collect()
}

/// Returns whether an operator promises something of each partition that an exchange would break.
fn is_ordered(plan: &Plan) -> bool {
    let constants = plan.equivalence_properties().constants();
    plan.output_ordering().is_some()
        || constants.iter().any(|it| it.across_partitions == AcrossPartitions::Heterogeneous)
}

fn hash_keys(plan: &Plan) -> Option<&[PhysicalExprRef]> {
    let Partitioning::Hash(keys, _) = plan.output_partitioning() else { return None };
    (!keys.iter().any(|key| key.is::<UnKnownColumn>())).then_some(keys)
}

/// Only the coordinator has the values of scalar subqueries. DataFusion cannot list the expressions
/// of an operator, and shows only the names of aggregate and window functions.
pub(super) fn reads_subquery(plan: &Plan) -> bool {
    let calls = (
        plan.downcast_ref::<AggregateExec>().map(|it| (it.aggr_expr(), it.filter_expr())),
        plan.downcast_ref().map(WindowAggExec::window_expr),
        plan.downcast_ref().map(BoundedWindowAggExec::window_expr),
    );
    displayable(plan.as_ref()).one_line().to_string().contains("scalar_subquery(")
        || format!("{calls:?}").contains("ScalarSubqueryExpr")
}

impl Placement<'_> {
    /// Returns the plan with exchanges, and with one partition on the coordinator.
    pub(super) fn root(&self, plan: &Plan) -> PlanResult<Plan> {
        Ok(self.place(&coalesced(Arc::clone(plan)))?.plan)
    }

    fn place(&self, plan: &Plan) -> PlanResult<Placed> {
        let (inputs, name) = (plan.children(), plan.name());
        let is_portable = !reads_subquery(plan);
        let may_spread = is_portable && 1 < plan.output_partitioning().partition_count();
        if inputs.is_empty() || name == "RecursiveQueryExec" {
            let is_divisible = may_spread && !is_ordered(plan);
            let share =
                if is_divisible { shares::share_of(plan, self.nodes, self.threads)? } else { None };
            return Ok(share.map_or_else(|| central(Arc::clone(plan)), spread));
        }
        if let Some(spec) = JoinSpec::of(plan).filter(|_| may_spread) {
            return self.join(plan, &spec);
        }
        let mut placed = inputs.iter().map(|it| self.place(it)).collect::<PlanResult<Vec<_>>>()?;
        let are_spread = placed.iter().all(|it| it.is_spread);
        let needs_all = plan
            .required_input_distribution()
            .iter()
            .any(|it| matches!(it, Distribution::SinglePartition));
        let is_hash = matches!(plan.output_partitioning(), Partitioning::Hash(..));
        Ok(match name {
            "CoalescePartitionsExec" | "SortPreservingMergeExec" if are_spread && is_portable => {
                let merged = spread(over(plan, [placed.remove(0).plan])?);
                central(over(plan, [self.exchange(merged, Routing::Gather)])?)
            }
            "RepartitionExec" if is_hash => match are_spread && may_spread && !is_ordered(plan) {
                true => spread(self.shuffled_as(plan, placed.remove(0))?),
                false => self.on_coordinator(plan, placed)?,
            },
            "UnionExec" if placed.iter().any(|it| it.is_spread) => {
                let input = |it: Placed| {
                    if it.is_spread {
                        it.plan
                    } else {
                        CoordinatorExec::over(it.plan, self.nodes.own == 0)
                    }
                };
                spread(over(plan, placed.into_iter().map(input))?)
            }
            "InterleaveExec" if are_spread => {
                let inputs = Vec::from_iter(placed.into_iter().map(|it| it.plan));
                spread(if self.threads == 1 {
                    coalesced(UnionExec::try_new(inputs)?)
                } else {
                    over(plan, inputs)?
                })
            }
            _ if are_spread && may_spread && !needs_all && BY_PARTITION.contains(&name) => {
                spread(over(plan, [placed.remove(0).plan])?)
            }
            _ => self.on_coordinator(plan, placed)?,
        })
    }

    fn exchange(&self, input: Placed, routing: Routing) -> Plan {
        let link = Link {
            routing,
            producers: if input.is_spread { self.nodes.ids.len() } else { 1 },
            nodes: self.nodes.clone(),
            stats: Arc::clone(self.stats),
            stage: OnceLock::new(),
            network: OnceLock::new(),
        };
        ExchangeExec::over(input.plan, Arc::new(link))
    }

    /// Gives rows the hash partitioning of `original` across all nodes, if it has one.
    fn shuffled_as(&self, original: &Plan, input: Placed) -> PlanResult<Plan> {
        let Some(keys) = hash_keys(original) else { return Ok(input.plan) };
        self.on_threads(
            self.exchange(input, Routing::Shuffle(salted(keys))),
            original.output_partitioning().clone(),
        )
    }

    fn on_threads(&self, input: Plan, partitioning: Partitioning) -> PlanResult<Plan> {
        Ok(if self.threads == 1 {
            input
        } else {
            Arc::new(RepartitionExec::try_new(input, partitioning)?)
        })
    }

    fn on_coordinator(&self, plan: &Plan, inputs: Vec<Placed>) -> PlanResult<Placed> {
        let gather = |(original, input): (&Plan, Placed)| -> PlanResult<Plan> {
            if !input.is_spread {
                return Ok(input.plan);
            }
            if is_ordered(original) || original.children().is_empty() {
                return Ok(Arc::clone(original));
            }
            let rows = self.exchange(spread(coalesced(input.plan)), Routing::Gather);
            Ok(match (hash_keys(original), original.output_partitioning().partition_count()) {
                (_, 1) => coalesced(rows),
                (Some(_), _) => Arc::new(RepartitionExec::try_new(
                    rows,
                    original.output_partitioning().clone(),
                )?),
                (None, _) => rows,
            })
        };
        let inputs =
            plan.children().into_iter().zip(inputs).map(gather).collect::<PlanResult<Vec<_>>>()?;
        over(plan, inputs).map(central)
    }

    fn join(&self, plan: &Plan, spec: &JoinSpec) -> PlanResult<Placed> {
        let (build, probe) = (plan.children()[0], self.place(plan.children()[1])?);
        let can_broadcast = !spec.tracks_matches(JoinSide::Left);
        let can_shuffle = !spec.build_keys.is_empty() && !is_ordered(plan);
        if !probe.is_spread || !(can_broadcast || can_shuffle) {
            return self.on_coordinator(plan, vec![self.place(build)?, probe]);
        }
        let ratio = self.broadcast_ratio(build, spec);
        let is_merge = build.is::<CoalescePartitionsExec>() && build.fetch().is_none();
        let build = self.place(if is_merge { build.children()[0] } else { build })?;
        if can_broadcast && (1.0 <= ratio || !can_shuffle) {
            return over(plan, [self.exchange(build, Routing::Broadcast), probe.plan]).map(spread);
        }
        let routing = if TRIM_RATIO <= ratio && spec.kind != JoinType::Full {
            Routing::Trimmed
        } else {
            Routing::Shuffle
        };
        let build = self.exchange(build, routing(salted(&spec.build_keys)));
        let probe = self.exchange(probe, Routing::Shuffle(salted(&spec.probe_keys)));
        let probe = self.on_threads(probe, Partitioning::RoundRobinBatch(self.threads))?;
        self.shuffled_as(plan, spread(over(plan, [build, probe])?)).map(spread)
    }

    /// Returns a node's probe rows for each row of the whole build side; zero if that is too large.
    fn broadcast_ratio(&self, build: &Plan, spec: &JoinSpec) -> f64 {
        let Some([build_rows, probe_rows]) = self.sizes.of([&spec.build_keys, &spec.probe_keys])
        else {
            return 0.0;
        };
        let widths = Vec::from_iter(
            build.schema().fields().iter().map(|it| it.data_type().primitive_width()),
        );
        let row_bytes =
            TABLE_ROW_BYTES + widths.iter().map(|it| it.unwrap_or(VALUE_BYTES)).sum::<usize>();
        let fits = build_rows * row_bytes as f64 <= self.memory_bytes as f64 * BROADCAST_SHARE;
        if fits { probe_rows / self.nodes.ids.len() as f64 / build_rows } else { 0.0 }
    }
}
