//! The call by which a coordinator enlists a member. Only nodes of one build exchange its messages.
//!
//! | coordinator | member |
//! |---|---|
//! | an [`Offer`] | the fingerprint of its plan |
//! | the nodes of the query | its [`Share`]: at once, and then periodically |
//! | the end of the request | its final share |
//!
//! The member works on the query for as long as the call is open.

use std::collections::BTreeMap;
use std::time::Duration;

use bincode::{Decode, Encode};
use futures::channel::mpsc;
use tonic::{Status, Streaming};

use alluvium_scan::memory::batch_split::{PARTITION_BYTES, batch_rows};
use alluvium_scan::stats::Share;
use alluvium_sql::parser::Literal;
use alluvium_types::{LogIndex, Rights, UserName, codec};

use super::cluster::Cluster;
use super::transport::channel;

/// Beside the methods of the library's service.
pub(crate) const ENLIST_PATH: &str = "/worker.WorkerService/Enlist";
/// The header of that call with the coordinator's build.
pub(crate) const BUILD_HEADER: &str = "alluvium-build";
/// The header of every call with the id of its query.
pub(crate) const QUERY_HEADER: &str = "alluvium-query";
pub(crate) const REPORT_EVERY: Duration = Duration::from_millis(250);

pub(crate) type Codec = tonic_prost::ProstCodec<Vec<u8>, Vec<u8>>;

/// All that the plan of a query depends on, beside the replicated state.
#[derive(Encode, Decode)]
pub(crate) struct Offer {
    pub(crate) coordinator: u64,
    pub(crate) text: String,
    pub(crate) values: Vec<Option<Literal>>,
    pub(crate) at: LogIndex,
    pub(crate) names_at: LogIndex,
    pub(crate) branch: Option<String>,
    pub(crate) user: Option<UserName>,
    pub(crate) privileges: Rights,
    pub(crate) settings: Option<BTreeMap<String, String>>,
    pub(crate) search_path: Option<Vec<String>>,
    pub(crate) database: Option<String>,
    pub(crate) zone: Option<String>,
    pub(crate) now_ms: Option<u64>,
    pub(crate) terms: Terms,
}

/// The coordinator's limits, which apply on each node.
#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(crate) struct Terms {
    pub(crate) threads: usize,
    pub(crate) memory_bytes: usize,
    pub(crate) batch_rows: usize,
}

impl Terms {
    /// Returns the memory of the query on a node with this limit, if its threads and batches fit.
    pub(crate) fn memory_within(self, limit_bytes: usize) -> Option<usize> {
        let bytes = self.memory_bytes.min(limit_bytes);
        (self.threads <= (bytes / PARTITION_BYTES).max(1) && self.batch_rows <= batch_rows(bytes))
            .then_some(bytes)
    }
}

pub(crate) fn encode(message: &impl Encode) -> Result<Vec<u8>, Status> {
    codec::encode(message).map_err(|error| Status::invalid_argument(error.to_string()))
}

pub(crate) async fn receive<T: Decode<()>>(messages: &mut Streaming<Vec<u8>>) -> Result<T, Status> {
    let bytes = messages.message().await?.ok_or_else(|| Status::cancelled("the call has ended"))?;
    codec::decode(&bytes).map_err(|error| Status::invalid_argument(error.to_string()))
}

/// The coordinator's side of the call.
pub(super) struct Enlisted {
    pub(super) node: u64,
    pub(super) fingerprint: [u8; 32],
    pub(super) requests: mpsc::Sender<Vec<u8>>,
    pub(super) responses: Streaming<Vec<u8>>,
}

impl Enlisted {
    pub(super) async fn call(
        cluster: &dyn Cluster,
        (node, query): (u64, u128),
        offer: Vec<u8>,
    ) -> Result<Self, Status> {
        let channel =
            channel(cluster, node, query).ok_or_else(|| Status::unavailable("not a member"))?;
        let (mut client, (mut requests, sent)) =
            (tonic::client::Grpc::new(channel), mpsc::channel(2));
        requests.try_send(offer).expect("the channel is empty");
        client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
        let path = http::uri::PathAndQuery::from_static(ENLIST_PATH);
        let mut responses =
            client.streaming(tonic::Request::new(sent), path, Codec::default()).await?.into_inner();
        Ok(Self { node, fingerprint: receive(&mut responses).await?, requests, responses })
    }

    /// Returns the member's first share, once it accepts the stages of the query.
    pub(super) async fn start(&mut self, nodes: &[u64]) -> Result<Share, Status> {
        self.requests
            .try_send(encode(&nodes)?)
            .map_err(|error| Status::unavailable(error.to_string()))?;
        receive(&mut self.responses).await
    }
}
