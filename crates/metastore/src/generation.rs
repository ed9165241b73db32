//! One RocksDB: reads at an index, and writes of resolved batches.
//!
//! The state record is written in the same batch as the versions that it describes. RocksDB's own
//! log is off, because the Raft log replaces it; a flush makes a prefix of the batches durable.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::mpsc::Sender;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use alluvium_state_machine::record::{AppliedEntry, RaftRecord};
use alluvium_state_machine::{
    ScanRange, StateDigest, StoreError, Table, VersionKey, VersionWrite, ViewError,
};
use alluvium_types::codec;
use rocksdb::{Cache, DB, DBRawIterator, ErrorKind, WriteBatch, WriteOptions};

use crate::OpenOptions;
use crate::database::Database;
use crate::file_hints::FileHints;
use crate::file_lists::FileLists;
use crate::recent::Recent;
use crate::tuning::{block_cache, database_options, read_options};
use crate::uploads::Uploads;
use crate::{layout, recent};

mod compaction;
mod corruption;
mod reads;

/// How RocksDB says that one of its files is not there.
const FILE_GONE: &str = "No such file or directory";
/// How RocksDB says that a sync failed.
const SYNCS: [&str; 3] = ["While fsync", "While fdatasync", "While sync_file_range"];
/// The newest format that this binary reads. A store gets it with cluster format 15.
const FORMAT: u32 = 9;
/// The format of a new store, which every release reads.
const FIRST_FORMAT: u32 = 1;

/// An open RocksDB.
pub(crate) struct Generation {
    db: Database,
    cache: Cache,
    /// The first damage that was met.
    damage: OnceLock<String>,
    dir: PathBuf,
    state: Mutex<State>,
    recent: Recent,
    uploads: Uploads,
    pub(crate) file_hints: FileHints,
    pub(crate) file_lists: FileLists,
    /// Dropped when the database is closed: the last field, for fields are dropped in their order.
    open: Option<Sender<Infallible>>,
}

/// Receives stored versions; none is a deletion marker.
pub(crate) type VersionSink<'a> =
    dyn FnMut(&VersionKey, Option<&[u8]>) -> Result<(), StoreError> + 'a;

/// What is known besides the tables.
#[derive(Debug, Clone, Default)]
pub(crate) struct State {
    pub(crate) raft: RaftRecord,
    pub(crate) digest: StateDigest,
    /// The last entry that a finished flush covers, and the pointer knows of.
    pub(crate) durable: Option<AppliedEntry>,
    /// See [`alluvium_state_machine::View::defined_at`].
    pub(crate) defined_at: Option<AppliedEntry>,
}

/// What is stored under [`layout::META_STATE`].
type StateRecord = (RaftRecord, StateDigest);

/// What is found in a damaged database.
#[derive(Debug, thiserror::Error)]
enum Corruption {
    #[error("malformed key or value in the metadata store")]
    Malformed,
    #[error("the metadata store has no record of {what}")]
    Missing { what: &'static str },
}

/// Whether a generation must be there already, and whether it may change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode<'a> {
    Create,
    Existing,
    /// RocksDB writes what it has to say into this directory, for it cannot say nothing.
    ReadOnly {
        notes: &'a Path,
    },
}

impl Generation {
    pub(crate) fn open(
        dir: &Path,
        mode: Mode<'_>,
        options: &OpenOptions,
    ) -> Result<Self, StoreError> {
        let cache = block_cache(options);
        let mut database = database_options(mode, options, &cache);
        let db = match mode {
            Mode::Create | Mode::Existing => DB::open(&database, dir),
            Mode::ReadOnly { notes } => {
                database.set_db_log_dir(notes);
                DB::open_for_read_only(&database, dir, false)
            }
        };
        let db = Database::new(db.map_err(|error| open_error(dir, mode, error))?);
        let dir = dir.to_path_buf();
        let (state, recent) = (Mutex::default(), Recent::default());
        let mut generation = Self {
            db,
            cache,
            damage: OnceLock::new(),
            dir,
            state,
            recent,
            uploads: Uploads::default(),
            file_hints: FileHints::default(),
            file_lists: FileLists::default(),
            open: None,
        };
        match mode {
            Mode::Create => generation.create()?,
            Mode::Existing | Mode::ReadOnly { .. } => generation.load()?,
        }
        Ok(generation)
    }

    /// Drops `open` behind the database.
    pub(crate) fn told_by(mut self, open: Sender<Infallible>) -> Self {
        self.open = Some(open);
        self
    }

    fn create(&self) -> Result<(), StoreError> {
        let mut batch = WriteBatch::default();
        batch.put(layout::META_FORMAT, FIRST_FORMAT.to_le_bytes());
        self.write(batch, &RaftRecord::default(), StateDigest::default())?;
        self.flush().map(drop)
    }

    fn load(&mut self) -> Result<(), StoreError> {
        let missing = |what| self.corrupt(Corruption::Missing { what });
        let format = self.meta(layout::META_FORMAT)?.ok_or_else(|| missing("the format"))?;
        let format: Option<[u8; 4]> = format.try_into().ok();
        let format = format.ok_or_else(|| self.corrupt(Corruption::Malformed))?;
        let found = u32::from_le_bytes(format);
        if found > FORMAT {
            return Err(StoreError::NewerFormat { found, supported: FORMAT });
        }
        let record = self.meta(layout::META_STATE)?.ok_or_else(|| missing("the state"))?;
        let record: StateRecord = codec::decode(&record).map_err(|source| self.corrupt(source))?;
        let (raft, digest) = record;
        let durable = raft.applied;
        self.state = Mutex::new(State { raft, digest, durable, defined_at: durable });
        Ok(())
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes stored versions and the state after them in one batch.
    pub(crate) fn commit(
        &self,
        writes: impl IntoIterator<Item = (VersionKey, VersionWrite)>,
        raft: RaftRecord,
        digest: StateDigest,
    ) -> Result<(), StoreError> {
        let mut batch = WriteBatch::default();
        let (mut kept, mut uploads) = (Vec::new(), Vec::new());
        for (at, write) in writes {
            let key = layout::version_key(at.table, &at.key, at.version);
            match &write {
                VersionWrite::Store(value) => {
                    batch.put(key, layout::stored_value(value.as_deref()));
                }
                VersionWrite::Remove => batch.delete(key),
            }
            if let (Table::Format, VersionWrite::Store(Some(value))) = (at.table, &write) {
                batch.put(layout::META_FORMAT, format_for(value).to_le_bytes());
            }
            if at.table.has_definitions() {
                self.state().defined_at = raft.applied;
            }
            if recent::is_kept(at.table) {
                kept.push((at, write));
            } else if at.table == Table::Upload {
                uploads.push((at.key, write));
            }
        }
        let writing = self.recent.writing(kept);
        self.uploads.change(uploads, || self.write(batch, &raft, digest))?;
        {
            let mut state = self.state();
            (state.raft, state.digest) = (raft, digest);
        }
        // Last: a read that begins behind it takes the applied index for that of what is stored.
        writing.done();
        Ok(())
    }

    fn write(
        &self,
        mut batch: WriteBatch,
        raft: &RaftRecord,
        digest: StateDigest,
    ) -> Result<(), StoreError> {
        let record =
            codec::encode(&(raft, digest)).expect("a membership came in an entry's header");
        batch.put(layout::META_STATE, record);
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        let failed = |error| StoreError::Commit { path: self.dir.clone(), source: cause(error) };
        self.db.write_opt(batch, &options).map_err(|error| self.write_error(error, failed))
    }

    /// Makes everything written durable, and returns the last entry that it is certain of.
    pub(crate) fn flush(&self) -> Result<Option<AppliedEntry>, StoreError> {
        // Read before: an entry that is committed meanwhile may or may not be covered.
        let applied = self.state().raft.applied;
        let failed = |error| StoreError::Flush { path: self.dir.clone(), source: cause(error) };
        self.db.flush().map_err(|error| self.write_error(error, failed))?;
        Ok(applied)
    }

    fn meta(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.db.get_opt(key, &read_options()).map_err(|error| self.read_error(error))
    }

    /// Calls `row` with every stored version of one moment, by key and ascending version, and
    /// returns the state of the same moment.
    pub(crate) fn for_each_version(
        &self,
        row: &mut VersionSink<'_>,
    ) -> Result<StateRecord, StoreError> {
        let snapshot = self.db.snapshot();
        let mut options = read_options();
        options.fill_cache(false);
        options.set_iterate_upper_bound(layout::TABLES_END);
        let mut iterator = snapshot.raw_iterator_opt(options);
        // From the first key, so that a file with nothing but outdated records is checked too.
        iterator.seek_to_first();
        while iterator.key().is_some_and(|stored| stored < layout::TABLES_START) {
            iterator.next();
        }
        // Stored versions of a key descend.
        let mut versions: Vec<(VersionKey, Option<Vec<u8>>)> = Vec::new();
        while let Some((stored, value)) = iterator.item() {
            let (at, value) = self.parse(stored, value)?;
            if versions.first().is_some_and(|(first, _)| !same_key(first, &at)) {
                emit(&mut versions, row)?;
            }
            versions.push((at, value.map(<[u8]>::to_vec)));
            iterator.next();
        }
        iterator.status().map_err(|error| self.read_error(error))?;
        emit(&mut versions, row)?;
        let record = snapshot.get_opt(layout::META_STATE, read_options());
        let record = record.map_err(|error| self.read_error(error))?;
        let missing = || self.corrupt(Corruption::Missing { what: "the state" });
        codec::decode(&record.ok_or_else(missing)?).map_err(|source| self.corrupt(source))
    }

    fn parse<'v>(
        &self,
        stored: &[u8],
        value: &'v [u8],
    ) -> Result<(VersionKey, Option<&'v [u8]>), StoreError> {
        let malformed = || self.corrupt(Corruption::Malformed);
        let at = layout::parse(stored).ok_or_else(malformed)?;
        Ok((at, layout::parse_value(value).ok_or_else(malformed)?))
    }

    fn iterator(&self, range: &ScanRange<'_>) -> DBRawIterator<'_> {
        let prefix = layout::scan_prefix(range.table, range.prefix);
        let mut options = read_options();
        options.set_iterate_upper_bound(layout::end_of(&prefix));
        let mut iterator = self.db.raw_iterator_opt(options);
        match range.from {
            Some(from) if from > range.prefix => {
                iterator.seek(layout::scan_prefix(range.table, from));
            }
            Some(_) | None => iterator.seek(prefix),
        }
        iterator
    }

    fn view_error(&self, table: Table, error: rocksdb::Error) -> ViewError {
        boxed(table)(self.read_error(error))
    }
}

pub(crate) fn boxed(table: Table) -> impl Fn(StoreError) -> ViewError {
    move |error| ViewError::Read { table, kind: kind_of(&error), source: Box::new(error) }
}

/// A disk that does not answer is no damage: another node answers, and so does this one after a restart.
fn kind_of(error: &StoreError) -> alluvium_types::ErrorKind {
    use alluvium_types::ErrorKind as Kind;
    match error {
        StoreError::Open { .. }
        | StoreError::Commit { .. }
        | StoreError::Flush { .. }
        | StoreError::File { .. } => Kind::Unavailable,
        StoreError::View { source } => source.kind(),
        StoreError::Corrupt { .. }
        | StoreError::NewerFormat { .. }
        | StoreError::Snapshot { .. } => Kind::Corrupt,
    }
}

/// Returns the oldest format that holds a state with this record of its cluster format.
fn format_for(cluster_format: &[u8]) -> u32 {
    match codec::decode::<u16>(cluster_format) {
        Ok(8) => 2,
        Ok(9) => 3,
        Ok(10) => 4,
        Ok(11) => 5,
        Ok(12) => 6,
        Ok(13) => 7,
        Ok(14) => 8,
        _ => FORMAT,
    }
}

fn same_key(one: &VersionKey, two: &VersionKey) -> bool {
    one.table == two.table && one.key == two.key
}

fn emit(
    versions: &mut Vec<(VersionKey, Option<Vec<u8>>)>,
    row: &mut VersionSink<'_>,
) -> Result<(), StoreError> {
    versions.drain(..).rev().try_for_each(|(at, value)| row(&at, value.as_deref()))
}

fn open_error(dir: &Path, mode: Mode<'_>, error: rocksdb::Error) -> StoreError {
    let path = dir.to_path_buf();
    // A generation that the pointer names is there: if RocksDB does not find it so, it is damaged.
    // A lock that another process holds is an IO error, and no damage; RocksDB tells a file that is gone from
    // that in words only.
    let damaged = mode != Mode::Create
        && (matches!(error.kind(), ErrorKind::Corruption | ErrorKind::InvalidArgument)
            || matches!(dir.join("CURRENT").try_exists(), Ok(false))
            || error.as_ref().contains(FILE_GONE));
    match damaged {
        true => StoreError::Corrupt { path, source: Box::new(error) },
        false => StoreError::Open { path, source: cause(error) },
    }
}

/// Returns an error of RocksDB as a cause; one of a full disk as that, which RocksDB says in words only. A sync that fails is
/// final, whatever the disk says of it.
fn cause(error: rocksdb::Error) -> Box<dyn std::error::Error + Send + Sync> {
    let kind = match error.as_ref() {
        text if SYNCS.iter().any(|sync| text.contains(sync)) => return Box::new(error),
        text if text.contains("No space left on device") => std::io::ErrorKind::StorageFull,
        text if text.contains("Disk quota exceeded") => std::io::ErrorKind::QuotaExceeded,
        _ => return Box::new(error),
    };
    Box::new(std::io::Error::new(kind, error))
}

#[cfg(test)]
mod tests {
    use rocksdb::Options;

    use super::*;

    #[test]
    fn a_store_that_cannot_be_read_is_told_from_one_that_is_damaged() {
        let dir = tempfile::tempdir().expect("a directory");
        let options = OpenOptions::standard();
        let generation =
            Generation::open(&dir.path().join("db-1"), Mode::Create, &options).expect("a store");
        // RocksDB makes its errors itself: this one is of a directory where a file must be.
        let other = dir.path().join("other");
        std::fs::create_dir_all(other.join("CURRENT")).expect("a directory");
        let unreadable = DB::open_default(&other).expect_err("a directory cannot be read");
        assert_eq!(unreadable.kind(), ErrorKind::IOError);
        let kind = |error| generation.view_error(Table::Name, error).kind();
        assert_eq!(kind(unreadable), alluvium_types::ErrorKind::Unavailable);
        let mut nowhere = Options::default();
        nowhere.create_if_missing(false);
        let read_only = DB::open_for_read_only(&nowhere, dir.path().join("none"), false);
        let gone = read_only.expect_err("there is no store");
        assert!(gone.as_ref().contains(FILE_GONE), "{gone}");
        assert_eq!(kind(gone), alluvium_types::ErrorKind::Corrupt);
    }
}
