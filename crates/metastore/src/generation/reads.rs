//! Point reads and scans of one RocksDB at an index.

use alluvium_state_machine::{
    Key, ScanRange, Table, Version, View, ViewError, unreachable_versions,
};
use alluvium_stdx::invariant;
use alluvium_types::LogIndex;
use rocksdb::DBRawIterator;

use super::{Corruption, Generation, boxed};
use crate::layout;
use crate::recent::{self, Latest, WriteSequence};
use crate::tuning::read_options;

/// Older versions of a key that are stepped over before the next key is sought.
const STEPS_BEFORE_SEEK: usize = 8;

impl Generation {
    fn scan_stored(
        &self,
        range: &ScanRange<'_>,
        at: LogIndex,
    ) -> Result<Vec<(Key, Vec<u8>)>, ViewError> {
        let table = range.table;
        let mut iterator = self.iterator(range);
        let mut found = Vec::new();
        while found.len() < range.limit
            && let Some((stored, value)) = iterator.item()
        {
            let (version, value) = self.parse(stored, value).map_err(boxed(table))?;
            if version.version > at {
                iterator.seek(layout::version_key(table, &version.key, at));
                continue;
            }
            let value = value.map(<[u8]>::to_vec);
            skip_key(&mut iterator, &layout::key_prefix(table, &version.key));
            if let Some(value) = value {
                found.push((version.key, value));
            }
        }
        iterator.status().map_err(|error| self.view_error(table, error))?;
        Ok(found)
    }

    /// Reads the version of a key that `at` sees; none when no version is stored there. A latest-only table's is zero.
    fn stored_at(
        &self,
        table: Table,
        key: &Key,
        at: LogIndex,
    ) -> Result<Option<Latest>, ViewError> {
        let malformed = || boxed(table)(self.corrupt(Corruption::Malformed));
        if !table.is_versioned() {
            let stored = layout::version_key(table, key, LogIndex(0));
            let found = self.db.get_pinned_opt(stored, &read_options());
            let Some(value) = found.map_err(|error| self.view_error(table, error))? else {
                return Ok(None);
            };
            return match layout::parse_value(&value).ok_or_else(malformed)? {
                Some(value) => {
                    Ok(Some(Latest { version: LogIndex(0), value: Some(value.to_vec()) }))
                }
                None => Err(malformed()),
            };
        }
        let prefix = layout::key_prefix(table, key);
        let mut options = read_options();
        options.set_iterate_upper_bound(layout::end_of(&prefix));
        let mut iterator = self.db.raw_iterator_opt(options);
        iterator.seek(layout::version_key(table, key, at));
        iterator.status().map_err(|error| self.view_error(table, error))?;
        let Some((stored, value)) = iterator.item() else { return Ok(None) };
        let (found, value) = self.parse(stored, value).map_err(boxed(table))?;
        Ok(Some(Latest { version: found.version, value: value.map(<[u8]>::to_vec) }))
    }

    /// Reads as [`Generation::stored_at`], and keeps what is the latest version.
    fn look_up(&self, table: Table, key: &Key, at: LogIndex) -> Result<Option<Vec<u8>>, ViewError> {
        let quiet = self.recent.quiet().filter(|_| recent::is_kept(table));
        let newest = quiet.and_then(|_| self.state().raft.applied);
        // An absence is kept too: every statement asks whether its table's name is a view.
        let absent = Latest { version: LogIndex(0), value: None };
        let found = self.stored_at(table, key, at)?.unwrap_or(absent);
        if let Some(quiet) = quiet
            && (!table.is_versioned() || newest.is_some_and(|newest| newest.index <= at))
        {
            self.recent.keep(quiet, table, key, found.clone());
        }
        Ok(found.value)
    }

    /// Compares what is kept with what is stored, in builds that check: a difference would be read by every entry after.
    /// `quiet` was taken before the look at what is kept.
    fn check_kept(
        &self,
        quiet: WriteSequence,
        table: Table,
        key: &Key,
        at: LogIndex,
        kept: Option<&Vec<u8>>,
    ) {
        let Ok(stored) = self.stored_at(table, key, at) else { return };
        let stored = stored.and_then(|stored| stored.value);
        let is_same = stored.as_ref() == kept || !self.recent.is_still(quiet);
        invariant!("INV-M2", is_same, "a record of {table:?} is kept that is not the latest");
    }
}

impl View for Generation {
    fn get_at(&self, table: Table, key: &Key, at: LogIndex) -> Result<Option<Vec<u8>>, ViewError> {
        let quiet = self.recent.quiet().filter(|_| cfg!(debug_assertions));
        let Some(kept) = self.recent.get(table, key, at) else {
            return self.look_up(table, key, at);
        };
        if let Some(quiet) = quiet {
            self.check_kept(quiet, table, key, at, kept.as_ref());
        }
        Ok(kept)
    }

    fn scan_at(
        &self,
        range: &ScanRange<'_>,
        at: LogIndex,
    ) -> Result<Vec<(Key, Vec<u8>)>, ViewError> {
        match range.table == Table::Upload {
            true => self.uploads.scan(range, |all| self.scan_stored(all, at)),
            false => self.scan_stored(range, at),
        }
    }

    fn probe(&self, range: &ScanRange<'_>, at: LogIndex) -> Result<Option<(Key, bool)>, ViewError> {
        let iterator = self.iterator(range);
        iterator.status().map_err(|error| self.view_error(range.table, error))?;
        let Some((stored, value)) = iterator.item() else { return Ok(None) };
        // The newest version of a key comes first.
        let (newest, value) = self.parse(stored, value).map_err(boxed(range.table))?;
        Ok(Some((newest.key, value.is_none() && newest.version <= at)))
    }

    fn versions(&self, table: Table, key: &Key) -> Result<Vec<Version>, ViewError> {
        let prefix = layout::key_prefix(table, key);
        let mut options = read_options();
        options.set_iterate_upper_bound(layout::end_of(&prefix));
        let mut iterator = self.db.raw_iterator_opt(options);
        iterator.seek(&prefix);
        let mut versions = Vec::new();
        while let Some((stored, value)) = iterator.item() {
            let (at, value) = self.parse(stored, value).map_err(boxed(table))?;
            versions.push(Version { index: at.version, value: value.map(<[u8]>::to_vec) });
            iterator.next();
        }
        iterator.status().map_err(|error| self.view_error(table, error))?;
        versions.reverse();
        Ok(versions)
    }

    fn prunable(
        &self,
        range: &ScanRange<'_>,
        floor: LogIndex,
    ) -> Result<Vec<(Key, u64)>, ViewError> {
        let mut iterator = self.iterator(range);
        let mut found = Vec::new();
        let mut current: Option<(Key, Vec<(LogIndex, bool)>)> = None;
        let mut close = |current: Option<(Key, Vec<(LogIndex, bool)>)>| {
            let Some((key, mut marks)) = current else { return found.len() };
            marks.reverse();
            match unreachable_versions(&marks, floor) {
                0 => {}
                count => found.push((key, count as u64)),
            }
            found.len()
        };
        let mut count = 0;
        while count < range.limit
            && let Some((stored, value)) = iterator.item()
        {
            let (at, value) = self.parse(stored, value).map_err(boxed(range.table))?;
            let mark = (at.version, value.is_none());
            match &mut current {
                Some((key, marks)) if *key == at.key => marks.push(mark),
                Some(_) | None => count = close(current.replace((at.key, vec![mark]))),
            }
            iterator.next();
        }
        iterator.status().map_err(|error| self.view_error(range.table, error))?;
        if count < range.limit {
            close(current);
        }
        Ok(found)
    }
}

/// Moves to the first stored key after those of one key.
fn skip_key(iterator: &mut DBRawIterator<'_>, prefix: &[u8]) {
    for _ in 0..STEPS_BEFORE_SEEK {
        iterator.next();
        if !iterator.key().is_some_and(|stored| stored.starts_with(prefix)) {
            return;
        }
    }
    iterator.seek(layout::end_of(prefix));
}
