//! Object keys of a dataset's Lance table.
//!
//! Invariant: no key here is that of a data file or of a marker, so replacing or deleting one loses
//! no row.

use object_store::path::Path;
use uuid::Uuid;

use super::check_key;
use super::outside::OutsideKey;
use crate::limits::KEY_SEGMENT_BYTES_MAX;

pub(crate) const ROOT_DIR: &str = "lance";
/// The suffix of both a table's directory and a Lance file.
pub(super) const SUFFIX: &str = ".lance";
const MANIFESTS_DIR: &str = "_versions";
const MANIFEST_SUFFIX: &str = ".manifest";
const TWINS_DIR: &str = "data";
const DELETIONS_DIR: &str = "_deletions";
const INDEXES_DIR: &str = "_indices";
/// Not part of the Lance format; other readers ignore it.
const DIGESTS_DIR: &str = "_digests";
/// Lance reserves the higher numbers for detached versions.
const VERSION_MAX: u64 = u64::MAX >> 1;

/// Returns the directory of all Lance tables of a bucket.
#[must_use]
pub fn lance_root() -> Path {
    Path::from(ROOT_DIR)
}

/// Returns the directory that holds one dataset's Lance table.
#[must_use]
pub fn lance_directory(dataset: Uuid, incarnation: u64) -> Path {
    Path::from(format!("{ROOT_DIR}/{}/{incarnation}", dataset.as_hyphenated()))
}

/// Returns the [`lance_directory`] that contains `key`.
#[must_use]
pub fn lance_directory_of(key: &Path) -> Option<Path> {
    let mut parts = key.as_ref().split('/').skip(1);
    let (dataset, incarnation) = (Uuid::try_parse(parts.next()?).ok()?, parts.next()?);
    let directory = lance_directory(dataset, incarnation.parse().ok()?);
    key.prefix_matches(&directory).then_some(directory)
}

/// What names a twin: a Lance file with the rows of one data file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TwinName {
    /// The data file's id.
    pub file: u64,
    /// The schema version of the twin.
    pub schema_version: u32,
    /// A random number, different for each write.
    pub nonce: u64,
}

impl TwinName {
    /// Returns the file name, as a manifest records it.
    #[must_use]
    pub fn file_name(&self) -> String {
        let Self { file, schema_version, nonce } = self;
        format!("{file:016x}-{schema_version}-{nonce:016x}{SUFFIX}")
    }

    /// Returns the twin that has this file name.
    #[must_use]
    pub fn parse(file_name: &str) -> Option<Self> {
        let mut parts = file_name.strip_suffix(SUFFIX)?.split('-');
        let name = Self {
            file: u64::from_str_radix(parts.next()?, 16).ok()?,
            schema_version: parts.next()?.parse().ok()?,
            nonce: u64::from_str_radix(parts.next()?, 16).ok()?,
        };
        (name.file_name() == file_name).then_some(name)
    }
}

/// The location of one dataset's Lance table.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct LanceTableName {
    database: Path,
    table: String,
}

impl LanceTableName {
    /// Returns the location for one incarnation of the dataset named `table`.
    #[must_use]
    pub fn new(dataset: Uuid, incarnation: u64, table: &str) -> Self {
        let portable = |(position, character): (usize, char)| {
            let is_inner = 0 < position && matches!(character, '-' | '.');
            if character.is_ascii_alphanumeric() || is_inner { character } else { '_' }
        };
        let length = KEY_SEGMENT_BYTES_MAX - SUFFIX.len();
        let table = table.chars().enumerate().map(portable).take(length).collect();
        Self { database: lance_directory(dataset, incarnation), table }
    }

    /// Returns the table whose directory contains `key`.
    #[must_use]
    pub fn of(key: &Path) -> Option<Self> {
        let database = lance_directory_of(key)?;
        let table = key.prefix_match(&database)?.next()?.as_ref().strip_suffix(SUFFIX)?.to_owned();
        Some(Self { database, table })
    }

    /// Returns the directory that LanceDB connects to.
    #[must_use]
    pub fn database(&self) -> Path {
        self.database.clone()
    }

    /// Returns the name that LanceDB opens: the dataset's, with `_` for each character that is not
    /// ASCII, and cut to fit a key.
    #[must_use]
    pub fn table(&self) -> &str {
        &self.table
    }

    /// Returns the directory that pylance opens.
    #[must_use]
    pub fn directory(&self) -> Path {
        self.database().join(format!("{}{SUFFIX}", self.table))
    }

    /// Returns `key` if it is a valid key inside the table.
    #[must_use]
    pub fn object(&self, key: &Path) -> Option<OutsideKey> {
        let is_inside = key.prefix_match(&self.directory())?.next().is_some();
        (is_inside && check_key(key).is_ok()).then(|| OutsideKey::new(key.clone()))
    }

    /// Returns the key of a version's manifest. Lance lists the newest one first.
    #[must_use]
    pub fn manifest(&self, version: u64) -> Path {
        let name = format!("{:020}{MANIFEST_SUFFIX}", u64::MAX - version);
        self.directory().join(MANIFESTS_DIR).join(name)
    }

    /// Returns the version whose manifest has this key.
    #[must_use]
    pub fn version_of(&self, key: &Path) -> Option<u64> {
        let inverted: u64 = key.filename()?.strip_suffix(MANIFEST_SUFFIX)?.parse().ok()?;
        let version = u64::MAX - inverted;
        ((1..=VERSION_MAX).contains(&version) && self.manifest(version) == *key).then_some(version)
    }

    /// Returns the key of a twin.
    #[must_use]
    pub fn twin(&self, twin: TwinName) -> Path {
        self.directory().join(TWINS_DIR).join(twin.file_name())
    }

    /// Returns the twin that has this key.
    #[must_use]
    pub fn twin_of(&self, key: &Path) -> Option<TwinName> {
        TwinName::parse(key.filename()?).filter(|twin| self.twin(*twin) == *key)
    }

    /// Returns the key of a deletion file in Lance's bitmap format.
    #[must_use]
    pub fn deletion_file(&self, fragment: u64, read_version: u64, id: u64) -> Path {
        self.directory().join(DELETIONS_DIR).join(format!("{fragment}-{read_version}-{id}.bin"))
    }

    /// Returns the key of a file of an index segment.
    #[must_use]
    pub fn index_file(&self, segment: Uuid, file: &str) -> Path {
        Path::from(format!("{}/{INDEXES_DIR}/{}/{file}", self.directory(), segment.as_hyphenated()))
    }

    /// Returns the index segment that has a file with this key.
    #[must_use]
    pub fn segment_of(&self, key: &Path) -> Option<Uuid> {
        let segment = key.prefix_match(&self.directory().join(INDEXES_DIR))?.next()?;
        Uuid::try_parse(segment.as_ref()).ok()
    }

    /// Returns whether `key` is that of a twin or of block digests, which no other program writes.
    #[must_use]
    pub fn is_own(&self, key: &Path) -> bool {
        self.twin_of(key).is_some() || key.prefix_matches(&self.directory().join(DIGESTS_DIR))
    }

    /// Returns the key of the block digests of an object of the table.
    #[must_use]
    pub fn digest(&self, key: &Path) -> Path {
        let directory = self.directory();
        let depth = directory.parts().count();
        key.parts().skip(depth).fold(directory.join(DIGESTS_DIR), Path::join)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DataFileName;

    const ID: Uuid = Uuid::from_u128(0xabc);
    const DATABASE: &str = "lance/00000000-0000-0000-0000-000000000abc/2";

    #[test]
    fn keys_are_pinned_and_parse_back() {
        let name = LanceTableName::new(ID, 2, "flights");
        let twin = TwinName { file: 0x1f, schema_version: 3, nonce: 0xff };
        for (key, expected) in [
            (name.manifest(1), "_versions/18446744073709551614.manifest"),
            (name.twin(twin), "data/000000000000001f-3-00000000000000ff.lance"),
            (name.deletion_file(4, 5, 6), "_deletions/4-5-6.bin"),
            (name.digest(&name.deletion_file(4, 5, 6)), "_digests/_deletions/4-5-6.bin"),
            (name.index_file(ID, "a.idx"), "_indices/00000000-0000-0000-0000-000000000abc/a.idx"),
        ] {
            assert_eq!(key.as_ref(), format!("{DATABASE}/flights.lance/{expected}"));
            assert_eq!(name.object(&key).as_ref().map(OutsideKey::path), Some(&key));
            assert_eq!(lance_directory_of(&key), Some(name.database()));
            assert_eq!(LanceTableName::of(&key).as_ref(), Some(&name));
            DataFileName::parse(&key).expect_err("it is not a data file");
        }
        assert_eq!(name.version_of(&name.manifest(7)), Some(7));
        assert_eq!(name.version_of(&name.manifest(0)), None);
        assert_eq!(name.twin_of(&name.twin(twin)), Some(twin));
        assert_eq!(name.segment_of(&name.index_file(ID, "a.idx")), Some(ID));
        assert_eq!(name.twin_of(&name.digest(&name.twin(twin))), None);
    }

    #[test]
    fn a_key_outside_the_table_is_refused() {
        let name = LanceTableName::new(ID, 2, "flights");
        let data_file = DataFileName { dataset: ID, incarnation: 2, file: 7, generation: 0 }.key();
        assert_eq!(lance_directory_of(&data_file), None);
        for key in [data_file, name.directory(), name.directory().join("a b")] {
            assert_eq!(name.object(&key), None, "{key}");
        }
    }

    #[test]
    fn every_table_name_gives_a_valid_key() {
        let long = "ü".repeat(128);
        for (table, expected) in [
            ("Flights", "Flights"),
            ("sales.2024-Q1", "sales.2024-Q1"),
            ("flüge", "fl_ge"),
            ("../a/b", "_._a_b"),
            (long.as_str(), "_".repeat(122).as_str()),
        ] {
            let name = LanceTableName::new(ID, 2, table);
            assert_eq!(name.table(), expected);
            assert_eq!(name.directory().as_ref(), format!("{DATABASE}/{expected}.lance"));
            check_key(&name.manifest(1)).expect("a valid key");
        }
    }
}
