//! The client port: bound first, so that its address is known, then served until shutdown.
//!
//! The transport starts the task of each connection. An address that other machines can reach is
//! served only if the operator has allowed it.

use std::future::Future;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use alluvium_engine::{Node, Opening as NodeOpening};
use alluvium_listen::{Counted, Encryption, Opening, Port, Secured, Terms};
use alluvium_proto::v1::admin_server::AdminServer;
use alluvium_proto::v1::lake_server::LakeServer;
use arrow_flight::flight_service_server::FlightServiceServer;
use axum::middleware::from_fn_with_state;
use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _};
use tokio::sync::oneshot;
use tonic::service::Routes;
use tonic_health::server::health_reporter;

use crate::access::Gate;
use crate::admin::AdminService;
use crate::admin::samples::Samples;
use crate::flight::FlightSql;
use crate::limits::{
    CONNECTIONS_MAX, KEEPALIVE, OPENING_BYTES, OPENING_GRACE, OPENING_MAX, OPENING_UNTOLD,
    REQUEST_BYTES_MAX, SHUTDOWN_GRACE, STREAMS_PER_CONNECTION_MAX,
};
use crate::origin::{HostCheck, OriginPolicy};
use crate::service::Service;
use crate::transport::Checked;
use crate::{Error, access, grpc_web, health, http};

/// How a node is served.
#[derive(Debug, Clone)]
pub struct ServeOptions {
    /// The address; port 0 takes any.
    pub listen: SocketAddr,
    /// Serve an address that other machines can reach, although nobody is checked, or others read what is said.
    pub insecure: bool,
    /// Ask everybody who they are. Without it, whoever says nothing may do everything.
    pub auth: bool,
    /// Encrypt every connection.
    pub encryption: Option<Encryption>,
}

impl ServeOptions {
    /// Returns the options of a port that this machine alone reaches.
    #[must_use]
    pub fn local(listen: SocketAddr) -> Self {
        Self { listen, insecure: false, auth: false, encryption: None }
    }

    /// Takes the port.
    ///
    /// # Errors
    /// [`Error::Exposed`] for an address beyond this machine, unless everybody is asked who they are and nobody on the way hears it, or
    /// it is said to be insecure; [`Error::Bind`] when the port cannot be had.
    pub fn bind(&self, terms: Terms) -> Result<Port, Error> {
        let address = self.listen;
        let is_safe = self.auth && self.encryption.is_some();
        if !address.ip().is_loopback() && !is_safe && !self.insecure {
            return Err(Error::Exposed { address });
        }
        Port::bind(address, terms).map_err(|source| Error::Bind { address, source })
    }
}

/// A bound port that does not answer yet.
#[derive(Debug)]
pub struct Server {
    port: Port,
    options: ServeOptions,
    allowed_hosts: Vec<String>,
}

impl Server {
    /// Takes the port.
    ///
    /// # Errors
    /// As [`ServeOptions::bind`].
    pub fn bind(options: ServeOptions) -> Result<Self, Error> {
        let terms = Terms {
            connections_max: CONNECTIONS_MAX,
            opening: Opening::Bytes(OPENING_BYTES),
            opening_max: OPENING_MAX,
        };
        let encryption = options.encryption.map(|own| own.speaking(&["h2", "http/1.1"]));
        let options = ServeOptions { encryption, ..options };
        Ok(Self { port: options.bind(terms)?, options, allowed_hosts: Vec::new() })
    }

    /// Adds host names under which browsers may use a port that is on a loopback address or has no
    /// authentication. IP addresses, `localhost` and the node's peer name are always allowed.
    #[must_use]
    pub fn allow_hosts(mut self, names: impl IntoIterator<Item = String>) -> Self {
        self.allowed_hosts.extend(names);
        self
    }

    /// Returns the address with its real port.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.port.address()
    }

    /// Waits until `opened` ends, and returns what that returns. When it takes long, or the node waits for others, callers are told
    /// so meanwhile.
    pub async fn say_until<T>(
        &mut self,
        opening: &NodeOpening,
        opened: impl Future<Output = T>,
    ) -> T {
        let mut opened = pin!(opened);
        tokio::select! {
            biased;
            done = &mut opened => return done,
            () = opening.waiting() => {}
            () = tokio::time::sleep(OPENING_UNTOLD) => {}
        }
        let (stop, stopped) = oneshot::channel::<()>();
        let stopped = async move { drop(stopped.await) };
        let mut saying = pin!(self.say(opening.clone(), stopped).fuse());
        let done = tokio::select! {
            done = &mut opened => done,
            ended = &mut saying => {
                if let Err(error) = ended {
                    tracing::warn!(%error, "cannot serve startup progress to clients");
                }
                opened.await
            }
        };
        drop(stop);
        // Whoever is connected has to find the node itself then.
        drop(tokio::time::timeout(OPENING_GRACE, saying).await);
        done
    }

    async fn say(
        &mut self,
        opening: NodeOpening,
        stopped: impl Future<Output = ()>,
    ) -> Result<(), Error> {
        let encryption = self.options.encryption.clone();
        let connections = (&mut self.port).map(move |connection| {
            connection.map(|connection| Secured::new(connection, encryption.as_ref()))
        });
        let serving = tonic::transport::Server::builder()
            .max_concurrent_streams(STREAMS_PER_CONNECTION_MAX)
            .accept_http1(true)
            .add_routes(Routes::from(http::startup::routes(opening)))
            .serve_with_incoming_shutdown(connections, stopped);
        serving.await.map_err(|source| Error::Transport { source })
    }

    /// Answers calls until `shutdown` ends; then lets open calls end within a grace period.
    ///
    /// # Errors
    /// When the transport fails.
    pub async fn run(
        self,
        node: Node,
        shutdown: impl Future<Output = ()> + Send + 'static,
    ) -> Result<(), Error> {
        self.run_boxed(node, shutdown.boxed()).await
    }

    /// Not generic and boxed, so that the services are compiled here and not in each caller's
    /// crate.
    fn run_boxed(
        self,
        node: Node,
        shutdown: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(self.serve(node, shutdown))
    }

    async fn serve(self, node: Node, shutdown: BoxFuture<'static, ()>) -> Result<(), Error> {
        if let Some(encryption) = self.options.encryption.clone() {
            node.watch_certificate(move || encryption.chain());
        }
        let shutdown = shutdown.shared();
        let (reporter, health_service) = health_reporter();
        let stopping = health::report_to_grpc(reporter, node.clone(), shutdown.clone()).await;
        let (origins, samples) = (Arc::new(self.origin_policy(&node)), Arc::<Samples>::default());
        let flight = FlightServiceServer::new(FlightSql::new(&node));
        let flight = flight.max_decoding_message_size(REQUEST_BYTES_MAX);
        let gate = Gate::new(node.clone(), !self.options.auth);
        let feeds = crate::change_feed::Feeds { gate: gate.clone(), shutdown: shutdown.clone() };
        let http = http::routes(feeds, Arc::clone(&origins));
        let lake = LakeServer::new(Service { gate: gate.clone(), shutdown: shutdown.clone() });
        let lake = lake.max_decoding_message_size(REQUEST_BYTES_MAX);
        let admin = AdminServer::new(AdminService {
            gate: gate.clone(),
            samples: Arc::clone(&samples),
            shutdown: shutdown.clone(),
        });
        let admin = admin.max_decoding_message_size(REQUEST_BYTES_MAX);
        let unreadable = |source| Error::Descriptors { source };
        let routes = Routes::new(Counted::of(Checked::of(lake)))
            .add_service(Counted::of(Checked::of(admin)))
            .add_service(Counted::of(Checked::of(flight)))
            .add_service(Counted::of(health_service))
            .add_service(Counted::of(reflection().build_v1().map_err(unreadable)?))
            .add_service(Counted::of(reflection().build_v1alpha().map_err(unreadable)?))
            .into_axum_router()
            .route_layer(from_fn_with_state(gate, access::enter))
            .route_layer(from_fn_with_state(origins, grpc_web::enter))
            .fallback_service(http);
        let encryption = self.options.encryption;
        let connections = self.port.map(move |connection| {
            connection.map(|connection| Secured::new(connection, encryption.as_ref()))
        });
        let serving = tonic::transport::Server::builder()
            .max_concurrent_streams(STREAMS_PER_CONNECTION_MAX)
            .http2_keepalive_interval(Some(KEEPALIVE))
            .http2_keepalive_timeout(Some(KEEPALIVE))
            .accept_http1(true)
            .add_routes(Routes::from(routes))
            .serve_with_incoming_shutdown(connections, stopping);
        let grace = shutdown.then(|()| tokio::time::sleep(SHUTDOWN_GRACE));
        tokio::select! {
            ended = serving => ended.map_err(|source| Error::Transport { source }),
            never = samples.record(node) => match never {},
            () = grace => {
                tracing::warn!("shutdown grace period expired; cancelling the remaining requests");
                Ok(())
            }
        }
    }

    fn origin_policy(&self, node: &Node) -> OriginPolicy {
        let host_check = match (self.address().ip().is_loopback(), self.options.auth) {
            (true, _) => HostCheck::AllClients,
            (false, false) => HostCheck::Browsers,
            (false, true) => HostCheck::Off,
        };
        let mut hosts = self.allowed_hosts.clone();
        hosts.extend(node.peer_address().map(str::to_owned));
        OriginPolicy { host_check, hosts }
    }
}

/// Describes every service of the port, and the details that its errors carry.
fn reflection() -> tonic_reflection::server::Builder<'static> {
    tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(alluvium_proto::DESCRIPTORS)
        .register_encoded_file_descriptor_set(alluvium_proto::FLIGHT_DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_types::pb::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET)
}
