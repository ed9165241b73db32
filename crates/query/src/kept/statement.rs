//! Plans a statement for all that have its shape: finds its pinned slots, and compiles its queries.

use std::sync::Arc;

use datafusion::sql::sqlparser::ast;

use alluvium_scan::scope::QueryScope;
use alluvium_scan::sql::Statement;
use alluvium_sql::parser::{ParsedQuery, Slot};
use alluvium_sql::slots;
use alluvium_sql::statement::Plan;
use alluvium_sql::syntax::{locking, split_version};

use super::cache::Shape;
use super::compile::{Compiler, Unkept};
use super::plan::KeptPlan;
use super::write::{KeptWrite, Outline};
use crate::plan::bound::BoundQuery;
use crate::plan::{Input, Planner};

/// How often a statement is bound to find its pinned slots. Those that are left are pinned.
const BINDINGS_MAX: usize = 24;

#[derive(Debug)]
pub(crate) enum Kept {
    Query(Arc<KeptPlan>),
    Write(Box<KeptWrite>),
}

/// A statement that is bound.
struct Bound {
    /// What a write does with the results of its queries.
    outline: Option<Outline>,
    queries: Vec<Arc<BoundQuery>>,
}

/// What is the same for each step of the planning of one statement.
struct Planning<'a> {
    planner: &'a Planner,
    sql: &'a Statement,
    shape: &'a Shape,
    scope: &'a QueryScope,
    memory_bytes: usize,
}

fn is_same(one: &BoundQuery, other: &BoundQuery) -> bool {
    let (own, others) = (&one.binding, &other.binding);
    let has_same_name = |id| own.columns[id].name == others.columns[id].name;
    one.plan.rel == other.plan.rel
        && own.intermediates == others.intermediates
        && own.columns.types().eq(others.columns.types())
        && one.plan.rel.columns().into_iter().all(has_same_name)
}

fn edited(query: &BoundQuery, edit: impl FnOnce(&mut alluvium_sql::Rel)) -> BoundQuery {
    let mut plan = Plan { rel: query.plan.rel.clone(), lock: query.plan.lock };
    edit(&mut plan.rel);
    BoundQuery { plan, binding: Arc::clone(&query.binding), locked: None, explain: None }
}

/// Returns a query with the values of its slots.
pub(super) fn filled(query: &BoundQuery, values: &[alluvium_sql::parser::SlotValue]) -> BoundQuery {
    edited(query, |rel| slots::fill(rel, values))
}

impl Planner {
    /// Makes and caches the plan of a shape. It must run on a planning thread.
    ///
    /// The plan holds the cancellation flag of `scope`. The caller then sets that, so a function
    /// that would take long fails, and its statement gets a whole plan that can be cancelled.
    pub(crate) async fn keep(
        &self,
        (sql, shape): (&Statement, &Shape),
        scope: &QueryScope,
        memory_bytes: usize,
    ) -> Option<Arc<Kept>> {
        let planning = Planning { planner: self, sql, shape, scope, memory_bytes };
        let kept = match Box::pin(planning.kept()).await {
            Ok((kept, pinned)) => Some((Arc::new(kept), pinned)),
            Err(Unkept::Never) => None,
            Err(Unkept::Failed) => return None,
        };
        // Some definitions have no versions, so it may have read a later one.
        if scope.sources.view.defined_at() != Some(shape.defined_at) {
            return None;
        }
        shape.keep(&self.statements, kept.clone());
        kept.map(|it| it.0)
    }
}

impl Planning<'_> {
    /// Returns a scope in which nothing has been planned.
    fn scope(&self) -> Arc<QueryScope> {
        let dependencies = Arc::new(self.scope.results.dependencies(true));
        let (bound, stats) = Default::default();
        Arc::new(QueryScope { bound, stats, dependencies, ..self.scope.clone() })
    }

    async fn kept(&self) -> Result<(Kept, Vec<usize>), Unkept> {
        let first = self.bind(self.sql).await?;
        // Most statements that need a whole plan are found here, at the cost of one more.
        let mut plans = self.compile(&first.queries).await?;
        let all = 0..self.shape.slots.len();
        let is_open = |slot: &usize| self.shape.pinned.as_ref().is_none_or(|it| !it.contains(slot));
        let mut untried = vec![Vec::from_iter(all.clone().filter(is_open))];
        let (mut free, mut queries) = (Vec::new(), first.queries.clone());
        for _ in 0..BINDINGS_MAX {
            let Some(mut group) = untried.pop().filter(|it| !it.is_empty()) else { break };
            let tried = [&free[..], &group].concat();
            match self.marked(&first, &tried).await {
                Some(marked) => (free, queries) = (tried, marked),
                None if group.len() == 1 => {}
                None => untried.extend([group.split_off(group.len() / 2), group]),
            }
        }
        if !free.is_empty() {
            plans = self.compile(&queries).await.map_err(|_unkept| Unkept::Never)?;
        }
        let kept = match first.outline {
            Some(outline) => Kept::Write(Box::new(KeptWrite {
                outline,
                queries: queries.into_iter().zip(plans).collect(),
            })),
            None => Kept::Query(plans.remove(0)),
        };
        Ok((kept, all.filter(|it| !free.contains(it)).collect()))
    }

    /// Returns the queries with some slots marked, if the binder depends on none of their values.
    async fn marked(&self, first: &Bound, tried: &[usize]) -> Option<Vec<Arc<BoundQuery>>> {
        let others = Vec::from_iter(tried.iter().map(|it| self.shape.slots[*it].substitute(*it)));
        let marks =
            Vec::from_iter(tried.iter().copied().zip(others.iter().map(|it| it.value.clone())));
        let second = self.bind(&self.sql.sql().with_slots(others).into()).await.ok()?;
        let marked = second
            .queries
            .iter()
            .map(|it| edited(it, |rel| slots::mark(rel, &it.binding.columns, &marks)));
        let marked = Vec::from_iter(marked.map(Arc::new));
        let values = Vec::from_iter(self.shape.slots.iter().map(|it: &Slot| it.value.clone()));
        let is_equal = first.outline == second.outline
            && first.queries.len() == marked.len()
            && first
                .queries
                .iter()
                .zip(&marked)
                .all(|(own, it)| is_same(own, &filled(it, &values)))
            && tried.iter().all(|slot| marked.iter().any(|it| slots::has(&it.plan.rel, *slot)));
        is_equal.then_some(marked)
    }

    async fn bind(&self, sql: &Statement) -> Result<Bound, Unkept> {
        let (planner, scope) = (self.planner, self.scope());
        if sql.is_change() {
            let tree = sql.sql().parse().map_err(|_invalid| Unkept::Failed)?;
            let change = Box::pin(planner.change(sql, tree, &scope, self.memory_bytes)).await?;
            let (outline, queries) = Outline::of(change, sql).ok_or(Unkept::Never)?;
            return Ok(Bound { outline: Some(outline), queries });
        }
        let (parsed, names) = planner.resolve(sql, &scope)?;
        let ParsedQuery { explain: None, body: ast::Statement::Query(query) } = &parsed else {
            return Err(Unkept::Never);
        };
        if !locking::modes(query).is_empty() {
            return Err(Unkept::Never);
        }
        let tables = Vec::from_iter(names.tables());
        Box::pin(planner.bind_views(&tables, &scope, self.memory_bytes)).await?;
        let bound = BoundQuery::of(query, &planner.state(&scope, self.memory_bytes)?)?;
        Ok(Bound { outline: None, queries: vec![Arc::new(bound)] })
    }

    async fn compile(&self, queries: &[Arc<BoundQuery>]) -> Result<Vec<Arc<KeptPlan>>, Unkept> {
        let mut plans = Vec::new();
        for query in queries {
            let reads_past = query.names().iter().any(|it| split_version(it.1).version.is_some());
            if reads_past || query.plan.lock.is_some() || query.calls_table_function() {
                return Err(Unkept::Never);
            }
            let (input, scope) =
                (Input::Bound(Arc::clone(query)), query.with_empty_tables(&self.scope()));
            let (lowered, state) =
                Box::pin(self.planner.lowered(input, &scope, self.memory_bytes)).await?;
            let compiler = Compiler::new(&self.planner.session, &scope, self.shape.slots.len());
            plans.push(Arc::new(compiler.plan(lowered, &state, self.shape.defined_at)?));
        }
        Ok(plans)
    }
}
