//! The peer port. It is bound first, so that its address is known, then served until shutdown.
//!
//! It starts no tasks: the transport starts one per connection. A non-loopback address requires
//! TLS, unless it is explicitly declared insecure.

use std::future::Future;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use alluvium_listen::{Counted, Opening, Port, Terms};
use alluvium_proto::peer::v1::door_server::DoorServer;
use alluvium_proto::peer::v1::peer_server::PeerServer as Generated;
use alluvium_raft::{RaftNode, Remains};
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::sync::oneshot;
use tonic::service::interceptor::InterceptedService;

use crate::error::with_causes;
use crate::identity::{Gate, Identity};
use crate::join::JoinService;
use crate::leader_watch::LeaderWatch;
use crate::queries::{QueryHandler, QueryService};
use crate::security::Security;
use crate::serve_salvaged::SalvageService;
use crate::service::Service;
use crate::{Error, Host, Peers, limits};

/// A peer port that is bound but not yet served.
#[derive(Debug)]
pub struct PeerServer {
    port: Port,
    security: Security,
    queries: QueryService,
}

impl PeerServer {
    /// Binds the port.
    ///
    /// # Errors
    /// [`Error::Exposed`] for a non-loopback address without TLS, unless `insecure` is set;
    /// [`Error::Bind`] if the port cannot be bound.
    pub fn bind(listen: SocketAddr, security: Security, insecure: bool) -> Result<Self, Error> {
        if !listen.ip().is_loopback() && !security.is_mutual() && !insecure {
            return Err(Error::Exposed { address: listen });
        }
        let failed = |source| Error::Bind { address: listen, source };
        let terms = Terms {
            connections_max: limits::CONNECTIONS_MAX,
            // Peers send a request right after connecting. Bytes alone may be a stalled handshake.
            opening: Opening::Call,
            opening_max: limits::OPENING_MAX,
        };
        Ok(Self {
            port: Port::bind(listen, terms).map_err(failed)?,
            security,
            queries: QueryService::default(),
        })
    }

    /// Also serves distributed queries.
    #[must_use]
    pub fn with_queries(self, handler: QueryHandler) -> Self {
        Self { queries: QueryService(Some(handler)), ..self }
    }

    /// Returns the bound address, with the actual port.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.port.address()
    }

    /// Serves the salvaged entries of a corrupt log to other members until `repaired` completes,
    /// and returns its output.
    pub async fn give_until<T>(
        &mut self,
        own: Identity,
        remains: Remains,
        repaired: impl Future<Output = T>,
    ) -> T {
        let (stop, stopped) = oneshot::channel::<()>();
        let stopped = async move { drop(stopped.await) };
        let mut giving = pin!(self.give(own, remains, stopped).fuse());
        let mut repaired = pin!(repaired);
        let done = tokio::select! {
            done = &mut repaired => done,
            ended = &mut giving => {
                if let Err(error) = ended {
                    let error = with_causes(error.to_string(), &error);
                    tracing::warn!(error, "could not serve salvaged log entries to other members");
                }
                repaired.await
            }
        };
        drop(stop);
        // Connected peers must reconnect to the node that runs afterwards.
        drop(tokio::time::timeout(limits::SHUTDOWN_GRACE, giving).await);
        done
    }

    async fn give(
        &mut self,
        own: Identity,
        remains: Remains,
        stopped: impl Future<Output = ()>,
    ) -> Result<(), Error> {
        let service = Generated::new(SalvageService(remains))
            .max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
            .max_encoding_message_size(limits::MESSAGE_BYTES_MAX);
        let service = InterceptedService::new(service, Gate::new(own, self.security.is_mutual()));
        let serving = transport(&self.security)?
            .add_service(Counted::of(service))
            .serve_with_incoming_shutdown(&mut self.port, stopped);
        serving.await.map_err(failed)
    }

    /// Serves peers until `shutdown` completes, then ends replication streams and closes
    /// connections.
    ///
    /// # Errors
    /// If the certificates are unusable, or the transport fails.
    pub async fn run(
        self,
        own: Identity,
        node: RaftNode,
        host: Arc<dyn Host>,
        peers: Peers,
        shutdown: impl Future<Output = ()> + Send + 'static,
    ) -> Result<(), Error> {
        self.run_boxed(own, node, host, peers, shutdown.boxed()).await
    }

    /// Not generic and boxed, so that the services are compiled here and not in each caller's
    /// crate.
    fn run_boxed(
        self,
        own: Identity,
        node: RaftNode,
        host: Arc<dyn Host>,
        peers: Peers,
        shutdown: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(self.serve_peers(own, node, host, peers, shutdown))
    }

    async fn serve_peers(
        self,
        own: Identity,
        node: RaftNode,
        host: Arc<dyn Host>,
        peers: Peers,
        shutdown: BoxFuture<'static, ()>,
    ) -> Result<(), Error> {
        let shutdown = shutdown.shared();
        let is_certified = self.security.is_mutual();
        let door = JoinService { host: Arc::clone(&host), own, is_certified, node: node.clone() };
        let door = DoorServer::new(door);
        let lifeline = LeaderWatch::default();
        let (follower, others) = (node.clone(), peers);
        let service = Service::new(node, host, lifeline.clone(), others.clone(), shutdown.clone());
        let service = Generated::new(service)
            .max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
            .max_encoding_message_size(limits::MESSAGE_BYTES_MAX);
        let gate = Gate::new(own, is_certified);
        let service = InterceptedService::new(service, gate.clone());
        let serving = transport(&self.security)?
            .add_service(Counted::of(service))
            .add_service(Counted::of(InterceptedService::new(self.queries, gate)))
            .add_service(Counted::of(door))
            .serve_with_incoming_shutdown(self.port, shutdown.clone());
        let grace = shutdown.then(|()| tokio::time::sleep(limits::SHUTDOWN_GRACE));
        tokio::select! {
            ended = serving => ended.map_err(failed),
            () = lifeline.attend(&follower, &others) => Ok(()),
            () = grace => Ok(()),
        }
    }
}

fn failed(source: tonic::transport::Error) -> Error {
    Error::Transport { source }
}

/// Returns the gRPC server for peer requests.
fn transport(security: &Security) -> Result<tonic::transport::Server, Error> {
    let mut server = tonic::transport::Server::builder();
    if let Some(tls) = security.of_server() {
        server = server.tls_config(tls).map_err(failed)?;
    }
    Ok(server
        .max_concurrent_streams(limits::STREAMS_PER_CONNECTION_MAX)
        .initial_stream_window_size(limits::WINDOW_BYTES)
        .initial_connection_window_size(limits::WINDOW_BYTES)
        .http2_keepalive_interval(Some(limits::KEEPALIVE))
        .http2_keepalive_timeout(Some(limits::KEEPALIVE)))
}
