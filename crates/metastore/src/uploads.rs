//! A copy of [`Table::Upload`] in memory.
//!
//! Each new upload lists that table. It has few records, but RocksDB would also step over the
//! deletion marker of each upload since its last compaction.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use alluvium_state_machine::{Key, ScanRange, Table, VersionWrite, ViewError};

type Records = BTreeMap<Key, Vec<u8>>;

/// `None` until it is read, and after a write has failed.
#[derive(Debug, Default)]
// Held while a batch with uploads is written, so it is never older than what RocksDB shows.
pub(crate) struct Uploads(Mutex<Option<Records>>);

impl Uploads {
    fn records(&self) -> MutexGuard<'_, Option<Records>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the records of a range. `stored` reads a range from RocksDB.
    pub(crate) fn scan(
        &self,
        range: &ScanRange<'_>,
        stored: impl FnOnce(&ScanRange<'_>) -> Result<Vec<(Key, Vec<u8>)>, ViewError>,
    ) -> Result<Vec<(Key, Vec<u8>)>, ViewError> {
        let mut records = self.records();
        if records.is_none() {
            let prefix = &Key::empty();
            let all = ScanRange { table: Table::Upload, prefix, from: None, limit: usize::MAX };
            *records = Some(Records::from_iter(stored(&all)?));
        }
        let is_within = |(key, _): &(&Key, &Vec<u8>)| {
            key.0.starts_with(&range.prefix.0) && range.from.is_none_or(|from| from <= *key)
        };
        let found = records.iter().flatten().filter(is_within).take(range.limit);
        Ok(found.map(|(key, value)| (key.clone(), value.clone())).collect())
    }

    /// Calls `write` for a batch that has these changes of uploads.
    pub(crate) fn change<E>(
        &self,
        changes: Vec<(Key, VersionWrite)>,
        write: impl FnOnce() -> Result<(), E>,
    ) -> Result<(), E> {
        if changes.is_empty() {
            return write();
        }
        let mut held = self.records();
        let known = held.take();
        write()?;
        *held = known.map(|mut records| {
            for (key, change) in changes {
                match change {
                    VersionWrite::Store(Some(value)) => records.insert(key, value),
                    VersionWrite::Store(None) | VersionWrite::Remove => records.remove(&key),
                };
            }
            records
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_follows_each_batch_and_is_read_again_after_one_has_failed() {
        let (uploads, prefix) = (Uploads::default(), &Key::empty());
        let range = ScanRange { table: Table::Upload, prefix, from: None, limit: usize::MAX };
        let record = |number: u8| (Key(vec![number]), vec![number]);
        let scan = |stored: u8| uploads.scan(&range, |_| Ok(vec![record(stored)])).expect("reads");
        assert_eq!(scan(1), [record(1)]);
        let changes = vec![
            (Key(vec![1]), VersionWrite::Remove),
            (Key(vec![2]), VersionWrite::Store(Some(vec![2]))),
        ];
        assert_eq!(uploads.change(changes.clone(), || Ok::<_, ()>(())), Ok(()));
        assert_eq!(scan(9), [record(2)]);
        assert_eq!(uploads.change(changes, || Err(())), Err(()));
        assert_eq!(scan(3), [record(3)]);
    }
}
