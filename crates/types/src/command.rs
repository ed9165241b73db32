//! Commands: what a log entry asks of the state machine.
//!
//! A command carries every value that apply needs. Rows and keys travel in the entry's body, beside the
//! header that these types encode to, so that Arrow bytes are never copied through a codec.

use bincode::{Decode, Encode};

use crate::{
    AccessChange, BlobChange, BucketChange, DatasetKey, DatasetName, DatasetOptions, DropView,
    FileId, Keep, LogIndex, Maintenance, PolicySetting, PutView, PutViewOver, Schema, SchemaChange,
    SchemaVersion, Sequence, SessionId, UploadId, UserName,
};

mod attested;
mod fenced;
mod keyed;
mod kind;
mod rows;
mod transaction;

pub use attested::{Attested, ColumnStats, FileDigest, StatValue};
pub use fenced::Fenced;
pub use keyed::{KeySet, KeyedWrite, RowWrite, Share};
pub use kind::CommandKind;
pub use transaction::{Step, Transaction};

/// A command with who asked, when, and under which conditions.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Envelope {
    /// The session and number that make a retry return the first result.
    pub session: Option<SessionRef>,
    /// Who asked; at most 256 bytes.
    pub actor: String,
    /// The leader's wall clock when it proposed. Log time is the maximum since the last rewind.
    pub proposed_at_ms: u64,
    /// If given, the dataset must last have changed at this index (zero: it must not exist).
    pub expected_index: Option<LogIndex>,
    /// What to do.
    pub command: Command,
}

/// A numbered command of a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct SessionRef {
    /// The session.
    pub id: SessionId,
    /// The number; each new command has a higher one.
    pub sequence: Sequence,
}

/// What a log entry does.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Command {
    /// Opens a session.
    OpenSession(OpenSession),
    /// Names a dataset and its schema.
    Register(Register),
    /// Changes a dataset's columns.
    Evolve(Evolve),
    /// Carries one part of an append, upsert or tombstone too large for one entry.
    Stage(Stage),
    /// Adds rows.
    Append(Append),
    /// Adds rows and hides older rows with the same keys.
    Upsert(Upsert),
    /// Hides rows with given keys and a lower index.
    Tombstone(Tombstone),
    /// Cuts all unsealed deltas into a data file now.
    Seal(Seal),
    /// Rewrites data files without their hidden rows.
    Compact(Compact),
    /// Records what a planned data file became.
    Attest(Attest),
    /// Moves the retention floor.
    Expire(Expire),
    /// Records that files were deleted from their bucket.
    Swept(Swept),
    /// Ends a dataset.
    Drop(Drop),
    /// Has all replicas compare their states.
    Checkpoint(Checkpoint),
    /// Does several things at one index, all or none.
    Transaction(Transaction),
    /// Defines a view.
    PutView(PutView),
    /// Ends a view.
    DropView(DropView),
    /// Changes who may do what.
    Access(AccessChange),
    /// Opens a session that only one user has.
    OpenSessionOf(OpenSessionOf),
    /// Changes which buckets there are.
    Bucket(BucketChange),
    /// Changes how a dataset is kept.
    Keep(Keep),
    /// Changes what users keep in a bucket.
    Blob(BlobChange),
    /// Records what a planned data file became, of a dataset that was moved.
    AttestIn(AttestIn),
    /// Defines a view over what it was checked against.
    PutViewOver(PutViewOver),
    /// Changes how data is stored or maintained.
    Maintenance(Maintenance),
    /// Registers a dataset and changes its settings.
    RegisterWith(RegisterWith),
    /// Changes rows, and conflicts only with writes to the same keys.
    Keyed(KeyedWrite),
    /// Clones, drops or restores tables, or changes branches.
    Catalog(crate::CatalogChange),
    /// Erases rows from all history.
    Erasure(crate::ErasureChange),
}

impl Command {
    /// Returns the command's kind.
    #[must_use]
    pub fn kind(&self) -> CommandKind {
        match self {
            Self::OpenSession(_) | Self::OpenSessionOf(_) => CommandKind::OpenSession,
            Self::Register(_) | Self::RegisterWith(_) => CommandKind::Register,
            Self::Evolve(_) => CommandKind::Evolve,
            Self::Stage(_) => CommandKind::Stage,
            Self::Append(_) => CommandKind::Append,
            Self::Upsert(_) => CommandKind::Upsert,
            Self::Tombstone(_) => CommandKind::Tombstone,
            Self::Seal(_) => CommandKind::Seal,
            Self::Compact(_) => CommandKind::Compact,
            Self::Attest(_) | Self::AttestIn(_) => CommandKind::Attest,
            Self::Expire(_) => CommandKind::Expire,
            Self::Swept(_) => CommandKind::Swept,
            Self::Drop(_) => CommandKind::Drop,
            Self::Checkpoint(_) => CommandKind::Checkpoint,
            Self::Transaction(_) => CommandKind::Transaction,
            Self::PutView(_) | Self::PutViewOver(_) => CommandKind::PutView,
            Self::DropView(_) => CommandKind::DropView,
            Self::Access(_) => CommandKind::Access,
            Self::Bucket(_) => CommandKind::Bucket,
            Self::Keep(_) => CommandKind::Keep,
            Self::Blob(_) => CommandKind::Blob,
            Self::Erasure(change) if change.is_begin() => CommandKind::Tombstone,
            Self::Maintenance(Maintenance::Fenced(fenced)) => fenced.command.kind(),
            Self::Maintenance(_) | Self::Erasure(_) => CommandKind::Maintenance,
            Self::Keyed(keyed) => keyed.write.command().kind(),
            Self::Catalog(change) => change.kind(),
        }
    }

    /// Returns the dataset that the command names by identity, if it does.
    #[must_use]
    pub fn dataset(&self) -> Option<DatasetKey> {
        match self {
            Self::OpenSession(_)
            | Self::Register(_)
            | Self::RegisterWith(_)
            | Self::Checkpoint(_)
            | Self::Transaction(_)
            | Self::PutView(_)
            | Self::PutViewOver(_)
            | Self::DropView(_)
            | Self::Access(_)
            | Self::OpenSessionOf(_)
            | Self::Bucket(_)
            | Self::Blob(_) => None,
            Self::Evolve(command) => Some(command.dataset),
            Self::Stage(command) => Some(command.dataset),
            Self::Append(command) => Some(command.dataset),
            Self::Upsert(command) => Some(command.dataset),
            Self::Tombstone(command) => Some(command.dataset),
            Self::Seal(command) => Some(command.dataset),
            Self::Compact(command) => Some(command.dataset),
            Self::Attest(command) | Self::AttestIn(AttestIn { attest: command, .. }) => {
                Some(command.dataset)
            }
            Self::Expire(command) => Some(command.dataset),
            Self::Swept(command) => Some(command.dataset),
            Self::Drop(command) => Some(command.dataset),
            Self::Keep(command) => Some(command.dataset),
            Self::Maintenance(command) => command.dataset(),
            Self::Keyed(keyed) => keyed.write.command().dataset(),
            Self::Catalog(change) => change.dataset(),
            Self::Erasure(change) => change.dataset(),
        }
    }

    /// Returns the oldest entry format that has the command, with everything in it.
    #[must_use]
    pub fn format(&self) -> u16 {
        crate::codec::version_of(self)
    }
}

/// Opens a session whose id is this entry's index.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct OpenSession {
    /// Milliseconds of log time without a command after which the session ends.
    pub ttl_ms: u64,
}

/// Opens a session as [`OpenSession`] does, for a user that is known: to everybody else it is not there.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct OpenSessionOf {
    /// The user.
    pub user: UserName,
    /// As in [`OpenSession`].
    pub ttl_ms: u64,
}

/// Registers a dataset. The same name with the same schema and options is the same dataset.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Register {
    /// Its name.
    pub name: DatasetName,
    /// Its columns and key.
    pub schema: Schema,
    /// The bucket that holds its files.
    pub bucket: String,
    /// How it is kept.
    pub options: DatasetOptions,
}

/// Registers a dataset with settings. An existing dataset is the same one only if it has them.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RegisterWith {
    /// The dataset.
    pub register: Register,
    /// The settings, applied in order.
    pub settings: Vec<PolicySetting>,
}

/// Changes a dataset's columns, all steps or none.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Evolve {
    /// The dataset.
    pub dataset: DatasetKey,
    /// The steps, in order.
    pub changes: Vec<SchemaChange>,
}

/// One part of a large append, upsert or tombstone. Invisible until its command names the upload.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Stage {
    /// The dataset.
    pub dataset: DatasetKey,
    /// The upload it belongs to.
    pub upload: UploadId,
    /// Its number, from zero, without gaps.
    pub part: u32,
    /// What the entry's body holds.
    pub content: StageContent,
}

/// The body of a stage entry. The parts of one upload have one kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum StageContent {
    /// Arrow rows for an append.
    Rows {
        /// The schema they have.
        schema_version: SchemaVersion,
        /// How many.
        rows: u32,
    },
    /// Arrow rows for an upsert, then at the next multiple of 64 bytes their key block.
    KeyedRows {
        /// The schema they have.
        schema_version: SchemaVersion,
        /// How many.
        rows: u32,
        /// Bytes of the Arrow part, before padding.
        rows_bytes: u32,
    },
    /// A key block for a tombstone. Keys ascend from part to part.
    Keys,
}

/// Where an append's rows are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum RowSource {
    /// In this entry's body.
    Inline {
        /// How many.
        rows: u32,
        /// Bytes of the Arrow part, before padding.
        rows_bytes: u32,
    },
    /// In the parts of an upload, which become visible together at this entry's index.
    Staged {
        /// The upload.
        upload: UploadId,
        /// How many parts it has.
        parts: u32,
        /// XXH3-128 over the bodies of its parts, in order: tells a retry from another content under the
        /// same session and sequence.
        content_hash: u128,
    },
}

/// Adds rows to a dataset.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Append {
    /// The dataset.
    pub dataset: DatasetKey,
    /// The schema that the rows have.
    pub schema_version: SchemaVersion,
    /// The rows.
    pub source: RowSource,
}

/// Adds rows to a keyed dataset and hides older rows with the same keys, at the same index.
///
/// An inline body is the Arrow rows, then at the next multiple of 64 bytes the key block, one key a row.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Upsert {
    /// The dataset.
    pub dataset: DatasetKey,
    /// The schema that the rows have.
    pub schema_version: SchemaVersion,
    /// The rows and their keys.
    pub source: RowSource,
}

/// Hides the rows of a keyed dataset that have one of the keys and a lower index.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Tombstone {
    /// The dataset.
    pub dataset: DatasetKey,
    /// Where the keys are.
    pub source: TombstoneSource,
    /// The predicate that the proposer resolved to these keys, for the record.
    pub predicate: Option<String>,
}

/// Where a tombstone's keys are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum TombstoneSource {
    /// A key block in this entry's body.
    Inline,
    /// Key blocks in the parts of an upload.
    Staged {
        /// The upload.
        upload: UploadId,
        /// How many parts it has.
        parts: u32,
        /// XXH3-128 over the bodies of its parts, in order: tells a retry from another content under the
        /// same session and sequence.
        content_hash: u128,
    },
}

/// Cuts the unsealed deltas of a dataset.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Seal {
    /// The dataset.
    pub dataset: DatasetKey,
}

/// Plans one output file from exact inputs.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Compact {
    /// The dataset.
    pub dataset: DatasetKey,
    /// The live files to rewrite, ascending.
    pub inputs: Vec<FileId>,
    /// Tombstones at or below this index are folded into the output.
    pub cutoff: LogIndex,
}

/// Says what a planned file became.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Attest {
    /// The dataset.
    pub dataset: DatasetKey,
    /// The planned file.
    pub file: FileId,
    /// What it became.
    pub outcome: AttestOutcome,
}

/// Says what a planned file became, and where it is.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AttestIn {
    /// The bucket that it was written to: the dataset may have been moved since.
    pub bucket: String,
    /// What it became.
    pub attest: Attest,
}

/// What a planned file became.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum AttestOutcome {
    /// It was written, read back and verified.
    Written(Box<Attested>),
    /// A compaction left no row: there is no file, and its inputs go.
    Empty {
        /// Rows that tombstones hid.
        rows_hidden: u64,
    },
    /// A compaction was given up; its inputs stay as they were.
    Abandoned {
        /// Why, for `system.log`.
        reason: String,
    },
}

/// Moves a dataset's retention floor: no read below it is answered any more.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Expire {
    /// The dataset.
    pub dataset: DatasetKey,
    /// The new floor; not above the last applied index.
    pub floor: LogIndex,
}

/// Says that the objects of files no longer referenced are gone from their bucket.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Swept {
    /// The dataset.
    pub dataset: DatasetKey,
    /// The files.
    pub files: Vec<FileId>,
}

/// Ends a dataset and schedules its files for deletion.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Drop {
    /// The dataset.
    pub dataset: DatasetKey,
}

/// Has replicas compare their states. It changes no state itself.
///
/// A point and its verdict are two entries: digests are known only when the point is applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Checkpoint {
    /// Every replica notes the digest of its state at this entry's index.
    Point,
    /// A majority of the voters had this digest at an earlier point; a replica that had another one has diverged.
    Agreed {
        /// The point.
        point: LogIndex,
        /// The digest.
        digest: [u8; 32],
    },
    /// The voters had different digests at an earlier point, and none was that of a majority: nobody can tell which is
    /// right.
    Disputed {
        /// The point.
        point: LogIndex,
    },
}

#[cfg(test)]
mod tests;
