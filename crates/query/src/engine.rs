//! The query engine: takes SQL text, and returns a stream of batches.
//!
//! Every part of a statement is read as of the request's log index, or of an earlier one that the
//! statement names with `AS OF`.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use datafusion::arrow::datatypes::SchemaRef;
use futures::FutureExt as _;
use tokio::sync::oneshot;

use alluvium_relations::search::description::{self, IndexInfo, SearchTarget};
use alluvium_scan::activity::registry;
use alluvium_scan::activity::registry::{Registration, RunningQueries, RunningQuery};
use alluvium_scan::cache::file_statistics::FileStatistics;
use alluvium_scan::cache::footers::Footers;
use alluvium_scan::cache::log_rows::LogRowCache;
use alluvium_scan::cache::pinned_files::Pins;
use alluvium_scan::cache::results::ResultCache;
use alluvium_scan::cache::sketches::Sketches;
use alluvium_scan::key_lookup::KeyCaches;
use alluvium_scan::metrics::{CacheReads, Seconds};
use alluvium_scan::request::{CancelToken, QueryRequest};
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::uncommitted::Pending;
use alluvium_scan::snapshot::{DatasetAt, SharedView};
use alluvium_scan::sources::Sources;
use alluvium_scan::spill::SpillDirectory;
use alluvium_scan::sql::Statement;
use alluvium_scan::stats::QueryStats;
use alluvium_scan::stores::QueryStores;
use alluvium_scan::table::local_files::FileOpener;
use alluvium_scan::tombstones::Resolver;
use alluvium_semantics::cancellation::CancelFlag;
use alluvium_semantics::error::Error;
use alluvium_sql::syntax::SYSTEM;
use alluvium_state_machine::Previewed;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_stdx::Spawner;
use alluvium_stdx::memory::scaled;
use alluvium_types::{LogIndex, Rights, UserName};

use crate::distributed::cluster::Hub;
use crate::exec::admission::AdmissionQueue;
use crate::exec::planning_thread::on_planning_thread;
use crate::exec::runner;
use crate::exec::slot::{PoolCell, Slot};
use crate::exec::stream::{Limits, QueryStream, Running};
use crate::kept::{KeptPart, restrict_inner_sides};
use crate::plan::Planner;
use crate::plan::session::SharedSession;
use crate::refresh::RefreshQuery;

use kept::Candidate;

pub(crate) mod activity;
mod by_key;
mod caches;
pub(crate) mod feed;
mod history;
mod kept;
mod predicate;
pub(crate) mod probes;
mod statements;
mod worker;

/// Bytes of Parquet footers that are kept decoded.
const FOOTER_CACHE_BYTES: usize = 64 * 1024 * 1024;

/// How many queries may hand rows on at once, for each thread that they have.
const STREAMING_QUERIES: usize = 4;

/// Bytes that a statement about running queries may hold.
const MONITORING_BYTES: usize = 16 * 1024 * 1024;
/// How many of them run at once.
const MONITORING_QUERIES: usize = 2;
/// And how long one may take, so that nobody keeps others from asking.
const MONITORING_TIME_MAX: Duration = Duration::from_secs(5);

/// How queries run.
#[derive(Debug, Clone)]
pub struct QueryConfig {
    /// Bytes that one query may hold before it spills, unless its request says less.
    pub memory_bytes: usize,
    /// How many queries that keep rows hold so much at once; at least one. The others of them wait, within their time.
    pub concurrent_queries: usize,
    /// How many statements of one kind may wait; one more ends with [`Error::QueueFull`].
    pub queue_len: usize,
    /// How long a reader may be idle before its query yields its slot to a waiting one.
    pub idle_after: Duration,
    /// Where it spills to.
    pub spill_dir: PathBuf,
    /// How many parts of a plan run at once.
    pub target_partitions: usize,
    /// How long a query may take, unless its request says otherwise.
    pub default_timeout_ms: u64,
    /// Bytes of resolved tombstones that are kept for all queries.
    pub tombstone_cache_bytes: usize,
    /// Bytes of decoded rows of the log that are kept for all queries.
    pub delta_cache_bytes: usize,
    /// Bytes of files of pinned datasets that are kept for all queries.
    pub pinned_bytes: usize,
    /// Bytes of answers that are kept; none are with zero.
    pub answers_bytes: usize,
}

/// Answers queries. Made once; queries, and clones of it, share its caches.
#[derive(Clone)]
pub struct QueryEngine {
    /// The metadata, with the table names of the branch that it reads.
    view: SharedView,
    /// The index at which names are resolved, unless it is that of the query.
    names_at: Option<LogIndex>,
    config: QueryConfig,
    planner: Arc<Planner>,
    general: QueryPool,
    /// For those that only hand rows on, which would wait for nothing but others' memory.
    streaming: QueryPool,
    /// For statements about those that run, which must be answered also when these have everything else.
    monitoring: QueryPool,
    /// For changes of administrators, which are only planned: they must be able to remove who has all other places.
    admin: QueryPool,
    resolver: Arc<Resolver>,
    footers: Arc<Footers>,
    log_rows: Arc<LogRowCache>,
    key_caches: Arc<KeyCaches>,
    table_oids: Arc<alluvium_scan::oids::TableOids>,
    file_statistics: Arc<FileStatistics>,
    sketches: Arc<Sketches>,
    pins: Arc<Pins>,
    results: Arc<ResultCache>,
    cache_reads: CacheReads,
    queries: Arc<RunningQueries>,
    spill: SpillDirectory,
}

/// Where a statement runs, and the memory that those have who run there.
#[derive(Clone)]
struct QueryPool {
    spawner: Arc<dyn Spawner>,
    memory: Arc<AdmissionQueue>,
    /// Places for statements that are planned and not run: each takes a thread.
    plans: Arc<AdmissionQueue>,
    /// The most that one has.
    memory_bytes: usize,
    /// The longest that one may take.
    time_max: Duration,
}

impl QueryPool {
    /// Returns a pool for some running queries of `memory_bytes` each, and for some waiting ones.
    fn new(spawner: Arc<dyn Spawner>, memory_bytes: usize, [queries, waiting]: [usize; 2]) -> Self {
        let memory = Arc::new(AdmissionQueue::new(memory_bytes, queries, waiting));
        let plans = Arc::new(AdmissionQueue::new(1, queries, waiting));
        Self { spawner, memory, plans, memory_bytes, time_max: Duration::MAX }
    }

    fn memory_of(&self, request: &QueryRequest) -> usize {
        let limit = self.memory_bytes;
        request.memory_bytes.map_or(limit, |asked| asked.min(limit))
    }
}

/// Returns whether a statement lists or cancels running queries.
fn is_monitoring(sql: &Statement) -> bool {
    sql.reads(&[SYSTEM, "queries"]) || sql.calls(&["cancel_query", "pg_cancel_backend"])
}

impl std::fmt::Debug for QueryEngine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("QueryEngine").field("config", &self.config).finish_non_exhaustive()
    }
}

impl QueryEngine {
    /// Returns an engine over `sources`, whose queries run in tasks of `spawner`. Nothing that must not wait may run
    /// on its threads.
    ///
    /// # Errors
    /// [`Error::Setup`] when DataFusion cannot be configured.
    pub fn new(
        config: QueryConfig,
        sources: Sources,
        spawner: Arc<dyn Spawner>,
    ) -> Result<Self, Error> {
        let session = SharedSession::new(config.spill_dir.clone(), config.target_partitions)?;
        let view = Arc::clone(&sources.view);
        let resolver = Arc::new(Resolver::new(view, config.tombstone_cache_bytes));
        let footers = Arc::new(Footers::new(scaled(FOOTER_CACHE_BYTES)));
        let log_rows = Arc::new(LogRowCache::new(config.delta_cache_bytes));
        let cache_reads = CacheReads::default();
        let pins = Arc::new(Pins::new(config.pinned_bytes, &cache_reads, &spawner));
        let results = Arc::new(ResultCache::new(config.answers_bytes, &cache_reads));
        let (full, waiting) = (config.concurrent_queries.max(1), config.queue_len);
        let general = QueryPool::new(Arc::clone(&spawner), config.memory_bytes, [full, waiting]);
        let streaming = STREAMING_QUERIES.saturating_mul(config.target_partitions.max(2));
        let places = [streaming.max(full), waiting];
        let [streaming, admin] =
            [(); 2].map(|()| QueryPool::new(Arc::clone(&spawner), config.memory_bytes, places));
        let key_caches = KeyCaches::new(config.spill_dir.join("runs"), Arc::clone(&spawner));
        let monitoring = QueryPool::new(
            spawner,
            MONITORING_BYTES.min(config.memory_bytes),
            [MONITORING_QUERIES, waiting],
        );
        let monitoring = QueryPool { time_max: MONITORING_TIME_MAX, ..monitoring };
        let planner = Arc::new(Planner {
            sources,
            session,
            hub: Arc::new(Hub::new(full)),
            formulas: Default::default(),
            statements: Default::default(),
            file_opener: Default::default(),
        });
        let queries = Arc::new(RunningQueries::new(Arc::clone(&planner.sources.clock)));
        Ok(Self {
            view: Arc::clone(&planner.sources.view),
            names_at: None,
            table_oids: Arc::default(),
            key_caches: Arc::new(key_caches),
            spill: SpillDirectory::new(config.spill_dir.clone()),
            config,
            planner,
            general,
            streaming,
            monitoring,
            admin,
            resolver,
            footers,
            log_rows,
            file_statistics: Arc::default(),
            sketches: Arc::default(),
            pins,
            results,
            cache_reads,
            queries,
        })
    }

    /// Runs statements about running queries in tasks of `spawner`, whose threads nothing else may have.
    #[must_use]
    pub fn with_spare(mut self, spawner: Arc<dyn Spawner>) -> Self {
        self.monitoring.spawner = spawner;
        self
    }

    /// Runs statements that only hand rows on in tasks of `spawner`: a join may keep the threads of others for minutes.
    #[must_use]
    pub fn with_light(mut self, spawner: Arc<dyn Spawner>) -> Self {
        self.streaming.spawner = spawner;
        self
    }

    /// Returns where a statement runs.
    fn pool_of(&self, sql: &Statement) -> &QueryPool {
        if is_monitoring(sql) {
            return &self.monitoring;
        }
        match sql.is_streaming(|function| self.planner.session.is_aggregate(function)) {
            true => &self.streaming,
            false => &self.general,
        }
    }

    /// Runs one statement.
    ///
    /// # Errors
    /// Why it is refused or cannot be planned; failures while running come through the stream.
    pub async fn run(
        &self,
        sql: impl Into<Statement>,
        request: QueryRequest,
    ) -> Result<QueryStream, Error> {
        self.run_statement(&sql.into(), request).boxed().await
    }

    async fn run_statement(
        &self,
        sql: &Statement,
        request: QueryRequest,
    ) -> Result<QueryStream, Error> {
        if request.pending.zone.is_some() {
            sql.sql().require_offsets()?;
        }
        let requester = (request.rights.clone(), request.user.clone());
        let scope = self.scope(request.at, &request.pending, requester)?;
        let scope = Arc::new(QueryScope { settings: request.settings.clone(), ..scope });
        // A kept plan does not pay for choosing a pool, unless it needs a whole one after all.
        let candidate = self.candidate(sql, &scope).filter(|_| !is_monitoring(sql));
        let chosen =
            (!candidate.as_ref().is_some_and(Candidate::has_plan)).then(|| self.pool_of(sql));
        let pool = chosen.unwrap_or(&self.streaming);
        let default = Duration::from_millis(self.config.default_timeout_ms);
        let timeout = request.timeout.unwrap_or(default).min(pool.time_max);
        let mut limits = Limits::new(timeout, request.cancel.cancelled());
        let mut listed = self.list(sql.text(), &request, &scope);
        let memory_bytes = pool.memory_of(&request);
        let mut is_complete = false;
        let started = async {
            if let Some(candidate) = candidate
                && let Some(rows) = self.run_kept(sql, candidate, pool, &scope).await
            {
                is_complete = true;
                self.count_plan("hit");
                return Ok(rows);
            }
            self.count_plan("miss");
            let pool = chosen.unwrap_or_else(|| self.pool_of(sql));
            let (stop, memory) = (scope.stop.clone(), (Arc::clone(&pool.memory), memory_bytes));
            let (tell, planned) = oneshot::channel();
            let sql = sql.bound::<KeptPart>().map_or_else(|| sql.clone(), |part| part.unkept(sql));
            let started = self.start(sql, Arc::clone(&scope), memory, tell);
            runner::start(pool.spawner.as_ref(), stop, planned, started).await
        };
        let started = limits.hold(started).await;
        let batches = started.inspect_err(|error| listed.end(error.kind().name()))?;
        listed.begin();
        let row_limit = request.row_limit;
        let running = Running { batches, limits, row_limit, memory_bytes, listed };
        let mut stream = QueryStream::new(request.at, Arc::clone(&scope.stats), running);
        stream.is_complete = is_complete;
        Ok(stream)
    }

    /// Returns how long queries took since the engine was made, by how they ended.
    #[must_use]
    pub fn seconds(&self) -> Seconds {
        self.queries.seconds().clone()
    }

    /// Enables the functions that read local files. Only the first call has an effect.
    pub fn allow_local_files(&self, open: FileOpener) {
        self.planner.file_opener.get_or_init(|| open);
    }

    /// Returns where writes spill to.
    #[must_use]
    pub fn spill_directory(&self) -> &SpillDirectory {
        &self.spill
    }

    /// Returns how many queries have not ended.
    #[must_use]
    pub fn running(&self) -> usize {
        self.queries.all().len()
    }

    fn list(&self, sql: &str, request: &QueryRequest, scope: &QueryScope) -> Registration {
        let clock = &scope.sources.clock;
        self.queries.list(RunningQuery {
            user: request.user.clone(),
            sql: registry::shown(sql),
            at: request.at,
            begun_at_ms: clock.wall_ms(),
            begun_at_ns: clock.monotonic_ns(),
            has_begun: Arc::default(),
            is_write: false,
            holders: scope.stop.holders(),
            cancel: request.cancel.clone(),
            stats: Arc::clone(&scope.stats),
        })
    }

    /// Describes what a search of a table or a view, by its exact name, can use.
    ///
    /// # Errors
    /// If it does not exist, or `rights` do not allow reading it.
    pub fn search_target(
        &self,
        name: &str,
        at: LogIndex,
        rights: &Rights,
    ) -> Result<SearchTarget, Error> {
        description::target(
            name,
            &Arc::new(self.scope(at, &Arc::default(), (rights.clone(), None))?),
        )
    }

    /// Describes the indexes of a table. It checks no privilege.
    ///
    /// # Errors
    /// If the metadata cannot be read at `at`.
    pub fn indexes(&self, table: DatasetRecord, at: LogIndex) -> Result<Vec<IndexInfo>, Error> {
        let sources = &self.planner.sources;
        description::indexes(sources, &DatasetAt::of(&sources.view, table, at)?)
    }

    /// Plans what is not run here, in its turn and within the time of a statement.
    async fn plan<T, F>(
        &self,
        pool: &QueryPool,
        work: impl FnOnce() -> F + Send + 'static,
    ) -> Result<T, Error>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Error>>,
    {
        let planned = async {
            let place = pool.plans.take(1).await?;
            // It goes with the work: planning that nobody waits for any more still counts.
            on_planning_thread(move || async move {
                let _place = place;
                work().await
            })
            .await
        };
        let timeout = Duration::from_millis(self.config.default_timeout_ms).min(pool.time_max);
        let never = CancelToken::default();
        Limits::new(timeout, never.cancelled()).hold(planned).await
    }

    /// Plans a statement once there is memory for it, and starts it.
    fn start(
        &self,
        sql: Statement,
        scope: Arc<QueryScope>,
        (memory, memory_bytes): (Arc<AdmissionQueue>, usize),
        planned: oneshot::Sender<SchemaRef>,
    ) -> impl Future<Output = Result<(SchemaRef, Slot), Error>> + use<> {
        let (planner, idle_after) = (Arc::clone(&self.planner), self.config.idle_after);
        async move {
            let permit = memory.take(memory_bytes).await?;
            // The share goes with the work: planning that nobody waits for any more still counts.
            on_planning_thread(move || async move {
                let pool = PoolCell::default();
                let write = Box::pin(planner.explained_write(&sql, &scope, memory_bytes)).await?;
                let sql = write.unwrap_or(sql);
                let batches = match sql.bound::<RefreshQuery>() {
                    Some(it) => Box::pin(planner.refresh(&it, &scope, memory_bytes, &pool)).await,
                    None => {
                        planner.start(&sql, &scope, memory_bytes, &pool, restrict_inner_sides).await
                    }
                }?;
                // An error means that the reader has gone, which the task hears, too.
                drop(planned.send(batches.schema()));
                Ok((
                    batches.schema(),
                    Slot::new(
                        (batches, permit),
                        (memory, memory_bytes),
                        pool,
                        scope.spill.clone(),
                        idle_after,
                    ),
                ))
            })
            .await
        }
    }

    fn scope(
        &self,
        at: LogIndex,
        pending: &Arc<Pending>,
        (rights, user): (Rights, Option<UserName>),
    ) -> Result<QueryScope, Error> {
        let view: SharedView = match pending.catalog.is_empty() {
            true => Arc::clone(&self.view),
            false => Arc::new(Previewed::new(Arc::clone(&self.view), Arc::clone(&pending.catalog))),
        };
        Ok(QueryScope {
            at,
            stop: CancelFlag::default(),
            mode: pending.mode(self.view.as_ref())?,
            text: Arc::default(),
            names_at: self.names_at.unwrap_or(at).max(at),
            within: None,
            bound: Arc::default(),
            pending: Arc::clone(pending),
            rights,
            user,
            settings: None,
            queries: Arc::clone(&self.queries),
            sources: Sources { view, ..self.planner.sources.clone() },
            pg_catalog: Arc::clone(&self.planner.session.compatibility.constant),
            stores: Arc::new(QueryStores::new(Arc::clone(&self.planner.sources.buckets))),
            resolver: Arc::clone(&self.resolver),
            footers: Arc::clone(&self.footers),
            log_rows: Arc::clone(&self.log_rows),
            table_oids: Arc::clone(&self.table_oids),
            key_caches: Arc::clone(&self.key_caches),
            file_statistics: Arc::clone(&self.file_statistics),
            sketches: Arc::clone(&self.sketches),
            pins: Arc::clone(&self.pins),
            results: Arc::clone(&self.results),
            dependencies: Arc::new(self.results.dependencies(!pending.is_empty())),
            stats: Arc::new(QueryStats::default()),
            spill: self.spill.clone(),
        })
    }
}
