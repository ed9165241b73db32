//! The quiet periods of a leader that has lost its quorum.
//!
//! A voter that hears a leader neither campaigns nor votes. A leader that reaches only a minority
//! could therefore keep a connected majority from electing another. So it alternates between
//! sending and sending nothing, until a quorum responds or it learns of a later term.
//!
//! openraft's `quorum_loss_probe_interval` is not used: it begins when the lease ends, which is
//! before any follower would campaign, and it counts the time for which the leader itself stalled.

use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use futures::future::{self, BoxFuture};
use futures::stream::{BoxStream, Stream};
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::TypeConfigExt as _;
use openraft::type_config::alias::{InstantOf, SnapshotOf, WatchReceiverOf};
use openraft::{AnyError, RaftMetrics, RaftNetworkFactory, RaftNetworkV2};

use crate::config::Timings;
use crate::limits;
use crate::network::PeerNetwork;
use crate::snapshots::SnapshotFile;
use crate::type_config::{Address, TypeConfig, Vote};

type Metrics = WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>;
type RpcResult<T> = Result<T, RPCError<TypeConfig>>;

/// Decides when a leader sends nothing. It needs no task, because every heartbeat consults it.
pub(crate) struct QuietPeriods {
    timings: Timings,
    /// Set once openraft runs.
    metrics: OnceLock<Metrics>,
    wait: Mutex<Option<QuorumWait>>,
}

/// The time for which a leader has tried to send since a quorum last responded.
#[derive(Clone, Copy)]
struct QuorumWait {
    term: u64,
    acked_at: Option<InstantOf<TypeConfig>>,
    tried_at: InstantOf<TypeConfig>,
    lasted: Duration,
}

impl QuietPeriods {
    pub(crate) fn new(timings: Timings) -> Arc<Self> {
        Arc::new(Self { timings, metrics: OnceLock::new(), wait: Mutex::default() })
    }

    pub(crate) fn observe(&self, metrics: Metrics) {
        self.metrics.get_or_init(|| metrics);
    }

    /// Returns a network that keeps the quiet periods.
    pub(crate) fn gate<N>(self: &Arc<Self>, inner: N) -> Gated<N> {
        Gated { inner, periods: Arc::clone(self) }
    }

    /// Records an attempt to send, and fails in a quiet period.
    fn admit(&self) -> Result<(), Unreachable<TypeConfig>> {
        let Some(metrics) = self.metrics.get() else { return Ok(()) };
        let metrics = metrics.borrow_watched();
        let timeout_ms = u128::from(self.timings.election_max_ms);
        let timeouts = self.count_attempt(&metrics).as_millis() / timeout_ms;
        let cycle = limits::SENDING_TIMEOUTS + limits::QUIET_TIMEOUTS;
        if timeouts % cycle < limits::SENDING_TIMEOUTS || !is_replaceable(&metrics) {
            return Ok(());
        }
        let reason = "this leader has no quorum, and is quiet so that another can be elected";
        Err(Unreachable::new(&AnyError::error(reason)))
    }

    /// Returns for how long the attempts have found no quorum.
    fn count_attempt(&self, metrics: &RaftMetrics<TypeConfig>) -> Duration {
        let (term, acked_at) = (metrics.current_term, metrics.last_quorum_acked.map(|at| *at));
        let mut wait = self.wait.lock().unwrap_or_else(PoisonError::into_inner);
        let now = TypeConfig::now();
        // No quorum could respond to what a stalled leader did not send.
        let gap_max = Duration::from_millis(self.timings.election_min_ms);
        let lasted = wait
            .filter(|wait| wait.term == term && wait.acked_at == acked_at)
            .map_or(Duration::ZERO, |wait| wait.lasted + gap_max.min(now - wait.tried_at));
        *wait = Some(QuorumWait { term, acked_at, tried_at: now, lasted });
        lasted
    }
}

/// Returns whether the other voters are a majority without this node.
fn is_replaceable(metrics: &RaftMetrics<TypeConfig>) -> bool {
    let voters = || metrics.membership_config.membership().voter_ids();
    voters().count() < 2 * voters().filter(|voter| *voter != metrics.id).count()
}

/// A network, or its client for one node, that starts no AppendEntries stream or snapshot in a
/// quiet period. Open streams run dry, because a leader without a lease accepts no entries.
pub(crate) struct Gated<N> {
    inner: N,
    periods: Arc<QuietPeriods>,
}

impl<N: PeerNetwork> RaftNetworkFactory<TypeConfig> for Gated<N> {
    type Network = Gated<N::Network>;

    async fn new_client(&mut self, target: u64, node: &Address) -> Self::Network {
        self.periods.gate(self.inner.new_client(target, node).await)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Address) -> Self::Network {
        self.periods.gate(self.inner.new_heartbeat_client(target, node).await)
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &Address) -> Self::Network {
        self.periods.gate(self.inner.new_snapshot_client(target, node).await)
    }
}

impl<N> RaftNetworkV2<TypeConfig> for Gated<N>
where
    N: RaftNetworkV2<TypeConfig, SnapshotData = SnapshotFile>,
{
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> RpcResult<AppendResult<TypeConfig>> {
        self.periods.admit().map_err(RPCError::Unreachable)?;
        self.inner.append_entries(request, option).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        option: RPCOption,
    ) -> BoxFuture<'s, RpcResult<BoxStream<'s, RpcResult<AppendResult<TypeConfig>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        match self.periods.admit() {
            Ok(()) => self.inner.stream_append(requests, option),
            Err(quiet) => Box::pin(future::ready(Err(RPCError::Unreachable(quiet)))),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, SnapshotFile>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        self.periods.admit().map_err(StreamingError::Unreachable)?;
        self.inner.full_snapshot(vote, snapshot, cancel, option).await
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<TypeConfig>> {
        self.inner.vote(request, option).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<TypeConfig>> {
        self.inner.pre_vote(request, option).await
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> RpcResult<TransferLeaderResponse<TypeConfig>> {
        self.inner.transfer_leader(request, option).await
    }

    fn backoff(&self) -> Option<Backoff> {
        self.inner.backoff()
    }
}
