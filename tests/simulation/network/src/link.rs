//! The network of consensus, over the simulated wire instead of gRPC.
//!
//! It mirrors `crates/peer` call by call, without encoding. Every call has a timeout.

use std::time::Duration;

use alluvium_simulated_raft::{
    Address, Error, RaftNode, ReceivedSnapshot, Runtime, SnapshotFile, TypeConfig, Vote,
    encode_membership_of,
};
use futures::channel::oneshot;
use futures::future::{BoxFuture, Either, select};
use futures::stream::BoxStream;
use futures::{FutureExt as _, Stream, StreamExt as _, stream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::SnapshotOf;
use openraft::{AnyError, AsyncRuntime as _, RPCTypes, RaftNetworkFactory, RaftNetworkV2};

use crate::appends::{Appends, REPLY_MAX};
use crate::wire::{Packet, Payload, Question, Wire};

/// The longest time that a snapshot takes.
const INSTALL_MAX: Duration = Duration::from_secs(10);
/// How long an unreachable node is left alone at first, and at last.
const BACKOFF_MS: [u64; 2] = [50, 2_000];

/// The way from a node to all others.
#[derive(Clone)]
pub(crate) struct Links {
    pub(crate) from: u64,
    pub(crate) wire: Wire,
}

/// The way from a node to another.
pub(crate) struct Link {
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) wire: Wire,
    pub(crate) is_heartbeat: bool,
}

type Failed = RPCError<TypeConfig>;
pub(crate) type Asked<A> = BoxFuture<'static, Result<A, Error>>;

impl RaftNetworkFactory<TypeConfig> for Links {
    type Network = Link;

    async fn new_client(&mut self, target: u64, _node: &Address) -> Link {
        Link { from: self.from, to: target, wire: self.wire.clone(), is_heartbeat: false }
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Address) -> Link {
        Link { is_heartbeat: true, ..self.new_client(target, node).await }
    }
}

pub(crate) fn unreachable(reason: &str) -> Failed {
    RPCError::Unreachable(Unreachable::new(&AnyError::error(reason)))
}

impl Link {
    pub(crate) fn late(&self, action: RPCTypes, timeout: Duration) -> Failed {
        RPCError::Timeout(Timeout { action, id: self.from, target: self.to, timeout })
    }

    /// Asks the other node and waits for its answer.
    pub(crate) async fn call<A: Send + 'static>(
        &self,
        (action, limit): (RPCTypes, Duration),
        what: &'static str,
        ask: impl Fn(RaftNode) -> Asked<A> + Clone + Send + 'static,
    ) -> Result<A, Failed> {
        self.question((action, limit), what, ask, Payload::Request).await
    }

    /// Asks whoever listens there and waits for the answer.
    pub(crate) async fn question<L: Send + 'static, A: Send + 'static>(
        &self,
        (action, limit): (RPCTypes, Duration),
        what: &'static str,
        ask: impl Fn(L) -> Asked<A> + Clone + Send + 'static,
        packed: fn(Question<L>) -> Payload,
    ) -> Result<A, Failed> {
        let (sender, receiver) = oneshot::channel();
        let (from, to, wire) = (self.from, self.to, self.wire.clone());
        let again = ask.clone();
        let twin = move |listener| again(listener).map(drop).boxed();
        let request = move |listener| {
            let answer = async move {
                let answer = ask(listener).await;
                // The caller may have given up.
                let hand_over = move || drop(sender.send(answer));
                let payload = Payload::Delivery(Box::new(hand_over));
                wire.send(Packet { from: to, to: from, what, lane: None, payload, twin: None });
            };
            answer.boxed()
        };
        let payload = packed(Box::new(request));
        let twin = Some(packed(Box::new(twin)));
        self.wire.send(Packet { from, to, what, lane: None, payload, twin });
        match Runtime::timeout(limit, receiver).await {
            Ok(Ok(Ok(answer))) => Ok(answer),
            Ok(Ok(Err(error))) => Err(unreachable(&error.to_string())),
            Ok(Err(oneshot::Canceled)) => Err(unreachable("the connection was reset")),
            Err(_elapsed) => Err(self.late(action, limit)),
        }
    }

    async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, SnapshotFile>,
    ) -> Result<SnapshotResponse<TypeConfig>, Failed> {
        let number = self.wire.connect();
        let file = snapshot.snapshot.clone();
        let ask = move |node| receive(node, vote, snapshot.clone(), number).map(Ok).boxed();
        let action = (RPCTypes::InstallSnapshot, INSTALL_MAX);
        let answer = self.call(action, "snapshot", ask).await?;
        if matches!(answer, Err(Error::Receive { .. })) {
            file.doubt().await;
        }
        answer.map(SnapshotResponse::new).map_err(|error| unreachable(&error.to_string()))
    }
}

/// Takes a snapshot as the service of a peer does.
async fn receive(
    node: RaftNode,
    vote: Vote,
    snapshot: SnapshotOf<TypeConfig, SnapshotFile>,
    number: u64,
) -> Result<Vote, Error> {
    let SnapshotFile { path: source, bytes, digest } = snapshot.snapshot;
    let last = snapshot.meta.last_log_id.ok_or(Error::Unavailable)?;
    let name = format!("{:020}-{digest:?}-{number}", last.index);
    let path = node.receiving_path(&name, bytes).await?;
    // The sender may have a newer one by now, and this one no more.
    if std::fs::copy(&source, &path).is_err() {
        return Err(Error::Unavailable);
    }
    let installing = path.with_extension(format!("installing-{number}.tmp"));
    let moved = alluvium_stdx::durable::rename(&path, &installing);
    moved.map_err(|_gone| Error::Unavailable)?;
    let membership = encode_membership_of(&snapshot.meta);
    let received = ReceivedSnapshot { vote, last, membership, path: installing.clone(), bytes };
    let installed = node.install(received).await;
    if !matches!(installed, Err(Error::Shutdown)) {
        // It became a snapshot, or was not needed.
        drop(std::fs::remove_file(&installing));
    }
    installed
}

impl RaftNetworkV2<TypeConfig> for Link {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, Failed> {
        let mut answers = self.stream_append(stream::iter([request]), option).await?;
        match answers.next().await {
            Some(result) => result,
            None => Err(unreachable("there was no answer")),
        }
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut requests: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<TypeConfig>, Failed>>, Failed>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        Box::pin(async move {
            // As in production, open the stream only when there is a request to send.
            let Some(first) = requests.next().await else { return Ok(stream::empty().boxed()) };
            let requests = stream::iter([first]).chain(requests);
            // openraft sends no heartbeat while one is in flight. TCP would resend a lost packet, but
            // here it stalls the stream, so a heartbeat times out after two intervals.
            let reply_max = if self.is_heartbeat { 2 * option.hard_ttl() } else { REPLY_MAX };
            Ok(Appends::open(self, requests, reply_max).boxed())
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Failed> {
        let ask = move |node: RaftNode| {
            let request = request.clone();
            async move { node.vote(request).await }.boxed()
        };
        self.call((RPCTypes::Vote, option.soft_ttl()), "vote", ask).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Failed> {
        let ask = move |node: RaftNode| {
            let request = request.clone();
            async move { node.pre_vote(request).await }.boxed()
        };
        self.call((RPCTypes::Vote, option.soft_ttl()), "pre-vote", ask).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, SnapshotFile>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let (cancel, sending) =
            (std::pin::pin!(cancel), std::pin::pin!(self.send_snapshot(vote, snapshot)));
        match select(cancel, sending).await {
            Either::Left((closed, _)) => Err(StreamingError::Closed(closed)),
            Either::Right((sent, _)) => Ok(sent?),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, Failed> {
        let ask = move |node: RaftNode| {
            let request = request.clone();
            async move { node.take_over(request).await }.boxed()
        };
        self.call((RPCTypes::TransferLeader, option.soft_ttl()), "transfer", ask).await
    }

    fn backoff(&self) -> Option<Backoff> {
        let [first, most] = BACKOFF_MS;
        let next = move |last: &u64| Some(last.saturating_mul(2).min(most));
        Some(Backoff::new(std::iter::successors(Some(first), next).map(Duration::from_millis)))
    }
}
