//! The library's connections to workers: over the peer port, or within the process.

use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::array::RecordBatch;
use datafusion::common::{internal_datafusion_err, not_impl_err};
use datafusion::error::Result as PlanResult;
use datafusion::execution::TaskContext;
use datafusion::physical_plan::metrics::ExecutionPlanMetricsSet;
use datafusion_distributed::grpc::{BoxCloneSyncChannel, create_worker_client};
use datafusion_distributed::{
    ChannelResolver, CoordinatorToWorkerMsg, ExecuteTaskRequest, GetWorkerInfoRequest,
    GetWorkerInfoResponse, ProducerHeadSpec, Worker, WorkerChannel, WorkerToCoordinatorMsg,
};
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _, future};
use http::{HeaderMap, HeaderValue};
use url::Url;

use alluvium_semantics::error::Error;

use super::cluster::{Cluster, Request};
use super::failure;
use super::protocol::{BUILD_HEADER, QUERY_HEADER};

/// Returns the name by which the library knows a node.
pub(super) fn url_of(node: u64) -> Url {
    Url::parse(&format!("node:{node}")).expect("a scheme and a number form a URL")
}

/// Returns a channel to a member, for one query.
pub(super) fn channel(
    cluster: &dyn Cluster,
    node: u64,
    query: u128,
) -> Option<BoxCloneSyncChannel> {
    let (connection, build) = (cluster.connect(node)?, cluster.build()?);
    Some(BoxCloneSyncChannel::new(tower::service_fn(move |mut request: Request| {
        for (name, value) in [(QUERY_HEADER, query), (BUILD_HEADER, build)] {
            let value =
                HeaderValue::try_from(value.to_string()).expect("digits are legal in a header");
            request.headers_mut().insert(name, value);
        }
        connection(request)
    })))
}

pub(super) struct Resolver {
    pub(super) cluster: Arc<dyn Cluster>,
    pub(super) query: u128,
    pub(super) own: Worker,
}

#[async_trait]
impl ChannelResolver for Resolver {
    async fn get_worker_client_for_url(&self, url: &Url) -> PlanResult<Box<dyn WorkerChannel>> {
        let node = url
            .path()
            .parse()
            .map_err(|error| internal_datafusion_err!("worker {url}: {error}"))?;
        if node == self.cluster.node() {
            return Ok(Box::new(Client::Own(self.own.clone())));
        }
        let channel = channel(self.cluster.as_ref(), node, self.query);
        let channel =
            channel.ok_or_else(|| Error::Worker { node, reason: "not a member".to_owned() })?;
        Ok(Box::new(Client::Remote(node, create_worker_client(channel))))
    }
}

enum Client {
    Own(Worker),
    Remote(u64, Box<dyn WorkerChannel>),
}

#[async_trait]
impl WorkerChannel for Client {
    async fn coordinator_channel(
        &mut self,
        headers: HeaderMap,
        messages: BoxStream<'static, CoordinatorToWorkerMsg>,
    ) -> PlanResult<BoxStream<'static, PlanResult<WorkerToCoordinatorMsg>>> {
        match self {
            Self::Own(worker) => {
                worker.coordinator_channel(headers, messages.map(Ok).boxed()).await
            }
            // A failure reaches the query through the rows that it needs. The library would report it
            // after the last row of a complete result.
            Self::Remote(_, client) => {
                let responses =
                    stream::iter(client.coordinator_channel(headers, messages).await).flatten();
                Ok(responses.take_while(|it| future::ready(it.is_ok())).boxed())
            }
        }
    }

    async fn execute_task(
        &mut self,
        headers: HeaderMap,
        request: ExecuteTaskRequest,
        metrics: ExecutionPlanMetricsSet,
        context: &Arc<TaskContext>,
    ) -> PlanResult<Vec<BoxStream<'static, PlanResult<RecordBatch>>>> {
        // A stage routes its own rows.
        let request = ExecuteTaskRequest { producer_head_spec: ProducerHeadSpec::None, ..request };
        Ok(match self {
            Self::Own(worker) => {
                worker.execute_task(request).await?.0.into_iter().map(|it| it.boxed()).collect()
            }
            &mut Self::Remote(node, ref mut client) => {
                let streams = client.execute_task(headers, request, metrics, context).await?;
                streams
                    .into_iter()
                    .map(|it| it.map_err(move |error| failure::decode(&error, node)).boxed())
                    .collect()
            }
        })
    }

    async fn get_worker_info(
        &mut self,
        _request: GetWorkerInfoRequest,
    ) -> PlanResult<GetWorkerInfoResponse> {
        not_impl_err!("the version of a worker")
    }
}
