//! The commit of a transaction: one log entry.
//!
//! Rows and keys that do not fit the entry are staged before it, and stay invisible until it names
//! them.

use alluvium_query::ChangedRows;
use alluvium_rows::{KeyEncoder, split};
use alluvium_state_machine::catalog;
use alluvium_types::limits::{TRANSACTION_STEPS_MAX, WRITTEN_KEYS_MAX};
use alluvium_types::{
    Append, DatasetKey, Drop, Incarnation, KeyBlock, KeySet, LogIndex, RegisterWith, RowSource,
    RowWrite, Schema, SchemaVersion, Step, Tombstone, TombstoneSource, Transaction as Steps,
    Upsert,
};
use arrow::record_batch::RecordBatch;
use bytes::Bytes;

use super::{Transaction, is_changed};
use crate::api::Caller;
use crate::error::Error;
use crate::tables::conflicts::{Unchanged, written_keys};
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
    pub async fn commit(self) -> Result<LogIndex, Error> {
        self.propose().await.map_err(|error| self.name_conflict(error))
    }

    async fn propose(&self) -> Result<LogIndex, Error> {
        let changes = self.pending.changes().filter(|(_, changed)| is_changed(changed));
        let changes: Vec<(DatasetKey, ChangedRows)> =
            changes.map(|(dataset, changed)| (dataset, changed.clone())).collect();
        if changes.is_empty() && !self.changes_catalog() {
            return Ok(self.at);
        }
        let (tables, unchanged) = (&self.executor.tables, self.key_conditions()?);
        let written =
            changes.iter().filter_map(|(dataset, changed)| self.written(*dataset, changed));
        let written = written.collect();
        if let [(dataset, changed)] = changes.as_slice()
            && let Some((caller, write, body)) = self.as_single_command(*dataset, changed)?
        {
            let command = tables.command_of(write, unchanged, written)?;
            return Ok(self.executor.proposer.propose(&caller, command, &body).await?.index);
        }
        let mut uploads = Vec::new();
        let steps = self.steps(changes, &mut uploads).await?;
        self.propose_steps((steps, uploads), (unchanged, written)).await
    }

    /// Proposes the entry of several steps, whose rows and keys are in the uploads.
    pub(super) async fn propose_steps(
        &self,
        (steps, mut uploads): (Vec<Step>, Vec<Upload>),
        (unchanged, written): (Unchanged, Vec<KeySet>),
    ) -> Result<LogIndex, Error> {
        let (value, limit) = (steps.len() as u64, TRANSACTION_STEPS_MAX as u64);
        if limit < value {
            return Err(Error::TooLarge { what: "transaction (in steps)", value, limit });
        }
        let tables = &self.executor.tables;
        let command =
            tables.command_of(RowWrite::Transaction(Steps { steps }), unchanged, written)?;
        let proposal = self.executor.proposer.propose(&self.caller, command, &[]);
        let index = Upload::commit(&mut uploads, proposal).await?.index;
        tables.prune_purged(&self.caller, &Vec::from_iter(self.ended.keys().copied())).await?;
        Ok(index)
    }

    /// Returns all keys that the transaction changes in an existing table, if they are few.
    fn written(&self, dataset: DatasetKey, changed: &ChangedRows) -> Option<KeySet> {
        if dataset.incarnation == Incarnation::UNMADE || WRITTEN_KEYS_MAX < changed.hidden.len() {
            return None;
        }
        let mut keys = written_keys(dataset, &self.schema_of(dataset).ok()?.0, &changed.rows)?;
        keys.extend(changed.hidden.iter());
        Some(keys)
    }

    fn changes_catalog(&self) -> bool {
        !(self.made.is_empty() && self.ended.is_empty() && self.indexes.is_empty())
    }

    /// Returns the one command that does the same, when a transaction changed rows of one dataset only, and few.
    fn as_single_command(
        &self,
        dataset: DatasetKey,
        changed: &ChangedRows,
    ) -> Result<Option<(Caller, RowWrite, Bytes)>, Error> {
        let is_alone =
            !self.changes_catalog() && self.unchanged.keys().all(|other| *other == dataset);
        if !is_alone {
            return Ok(None);
        }
        let (schema, schema_version) = self.schema_of(dataset)?;
        let mut caller = self.caller.clone();
        caller.expected_index = self.unchanged.get(&dataset).copied();
        let Some(rows) = joined(&changed.rows)? else {
            let blocks = keys::blocks_of(changed.hidden.iter().cloned().collect())?;
            let [block] = blocks.as_slice() else { return Ok(None) };
            let source = TombstoneSource::Inline;
            let is_kept = |text: &String| text.len() <= PREDICATE_BYTES_MAX;
            let predicate = changed.predicate.clone().filter(is_kept);
            let command = RowWrite::Tombstone(Tombstone { dataset, source, predicate });
            return Ok(Some((caller, command, block.as_bytes().clone())));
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
        Ok(Some((caller, command, piece.body)))
    }

    pub(super) async fn steps(
        &self,
        changes: Vec<(DatasetKey, ChangedRows)>,
        uploads: &mut Vec<Upload>,
    ) -> Result<Vec<Step>, Error> {
        let mut drops = Vec::new();
        for (&dataset, &purges) in &self.ended {
            let trash = if purges { None } else { self.executor.tables.trash_of(dataset).await? };
            drops.push(trash.map_or(Step::Drop(Drop { dataset }), Step::Catalog));
        }
        let unchanged = self.unchanged.iter();
        let unchanged = unchanged
            .map(|(dataset, at)| Step::Unchanged { dataset: *dataset, changed_at: *at })
            .chain(drops)
            .chain(self.made.values().cloned().map(creation_of))
            .chain(
                self.indexes.iter().map(|(table, index)| Step::CreateIndex(*table, index.clone())),
            );
        let mut steps: Vec<Step> = unchanged.collect();
        for (dataset, changed) in changes {
            if !changed.hidden.is_empty() {
                let blocks = keys::blocks_of(changed.hidden.iter().cloned().collect())?;
                let (source, staged) = self
                    .executor
                    .tables
                    .stage_keys(&self.staging_caller(), dataset, &blocks)
                    .await?;
                uploads.push(staged);
                steps.push(Step::Tombstone(Tombstone { dataset, source, predicate: None }));
            }
            if let Some(rows) = joined(&changed.rows)? {
                let (_, schema_version) = self.schema_of(dataset)?;
                let (tables, caller) = (&self.executor.tables, self.staging_caller());
                let (source, staged) =
                    tables.stage_rows(&caller, dataset, schema_version, &rows).await?;
                uploads.push(staged);
                steps.push(Step::Append(Append { dataset, schema_version, source }));
            }
        }
        Ok(steps)
    }

    /// Returns the caller of parts that take no effect themselves.
    pub(super) fn staging_caller(&self) -> Caller {
        Caller::named(&self.caller.actor)
    }

    fn schema_of(&self, dataset: DatasetKey) -> Result<(Schema, SchemaVersion), Error> {
        if dataset.incarnation == Incarnation::UNMADE {
            let made = |name: &String| self.pending.made(name);
            let found =
                self.made.keys().filter_map(made).find(|(record, _)| record.dataset == dataset);
            let (record, schema) = found.expect("rows of a new dataset are of one made here");
            return Ok((schema.clone(), record.schema_version));
        }
        let view = self.executor.cx.view();
        let record = catalog::dataset(view, dataset, self.at)?;
        // A concurrent `DROP TABLE` prunes the table's past.
        let dropped =
            || Error::DatasetNotFound { name: self.executor.cx.name_of(dataset), similar: None };
        let version = record.ok_or_else(dropped)?.schema_version;
        Ok((catalog::schema(view, dataset, version, self.at)?, version))
    }
}

/// Returns the step that creates a table, in the oldest format that can.
fn creation_of(table: RegisterWith) -> Step {
    match table.settings.is_empty() {
        true => Step::Create(table.register),
        false => Step::CreateWith(table),
    }
}

fn joined(batches: &[RecordBatch]) -> Result<Option<RecordBatch>, Error> {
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
