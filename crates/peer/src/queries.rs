//! The transport of distributed queries. Their messages are opaque here.
//!
//! They have connections of their own, so that rows never delay Raft's messages.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::FutureExt as _;
use futures::future::{BoxFuture, poll_fn};
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::server::NamedService;
use tonic::service::interceptor::InterceptedService;

use crate::{Peers, limits};

/// A request between the nodes of a query.
pub type QueryRequest = http::Request<Body>;
/// Its response.
pub type QueryResponse = http::Response<Body>;
/// Serves such requests; `None` once the node has closed.
pub type QueryHandler =
    Arc<dyn Fn(QueryRequest) -> Option<BoxFuture<'static, QueryResponse>> + Send + Sync>;
/// Sends such requests to one member.
pub type QueryConnection = Arc<
    dyn Fn(QueryRequest) -> BoxFuture<'static, Result<QueryResponse, tonic::transport::Error>>
        + Send
        + Sync,
>;

#[derive(Clone, Default)]
pub(crate) struct QueryService(pub(crate) Option<QueryHandler>);

impl std::fmt::Debug for QueryService {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(Self::NAME)
    }
}

impl NamedService for QueryService {
    const NAME: &'static str = "worker.WorkerService";
}

impl Service<QueryRequest> for QueryService {
    type Response = QueryResponse;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<QueryResponse, Infallible>>;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: QueryRequest) -> Self::Future {
        match self.0.as_ref().and_then(|handler| handler(request)) {
            Some(response) => response.map(Ok).boxed(),
            None => {
                futures::future::ok(tonic::Status::unavailable("it runs no queries").into_http())
                    .boxed()
            }
        }
    }
}

impl Peers {
    /// Returns where a member is now, for which the membership has the address `recorded`.
    #[must_use]
    pub fn address_of(&self, node: u64, recorded: &str) -> String {
        self.addresses.resolve(node, recorded)
    }

    /// Returns a new connection for queries. Its tasks run on the current runtime.
    ///
    /// # Errors
    /// If the address or the TLS configuration is invalid.
    pub fn connect_queries(&self, node: u64, address: &str) -> Result<QueryConnection, String> {
        let (channel, stamp) =
            self.channel(node, address, limits::QUERY_WINDOWS_BYTES, limits::QUERY_FRAME_BYTES)?;
        let service = InterceptedService::new(channel, stamp);
        Ok(Arc::new(move |request| {
            let mut service = service.clone();
            Box::pin(async move {
                poll_fn(|context| service.poll_ready(context)).await?;
                Ok(service.call(request).await?.map(Body::new))
            })
        }))
    }
}
