//! [`Node`], the public facade. Its methods delegate to the components.
//!
//! Components that act for a client are built for each call, around the proposer of this handle.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};

use alluvium_query::QueryEngine;

use crate::authentication::authenticator::Authenticator;
use crate::buckets::request_log::RequestLog;
use crate::context::Context;
use crate::effects::SharedEffects;
use crate::files::inventory::FileInventory;
use crate::health::members::PeerStatus;
use crate::health::probes::Probes;
use crate::indexes::indexer::Indexer;
use crate::integrity::findings::Integrity;
use crate::log::proposer::Proposer;
use crate::privileges::Identity;
use crate::replica::Replica;
use crate::runtime::tasks::Tasks;
use crate::sql::change_feed::registry::Feeds;
use crate::sql::held::HeldResults;
use crate::tables::key_locks::KeyLocks;
use crate::tables::write::combiner::Combiner;

mod backup;
mod buckets;
mod cluster;
mod connection;
mod delta_lake;
mod erasure;
mod history;
mod import;
pub(crate) mod inspection;
pub(crate) mod lance;
mod log;
mod metrics;
mod query_cluster;
mod search;
mod shutdown;
mod sql;
mod startup;
mod status;
mod streams;
mod tables;
mod users;

/// A replicated lakehouse node in this process. Clones are handles to the same node.
///
/// # Example
///
/// ```
/// use std::sync::Arc;
///
/// use alluvium_engine::{Caller, Config, Node, RegisterOptions, SqlOptions, TombstoneKeys};
/// use arrow::array::{Int64Array, RecordBatch, StringArray};
/// use arrow::datatypes::{DataType, Field, Schema};
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # tokio::runtime::Runtime::new()?.block_on(async {
/// let directory = tempfile::tempdir()?;
/// let node = Node::open(Config::single(directory.path().join("lake"))).await?;
/// let caller = Caller::named("example");
///
/// let schema = Arc::new(Schema::new(vec![
///     Field::new("origin", DataType::Utf8, false),
///     Field::new("delay", DataType::Int64, true),
/// ]));
/// node.register(&caller, "flights", Arc::clone(&schema), RegisterOptions::keyed(&["origin"])).await?;
/// let origins = Arc::new(StringArray::from(vec!["ATL", "SFO", "ATL"]));
/// let delays = Arc::new(Int64Array::from(vec![Some(5), None, Some(12)]));
/// let batch = RecordBatch::try_new(schema, vec![origins, delays])?;
/// node.append(&caller, "flights", vec![batch]).await?;
///
/// let atlanta = TombstoneKeys::Texts(vec![vec!["ATL".to_owned()]]);
/// node.tombstone(&caller, "flights", atlanta).await?;
/// let answer = node.sql("SELECT * FROM flights", SqlOptions::default()).await?.collect().await?;
/// assert_eq!(answer.iter().map(RecordBatch::num_rows).sum::<usize>(), 1);
/// node.shutdown().await?;
/// # Ok(())
/// # })
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct Node {
    parts: Arc<Parts>,
    /// Carries the client that this handle acts for.
    proposer: Proposer,
    /// That of the connection, if this handle is for one.
    session: Option<Arc<crate::sql::session::SqlSession>>,
}

/// The components of a node. The replica is last, because it holds the lock of the data directory.
#[derive(Debug)]
struct Parts {
    query: Arc<QueryEngine>,
    tasks: Tasks,
    combiner: Arc<Combiner>,
    key_locks: Arc<KeyLocks>,
    held: Arc<HeldResults>,
    feeds: Arc<Feeds>,
    erasures: Arc<crate::erasure::progress::Progress>,
    assumes_stable_keys: AtomicBool,
    effects: Arc<SharedEffects>,
    metrics: Arc<metrics::CommandMetrics>,
    request_log: Arc<RequestLog>,
    peer_status: Arc<PeerStatus>,
    probes: Arc<Probes>,
    authenticator: Arc<Authenticator>,
    /// Whether the first administrator has been requested, and may not exist yet.
    awaits_admin: AtomicBool,
    /// See [`Node::require_dialect`].
    awaits_dialect: AtomicBool,
    /// How long a dropped table is kept.
    drop_grace_ms: AtomicU64,
    integrity: Arc<Integrity>,
    indexer: Arc<Indexer>,
    replica: Replica,
    /// `None` for a single node.
    consensus: Option<crate::runtime::tasks::ConsensusThreads>,
}

impl Node {
    /// Returns a handle that acts with the privileges of the given identity.
    #[must_use]
    pub fn acting_for(&self, who: Identity) -> Self {
        let (parts, session) = (Arc::clone(&self.parts), self.session.clone());
        Self { parts, proposer: self.proposer.acting_for(who), session }
    }

    /// Returns the identity that this handle acts for.
    #[must_use]
    pub fn who(&self) -> &Identity {
        &self.proposer.who
    }

    /// Returns this node's id.
    #[must_use]
    pub fn node_id(&self) -> u64 {
        self.cx().node_id()
    }

    /// Generates a random id, for an upload that a retry must not resume.
    #[must_use]
    pub fn draw_id(&self) -> u128 {
        self.cx().draw_id()
    }

    fn cx(&self) -> &Arc<Context> {
        &self.replica().cx
    }

    pub(crate) fn replica(&self) -> &Replica {
        &self.parts.replica
    }

    /// Returns what every component that acts for this handle's client needs.
    fn handles(&self) -> (Proposer, Arc<FileInventory>, Arc<Context>) {
        (self.proposer.clone(), Arc::clone(&self.replica().inventory), Arc::clone(self.cx()))
    }

    pub(crate) fn integrity(&self) -> &Integrity {
        &self.parts.integrity
    }
}
