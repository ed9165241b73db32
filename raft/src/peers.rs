//! Incoming Raft RPCs, independent of the transport.
//!
//! Every message is validated before openraft sees it, because openraft panics on messages that
//! violate the protocol. No message, however it was constructed, stops this node.

use std::path::PathBuf;

use futures::{Stream, StreamExt, stream};
use openraft::raft::{
    AppendEntriesRequest, StreamAppendError, StreamAppendResult, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::storage::Snapshot;
use openraft::type_config::TypeConfigExt as _;

use alluvium_stdx::plant::is_awake;
use alluvium_types::LogIndex;

use crate::encoding::{decode_kept_membership, decode_membership, encode_membership};
use crate::error::{Error, MessageFault};
use crate::node::RaftNode;
use crate::snapshots::{SnapshotFile, verify};
use crate::thread::on_thread;
use crate::type_config::{LogId, SnapshotMeta, TypeConfig, Vote};

/// A completely received snapshot, with the metadata that its sender announced.
#[derive(Debug, Clone)]
pub struct ReceivedSnapshot {
    /// The leader's vote.
    pub vote: Vote,
    /// The log ID of its last entry.
    pub last: LogId,
    /// The encoded membership at that entry. It must match the one in the snapshot.
    pub membership: Vec<u8>,
    /// Its path, as returned by [`RaftNode::receiving_path`].
    pub path: PathBuf,
    /// Its length in bytes.
    pub bytes: u64,
}

/// Returns the encoded membership of a snapshot to be sent.
#[must_use]
pub fn encode_membership_of(meta: &SnapshotMeta) -> Vec<u8> {
    encode_membership(meta.last_membership.membership())
}

impl RaftNode {
    /// Handles a stream of AppendEntries requests. Responds in order, each time after the entries
    /// are synced. The stream ends at the first error, conflict or higher vote.
    pub fn append_stream<S>(
        &self,
        requests: S,
    ) -> impl Stream<Item = Result<StreamAppendResult<TypeConfig>, Error>> + Send + 'static
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + 'static,
    {
        let (node, ended) = (self.clone(), self.clone());
        let requests = requests.map(|mut request: AppendEntriesRequest<TypeConfig>| {
            if is_awake("apply-before-commit") {
                let last = request.entries.last().map(|entry| entry.log_id);
                request.leader_commit = last.max(request.leader_commit);
            }
            request
        });
        let answers = self.raft.stream_append(requests);
        let answers = answers.map(move |answer| {
            if matches!(answer, Ok(Ok(_))) {
                node.heard.send_replace(Some(TypeConfig::now()));
            }
            // The peer protocol has no field for openraft's conflict hint.
            let answer = answer.map(|result| result.map_err(StreamAppendError::from));
            answer.map_err(|fatal| node.stopped_error(&fatal))
        });
        // Report a stop that openraft has not reported, or the leader would retry in a loop.
        let stopped = stream::once(async move { ended.check_running().err() });
        answers.chain(stopped.filter_map(|error| async move { error.map(Err) }))
    }

    /// Handles a RequestVote RPC.
    ///
    /// # Errors
    /// [`Error::Message`], [`Error::Poisoned`], [`Error::Shutdown`].
    pub async fn vote(
        &self,
        mut request: VoteRequest<TypeConfig>,
    ) -> Result<VoteResponse<TypeConfig>, Error> {
        check_vote(&request)?;
        self.check_running()?;
        self.check_trusted()?;
        if let Some(from) = request.leadership_transfer_from {
            // openraft overrides the lease only for the exact vote of the leader that started the
            // transfer. The peer protocol carries its term but not its node ID.
            let own = self.current_vote().await?;
            let is_same_term = own.leader_id.term == from.leader_id.term;
            request.leadership_transfer_from = is_same_term.then_some(own);
        }
        let answered = self.unless_failed(self.raft.vote(request)).await?;
        answered.map_err(|_fatal| self.why_stopped())
    }

    /// Handles a Pre-Vote RPC: returns whether this node would vote, and changes nothing.
    ///
    /// # Errors
    /// As [`RaftNode::vote`].
    pub async fn pre_vote(
        &self,
        request: VoteRequest<TypeConfig>,
    ) -> Result<VoteResponse<TypeConfig>, Error> {
        check_vote(&request)?;
        self.check_running()?;
        self.check_trusted()?;
        let answered = self.unless_failed(self.raft.pre_vote(request)).await?;
        answered.map_err(|_fatal| self.why_stopped())
    }

    /// Handles a leadership transfer: the target campaigns if its log is up to date.
    ///
    /// # Errors
    /// As [`RaftNode::vote`].
    pub async fn take_over(
        &self,
        request: TransferLeaderRequest<TypeConfig>,
    ) -> Result<TransferLeaderResponse<TypeConfig>, Error> {
        self.check_running()?;
        self.check_trusted()?;
        let answered = self.unless_failed(self.raft.handle_transfer_leader(request)).await?;
        answered.map_err(|fatal| self.stopped_error(&fatal))
    }

    /// Returns the path at which to receive a snapshot of this name and length. Removes any other
    /// partially received snapshot.
    ///
    /// # Errors
    /// [`Error::NoRoom`] if the rest of it does not fit, or its state once it is complete: the
    /// leader offers it again later. [`Error::Receive`].
    pub async fn receiving_path(&self, name: &str, bytes: u64) -> Result<PathBuf, Error> {
        let (snapshots, name) = (self.snapshots.clone(), name.to_owned());
        let reserve_bytes = self.config.snapshot_reserve_bytes;
        let path = on_thread("snapshot-receive", move || {
            let path = snapshots.receiving(&name)?;
            snapshots.check_received(&path, bytes, reserve_bytes).map(|()| path)
        });
        match path.await {
            Err(fault) if fault.lacks_space() => {
                self.shortage.met(&fault);
                Err(Error::NoRoom { fault: fault.into() })
            }
            path => path.map_err(|fault| Error::Receive { fault: fault.into() }),
        }
    }

    /// Installs a completely received snapshot, after verifying its rows against its digest.
    /// Returns this node's vote, which is higher than the sender's if the snapshot was rejected.
    ///
    /// # Errors
    /// [`Error::Receive`] if the file does not match the announcement; [`Error::Poisoned`] if it
    /// could not be installed; [`Error::Shutdown`].
    pub async fn install(&self, received: ReceivedSnapshot) -> Result<Vote, Error> {
        let ReceivedSnapshot { vote, last, membership, path, bytes } = received;
        self.check_running()?;
        let checked = path.clone();
        let found = on_thread("snapshot-check", move || verify(&checked)).await;
        let found = found.map_err(|fault| Error::Receive { fault: fault.into() })?;
        let announced = Some(crate::encoding::applied_of(&last));
        let kept = decode_kept_membership(&found.membership)
            .map_err(|_invalid| Error::Message { fault: MessageFault::Membership })?;
        let membership = decode_membership(&membership)
            .map_err(|_invalid| Error::Message { fault: MessageFault::Membership })?;
        if found.applied != announced || *kept.stored.membership() != membership {
            let fault = crate::error::Fault::SnapshotMismatch { path };
            return Err(Error::Receive { fault: fault.into() });
        }
        if vote.leader_id() < &last.leader_id || !vote.is_committed() {
            return Err(Error::Message {
                fault: MessageFault::BeyondVote { index: LogIndex(last.index) },
            });
        }
        let mut last_membership = kept.stored;
        if is_awake("stale-membership-after-install") {
            last_membership = self.metrics().membership_config.as_ref().clone();
        }
        let meta = SnapshotMeta { last_log_id: Some(last), last_membership };
        let snapshot = SnapshotFile { path, bytes, digest: found.digest };
        let snapshot = Snapshot { meta, snapshot };
        let installed = self.raft.install_full_snapshot(vote, snapshot);
        let installed = self.unless_failed(installed).await?;
        installed.map(|answer| answer.vote).map_err(|fatal| self.stopped_error(&fatal))
    }
}

/// Validates the vote and the log IDs of an AppendEntries request.
///
/// # Errors
/// [`Error::Message`] for a request that no correct leader sends.
pub fn check_append(request: &AppendEntriesRequest<TypeConfig>) -> Result<(), Error> {
    let refuse = |fault| Err(Error::Message { fault });
    if !request.vote.is_committed() {
        return refuse(MessageFault::NoLeader);
    }
    let leader = request.vote.leader_id();
    let mut before = request.prev_log_id;
    for entry in &request.entries {
        let id = entry.log_id;
        let next = before.map_or(0, |before| before.index.saturating_add(1));
        let is_in_order =
            id.index == next && before.is_none_or(|before| before.leader_id <= id.leader_id);
        if !is_in_order {
            return refuse(MessageFault::OutOfOrder { index: LogIndex(id.index) });
        }
        before = Some(id);
    }
    let newest = before.into_iter().chain(request.leader_commit);
    match { newest }.find(|id| leader < &id.leader_id) {
        Some(id) => refuse(MessageFault::BeyondVote { index: LogIndex(id.index) }),
        None => Ok(()),
    }
}

fn check_vote(request: &VoteRequest<TypeConfig>) -> Result<(), Error> {
    let refuse = |fault| Err(Error::Message { fault });
    if request.vote.is_committed() {
        return refuse(MessageFault::NoCandidate);
    }
    match request.last_log_id {
        Some(last) if request.vote.leader_id() < &last.leader_id => {
            refuse(MessageFault::BeyondVote { index: LogIndex(last.index) })
        }
        Some(_) | None => Ok(()),
    }
}
