//! Requests that a follower forwards to the leader.
//!
//! The caller specifies the leader. A proposal whose response is lost is reported as ambiguous,
//! never as failed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use alluvium_proto::peer::v1 as wire;
use alluvium_raft::{AppliedState, Error, LeaderHint, MembershipFault, Progress};
use alluvium_types::{Entry, LogIndex, Response, codec};
use bytes::{Bytes, BytesMut};
use futures::future::try_join_all;
use tonic::{Code, Status};
use tracing::Instrument as _;

use crate::limits;
use crate::member_report::{MemberReport, checkpoint_to_wire};
use crate::network::{Peers, Wire};

/// A membership change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Promotes learners to voters.
    Promote(Vec<u64>),
    /// Removes nodes.
    Remove(Vec<u64>),
    /// Transfers leadership to a voter.
    TransferTo(u64),
    /// Adds a learner.
    AddLearner {
        /// Its ID, or `None` for the next free one.
        node: Option<u64>,
        /// Its peer address.
        address: String,
    },
    /// Changes a member's address.
    SetAddress {
        /// Its ID.
        node: u64,
        /// Its new peer address.
        address: String,
    },
}

impl Change {
    fn into_wire(self) -> wire::change_request::Change {
        use wire::change_request::Change as Wire;
        match self {
            Self::Promote(ids) => Wire::Promote(wire::Nodes { ids }),
            Self::Remove(ids) => Wire::Remove(wire::Nodes { ids }),
            Self::TransferTo(node) => Wire::TransferTo(node),
            Self::AddLearner { node, address } => {
                Wire::AddLearner(wire::Newcomer { node: node.unwrap_or(0), address })
            }
            Self::SetAddress { node, address } => {
                Wire::SetAddress(wire::Newcomer { node, address })
            }
        }
    }
}

/// A member's response to a starting node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Greeting {
    /// The replication progress of each member. Empty unless the responder is the leader.
    Known(Vec<Progress>),
    /// Another process runs as this node, with a description.
    Taken(String),
    /// No response in time.
    Silent,
}

/// Forwards requests to the leader. Clones share the connection.
#[derive(Debug, Clone)]
pub struct PeerCalls {
    peers: Peers,
    // The last leader and its client. The lock is held only for a lookup.
    leader: Arc<Mutex<Option<(LeaderHint, Wire)>>>,
}

impl PeerCalls {
    /// Returns whether a member is running and not repairing its log.
    pub async fn runs(&self, member: &LeaderHint) -> bool {
        use alluvium_raft::{RepairPeers as _, Told};
        matches!(self.peers.standing(member).await, Ok(Told::Stands(_)))
    }

    /// Creates the client of a node.
    #[must_use]
    pub fn new(peers: Peers) -> Self {
        Self { peers, leader: Arc::default() }
    }

    /// Proposes a command on the leader.
    ///
    /// # Errors
    /// As [`alluvium_raft::RaftNode::propose`] on the leader; [`Error::Ambiguous`] if the response
    /// is lost.
    pub async fn propose(&self, leader: &LeaderHint, entry: &Entry) -> Result<Response, Error> {
        use wire::propose_reply::Outcome;
        let mut wire = self.wire(leader)?;
        let request = wire::ProposeRequest { frame: entry.as_bytes().clone() };
        let proposed =
            wire.propose(request).instrument(alluvium_trace::call("forward", leader.node));
        let answered = tokio::time::timeout(limits::FORWARD_MAX, proposed).await;
        let answered = answered.map_err(|_elapsed| Error::Ambiguous)?;
        let reply = answered.map_err(|status| match was_never_sent(&status) {
            true => Error::Unavailable,
            false => Error::Ambiguous,
        })?;
        match reply.into_inner().outcome {
            // The command took effect, even if the response cannot be decoded.
            Some(Outcome::Response(bytes)) => {
                codec::decode(&bytes).map_err(|_malformed| Error::Ambiguous)
            }
            Some(Outcome::Refusal(refusal)) => Err(error_of(refusal)),
            None => Err(Error::Ambiguous),
        }
    }

    /// Requests a read index from the leader: a read at that index sees every acknowledged write.
    ///
    /// # Errors
    /// As [`alluvium_raft::RaftNode::read_index`] on the leader; [`Error::Unavailable`] if it does
    /// not respond.
    pub async fn read_index(&self, leader: &LeaderHint) -> Result<LogIndex, Error> {
        use wire::read_index_reply::Outcome;
        let mut wire = self.wire(leader)?;
        let asked = wire.read_index(wire::ReadIndexRequest {});
        let asked = asked.instrument(alluvium_trace::call("ask for an index", leader.node));
        let answered = tokio::time::timeout(limits::FORWARD_MAX, asked).await;
        let reply = answered.map_err(|_elapsed| Error::Unavailable)?;
        match reply.map_err(|_status| Error::Unavailable)?.into_inner().outcome {
            Some(Outcome::Index(index)) => Ok(LogIndex(index)),
            Some(Outcome::Refusal(refusal)) => Err(error_of(refusal)),
            None => Err(Error::Unavailable),
        }
    }

    /// Changes the membership on the leader. Returns the ID of the added node, if any.
    ///
    /// # Errors
    /// As the methods of [`alluvium_raft::RaftNode`]; [`Error::Ambiguous`] if the response is lost.
    pub async fn change(&self, leader: &LeaderHint, change: Change) -> Result<u64, Error> {
        use wire::change_reply::Outcome;
        let mut wire = self.wire(leader)?;
        let request = wire::ChangeRequest { change: Some(change.into_wire()) };
        let answered = tokio::time::timeout(limits::FORWARD_MAX, wire.change(request)).await;
        let answered = answered.map_err(|_elapsed| Error::Ambiguous)?;
        let reply = answered.map_err(|status| match was_never_sent(&status) {
            true => Error::Unavailable,
            false => Error::Ambiguous,
        })?;
        match reply.into_inner().outcome {
            Some(Outcome::Node(node)) => Ok(node),
            Some(Outcome::Refusal(refusal)) => Err(error_of(refusal)),
            None => Err(Error::Ambiguous),
        }
    }

    /// Requests each member's replication progress from the leader.
    ///
    /// # Errors
    /// [`Error::Unavailable`] if it does not respond.
    pub async fn progress(&self, leader: &LeaderHint) -> Result<Vec<Progress>, Error> {
        let mut wire = self.wire(leader)?;
        let asked = wire.progress(wire::ProgressRequest::default());
        let answered = tokio::time::timeout(limits::CONNECT_MAX, asked).await;
        let reply = answered.map_err(|_elapsed| Error::Unavailable)?;
        Ok(progress_of(reply.map_err(|_status| Error::Unavailable)?.into_inner()))
    }

    /// Requests a member's view of the cluster, on behalf of a starting node.
    pub async fn greet(&self, member: &LeaderHint) -> Greeting {
        let Ok(mut wire) = self.peers.connect(member.node, &member.address) else {
            return Greeting::Silent;
        };
        let asked = wire.progress(wire::ProgressRequest::default());
        match tokio::time::timeout(limits::CONNECT_MAX, asked).await {
            Ok(Ok(reply)) => Greeting::Known(progress_of(reply.into_inner())),
            Ok(Err(status)) if status.code() == Code::AlreadyExists => {
                Greeting::Taken(status.message().to_owned())
            }
            Ok(Err(_)) | Err(_) => Greeting::Silent,
        }
    }

    /// Returns a member's report about itself, if it responds in time.
    pub async fn poll(&self, member: &LeaderHint, within: Duration) -> Option<MemberReport> {
        let mut wire = self.peers.connect(member.node, &member.address).ok()?;
        let reply =
            tokio::time::timeout(within, wire.progress(wire::ProgressRequest::default())).await;
        Some(MemberReport::of(reply.ok()?.ok()?.get_ref()))
    }

    /// Returns whether a member reports in time that it is in quarantine.
    pub async fn is_quarantined(&self, member: &LeaderHint, within: Duration) -> bool {
        self.poll(member, within).await.is_some_and(|report| report.is_quarantined)
    }

    /// Returns whether a member reports in time that it rejects writes.
    pub async fn refuses_writes(&self, member: &LeaderHint, within: Duration) -> bool {
        self.poll(member, within).await.is_some_and(|report| report.refuses_writes)
    }

    /// Returns the newest entry format that a member supports, if it responds in time.
    pub async fn format(&self, member: &LeaderHint, within: Duration) -> Option<u16> {
        Some(self.poll(member, within).await?.format)
    }

    /// Returns whether a snapshot was recently being sent to a member.
    #[must_use]
    pub fn sends_snapshot(&self) -> bool {
        self.peers.sent_snapshot_within(limits::SENDING_RESTS_MAX)
    }

    /// Closes the connection, so that another process of this node can connect.
    pub fn close(&self) {
        self.leader.lock().unwrap_or_else(PoisonError::into_inner).take();
    }

    /// Reports this node's garbage collection progress to the leader.
    ///
    /// # Errors
    /// [`Error::Unavailable`] if the report was not acknowledged. Send it again.
    pub async fn report(&self, leader: &LeaderHint, swept: LogIndex) -> Result<(), Error> {
        let mut wire = self.wire(leader)?;
        let report = wire::ReportRequest { swept: Some(swept.0), ..wire::ReportRequest::default() };
        told(wire.report(report)).await.map(drop)
    }

    /// Reports this node's state digest at a checkpoint and its client URL to the leader. Returns
    /// the members' client URLs as the leader knows them.
    ///
    /// # Errors
    /// As [`PeerCalls::report`].
    pub async fn compare(
        &self,
        leader: &LeaderHint,
        checkpoint: AppliedState,
        client_url: Option<String>,
    ) -> Result<BTreeMap<u64, String>, Error> {
        let mut wire = self.wire(leader)?;
        let checkpoint = Some(checkpoint_to_wire(checkpoint));
        let client_url = client_url.unwrap_or_default();
        let report = wire::ReportRequest { swept: None, checkpoint, client_url };
        let doors = told(wire.report(report)).await?.into_inner().client_doors;
        Ok(doors.into_iter().map(|door| (door.node, door.url)).collect())
    }

    /// Reads a member's data file, or returns `None` if the member does not have it. The caller
    /// verifies its hash.
    ///
    /// # Errors
    /// [`Error::Unavailable`] if the member does not respond, or sends more than the file size
    /// limit.
    pub async fn read_file(
        &self,
        member: &LeaderHint,
        bucket: &str,
        key: &str,
    ) -> Result<Option<Bytes>, Error> {
        let Some(mut parts) = self.open_file(member, bucket, key, false).await? else {
            return Ok(None);
        };
        let mut bytes = BytesMut::new();
        while let Some(part) = next_part(&mut parts).await? {
            bytes.extend_from_slice(&part.content);
            if limits::FILE_BYTES_MAX < bytes.len() as u64 {
                return Err(Error::Unavailable);
            }
        }
        Ok(Some(bytes.freeze()))
    }

    /// Returns the block hashes of a member's data file as it is on disk now, or `None` if the
    /// member does not have the file.
    ///
    /// # Errors
    /// As [`PeerCalls::read_file`].
    pub async fn block_hashes(
        &self,
        member: &LeaderHint,
        bucket: &str,
        key: &str,
    ) -> Result<Option<Vec<u128>>, Error> {
        let Some(mut parts) = self.open_file(member, bucket, key, true).await? else {
            return Ok(None);
        };
        let mut hashes = Vec::new();
        while let Some(part) = next_part(&mut parts).await? {
            hashes.extend(crate::file_parts::block_hashes(&part));
            if limits::FILE_BLOCKS_MAX < hashes.len() as u64 {
                return Err(Error::Unavailable);
            }
        }
        Ok(Some(hashes))
    }

    async fn open_file(
        &self,
        member: &LeaderHint,
        bucket: &str,
        key: &str,
        hashes: bool,
    ) -> Result<Option<tonic::Streaming<wire::FilePart>>, Error> {
        let wire = self.peers.connect(member.node, &member.address);
        let mut wire = wire.map_err(|_reason| Error::Unavailable)?;
        let (key, bucket) = (key.to_owned(), bucket.to_owned());
        let request = wire::ReadFileRequest { key, bucket, head: false, hashes };
        let opened = tokio::time::timeout(limits::FORWARD_MAX, wire.read_file(request)).await;
        match opened.map_err(|_elapsed| Error::Unavailable)? {
            Ok(parts) => Ok(Some(parts.into_inner())),
            Err(status) if status.code() == Code::NotFound => Ok(None),
            Err(_status) => Err(Error::Unavailable),
        }
    }

    /// Returns, for each bucket and key, whether a member has the object; `None` if the member does
    /// not respond.
    pub async fn has_files(
        &self,
        member: &LeaderHint,
        objects: &[(String, String)],
    ) -> Option<Vec<bool>> {
        let wire = self.peers.connect(member.node, &member.address).ok()?;
        let mut found = Vec::with_capacity(objects.len());
        for some in objects.chunks(limits::HEADS_AT_ONCE) {
            let asked = some.iter().map(|object| has_file(wire.clone(), object.clone()));
            let answers = tokio::time::timeout(limits::REPLY_MAX, try_join_all(asked));
            found.extend(answers.await.ok()?.ok()?);
        }
        Some(found)
    }

    fn wire(&self, leader: &LeaderHint) -> Result<Wire, Error> {
        let leader = &LeaderHint {
            node: leader.node,
            address: self.peers.addresses.resolve(leader.node, &leader.address),
        };
        let mut known = self.leader.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((hint, wire)) = known.as_ref()
            && hint == leader
        {
            return Ok(wire.clone());
        }
        let wire = self.peers.connect(leader.node, &leader.address);
        let wire = wire.map_err(|reason| {
            tracing::warn!(node = leader.node, reason, "could not connect to the leader");
            Error::Unavailable
        })?;
        *known = Some((leader.clone(), wire.clone()));
        Ok(wire)
    }
}

async fn next_part(
    parts: &mut tonic::Streaming<wire::FilePart>,
) -> Result<Option<wire::FilePart>, Error> {
    let part = tokio::time::timeout(limits::PART_MAX, parts.message()).await;
    part.map_err(|_elapsed| Error::Unavailable)?.map_err(|_status| Error::Unavailable)
}

async fn has_file(mut wire: Wire, (bucket, key): (String, String)) -> Result<bool, Status> {
    match wire.read_file(wire::ReadFileRequest { key, bucket, head: true, hashes: false }).await {
        // Drain the stream: HTTP/2 disconnects a client that resets many streams.
        Ok(parts) => parts.into_inner().message().await.map(|_none| true),
        Err(status) if status.code() == Code::NotFound => Ok(false),
        Err(status) => Err(status),
    }
}

/// Reads a reported format. A binary that predates the field reports none.
pub(crate) fn format_of(reported: u32) -> u16 {
    u16::try_from(reported).unwrap_or(u16::MAX).max(codec::BASE_FORMAT)
}

fn progress_of(reply: wire::ProgressReply) -> Vec<Progress> {
    let member = |member: wire::MemberProgress| Progress {
        node: member.node,
        behind: member.behind,
        committed: member.committed.map(LogIndex),
        silent_for: member.silent_ms.map(Duration::from_millis),
    };
    reply.members.into_iter().map(member).collect()
}

async fn told<T>(told: impl Future<Output = Result<T, Status>>) -> Result<T, Error> {
    let told = tokio::time::timeout(limits::FORWARD_MAX, told).await;
    let told = told.map_err(|_elapsed| Error::Unavailable)?;
    told.map_err(|_status| Error::Unavailable)
}

/// Returns whether a request certainly did not reach the other node's log.
#[expect(clippy::wildcard_enum_match_arm, reason = "any other code may come from behind the log")]
fn was_never_sent(status: &Status) -> bool {
    match status.code() {
        // Rejected by the gate, or as malformed.
        Code::PermissionDenied
        | Code::AlreadyExists
        | Code::InvalidArgument
        | Code::Unauthenticated => true,
        // The error's cause shows whether the connection was never established.
        Code::Unavailable => {
            let causes = std::iter::successors(std::error::Error::source(status), |e| e.source());
            { causes }.any(|cause| cause.is::<tonic::ConnectError>())
        }
        _ => false,
    }
}

pub(crate) fn error_of(refusal: wire::Refusal) -> Error {
    use wire::refusal::Reason;
    match refusal.reason() {
        Reason::NotLeader => {
            let hint = LeaderHint { node: refusal.leader, address: refusal.leader_address };
            Error::NotLeader { hint }
        }
        Reason::NotACommand => Error::NotACommand,
        Reason::Full => Error::LeaderFull { reason: refusal.detail.into_boxed_str() },
        Reason::NotNow => Error::LeaderBusy { reason: refusal.detail.into_boxed_str() },
        Reason::Removed => Error::Removed { node: refusal.node },
        Reason::UnknownNode => {
            Error::Membership { fault: MembershipFault::Unknown { node: refusal.node } }
        }
        Reason::Lags => {
            let (node, behind) = (refusal.node, refusal.behind);
            Error::Membership { fault: MembershipFault::Lags { node, behind } }
        }
        Reason::Membership => {
            let reason = refusal.detail.into_boxed_str();
            Error::Membership { fault: MembershipFault::Refused { reason } }
        }
        Reason::Unavailable | Reason::Stopped => Error::Unavailable,
        Reason::Ambiguous | Reason::Unspecified => Error::Ambiguous,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::refusal;

    #[test]
    fn a_refusal_is_the_same_error_at_the_node_that_asked() {
        let reason = || "80 bytes are free".into();
        let errors = [
            Error::NotLeader { hint: LeaderHint { node: 2, address: "127.0.0.1:9".to_owned() } },
            Error::Unavailable,
            Error::Ambiguous,
            Error::NotACommand,
            Error::LeaderFull { reason: reason() },
            Error::LeaderBusy { reason: reason() },
            Error::Removed { node: 3 },
            Error::Membership { fault: MembershipFault::Unknown { node: 4 } },
            Error::Membership { fault: MembershipFault::Lags { node: 4, behind: 17 } },
            Error::Membership { fault: MembershipFault::LastVoter },
        ];
        for error in errors {
            let found = error_of(refusal(&error));
            assert_eq!(found.to_string(), error.to_string());
            let (Error::Membership { fault: found }, Error::Membership { fault }) =
                (&found, &error)
            else {
                assert_eq!(std::mem::discriminant(&found), std::mem::discriminant(&error));
                continue;
            };
            // Faults that no caller distinguishes are sent as text.
            let is_in_words = matches!(found, MembershipFault::Refused { .. });
            assert_eq!(!is_in_words, !matches!(fault, MembershipFault::LastVoter), "{fault}");
        }
    }
}
