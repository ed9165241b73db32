//! Query planning: from SQL text through name lookup, the binder and DataFusion to a running plan.
//!
//! It recurses as deep as the statement nests, so it runs on `exec::planning_thread`.

use std::sync::{Arc, OnceLock};

use bound::BoundQuery;
use cacheability::is_repeatable;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::execution::{FunctionRegistry as _, SendableRecordBatchStream};
use datafusion::logical_expr::LogicalPlan;
use execution::Execution;
use futures::future::BoxFuture;
use point_lookup::is_point_lookup;
use session::SharedSession;

use alluvium_relations::lower::{self, Lowered, result::restore_columns};
use alluvium_relations::name_lookup::names_in;
use alluvium_relations::schemas;
use alluvium_relations::search::{self, first_rows::limit_scans, top_k::use_indexes};
use alluvium_relations::view_sources::for_storing;
use alluvium_scan::activity::registry::{Requester, cancel_function};
use alluvium_scan::cache::results::ResultLookup;
use alluvium_scan::cache::statements::StatementCache;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::sources::Sources;
use alluvium_scan::sql::Statement;
use alluvium_scan::table::local_files::{self, FileOpener};
use alluvium_semantics::error::Error;
use alluvium_sql::parser::ParsedQuery;
use alluvium_sql::syntax::normalized;
use alluvium_sql::syntax::{Names, Relation, precedence, tables_in};
use alluvium_system_tables::catalog::QueryCatalog;
use alluvium_system_tables::catalog::postgres::{PG_CATALOG, is_catalog_table};
use alluvium_system_tables::catalog::postgres::{
    definitions, effect_functions, object_functions, privileges, scans_only_catalog, settings,
    user_functions,
};

use crate::distributed::cluster::Hub;
use crate::distributed::coordinator::Coordinator;
use crate::exec::error_mapping::from_datafusion;
use crate::exec::slot::PoolCell;

pub(crate) mod bound;
pub(crate) mod cacheability;
pub(crate) mod columns;
mod effects;
pub(crate) mod execution;
pub(crate) mod formula;
mod generic;
mod point_lookup;
pub(crate) mod row_locks;
pub(crate) mod session;
mod shared_filters;
mod text_filters;
mod text_keys;
pub(crate) mod views;

/// A query that is ready to be lowered.
pub(crate) enum Input {
    /// As [`Planner::resolve`] returns it.
    Tree(Box<(ParsedQuery, Names)>),
    Bound(Arc<BoundQuery>),
}

impl Input {
    fn is_explained(&self) -> bool {
        match self {
            Self::Tree(resolved) => resolved.0.is_explained(),
            Self::Bound(query) => query.explain.is_some(),
        }
    }
}

/// Computes parts of an optimized plan early, and returns it with their results if that helps.
pub(crate) type Precompute = for<'a> fn(
    &'a LogicalPlan,
    &'a SharedSession,
    &'a QueryScope,
    &'a SessionState,
) -> BoxFuture<'a, PlanResult<Option<LogicalPlan>>>;

/// Plans the statements of an engine.
pub(crate) struct Planner {
    pub(crate) sources: Sources,
    pub(crate) session: SharedSession,
    pub(crate) hub: Arc<Hub>,
    pub(crate) formulas: formula::Formulas,
    pub(crate) statements: StatementCache,
    pub(crate) file_opener: OnceLock<FileOpener>,
}

impl Planner {
    /// Returns the session of one query, with the functions that depend on its user.
    pub(crate) fn state(
        &self,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<SessionState, Error> {
        let catalog = Arc::new(QueryCatalog::new(Arc::clone(scope)));
        let mut state = self.session.open(catalog, Arc::clone(&scope.stores), memory_bytes)?;
        alluvium_relations::view::settings::install(&scope.mode, &mut state);
        state.config_mut().set_extension(Arc::new(lower::TableTypes(columns::of_table)));
        state.config_mut().set_extension(Arc::new(lower::ForStoring(for_storing)));
        state.config_mut().options_mut().extensions.insert(scope.stop.clone());
        // Functions get this copy of the options when they run.
        if let Some(options) = &mut state.execution_props_mut().config_options {
            Arc::make_mut(options).extensions.insert(scope.stop.clone());
        }
        let start_ns = state
            .execution_props()
            .query_execution_start_time
            .and_then(|it| it.timestamp_nanos_opt());
        if let Some(now_ms) = scope.pending.now_ms.and_then(|ms| i64::try_from(ms).ok()) {
            let now = chrono::DateTime::from_timestamp_millis(now_ms);
            state.execution_props_mut().query_execution_start_time = now;
        }
        let requester = Requester { user: scope.user.clone(), rights: scope.rights.clone() };
        let functions = std::iter::once(cancel_function(&scope.queries, requester))
            .chain(scope.user.iter().flat_map(|user| user_functions(user.as_str())))
            .chain(alluvium_semantics::functions::clock::functions(start_ns, &scope.sources.clock))
            .chain(definitions(scope))
            .chain(privileges(scope))
            .chain(object_functions(scope))
            .chain(effect_functions(scope))
            .chain(settings(scope))
            .chain([alluvium_relations::changes::log_index(scope)])
            .chain([alluvium_relations::view_waits::wait_for_view(scope)])
            .chain([alluvium_relations::streams::stream_head(scope)]);
        for function in functions {
            state.register_udf(Arc::new(function)).map_err(Error::setup)?;
        }
        search::functions::install(&mut state, scope);
        alluvium_relations::changes::install(&mut state, scope);
        let opener = self.file_opener.get().copied().filter(|_| scope.within.is_none());
        local_files::install(&mut state, opener);
        Ok(state)
    }

    /// Plans one statement and starts it; no row is read before the answer is polled.
    pub(crate) async fn start(
        &self,
        sql: &Statement,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
        pool: &PoolCell,
        precompute: Precompute,
    ) -> Result<SendableRecordBatchStream, Error> {
        let mut input = self.input(sql, scope)?;
        let locked = row_locks::prepare(&mut input, &self.session, scope)?;
        if input.is_explained() {
            // It shows what is below a view.
            scope.require_read_all("EXPLAIN")?;
        }
        let mut lookup =
            sql.cache_key(&scope.mode).filter(|_| scope.stats.locked().is_none()).and_then(|key| {
                let key = if scope.describes_sources() { key + "\0sources" } else { key };
                ResultLookup::of(&key, &scope.dependencies, scope.user.as_ref(), &scope.rights)
            });
        if let Some(answer) =
            lookup.as_ref().and_then(|lookup| scope.results.get(lookup, &scope.stats))
        {
            return Ok(answer);
        }
        let (execution, columns) =
            self.optimize((sql, input), scope, memory_bytes, &mut lookup, Some(precompute)).await?;
        let batches = Execution { pool: Arc::clone(pool), ..execution }.start().await;
        let batches =
            batches.map_err(|error| from_datafusion(error, &scope.stats, memory_bytes))?;
        let batches = restore_columns(batches, &columns);
        let batches = row_locks::record(batches, locked, Arc::clone(&scope.stats))
            .map_err(|error| from_datafusion(error, &scope.stats, memory_bytes))?;
        Ok(match lookup {
            Some(lookup) => scope.results.keep(lookup, batches, &scope.stats),
            None => batches,
        })
    }

    /// Returns the optimized plan of a statement, and its columns with their SQL types. Takes
    /// `lookup` if the result must not be cached. A worker must get the plan of its coordinator, so
    /// it precomputes nothing.
    pub(crate) async fn optimize(
        &self,
        (sql, input): (&Statement, Input),
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
        lookup: &mut Option<ResultLookup>,
        precompute: Option<Precompute>,
    ) -> Result<(Execution, SchemaRef), Error> {
        let (lowered, mut state) = Box::pin(self.lowered(input, scope, memory_bytes)).await?;
        let columns = lowered.described(lowered.plan.schema().inner(), scope.mode.dialect);
        let plan = lowered.plan;
        let recovered = |error| from_datafusion(error, &scope.stats, memory_bytes);
        // One partition keeps changes in log order.
        let is_serial = is_point_lookup(&plan).map_err(recovered)?
            || scans_only_catalog(&plan).map_err(recovered)?
            || effects::are_ordered(&plan).map_err(recovered)?
            || alluvium_relations::changes::is_read_by(&plan).map_err(recovered)?;
        if is_serial {
            state.config_mut().options_mut().execution.target_partitions = 1;
        }
        *lookup = lookup.take().filter(|lookup| {
            lookup.matches_plan(&scope.dependencies) && matches!(is_repeatable(&plan), Ok(true))
        });
        let plan = self
            .optimize_once((sql, plan), scope, |it| optimized(it, scope, &state))
            .map_err(recovered)?;
        let plan = shared_filters::push_down(plan, &state).map_err(recovered)?;
        let restricted = match precompute {
            Some(it) => it(&plan, &self.session, scope, &state).await.map_err(recovered)?,
            None => None,
        };
        let is_local = is_serial || restricted.is_some();
        let plan =
            limit_scans(restricted.unwrap_or(plan)).and_then(use_indexes).map_err(recovered)?;
        // An approximate result depends on the index files and on the session's settings.
        lookup.take_if(|_| plan.transformed);
        let coordinator = Coordinator::of(&self.hub, sql, scope)
            .filter(|_| !is_local && !plan.transformed && scope.stats.locked().is_none());
        if plan.transformed {
            // The candidates are too few to be worth a second thread.
            state.config_mut().options_mut().optimizer.enable_round_robin_repartition = false;
        }
        let execution = Execution::of(plan.data, state, scope, memory_bytes).map_err(recovered)?;
        Ok((Execution { coordinator, ..execution }, columns))
    }

    pub(crate) fn input(&self, sql: &Statement, scope: &QueryScope) -> Result<Input, Error> {
        match sql.bound() {
            Some(query) => Ok(Input::Bound(query)),
            None => Ok(Input::Tree(Box::new(self.resolve(sql, scope)?))),
        }
    }

    /// Returns the plan of a query, and its session.
    pub(crate) async fn lowered(
        &self,
        input: Input,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<(Lowered, SessionState), Error> {
        let tables = match &input {
            Input::Tree(resolved) => resolved.1.tables().collect(),
            Input::Bound(query) => query.names(),
        };
        Box::pin(self.bind_views(&tables, scope, memory_bytes)).await?;
        let state = self.state(scope, memory_bytes)?;
        let plan = match input {
            Input::Tree(resolved) => lower::statement(&resolved.0, &state),
            Input::Bound(query) => query.lower(&state),
        };
        let plan = plan.map_err(|error| from_datafusion(error, &scope.stats, memory_bytes))?;
        Ok((plan, state))
    }

    /// Returns the tree of a query, with its names as the catalog spells them.
    pub(crate) fn resolve(
        &self,
        sql: &Statement,
        scope: &QueryScope,
    ) -> Result<(ParsedQuery, Names), Error> {
        let mut query = sql.sql().query()?;
        let names = self.names_of(tables_in(&query.body), None, scope)?;
        names.fold(&mut query.body);
        precedence::restore(&mut query.body);
        Ok((query, names))
    }

    /// Returns the names that a statement may mean which reads some tables, and may change one.
    pub(crate) fn names_of(
        &self,
        mut read: Vec<Relation>,
        changed: Option<&Relation>,
        scope: &QueryScope,
    ) -> Result<Names, Error> {
        let mut built_in = Vec::new();
        read.retain(|relation| {
            let (schema, table) = match &relation.parts[..] {
                // `pg_catalog` comes first on every search path.
                [table] if is_catalog_table(&normalized(table)) => (PG_CATALOG.to_owned(), table),
                [database, schema, table]
                    if schemas::is_built_in(&schema.value)
                        && schemas::is_own_database(database, scope) =>
                {
                    (normalized(schema), table)
                }
                _ => return true,
            };
            built_in.push((relation.clone(), schema, normalized(table)));
            false
        });
        read.splice(0..0, changed.cloned());
        let mut names = names_in(&read, scope)?;
        built_in
            .into_iter()
            .for_each(|(written, schema, table)| names.add_built_in(&written, schema, table));
        Ok(names)
    }
}

impl Execution {
    /// Returns the execution of an optimized plan on this node.
    fn of(
        plan: LogicalPlan,
        state: SessionState,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> PlanResult<Self> {
        let plan = text_filters::read_as_views(text_keys::read_as_views(plan)?)?;
        let (scope, pool) = (Arc::clone(scope), PoolCell::default());
        Ok(Self { state, plan, memory_bytes, scope, coordinator: None, pool, plans: None })
    }

    /// As [`Self::of`], for a bound plan. Its result is exact: it searches no vector index.
    pub(crate) fn local(
        plan: LogicalPlan,
        state: SessionState,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> PlanResult<Self> {
        let plan = shared_filters::push_down(optimized(plan, scope, &state)?, &state)?;
        Self::of(limit_scans(plan)?, state, scope, memory_bytes)
    }
}

/// Optimizes a bound plan.
fn optimized(
    mut plan: LogicalPlan,
    scope: &QueryScope,
    state: &SessionState,
) -> PlanResult<LogicalPlan> {
    if !scope.bound().is_empty() {
        plan = alluvium_relations::view::query::inline(plan)?;
    }
    // The optimizer computes what is constant.
    let plan = lower::inlining::optimize(effects::keep_effects(plan)?, state)?;
    effects::none_in_explain(plan)
}
