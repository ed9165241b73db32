//! Gives the inner side of a join its keys in a whole plan, as a kept join does when it runs.
//!
//! If the ordered index serves one side, its keys are computed while the statement is planned. They
//! become a filter of the other side's scan, provided that an index then serves that too.

use std::sync::Arc;

use datafusion::common::NullEquality;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::datasource::source_as_provider;
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::expr_rewriter::normalize_col;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{
    Expr, Filter, Join, LogicalPlan, LogicalPlanBuilder, TableProviderFilterPushDown, TableScan,
};

use alluvium_scan::key_lookup::KEYS_MAX;
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::mode::Distribution;

use super::{Compiler, Joined, outer_sides, scans};
use crate::kept::plan::among;
use crate::plan::session::SharedSession;

/// Rewrites optimized plans.
pub(crate) struct InnerSides<'a> {
    pub(crate) session: &'a SharedSession,
    pub(crate) scope: &'a QueryScope,
    pub(crate) state: &'a SessionState,
}

/// The way from the input of a join to a scan that has its keys.
struct Path<'p> {
    /// For each operator on it, the position of the next among its inputs.
    inputs: Vec<usize>,
    scan: &'p TableScan,
    joined: Joined,
}

impl InnerSides<'_> {
    /// Returns the plan with such filters, if it gets any.
    pub(crate) async fn restrict(&self, plan: &LogicalPlan) -> PlanResult<Option<LogicalPlan>> {
        if !self.scope.allows_indexes() || self.scope.pending.distribution == Some(Distribution::On)
        {
            return Ok(None);
        }
        let mut new = match plan {
            LogicalPlan::Join(join) => self.restrict_join(plan, join).await?,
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

    async fn restrict_join(
        &self,
        node: &LogicalPlan,
        join: &Join,
    ) -> PlanResult<Option<LogicalPlan>> {
        let keys: [Vec<Expr>; 2] = <(_, _)>::into(join.on.iter().cloned().unzip());
        let is_plain = join.null_equality == NullEquality::NullEqualsNothing;
        for &outer in outer_sides(join).iter().filter(|_| is_plain) {
            let (inner, inputs) = (1 - outer, node.inputs());
            let joined = keys[inner].iter().cloned().zip((0..).map(|key| (0, key))).collect();
            if let Some(path) = self.path(inputs[inner], joined)
                && let Some(filters) = self.filters(inputs[outer], &keys[outer], &path).await
                && let Some(scan) = filtered(path.scan, filters)?
            {
                let input = replaced(inputs[inner], &path.inputs, scan)?;
                return with_input(node, inner, input).map(Some);
            }
        }
        Ok(None)
    }

    /// Finds a scan that an index serves with the values of `joined`, and not without them.
    fn path<'p>(&self, node: &'p LogicalPlan, joined: Joined) -> Option<Path<'p>> {
        if joined.is_empty() {
            return None;
        }
        if let LogicalPlan::TableScan(scan) = node {
            let is_served = |joined| self.compiler().scan(scan, joined, self.state).is_ok();
            let gains = scan.fetch.is_none() && is_served(joined.clone()) && !is_served(Vec::new());
            return gains.then_some(Path { inputs: Vec::new(), scan, joined });
        }
        node.inputs().into_iter().enumerate().find_map(|(nth, input)| {
            let mut path = self.path(input, scans::joined_in(node, nth, joined.clone()))?;
            path.inputs.insert(0, nth);
            Some(path)
        })
    }

    /// Returns the conditions that the keys of the outer side put on a scan, if they are few.
    async fn filters(
        &self,
        outer: &LogicalPlan,
        keys: &[Expr],
        path: &Path<'_>,
    ) -> Option<Vec<Expr>> {
        // The whole plan computes the same keys again.
        if outer.exists(may_vary).ok()? || keys.iter().any(Expr::is_volatile) {
            return None;
        }
        let named = keys.iter().enumerate().map(|(nth, it)| it.clone().alias(nth.to_string()));
        let keys = LogicalPlanBuilder::from(outer.clone()).project(named).ok()?.build().ok()?;
        // What it reads is recorded by the whole plan.
        let scope = QueryScope { stats: Arc::default(), ..self.scope.clone() };
        let plan = self.compiler().optimized(keys, self.state).ok().filter(|it| !it.is_heavy)?;
        let keys = plan.run(plan.slots(&[])?, &scope, true).await.ok()?;
        let columns = scans::in_table(path.joined.clone(), &path.scan.source.schema());
        let lists = columns.iter().map(|(column, (_, key))| among(column, keys.column(*key)));
        let lists = lists.collect::<Result<Vec<_>, _>>().ok()?;
        (lists.iter().all(|it| it.list.len() <= KEYS_MAX))
            .then(|| lists.into_iter().map(Expr::InList).collect())
    }
}

/// Returns whether an operator can have other rows when it runs again.
fn may_vary(node: &LogicalPlan) -> PlanResult<bool> {
    let is_subquery = |it: &Expr| Ok(matches!(it, Expr::ScalarSubquery(_)));
    let varies = |it: &Expr| it.is_volatile() || it.exists(is_subquery).unwrap_or(true);
    Ok(match node {
        LogicalPlan::Limit(_) | LogicalPlan::Sort(_) => true,
        // A sum of floats depends on the order of its rows.
        LogicalPlan::Aggregate(it) if it.schema.iter().any(|it| it.1.data_type().is_floating()) => {
            true
        }
        LogicalPlan::TableScan(scan) => {
            scan.fetch.is_some() || !scans::is_stored(&source_as_provider(&scan.source)?)
        }
        _ => node.expressions().iter().any(varies),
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
