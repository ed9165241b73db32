//! The coordinator of a query: it enlists members, runs the top of the plan, and decides on retries.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use datafusion::common::runtime::SpawnedTask;
use datafusion::common::tree_node::TreeNode as _;
use datafusion::common::{internal_err, not_impl_err};
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::context::SessionState;
use datafusion::execution::{SendableRecordBatchStream as Rows, TaskContext};
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use datafusion_distributed::DistributedExec;
use futures::future::join_all;
use futures::{StreamExt as _, future, stream};
use tokio::time::timeout;
use tonic::Status;

use alluvium_scan::exchange::Nodes;
use alluvium_scan::memory::feed::rows_of;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::sql::Statement;
use alluvium_scan::table::shares::is_scan;
use alluvium_semantics::error::{Error, find};
use alluvium_semantics::mode::Distribution;

use super::cluster::{Cluster, Hub};
use super::eligibility::{gains, tables_of};
use super::planned::Planned;
use super::protocol::{Enlisted, Offer, Terms, encode, receive};
use super::run::Run;
use super::{Plan, stages};

/// How much longer than the coordinator a member may take to plan: usually, and with `on` if it has
/// responded lately.
const PLAN_TIMEOUTS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(10)];
/// How long a member may take to accept the stages, and to report at the end.
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct Coordinator {
    hub: Arc<Hub>,
    cluster: Arc<dyn Cluster>,
    sql: Statement,
    scope: Arc<QueryScope>,
    is_forced: bool,
    /// The members that have failed in an attempt.
    excluded: BTreeSet<u64>,
}

impl Coordinator {
    /// Returns `None` on a single node, and where distribution is off.
    pub(crate) fn of(hub: &Arc<Hub>, sql: &Statement, scope: &Arc<QueryScope>) -> Option<Self> {
        let cluster = Arc::clone(hub.cluster.get()?);
        let setting = scope.pending.distribution.unwrap_or_else(|| *hub.setting());
        // An offer has no text style, so a worker would plan another query.
        let is_portable = scope.mode.style == alluvium_semantics::mode::TextStyle::default();
        (is_portable && setting != Distribution::Off).then(|| Self {
            hub: Arc::clone(hub),
            cluster,
            sql: sql.clone(),
            scope: Arc::clone(scope),
            is_forced: setting == Distribution::On,
            excluded: BTreeSet::new(),
        })
    }

    /// Returns whether to distribute a query that has this local plan.
    pub(crate) fn wants(
        &self,
        logical: &LogicalPlan,
        local: &Plan,
        threads: usize,
    ) -> PlanResult<bool> {
        let is_worth_it = if self.is_forced {
            local.exists(|it| Ok(is_scan(it)))?
        } else {
            gains(local, threads)
        };
        Ok(is_worth_it && !self.candidates().is_empty() && tables_of(logical)?.is_some())
    }

    fn candidates(&self) -> Vec<u64> {
        let is_wanted = |(node, responds): &(u64, bool)| {
            (*responds || self.is_forced) && !self.excluded.contains(node)
        };
        self.cluster.members().into_iter().filter(is_wanted).map(|(node, _)| node).collect()
    }

    /// Returns the coordinator of the attempt after a failed one, unless that is to be local.
    pub(crate) fn after(mut self, error: &DataFusionError) -> Option<Self> {
        tracing::debug!(%error, "an attempt to distribute a query has failed");
        self.scope.stats.shares().clear();
        let Error::Worker { node, .. } = find(error)? else { return None };
        (*node != self.cluster.node() && self.excluded.insert(*node)).then_some(self)
    }

    /// Returns whether another attempt could end differently. The error of a value would recur.
    pub(crate) fn retries(&self, error: &DataFusionError) -> bool {
        let is_of_value = match find::<Error>(error) {
            Some(own) => matches!(own, Error::ViewBroken { .. }),
            None => matches!(error.find_root(), DataFusionError::ArrowError(..)),
        };
        if !is_of_value {
            self.hub.count("retried");
        }
        !is_of_value
    }

    fn offer(&self, terms: Terms) -> Option<Vec<u8>> {
        let ((text, values), scope) = (self.sql.portable()?, &self.scope);
        let offer = Offer {
            coordinator: self.cluster.node(),
            text,
            values,
            at: scope.at,
            names_at: scope.names_at,
            branch: scope.sources.view.branch().map(str::to_owned),
            user: scope.user.clone(),
            privileges: scope.rights.clone(),
            settings: scope.readable_settings().map(|it| it.as_ref().clone()),
            search_path: scope.pending.names.search_path.clone(),
            database: scope.pending.names.database.clone(),
            zone: scope.pending.zone.as_deref().map(str::to_owned),
            now_ms: scope.pending.now_ms,
            terms,
        };
        encode(&offer).ok()
    }

    /// Returns a plan that runs on the members. `prepare` adds what every plan gets before it runs.
    pub(crate) async fn plan(
        &self,
        (logical, state): (&LogicalPlan, &SessionState),
        terms: Terms,
        context: &Arc<TaskContext>,
        prepare: impl FnOnce(Plan) -> PlanResult<Plan>,
    ) -> PlanResult<Plan> {
        let Some(offer) = self.offer(terms) else {
            return not_impl_err!("sending this statement to another node");
        };
        let id = self.cluster.query_id();
        let calls = Vec::from_iter(self.candidates().into_iter().map(|node| {
            let (cluster, offer) = (Arc::clone(&self.cluster), offer.clone());
            (
                node,
                SpawnedTask::spawn(async move {
                    Enlisted::call(cluster.as_ref(), (node, id), offer).await
                }),
            )
        }));
        let planned = Planned::new(logical, state, &self.scope, terms).await?;
        let replies =
            join_all(calls.into_iter().map(|call| self.accept(call, planned.fingerprint)));
        let mut workers = Vec::from_iter(replies.await.into_iter().flatten());
        if workers.is_empty() {
            return not_impl_err!("a distributed query without workers");
        }
        let ids: Arc<[u64]> =
            [self.cluster.node()].into_iter().chain(workers.iter().map(|it| it.node)).collect();
        let nodes = Nodes { ids: Arc::clone(&ids), own: 0 };
        let placed = prepare(planned.place(&nodes, &self.scope, terms)?)?;
        let run =
            Run::start(&self.hub, (id, nodes), (placed, Arc::clone(context)), &self.scope.stats)?;
        let starts = workers.iter_mut().map(async |worker| {
            let started = timeout(REPLY_TIMEOUT, worker.start(&ids)).await;
            let started =
                started.unwrap_or_else(|late| Err(Status::deadline_exceeded(late.to_string())));
            let share = started.map_err(|status| Error::Worker {
                node: worker.node,
                reason: status.message().to_owned(),
            })?;
            // Later reports wait for the query's threads, which may stay busy for long.
            self.scope.stats.shares().insert(worker.node, share);
            Ok::<_, Error>(())
        });
        future::try_join_all(starts).await?;
        self.hub.count("coordinated");
        let root = Arc::new(DistributedQueryExec { run, workers: Mutex::new(workers) });
        match planned.analyze {
            Some(analyze) => analyze.with_new_children(vec![root]),
            None => Ok(root),
        }
    }

    async fn accept(
        &self,
        (node, call): (u64, SpawnedTask<Result<Enlisted, Status>>),
        fingerprint: [u8; 32],
    ) -> Option<Enlisted> {
        let is_awaited = self.is_forced && self.cluster.members().contains(&(node, true));
        let reason = match timeout(PLAN_TIMEOUTS[usize::from(is_awaited)], call).await {
            Ok(Ok(Ok(worker))) if worker.fingerprint == fingerprint => return Some(worker),
            Ok(Ok(Ok(_))) => "its query plan differs".to_owned(),
            Ok(Ok(Err(status))) => status.message().to_owned(),
            Ok(Err(_)) | Err(_) => "it did not respond in time".to_owned(),
        };
        tracing::debug!(node, reason, "a member is excluded from a query");
        self.hub.count("declined");
        None
    }
}

/// The root of a distributed plan. Its input is there to be shown; the library runs it.
struct DistributedQueryExec {
    run: Arc<Run>,
    workers: Mutex<Vec<Enlisted>>,
}

impl fmt::Debug for DistributedQueryExec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl DisplayAs for DistributedQueryExec {
    fn fmt_as(&self, _format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let stats = &self.run.stats;
        write!(
            f,
            "{}: stages={}, nodes=[{}]",
            self.name(),
            stats.stages(),
            stats.nodes().unwrap_or_default()
        )
    }
}

impl ExecutionPlan for DistributedQueryExec {
    fn name(&self) -> &'static str {
        "DistributedQueryExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.run.stages[0].plan.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.run.stages[0].plan]
    }

    fn with_new_children(self: Arc<Self>, _inputs: Vec<Plan>) -> PlanResult<Plan> {
        internal_err!("a distributed plan cannot be changed")
    }

    fn execute(&self, partition: usize, _context: Arc<TaskContext>) -> PlanResult<Rows> {
        let run = Arc::clone(&self.run);
        let rows = DistributedExec::new(stages::skeleton(&run, 0)?)
            .execute(partition, run.library_context(1))?;
        let follow = |Enlisted { node, requests, mut responses, .. }| {
            let stats = Arc::clone(&run.stats);
            let reports = async move {
                while let Ok(share) = receive(&mut responses).await {
                    stats.shares().insert(node, share);
                }
            };
            (requests, SpawnedTask::spawn(reports))
        };
        let workers =
            std::mem::take(&mut *self.workers.lock().unwrap_or_else(PoisonError::into_inner));
        let (requests, reports): (Vec<_>, Vec<_>) = workers.into_iter().map(follow).unzip();
        let end = async move {
            drop(requests);
            drop(timeout(REPLY_TIMEOUT, join_all(reports)).await);
            run.report();
            stream::empty()
        };
        Ok(rows_of(self.schema(), rows.chain(stream::once(end).flatten())))
    }
}
