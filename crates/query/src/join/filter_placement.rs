//! Where the runtime filters of a join are applied.
//!
//! A filter follows its column down the probe side, through the operators for which dropping an
//! input row only drops output rows with the same value. Scans prune by it. Rows are checked only
//! before an aggregation, an exchange or another build side: the join itself is as fast.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::config::ConfigOptions;
use datafusion::common::{JoinSide, JoinType, NullEquality};
use datafusion::datasource::source::DataSourceExec;
use datafusion::error::Result as PlanResult;
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::expressions::{Column, DynamicFilterPhysicalExpr, lit};
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::{ExecutionPlan as _, with_new_children_if_necessary};

use alluvium_scan::exchange::{ExchangeExec, Link, Routing};

use super::Plan;
use super::exec::JoinExec;
use super::runtime_filter::{RuntimeFilter, RuntimeFilterExec};
use super::spec::JoinSpec;

/// The operators that return the rows of all their inputs unchanged.
const TRANSPARENT: [&str; 9] = [
    "CoalescePartitionsExec",
    "CooperativeExec",
    "ExchangeExec",
    "InterleaveExec",
    "PaddedExec",
    "PortionsExec",
    "RepartitionExec",
    "RuntimeFilterExec",
    "UnionExec",
];

/// Returns the join with a probe side that applies filters, and those filters.
pub(super) fn place(
    join: Plan,
    spec: &JoinSpec,
    config: &ConfigOptions,
) -> PlanResult<(Plan, Vec<Arc<RuntimeFilter>>)> {
    let keeps_unmatched =
        matches!(spec.kind, JoinType::Right | JoinType::RightAnti | JoinType::Full);
    // This node then knows only some keys, and scans for all nodes.
    let is_shuffled =
        Link::of_build(&join).is_some_and(|it| matches!(it.routing, Routing::Shuffle(_)));
    if keeps_unmatched || is_shuffled || spec.nulls == NullEquality::NullEqualsNull {
        return Ok((join, Vec::new()));
    }
    let [build, mut probe] = [0, 1].map(|side| Arc::clone(join.children()[side]));
    let mut filters = Vec::new();
    for (build_key, probe_key) in spec.build_keys.iter().zip(&spec.probe_keys) {
        let Some(column) = column_of(probe_key) else { continue };
        let data_type = build_key.data_type(&build.schema())?;
        let filter =
            RuntimeFilter { build_key: Arc::clone(build_key), ranges: Vec::new(), keys: None };
        let mut placement = Placement { filter, data_type, config };
        (probe, _) = placement.push(probe, column)?;
        filters.push(Arc::new(placement.filter));
    }
    Ok((with_new_children_if_necessary(join, vec![build, probe])?, filters))
}

struct Placement<'a> {
    filter: RuntimeFilter,
    data_type: DataType,
    config: &'a ConfigOptions,
}

impl Placement<'_> {
    /// Returns the plan with the filter on one of its columns, and whether all rows are checked.
    fn push(&mut self, plan: Plan, column: usize) -> PlanResult<(Plan, bool)> {
        if plan.fetch().is_some() || !self.fits(&plan, column) {
            return Ok((plan, false));
        }
        if let Some(scan) = plan.downcast_ref::<DataSourceExec>() {
            return Ok((self.pruning(scan, column)?.unwrap_or(plan), false));
        }
        let mut inputs = Vec::from_iter(plan.children().into_iter().cloned());
        let sources = match TRANSPARENT.contains(&plan.name()) {
            true => Vec::from_iter((0..inputs.len()).map(|nth| (nth, column))),
            false => Vec::from_iter(source_of(&plan, column)),
        };
        let mut are_checked = !sources.is_empty();
        for (nth, column) in sources {
            let (mut input, mut is_checked) = self.push(Arc::clone(&inputs[nth]), column)?;
            let is_kept = nth == 0
                && (plan.is::<JoinExec>()
                    || plan.is::<AggregateExec>()
                    || plan.is::<ExchangeExec>());
            if is_kept && !is_checked && self.fits(&input, column) {
                let keys = self.filter.keys.get_or_insert_default();
                (input, is_checked) = (RuntimeFilterExec::over(input, column, keys), true);
            }
            inputs[nth] = input;
            are_checked &= is_checked;
        }
        Ok((with_new_children_if_necessary(plan, inputs)?, are_checked))
    }

    /// Equal values of two types have different hashes.
    fn fits(&self, plan: &Plan, column: usize) -> bool {
        *plan.schema().field(column).data_type() == self.data_type
    }

    fn pruning(&mut self, scan: &DataSourceExec, column: usize) -> PlanResult<Option<Plan>> {
        let of = &self.data_type;
        // Parquet's statistics order these types as a join compares them.
        let is_ordered = of.is_integer()
            || matches!(of, DataType::Utf8 | DataType::Date32 | DataType::Timestamp(..));
        if !is_ordered {
            return Ok(None);
        }
        let column = Arc::new(Column::new(scan.schema().field(column).name(), column));
        let range = Arc::new(DynamicFilterPhysicalExpr::new(vec![column], lit(true)));
        let pushed =
            scan.data_source().try_pushdown_filters(vec![Arc::clone(&range) as _], self.config)?;
        let Some(source) = pushed.updated_node else { return Ok(None) };
        self.filter.ranges.push(range);
        Ok(Some(Arc::new(scan.clone().with_data_source(source))))
    }
}

fn column_of(expr: &PhysicalExprRef) -> Option<usize> {
    expr.downcast_ref::<Column>().map(Column::index)
}

/// Returns the input, and the column of it, to which a filter on an output column can move.
fn source_of(plan: &Plan, column: usize) -> Option<(usize, usize)> {
    if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
        return Some((0, column_of(&projection.expr()[column].expr)?));
    }
    if let Some(filter) = plan.downcast_ref::<FilterExec>() {
        return Some((0, filter.projection().as_ref().map_or(column, |kept| kept[column])));
    }
    if let Some(aggregate) = plan.downcast_ref::<AggregateExec>() {
        let keys = aggregate.group_expr();
        let is_plain = keys.is_single() && aggregate.limit_options().is_none();
        return Some((0, column_of(&keys.expr().get(column).filter(|_| is_plain)?.0)?));
    }
    let spec = &plan.downcast_ref::<JoinExec>()?.spec;
    let source = &spec.output[column];
    // Fewer rows on the padded side of an outer join would add rows of NULLs.
    let is_padded = spec.tracks_matches(source.side.negate());
    (!is_padded).then_some((usize::from(source.side == JoinSide::Right), source.index))
}
