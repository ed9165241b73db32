//! The full compaction that removes erased values from one RocksDB instance.

use std::collections::BTreeSet;
use std::path::Path;

use alluvium_state_machine::StoreError;
use rocksdb::{BottommostLevelCompaction, CompactOptions, WriteOptions};

use super::Generation;

/// A key that is never stored. Deleting it gives a flush something to write.
const UNUSED_KEY: &[u8] = b"\0unused";

impl Generation {
    /// Rewrites all files, so that no live file has an overwritten value. Returns false if one may:
    /// nothing is rewritten while a RocksDB snapshot would keep such values.
    pub(crate) fn compact(&self) -> Result<bool, StoreError> {
        let count = |name| self.db.property_int_value(name).map_err(|error| self.read_error(error));
        if count("rocksdb.num-snapshots")? != Some(0) {
            return Ok(false);
        }
        self.flush()?;
        let (errors, before) = (count("rocksdb.background-errors")?, self.live_files()?);
        let mut options = CompactOptions::default();
        options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
        self.db.compact_range_opt(None::<&[u8]>, None::<&[u8]>, &options);
        // The call reports no failure, but one stops the database, and so the next flush.
        self.flush()?;
        Ok(count("rocksdb.background-errors")? == errors && before.is_disjoint(&self.live_files()?))
    }

    /// Has RocksDB delete the files that [`Self::compact`] replaced. Returns whether they are gone.
    ///
    /// A read that overlaps the compaction keeps them on disk. After a point lookup they stay until
    /// the next flush, which an idle database never makes.
    pub(crate) fn delete_replaced_files(&self) -> Result<bool, StoreError> {
        if !self.has_replaced_files()? {
            return Ok(true);
        }
        let snapshots = self.db.property_int_value("rocksdb.num-snapshots");
        // A scrub or an export may take long, and each flush adds a file.
        if snapshots.map_err(|error| self.read_error(error))? == Some(0) {
            let mut options = WriteOptions::default();
            options.disable_wal(true);
            let deleted = self.db.delete_opt(UNUSED_KEY, &options);
            deleted.map_err(|error| self.write_error(error, |error| self.read_error(error)))?;
            self.flush()?;
        }
        Ok(false)
    }

    /// Returns whether the directory has an SST file older than all live ones.
    fn has_replaced_files(&self) -> Result<bool, StoreError> {
        let Some(oldest) = self.live_files()?.pop_first() else { return Ok(false) };
        let unreadable = |source| StoreError::File { path: self.dir.clone(), source };
        for entry in std::fs::read_dir(&self.dir).map_err(unreadable)? {
            if sst_number(&entry.map_err(unreadable)?.path()).is_some_and(|it| it < oldest) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the numbers of the SST files that are part of the database.
    fn live_files(&self) -> Result<BTreeSet<u64>, StoreError> {
        let files = self.db.live_files().map_err(|error| self.read_error(error))?;
        Ok(files.iter().filter_map(|file| sst_number(Path::new(&file.name))).collect())
    }
}

fn sst_number(path: &Path) -> Option<u64> {
    path.file_name()?.to_str()?.strip_suffix(".sst")?.parse().ok()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use crate::generation::{Generation, Mode};
    use crate::{OpenOptions, layout};

    /// Polls, because RocksDB deletes files in the background.
    fn is_cleaned(generation: &Generation) -> bool {
        (0..1_000).any(|_| generation.delete_replaced_files().expect("lists"))
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the reader borrows the database")]
    fn files_that_a_point_lookup_held_during_the_compaction_are_deleted() {
        let root = tempfile::tempdir().expect("a directory");
        let (dir, options) = (root.path().join("db"), OpenOptions::standard());
        let generation = Generation::open(&dir, Mode::Create, &options).expect("opens");
        for round in 0..20 {
            let is_done = AtomicBool::new(false);
            let compacted = std::thread::scope(|scope| {
                scope.spawn(|| {
                    while !is_done.load(Ordering::Relaxed) {
                        generation.db.get(layout::META_STATE).expect("reads");
                    }
                });
                let compacted = generation.compact();
                is_done.store(true, Ordering::Relaxed);
                compacted
            });
            assert!(compacted.expect("compacts") && is_cleaned(&generation), "round {round}");
        }
    }

    #[test]
    fn an_open_scan_keeps_an_overwritten_value_on_disk_and_that_is_reported() {
        const SECRET: &[u8] = b"4f1c9a7e0b52d836";
        let root = tempfile::tempdir().expect("a directory");
        let dir = root.path().join("db");
        let generation =
            Generation::open(&dir, Mode::Create, &OpenOptions::standard()).expect("opens");
        let is_on_disk = || {
            let files = std::fs::read_dir(&dir).expect("lists").flatten();
            let mut contents = files.filter_map(|file| std::fs::read(file.path()).ok());
            contents.any(|bytes| bytes.windows(SECRET.len()).any(|part| part == SECRET))
        };
        let mut unlogged = rocksdb::WriteOptions::default();
        unlogged.disable_wal(true);
        generation.db.put_opt(b"key", SECRET, &unlogged).expect("writes");
        generation.flush().expect("flushes");
        generation.db.put_opt(b"key", b"redacted", &unlogged).expect("writes");

        let scan = generation.db.raw_iterator();
        assert!(generation.compact().expect("compacts"));
        assert!(is_on_disk() && !generation.delete_replaced_files().expect("lists"));
        drop(scan);
        assert!(is_cleaned(&generation));
        assert!(!is_on_disk());
    }
}
