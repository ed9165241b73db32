//! The changes of one table in a write, and their staging in the log.

use std::collections::BTreeSet;

use alluvium_query::ChangedRows;
use alluvium_rows::{KeyEncoder, Piece, split};
use alluvium_types::limits::WRITTEN_KEYS_MAX;
use alluvium_types::{
    Append, DatasetKey, Incarnation, KeySet, Reservation, RowSource, RowWrite, SchemaVersion,
    StageContent, Step, Tombstone, TombstoneSource, Upsert,
};
use arrow::compute::concat_batches;
use arrow::record_batch::RecordBatch;
use bytes::Bytes;

use crate::api::Caller;
use crate::error::Error;
use crate::log::targets::Target;
use crate::tables::conflicts::{keys_of, written_keys};
use crate::tables::ddl::Tables;
use crate::tables::keys::blocks_of;
use crate::tables::upload::Upload;
use crate::tables::write::is_new;

/// What frame and header add to the body of an entry with rows.
const ENVELOPE_BYTES_MAX: u64 = 512;

/// What a write does to the rows of one table.
#[derive(Debug)]
pub(crate) struct TableWrite {
    /// The table as the write leaves it.
    pub(crate) target: Target,
    /// The changes, without the rows that are staged already.
    pub(crate) changes: ChangedRows,
    /// Whether a step of the write gives the table other columns than it was registered with.
    pub(crate) is_altered: bool,
    /// Lets the rows of a new or altered table be sealed before the commit.
    pub(crate) reservation: Option<Reservation>,
    pub(crate) upload: Upload,
    /// The table and the schema that the parts name, once there are any.
    staged_as: Option<(DatasetKey, SchemaVersion)>,
}

impl TableWrite {
    pub(crate) fn new(tables: &Tables, caller: &Caller, target: Target) -> Self {
        // Another attempt may have other rows, so the upload is not that of the sequence number.
        let upload = Upload::new(tables, &Caller::named(&caller.actor));
        Self {
            target,
            changes: ChangedRows::default(),
            is_altered: false,
            reservation: None,
            upload,
            staged_as: None,
        }
    }

    pub(crate) fn dataset(&self) -> DatasetKey {
        self.target.record.dataset
    }

    /// Sends rows to the log, where they stay invisible until the commit.
    pub(crate) async fn stage(
        &mut self,
        tables: &Tables,
        rows: &[RecordBatch],
        is_large: bool,
    ) -> Result<(), Error> {
        let Some(rows) = joined(rows)? else { return Ok(()) };
        tables.await_backlog().await?;
        let (dataset, schema_version) = match (self.staged_as, self.reservation.take()) {
            (Some(known), _) => known,
            (None, Some(table)) if is_large && tables.proposer.can_reserve()? => {
                self.upload.reserve(table, self.target.schema.clone()).await?
            }
            (None, _) if self.is_altered => (
                DatasetKey { incarnation: Incarnation::UNMADE, ..self.dataset() },
                SchemaVersion(1),
            ),
            (None, _) => (self.dataset(), self.target.record.schema_version),
        };
        self.staged_as = Some((dataset, schema_version));
        for piece in tables.split(&rows, None)? {
            self.upload
                .stage(
                    dataset,
                    StageContent::Rows { schema_version, rows: piece.rows },
                    &piece.body,
                )
                .await?;
            if !is_new(dataset) {
                self.upload.seal_if_due(dataset, self.target.record.options.seal_bytes).await?;
            }
        }
        Ok(())
    }

    /// Waits for the files of the staged rows. One that is still planned at the commit would be
    /// discarded and written again.
    pub(super) async fn await_files(&mut self) -> Result<(), Error> {
        let Some((dataset, _)) = self.staged_as else { return Ok(()) };
        self.upload.await_files(dataset, 0).await
    }

    /// Stages the deleted keys, and adds the steps. All rows must be staged.
    pub(super) async fn into_steps(
        self,
        (tables, caller): (&Tables, &Caller),
        steps: &mut Vec<Step>,
        uploads: &mut Vec<Upload>,
    ) -> Result<(), Error> {
        let (dataset, schema_version) = (self.dataset(), self.target.record.schema_version);
        let ChangedRows { hidden, is_all, removed, is_copied, .. } = self.changes;
        steps.extend(
            (is_copied && tables.proposer.can_reserve()?).then_some(Step::CopyOnWrite(dataset)),
        );
        steps.extend(is_all.then_some(Step::Truncate(dataset)));
        steps.extend(
            (!removed.is_empty()).then(|| Step::RemoveFiles(dataset, Vec::from_iter(removed))),
        );
        if !hidden.is_empty() {
            let blocks = blocks_of(hidden.iter().cloned().collect())?;
            let (source, upload) =
                tables.stage_keys(&Caller::named(&caller.actor), dataset, &blocks).await?;
            steps.push(Step::Tombstone(Tombstone { dataset, source, predicate: None }));
            uploads.push(upload);
        }
        let (upload, parts, content_hash) = self.upload.identity();
        let append = Append {
            dataset,
            schema_version,
            source: RowSource::Staged { upload, parts, content_hash },
        };
        steps.extend(self.staged_as.map(|(dataset, version)| {
            match (version.is_provisional(), self.is_altered) {
                (true, _) => Step::Adopt(Append { dataset, ..append }),
                (false, true) => Step::Fill(append),
                (false, false) => Step::Append(append),
            }
        }));
        uploads.push(self.upload);
        Ok(())
    }

    /// Returns the added rows, if they are all in memory and the table loses rows only by key.
    fn small_rows(&self) -> Option<&[RecordBatch]> {
        self.changes
            .rows
            .in_memory()
            .filter(|_| self.staged_as.is_none() && !self.changes.loses_files())
    }

    /// Returns all keys that it changes, if they are few.
    pub(super) fn written(&self) -> Option<KeySet> {
        let rows = self.small_rows().filter(|_| self.changes.hidden.len() <= WRITTEN_KEYS_MAX)?;
        let mut keys = written_keys(self.dataset(), &self.target.schema, rows)?;
        keys.extend(self.changes.hidden.iter());
        Some(keys)
    }

    /// Returns the command that does all of it in one entry, if there is one, with its body.
    pub(super) fn as_inline(&self, tables: &Tables) -> Result<Option<(RowWrite, Bytes)>, Error> {
        let (dataset, schema_version, hidden) =
            (self.dataset(), self.target.record.schema_version, &self.changes.hidden);
        let Some(rows) = self.small_rows() else { return Ok(None) };
        let Some(rows) = joined(rows)? else {
            let blocks = blocks_of(hidden.iter().cloned().collect())?;
            let [block] = blocks.as_slice() else { return Ok(None) };
            let (source, predicate) = (TombstoneSource::Inline, self.changes.predicate.clone());
            return Ok(Some((
                RowWrite::Tombstone(Tombstone { dataset, source, predicate }),
                block.as_bytes().clone(),
            )));
        };
        // An upsert hides the keys of its rows, and no others.
        let is_upsert = hidden.len() == rows.num_rows()
            && BTreeSet::from_iter(keys_of(&self.target.schema, std::slice::from_ref(&rows))?)
                == **hidden;
        if !is_upsert && !hidden.is_empty() {
            return Ok(None);
        }
        let encoder = is_upsert.then(|| KeyEncoder::new(&self.target.schema)).transpose()?;
        let Ok([piece]) = <[Piece; 1]>::try_from(tables.split(&rows, encoder.as_ref())?) else {
            return Ok(None);
        };
        let source = RowSource::Inline { rows: piece.rows, rows_bytes: piece.rows_bytes };
        let command = match is_upsert {
            true => RowWrite::Upsert(Upsert { dataset, schema_version, source }),
            false => RowWrite::Append(Append { dataset, schema_version, source }),
        };
        Ok(Some((command, piece.body)))
    }
}

/// Returns rows as one batch, if there are any.
pub(crate) fn joined(batches: &[RecordBatch]) -> Result<Option<RecordBatch>, Error> {
    let Some(first) = batches.iter().find(|batch| 0 < batch.num_rows()) else { return Ok(None) };
    Ok(Some(concat_batches(&first.schema(), batches).map_err(alluvium_rows::Error::from)?))
}

impl Tables {
    /// Waits while sealing is behind.
    pub(crate) async fn await_backlog(&self) -> Result<(), Error> {
        self.proposer.backpressure().await_backlog(|| self.inventory.jobs.has_failures()).await
    }

    /// Encodes rows into bodies that also fit a log of small segments.
    pub(crate) fn split(
        &self,
        batch: &RecordBatch,
        keys: Option<&KeyEncoder>,
    ) -> Result<Vec<Piece>, alluvium_rows::Error> {
        let (pieces, rows) = (split(batch, keys)?, batch.num_rows());
        let limit = self.proposer.entry_bytes_max().saturating_sub(ENVELOPE_BYTES_MAX);
        if rows == 1 || pieces.iter().all(|piece| piece.body.len() as u64 <= limit) {
            return Ok(pieces);
        }
        let mut halves = self.split(&batch.slice(0, rows / 2), keys)?;
        halves.extend(self.split(&batch.slice(rows / 2, rows - rows / 2), keys)?);
        Ok(halves)
    }
}
