//! The engine as a member of a cluster: its settings, and its work on the queries of other nodes.

use std::sync::Arc;
use std::time::Duration;

use futures::channel::mpsc;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt as _, SinkExt as _, StreamExt as _, future};
use tokio::time::timeout;
use tonic::{Status, Streaming};
use tower::ServiceExt as _;

use alluvium_scan::exchange::Nodes;
use alluvium_scan::metrics::{DONE, Events};
use alluvium_scan::request::QueryRequest;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::uncommitted::Pending;
use alluvium_scan::sql::Statement;
use alluvium_semantics::cancellation::{CancelFlag, CancelOnDrop};
use alluvium_semantics::error::Error;
use alluvium_semantics::mode::Distribution;

use super::QueryEngine;
use crate::distributed::cluster::{Cluster, Request, Response};
use crate::distributed::planned::Planned;
use crate::distributed::protocol::{
    BUILD_HEADER, Codec, ENLIST_PATH, Offer, QUERY_HEADER, REPORT_EVERY, encode, receive,
};
use crate::distributed::run::Run;
use crate::exec::planning_thread::on_planning_thread;
use crate::exec::runner;

/// How long a query waits for the slot of one that is ending. It never queues: two coordinators
/// could wait for each other.
const SLOT_TIMEOUT: Duration = Duration::from_millis(50);

type Responses = mpsc::Sender<Result<Vec<u8>, Status>>;

fn refused(reason: impl ToString) -> Status {
    Status::unavailable(reason.to_string())
}

impl QueryEngine {
    /// Lets queries run on the members of a cluster. Only the first call counts.
    pub fn join(&self, cluster: Arc<dyn Cluster>) {
        self.planner.hub.cluster.get_or_init(|| cluster);
    }

    /// Sets which queries are distributed, unless their session has its own setting.
    pub fn set_distribution(&self, setting: Distribution) {
        *self.planner.hub.setting() = setting;
    }

    /// Returns that setting.
    #[must_use]
    pub fn distribution(&self) -> Distribution {
        *self.planner.hub.setting()
    }

    /// Returns the counts of distributed queries.
    #[must_use]
    pub fn distribution_events(&self) -> Events {
        self.planner.hub.events.clone()
    }

    /// Serves a request of another node, which the caller has authenticated.
    pub fn serve(&self, request: Request) -> BoxFuture<'static, Response> {
        let engine = self.clone();
        Box::pin(async move { engine.route(request).await.unwrap_or_else(Status::into_http) })
    }

    async fn route(self, request: Request) -> Result<Response, Status> {
        let [query, build] = [QUERY_HEADER, BUILD_HEADER]
            .map(|name| request.headers().get(name)?.to_str().ok()?.parse::<u128>().ok());
        let cluster =
            self.planner.hub.cluster.get().filter(|it| build.is_some() && it.build() == build);
        let (cluster, query) =
            cluster.cloned().zip(query).ok_or_else(|| refused("it runs another build"))?;
        if request.uri().path() == ENLIST_PATH {
            let enlist = tower::service_fn(|call: tonic::Request<Streaming<Vec<u8>>>| {
                future::ok::<_, Status>(tonic::Response::new(self.enlist(
                    &cluster,
                    query,
                    call.into_inner(),
                )))
            });
            return Ok(tonic::server::Grpc::new(Codec::default()).streaming(enlist, request).await);
        }
        let run = self.planner.hub.runs().get(&query).and_then(std::sync::Weak::upgrade);
        let service = run
            .ok_or_else(|| refused("its part of the query has ended"))?
            .worker
            .clone()
            .into_worker_server();
        // The library starts its tasks on the runtime that calls it.
        let spawner = Arc::clone(&self.general.spawner);
        let Ok(response) = runner::run(spawner.as_ref(), service.oneshot(request).map(Ok).boxed())
            .await
            .map_err(refused)?;
        // If the threads were stopped, their streams would end as if they were complete.
        let keep_threads = move |status| {
            let _until_the_end = &spawner;
            status
        };
        Ok(response.map(|body| {
            tonic::body::Body::new(http_body_util::BodyExt::map_err(body, keep_threads))
        }))
    }

    /// Starts the work on a query, which ends with the returned stream.
    fn enlist(
        &self,
        cluster: &Arc<dyn Cluster>,
        query: u128,
        requests: Streaming<Vec<u8>>,
    ) -> BoxStream<'static, Result<Vec<u8>, Status>> {
        let (engine, cluster, (mut responses, sent)) =
            (self.clone(), Arc::clone(cluster), mpsc::channel(2));
        let stop = CancelOnDrop(Default::default());
        let flag = stop.0.clone();
        let work = async move {
            let work =
                Box::pin(engine.work((cluster.as_ref(), query), flag, requests, responses.clone()));
            let last = tokio::select! {
                last = work => last,
                () = cluster.stopped() => Err(refused("it is shutting down")),
            };
            drop(responses.send(last).await);
        };
        let (work, handle) = work.remote_handle();
        self.general.spawner.task("query-worker", work.boxed());
        // The connection drops these, also while the query's threads are all busy.
        sent.inspect(move |_| {
            let _until_the_end = (&handle, &stop);
        })
        .boxed()
    }

    /// Returns the last response.
    async fn work(
        &self,
        (cluster, query): (&dyn Cluster, u128),
        stop: CancelFlag,
        mut requests: Streaming<Vec<u8>>,
        mut responses: Responses,
    ) -> Result<Vec<u8>, Status> {
        let offer: Offer = receive(&mut requests).await?;
        let (hub, terms, own) = (Arc::clone(&self.planner.hub), offer.terms, cluster.node());
        let _slot = timeout(SLOT_TIMEOUT, self.planner.hub.slots.acquire())
            .await
            .map_err(|_late| refused("it is busy"))?;
        let _lease = cluster.hold(offer.at, offer.names_at).await.map_err(refused)?;
        let (sql, request) =
            (Statement::from(&offer.text).with_values(offer.values.clone()), request_of(&offer));
        let engine = self.on_branch(offer.branch.as_deref()).with_names_at(offer.names_at);
        let scope = engine
            .scope(offer.at, &request.pending, (offer.privileges, offer.user))
            .map_err(refused)?;
        let scope = Arc::new(QueryScope { settings: offer.settings.map(Arc::new), stop, ..scope });
        let mut listed = self.list(
            &format!("/* for node {} */ {}", offer.coordinator, offer.text),
            &request,
            &scope,
        );
        let (planner, memory) =
            (Arc::clone(&self.planner), terms.memory_within(self.config.memory_bytes));
        let memory_bytes = memory.ok_or_else(|| refused("it has too little memory"))?;
        let plan = move || async move {
            let sql = Box::pin(planner.distributed_part(sql, &scope, memory_bytes)).await?;
            let input = planner.input(&sql, &scope)?;
            let (mut execution, _) =
                planner.optimize((&sql, input), &scope, memory_bytes, &mut None, None).await?;
            let attempt = execution.attempt(terms.batch_rows);
            let planned = Planned::new(&execution.plan, &execution.state, &scope, terms)
                .await
                .map_err(Error::setup)?;
            Ok(Box::new((execution, attempt, planned)))
        };
        let planned = on_planning_thread(plan).await.map_err(refused)?;
        responses.send(encode(&planned.2.fingerprint)).await.map_err(refused)?;
        let ids: Vec<u64> = receive(&mut requests).await?;
        let own =
            ids.iter().position(|it| *it == own).ok_or_else(|| refused("it was not enlisted"))?;
        let start = move || {
            let ((execution, (context, repeats), planned), nodes) =
                (*planned, Nodes { ids: ids.into(), own });
            // Only the coordinator can retry with smaller batches.
            repeats.before_first_batch();
            let plan = planned
                .place(&nodes, &execution.scope, terms)
                .and_then(|it| execution.prepare(it, &repeats));
            let run = plan.and_then(|plan| {
                Run::start(&hub, (query, nodes), (plan, context), &execution.scope.stats)
            });
            future::ready(run.map_err(Error::setup))
        };
        let run = on_planning_thread(start).await.map_err(refused)?;
        listed.begin();
        self.planner.hub.count("worked");
        while !request.cancel.is_cancelled() {
            // A report is skipped while the coordinator reads none.
            drop(responses.try_send(encode(&run.report())));
            if timeout(REPORT_EVERY, requests.message()).await.is_ok() {
                listed.end(DONE);
                break;
            }
        }
        encode(&run.report())
    }
}

fn request_of(offer: &Offer) -> QueryRequest {
    let mut pending = Pending::default();
    let names = Arc::make_mut(&mut pending.names);
    (names.search_path, names.database) = (offer.search_path.clone(), offer.database.clone());
    (pending.now_ms, pending.zone) = (offer.now_ms, offer.zone.as_deref().map(Arc::from));
    QueryRequest {
        pending: Arc::new(pending),
        user: offer.user.clone(),
        ..QueryRequest::at(offer.at)
    }
}
