//! The keyspace of the metadata: which tables there are.

mod definitions;
mod key;
mod row_values;

pub use key::Key;
pub use row_values::RowValues;

/// A table of the metadata. The byte is part of the stored key and never changes its meaning.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Table {
    /// The state machine's own time: one key, `u64` milliseconds. Latest only.
    Clock = 1,
    /// [`crate::record::SessionRecord`] by session. Latest only.
    Session = 2,
    /// [`crate::record::ResultRecord`] by session and sequence, before format 14. Latest only.
    SessionResult = 3,
    /// Sessions by (last activity, id), to expire the oldest first. Latest only; empty values.
    SessionByActivity = 4,
    /// [`crate::record::UploadRecord`] by upload. Latest only.
    Upload = 5,
    /// [`crate::record::UploadPartRecord`] by upload and part. Latest only.
    UploadPart = 6,
    /// [`crate::record::NameRecord`] by dataset name. Versioned.
    Name = 7,
    /// [`crate::record::DatasetRecord`] by dataset. Versioned.
    Dataset = 8,
    /// [`alluvium_types::Schema`] by dataset and schema version. Versioned.
    Schema = 9,
    /// [`crate::record::DatasetCounters`] by dataset. Latest only.
    Counters = 10,
    /// [`crate::record::DeltaRecord`] by dataset and visible index. Versioned.
    Delta = 11,
    /// [`crate::record::FileRecord`] by dataset and file. Versioned.
    File = 12,
    /// A key block (see [`alluvium_types::KeyBlock`]) by dataset, index and part. Versioned.
    Tombstone = 13,
    /// Files that were planned and not attested, by dataset and file. Latest only; empty values.
    Planned = 14,
    /// [`crate::record::SweepRecord`]: files whose objects must go, by dataset and file. Latest
    /// only.
    Sweep = 15,
    /// The key block of a staged part, by upload and part. Latest only.
    UploadKeys = 16,
    /// How many sessions are open: one key, `u64`. Latest only.
    SessionCount = 17,
    /// [`crate::record::ViewRecord`] by name. Latest only: what may be seen of the past is what may be seen now.
    View = 18,
    /// [`crate::record::UserRecord`] by name. Latest only: who may read the past is who may read now.
    User = 19,
    /// The user whose a session is, by session; none for one that is anybody's. Latest only.
    SessionOwner = 20,
    /// [`crate::record::BucketRecord`] by name. Latest only: files of the past are read where they are now.
    Bucket = 21,
    /// [`crate::record::KeepRecord`] by dataset; none for one that is kept as it was registered. Latest only.
    Keep = 22,
    /// Which bucket rescues the others: one key, its name. Latest only.
    Rescue = 23,
    /// [`crate::record::BlobRecord`] by bucket and name. Latest only.
    Blob = 24,
    /// The cluster format: one key, `u16`; absent up to format 7. Latest only.
    Format = 25,
    /// [`crate::record::LoadRecord`] by upload; absent until it is sealed or retried. Latest only.
    Load = 26,
    /// [`crate::record::PolicyRecord`] by dataset; absent for the default policy. Latest only.
    Policy = 27,
    /// The names of the paused jobs. Latest only; empty values.
    PausedJob = 28,
    /// [`crate::record::LanceRecord`] by dataset; absent while Lance is off. Latest only.
    Lance = 29,
    /// All [`crate::record::IndexRecord`]s of a dataset, by dataset; absent without any. Latest only.
    Index = 30,
    /// The newest [`crate::record::TrialRecord`]s of an index, by dataset and name. Latest only.
    Trial = 31,
    /// [`crate::record::ProfileRecord`] by name. Latest only.
    Profile = 32,
    /// [`crate::record::RecentWrite`] by its index modulo a limit. Latest only.
    RecentWrite = 33,
    /// [`crate::record::LineageRecord`] by dataset and index. Latest only.
    Lineage = 34,
    /// The columns that look like personal data, by dataset; absent without any. Latest only.
    Personal = 35,
    /// [`crate::record::ConnectorRecord`] by dataset. Latest only.
    Connector = 36,
    /// The index of a dataset's first change in a millisecond, by dataset and log time. Latest only.
    ChangeTime = 37,
    /// [`crate::record::TagRecord`] by name. Latest only.
    Tag = 38,
    /// [`crate::record::TrashRecord`] by dropped dataset, until it is purged. Latest only.
    Trash = 39,
    /// [`crate::record::CloneRecord`] by dataset. Latest only.
    Clone = 40,
    /// The clones that descend from a dataset, by that dataset and clone. Latest only; empty values.
    Family = 41,
    /// [`crate::record::BranchRecord`] by name. Latest only.
    Branch = 42,
    /// [`crate::record::NameRecord`] by branch and dataset name. Versioned.
    BranchName = 43,
    /// The name of a dataset's branch, by dataset; absent on the main branch. Latest only.
    BranchOf = 44,
    /// [`crate::record::ErasureRecord`] by the index of its request. Latest only.
    Erasure = 45,
    /// The lists of an erasure, by that index and [`crate::record::ErasurePart`]. Latest only.
    ErasurePart = 46,
    /// The erasures that have work left. Latest only; empty values.
    ErasureQueue = 47,
    /// The index at which an erasure last rewrote a file, by dataset. Latest only.
    Rewritten = 48,
    /// The index at which a backup location was first used, by its URL. Latest only.
    BackupLocation = 49,
    /// The comment of each user schema, by its name. Latest only.
    Namespace = 50,
    /// [`crate::record::QueryViewRecord`] by name. Latest only.
    QueryView = 51,
    /// [`crate::record::Properties`] by table or view; absent without any. Latest only.
    Properties = 52,
    /// Present while the keys of new tables are enforced: one key. Latest only; an empty value.
    EnforceKeys = 53,
    /// [`crate::record::BranchNamespace`] by branch and schema. Latest only.
    BranchNamespace = 54,
    /// [`crate::record::BaseRecord`] by branch and table of the main branch. Latest only.
    BranchBase = 55,
    /// The names that tables had on a merged branch, by root and name. Latest only; empty values.
    FormerName = 56,
    /// The dialect of SQL, once it was set: one key. Latest only.
    Dialect = 57,
    /// The declared types of a table's columns by their names; absent without any. Latest only.
    DeclaredTypes = 58,
    /// The entries that copied rows on write, by dataset and index. Latest only; empty values.
    CopyOnWrite = 59,
    /// The expiry of a user's secrets, and the roles on schemas.
    UserExtension = 60,
    /// [`crate::record::FollowRecord`] by dataset; absent until its connector has run. Latest only.
    Follow = 61,
    /// [`crate::record::SchemaConnectorRecord`] by schema. Latest only.
    SchemaConnector = 62,
    /// [`crate::record::Layout`] by table; absent without clustering or a TTL. Latest only.
    Layout = 63,
    /// [`crate::record::ResultPage`] by session and page. Latest only.
    ResultPage = 64,
    /// All [`alluvium_types::Constraint`]s of a table, by table; absent without any. Latest only.
    Constraints = 65,
    /// [`crate::record::SequenceRecord`] by id. Latest only.
    Sequence = 66,
    /// [`crate::record::LockHolder`] by the id of its connection. Latest only.
    AdvisoryLock = 67,
    /// [`crate::record::RecentLocks`] by dataset. Latest only.
    RowLock = 68,
    /// The [`crate::record::IndexRecord`]s of a clone's source, by dataset. Latest only.
    InheritedIndex = 69,
    /// [`crate::record::TuningRecord`] by dataset and index name. Latest only.
    Tuning = 70,
    /// [`alluvium_types::ProfileOptions`] by name; absent without any. Latest only.
    ProfileOptions = 71,
    /// [`crate::catalog::NamespaceId`] by branch and schema; absent for one from before format 15.
    /// Latest only.
    NamespaceId = 72,
    /// The [`crate::catalog::NamespaceId`] of a dropped table's schema, or none for `public`, by
    /// dataset; only for a name with a dot. Latest only.
    TrashNamespace = 73,
    /// The last [`crate::record::SequenceRecord`] of a deleted sequence, by id. Latest only.
    RetiredSequence = 74,
    /// The schema version and the [`crate::record::Properties`] that an entry has replaced, by
    /// dataset and index. Latest only.
    FormerDefinition = 75,
    /// All [`crate::record::Dependency`]s of a dropped table, by dataset; absent without any. Latest
    /// only.
    Dependency = 76,
    /// All [`crate::catalog::ComputedColumn`]s, by dataset; absent without any. Latest only.
    ComputedColumn = 77,
    /// The index from which every conversion is recorded: one key. Latest only.
    RecordedSince = 78,
    /// [`crate::record::StreamTableRecord`] by dataset; absent without positions. Latest only.
    StreamTable = 79,
    /// [`crate::record::StreamCounters`] by dataset; absent without events. Latest only.
    StreamCounters = 80,
    /// [`crate::record::StreamHead`] by the id of its table's rules and its hash. Latest only.
    StreamHead = 81,
    /// The position of the first event of a delta, `i64`, by the key of the delta. Versioned.
    FirstPosition = 82,
    /// The ids under which heads remain to be deleted. Latest only; empty values.
    RetiredHeads = 83,
    /// [`crate::record::ConsumerRecord`] by name. Latest only.
    Consumer = 84,
    /// [`crate::record::SetbackRecord`] by the index of the entry that began it. Latest only.
    Setback = 85,
    /// [`crate::record::MaterializedViewRecord`] by dataset. Latest only.
    MaterializedView = 86,
    /// [`crate::record::ViewProgress`] by dataset. Latest only.
    ViewProgress = 87,
}

impl Table {
    /// All tables, in the order of their bytes.
    pub const ALL: [Self; 87] = [
        Self::Clock,
        Self::Session,
        Self::SessionResult,
        Self::SessionByActivity,
        Self::Upload,
        Self::UploadPart,
        Self::Name,
        Self::Dataset,
        Self::Schema,
        Self::Counters,
        Self::Delta,
        Self::File,
        Self::Tombstone,
        Self::Planned,
        Self::Sweep,
        Self::UploadKeys,
        Self::SessionCount,
        Self::View,
        Self::User,
        Self::SessionOwner,
        Self::Bucket,
        Self::Keep,
        Self::Rescue,
        Self::Blob,
        Self::Format,
        Self::Load,
        Self::Policy,
        Self::PausedJob,
        Self::Lance,
        Self::Index,
        Self::Trial,
        Self::Profile,
        Self::RecentWrite,
        Self::Lineage,
        Self::Personal,
        Self::Connector,
        Self::ChangeTime,
        Self::Tag,
        Self::Trash,
        Self::Clone,
        Self::Family,
        Self::Branch,
        Self::BranchName,
        Self::BranchOf,
        Self::Erasure,
        Self::ErasurePart,
        Self::ErasureQueue,
        Self::Rewritten,
        Self::BackupLocation,
        Self::Namespace,
        Self::QueryView,
        Self::Properties,
        Self::EnforceKeys,
        Self::BranchNamespace,
        Self::BranchBase,
        Self::FormerName,
        Self::Dialect,
        Self::DeclaredTypes,
        Self::CopyOnWrite,
        Self::UserExtension,
        Self::Follow,
        Self::SchemaConnector,
        Self::Layout,
        Self::ResultPage,
        Self::Constraints,
        Self::Sequence,
        Self::AdvisoryLock,
        Self::RowLock,
        Self::InheritedIndex,
        Self::Tuning,
        Self::ProfileOptions,
        Self::NamespaceId,
        Self::TrashNamespace,
        Self::RetiredSequence,
        Self::FormerDefinition,
        Self::Dependency,
        Self::ComputedColumn,
        Self::RecordedSince,
        Self::StreamTable,
        Self::StreamCounters,
        Self::StreamHead,
        Self::FirstPosition,
        Self::RetiredHeads,
        Self::Consumer,
        Self::Setback,
        Self::MaterializedView,
        Self::ViewProgress,
    ];

    /// Returns the byte that stands for the table in stored keys.
    #[must_use]
    pub fn byte(self) -> u8 {
        self as u8
    }

    /// Returns the table of a stored byte.
    #[must_use]
    pub fn from_byte(byte: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|table| table.byte() == byte)
    }

    /// Says whether old versions of its keys are kept until expire, so that it reads as of an
    /// index.
    #[must_use]
    pub fn is_versioned(self) -> bool {
        use Table::{BranchName, Dataset, Delta, File, FirstPosition, Name, Schema, Tombstone};
        matches!(
            self,
            Name | Dataset | Schema | Delta | File | Tombstone | BranchName | FirstPosition
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_table_has_its_own_byte_and_reads_back() {
        for (position, table) in Table::ALL.into_iter().enumerate() {
            assert_eq!(usize::from(table.byte()), position + 1);
            assert_eq!(Table::from_byte(table.byte()), Some(table));
        }
        assert_eq!(Table::from_byte(0), None);
        assert_eq!(Table::from_byte(Table::ALL[Table::ALL.len() - 1].byte() + 1), None);
    }
}
