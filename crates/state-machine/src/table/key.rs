//! The keys of the metadata's tables.
//!
//! Keys are built only here. All integers in keys are big-endian, so that byte order is numeric
//! order.

use alluvium_types::{
    DatasetKey, DatasetName, FileId, LogIndex, Object, SchemaVersion, Sequence, SequenceId,
    SessionId, UploadId, UserName,
};

#[cfg(doc)]
use super::Table;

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

    /// The key of [`crate::catalog::requests_since`].
    #[must_use]
    pub fn requests_since() -> Self {
        Self(vec![1])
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
            Object::Dataset(dataset) => Self::of_datasets().then(&Self::dataset(*dataset).0),
            Object::View(name) => Self(vec![1]).then(&Self::name(name).0),
        }
    }

    /// The prefix of the [`Key::object`]s of all datasets.
    pub(crate) fn of_datasets() -> Self {
        Self(vec![0])
    }

    /// Reads back the dataset of such a key.
    pub(crate) fn object_dataset(&self) -> Option<DatasetKey> {
        Self(self.0.get(1..)?.to_vec()).dataset_of()
    }

    /// A key of [`Table::Sequence`].
    #[must_use]
    pub fn sequence(id: SequenceId) -> Self {
        Self(id.0.to_be_bytes().to_vec())
    }

    /// A key of [`Table::AdvisoryLock`].
    #[must_use]
    pub fn lock_holder(id: u128) -> Self {
        Self(id.to_be_bytes().to_vec())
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

    /// A key of [`Table::Consumer`].
    pub(crate) fn consumer(name: &str) -> Self {
        Self(name.as_bytes().to_vec())
    }

    /// A key of [`Table::RetiredHeads`], and the prefix of a table's heads.
    pub(crate) fn stream_heads(id: u64) -> Self {
        Self(id.to_be_bytes().to_vec())
    }

    /// A key of [`Table::StreamHead`].
    pub(crate) fn stream_head(id: u64, stream: u128) -> Self {
        Self::stream_heads(id).then(&stream.to_be_bytes())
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
    pub fn erased_file(id: LogIndex, owner: DatasetKey, file: FileId, generation: u32) -> Self {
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

    /// A key of [`Table::Setback`].
    #[must_use]
    pub fn setback(began: LogIndex) -> Self {
        Self(began.0.to_be_bytes().to_vec())
    }

    /// A key of [`Table::RecentWrite`].
    #[must_use]
    pub fn recent_write(index: LogIndex) -> Self {
        Self((index.0 % alluvium_types::limits::RECENT_WRITES).to_be_bytes().to_vec())
    }

    /// A key of [`Table::Trial`] or [`Table::Tuning`].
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

    /// A key of [`Table::Delta`], [`Table::FirstPosition`], [`Table::Lineage`] and
    /// [`Table::CopyOnWrite`].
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
