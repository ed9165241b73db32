//! Object keys for outside readers: a dataset's Delta Lake log, deletion vectors and manifest.
//!
//! No query reads these objects. Invariant: no key here is that of a data file or of a marker, so
//! replacing or deleting one loses no row.

use object_store::path::Path;
use uuid::Uuid;

use super::{DATA_DIR, check_key};

/// The directory that makes a table of Delta Lake of the one that it is in.
const LOG_DIR: &str = "_delta_log";
const COMMIT_SUFFIX: &str = ".json";
const CHECKPOINT_SUFFIX: &str = ".checkpoint.parquet";
const LAST_CHECKPOINT: &str = "_last_checkpoint";
const VECTOR_PREFIX: &str = "deletion_vector_";
const VECTOR_SUFFIX: &str = ".bin";
const MANIFEST_DIR: &str = "_catalog/manifests";
const MANIFEST_SUFFIX: &str = ".parquet";

/// A key whose object may be replaced: only what other programs read has one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct OutsideKey(Path);

impl OutsideKey {
    pub(super) fn new(key: Path) -> Self {
        assert!(check_key(&key).is_ok(), "layout built a key outside the grammar: {key}");
        Self(key)
    }

    /// Returns the key as stores take it.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }
}

/// The UUID in the name of a deletion vector file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct VectorId {
    /// The table version that it was written for: the UUID's first eight bytes.
    pub version: u64,
    /// A hash of the vector: the last eight bytes.
    pub hash: u64,
}

impl VectorId {
    /// The subdirectory of a table that holds these files; the protocol's "random prefix".
    pub const PREFIX: &str = "dv";

    /// Returns the ID whose UUID has these bytes.
    #[must_use]
    pub fn from_bytes(bytes: [u8; 16]) -> Self {
        let (version, hash) = Uuid::from_bytes(bytes).as_u64_pair();
        Self { version, hash }
    }

    /// Returns the bytes of the UUID.
    #[must_use]
    pub fn to_bytes(self) -> [u8; 16] {
        Uuid::from_u64_pair(self.version, self.hash).into_bytes()
    }
}

/// The table that other programs see of one life of a dataset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct DeltaLakeName {
    /// The dataset's id.
    pub dataset: Uuid,
    /// Which life of the dataset.
    pub incarnation: u64,
}

impl DeltaLakeName {
    /// Returns the directory that other programs are told to open: that of the dataset's data files.
    #[must_use]
    pub fn directory(&self) -> Path {
        let dataset = self.dataset.as_hyphenated();
        Path::from(format!("{DATA_DIR}/{dataset}/{}", self.incarnation))
    }

    /// Returns the directory of the table's versions.
    #[must_use]
    pub fn log(&self) -> Path {
        Path::from(format!("{}/{LOG_DIR}", self.directory()))
    }

    /// Returns the key of a version as one line an action.
    #[must_use]
    pub fn commit(&self, version: u64) -> OutsideKey {
        OutsideKey::new(Path::from(format!("{}/{version:020}{COMMIT_SUFFIX}", self.log())))
    }

    /// Returns the key of the same as Parquet.
    #[must_use]
    pub fn checkpoint(&self, version: u64) -> OutsideKey {
        OutsideKey::new(Path::from(format!("{}/{version:020}{CHECKPOINT_SUFFIX}", self.log())))
    }

    /// Returns the key of the object that names the newest checkpoint.
    #[must_use]
    pub fn last_checkpoint(&self) -> OutsideKey {
        OutsideKey::new(self.log().join(LAST_CHECKPOINT))
    }

    /// Returns the directory of the deletion vector files.
    #[must_use]
    pub fn vectors(&self) -> Path {
        self.directory().join(VectorId::PREFIX)
    }

    /// Returns the key of a deletion vector file.
    #[must_use]
    pub fn vector(&self, id: VectorId) -> OutsideKey {
        let uuid = Uuid::from_bytes(id.to_bytes());
        OutsideKey::new(self.vectors().join(format!("{VECTOR_PREFIX}{uuid}{VECTOR_SUFFIX}")))
    }

    /// Returns the ID of the deletion vector file that has this key.
    #[must_use]
    pub fn vector_id(&self, key: &Path) -> Option<VectorId> {
        let uuid = key.filename()?.strip_prefix(VECTOR_PREFIX)?.strip_suffix(VECTOR_SUFFIX)?;
        let id = VectorId::from_bytes(Uuid::try_parse(uuid).ok()?.into_bytes());
        (self.vector(id).path() == key).then_some(id)
    }

    /// Returns the version that an object of [`DeltaLakeName::log`] is of.
    #[must_use]
    pub fn version(&self, key: &Path) -> Option<u64> {
        let name = key.filename()?;
        let digits =
            name.strip_suffix(COMMIT_SUFFIX).or_else(|| name.strip_suffix(CHECKPOINT_SUFFIX))?;
        let version = digits.parse().ok()?;
        [self.commit(version), self.checkpoint(version)]
            .iter()
            .any(|own| own.path() == key)
            .then_some(version)
    }
}

/// Returns the directory of all manifests.
#[must_use]
pub fn manifests() -> Path {
    Path::from(MANIFEST_DIR)
}

/// Returns the key of a dataset's manifest: its name, or its id when the name is none that every store can take, or looks
/// like the id of another one.
#[must_use]
pub fn manifest_key(name: &str, dataset: Uuid) -> OutsideKey {
    let by_name = format!("{MANIFEST_DIR}/{name}{MANIFEST_SUFFIX}");
    let is_plain = Uuid::try_parse(name).is_err()
        && Path::parse(&by_name).is_ok_and(|key| check_key(&key).is_ok());
    match is_plain {
        true => OutsideKey::new(Path::from(by_name)),
        false => {
            let id = dataset.as_hyphenated();
            OutsideKey::new(Path::from(format!("{MANIFEST_DIR}/{id}{MANIFEST_SUFFIX}")))
        }
    }
}

/// Returns the key of the manifest of a table whose [`manifest_key`] another table has. Tables that
/// were created under the same name have the same id.
#[must_use]
pub fn incarnation_manifest_key(dataset: Uuid, incarnation: u64) -> OutsideKey {
    let id = dataset.as_hyphenated();
    OutsideKey::new(Path::from(format!("{MANIFEST_DIR}/{id}/{incarnation}{MANIFEST_SUFFIX}")))
}

/// Returns a key that a listing of [`manifests`] gave, to delete it.
#[must_use]
pub fn listed_manifest(key: &Path) -> Option<OutsideKey> {
    let is_one = key.prefix_matches(&manifests()) && check_key(key).is_ok();
    is_one.then(|| OutsideKey(key.clone()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DataFileName;

    const ID: Uuid = Uuid::from_u128(0xabc);

    fn table() -> DeltaLakeName {
        DeltaLakeName { dataset: ID, incarnation: 2 }
    }

    #[test]
    fn a_table_lies_where_its_data_files_are_and_its_versions_are_found_again() {
        let dir = "data/00000000-0000-0000-0000-000000000abc/2";
        assert_eq!(table().directory().as_ref(), dir);
        let file = DataFileName { dataset: ID, incarnation: 2, file: 7, generation: 0 }.key();
        assert!(file.prefix_matches(&table().directory()));
        let commit = table().commit(42);
        let expected = format!("{dir}/_delta_log/00000000000000000042.json");
        assert_eq!(commit.path().as_ref(), expected);
        let checkpoint = table().checkpoint(42);
        let expected = format!("{dir}/_delta_log/00000000000000000042.checkpoint.parquet");
        assert_eq!(checkpoint.path().as_ref(), expected);
        for key in [commit, checkpoint] {
            assert_eq!(table().version(key.path()), Some(42));
            DataFileName::parse(key.path()).expect_err("it is no data file");
        }
        for other in ["42.json", "00000000000000000042.crc", "_last_checkpoint"] {
            let key = Path::from(format!("{}/{other}", table().log()));
            assert_eq!(table().version(&key), None, "{other}");
        }
        assert_eq!(table().version(&file), None);
    }

    #[test]
    fn a_deletion_vector_file_has_the_protocol_s_name_and_is_no_data_file() {
        let id = VectorId { version: 7, hash: 0xaaf6_d3fe_2512_ff61 };
        let key = table().vector(id);
        let name = "deletion_vector_00000000-0000-0007-aaf6-d3fe2512ff61.bin";
        assert_eq!(key.path().as_ref(), format!("{}/dv/{name}", table().directory()));
        assert_eq!(table().vector_id(key.path()), Some(id));
        assert_eq!(table().vector_id(&table().directory().join(name)), None);
        DataFileName::parse(key.path()).expect_err("it is no data file");
    }

    #[test]
    fn a_manifest_has_the_name_of_its_dataset_unless_a_store_could_take_it_for_another() {
        let by_name = |name: &str| manifest_key(name, ID).path().to_string();
        assert_eq!(by_name("flights"), "_catalog/manifests/flights.parquet");
        let by_id = format!("_catalog/manifests/{ID}.parquet");
        for name in ["Flights", "flüge", "00000000-0000-0000-0000-000000000def"] {
            assert_eq!(by_name(name), by_id, "{name}");
        }
        let listed = Path::from(by_id);
        assert_eq!(listed_manifest(&listed).as_ref().map(OutsideKey::path), Some(&listed));
        assert_eq!(listed_manifest(&crate::layout::marker_key()), None);
    }
}
