//! The set of attested files that this node lacks.
//!
//! It is kept in memory and updated per changed table, so a query pays only for what changed since
//! the last one.

use std::collections::BTreeSet;
use std::sync::PoisonError;

use alluvium_metastore::Changed;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::FileRecord;
use alluvium_types::{DatasetKey, FileId, LogIndex};

use crate::error::Error;
use crate::files::inventory::FileInventory;
use crate::files::jobs::FileKey;
use crate::store::bucket_registry::is_shared;

/// The missing files, and the tables that must be checked again.
#[derive(Debug, Default)]
pub struct MissingFiles {
    /// The files that were missing at the last refresh.
    pub files: BTreeSet<FileKey>,
    due: Changed,
}

impl MissingFiles {
    /// Looks at the datasets that changed, and at no other one. What fails is due the next time.
    pub fn refresh(
        &mut self,
        changed: Changed,
        all: impl FnOnce() -> Result<BTreeSet<DatasetKey>, Error>,
        look: impl Fn(DatasetKey) -> Result<Vec<FileId>, Error>,
    ) -> Result<(), Error> {
        self.due.add(changed);
        if self.due == Changed::All {
            (self.due, self.files) = (Changed::These(all()?), BTreeSet::new());
        }
        let Changed::These(due) = &mut self.due else { unreachable!("they were listed") };
        while let Some(&dataset) = due.first() {
            let found = look(dataset)?;
            let its = (dataset, FileId(0))..=(dataset, FileId(u64::MAX));
            let before: Vec<FileKey> = self.files.range(its).copied().collect();
            for key in before {
                self.files.remove(&key);
            }
            self.files.extend(found.into_iter().map(|file| (dataset, file)));
            due.remove(&dataset);
        }
        Ok(())
    }
}

impl FileInventory {
    /// Returns the attested files that are visible at an index and not in this node's buckets.
    pub(crate) fn missing(&self, at: LogIndex) -> Result<Vec<(DatasetKey, FileRecord)>, Error> {
        let mut missing = Vec::new();
        for (dataset, file) in self.missing_keys()? {
            // No query waits for what it cannot read. Backfill also fetches for dropped tables.
            let newest = catalog::dataset(self.cx.view(), dataset, LogIndex::MAX)?;
            if newest.is_none_or(|it| at < it.floor || (it.dropped && at < LogIndex::MAX)) {
                continue;
            }
            let record = catalog::file(self.cx.view(), dataset, file, at)?;
            missing.extend(
                record.filter(|record| record.attested().is_some()).map(|it| (dataset, it)),
            );
        }
        Ok(missing)
    }

    /// Returns the attested files of stored datasets that are not here, as of what is applied.
    fn missing_keys(&self) -> Result<Vec<FileKey>, Error> {
        let mut lacking = self.missing.lock().unwrap_or_else(PoisonError::into_inner);
        let mut changed = self.cx.store.changed_files();
        changed.add(Changed::These(self.local.forgotten()));
        let all = || {
            let all = catalog::stored(self.cx.view())?;
            Ok::<_, Error>(all.into_iter().map(|dataset| dataset.dataset).collect())
        };
        lacking.refresh(changed, all, |dataset| self.missing_of(dataset))?;
        lacking.files.retain(|key| !self.local.is_ready(*key));
        Ok(lacking.files.iter().copied().collect())
    }

    /// Returns the attested files of a dataset that are not here.
    fn missing_of(&self, dataset: DatasetKey) -> Result<Vec<FileId>, Error> {
        let record = catalog::dataset(self.cx.view(), dataset, LogIndex::MAX)?;
        // A purged dataset has no files.
        let Some(record) = record else { return Ok(Vec::new()) };
        self.local.settle(dataset, &record.bucket);
        if is_shared(self.cx.view(), &record.bucket) {
            // Its writer has read it back, and every read verifies its blocks.
            return Ok(Vec::new());
        }
        let mut files = catalog::files(self.cx.view(), dataset, LogIndex::MAX)?;
        files.retain(|file| file.attested().is_some());
        for file in files.iter().filter(|file| file.is_rewritten()) {
            self.local.settle_generation((dataset, file.file), file.generation);
        }
        let attested = files.iter().map(|file| file.file);
        Ok(attested.filter(|file| !self.local.is_ready((dataset, *file))).collect())
    }
}
