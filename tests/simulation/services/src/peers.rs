//! Calls between engines, over the simulated wire. Each is handled by the product's `PeerHost`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use alluvium_simulated_network::{Wire, ask};
use alluvium_simulated_raft::{AppliedState, Error, LeaderHint, Progress, RaftNode};
use alluvium_simulated_storage::FileDigest;
use alluvium_types::codec::FORMAT_VERSION;
use alluvium_types::{Entry, LogIndex, Response};
use bytes::Bytes;
use futures::future::try_join_all;
use futures::{FutureExt as _, TryStreamExt as _};

use crate::{Host, NotAdmitted};

const TIMEOUT: Duration = Duration::from_secs(5);
/// As in `alluvium-peer`.
const HEADS_AT_ONCE: usize = 16;
const PART_BYTES: u64 = 1024 * 1024;

/// The simulated network has no TLS.
#[derive(Debug, Clone)]
pub enum Security {
    Open,
    Mutual { authority: Vec<u8>, certificate: Vec<u8>, key: Vec<u8> },
}

/// A member's report of its own state.
#[derive(Debug, Clone)]
pub struct MemberReport {
    pub is_quarantined: bool,
    pub format: u16,
    pub checkpoint: Option<AppliedState>,
    pub refuses_writes: bool,
    pub health: Bytes,
    pub wall_ms: Option<u64>,
}

/// A change of the membership.
#[derive(Debug, Clone)]
pub enum Change {
    Promote(Vec<u64>),
    Remove(Vec<u64>),
    TransferTo(u64),
    AddLearner { node: Option<u64>, address: String },
    SetAddress { node: u64, address: String },
}

/// The running engines, by node id. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Hosts(Arc<Mutex<BTreeMap<u64, Weak<dyn Host>>>>);

impl Hosts {
    fn get(&self, node: u64) -> Option<Arc<dyn Host>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(&node).and_then(Weak::upgrade)
    }
}

/// One node's calls to the others.
#[derive(Clone)]
pub struct PeerCalls {
    pub own: u64,
    pub wire: Wire,
    pub hosts: Hosts,
}

impl std::fmt::Debug for PeerCalls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "PeerCalls(of {})", self.own)
    }
}

impl PeerCalls {
    /// Has `host` handle the calls to this node, for as long as it lives.
    pub fn serve(&self, host: &Arc<dyn Host>) {
        let mut hosts = self.hosts.0.lock().unwrap_or_else(PoisonError::into_inner);
        hosts.insert(self.own, Arc::downgrade(host));
    }

    /// Runs `handle` on another node, perhaps twice. Returns `None` if no response arrives.
    async fn call<A: Send + 'static, F: Future<Output = Result<A, Error>> + Send + 'static>(
        &self,
        member: &LeaderHint,
        what: &'static str,
        handle: impl FnOnce(Arc<dyn Host>, RaftNode) -> F + Clone + Send + 'static,
    ) -> Option<Result<A, Error>> {
        self.call_within(member, what, TIMEOUT, handle).await
    }

    async fn call_within<
        A: Send + 'static,
        F: Future<Output = Result<A, Error>> + Send + 'static,
    >(
        &self,
        member: &LeaderHint,
        what: &'static str,
        within: Duration,
        handle: impl FnOnce(Arc<dyn Host>, RaftNode) -> F + Clone + Send + 'static,
    ) -> Option<Result<A, Error>> {
        let (hosts, to) = (self.hosts.clone(), member.node);
        let there = move |raft: RaftNode| {
            let (host, handle) = (hosts.get(to), handle.clone());
            async move { Ok(handle(host.ok_or(Error::Unavailable)?, raft).await) }.boxed()
        };
        ask(&self.wire, self.own, to, what, within, there).await.ok()
    }

    pub async fn propose(&self, leader: &LeaderHint, entry: &Entry) -> Result<Response, Error> {
        let entry = entry.clone();
        let handle = move |host: Arc<dyn Host>, raft: RaftNode| async move {
            let entry = host.admit(entry).map_err(|why| match why {
                NotAdmitted::Busy => Error::Unavailable,
                NotAdmitted::NotACommand => Error::NotACommand,
                NotAdmitted::Full(reason) => Error::LeaderFull { reason: reason.into() },
                NotAdmitted::NotNow(reason) => Error::LeaderBusy { reason: reason.into() },
            })?;
            raft.propose(entry).await
        };
        self.call(leader, "propose", handle).await.unwrap_or(Err(Error::Ambiguous))
    }

    pub async fn read_index(&self, leader: &LeaderHint) -> Result<LogIndex, Error> {
        let handle = |_, raft: RaftNode| async move { raft.read_index().await };
        self.call(leader, "read-index", handle).await.unwrap_or(Err(Error::Unavailable))
    }

    pub async fn report(&self, leader: &LeaderHint, swept: LogIndex) -> Result<(), Error> {
        let own = self.own;
        let handle = move |host: Arc<dyn Host>, _| async move {
            host.reported(own, swept);
            Ok(())
        };
        self.call(leader, "report", handle).await.unwrap_or(Err(Error::Unavailable))
    }

    pub async fn compare(
        &self,
        leader: &LeaderHint,
        checkpoint: AppliedState,
        url: Option<String>,
    ) -> Result<BTreeMap<u64, String>, Error> {
        let own = self.own;
        let handle = move |host: Arc<dyn Host>, _| async move {
            host.compared(own, checkpoint);
            Ok(host.client_doors(own, url))
        };
        self.call(leader, "compare", handle).await.unwrap_or(Err(Error::Unavailable))
    }

    pub async fn read_file(
        &self,
        member: &LeaderHint,
        bucket: &str,
        key: &str,
    ) -> Result<Option<Bytes>, Error> {
        let (bucket, key) = (bucket.to_owned(), key.to_owned());
        let handle = move |host: Arc<dyn Host>, _| async move {
            let read = async {
                let Some(parts) = host.open_file(&bucket, &key, PART_BYTES).await? else {
                    return Ok(None);
                };
                Ok(Some(parts.try_collect::<Vec<Bytes>>().await?.concat().into()))
            };
            read.await.map_err(|_unread: String| Error::Unavailable)
        };
        self.call(member, "read-file", handle).await.unwrap_or(Err(Error::Unavailable))
    }

    pub async fn block_hashes(
        &self,
        member: &LeaderHint,
        bucket: &str,
        key: &str,
    ) -> Result<Option<Vec<u128>>, Error> {
        Ok(self.read_file(member, bucket, key).await?.map(|bytes| FileDigest::of(&bytes).blocks))
    }

    pub async fn has_files(
        &self,
        member: &LeaderHint,
        objects: &[(String, String)],
    ) -> Option<Vec<bool>> {
        let mut found = Vec::new();
        for some in objects.chunks(HEADS_AT_ONCE) {
            let reads = some.iter().map(|(bucket, key)| self.read_file(member, bucket, key));
            found.extend(try_join_all(reads).await.ok()?.iter().map(Option::is_some));
        }
        Some(found)
    }

    pub async fn progress(&self, leader: &LeaderHint) -> Result<Vec<Progress>, Error> {
        let handle = |_, raft: RaftNode| async move { Ok(raft.progress().unwrap_or_default()) };
        self.call(leader, "progress", handle).await.unwrap_or(Err(Error::Unavailable))
    }

    pub async fn poll(&self, member: &LeaderHint, within: Duration) -> Option<MemberReport> {
        let handle = |host: Arc<dyn Host>, raft: RaftNode| async move {
            Ok(MemberReport {
                is_quarantined: raft.is_quarantined(),
                format: FORMAT_VERSION,
                checkpoint: *raft.checkpoint().borrow(),
                refuses_writes: host.refuses_writes(),
                health: host.health(),
                wall_ms: host.wall_ms(),
            })
        };
        self.call_within(member, "poll", within, handle).await?.ok()
    }

    pub async fn is_quarantined(&self, member: &LeaderHint, within: Duration) -> bool {
        self.poll(member, within).await.is_some_and(|report| report.is_quarantined)
    }

    pub async fn refuses_writes(&self, member: &LeaderHint, within: Duration) -> bool {
        self.poll(member, within).await.is_some_and(|report| report.refuses_writes)
    }

    /// No member reports a format, so a simulated cluster stays at the one of the first release.
    pub async fn format(&self, _member: &LeaderHint, _within: Duration) -> Option<u16> {
        None
    }

    /// The harness changes the membership directly at the leader.
    pub async fn change(&self, _leader: &LeaderHint, _change: Change) -> Result<u64, Error> {
        Err(Error::Unavailable)
    }

    /// A simulated snapshot is sent in one message.
    #[must_use]
    pub fn sends_snapshot(&self) -> bool {
        false
    }
}
