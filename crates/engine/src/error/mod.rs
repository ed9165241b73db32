//! The engine's error type, with its kinds, SQLSTATEs and hints.

use std::io;
use std::path::PathBuf;

use alluvium_state_machine::{StoreError, ViewError};
use alluvium_types::{ErrorKind, FileId, LogIndex, Rejection, Role};

mod classify;
mod effect;
mod faults;
#[cfg(not(simulation))]
mod hint;
mod kinds;
mod search;
mod text;

pub use faults::{BackupFault, PlaceFault, StatementFault};
pub(crate) use kinds::raft_kind;
pub use search::SearchFault;
pub(crate) use text::error_chain;
use text::node_list;

/// An error of a node. [`Error::kind`] says what to do about it.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The state machine refused the command; nothing changed.
    #[error("{0}")]
    Rejected(Rejection),
    /// A name, schema, key or entry is invalid.
    #[error(transparent)]
    Invalid(#[from] alluvium_types::Error),
    /// The rows do not match the table's schema.
    #[error(transparent)]
    Rows(#[from] alluvium_rows::Error),
    /// A query failed.
    #[error(transparent)]
    Query(#[from] alluvium_query::Error),
    /// The caller lacks a required role.
    #[error("permission denied: requires the {role} role on {on}")]
    NotPermitted {
        /// The role that would do.
        role: Role,
        /// On what.
        on: &'static str,
    },
    /// The caller may read a table, but not write to it.
    #[error("permission denied: requires the writer role on table \"{table}\"")]
    NotWritable {
        /// The table's name.
        table: String,
    },
    /// [`Rejection::ExpectedIndex`] with its table, from a transaction that asked for that.
    #[error(
        "could not serialize access due to concurrent update: table \"{table}\" changed at index {actual}"
    )]
    WriteConflict {
        /// The table's name.
        table: String,
        /// The index at which it last changed.
        actual: LogIndex,
    },
    /// A Lance table could not be brought up to date; this is retried in the background.
    #[error("the Lance table of table \"{table}\" is behind: {reason}")]
    LanceBehind {
        /// The table's name.
        table: String,
        /// Why.
        reason: String,
    },
    /// A secret has an invalid length, or characters that cannot be sent in a header.
    #[error(
        "a password or token secret must be 12 to 128 printable ASCII characters, without spaces"
    )]
    BadSecret,
    /// Too many authentication attempts are waiting, or have failed for this client.
    #[error("too many authentication attempts; retry later")]
    SignInsFull,
    /// Raft could not process the request.
    #[error(transparent)]
    Raft(#[from] alluvium_raft::Error),
    /// A data file is missing or corrupt on this node. It will be rebuilt, or fetched from another
    /// member.
    #[error("data file {file} of table \"{dataset}\" is currently not available on this node")]
    FileNotHere {
        /// The dataset's name.
        dataset: String,
        /// The file.
        file: u64,
    },
    /// Too few members have written a data file for it to be attested.
    #[error(
        "data file {file} is not on a majority of the voters yet (nodes that have it: {}); check the job errors of the other nodes",
        node_list(.holders)
    )]
    FewCopies {
        /// The file.
        file: FileId,
        /// Those that have it.
        holders: Vec<u64>,
    },
    /// A member was not removed, because the remaining ones still need one of its data files.
    #[error(
        "no node was removed: too few of the remaining voters have data file {file} of table \"{dataset}\", and a node to be removed may have a copy"
    )]
    CopyLeaves {
        /// One such file.
        file: FileId,
        /// Its dataset.
        dataset: String,
    },
    /// A data file can neither be rebuilt on this node nor fetched from another member.
    #[error(
        "could not rebuild data file {file} or fetch it from another member: {}; it holds {rows}",
        if *.is_nowhere { "no member has it" } else { "a member is unreachable or has a corrupt copy" }
    )]
    NotHad {
        /// The file.
        file: FileId,
        /// Which rows of which dataset are in it.
        rows: Box<str>,
        /// Whether each other member said that it does not have it.
        is_nowhere: bool,
        /// Why it cannot be made.
        #[source]
        source: Box<alluvium_materialize::Error>,
    },
    /// The node is not quarantined.
    #[error("this node is not quarantined, so there is nothing to reinstall")]
    NotInQuarantine,
    /// The node must be reopened to repair corruption or to reinstall its state.
    #[error("this node must be reopened to repair corruption or to reinstall its state")]
    Reopen,
    /// The state could not be fetched from another node.
    #[error("could not reinstall the state from another node: {reason}")]
    Reinstall {
        /// Why, from the member that was asked last.
        reason: String,
    },
    /// A data file could not be written, read or verified.
    #[error(transparent)]
    Materialize(#[from] alluvium_materialize::Error),
    /// A bucket could not be used.
    #[error(transparent)]
    Storage(Box<alluvium_storage::Error>),
    /// The log could not be opened.
    #[error(transparent)]
    Wal(#[from] alluvium_wal::Error),
    /// The metadata store could not be opened or used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The metadata could not be read.
    #[error(transparent)]
    View(#[from] ViewError),
    /// The table does not exist.
    #[error("table {name:?} does not exist")]
    DatasetNotFound {
        /// The name.
        name: String,
        /// A name that is like it.
        similar: Option<String>,
    },
    /// The bucket does not exist on this node.
    #[error("bucket {name:?} does not exist")]
    BucketNotFound {
        /// The name.
        name: String,
    },
    /// A data file depends on another file of its table that is missing on this node.
    #[error(
        "data file {file} is waiting for another file of its table that is missing on this node"
    )]
    InputsMissing {
        /// The file.
        file: FileId,
    },
    /// The node-local bucket cannot be removed.
    #[error("bucket \"local\" is built into every node and cannot be removed")]
    OwnBucket,
    /// User objects cannot be stored in the node-local bucket.
    #[error("cannot store objects in a node-local bucket; use a shared bucket")]
    NotForObjects,
    /// A location cannot be used as a bucket.
    #[error(transparent)]
    Place(#[from] PlaceFault),
    /// An index that is not applied here, or no longer readable.
    #[error("index {index} is outside the readable range {low} to {high}")]
    IndexOutOfRange {
        /// The index asked for.
        index: LogIndex,
        /// The lowest readable.
        low: LogIndex,
        /// The highest readable.
        high: LogIndex,
    },
    /// An index that was waited for was not applied in time.
    #[error("timed out waiting for index {index} to be applied (last applied: {applied})")]
    NotReached {
        /// The index asked for.
        index: LogIndex,
        /// The newest.
        applied: LogIndex,
    },
    /// A write exceeds a size limit.
    #[error("{what} is too large: {value} exceeds the limit of {limit}")]
    TooLarge {
        /// What.
        what: &'static str,
        /// How large it is.
        value: u64,
        /// The limit.
        limit: u64,
    },
    /// A data file could not be written; it is retried in the background.
    #[error("could not write data file {file}: {reason}")]
    JobFailed {
        /// The file.
        file: FileId,
        /// Why, of the last try.
        reason: String,
        /// The kind of that.
        kind: ErrorKind,
    },
    /// A compaction was aborted; its input files are unchanged.
    #[error("compaction into data file {file} was aborted: {reason}")]
    CompactionAbandoned {
        /// The file that was not made.
        file: FileId,
        /// Why.
        reason: String,
        /// The kind of that.
        kind: ErrorKind,
    },
    /// The log holds too many unsealed rows.
    #[error(
        "write backlog is full: the log holds {bytes} bytes that are not in data files yet (limit {limit})"
    )]
    Backlog {
        /// Bytes of log.
        bytes: u64,
        /// The limit.
        limit: u64,
    },
    /// The disk has too little space left to accept rows.
    #[error(
        "not enough free disk space at {path}: {available} bytes available, writes need {needed}"
    )]
    DiskFull {
        /// The data directory.
        path: PathBuf,
        /// Bytes free.
        available: u64,
        /// Bytes that must be free.
        needed: u64,
    },
    /// The free disk space cannot be determined, so writes are refused.
    #[error("the log in {path} is missing, or its disk cannot be read")]
    Unmeasured {
        /// The data directory.
        path: PathBuf,
    },
    /// Concurrent writes kept changing the table while a predicate was resolved.
    #[error("could not serialize access: concurrent writes invalidated {tries} attempts")]
    Contended {
        /// How often it was tried.
        tries: u32,
    },
    /// An expiry removed the state that a running statement or transaction reads. Nothing changed.
    #[error("table \"{dataset}\" was expired up to index {floor} while it was being read; retry")]
    Overtaken {
        /// The dataset's name.
        dataset: String,
        /// Its retention floor.
        floor: LogIndex,
    },
    /// The upload of a large write expired, or was aborted. Nothing changed.
    #[error("the write was aborted by an erasure or DROP TABLE, or expired while idle; retry it")]
    UploadAborted,
    /// A command is newer than some member's binary.
    #[error(
        "this {command} command needs cluster format {needed}, but the cluster has format {current} (waiting for nodes: {})",
        node_list(.members)
    )]
    FormatTooOld {
        /// The kind of the command.
        command: &'static str,
        /// The format that it needs.
        needed: u16,
        /// The cluster format.
        current: u16,
        /// The members that are older, or did not respond.
        members: Vec<u64>,
    },
    /// No job of that name can be paused.
    #[error(
        "job {job:?} cannot be paused; valid jobs are seal, compact, expire, scrub, delta, lance, index, autotune, import, backup and rescue"
    )]
    NotPausable {
        /// The name.
        job: String,
    },
    /// A task of the node died; the node must be restarted.
    #[error("background task {task:?} failed; restart the node")]
    TaskFailed {
        /// The task.
        task: &'static str,
    },
    /// Another process has the directory open.
    #[error("data directory {path} is in use by another process")]
    DirectoryLocked {
        /// The directory.
        path: PathBuf,
    },
    /// The directory belongs to another node.
    #[error("data directory {path} belongs to node {found}, not to node {expected}")]
    ForeignDirectory {
        /// The directory.
        path: PathBuf,
        /// Its owner.
        found: u64,
        /// Who opened it.
        expected: u64,
    },
    /// A newer version wrote the directory.
    #[error(
        "data directory {path} has format {found}, but this version supports only up to {supported}"
    )]
    NewerDirectory {
        /// The directory.
        path: PathBuf,
        /// Its format.
        found: u16,
        /// The newest format this program reads.
        supported: u16,
    },
    /// The directory is neither empty nor a data directory.
    #[error("{path} is neither a data directory nor empty: it contains {found:?}")]
    NotADataDirectory {
        /// The directory.
        path: PathBuf,
        /// One of the things in it.
        found: String,
    },
    /// The log is empty or missing, but state derived from it exists.
    #[error(
        "the log in {path} is missing or empty, but {remains} exists; check that all disks are mounted"
    )]
    LogMissing {
        /// Where the log should be.
        path: PathBuf,
        /// Something that the log made.
        remains: PathBuf,
    },
    /// The directory is a stale copy, with which the cluster could lose acknowledged writes.
    #[error(
        "the data directory is a stale copy: the log in {path} ends at index {end}, but this node has acknowledged entries up to {acknowledged}"
    )]
    OlderLog {
        /// The log.
        path: PathBuf,
        /// Its last entry.
        end: LogIndex,
        /// The last entry that the leader knows to have been there.
        acknowledged: LogIndex,
    },
    /// Another process runs as this node, on another copy of its directory.
    #[error("the node that owns {path} is already running: {reason}")]
    NodeRuns {
        /// The log.
        path: PathBuf,
        /// What a member says.
        reason: String,
    },
    /// A SQL statement cannot be executed.
    #[error(transparent)]
    Statement(#[from] StatementFault),
    /// A search or an embedding failed.
    #[error(transparent)]
    Search(#[from] SearchFault),
    /// A backup, or its verification or restore, failed.
    #[error(transparent)]
    Backup(#[from] BackupFault),
    /// A source database could not be read, or does not fit the table. Nothing was written.
    #[error("{message}")]
    Import {
        /// What to do about it.
        kind: ErrorKind,
        /// What is wrong. It never has a password.
        message: String,
        /// Advice.
        hint: Option<&'static str>,
    },
    /// An operation failed after its first log entry was committed.
    #[error("the operation failed after part of it was committed")]
    Begun {
        /// Why.
        #[source]
        source: Box<Self>,
    },
    /// Unreferenced objects could not be deleted; this is retried in the background.
    #[error("garbage collection could not delete unreferenced data files: {reason}")]
    SweepFailed {
        /// Why, of the last try.
        reason: String,
        /// The kind of that.
        kind: ErrorKind,
    },
    /// The identity file is corrupt.
    #[error("identity file {path} is corrupt")]
    DamagedIdentity {
        /// The file.
        path: PathBuf,
    },
    /// The peer network could not be set up, or the cluster refused the node.
    #[error(transparent)]
    #[cfg(not(simulation))]
    Peer(#[from] alluvium_peer::Error),
    /// The node listens on a wildcard address and advertises no other.
    #[error("peers cannot connect to wildcard address {listen}; set --advertise HOST:PORT")]
    NoAddress {
        /// Where it listens.
        listen: std::net::SocketAddr,
    },
    /// The certificate and the directory belong to different nodes or clusters.
    #[error(
        "the peer certificate was issued for a different node or cluster than data directory {path}"
    )]
    OtherCertificate {
        /// The directory.
        path: PathBuf,
    },
    /// A cluster member's directory was opened as a single node.
    #[error("data directory {path} belongs to a multi-node cluster and needs a peer address")]
    Member {
        /// The directory.
        path: PathBuf,
    },
    /// A new directory with a certificate was told neither to join nor to bootstrap its cluster.
    #[error(
        "data directory {path} is new; a learner, or a node with a certificate, must either join or bootstrap a cluster explicitly"
    )]
    NotFounded {
        /// The directory.
        path: PathBuf,
    },
    /// The node has no peer port, so its cluster cannot have other members.
    #[error(
        "this node was started without a peer address (--peer), so its cluster cannot have other members"
    )]
    NoPeerPort,
    /// A data file built on this node does not match its attestation: the replica has diverged.
    #[error(
        "data file {file} does not match its attestation in the log: this node has diverged from the cluster"
    )]
    Diverged {
        /// The file.
        file: FileId,
    },
    /// A table lost rows with a log entry that no member had intact, so later rows would be
    /// unreadable.
    #[error("table \"{dataset}\" lost the rows of log entry {index} and accepts no new rows")]
    RowsLost {
        /// The dataset's name.
        dataset: String,
        /// The first such entry.
        index: LogIndex,
    },
    /// An upload began before a lost log entry. Every retry with the same sequence number continues
    /// that upload.
    #[error("an earlier attempt of this write may have lost data with log entry {index}")]
    PartLost {
        /// The last such entry.
        index: LogIndex,
    },
    /// The log, snapshots and metadata are inconsistent, or an entry cannot be applied.
    #[error("{fault}")]
    Unfit {
        /// What does not fit.
        #[source]
        fault: Box<alluvium_raft::Fault>,
    },
    /// The temporary directory of a verification cannot be used.
    #[error("could not use temporary directory {path}")]
    ScratchUnusable {
        /// The directory.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The directory cannot be read or written.
    #[error("could not use data directory {path}")]
    DirectoryUnusable {
        /// The directory.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
}
