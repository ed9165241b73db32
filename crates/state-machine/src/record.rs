//! What the tables hold. Every record is encoded by `types::codec` and covered by the state digest.

use bincode::{Decode, Encode};

use alluvium_types::{
    Blob, BucketPlace, DatasetKey, DatasetName, DatasetOptions, Grant, KeySet, LogIndex, NodeId,
    Response, Rights, Role, SchemaVersion, Secret, Sequence, StageContent, TablePolicy,
    ViewDefinition,
};

mod clones;
mod clustering;
mod definitions;
mod dependencies;
mod erasure;
mod files;
mod follow;
mod lineage;
mod locks;
mod materialized;
mod search;
mod setbacks;
mod streams;

pub use clones::{BaseRecord, BranchNamespace, BranchRecord, CloneRecord, TrashRecord};
pub use clustering::{Layout, Slice};
pub(crate) use definitions::PropertiesRecord;
pub use definitions::{Properties, QueryViewRecord, SequenceRecord};
pub use dependencies::{BoundForeignKey, Dependency};
pub use erasure::{
    ErasedFile, ErasureCompletion, ErasurePart, ErasureRecord, ErasureStage, RebuiltView,
};
pub use files::{FileContent, FileRecord, FileState, SweepRecord};
pub use follow::{FollowPhase, FollowRecord, SchemaConnectorRecord};
pub use lineage::{ConnectorRecord, LineageRecord, PersonalColumns};
pub use locks::{LockHolder, RecentLocks};
pub use materialized::{MaterializedViewRecord, Rebuild, ViewProgress};
pub use search::{IndexRecord, ProfileRecord, TrialRecord, TuningRecord};
pub use setbacks::SetbackRecord;
pub use streams::{
    ConsumerRecord, StreamCounters, StreamHead, StreamMode, StreamRules, StreamTableRecord,
};

/// The keys that a recent entry changed.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RecentWrite {
    /// The entry.
    pub index: LogIndex,
    /// The keys in each dataset, and the index of that dataset's previous change.
    pub written: Vec<(KeySet, LogIndex)>,
}

/// A name for a log index.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TagRecord {
    /// The index.
    pub index: LogIndex,
    /// Log time of its creation.
    pub created_at_ms: u64,
    /// Who created it.
    pub actor: String,
}

/// A client session.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SessionRecord {
    /// Idle milliseconds of log time after which it ends.
    pub ttl_ms: u64,
    /// Log time of its last command.
    pub active_at_ms: u64,
    /// The highest sequence seen. Results exist for the last `SESSION_WINDOW` numbers up to it.
    pub sequence_max: Sequence,
}

/// The remembered result of one command of a session.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ResultRecord {
    /// XXH3-128 over the encoded command and the entry's body: tells a retry from a reuse.
    pub payload_hash: u128,
    /// What was answered.
    pub response: Response,
}

/// The results of up to [`PAGE_RESULTS`] consecutive sequence numbers, in the order of the log.
pub type ResultPage = Vec<(Sequence, ResultRecord)>;

/// The sequence numbers of a [`ResultPage`]. It is part of the format.
pub const PAGE_RESULTS: u64 = 16;

/// An upload whose command has not come yet.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct UploadRecord {
    /// The dataset it is for.
    pub dataset: DatasetKey,
    /// The kind of its parts: the first part's content.
    pub content: StageContent,
    /// Parts so far.
    pub parts: u32,
    /// Rows or keys so far.
    pub items: u64,
    /// Bytes of bodies so far.
    pub bytes: u64,
    /// Bytes of key blocks so far.
    pub key_bytes: u64,
    /// The highest key so far; the next part's keys are above it.
    pub last_key: Vec<u8>,
    /// Index of its first part that no attested file holds; the log must be kept from there.
    /// [`LogIndex::MAX`] when files hold all of them.
    pub first_index: LogIndex,
    /// Log time of its last part.
    pub active_at_ms: u64,
}

/// One part of an upload. Its key block, if it has one, is in [`crate::Table::UploadKeys`]: a block
/// is larger than a record may be.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct UploadPartRecord {
    /// The entry that holds its rows; [`UploadPartRecord::IN_FILE`] once an attested file does.
    pub index: LogIndex,
    /// XXH3-128 of command and body: tells a retry from a conflict.
    pub payload_hash: u128,
    /// Rows, or keys.
    pub items: u32,
    /// Bytes of Arrow in the entry's body.
    pub rows_bytes: u32,
}

impl UploadPartRecord {
    /// The index of a part that has left the log.
    pub const IN_FILE: LogIndex = LogIndex(0);
}

/// The progress of an upload that was sealed or retried.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct LoadRecord {
    /// How many of its first parts a planned or attested file covers.
    pub sealed_parts: u32,
    /// The last index at which a retry sent its first part again; zero if none did.
    pub retried_at: LogIndex,
}

/// A table's maintenance policy.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PolicyRecord {
    /// The settings.
    pub policy: TablePolicy,
    /// Log times with the index that was the newest then, ascending: the candidates for the
    /// retention floor. Empty without a retention.
    pub marks: Vec<(u64, LogIndex)>,
}

impl PolicyRecord {
    /// Marks per retention period. History is kept at most one such step longer than is set.
    const MARKS_PER_RETENTION: u64 = 16;

    /// Returns the newest mark that is older than the retention.
    #[must_use]
    pub fn due_floor(&self, now_ms: u64) -> Option<LogIndex> {
        let oldest_kept_ms = now_ms.checked_sub(self.policy.retention_ms?)?;
        self.marks.iter().rfind(|(at_ms, _)| *at_ms <= oldest_kept_ms).map(|(_, index)| *index)
    }

    /// Returns whether it is time for another mark.
    #[must_use]
    pub fn needs_mark(&self, now_ms: u64) -> bool {
        let Some(retention_ms) = self.policy.retention_ms else { return false };
        let step_ms = (retention_ms / Self::MARKS_PER_RETENTION).max(TablePolicy::DURATION_MS_MIN);
        self.marks.last().is_none_or(|(at_ms, _)| at_ms.saturating_add(step_ms) <= now_ms)
    }
}

/// The Lance setting of a table that has it on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct LanceRecord {
    /// The index of the entry that turned it on.
    pub since: LogIndex,
}

/// What a name stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct NameRecord {
    /// The dataset, live or dropped.
    pub dataset: DatasetKey,
    /// Whether it is live. A dropped name keeps its record, so that its past can be read.
    pub live: bool,
}

/// A dataset's catalog entry. It changes with register, evolve, expire and drop only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DatasetRecord {
    /// Its identity.
    pub dataset: DatasetKey,
    /// Its name.
    pub name: DatasetName,
    /// The fingerprint of the schema and options it was registered with.
    pub fingerprint: u128,
    /// Its current schema.
    pub schema_version: SchemaVersion,
    /// The next column id; ids are never reused.
    pub next_field: u32,
    /// The bucket of its files.
    pub bucket: String,
    /// How it is kept.
    pub options: DatasetOptions,
    /// When it was registered, in log time.
    pub registered_at_ms: u64,
    /// Reads below this index are refused.
    pub floor: LogIndex,
    /// Whether it was dropped.
    pub dropped: bool,
}

/// A view.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ViewRecord {
    /// What it shows.
    pub definition: ViewDefinition,
    /// What its hashes are keyed with.
    pub hash_key: [u8; 32],
    /// The index of the entry that defined it.
    pub changed_at: LogIndex,
}

/// Somebody who calls.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct UserRecord {
    /// The role on everything, if there is one.
    pub role: Option<Role>,
    /// The salt of all secrets.
    pub salt: [u8; 16],
    /// How often they are hashed.
    pub iterations: u32,
    /// What is kept of the secrets, by name.
    pub secrets: Vec<Secret>,
    /// Roles on single things.
    pub grants: Vec<Grant>,
    /// The index of the last entry that was about the user.
    pub changed_at: LogIndex,
}

/// A bucket that all nodes see.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct BucketRecord {
    /// Where it is; nothing when it was removed.
    pub place: Option<BucketPlace>,
    /// The index of the entry that put it there, or removed it.
    pub changed_at: LogIndex,
}

/// How a dataset is kept, where that is not as it was registered.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct KeepRecord {
    /// The bucket that it was moved to.
    pub bucket: Option<String>,
    /// The bucket that it was moved from, as long as files of it may be there.
    pub leaves: Option<LeavesRecord>,
    /// The buckets that all nodes see and that it was moved from, ever.
    pub past: Vec<String>,
    /// Whether each node keeps its files in memory.
    pub is_pinned: bool,
}

/// A bucket that a dataset was moved from.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct LeavesRecord {
    /// The bucket.
    pub bucket: String,
    /// The index since which nobody begins to read its files there.
    pub since: LogIndex,
}

/// What users keep in a bucket under a name.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct BlobRecord {
    /// What is there.
    pub blob: Blob,
    /// The index of the entry that said so.
    pub changed_at: LogIndex,
    /// Log time of it.
    pub changed_at_ms: u64,
}

/// What changes with every append. Kept apart, so that an append rewrites a few bytes only.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct DatasetCounters {
    /// The index of the last command that changed the dataset: what `expected_index` is compared
    /// with.
    pub changed_at: LogIndex,
    /// Rows of deltas that no planned file covers.
    pub unsealed_rows: u64,
    /// Arrow bytes of them.
    pub unsealed_bytes: u64,
    /// How many they are.
    pub unsealed_deltas: u64,
    /// The visible index of the first of them; zero when there is none.
    pub unsealed_first: LogIndex,
    /// The visible index of the last of them; zero when there is none.
    pub unsealed_last: LogIndex,
    /// Rows ever appended or upserted.
    pub rows_added: u64,
    /// Keys ever named by tombstones and upserts.
    pub keys_hidden: u64,
}

/// Rows that are read from the log. Deleted when the file that covers them is attested.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DeltaRecord {
    /// Its schema.
    pub schema_version: SchemaVersion,
    /// How many rows.
    pub rows: u64,
    /// Arrow bytes.
    pub bytes: u64,
    /// The entries that hold the rows, in order; each with its rows and Arrow bytes. Empty after an
    /// erasure of some of the rows: the others are read from the seal.
    pub entries: Vec<DeltaEntry>,
}

/// One entry of a delta.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct DeltaEntry {
    /// The entry.
    pub index: LogIndex,
    /// Rows in it.
    pub rows: u32,
    /// Bytes of Arrow at the start of its body.
    pub rows_bytes: u32,
}

/// What consensus keeps beside the tables. Not part of the digest.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct RaftRecord {
    /// The last applied entry.
    pub applied: Option<AppliedEntry>,
    /// The membership as the raft crate encodes it.
    pub membership: Vec<u8>,
}

/// The identity of a log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct AppliedEntry {
    /// Its term.
    pub term: u64,
    /// The node that led that term.
    pub leader: NodeId,
    /// Its index.
    pub index: LogIndex,
}

impl UserRecord {
    /// Returns what the user may do.
    #[must_use]
    pub fn rights(&self) -> Rights {
        Rights::of(self.role, self.grants.clone())
    }

    /// Says whether it is somebody who can let others in.
    #[must_use]
    pub fn is_admin(&self) -> bool {
        self.role == Some(Role::Admin) && !self.secrets.is_empty()
    }
}
