//! The first stage: the leader finds the files that have the rows, and plans their replacements.

use std::collections::BTreeSet;

use alluvium_materialize::{count_keys, file_key};
use alluvium_state_machine::catalog::{self, ErasedKeys, RowSelector, SchemaHistory};
use alluvium_state_machine::record::{DatasetRecord, FileContent, FileRecord, FileState};
use alluvium_types::limits::REWRITE_INDEXES_MAX;
use alluvium_types::{Command, ErasureChange, FileId, LogIndex, Seal};
use object_store::path::Path;

use super::Eraser;
use super::job::Open;
use super::stored_rows::may_have;
use crate::api::Caller;
use crate::error::Error;

/// The objects that are known to have no row of an erasure.
pub(super) type CleanFiles = BTreeSet<Path>;

impl Eraser {
    /// Goes once through all files. Returns whether none of them had a row.
    pub(super) async fn rewrite(&self, open: &Open, clean: &mut CleanFiles) -> Result<bool, Error> {
        let (view, id) = (self.cx.store.as_ref(), open.id);
        let Some(keys) = ErasedKeys::of(view, id)? else { return Ok(false) };
        let mut is_clean = true;
        for table in &open.tables {
            let dataset = table.dataset;
            self.note(format!("waiting for the data files of table {}", table.name));
            let counters = catalog::counters(view, dataset)?;
            if 0 < counters.unsealed_deltas && counters.unsealed_first < id {
                // A clone has copied them since the request.
                self.proposer
                    .propose(&Caller::system(), Command::Seal(Seal { dataset }), &[])
                    .await?;
            }
            let mut files = catalog::files(view, dataset, LogIndex::MAX)?;
            files.retain(|file| file.predates(id));
            if let Some(planned) = files.iter().find(|file| file.state == FileState::Planned) {
                self.inventory.await_file(dataset, planned.file).await?;
                return Ok(false);
            }
            self.inventory.await_all_files(self.cx.applied(), false).await?;
            if files.is_empty() {
                continue;
            }
            let history = SchemaHistory::of(view, table)?;
            for (nth, file) in (1..).zip(&files) {
                let object = file_key(dataset, file);
                if clean.contains(&object) {
                    continue;
                }
                let schema = catalog::schema(view, dataset, file.schema_version, LogIndex::MAX)?;
                let Some(selector) = keys.select(&history, &schema) else { continue };
                self.note(format!("reading file {nth} of {} of table {}", files.len(), table.name));
                match self.rows_in(table, file, &selector, id).await? {
                    rows if rows.is_empty() => drop(clean.insert(object)),
                    rows => {
                        self.replace(id, table, file, rows).await?;
                        is_clean = false;
                    }
                }
            }
        }
        Ok(is_clean)
    }

    /// Returns the rows that one rewrite of a file removes.
    async fn rows_in(
        &self,
        table: &DatasetRecord,
        file: &FileRecord,
        selector: &RowSelector<'_>,
        id: LogIndex,
    ) -> Result<Vec<(LogIndex, u64)>, Error> {
        let context = self.inventory.file_context(table.dataset)?;
        if !may_have(file, selector) {
            return Ok(Vec::new());
        }
        let _permit = self.progress.reads.acquire().await;
        let counts = count_keys(&context, file, selector).await;
        // The next run finds a corrupt copy repaired.
        let counts = counts.inspect_err(|_| self.inventory.schedule_repair(file.file))?;
        let earlier = counts.into_iter().filter(|(index, _)| *index < id);
        // A shared file may be a seal of its owner.
        Ok(match matches!(file.content, FileContent::Seal { .. } | FileContent::Shared { .. }) {
            true => earlier.take(REWRITE_INDEXES_MAX).collect(),
            false => Vec::from_iter(earlier.reduce(|(_, sum), (index, rows)| (index, sum + rows))),
        })
    }

    async fn replace(
        &self,
        erasure: LogIndex,
        table: &DatasetRecord,
        file: &FileRecord,
        rows: Vec<(LogIndex, u64)>,
    ) -> Result<(), Error> {
        let (dataset, generation) = (table.dataset, file.generation);
        let change = ErasureChange::Rewrite { erasure, dataset, file: file.file, generation, rows };
        let planned = FileId(self.propose(change).await?.index.0);
        self.inventory.await_file(dataset, planned).await?;
        match self.inventory.jobs.abandoned(dataset, planned) {
            Some(failure) => Err(Error::JobFailed {
                file: file.file,
                reason: failure.reason,
                kind: failure.kind,
            }),
            None => Ok(()),
        }
    }
}
