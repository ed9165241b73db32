//! Gives the inner side of a join its keys in a whole plan, as a kept join does when it runs.
//!
//! If the ordered index serves one side, its keys are computed while the statement is planned. They
//! become a filter of the other side's scan, provided that an index then serves that too. The value
//! of a scalar subquery in a filter is computed early in the same way.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use datafusion::arrow::array::RecordBatch;
use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::common::{DFSchemaRef, NullEquality, ScalarValue};
use datafusion::datasource::source_as_provider;
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::expr_rewriter::normalize_col;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{
    EmptyRelation, Expr, Filter, Join, LogicalPlan, LogicalPlanBuilder,
    TableProviderFilterPushDown, TableScan, Values, lit,
};
use futures::FutureExt as _;
use futures::future::BoxFuture;

use alluvium_scan::key_lookup::KEYS_MAX;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::stats::QueryStats;
use alluvium_semantics::mode::Distribution;

use super::{Compiler, Joined, outer_sides, scans};
use crate::kept::plan::among;
use crate::plan::session::SharedSession;

/// The most parts of one plan that are computed early. Each join of a chain repeats those below it.
const RUNS_MAX: usize = 12;

/// Rewrites an optimized plan.
struct InnerSides<'a> {
    session: &'a SharedSession,
    scope: &'a QueryScope,
    state: &'a SessionState,
    runs: AtomicUsize,
}

/// The way from the input of a join to a scan that has its keys.
struct Path<'p> {
    /// For each operator on it, the position of the next among its inputs.
    inputs: Vec<usize>,
    scan: &'p TableScan,
    joined: Joined,
}

/// Returns an optimized plan with such filters, if it gets any.
pub(crate) fn restrict_inner_sides<'a>(
    plan: &'a LogicalPlan,
    session: &'a SharedSession,
    scope: &'a QueryScope,
    state: &'a SessionState,
) -> BoxFuture<'a, PlanResult<Option<LogicalPlan>>> {
    let sides = InnerSides { session, scope, state, runs: AtomicUsize::new(0) };
    let is_allowed = scope.allows_indexes() && scope.pending.distribution != Some(Distribution::On);
    async move { if is_allowed { sides.restrict(plan).await } else { Ok(None) } }.boxed()
}

impl InnerSides<'_> {
    async fn restrict(&self, plan: &LogicalPlan) -> PlanResult<Option<LogicalPlan>> {
        if RUNS_MAX <= self.runs.load(Ordering::Relaxed) {
            return Ok(None);
        }
        let mut new = match plan {
            LogicalPlan::Join(join) => self.restrict_join(plan, join).await,
            LogicalPlan::Filter(filter) if let LogicalPlan::TableScan(scan) = &*filter.input => {
                return Ok(self.restrict_filter(filter, scan).await);
            }
            _ => None,
        };
        for nth in 0..plan.inputs().len() {
            let node = new.as_ref().unwrap_or(plan);
            if let Some(input) = Box::pin(self.restrict(node.inputs()[nth])).await? {
                new = Some(with_input(node, nth, input)?);
            }
        }
        Ok(new)
    }

    fn compiler(&self) -> Compiler<'_> {
        Compiler::new(self.session, self.scope, 0)
    }

    fn is_served(&self, scan: &TableScan, joined: Joined) -> bool {
        self.compiler().scan(scan, joined, self.state).is_ok()
    }

    /// Returns the rows of a plan if the index serves it, and records its scans in `stats`.
    async fn rows(&self, plan: LogicalPlan, stats: &Arc<QueryStats>) -> Option<RecordBatch> {
        let plan = self.compiler().optimized(plan, self.state).ok().filter(|it| !it.is_heavy)?;
        (self.runs.fetch_add(1, Ordering::Relaxed) < RUNS_MAX).then_some(())?;
        let scope = QueryScope { stats: Arc::default(), ..self.scope.clone() };
        let rows = plan.run(plan.slots(&[])?, &scope, true).await.ok()?;
        stats.add_scans(&scope.stats);
        Some(rows)
    }

    async fn restrict_join(&self, node: &LogicalPlan, join: &Join) -> Option<LogicalPlan> {
        let keys: [Vec<Expr>; 2] = <(_, _)>::into(join.on.iter().cloned().unzip());
        let is_plain = join.null_equality == NullEquality::NullEqualsNothing;
        for &outer in outer_sides(join).iter().filter(|_| is_plain) {
            let joined = keys[1 - outer].iter().cloned().zip((0..).map(|key| (0, key))).collect();
            if let Some(path) = self.path(node.inputs()[1 - outer], joined)
                && let Some(new) = self.with_keys(node, outer, &keys[outer], &path).await
            {
                return Some(new);
            }
        }
        None
    }

    /// Finds a scan that an index serves with the values of `joined`, and not without them.
    fn path<'p>(&self, node: &'p LogicalPlan, joined: Joined) -> Option<Path<'p>> {
        if joined.is_empty() {
            return None;
        }
        if let LogicalPlan::TableScan(scan) = node {
            let gains = scan.fetch.is_none()
                && self.is_served(scan, joined.clone())
                && !self.is_served(scan, Vec::new());
            return gains.then_some(Path { inputs: Vec::new(), scan, joined });
        }
        node.inputs().into_iter().enumerate().find_map(|(nth, input)| {
            let mut path = self.path(input, scans::joined_in(node, nth, joined.clone()))?;
            path.inputs.insert(0, nth);
            Some(path)
        })
    }

    /// Returns a join with the keys of the input at `outer` as a filter of a scan, if they are few.
    async fn with_keys(
        &self,
        join: &LogicalPlan,
        outer: usize,
        keys: &[Expr],
        path: &Path<'_>,
    ) -> Option<LogicalPlan> {
        let (side, inner, stats) = (join.inputs()[outer], 1 - outer, Arc::default());
        let named = keys.iter().enumerate().map(|(nth, it)| it.clone().alias(format!("key#{nth}")));
        let all = named.chain(side.schema().columns().into_iter().map(Expr::from));
        let all = LogicalPlanBuilder::from(side.clone()).project(all).ok()?.build().ok()?;
        if all.exists(|it| Ok(it.expressions().iter().any(Expr::is_volatile))).ok()? {
            return None;
        }
        let rows = self.rows(all, &stats).await?;
        let columns = scans::in_table(path.joined.clone(), &path.scan.source.schema());
        let lists = columns.iter().map(|(column, (_, key))| among(column, rows.column(*key)));
        let lists = lists.collect::<Result<Vec<_>, _>>().ok()?;
        if lists.iter().any(|it| KEYS_MAX < it.list.len()) {
            return None;
        }
        let scan = filtered(path.scan, lists.into_iter().map(Expr::InList).collect()).ok()??;
        let input = replaced(join.inputs()[inner], &path.inputs, scan).ok()?;
        let mut join = with_input(join, inner, input).ok()?;
        // Otherwise the side stays, so that `EXPLAIN` shows it.
        if side.exists(may_vary).ok()? {
            join = with_input(&join, outer, values(&rows, keys.len(), side.schema()).ok()?).ok()?;
            self.scope.stats.add_scans(&stats);
        }
        Some(join)
    }

    /// Returns the filter of a scan with the values of its subqueries, if an index then serves it.
    async fn restrict_filter(&self, filter: &Filter, scan: &TableScan) -> Option<LogicalPlan> {
        let (mut subqueries, stats) = (Vec::new(), Arc::default());
        let list = filter.predicate.apply(|part| {
            if let Expr::ScalarSubquery(it) = part {
                subqueries.push((part, &it.subquery));
            }
            Ok(TreeNodeRecursion::Continue)
        });
        if list.is_err() || subqueries.is_empty() || self.is_served(scan, Vec::new()) {
            return None;
        }
        let mut predicate = filter.predicate.clone();
        for (subquery, plan) in subqueries {
            let rows = self.rows(LogicalPlan::clone(plan), &stats).await?;
            let value = match rows.num_rows() {
                0 => ScalarValue::try_from(rows.column(0).data_type()).ok()?,
                1 => ScalarValue::try_from_array(rows.column(0), 0).ok()?,
                _ => return None,
            };
            let fill = |it: Expr| {
                Ok(if it == *subquery {
                    Transformed::yes(lit(value.clone()))
                } else {
                    Transformed::no(it)
                })
            };
            predicate = predicate.transform_down(fill).ok()?.data;
        }
        let plan = LogicalPlan::Filter(Filter::try_new(predicate, Arc::clone(&filter.input)).ok()?);
        let plan = self.state.optimizer().optimize(plan, self.state, |_, _| {}).ok()?;
        let is_unserved = |it: &LogicalPlan| {
            Ok(matches!(it, LogicalPlan::TableScan(it) if !self.is_served(it, Vec::new())))
        };
        (!plan.exists(is_unserved).ok()?).then(|| {
            self.scope.stats.add_scans(&stats);
            plan
        })
    }
}

/// Returns whether an operator can have other rows when it runs again.
fn may_vary(node: &LogicalPlan) -> PlanResult<bool> {
    let is_subquery = |it: &Expr| Ok(matches!(it, Expr::ScalarSubquery(_)));
    Ok(match node {
        LogicalPlan::Limit(_) | LogicalPlan::Sort(_) => true,
        // A sum of floats depends on the order of its rows.
        LogicalPlan::Aggregate(it) if it.schema.iter().any(|it| it.1.data_type().is_floating()) => {
            true
        }
        LogicalPlan::TableScan(scan) => {
            scan.fetch.is_some() || !scans::is_stored(&source_as_provider(&scan.source)?)
        }
        _ => node.expressions().iter().any(|it| it.exists(is_subquery).unwrap_or(true)),
    })
}

/// Returns a plan with some rows, without their columns before `first`.
fn values(rows: &RecordBatch, first: usize, schema: &DFSchemaRef) -> PlanResult<LogicalPlan> {
    let literals = |row| {
        let columns = rows.columns()[first..].iter();
        columns.map(|it| ScalarValue::try_from_array(it, row).map(lit)).collect()
    };
    let (values, schema) = ((0..rows.num_rows()).map(literals), Arc::clone(schema));
    Ok(match rows.num_rows() {
        0 => LogicalPlan::EmptyRelation(EmptyRelation { produce_one_row: false, schema }),
        _ => LogicalPlan::Values(Values { schema, values: values.collect::<PlanResult<_>>()? }),
    })
}

/// Returns a scan with further filters, unless its table takes none of them.
fn filtered(scan: &TableScan, filters: Vec<Expr>) -> PlanResult<Option<LogicalPlan>> {
    let plain = LogicalPlan::TableScan(scan.clone());
    let filters = filters.into_iter().map(|it| normalize_col(it, &plain));
    let filters = filters.collect::<PlanResult<Vec<_>>>()?;
    let support = scan.source.supports_filters_pushdown(&Vec::from_iter(&filters))?;
    let taken = filters.into_iter().zip(support);
    let taken = taken.filter(|it| it.1 != TableProviderFilterPushDown::Unsupported);
    let (taken, mut scan) = (Vec::from_iter(taken.map(|it| it.0)), scan.clone());
    scan.filters.extend_from_slice(&taken);
    let input = Arc::new(LogicalPlan::TableScan(scan));
    conjunction(taken).map(|it| Filter::try_new(it, input).map(LogicalPlan::Filter)).transpose()
}

/// Returns a plan with another operator at the end of a path.
fn replaced(node: &LogicalPlan, path: &[usize], new: LogicalPlan) -> PlanResult<LogicalPlan> {
    let Some((&nth, rest)) = path.split_first() else { return Ok(new) };
    with_input(node, nth, replaced(node.inputs()[nth], rest, new)?)
}

fn with_input(node: &LogicalPlan, nth: usize, input: LogicalPlan) -> PlanResult<LogicalPlan> {
    let (mut input, mut places) = (Some(input), 0..);
    let edited = node.clone().map_children(|old| {
        let new = input.take_if(|_| places.next() == Some(nth));
        Ok(new.map_or(Transformed::no(old), Transformed::yes))
    });
    Ok(edited?.data)
}
