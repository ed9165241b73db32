//! The cluster as distributed queries see it.
//!
//! It refers to the node weakly, so that a query of another node does not keep the directory locked.

use std::any::Any;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::sync::{Arc, LazyLock, Mutex, PoisonError, Weak};

use alluvium_peer::{Peers, QueryHandler};
use alluvium_query::{Cluster, Connection, Distribution};
use alluvium_types::LogIndex;
use futures::future::BoxFuture;
use tokio::runtime::Handle;

use super::{Node, Parts};
use crate::error::{Error, error_chain};
use crate::runtime::lifecycle::Lifecycle;
use crate::sql::query::error_mapper;

/// The start of an executable has its headers and the linker's build ID.
const HEADER_BYTES: u64 = 64 * 1024;

/// Identifies the running executable, also after an upgrade has replaced its file.
static BUILD: LazyLock<Option<u128>> = LazyLock::new(|| {
    let file =
        File::open("/proc/self/exe").or_else(|_| File::open(std::env::current_exe()?)).ok()?;
    let mut bytes = file.metadata().ok()?.len().to_le_bytes().to_vec();
    file.take(HEADER_BYTES).read_to_end(&mut bytes).ok()?;
    Some(xxhash_rust::xxh3::xxh3_128(&bytes))
});

struct QueryCluster {
    node: u64,
    parts: Weak<Parts>,
    peers: Peers,
    lifecycle: Lifecycle,
    /// The node's own: a busy query thread would not answer the pings of a connection.
    runtime: Handle,
    /// By node, each with its address.
    connections: Mutex<BTreeMap<u64, (String, Connection)>>,
}

impl Node {
    /// Sets which queries this node spreads over the cluster, unless their session has its own
    /// setting. The default is [`Distribution::Auto`].
    pub fn set_distribution(&self, setting: Distribution) {
        self.parts.query.set_distribution(setting);
    }

    /// Returns that setting.
    #[must_use]
    pub fn distribution(&self) -> Distribution {
        self.parts.query.distribution()
    }

    /// Sets it for this handle's SQL session; `None` uses the node's.
    pub fn set_sql_distribution(&self, setting: Option<Distribution>) {
        self.session.iter().for_each(|session| session.set_distribution(setting));
    }

    /// Lets the query engine use the cluster. Returns the handler of the other members' requests.
    pub(super) fn distribute_queries(&self, peers: Peers) -> QueryHandler {
        self.parts.query.join(Arc::new(QueryCluster {
            node: self.cx().node_id(),
            parts: Arc::downgrade(&self.parts),
            peers,
            lifecycle: self.cx().lifecycle.clone(),
            runtime: Handle::current(),
            connections: Mutex::default(),
        }));
        let engine = Arc::downgrade(&self.parts.query);
        Arc::new(move |request| Some(engine.upgrade()?.serve(request)))
    }
}

impl Cluster for QueryCluster {
    fn node(&self) -> u64 {
        self.node
    }

    fn build(&self) -> Option<u128> {
        *BUILD
    }

    fn query_id(&self) -> u128 {
        self.parts.upgrade().map_or(0, |parts| parts.replica.cx.draw_id())
    }

    fn members(&self) -> Vec<(u64, bool)> {
        let Some(parts) = self.parts.upgrade() else { return Vec::new() };
        let others = parts.replica.cx.other_members().into_iter();
        let others = others.filter(|it| !parts.peer_status.lacks_bucket(it.node, &parts.probes));
        others.map(|member| (member.node, parts.peer_status.responds(member.node))).collect()
    }

    fn connect(&self, node: u64) -> Option<Connection> {
        let members = self.parts.upgrade()?.replica.cx.other_members();
        let address =
            self.peers.address_of(node, &members.iter().find(|it| it.node == node)?.address);
        let mut connections = self.connections.lock().unwrap_or_else(PoisonError::into_inner);
        connections.retain(|known, _| members.iter().any(|it| it.node == *known));
        if connections.get(&node).is_none_or(|(known, _)| *known != address) {
            let _entered = self.runtime.enter();
            let connection = self.peers.connect_queries(node, &address).ok()?;
            connections.insert(node, (address, connection));
        }
        connections.get(&node).map(|(_, connection)| Arc::clone(connection))
    }

    fn hold(
        &self,
        at: LogIndex,
        applied: LogIndex,
    ) -> BoxFuture<'static, Result<Box<dyn Any + Send>, String>> {
        let parts = self.parts.upgrade();
        // Its coordinator would wait for it with each query.
        let is_cut_off = parts.as_ref().is_some_and(|it| {
            it.replica.cx.applied() < applied && !it.replica.membership.has_leader()
        });
        if is_cut_off {
            return Box::pin(async { Err("it is behind, and has no leader".to_owned()) });
        }
        let inventory = parts.map(|parts| Arc::clone(&parts.replica.inventory));
        let hold = async move {
            let inventory = inventory.ok_or(alluvium_raft::Error::Shutdown)?;
            inventory.cx.check_trusted()?;
            let lease = inventory.leases.take(at);
            inventory.cx.wait_applied(applied).await?;
            inventory.await_files(at, false).await?;
            Ok(Box::new(lease) as _)
        };
        Box::pin(async { hold.await.map_err(|error: Error| error_chain(&error)) })
    }

    fn repair(&self, error: &alluvium_query::Error) {
        if let Some(parts) = self.parts.upgrade() {
            error_mapper(&parts.replica.inventory, &parts.integrity.failed_reads, None)(
                error.clone(),
            );
        }
    }

    fn stopped(&self) -> BoxFuture<'static, ()> {
        let lifecycle = self.lifecycle.clone();
        Box::pin(async move { lifecycle.stopped().await })
    }
}
