//! The metadata as a client of a branch sees it. Only the names of tables differ.

use std::ops::Deref;
use std::sync::Arc;

use alluvium_types::{DatasetKey, LogIndex};

use crate::catalog::FileList;
use crate::view::{FileHint, ScanRange, Version, View, ViewError};
use crate::{Key, Table};

/// A view in which [`crate::catalog`] resolves the table names of a branch.
#[derive(Debug, Clone)]
pub struct OnBranch<P> {
    base: P,
    branch: Option<String>,
}

impl<P> OnBranch<P> {
    /// Wraps a pointer to a view. `None` is the main branch.
    #[must_use]
    pub fn new(base: P, branch: Option<&str>) -> Self {
        Self { base, branch: branch.map(str::to_owned) }
    }
}

impl<P: Deref<Target: View>> View for OnBranch<P> {
    fn get_at(&self, table: Table, key: &Key, at: LogIndex) -> Result<Option<Vec<u8>>, ViewError> {
        self.base.get_at(table, key, at)
    }

    fn scan_at(
        &self,
        range: &ScanRange<'_>,
        at: LogIndex,
    ) -> Result<Vec<(Key, Vec<u8>)>, ViewError> {
        self.base.scan_at(range, at)
    }

    fn versions(&self, table: Table, key: &Key) -> Result<Vec<Version>, ViewError> {
        self.base.versions(table, key)
    }

    fn prunable(
        &self,
        range: &ScanRange<'_>,
        floor: LogIndex,
    ) -> Result<Vec<(Key, u64)>, ViewError> {
        self.base.prunable(range, floor)
    }

    fn probe(&self, range: &ScanRange<'_>, at: LogIndex) -> Result<Option<(Key, bool)>, ViewError> {
        self.base.probe(range, at)
    }

    fn file_hint(&self, dataset: DatasetKey, at: LogIndex) -> Result<FileHint, ViewError> {
        self.base.file_hint(dataset, at)
    }

    fn cached_files(
        &self,
        dataset: DatasetKey,
        at: LogIndex,
    ) -> Result<Option<Arc<FileList>>, ViewError> {
        self.base.cached_files(dataset, at)
    }

    fn defined_at(&self) -> Option<LogIndex> {
        self.base.defined_at()
    }

    fn branch(&self) -> Option<&str> {
        self.branch.as_deref()
    }
}
