//! One node's part in one attempt of a distributed query. Dropping it ends that part.
//!
//! Invariant: the stream of a stage ends without an error only if it is complete. The library would
//! take a task that has panicked for one that has ended.

use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::task::Poll;

use datafusion::common::runtime::SpawnedTask;
use datafusion::common::{internal_datafusion_err, not_impl_err};
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::execution::{SendableRecordBatchStream as Rows, SessionStateBuilder, TaskContext};
use datafusion::physical_plan::Partitioning;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion::prelude::SessionConfig;
use datafusion_distributed::{
    DistributedConfig, DistributedExt as _, DistributedTaskContext, ExecuteTaskRequest,
    ProducerHeadSpec, RouteTasksEvent, RouteTasksEventResponse, TaskKey, Worker,
};
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, future, stream};
use uuid::Uuid;

use alluvium_relations::lower::shared;
use alluvium_scan::exchange::{ExchangeExec, Link, Nodes, Routing};
use alluvium_scan::memory::context_of;
use alluvium_scan::memory::feed::rows_of;
use alluvium_scan::request::CancelToken;
use alluvium_scan::stats::{QueryStats, Share};
use alluvium_scan::table::shares;
use alluvium_semantics::error::Error;

use super::cluster::{Cluster, Hub};
use super::protocol::REPORT_EVERY;
use super::stages::StageCodec;
use super::transport::{Resolver, url_of};
use super::{Plan, failure};
use crate::exec::error_mapping::from_datafusion;
use crate::exec::planning_thread::on_planning_thread;

/// Each stage takes two streams of a connection.
const STAGES_MAX: usize = 128;
/// The rows that a node buffers of each stream, beside the window of HTTP/2.
const BUFFER_BYTES: usize = 512 * 1024;
/// The library forgets a task after ten minutes without a request. This is one minute.
const REPORTS_PER_RENEWAL: u64 = 240;

pub(super) struct Stage {
    /// With a partition for each node that reads it.
    pub(super) plan: Plan,
    pub(super) inputs: Vec<Arc<Link>>,
    rows: Arc<AtomicU64>,
}

pub(crate) struct Run {
    pub(super) id: u128,
    /// The first is the coordinator's.
    pub(super) stages: Vec<Stage>,
    pub(crate) worker: Worker,
    pub(super) stats: Arc<QueryStats>,
    nodes: Nodes,
    cluster: Arc<dyn Cluster>,
    context: Arc<TaskContext>,
    end: CancelToken,
    _ticker: SpawnedTask<()>,
}

pub(super) fn ended() -> DataFusionError {
    Error::Cancelled.into()
}

/// Adds the stages below an operator of the stage `parent`.
fn cut(
    plan: &Plan,
    parent: usize,
    stages: &mut Vec<Stage>,
    kept: &Arc<AtomicUsize>,
) -> PlanResult<()> {
    let Some(ExchangeExec { input, link, .. }) = plan.downcast_ref() else {
        return plan.children().into_iter().try_for_each(|it| cut(it, parent, stages, kept));
    };
    let (number, nodes) = (*link.stage.get_or_init(|| stages.len()), link.nodes.ids.len());
    let plan: Plan = match &link.routing {
        Routing::Gather => Arc::clone(input),
        Routing::Shuffle(keys) => Arc::new(RepartitionExec::try_new(
            Arc::clone(input),
            Partitioning::Hash(keys.clone(), nodes),
        )?),
        // The library's broadcast cannot spill.
        Routing::Broadcast | Routing::Trimmed(_) => {
            UnionExec::try_new(vec![shared::once(input, kept); nodes])?
        }
    };
    stages[parent].inputs.push(Arc::clone(link));
    stages.push(Stage { plan, inputs: Vec::new(), rows: Arc::default() });
    cut(input, number, stages, kept)
}

fn library_config(run: Weak<Run>) -> SessionConfig {
    let mut options = DistributedConfig::default();
    (options.collect_metrics, options.compression) = (false, "none".to_owned());
    options.worker_connection_buffer_budget_bytes = BUFFER_BYTES;
    let config = SessionConfig::new().with_create_default_catalog_and_schema(false);
    config.with_distributed_option_extension(options).with_distributed_user_codec(StageCodec(run))
}

fn measure(plan: &Plan, share: &mut Share) {
    let metrics = plan.metrics().unwrap_or_default();
    share.bytes_spilled += metrics.spilled_bytes().unwrap_or(0) as u64;
    if shares::is_scan(plan) {
        share.rows_scanned += metrics.output_rows().unwrap_or(0) as u64;
    }
    plan.children().into_iter().for_each(|it| measure(it, share));
}

impl Run {
    /// Makes the stages of a placed plan available to the nodes that read them.
    pub(crate) fn start(
        hub: &Hub,
        (id, nodes): (u128, Nodes),
        (plan, context): (Plan, Arc<TaskContext>),
        stats: &Arc<QueryStats>,
    ) -> PlanResult<Arc<Self>> {
        let mut stages =
            vec![Stage { plan: Arc::clone(&plan), inputs: Vec::new(), rows: Arc::default() }];
        cut(&plan, 0, &mut stages, &Arc::default())?;
        if !(2..=STAGES_MAX).contains(&stages.len()) {
            return not_impl_err!("a distributed query of {} stages", stages.len());
        }
        let cluster = Arc::clone(hub.cluster.get().ok_or_else(ended)?);
        let run = Arc::new_cyclic(|run: &Weak<Self>| {
            let state =
                SessionStateBuilder::new().with_config(library_config(Weak::clone(run))).build();
            let worker = Worker::from_session_builder(move |_| future::ready(Ok(state.clone())));
            let (stats, end, ticker) = (
                Arc::clone(stats),
                CancelToken::default(),
                SpawnedTask::spawn(Self::tick(Weak::clone(run))),
            );
            Self { id, stages, worker, stats, nodes, cluster, context, end, _ticker: ticker }
        });
        hub.runs().insert(id, Arc::downgrade(&run));
        run.report();
        Ok(run)
    }

    async fn tick(run: Weak<Self>) {
        for count in 1..=u64::MAX {
            tokio::time::sleep(REPORT_EVERY).await;
            let Some(run) = run.upgrade() else { continue };
            run.report();
            for stage_id in
                (1..run.stages.len()).filter(|_| count.is_multiple_of(REPORTS_PER_RENEWAL))
            {
                let request = ExecuteTaskRequest {
                    task_key: TaskKey {
                        query_id: Uuid::from_u128(run.id),
                        stage_id,
                        task_number: run.nodes.own,
                    },
                    target_partition_start: 0,
                    target_partition_end: 0,
                    producer_head_spec: ProducerHeadSpec::None,
                };
                drop(run.worker.execute_task(request).now_or_never());
            }
        }
    }

    /// Records and returns what this node has done.
    pub(crate) fn report(&self) -> Share {
        let mut share = Share::default();
        measure(&self.stages[0].plan, &mut share);
        for Stage { plan, rows, .. } in &self.stages {
            share.stage_rows.push(rows.load(Ordering::Relaxed));
            let shuffle = plan.metrics().filter(|_| plan.is::<RepartitionExec>());
            share.bytes_spilled += shuffle.and_then(|it| it.spilled_bytes()).unwrap_or(0) as u64;
        }
        self.stats.shares().insert(self.cluster.node(), share.clone());
        share
    }

    /// Returns the context of the library's operators, in a stage that runs on so many nodes.
    pub(super) fn library_context(self: &Arc<Self>, task_count: usize) -> Arc<TaskContext> {
        let ids = Arc::clone(&self.nodes.ids);
        let route = move |event: RouteTasksEvent<'_>| {
            Some(Ok(RouteTasksEventResponse::new(
                ids[..event.task_count].iter().copied().map(url_of).collect(),
            )))
        };
        let resolver = Resolver {
            cluster: Arc::clone(&self.cluster),
            query: self.id,
            own: self.worker.clone(),
        };
        let config = library_config(Arc::downgrade(self))
            .with_distributed_channel_resolver(resolver)
            .with_distributed_route_tasks_handler(route)
            .with_extension(Arc::new(DistributedTaskContext {
                task_index: self.nodes.own,
                task_count,
            }));
        context_of(
            self.context.session_id(),
            config,
            RuntimeEnv::clone(&self.context.runtime_env()),
        )
    }

    /// Gives the exchanges of a stage the library's operators.
    pub(super) fn connect(self: &Arc<Self>, stage: usize, networks: &[Plan]) {
        for (link, network) in self.stages[stage].inputs.iter().zip(networks) {
            let readers =
                if matches!(link.routing, Routing::Gather) { 1 } else { self.nodes.ids.len() };
            link.network.get_or_init(|| (Arc::clone(network), self.library_context(readers)));
        }
    }

    /// Returns the rows of a stage for the node at a position.
    pub(super) fn execute(&self, stage: usize, reader: usize) -> Rows {
        let (plan, context) = (Arc::clone(&self.stages[stage].plan), Arc::clone(&self.context));
        let (schema, count) = (plan.schema(), Arc::clone(&self.stages[stage].rows));
        // Starting a plan recurses as deep as it is.
        let start = on_planning_thread(move || future::ok(plan.execute(reader, context)));
        let rows = stream::once(start).map(|started| started?).try_flatten();
        let panicked = |_| Err(internal_datafusion_err!("a stage of the query has panicked"));
        let mut rows = AssertUnwindSafe(rows)
            .catch_unwind()
            .map(move |it| it.unwrap_or_else(panicked))
            .boxed();
        let mut end = self.end.cancelled().fuse();
        let rows = stream::poll_fn(move |context| {
            let next = rows.poll_next_unpin(context);
            if end.poll_unpin(context).is_ready() {
                rows = stream::empty().boxed();
                return Poll::Ready(Some(Err(ended())));
            }
            next.map_ok(|batch| {
                count.fetch_add(batch.num_rows() as u64, Ordering::Relaxed);
                batch
            })
        });
        if reader == self.nodes.own {
            return rows_of(schema, rows);
        }
        let (cluster, stats) = (Arc::clone(&self.cluster), Arc::clone(&self.stats));
        let encode = move |error| {
            let error = from_datafusion(error, &stats, 0);
            cluster.repair(&error);
            failure::encode(&error, cluster.node())
        };
        rows_of(schema, rows.map_err(encode))
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        self.end.cancel();
    }
}
