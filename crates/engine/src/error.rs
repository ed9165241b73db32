//! What can go wrong with a call on a node, and what the caller can do about it.

use std::io;
use std::path::PathBuf;

use alluvium_state_machine::{StoreError, ViewError};
use alluvium_types::{ErrorKind, FileId, LogIndex, Rejection, Role};

use crate::{PlaceFault, StatementFault};

mod classify;
mod effect;
mod hint;
mod kinds;

pub(crate) use kinds::{raft_kind, storage_kind};

/// An error of a node. [`Error::kind`] says what to do about it.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The state machine refused the command; nothing changed.
    #[error("{0}")]
    Rejected(Rejection),
    /// A name, schema, key or entry is not legal.
    #[error(transparent)]
    Invalid(#[from] alluvium_types::Error),
    /// Rows are not what the dataset takes.
    #[error(transparent)]
    Rows(#[from] alluvium_rows::Error),
    /// A query failed.
    #[error(transparent)]
    Query(#[from] alluvium_query::Error),
    /// The caller may not do that.
    #[error("this takes the role {role} on {on}")]
    NotPermitted {
        /// The role that would do.
        role: Role,
        /// On what.
        on: &'static str,
    },
    /// A secret that is too easy to guess, or cannot be sent in a header.
    #[error("a secret has 12 to 128 letters, digits and signs of ASCII, and no space")]
    BadSecret,
    /// Somebody shows many secrets that nobody has shown before.
    #[error("too many secrets wait to be checked")]
    SignInsFull,
    /// Consensus could not take the command.
    #[error(transparent)]
    Raft(#[from] alluvium_raft::Error),
    /// A data file is not on this node, or not with the attested bytes: it has not made or read it yet, or lost it. It is made
    /// again, or read from another member.
    #[error("dataset {dataset}: data file {file} is not on this node at present")]
    FileNotHere {
        /// The dataset's name.
        dataset: String,
        /// The file.
        file: u64,
    },
    /// Too few members have made a data file for it to be attested.
    #[error(
        "data file {file} is on nodes {holders:?} alone, and waits for a majority: see the job errors of the others"
    )]
    FewCopies {
        /// The file.
        file: FileId,
        /// Those that have it.
        holders: Vec<u64>,
    },
    /// A member was not removed, because those that stay still need a data file of it.
    #[error(
        "nobody was removed: too few of the voters that stay have data file {file} of {dataset} yet, and one that leaves may have it"
    )]
    CopyLeaves {
        /// One such file.
        file: FileId,
        /// Its dataset.
        dataset: String,
    },
    /// A data file cannot be made on this node any more, and no other member gave it.
    #[error(
        "data file {file} can neither be made here nor read from another member: {}; it holds {rows}",
        if *.is_nowhere { "none has it" } else { "one does not answer, or has a damaged one" }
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
    /// The node is not in quarantine: its state is that of the others, as far as anyone knows.
    #[error("this node is not in quarantine: there is nothing to reinstall")]
    NotInQuarantine,
    /// The node shall be opened anew: it repairs what it found damaged then, or takes the state of another one.
    #[error(
        "this node asks to be opened anew, to repair damage or to take the state of another one"
    )]
    Reopen,
    /// The state of another node could not be had.
    #[error("this node was not given the state of another one: {reason}")]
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
    /// No dataset has that name.
    #[error("dataset {name:?} does not exist")]
    DatasetNotFound {
        /// The name.
        name: String,
        /// A name that is like it.
        similar: Option<String>,
    },
    /// A bucket that this node does not have.
    #[error("bucket {name:?} does not exist")]
    BucketNotFound {
        /// The name.
        name: String,
    },
    /// Another file of the dataset is missing here, so what may be made of it waits.
    #[error("data file {file} waits for another one that is missing on this node")]
    InputsMissing {
        /// The file.
        file: FileId,
    },
    /// The bucket that every node has for itself.
    #[error("bucket \"local\" is each node's own, and cannot be removed")]
    OwnBucket,
    /// Objects of users in a bucket that every node has for itself.
    #[error("that bucket is each node's own: objects are kept in a bucket that all nodes see")]
    NotForObjects,
    /// A place that is not made a bucket.
    #[error(transparent)]
    Place(#[from] PlaceFault),
    /// An index that is not applied here, or no longer readable.
    #[error("index {index} cannot be read: the readable range is {low} to {high}")]
    IndexOutOfRange {
        /// The index asked for.
        index: LogIndex,
        /// The lowest readable.
        low: LogIndex,
        /// The highest readable.
        high: LogIndex,
    },
    /// An index that was waited for was not applied in time.
    #[error("index {index} was not applied in time, the newest is {applied}")]
    NotReached {
        /// The index asked for.
        index: LogIndex,
        /// The newest.
        applied: LogIndex,
    },
    /// More than one atomic append, upsert or tombstone may hold.
    #[error("{what} is too large: {value}, the limit is {limit}")]
    TooLarge {
        /// What.
        what: &'static str,
        /// How large it is.
        value: u64,
        /// The limit.
        limit: u64,
    },
    /// A file could not be made; it is tried again in the background.
    #[error("data file {file} could not be made: {reason}")]
    JobFailed {
        /// The file.
        file: FileId,
        /// Why, of the last try.
        reason: String,
        /// The kind of that.
        kind: ErrorKind,
    },
    /// A compaction was given up; its inputs stay as they are.
    #[error("the compaction into data file {file} was given up: {reason}")]
    CompactionAbandoned {
        /// The file that was not made.
        file: FileId,
        /// Why.
        reason: String,
        /// The kind of that.
        kind: ErrorKind,
    },
    /// The log holds too much that is not in files yet.
    #[error("the log holds {bytes} bytes that are in no data file yet, the limit is {limit}")]
    Backlog {
        /// Bytes of log.
        bytes: u64,
        /// The limit.
        limit: u64,
    },
    /// The disk has too little space left to accept rows.
    #[error("{available} bytes are free at {path}, writes need {needed}")]
    DiskFull {
        /// The data directory.
        path: PathBuf,
        /// Bytes free.
        available: u64,
        /// Bytes that must be free.
        needed: u64,
    },
    /// How much space the disk has left cannot be told, so nothing more is put on it.
    #[error("the free space at {path} cannot be measured")]
    Unmeasured {
        /// The data directory.
        path: PathBuf,
    },
    /// The answer of a dataset's precondition kept changing while a predicate was resolved.
    #[error("could not serialize access: concurrent writes invalidated {tries} attempts")]
    Contended {
        /// How often it was tried.
        tries: u32,
    },
    /// An expiry removed the state that a running statement or transaction reads. Nothing changed.
    #[error("table {dataset} was expired up to index {floor} while it was read; retry")]
    Overtaken {
        /// The dataset's name.
        dataset: String,
        /// Its retention floor.
        floor: LogIndex,
    },
    /// The upload of a large write expired, or was aborted. Nothing changed.
    #[error("the upload of this write expired or was aborted; send the write again")]
    UploadAborted,
    /// A command is newer than some member's binary.
    #[error(
        "this {command} command needs cluster format {needed}, and the cluster has format {current}; waiting for nodes {members:?}"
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
    #[error("job {job:?} cannot be paused; seal, compact, expire, scrub, delta and rescue can")]
    NotPausable {
        /// The name.
        job: String,
    },
    /// A task of the node died; the node must be restarted.
    #[error("the node's task {task:?} failed; restart the node")]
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
    /// A newer program wrote the directory.
    #[error("data directory {path} has format {found}, this program reads up to {supported}")]
    NewerDirectory {
        /// The directory.
        path: PathBuf,
        /// Its format.
        found: u16,
        /// The newest format this program reads.
        supported: u16,
    },
    /// The directory holds something else.
    #[error("{path} is not a data directory and not empty: it holds {found:?}")]
    NotADataDirectory {
        /// The directory.
        path: PathBuf,
        /// One of the things in it.
        found: String,
    },
    /// The log is empty or gone, and what it made is still there.
    #[error(
        "the log in {path} is missing or empty, but {remains} is there: is a disk not mounted?"
    )]
    LogMissing {
        /// Where the log should be.
        path: PathBuf,
        /// Something that the log made.
        remains: PathBuf,
    },
    /// The directory is an older copy: with it the cluster could lose what this node has acknowledged.
    #[error(
        "the log in {path} ends at {end}, but this node has acknowledged entries up to {acknowledged}: it is an older copy"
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
    #[error("the node of {path} runs already: {reason}")]
    NodeRuns {
        /// The log.
        path: PathBuf,
        /// What a member says.
        reason: String,
    },
    /// An SQL statement cannot be done as it says.
    #[error(transparent)]
    Statement(#[from] StatementFault),
    /// A call whose first entry is committed did not come to its end.
    #[error("it has begun and did not come to its end")]
    Begun {
        /// Why.
        #[source]
        source: Box<Self>,
    },
    /// Objects that nothing refers to cannot be deleted; it is tried again in the background.
    #[error("data files that nothing refers to cannot be deleted: {reason}")]
    SweepFailed {
        /// Why, of the last try.
        reason: String,
        /// The kind of that.
        kind: ErrorKind,
    },
    /// The identity file is damaged.
    #[error("the identity file {path} is damaged")]
    DamagedIdentity {
        /// The file.
        path: PathBuf,
    },
    /// The network between nodes could not be set up, or the node was not let in.
    #[error(transparent)]
    Peer(#[from] alluvium_peer::Error),
    /// Nobody could reach a node that listens everywhere and does not say where that is.
    #[error("peers cannot reach {listen}: say by which address they can")]
    NoAddress {
        /// Where it listens.
        listen: std::net::SocketAddr,
    },
    /// The certificate is another node's, or another cluster's, than the directory.
    #[error("the certificate is not of the node that data directory {path} belongs to")]
    OtherCertificate {
        /// The directory.
        path: PathBuf,
    },
    /// The directory is a member's, and was opened as if it were alone.
    #[error("data directory {path} is one of several nodes of a cluster: it needs a peer port")]
    Member {
        /// The directory.
        path: PathBuf,
    },
    /// A new directory with a certificate neither joins its cluster nor was told to found it.
    #[error(
        "data directory {path} is new: it must join the cluster of its certificate, or found it"
    )]
    NotFounded {
        /// The directory.
        path: PathBuf,
    },
    /// The node has no peer port, so its cluster cannot have other members.
    #[error("this node has no peer port: its cluster cannot have other members")]
    NoPeerPort,
    /// A file that was made here is not the one that the log attests: this replica differs.
    #[error(
        "data file {file} is not the one that the log attests: this node differs from the others"
    )]
    Diverged {
        /// The file.
        file: FileId,
    },
    /// Rows of a dataset went with an entry that no member had intact: nobody could read what comes behind them.
    #[error("dataset {dataset} has lost the rows of entry {index}, and takes no others")]
    RowsLost {
        /// The dataset's name.
        dataset: String,
        /// The first such entry.
        index: LogIndex,
    },
    /// An upload had begun before an entry that no member had intact. Each try of a session's number goes on with the same upload.
    #[error("an earlier try of this write may have lost a part with entry {index}")]
    PartLost {
        /// The last such entry.
        index: LogIndex,
    },
    /// Log, snapshots and metadata of a directory do not fit together, or an entry cannot be applied.
    #[error("{fault}")]
    Unfit {
        /// What does not fit.
        #[source]
        fault: Box<alluvium_raft::Fault>,
    },
    /// The temporary directory of a verification cannot be used.
    #[error("the temporary directory {path} cannot be used")]
    ScratchUnusable {
        /// The directory.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The directory cannot be read or written.
    #[error("data directory {path} cannot be used")]
    DirectoryUnusable {
        /// The directory.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
}

impl From<alluvium_storage::Error> for Error {
    fn from(error: alluvium_storage::Error) -> Self {
        Self::Storage(Box::new(error))
    }
}

impl Error {
    pub(crate) fn is_marker_missing(&self) -> bool {
        let Self::Storage(error) = self else { return false };
        matches!(error.as_ref(), alluvium_storage::Error::MarkerMissing { .. })
    }
}
