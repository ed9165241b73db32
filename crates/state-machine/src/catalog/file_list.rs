//! The current files of a table without their block hashes, which are most of a large file's record.

use std::collections::BTreeSet;
use std::sync::Arc;

use alluvium_types::{DatasetKey, FileId, LogIndex};

use super::current::visit_current_files;
use crate::record::{FileRecord, FileState};
use crate::view::{View, ViewError};

/// The current files of a table at one index, by id. To read a file, get its whole record from
/// [`super::file`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FileList {
    /// The files that queries read.
    pub live: Vec<Arc<FileRecord>>,
    /// The planned and staged ones.
    pub pending: Vec<Arc<FileRecord>>,
}

/// Returns the current files of a dataset, from the view's cache if it has one.
///
/// # Errors
/// A local fault.
pub fn file_list(
    view: &dyn View,
    key: DatasetKey,
    at: LogIndex,
) -> Result<Arc<FileList>, ViewError> {
    view.cached_files(key, at)?.map_or_else(|| FileList::read(view, key, at).map(Arc::new), Ok)
}

impl FileList {
    /// Reads the list from the stored records.
    ///
    /// # Errors
    /// A local fault.
    pub fn read(view: &dyn View, key: DatasetKey, at: LogIndex) -> Result<Self, ViewError> {
        let mut list = Self::default();
        visit_current_files(view, key, at, &mut |record| list.push(record))?;
        Ok(list)
    }

    /// Returns the list with some files as they are at `at`.
    ///
    /// # Errors
    /// A local fault.
    pub fn updated(
        self: Arc<Self>,
        view: &dyn View,
        key: DatasetKey,
        at: LogIndex,
        changed: &BTreeSet<FileId>,
    ) -> Result<Arc<Self>, ViewError> {
        if changed.is_empty() {
            return Ok(self);
        }
        let mut new = Self::default();
        for id in changed {
            super::file(view, key, *id, at)?.into_iter().for_each(|record| new.push(record));
        }
        let merge = |mut old: &[Arc<FileRecord>], new: Vec<Arc<FileRecord>>| {
            let (mut all, mut new) =
                (Vec::with_capacity(old.len() + new.len()), new.into_iter().peekable());
            for id in changed {
                let (before, rest) = old.split_at(old.partition_point(|it| it.file < *id));
                all.extend_from_slice(before);
                all.extend(new.next_if(|it| it.file == *id));
                old = &rest[usize::from(rest.first().is_some_and(|it| it.file == *id))..];
            }
            all.extend_from_slice(old);
            all
        };
        Ok(Arc::new(Self {
            live: merge(&self.live, new.live),
            pending: merge(&self.pending, new.pending),
        }))
    }

    /// Returns the planned files, which [`super::deltas_beside`] and [`super::first_delta`] need.
    #[must_use]
    pub fn planned(&self) -> Vec<FileRecord> {
        self.pending
            .iter()
            .filter(|it| it.state == FileState::Planned)
            .map(|it| FileRecord::clone(it))
            .collect()
    }

    fn push(&mut self, mut record: FileRecord) {
        match &mut record.state {
            FileState::Replaced { .. } => return,
            FileState::Planned => {}
            FileState::Live(attested) | FileState::Staged(attested) => {
                attested.digest.blocks = Vec::new()
            }
        }
        if record.is_live() { &mut self.live } else { &mut self.pending }.push(Arc::new(record));
    }
}
