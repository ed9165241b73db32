//! The commit of a transaction: one log entry.
//!
//! Rows and keys that do not fit the entry are staged before it, and stay invisible until it names
//! them.

use std::sync::Arc;

use alluvium_query::{ChangedRows, Pending};
use alluvium_rows::{KeyEncoder, slice_bytes, split};
use alluvium_state_machine::Preview;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_types::limits::WRITTEN_KEYS_MAX;
use alluvium_types::{
    Append, DatasetKey, KeyBlock, KeySet, LogIndex, RowSource, RowWrite, Schema, Step, Tombstone,
    TombstoneSource, Transaction as Steps, Upsert,
};
use arrow::record_batch::RecordBatch;
use bytes::Bytes;
use futures::future::BoxFuture;

use super::alone::{self, Overflow};
use super::define::dropped_table;
use super::{Transaction, is_changed, is_new};
use crate::api::Caller;
use crate::error::Error;
use crate::log::targets::Target;
use crate::sql::clones::{fill_of, stage_for_fill};
use crate::sql::session::Temporary;
use crate::tables::conflicts::written_keys;
use crate::tables::keys;
use crate::tables::upload::Upload;

/// Bytes of a predicate that the log keeps beside its keys: with a longer one, the entry's header could be too large.
const PREDICATE_BYTES_MAX: usize = 64 * 1024;

impl Transaction {
    /// Commits the transaction and returns its commit index, or its read index if it wrote nothing.
    ///
    /// # Errors
    /// [`Rejection::ExpectedIndex`](alluvium_types::Rejection::ExpectedIndex) on a conflict with a
    /// concurrent write: nothing changed, and the whole transaction can be retried. After an
    /// ambiguous error, either all or none of it took effect.
    pub async fn commit(mut self) -> Result<LogIndex, Error> {
        // A statement on its own runs again after a conflict.
        let is_alone = self.alone.is_some();
        let index = match self.propose().await.map_err(|it| self.name_conflict(it)) {
            Err(error) if !is_alone => return Err(Box::pin(self.explain_conflict(error)).await),
            proposed => proposed?,
        };
        self.keep_temporary().map_err(Error::after_an_entry)?;
        Ok(index)
    }

    fn propose(&mut self) -> BoxFuture<'_, Result<LogIndex, Error>> {
        Box::pin(async move {
            self.check_appended().await?;
            self.depend_on_changes()?;
            let Overflow { upload: mut overflow, count, .. } =
                self.alone.take().unwrap_or_default();
            let is_written = |(dataset, changed): &(DatasetKey, &ChangedRows)| {
                let is_staged = overflow.as_ref().is_some_and(|(table, _)| table == dataset);
                let has_lost_files = !self.pending.removed_files(*dataset).is_empty();
                (is_changed(changed) || is_staged || has_lost_files) && !self.is_temporary(*dataset)
            };
            let changes = self.pending.changes().filter(is_written);
            let changes: Vec<(DatasetKey, ChangedRows)> =
                changes.map(|(dataset, changed)| (dataset, changed.clone())).collect();
            if changes.is_empty() && !self.changes_catalog() {
                return Ok(self.at);
            }
            // Before anything is staged in vain.
            self.validate().await?;
            let is_small = overflow.is_none() && !self.changes_catalog();
            let written =
                changes.iter().filter_map(|(dataset, changed)| self.written(*dataset, changed));
            let written = written.filter(|_| is_small).collect();
            if let ([(dataset, changed)], true, None) = (changes.as_slice(), is_small, count)
                && let Some((write, body)) = self.as_single_command(*dataset, changed)?
            {
                return self.propose_validated((write, &body), &mut [], written).await;
            }
            let (mut steps, mut uploads) = (self.catalog_steps(), Vec::new());
            for (dataset, changed) in changes {
                let begun =
                    overflow.take_if(|(table, _)| *table == dataset).map(|(_, upload)| upload);
                self.row_steps((dataset, &changed, begun), (&mut steps, &mut uploads)).await?;
            }
            steps.extend(count.map(Step::Report));
            self.propose_steps((steps, uploads), written).await
        })
    }

    /// Gives the session its temporary tables as the transaction has left them.
    fn keep_temporary(&self) -> Result<(), Error> {
        let Some(session) = &self.executor.session else { return Ok(()) };
        let (mut kept, mut pending) = (Temporary::default(), Pending::default());
        let mut preview = Preview::new(self.at);
        for step in self.steps.iter().filter(|it| it.is_temporary).map(|it| &it.step) {
            // A view is rejected when another session has dropped its table.
            if preview.apply(self.executor.proposer.names(), step)?.is_none() {
                kept.steps.push(step.clone());
            }
        }
        preview.move_to(LogIndex(0));
        pending.catalog = Arc::new(preview);
        for (dataset, changed) in self.pending.changes().filter(|it| self.is_temporary(it.0)) {
            kept.bytes += changed.rows.iter().map(slice_bytes).sum::<u64>();
            changed.rows.iter().for_each(|rows| pending.add(dataset, rows.clone()));
        }
        session.set_temporary(Temporary { pending: Arc::new(pending), ..kept });
        Ok(())
    }

    /// Proposes the entry of several steps, whose rows and keys are in the uploads.
    pub(super) async fn propose_steps(
        &mut self,
        (steps, mut uploads): (Vec<Step>, Vec<Upload>),
        written: Vec<KeySet>,
    ) -> Result<LogIndex, Error> {
        let dropped = Vec::from_iter(steps.iter().filter_map(dropped_table));
        let write = RowWrite::Transaction(Steps { steps });
        let index = self.propose_validated((write, &[]), &mut uploads, written).await?;
        self.executor.tables.prune_purged(&self.caller, &dropped).await?;
        Ok(index)
    }

    /// Returns all keys that the transaction changes in an existing table, if they are few.
    fn written(&self, dataset: DatasetKey, changed: &ChangedRows) -> Option<KeySet> {
        if is_new(dataset) || changed.is_all || WRITTEN_KEYS_MAX < changed.hidden.len() {
            return None;
        }
        let mut keys = written_keys(dataset, &self.table(dataset).ok()?.schema, &changed.rows)?;
        keys.extend(changed.hidden.iter());
        Some(keys)
    }

    fn changes_catalog(&self) -> bool {
        self.steps.iter().any(|step| !step.is_temporary)
    }

    /// Returns the one command that does the same, when a transaction changed rows of one dataset only, and few.
    fn as_single_command(
        &self,
        dataset: DatasetKey,
        changed: &ChangedRows,
    ) -> Result<Option<(RowWrite, Bytes)>, Error> {
        let loses_files = changed.is_all || !self.pending.removed_files(dataset).is_empty();
        if loses_files || self.guarded_tables()?.iter().any(|other| *other != dataset) {
            return Ok(None);
        }
        let Target { schema, record: DatasetRecord { schema_version, .. } } =
            self.table(dataset)?;
        let Some(rows) = joined(&changed.rows)? else {
            let blocks = keys::blocks_of(changed.hidden.iter().cloned().collect())?;
            let [block] = blocks.as_slice() else { return Ok(None) };
            let source = TombstoneSource::Inline;
            let is_kept = |text: &String| text.len() <= PREDICATE_BYTES_MAX;
            let predicate = changed.predicate.clone().filter(is_kept);
            let command = RowWrite::Tombstone(Tombstone { dataset, source, predicate });
            return Ok(Some((command, block.as_bytes().clone())));
        };
        let encoder = match changed.hidden.is_empty() {
            true => None,
            // An upsert hides the keys of its rows, and no others.
            false => match hides_its_own(&schema, &rows, changed)? {
                Some(encoder) => Some(encoder),
                None => return Ok(None),
            },
        };
        let mut pieces = split(&rows, encoder.as_ref())?;
        let (Some(piece), true) = (pieces.pop(), pieces.is_empty()) else { return Ok(None) };
        let source = RowSource::Inline { rows: piece.rows, rows_bytes: piece.rows_bytes };
        let command = match encoder {
            Some(_) => RowWrite::Upsert(Upsert { dataset, schema_version, source }),
            None => RowWrite::Append(Append { dataset, schema_version, source }),
        };
        Ok(Some((command, piece.body)))
    }

    /// Returns the DDL.
    pub(super) fn catalog_steps(&self) -> Vec<Step> {
        let stored = self.steps.iter().filter(|step| !step.is_temporary);
        stored.map(|it| it.step.clone()).collect()
    }

    /// Stages the changes of a table's rows, after those in `begun`, and adds their steps.
    async fn row_steps(
        &self,
        (dataset, changed, begun): (DatasetKey, &ChangedRows, Option<Upload>),
        (steps, uploads): (&mut Vec<Step>, &mut Vec<Upload>),
    ) -> Result<(), Error> {
        let (tables, caller) = (&self.executor.tables, self.staging_caller());
        let (target, files) = (self.table(dataset)?, self.pending.removed_files(dataset));
        steps.extend(changed.is_all.then_some(Step::Truncate(dataset)));
        steps.extend((!files.is_empty()).then_some(Step::RemoveFiles(dataset, files)));
        if !changed.hidden.is_empty() {
            let blocks = keys::blocks_of(changed.hidden.iter().cloned().collect())?;
            let (source, staged) = tables.stage_keys(&caller, dataset, &blocks).await?;
            uploads.push(staged);
            steps.push(Step::Tombstone(Tombstone { dataset, source, predicate: None }));
        }
        let schema_version = target.record.schema_version;
        let mut upload = begun.unwrap_or_else(|| Upload::new(tables, &caller));
        if self.is_evolved(dataset) {
            stage_for_fill(&mut upload, dataset, &changed.rows).await?;
            steps.extend(fill_of(&upload, dataset, schema_version));
        } else {
            alone::stage(&mut upload, &target, &changed.rows).await?;
            // A file that is still planned at the commit would be discarded and written again.
            upload.await_files(dataset, 0).await?;
            let (upload, parts, content_hash) = upload.identity();
            let source = RowSource::Staged { upload, parts, content_hash };
            steps.extend((0 < parts).then_some(Step::Append(Append {
                dataset,
                schema_version,
                source,
            })));
        }
        uploads.push(upload);
        Ok(())
    }

    /// Returns the caller of parts that take no effect themselves.
    pub(super) fn staging_caller(&self) -> Caller {
        Caller::named(&self.caller.actor)
    }
}

pub(super) fn joined(batches: &[RecordBatch]) -> Result<Option<RecordBatch>, Error> {
    let Some(first) = batches.first() else { return Ok(None) };
    let joined = arrow::compute::concat_batches(&first.schema(), batches);
    Ok(Some(joined.map_err(alluvium_rows::Error::from)?))
}

/// Returns the encoder of keys when the hidden keys are exactly those of the rows, each once.
fn hides_its_own(
    schema: &Schema,
    rows: &RecordBatch,
    changed: &ChangedRows,
) -> Result<Option<KeyEncoder>, Error> {
    let encoder = KeyEncoder::new(schema)?;
    let own: KeyBlock = encoder.key_block(rows)?;
    let is_same = own.len() as usize == rows.num_rows()
        && changed.hidden.len() == rows.num_rows()
        && own.iter().all(|key| changed.hidden.contains(key));
    Ok(is_same.then_some(encoder))
}
