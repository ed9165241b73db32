//! The errors of a Raft node, and what each means for the caller.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use alluvium_state_machine::{SnapshotError, StoreError, ViewError};
use alluvium_stdx::durable;
use alluvium_types::LogIndex;

use crate::repair::Irreparable;

/// The leader, to which the request should be sent instead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderHint {
    /// Its ID.
    pub node: u64,
    /// Its peer address.
    pub address: String,
}

/// An error of a Raft node.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// Another node is the leader. Nothing was proposed: send the request there.
    #[error("this node is not the leader; the leader is node {}", .hint.node)]
    NotLeader {
        /// The leader.
        hint: LeaderHint,
    },
    /// No leader is known, or no quorum responds. Nothing was proposed: retry.
    #[error("no leader with a quorum is available")]
    Unavailable,
    /// The proposal may have taken effect, or may yet. Retry with the same session and sequence.
    #[error("the outcome of the write is unknown: it may or may not have been committed")]
    Ambiguous,
    /// This node's disk or state has a fatal fault. Nothing was proposed: stop the process.
    #[error("this node stopped after a fatal error")]
    Poisoned {
        /// The fault.
        #[source]
        fault: Arc<Fault>,
    },
    /// This node's state has diverged and is not served. Nothing was proposed: use another node.
    #[error("this node is quarantined: its state differs from that of the other replicas")]
    Quarantined,
    /// The node was shut down. Nothing was proposed.
    #[error("this node was shut down")]
    Shutdown,
    /// The entry is not a command. Only Raft itself writes the other kinds.
    #[error("only commands may be proposed")]
    NotACommand,
    /// The log does not hold this index: it is purged, or not yet written.
    #[error("index {index} is not in the log")]
    NotInLog {
        /// The index.
        index: LogIndex,
    },
    /// The log could not be read. Another node may have the entry.
    #[error("could not read the log")]
    ReadLog {
        /// The cause.
        #[source]
        source: alluvium_wal::Error,
    },
    /// This version cannot decode an entry in the log.
    #[error("could not read log entry {index}")]
    ReadEntry {
        /// The entry.
        index: LogIndex,
        /// The cause.
        #[source]
        source: EntryFault,
    },
    /// A purged entry could not be read from the snapshot. Another node may have the entry.
    #[error("could not read entry {index} from snapshot {path}", path = .path.display())]
    ReadSnapshot {
        /// The entry.
        index: LogIndex,
        /// The snapshot; its file may have been replaced since.
        path: PathBuf,
        /// The cause.
        #[source]
        source: Arc<io::Error>,
    },
    /// The node already belongs to a cluster with other voters.
    #[error("this node belongs to a multi-node cluster and cannot run as a single node")]
    OtherMembership,
    /// The membership change was rejected. Nothing was proposed.
    #[error(transparent)]
    Membership {
        /// The cause.
        fault: MembershipFault,
    },
    /// The leader's disk is full. Nothing was proposed.
    #[error("the leader rejected the write: {reason}")]
    LeaderFull {
        /// The leader's message.
        reason: Box<str>,
    },
    /// The leader cannot accept the command now. Nothing was proposed: retry later.
    #[error("the leader temporarily rejected the write: {reason}")]
    LeaderBusy {
        /// The leader's message.
        reason: Box<str>,
    },
    /// The cluster removed this node. Nothing was proposed: use a current member.
    #[error("node {node} is not a member of the cluster")]
    Removed {
        /// This node.
        node: u64,
    },
    /// A peer message violates the protocol. It changed nothing.
    #[error("invalid peer message: {fault}")]
    Message {
        /// The cause.
        fault: MessageFault,
    },
    /// A snapshot could not be received. Nothing was installed.
    #[error("could not receive a snapshot")]
    Receive {
        /// The cause.
        #[source]
        fault: Arc<Fault>,
    },
    /// The disk has no space for a snapshot. None was written, and the node continues: retry later.
    #[error("not enough disk space for a snapshot")]
    NoRoom {
        /// The cause.
        #[source]
        fault: Arc<Fault>,
    },
    /// The configuration is invalid.
    #[error("invalid Raft configuration: {reason}")]
    Config {
        /// What is wrong.
        reason: &'static str,
    },
}

/// Why a membership change is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MembershipFault {
    /// The ID belongs to another node.
    #[error("node ID {node} is already used by the node at {address}")]
    Taken {
        /// The ID.
        node: u64,
        /// The address of its owner.
        address: String,
    },
    /// The ID is not above every ID that the cluster has used.
    #[error("cannot add node {node}: node IDs must increase; the next free ID is {next}")]
    Used {
        /// The ID.
        node: u64,
        /// The next free ID.
        next: u64,
    },
    /// No node has the ID.
    #[error("node {node} is not a member of the cluster")]
    Unknown {
        /// The ID.
        node: u64,
    },
    /// A learner has not caught up yet.
    #[error("node {node} is {behind} entries behind; promote it when it has caught up")]
    Lags {
        /// The node.
        node: u64,
        /// Entries that it lacks.
        behind: u64,
    },
    /// The leader cannot reach the node.
    #[error("the leader cannot reach a node at {address}: {reason}")]
    Unreachable {
        /// The address that it announced.
        address: String,
        /// The cause.
        reason: Box<str>,
    },
    /// Only a voter can become the leader.
    #[error("node {node} is not a voter and cannot become leader")]
    NoVote {
        /// The node.
        node: u64,
    },
    /// The transfer target is quarantined, so the leader would step down for nothing.
    #[error("node {node} is quarantined and cannot become leader")]
    Quarantined {
        /// The node.
        node: u64,
    },
    /// A cluster without a voter could commit nothing.
    #[error("cannot remove the last voter")]
    LastVoter,
    /// The cluster could commit nothing afterwards, not even the reverse change.
    #[error(
        "the change would leave no reachable majority (unreachable voters: {}); restart or remove them first",
        .silent.iter().map(u64::to_string).collect::<Vec<_>>().join(", ")
    )]
    NoMajority {
        /// The voters of the new membership that do not respond.
        silent: Vec<u64>,
    },
    /// The cluster has the maximum number of nodes.
    #[error("the cluster already has the maximum of {max} nodes", max = crate::limits::NODES_MAX)]
    Full,
    /// Another change is in progress.
    #[error("another membership change is in progress")]
    InProgress,
    /// openraft rejected the change.
    #[error("{reason}")]
    Refused {
        /// openraft's message.
        reason: Box<str>,
    },
}

/// What is wrong with a peer message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MessageFault {
    /// The sender of the entries was not elected by a quorum.
    #[error("append request from a node that is not an elected leader")]
    NoLeader,
    /// A vote request carries a vote that is already committed.
    #[error("vote request with an already committed vote")]
    NoCandidate,
    /// The entries are not consecutive.
    #[error("entry {index} does not follow the previous entry")]
    OutOfOrder {
        /// The entry.
        index: LogIndex,
    },
    /// An entry is from a newer leader than the sender's vote.
    #[error("entry {index} is from a newer leader than the sender's vote")]
    BeyondVote {
        /// The entry.
        index: LogIndex,
    },
    /// A membership that does not decode.
    #[error("could not decode the membership")]
    Membership,
}

/// A fatal fault of this node. The replicated log and the peers are fine; this replica stops.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Fault {
    /// The WAL failed.
    #[error("write-ahead log failure")]
    Log(#[source] alluvium_wal::Error),
    /// An entry in the log cannot be read or decoded. It is never skipped.
    #[error("could not read log entry {index}")]
    Entry {
        /// Its index.
        index: LogIndex,
        /// The cause.
        #[source]
        source: EntryFault,
    },
    /// A slot of the WAL does not decode.
    #[error("could not read the {slot} from the log")]
    Slot {
        /// The slot.
        slot: &'static str,
        /// The cause.
        #[source]
        source: EntryFault,
    },
    /// An entry could not be applied.
    #[error("could not apply the batch starting at entry {index}")]
    Apply {
        /// The first entry of the batch.
        index: LogIndex,
        /// The cause.
        #[source]
        source: ViewError,
    },
    /// An invariant was violated while applying a batch: a bug, with the entries to examine.
    #[error("panic while applying the batch starting at entry {index}")]
    ApplyPanicked {
        /// The first entry of the batch.
        index: LogIndex,
    },
    /// Entry zero holds a command instead of the initial membership.
    #[error("entry 0 holds a command instead of the initial membership")]
    CommandAtZero,
    /// The metadata store failed.
    #[error("metadata store failure")]
    Store(#[source] StoreError),
    /// The membership in the store does not decode.
    #[error("could not read the membership from the metadata store")]
    StoredMembership {
        /// The cause.
        #[source]
        source: EntryFault,
    },
    /// The membership in a snapshot does not decode.
    #[error("could not read the membership from snapshot {path}", path = .path.display())]
    Membership {
        /// The snapshot.
        path: PathBuf,
        /// The cause.
        #[source]
        source: EntryFault,
    },
    /// A snapshot file could not be written or read.
    #[error("could not access snapshot file {path}", path = .path.display())]
    SnapshotFile {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// A snapshot file is corrupt, or does not carry the entries that its state refers to.
    #[error("invalid snapshot")]
    Snapshot {
        /// The cause.
        #[from]
        source: SnapshotFault,
    },
    /// A snapshot was not written: the state refers to an entry that is unreadable, or in neither
    /// the log nor the previous snapshot. Reinstall from a peer.
    #[error("could not build a snapshot: entry {index}, which the state refers to, is unavailable")]
    Uncarried {
        /// The entry.
        index: LogIndex,
        /// The cause.
        #[source]
        source: Box<Error>,
    },
    /// A snapshot does not end at the announced entry.
    #[error("snapshot {path} does not end at the announced entry", path = .path.display())]
    SnapshotMismatch {
        /// The file.
        path: PathBuf,
    },
    /// The state lacks entries that were purged and are in no snapshot. Reinstall from a peer.
    #[error(
        "the state machine is at index {applied}, the log is purged up to {purged}, and no snapshot covers the gap"
    )]
    HistoryMissing {
        /// The last entry in the state.
        applied: LogIndex,
        /// The last entry that the log purged.
        purged: LogIndex,
    },
    /// The state is ahead of the log and the snapshots: the log lost acknowledged entries.
    #[error(
        "the log has lost entries: it ends at index {end}, but the state machine is at {applied}"
    )]
    LogBehindState {
        /// The last entry of the log.
        end: LogIndex,
        /// The last entry in the state.
        applied: LogIndex,
    },
    /// Log and state have different entries at one index.
    #[error("the log and the state machine have different entries at index {index}")]
    HistoryConflict {
        /// The index.
        index: LogIndex,
    },
    /// The log is corrupt, and no other member can know what is missing.
    #[error("the log is corrupt and cannot be repaired: {why}")]
    Irreparable {
        /// The cause.
        why: Irreparable,
    },
    /// A repaired log could not replace the corrupt one. The next start retries.
    #[error("could not replace the corrupt log with the repaired one")]
    ExchangeLog(#[source] io::Error),
    /// A thread could not be started.
    #[error("could not start thread {name}")]
    Thread {
        /// Its name.
        name: &'static str,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// A thread panicked on a violated invariant.
    #[error("thread {name} panicked")]
    ThreadPanicked {
        /// Its name.
        name: &'static str,
    },
    /// openraft stopped on a violated invariant of its own.
    #[error("consensus stopped: {reason}")]
    Consensus {
        /// openraft's message.
        reason: Box<str>,
    },
}

/// Why a file is not a valid snapshot with the entries that its state refers to.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotFault {
    /// It is not a snapshot file, or its header is corrupt.
    #[error("not a snapshot file, or its header is corrupt")]
    Header,
    /// A newer version wrote it.
    #[error("the snapshot has format {found}, but this version supports only up to {supported}")]
    NewerFormat {
        /// Its format.
        found: u16,
        /// The newest that this version supports.
        supported: u16,
    },
    /// It is truncated or unreadable.
    #[error("could not read the snapshot at offset {offset}")]
    Read {
        /// The offset.
        offset: u64,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// Its bytes are corrupt.
    #[error("corrupt data before offset {offset}: {reason}")]
    Damaged {
        /// The offset.
        offset: u64,
        /// What was found.
        reason: &'static str,
    },
    /// A carried entry does not decode.
    #[error("entry {index} in the snapshot is invalid")]
    Entry {
        /// The entry.
        index: LogIndex,
        /// The cause.
        #[source]
        source: EntryFault,
    },
    /// Rows of its state are missing.
    #[error("the snapshot lacks entry {index}, which its state refers to")]
    Lacks {
        /// The entry.
        index: LogIndex,
    },
    /// It carries rows that its state does not refer to.
    #[error("the snapshot contains entry {index}, which its state does not refer to")]
    Surplus {
        /// The entry.
        index: LogIndex,
    },
}

impl Fault {
    /// Returns whether the cause is a full disk.
    #[must_use]
    pub fn lacks_space(&self) -> bool {
        durable::lacks_space(self)
    }

    /// Returns whether this is a snapshot from a newer version: not corrupt, but unreadable here.
    #[expect(clippy::wildcard_enum_match_arm, reason = "two of many tell of a format")]
    pub(crate) fn is_newer_snapshot(&self) -> bool {
        match self {
            Self::Snapshot { source } => matches!(source, SnapshotFault::NewerFormat { .. }),
            Self::Store(StoreError::Snapshot { source }) => {
                matches!(source, SnapshotError::NewerFormat { .. })
            }
            _ => false,
        }
    }
}

/// Why bytes do not decode as an entry, a vote or a membership.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EntryFault {
    /// The frame is corrupt, or from a newer version.
    #[error(transparent)]
    Frame(#[from] alluvium_types::Error),
    /// The value was written by a newer version.
    #[error("the value has format {found}, but this version supports only up to {supported}")]
    Version {
        /// The version found.
        found: u16,
        /// The newest that this version supports.
        supported: u16,
    },
    /// Its bytes in a snapshot changed since they were verified.
    #[error("entry checksum mismatch in the snapshot")]
    Checksum,
    /// It was applied, and later corrupted on every member.
    #[error("no member had an intact copy of the entry, so its rows are lost")]
    Lost,
    /// The value ends before its version.
    #[error("the value is too short to hold a format version")]
    Short,
    /// A membership has no quorum, a voter without an address, or a duplicate node.
    #[error("the membership has no quorum, a voter without an address, or a duplicate node")]
    Membership,
}
