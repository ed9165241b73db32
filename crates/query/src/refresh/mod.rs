//! The refresh of a materialized view: which of its rows to replace, and by what (ADR 0108).
//!
//! The view's query is bound once, and [`rule`] derives from that plan how a change of its sources
//! changes its result. An incremental refresh runs to its end before it returns a row, so that the
//! whole query can take its place after any error.

#![expect(clippy::wildcard_enum_match_arm, reason = "a rule concerns a few kinds of nodes")]

use std::sync::{Arc, Mutex, OnceLock};

use datafusion::arrow::array::RecordBatch;
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::execution::{FunctionRegistry as _, SendableRecordBatchStream};
use datafusion::sql::sqlparser::ast::Query;
use futures::{StreamExt as _, stream};

use alluvium_relations::view::settings::of_stored_query;
use alluvium_scan::memory::feed::rows_of;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::sql::{Part, Statement};
use alluvium_semantics::error::Error;
use alluvium_sql::syntax::quoted_if_needed;
use alluvium_state_machine::catalog::{self, MaterializedView};
use alluvium_types::{LogIndex, QueryView, Rights};

use crate::exec::error_mapping::from_datafusion;
use crate::exec::slot::PoolCell;
use crate::plan::Planner;
use crate::plan::execution::ExecutedPlans;
use crate::plan::views::inner_scope;
use encoding::GroupSets;
use rule::Rule;
use run::{Context, Run};

mod delta;
mod encoding;
mod merge;
mod narrow;
mod replace;
mod rule;
mod run;
mod sources;

/// One refresh of a materialized view. Its statement returns the view's columns, and then the hash
/// and the state of each row's group.
#[derive(Debug)]
pub struct RefreshQuery {
    view: MaterializedView,
    /// Why it must evaluate the whole query, if its caller knows.
    forced: Option<String>,
    report: OnceLock<RefreshReport>,
    plans: ExecutedPlans,
}

/// What a refresh has decided once its statement has started.
#[derive(Debug)]
#[non_exhaustive]
pub struct RefreshReport {
    /// The stored rows that its result replaces, or else why that replaces them all.
    pub replaced: Result<Vec<RecordBatch>, String>,
    /// See [`alluvium_types::ViewRefresh::layout`].
    pub layout: u64,
    /// Whether the result can change while the sources do not.
    pub is_volatile: bool,
    /// The rows that it has read without a scan.
    rows_found: u64,
}

impl RefreshQuery {
    /// Returns the refresh from a view's position. With a reason, it evaluates the whole query.
    #[must_use]
    pub fn new(view: MaterializedView, forced: Option<String>) -> Arc<Self> {
        Arc::new(Self { view, forced, report: OnceLock::new(), plans: Arc::new(Mutex::default()) })
    }

    /// Returns it as a statement, to be run once.
    #[must_use]
    pub fn statement(self: &Arc<Self>) -> Statement {
        let name = quoted_if_needed(self.view.table.name.as_str());
        let part = Part { query: Arc::<Self>::clone(self), is_streaming: false, is_first: false };
        Statement::from(&format!("REFRESH MATERIALIZED VIEW {name}")).with_part(part)
    }

    /// Returns what it has decided.
    ///
    /// # Panics
    /// If its statement has not started.
    #[must_use]
    pub fn report(&self) -> &RefreshReport {
        self.report.get().expect("a refresh reports before it returns its rows")
    }

    /// Returns the rows that it has read so far.
    #[must_use]
    pub fn rows_read(&self) -> u64 {
        self.report.get().map_or(0, |it| it.rows_found) + run::rows_scanned(&self.plans)
    }

    /// Returns the position to start from, or why there is none.
    fn start(&self, rule: &Rule, layout: u64) -> Result<LogIndex, String> {
        let MaterializedView { definition, progress, .. } = &self.view;
        let reason = match (rule, &self.forced, progress.position) {
            (Rule::Full(reason), ..) => reason,
            (_, Some(reason), _) => reason.as_str(),
            _ if definition.populated_at.is_none() => "the view had no data",
            (.., None) => "the last refresh has read uncommitted changes",
            _ if progress.last.as_ref().is_none_or(|it| it.0.layout != layout) => {
                "another version has made the last refresh"
            }
            (.., Some(position)) => return Ok(position),
        };
        Err(reason.to_owned())
    }
}

/// A view's query with the session that it is bound in.
struct Prepared {
    query: Query,
    state: SessionState,
    scope: Arc<QueryScope>,
    sets: GroupSets,
}

impl Planner {
    async fn prepare_refresh(
        &self,
        view: &QueryView,
        defined_at: LogIndex,
        rights: Rights,
        outer: &QueryScope,
        memory_bytes: usize,
    ) -> Result<Prepared, Error> {
        let mode = of_stored_query(&view.query).0;
        let outer = QueryScope { user: view.owner.clone(), ..outer.clone() };
        let scope = inner_scope(view, (defined_at, outer.at), (rights, mode), &outer);
        let (query, mut state) = Box::pin(self.stored_query(view, &scope, memory_bytes)).await?;
        let sets = GroupSets::default();
        state.register_udf(Arc::new(sets.function())).map_err(Error::setup)?;
        Ok(Prepared { query, state, scope, sets })
    }

    /// Returns why each refresh of a new view would evaluate its whole query, if it would.
    pub(crate) async fn full_refresh_reason(
        &self,
        view: &QueryView,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<Option<&'static str>, Error> {
        let rights = scope.rights.clone();
        let prepared = self.prepare_refresh(view, scope.at, rights, scope, memory_bytes).await?;
        let context = Context { memory_bytes, pool: PoolCell::default(), plans: Arc::default() };
        match Run::of(&prepared, context) {
            Ok((_, Rule::Full(reason))) => Ok(Some(reason)),
            Ok(_) => Ok(None),
            Err(error) => Err(from_datafusion(error, &scope.stats, memory_bytes)),
        }
    }

    /// Starts a refresh, with the privileges of the view's owner.
    pub(crate) async fn refresh(
        &self,
        refresh: &RefreshQuery,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
        pool: &PoolCell,
    ) -> Result<SendableRecordBatchStream, Error> {
        let (metadata, query) = (scope.sources.view.as_ref(), &refresh.view.definition.query);
        let may_read = catalog::may_read_sources(metadata, query)?;
        let Some(rights) = catalog::owner_rights(metadata, query)?.filter(|_| may_read) else {
            return Err(alluvium_relations::identity::owner_lost(&refresh.view.table.name));
        };
        let prepared = self
            .prepare_refresh(&query.view, query.changed_at, rights, scope, memory_bytes)
            .await?;
        let (pool, plans) = (Arc::clone(pool), Arc::clone(&refresh.plans));
        let rows =
            Box::pin(started(refresh, &prepared, Context { memory_bytes, pool, plans })).await;
        rows.map_err(|error| from_datafusion(error, &scope.stats, memory_bytes))
    }
}

async fn started(
    refresh: &RefreshQuery,
    prepared: &Prepared,
    context: Context,
) -> PlanResult<SendableRecordBatchStream> {
    let (mut run, rule) = Run::of(prepared, context)?;
    let layout = rule.layout(&run);
    let position = refresh.start(&rule, layout);
    let changed = match position {
        Ok(position) => Box::pin(run.incremental(&rule, &refresh.view, position)).await,
        Err(reason) => Ok(Err(reason)),
    };
    // A change can fail where the query cannot: it may have a row that was corrected since.
    let changed = changed.unwrap_or_else(|error| {
        tracing::debug!(target: "alluvium_query", %error, "an incremental refresh failed");
        Err(run.why_failed().to_owned())
    });
    let (rows, replaced) = match changed {
        Ok(replace::Replacement { old, new }) => {
            let schema = new.first().map_or_else(encoding::no_columns, RecordBatch::schema);
            (rows_of(schema, stream::iter(new).map(Ok)), Ok(old))
        }
        Err(reason) => (Box::pin(run.whole(&rule)).await?, Err(reason)),
    };
    let (is_volatile, rows_found) = (run.is_volatile, run.rows_found);
    refresh.report.get_or_init(|| RefreshReport { replaced, layout, is_volatile, rows_found });
    Ok(rows)
}
