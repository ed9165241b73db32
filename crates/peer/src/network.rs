//! openraft's network, implemented over gRPC.
//!
//! Each client has its own connection, so that a heartbeat never waits behind entries or a
//! snapshot. Only elections share one for each member, and only they retry here; otherwise openraft
//! does, with the delays from [`backoff`]. Every RPC has a timeout.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use alluvium_proto::peer::v1 as wire;
use alluvium_proto::peer::v1::peer_client::PeerClient;
use alluvium_raft::{Address, SnapshotFile, TypeConfig, Vote};
use futures::future::{BoxFuture, Either, select};
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, TryFutureExt as _, stream};
use openraft::errors::{
    NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable,
};
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderError,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::SnapshotOf;
use openraft::{AnyError, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use tokio::time::Instant;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};

use crate::addresses::AddressBook;
use crate::commit_delay::Forwarders;
use crate::convert::{self, Malformed};
use crate::identity::{Identity, Stamp};
use crate::pipeline::Pipeline;
use crate::security::Security;
use crate::{limits, send};

pub(crate) type Wire = PeerClient<InterceptedService<Channel, Stamp>>;

/// Creates clients for other nodes.
#[derive(Debug, Clone)]
pub struct Peers {
    own: Identity,
    /// Distinguishes this process from others that run as the same node.
    run: u64,
    security: Security,
    /// When a snapshot chunk was last sent to a member.
    sending: Arc<Mutex<Option<Instant>>>,
    /// The connection for elections to each member, with its address. openraft creates a client for
    /// each vote; where a handshake takes longer than a vote may, no new connection would get one.
    elections: Arc<Mutex<BTreeMap<u64, (String, Wire)>>>,
    pub(crate) addresses: AddressBook,
    pub(crate) forwarders: Forwarders,
}

impl Peers {
    /// Creates the network of a node. `run` distinguishes its process from others.
    #[must_use]
    pub fn new(own: Identity, run: u64, security: Security) -> Self {
        let (sending, elections, addresses, forwarders) = Default::default();
        Self { own, run, security, sending, elections, addresses, forwarders }
    }

    /// Returns whether a snapshot was being sent within `time`. A newer one would restart the
    /// transfer.
    pub(crate) fn sent_snapshot_within(&self, time: Duration) -> bool {
        let sending = self.sending.lock().unwrap_or_else(PoisonError::into_inner);
        sending.is_some_and(|at| at.elapsed() < time)
    }

    fn note_sending(&self) {
        *self.sending.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    /// Connects to a member, for which the membership has the address `recorded`.
    pub(crate) fn connect(&self, target: u64, recorded: &str) -> Result<Wire, String> {
        self.connect_at(target, &self.addresses.resolve(target, recorded))
    }

    pub(crate) fn connect_at(&self, target: u64, address: &str) -> Result<Wire, String> {
        let (channel, stamp) =
            self.channel(target, address, [limits::WINDOW_BYTES; 2], limits::FRAME_BYTES)?;
        Ok(PeerClient::with_interceptor(channel, stamp)
            .max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
            .max_encoding_message_size(limits::MESSAGE_BYTES_MAX))
    }

    /// Returns a channel with the given windows of a stream and of the connection.
    pub(crate) fn channel(
        &self,
        target: u64,
        address: &str,
        [stream, connection]: [u32; 2],
        frame_bytes: u32,
    ) -> Result<(Channel, Stamp), String> {
        let scheme = if self.security.is_mutual() { "https" } else { "http" };
        let endpoint = Endpoint::from_shared(format!("{scheme}://{address}"));
        let mut endpoint = endpoint
            .map_err(|error| format!("invalid peer address {address:?}: {error}"))?
            .connect_timeout(limits::CONNECT_MAX)
            .tcp_nodelay(true)
            .initial_stream_window_size(stream)
            .initial_connection_window_size(connection)
            .max_frame_size(frame_bytes)
            .http2_keep_alive_interval(limits::KEEPALIVE)
            .keep_alive_timeout(limits::KEEPALIVE)
            .keep_alive_while_idle(true);
        if let Some(tls) = self.security.of_client(Identity { node: target, ..self.own }) {
            let illegal = |error| format!("invalid TLS configuration: {error}");
            endpoint = endpoint.tls_config(tls).map_err(illegal)?;
        }
        Ok((endpoint.connect_lazy(), Stamp::new(self.own, self.run, target)))
    }
}

impl RaftNetworkFactory<TypeConfig> for Peers {
    type Network = PeerLink;

    async fn new_client(&mut self, target: u64, node: &Address) -> PeerLink {
        let wire = self.connect_at(target, &node.peer);
        if let Err(reason) = &wire {
            tracing::warn!(node = target, reason, "could not connect to peer");
        }
        PeerLink {
            peers: self.clone(),
            target,
            recorded: node.peer.clone(),
            address: node.peer.clone(),
            wire,
        }
    }
}

/// A client for one other node.
#[derive(Debug)]
pub struct PeerLink {
    peers: Peers,
    target: u64,
    /// Its address in the membership.
    recorded: String,
    /// The address of `wire`.
    address: String,
    /// The gRPC client, or why it could not be created.
    wire: Result<Wire, String>,
}

/// The delays between retries to an unreachable node.
fn backoff() -> impl Iterator<Item = Duration> + Send + 'static {
    let next = |last: &Duration| Some(last.saturating_mul(2).min(limits::BACKOFF_MAX));
    std::iter::successors(Some(limits::BACKOFF_MIN), next)
}

fn unreachable(reason: &(impl std::error::Error + 'static)) -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::new(reason))
}

fn malformed(reason: &Malformed) -> RPCError<TypeConfig> {
    RPCError::Network(NetworkError::new(reason))
}

/// A node that returns an error is treated as unreachable, so openraft backs off before it retries.
#[expect(clippy::wildcard_enum_match_arm, reason = "most codes say that it is no use at once")]
pub(crate) fn failed(status: &Status) -> RPCError<TypeConfig> {
    match status.code() {
        Code::DataLoss | Code::Aborted => RPCError::Network(NetworkError::new(status)),
        _ => unreachable(status),
    }
}

impl PeerLink {
    fn wire(&mut self) -> Result<Wire, RPCError<TypeConfig>> {
        let address = self.peers.addresses.resolve(self.target, &self.recorded);
        if address != self.address {
            (self.wire, self.address) = (self.peers.connect_at(self.target, &address), address);
        }
        self.wire.clone().map_err(|reason| unreachable(&AnyError::error(reason)))
    }

    fn election_wire(&mut self) -> Result<Wire, RPCError<TypeConfig>> {
        let own = self.wire()?;
        let mut all = self.peers.elections.lock().unwrap_or_else(PoisonError::into_inner);
        if all.get(&self.target).is_none_or(|(address, _)| *address != self.address) {
            all.insert(self.target, (self.address.clone(), own));
        }
        Ok(all[&self.target].1.clone())
    }

    /// Sends a message of an election, twice if it fails: the kept connection may first report an
    /// outage that has long ended.
    async fn in_election<T, F: Future<Output = Result<tonic::Response<T>, Status>>>(
        &mut self,
        action: RPCTypes,
        option: &RPCOption,
        send: impl Fn(Wire) -> F,
    ) -> Result<T, RPCError<TypeConfig>> {
        let wire = self.election_wire()?;
        let (first, second) = (send(wire.clone()), send(wire));
        self.within(action, option.soft_ttl(), first.or_else(|_stale| second)).await
    }

    fn timeout(&self, action: RPCTypes, timeout: Duration) -> RPCError<TypeConfig> {
        RPCError::Timeout(Timeout { action, id: self.peers.own.node, target: self.target, timeout })
    }

    async fn within<T>(
        &self,
        action: RPCTypes,
        limit: Duration,
        call: impl Future<Output = Result<tonic::Response<T>, Status>>,
    ) -> Result<T, RPCError<TypeConfig>> {
        match tokio::time::timeout(limit, call).await {
            Ok(answered) => {
                answered.map(tonic::Response::into_inner).map_err(|status| failed(&status))
            }
            Err(_elapsed) => Err(self.timeout(action, limit)),
        }
    }

    async fn send_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, SnapshotFile>,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let mut wire = self.wire()?;
        let offer = send::offer(Some(&vote), &snapshot);
        let action = RPCTypes::InstallSnapshot;
        let offered = wire.offer_snapshot(offer.clone());
        let have = self.within(action, limits::PART_MAX, offered).await?.have;
        tracing::info!(node = self.target, bytes = offer.bytes, have, "sending snapshot");
        let parts = send::Parts::open(&snapshot.snapshot.path, offer, have).await;
        let parts = parts.map_err(|error| RPCError::Network(NetworkError::new(&error)))?;
        let peers = self.peers.clone();
        let parts = parts.into_stream().inspect(move |_part| peers.note_sending());
        let installed = async {
            let installed = wire.send_snapshot(parts).await;
            if installed.as_ref().is_err_and(|refusal| refusal.code() == Code::DataLoss) {
                snapshot.snapshot.doubt().await;
            }
            installed
        };
        let installed = self.within(action, limits::INSTALL_MAX, installed).await?;
        let vote = convert::vote(installed.vote).map_err(|reason| malformed(&reason))?;
        Ok(SnapshotResponse::new(vote))
    }
}

/// Returns whether an append has entries, but fewer than a full batch.
fn is_small(request: &AppendEntriesRequest<TypeConfig>) -> bool {
    let bytes = request.entries.iter().map(|entry| entry.payload.entry().as_bytes().len());
    (1..limits::SMALL_APPEND_ENTRIES).contains(&request.entries.len())
        && bytes.sum::<usize>() < limits::SMALL_APPEND_BYTES
}

/// A follower's responses. Each has a timeout while a request is in flight.
struct Replies {
    inner: tonic::Streaming<wire::AppendReply>,
    pipeline: Arc<Pipeline>,
    late: RPCError<TypeConfig>,
}

impl Replies {
    async fn next(&mut self) -> Option<Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>> {
        loop {
            let was_idle = self.pipeline.is_idle();
            match tokio::time::timeout(limits::REPLY_MAX, self.inner.message()).await {
                Ok(Ok(Some(reply))) => {
                    self.pipeline.answered();
                    let result = convert::reply_of_wire(reply).map_err(|reason| malformed(&reason));
                    return Some(result.map(|result| result.map_err(Into::into)));
                }
                Ok(Ok(None)) => return None,
                Ok(Err(status)) => return Some(Err(failed(&status))),
                // An idle cluster: no request is in flight, or one was sent only just now.
                Err(_elapsed) if was_idle => {}
                Err(_elapsed) => return Some(Err(self.late.clone())),
            }
        }
    }
}

impl RaftNetworkV2<TypeConfig> for PeerLink {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        let mut replies = self.stream_append(stream::iter([request]), option).await?;
        match replies.next().await {
            Some(result) => result,
            None => Err(malformed(&Malformed::Missing { field: "response message" })),
        }
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut requests: S,
        _option: RPCOption,
    ) -> BoxFuture<
        's,
        Result<
            BoxStream<'s, Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>>,
            RPCError<TypeConfig>,
        >,
    >
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        Box::pin(async move {
            let mut wire = self.wire()?;
            // Open the RPC only when there is a request to send.
            let Some(first) = requests.next().await else { return Ok(stream::empty().boxed()) };
            let pipeline = Arc::new(Pipeline::default());
            let requests =
                self.peers.forwarders.delay(self.target, requests, |it| it.entries.is_empty());
            let requests = stream::iter([first]).chain(requests);
            let requests = Arc::clone(&pipeline).limit(requests, is_small);
            #[cfg(any(feature = "planted", debug_assertions))]
            let (requests, claims) = crate::planted::claimed(requests);
            let opened = wire.append(requests.map(convert::append_to_wire));
            let action = RPCTypes::AppendEntries;
            let inner = self.within(action, limits::CONNECT_MAX, opened).await?;
            let late = self.timeout(action, limits::REPLY_MAX);
            let replies = Replies { inner, pipeline, late };
            let replies = stream::unfold(Some(replies), |replies| async move {
                let mut replies = replies?;
                let reply = replies.next().await?;
                let goes_on = matches!(reply, Ok(Ok(_)));
                Some((reply, goes_on.then_some(replies)))
            });
            #[cfg(any(feature = "planted", debug_assertions))]
            let replies = crate::planted::with_claims(replies.boxed(), claims);
            Ok(replies.boxed())
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let message = &convert::vote_to_wire(&request);
        let send = |mut wire: Wire| async move { wire.vote(*message).await };
        let reply = self.in_election(RPCTypes::Vote, &option, send).await?;
        convert::answer_of_wire(reply).map_err(|reason| malformed(&reason))
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let message = &convert::vote_to_wire(&request);
        let send = |mut wire: Wire| async move { wire.pre_vote(*message).await };
        let reply = self.in_election(RPCTypes::Vote, &option, send).await?;
        convert::answer_of_wire(reply).map_err(|reason| malformed(&reason))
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
            Either::Right((sent, _)) => sent,
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let message = &convert::transfer_to_wire(&request);
        let send = |mut wire: Wire| async move { wire.transfer_leader(*message).await };
        let reply = self.in_election(RPCTypes::TransferLeader, &option, send).await?;
        Ok(match reply.refused {
            None => Ok(()),
            Some(refused) => {
                let actual = convert::vote(Some(refused)).map_err(|reason| malformed(&reason))?;
                Err(TransferLeaderError::VoteChanged { expected: *request.from_leader(), actual })
            }
        })
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(backoff()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_double_up_to_their_limit_and_never_end() {
        let waits: Vec<u128> = backoff().take(8).map(|wait| wait.as_millis()).collect();
        assert_eq!(waits, [50, 100, 200, 400, 800, 1_600, 2_000, 2_000]);
        assert_eq!(backoff().nth(10_000), Some(limits::BACKOFF_MAX));
    }

    #[tokio::test]
    #[expect(clippy::disallowed_methods, reason = "a member of the test")]
    async fn votes_that_time_out_share_one_connection() {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let peer = silent.local_addr().expect("it is bound").to_string();
        let mut peers = Peers::new(Identity { cluster: 7, node: 1 }, 1, Security::Open);
        for _ in 0..3 {
            let mut link = peers.new_client(2, &Address { peer: peer.clone() }).await;
            let request = VoteRequest::new(Vote::new(1, 1), None);
            let reply = link.pre_vote(request, RPCOption::new(Duration::from_millis(200))).await;
            assert!(matches!(reply, Err(RPCError::Timeout(_))), "{reply:?}");
        }
        silent.set_nonblocking(true).expect("it is a socket");
        assert_eq!(silent.incoming().take_while(Result::is_ok).count(), 1);
    }
}
