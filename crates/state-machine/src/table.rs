//! The keyspace of the metadata: which tables there are, and how their keys are built.
//!
//! Keys are built only here. All integers in keys are big-endian, so that byte order is numeric
//! order.

use alluvium_types::{
    DatasetKey, DatasetName, FileId, LogIndex, Object, SchemaVersion, Sequence, SessionId,
    UploadId, UserName,
};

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
}

impl Table {
    /// All tables, in the order of their bytes.
    pub const ALL: [Self; 64] = [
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
        use Table::{BranchName, Dataset, Delta, File, Name, Schema, Tombstone};
        matches!(self, Name | Dataset | Schema | Delta | File | Tombstone | BranchName)
    }
}

/// A key of a table, without the table's byte and without a version.
///
/// The empty key is the prefix of all keys of a table.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key(pub Vec<u8>);

impl Key {
    /// The one key of [`Table::Clock`] and [`Table::SessionCount`], and the prefix of every key.
    #[must_use]
    pub fn empty() -> Self {
        Self(Vec::new())
    }

    /// A key of [`Table::Session`], and the prefix of its results.
    #[must_use]
    pub fn session(id: SessionId) -> Self {
        Self(id.0.to_be_bytes().to_vec())
    }

    /// A key of [`Table::ResultPage`].
    pub(crate) fn result_page(id: SessionId, page: u64) -> Self {
        Self::session(id).then(&page.to_be_bytes())
    }

    /// A key of [`Table::SessionResult`].
    #[must_use]
    pub fn session_result(id: SessionId, sequence: Sequence) -> Self {
        Self::session(id).then(&sequence.0.to_be_bytes())
    }

    /// A key of [`Table::SessionByActivity`].
    #[must_use]
    pub fn session_activity(active_at_ms: u64, id: SessionId) -> Self {
        Self(active_at_ms.to_be_bytes().to_vec()).then(&id.0.to_be_bytes())
    }

    /// A key of [`Table::Upload`], and the prefix of its parts.
    #[must_use]
    pub fn upload(id: UploadId) -> Self {
        Self(id.0.to_be_bytes().to_vec())
    }

    /// A key of [`Table::UploadPart`] and [`Table::UploadKeys`].
    #[must_use]
    pub fn upload_part(id: UploadId, part: u32) -> Self {
        Self::upload(id).then(&part.to_be_bytes())
    }

    /// A key of [`Table::Name`] and [`Table::View`].
    #[must_use]
    pub fn name(name: &DatasetName) -> Self {
        Self(name.as_str().as_bytes().to_vec())
    }

    /// A key of [`Table::Properties`], [`Table::DeclaredTypes`] and [`Table::Layout`].
    #[must_use]
    pub fn object(object: &Object) -> Self {
        match object {
            Object::Dataset(dataset) => Self(vec![0]).then(&Self::dataset(*dataset).0),
            Object::View(name) => Self(vec![1]).then(&Self::name(name).0),
        }
    }

    /// A key of [`Table::Namespace`].
    #[must_use]
    pub fn namespace(name: &str) -> Self {
        Self(name.as_bytes().to_vec())
    }

    /// A key of [`Table::User`].
    #[must_use]
    pub fn user(name: &UserName) -> Self {
        Self(name.as_str().as_bytes().to_vec())
    }

    /// A key of [`Table::PausedJob`].
    #[must_use]
    pub fn job(name: &str) -> Self {
        Self(name.as_bytes().to_vec())
    }

    /// A key of [`Table::Profile`].
    #[must_use]
    pub fn profile(name: &str) -> Self {
        Self(name.as_bytes().to_vec())
    }

    /// A key of [`Table::Tag`].
    #[must_use]
    pub fn tag(name: &str) -> Self {
        Self(name.as_bytes().to_vec())
    }

    /// A key of [`Table::Branch`].
    #[must_use]
    pub fn branch(name: &str) -> Self {
        Self(name.as_bytes().to_vec())
    }

    /// A key of [`Table::BranchName`] and [`Table::BranchNamespace`], and with an empty name the
    /// prefix of the branch, also in [`Table::BranchBase`].
    #[must_use]
    pub fn branch_name(branch: &str, name: &str) -> Self {
        // No branch's name has a zero byte.
        Self::branch(branch).then(&[0]).then(name.as_bytes())
    }

    /// A key of [`Table::FormerName`].
    #[must_use]
    pub fn former_name(name: &[u8], root: DatasetKey) -> Self {
        Self::dataset(root).then(name)
    }

    /// A key of [`Table::BranchBase`].
    #[must_use]
    pub fn branch_base(branch: &str, key: DatasetKey) -> Self {
        Self::branch_name(branch, "").then(&Self::dataset(key).0)
    }

    /// A key of [`Table::Erasure`] and of [`Table::ErasureQueue`].
    #[must_use]
    pub fn erasure(id: LogIndex) -> Self {
        Self(id.0.to_be_bytes().to_vec())
    }

    /// A key of [`Table::ErasurePart`], or the prefix of its keys for files.
    #[must_use]
    pub fn erasure_part(id: LogIndex, part: crate::record::ErasurePart) -> Self {
        Self::erasure(id).then(&[part as u8])
    }

    /// The key of an object that an erasure has planned to replace.
    #[must_use]
    pub fn erased_file(id: LogIndex, (owner, file): (DatasetKey, FileId), generation: u32) -> Self {
        let files = Self::erasure_part(id, crate::record::ErasurePart::Files);
        files.then(&Self::file(owner, file).0).then(&generation.to_be_bytes())
    }

    /// A key of [`Table::Family`].
    #[must_use]
    pub fn family(root: DatasetKey, clone: DatasetKey) -> Self {
        Self::dataset(root).then(&Self::dataset(clone).0)
    }

    /// Returns what follows the dataset at the start of a key.
    #[must_use]
    pub fn after_dataset(&self) -> Self {
        Self(self.0.get(DATASET_KEY_BYTES..).unwrap_or_default().to_vec())
    }

    /// Returns the same key of another dataset.
    #[must_use]
    pub fn with_dataset(&self, key: DatasetKey) -> Self {
        Self::dataset(key).then(&self.after_dataset().0)
    }

    /// A key of [`Table::ChangeTime`].
    #[must_use]
    pub fn change_time(key: DatasetKey, time_ms: u64) -> Self {
        Self::dataset(key).then(&time_ms.to_be_bytes())
    }

    /// A key of [`Table::RecentWrite`].
    #[must_use]
    pub fn recent_write(index: LogIndex) -> Self {
        Self((index.0 % alluvium_types::limits::RECENT_WRITES).to_be_bytes().to_vec())
    }

    /// A key of [`Table::Trial`].
    #[must_use]
    pub fn index(key: DatasetKey, name: &str) -> Self {
        Self::dataset(key).then(name.as_bytes())
    }

    /// A key of [`Table::Bucket`].
    #[must_use]
    pub fn bucket(name: &str) -> Self {
        Self(name.as_bytes().to_vec())
    }

    /// A key of [`Table::Blob`], and without a name the prefix of all of the bucket.
    #[must_use]
    pub fn blob(bucket: &str, name: &str) -> Self {
        // No bucket's name has a zero byte.
        Self::bucket(bucket).then(&[0]).then(name.as_bytes())
    }

    /// A key of [`Table::Dataset`] and [`Table::Counters`], and the prefix of all else of the
    /// dataset.
    #[must_use]
    pub fn dataset(key: DatasetKey) -> Self {
        Self(key.id.0.to_vec()).then(&key.incarnation.0.to_be_bytes())
    }

    /// A key of [`Table::Schema`].
    #[must_use]
    pub fn schema(key: DatasetKey, version: SchemaVersion) -> Self {
        Self::dataset(key).then(&version.0.to_be_bytes())
    }

    /// A key of [`Table::Delta`], [`Table::Lineage`] and [`Table::CopyOnWrite`].
    #[must_use]
    pub fn delta(key: DatasetKey, visible_at: LogIndex) -> Self {
        Self::dataset(key).then(&visible_at.0.to_be_bytes())
    }

    /// A key of [`Table::File`], [`Table::Planned`] and [`Table::Sweep`].
    #[must_use]
    pub fn file(key: DatasetKey, file: FileId) -> Self {
        Self::dataset(key).then(&file.0.to_be_bytes())
    }

    /// A key of [`Table::Tombstone`].
    #[must_use]
    pub fn tombstone(key: DatasetKey, index: LogIndex, part: u32) -> Self {
        Self::dataset(key).then(&index.0.to_be_bytes()).then(&part.to_be_bytes())
    }

    /// Reads back the index of a delta or tombstone, or the file id of a file key.
    #[must_use]
    pub fn number_after_dataset(&self) -> Option<u64> {
        let eight = self.0.get(DATASET_KEY_BYTES..DATASET_KEY_BYTES + 8)?;
        Some(u64::from_be_bytes(eight.try_into().ok()?))
    }

    /// Returns the key right after this one.
    #[must_use]
    pub fn successor(&self) -> Self {
        self.clone().then(&[0])
    }

    /// Reads back the last eight bytes: a session of an activity key, a sequence of a result key.
    #[must_use]
    pub fn last_number(&self) -> Option<u64> {
        let eight = self.0.get(self.0.len().checked_sub(8)?..)?;
        Some(u64::from_be_bytes(eight.try_into().ok()?))
    }

    /// Reads back the dataset of any key that begins with one.
    #[must_use]
    pub fn dataset_of(&self) -> Option<DatasetKey> {
        let id = self.0.get(..16)?.try_into().ok()?;
        let incarnation = self.0.get(16..DATASET_KEY_BYTES)?.try_into().ok()?;
        Some(DatasetKey {
            id: alluvium_types::DatasetId(id),
            incarnation: alluvium_types::Incarnation(u64::from_be_bytes(incarnation)),
        })
    }

    /// Reads back the key of the upload that a part belongs to.
    #[must_use]
    pub fn upload_of(&self) -> Option<Self> {
        Some(Self(self.0.get(..UPLOAD_KEY_BYTES)?.to_vec()))
    }

    fn then(mut self, bytes: &[u8]) -> Self {
        self.0.extend_from_slice(bytes);
        self
    }
}

const DATASET_KEY_BYTES: usize = 24;
const UPLOAD_KEY_BYTES: usize = 16;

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
        assert_eq!(Table::from_byte(65), None);
    }

    #[test]
    fn keys_sort_by_number_and_read_back() {
        let dataset = DatasetKey {
            id: alluvium_types::DatasetId([1; 16]),
            incarnation: alluvium_types::Incarnation(7),
        };
        let low = Key::delta(dataset, LogIndex(255));
        let high = Key::delta(dataset, LogIndex(256));
        assert!(low < high);
        assert_eq!(high.number_after_dataset(), Some(256));
        assert_eq!(high.dataset_of(), Some(dataset));
        let upload = UploadId(9);
        let part = Key::upload_part(upload, 3);
        assert_eq!(part.upload_of(), Some(Key::upload(upload)));
    }
}
