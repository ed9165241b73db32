//! What distributed queries need of the node, and what all of them share.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};

use futures::future::BoxFuture;
use tokio::sync::Semaphore;

use alluvium_scan::metrics::Events;
use alluvium_semantics::error::Error;
use alluvium_semantics::mode::Distribution;
use alluvium_types::LogIndex;

use super::run::Run;

/// A gRPC request between the nodes of a query.
pub type Request = http::Request<tonic::body::Body>;
/// Its response.
pub type Response = http::Response<tonic::body::Body>;
/// Sends requests to one member, which passes them to [`QueryEngine::serve`](crate::QueryEngine::serve).
pub type Connection = Arc<
    dyn Fn(Request) -> BoxFuture<'static, Result<Response, tonic::transport::Error>> + Send + Sync,
>;

/// The cluster, as a query sees it.
pub trait Cluster: Send + Sync {
    /// Returns the id of this node.
    fn node(&self) -> u64;

    /// Returns what tells this binary from other builds, if that is known.
    fn build(&self) -> Option<u128>;

    /// Returns a random id for a query.
    fn query_id(&self) -> u128;

    /// Returns the other members that can work, each with whether it has responded lately.
    fn members(&self) -> Vec<(u64, bool)>;

    /// Returns the connection to a member.
    fn connect(&self, node: u64) -> Option<Connection>;

    /// Waits until `applied` is applied and the files of `at` are here. Returns their read lease.
    fn hold(
        &self,
        at: LogIndex,
        applied: LogIndex,
    ) -> BoxFuture<'static, Result<Box<dyn Any + Send>, String>>;

    /// Starts the repair of a file that a worker could not read.
    fn repair(&self, error: &Error);

    /// Completes when the node stops.
    fn stopped(&self) -> BoxFuture<'static, ()>;
}

/// The state of distributed queries on one node.
pub(crate) struct Hub {
    pub(crate) cluster: OnceLock<Arc<dyn Cluster>>,
    /// One for each query of another node that may run here at once.
    pub(crate) slots: Semaphore,
    pub(crate) events: Events,
    setting: Mutex<Distribution>,
    runs: Mutex<BTreeMap<u128, Weak<Run>>>,
}

impl Hub {
    pub(crate) fn new(slots: usize) -> Self {
        let (cluster, events, setting, runs) = Default::default();
        let hub = Self {
            cluster,
            slots: Semaphore::new(slots.min(Semaphore::MAX_PERMITS)),
            events,
            setting,
            runs,
        };
        for event in ["coordinated", "retried", "worked", "declined"] {
            drop(hub.events.get_or_create(&[("event", event)]));
        }
        hub
    }

    pub(crate) fn count(&self, event: &'static str) {
        self.events.get_or_create(&[("event", event)]).inc();
    }

    pub(crate) fn setting(&self) -> MutexGuard<'_, Distribution> {
        self.setting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn runs(&self) -> MutexGuard<'_, BTreeMap<u128, Weak<Run>>> {
        let mut runs = self.runs.lock().unwrap_or_else(PoisonError::into_inner);
        runs.retain(|_, run| 0 < run.strong_count());
        runs
    }
}
