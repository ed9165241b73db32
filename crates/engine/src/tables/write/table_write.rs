//! The changes of one table in a write, and their staging in the log.

use std::collections::BTreeSet;
use std::sync::Arc;

use alluvium_query::{ChangedRows, Pending, Spool, threshold};
use alluvium_raft::Leadership;
use alluvium_rows::{KeyEncoder, Piece, slice_bytes, split};
use alluvium_state_machine::Preview;
use alluvium_types::limits::{BODY_BYTES_MAX, KEYS_PER_BLOCK_MAX, WRITTEN_KEYS_MAX};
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
use crate::tables::keys::{blocks_of, sort_unique};
use crate::tables::upload::Upload;
use crate::tables::write::constraints::{Lookup, Rules};
use crate::tables::write::is_new;
use crate::tables::write::key_list::KeyList;
use crate::tables::write::read_set::ReadSet;
use crate::tables::write::row_check::Checked;

mod events;

/// What frame and header add to the body of an entry with rows.
const ENVELOPE_BYTES_MAX: u64 = 512;
/// Arrow bytes above which rows are not even tried in one entry.
const INLINE_BYTES_MAX: u64 = 2 * BODY_BYTES_MAX as u64;

/// What a write does to the rows of one table.
#[derive(Debug)]
pub(crate) struct TableWrite {
    /// The table as the write leaves it.
    pub(crate) target: Target,
    /// The changes, without the rows that are staged already.
    pub(super) changes: ChangedRows,
    /// Whether a step of the write gives the table other columns than it was registered with.
    pub(crate) is_altered: bool,
    /// Lets the rows of a new or altered table be sealed before the commit.
    pub(crate) reservation: Option<Reservation>,
    /// Whether its rows replace those with the same keys. They are then all in memory.
    pub(crate) is_upsert: bool,
    /// Enforced keys that no snapshot was checked for. The commit looks them up.
    pub(crate) new_keys: Option<KeyList>,
    /// The definitions that the write changes, with which its constraints are read.
    pub(crate) catalog: Arc<Preview>,
    /// Set by [`Self::rules`].
    pub(super) rules: Option<Rules>,
    /// Whether all rows in `changes` have been admitted.
    is_admitted: bool,
    /// Set while the target is only what a leader has applied, without a read index.
    pub(crate) leadership: Option<Leadership>,
    pub(crate) upload: Upload,
    /// The deleted keys, once they are staged.
    pub(super) key_upload: Option<Upload>,
    pub(crate) staged_rows: usize,
    pub(crate) events: events::Events,
    /// The table and the schema that the parts name, once there are any.
    staged_as: Option<(DatasetKey, SchemaVersion)>,
}

impl TableWrite {
    pub(crate) fn new(tables: &Tables, caller: &Caller, target: Target) -> Self {
        // Another attempt may have other rows, so the upload is not that of the sequence number.
        Self::repeatable(tables, &Caller::named(&caller.actor), target)
    }

    /// For only rows or only keys, which a retry of the sequence number sends again. The log then
    /// stores them once, and compares them.
    pub(crate) fn repeatable(tables: &Tables, caller: &Caller, target: Target) -> Self {
        Self {
            target,
            changes: ChangedRows::default(),
            is_altered: false,
            reservation: None,
            is_upsert: false,
            new_keys: None,
            catalog: Arc::default(),
            rules: None,
            is_admitted: false,
            leadership: None,
            upload: Upload::new(tables, caller),
            key_upload: None,
            staged_rows: 0,
            events: events::Events::default(),
            staged_as: None,
        }
    }

    pub(crate) fn dataset(&self) -> DatasetKey {
        self.target.record.dataset
    }

    pub(crate) fn changes(&self) -> &ChangedRows {
        &self.changes
    }

    /// Adds rows, in memory.
    pub(crate) fn push(&mut self, rows: Checked<RecordBatch>) {
        self.changes.rows.push(rows.into_inner());
        self.is_admitted = false;
    }

    /// Adds rows, and spills them if they are many.
    pub(crate) async fn add(&mut self, tables: &Tables, rows: Checked<Spool>) -> Result<(), Error> {
        self.changes.rows.append(rows.into_inner());
        self.is_admitted = false;
        tables.spill(&mut self.changes.rows).await
    }

    /// Sets the keys whose rows it deletes, and the predicate that has found them all, if one has.
    pub(crate) fn hide(&mut self, keys: BTreeSet<Vec<u8>>, predicate: Option<String>) {
        (self.changes.hidden, self.changes.predicate) = (Arc::new(keys), predicate);
    }

    /// Deletes all committed rows. With `is_copied`, it adds the unchanged ones again.
    pub(crate) fn truncate(&mut self, is_copied: bool) {
        self.changes.is_all = true;
        self.changes.is_copied |= is_copied;
    }

    /// Takes the table's changes from a transaction, which has checked each row that it added.
    pub(crate) fn take_changes(&mut self, transaction: &Pending) {
        self.changes = transaction.of(self.dataset()).cloned().unwrap_or_default();
    }

    pub(crate) fn rules(&mut self, tables: &Tables) -> Result<&mut Rules, Error> {
        if self.rules.is_none() {
            self.rules = Some(Rules::of(tables.cx.view(), &self.catalog, &self.target)?);
        }
        Ok(self.rules.as_mut().expect("they were just read"))
    }

    /// Returns whether it adds rows to a table with a unique constraint.
    pub(super) fn has_unique_values(&mut self, tables: &Tables) -> Result<bool, Error> {
        Ok((0 < self.staged_rows || !self.changes.rows.is_empty())
            && self.rules(tables)?.has_unique())
    }

    /// Checks rows on their way to the log.
    async fn admit(&mut self, tables: &Tables, rows: &[RecordBatch]) -> Result<(), Error> {
        if rows.is_empty() || self.is_admitted || self.rules(tables)?.is_empty() {
            return Ok(());
        }
        let rules = self.rules.as_mut().expect("they were just read");
        if self.is_upsert && rules.has_unique() {
            Arc::make_mut(&mut rules.replaced).extend(keys_of(&self.target.schema, rows)?);
        }
        Box::pin(tables.admit(rules, &self.target, rows)).await
    }

    /// Admits its rows, unless that is done. They must be in memory.
    pub(super) async fn admit_all(&mut self, tables: &Tables) -> Result<(), Error> {
        let rows = self.changes.rows.in_memory().expect("they are few").to_vec();
        self.admit(tables, &rows).await?;
        self.is_admitted = true;
        Ok(())
    }

    /// Returns the same changes for a combined write. They must be few, and admitted.
    pub(super) fn admitted_copy(&self, tables: &Tables, caller: &Caller) -> Self {
        Self {
            changes: self.changes.clone(),
            is_upsert: self.is_upsert,
            rules: self.rules.clone(),
            is_admitted: true,
            leadership: self.leadership,
            ..Self::new(tables, caller, self.target.clone())
        }
    }

    /// Returns whether its table has a unique constraint, once rows have been admitted.
    pub(super) fn has_unique(&self) -> bool {
        self.rules.as_ref().is_some_and(Rules::has_unique)
    }

    /// Refuses a unique value that it repeats or that stays in the table, and makes the commit
    /// depend on the others. All rows must have been admitted.
    pub(super) async fn check_unique(
        &self,
        tables: &Tables,
        reads: &mut ReadSet,
    ) -> Result<(), Error> {
        let Some(rules) = self.rules.as_ref().filter(|it| it.has_unique()) else { return Ok(()) };
        let (dataset, mut seen) = (self.dataset(), Pending::default());
        seen.catalog = Arc::clone(&self.catalog);
        let hidden = Arc::clone(if self.changes.hidden.is_empty() {
            &rules.replaced
        } else {
            &self.changes.hidden
        });
        *seen.of_mut(dataset) =
            ChangedRows { hidden, rows: Default::default(), ..self.changes.clone() };
        let seen = Arc::new(seen);
        let seen = (!self.changes.is_all && !is_new(dataset)).then_some((reads.at, &seen));
        Box::pin(tables.check_unique(rules, &self.target, seen, Lookup::Others)).await?;
        for values in rules.values().filter(|_| seen.is_some()) {
            reads.add_keys(tables, dataset, values).await?;
        }
        Ok(())
    }

    /// Sends rows to the upload, where they stay invisible until the commit.
    pub(crate) async fn stage(
        &mut self,
        tables: &Tables,
        rows: Checked<Vec<RecordBatch>>,
        is_large: bool,
    ) -> Result<(), Error> {
        let Some(rows) = rows.joined()?.map(Checked::into_inner) else { return Ok(()) };
        self.confirm(tables).await?;
        self.admit(tables, std::slice::from_ref(&rows)).await?;
        let is_large = !self.note_events(tables, &rows)? && is_large;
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
        let pieces = match self.key_encoder()? {
            // The keys ascend from part to part, so the state machine can tell that none repeats.
            Some(encoder) => tables.split(&sort_unique(&encoder, &rows)?, Some(&encoder))?,
            None => tables.split(&rows, None).map_err(|error| error.moved_by(self.staged_rows))?,
        };
        self.staged_rows += rows.num_rows();
        for Piece { rows, rows_bytes, body, .. } in pieces {
            let content = match self.is_upsert {
                true => StageContent::KeyedRows { schema_version, rows, rows_bytes },
                false => StageContent::Rows { schema_version, rows },
            };
            self.upload.stage(dataset, content, &body).await?;
            self.seal(threshold(self.target.record.options.seal_bytes)).await?;
        }
        Ok(())
    }

    pub(super) fn is_checked_and_small(&self) -> bool {
        self.is_admitted && self.small_rows().is_some()
    }

    /// Stages all of a write that [is small](Self::is_checked_and_small), in as few parts as it can.
    pub(super) async fn stage_small(&mut self, tables: &Tables) -> Result<(), Error> {
        self.confirm(tables).await?;
        let rows = std::mem::take(&mut self.changes.rows);
        let rows = rows.in_memory().expect("they are few").to_vec();
        if !rows.is_empty() && tables.proposer.can_reserve()? && self.hides_only(&rows)? {
            self.is_upsert = true;
            self.take_hidden();
        }
        self.stage(tables, Checked::stored(rows), false).await?;
        self.await_files().await?;
        self.stage_keys(tables).await?;
        self.stage_runs(tables).await
    }

    /// Returns whether it deletes the keys of some rows and no others, as an upsert does.
    fn hides_only(&self, rows: &[RecordBatch]) -> Result<bool, Error> {
        let hidden = &self.changes.hidden;
        Ok(!hidden.is_empty()
            && hidden.len() == rows.iter().map(RecordBatch::num_rows).sum::<usize>()
            && BTreeSet::from_iter(keys_of(&self.target.schema, rows)?) == **hidden)
    }

    /// Takes the deleted keys. A later check of unique values still ignores their rows.
    fn take_hidden(&mut self) -> Arc<BTreeSet<Vec<u8>>> {
        let hidden = std::mem::take(&mut self.changes.hidden);
        if let Some(rules) = self.rules.as_mut().filter(|it| it.has_unique() && !hidden.is_empty())
        {
            rules.replaced = Arc::clone(&hidden);
        }
        hidden
    }

    fn key_encoder(&self) -> Result<Option<KeyEncoder>, Error> {
        Ok(self.is_upsert.then(|| KeyEncoder::new(&self.target.schema)).transpose()?)
    }

    async fn seal(&mut self, file_bytes: u64) -> Result<(), Error> {
        match self.staged_as.filter(|(dataset, _)| !is_new(*dataset) && !self.is_upsert) {
            Some((dataset, _)) => self.upload.seal_if_due(dataset, file_bytes).await,
            None => Ok(()),
        }
    }

    /// Keeps the staged rows from expiring, and from holding the log, while another table gets many.
    pub(crate) async fn stand_by(&mut self) -> Result<(), Error> {
        self.seal(0).await?;
        self.upload.keep_alive().await
    }

    /// Waits for the files of the staged rows. One that is still planned at the commit would be
    /// discarded and written again.
    pub(super) async fn await_files(&mut self) -> Result<(), Error> {
        let Some((dataset, _)) = self.staged_as else { return Ok(()) };
        self.upload.finish(dataset).await
    }

    /// Stages the deleted keys, if there are any left.
    pub(super) async fn stage_keys(&mut self, tables: &Tables) -> Result<(), Error> {
        let keys = Arc::unwrap_or_clone(self.take_hidden());
        let (dataset, blocks) = (self.dataset(), blocks_of(Vec::from_iter(keys))?);
        if blocks.is_empty() {
            return Ok(());
        }
        let upload = self.key_upload.insert(Upload::new(tables, &self.upload.owner));
        upload.is_replay = tables.proposer.is_retry(&upload.owner).await?;
        for block in blocks {
            upload.stage(dataset, StageContent::Keys, block.as_bytes()).await?;
        }
        Ok(())
    }

    /// Adds its steps. All rows and keys must be staged.
    pub(super) fn add_steps(&self, tables: &Tables, steps: &mut Vec<Step>) -> Result<(), Error> {
        let (dataset, schema_version) = (self.dataset(), self.target.record.schema_version);
        let ChangedRows { is_all, removed, is_copied, .. } = &self.changes;
        steps.extend(self.stream_change(tables)?.map(|change| Step::Stream(dataset, change)));
        steps.extend(
            (*is_copied && tables.proposer.can_reserve()?).then_some(Step::CopyOnWrite(dataset)),
        );
        steps.extend(is_all.then_some(Step::Truncate(dataset)));
        steps.extend(
            (!removed.is_empty())
                .then(|| Step::RemoveFiles(dataset, removed.iter().copied().collect())),
        );
        if let Some((upload, parts, content_hash)) = self.key_upload.as_ref().map(Upload::identity)
        {
            let source = TombstoneSource::Staged { upload, parts, content_hash };
            steps.push(Step::Tombstone(Tombstone { dataset, source, predicate: None }));
        }
        let (upload, parts, content_hash) = self.upload.identity();
        let source = RowSource::Staged { upload, parts, content_hash };
        let append = Append { dataset, schema_version, source };
        steps.extend(self.staged_as.map(|(dataset, version)| {
            match (version.is_provisional(), self.is_altered) {
                (true, _) => Step::Adopt(Append { dataset, ..append }),
                (false, true) => Step::Fill(append),
                (false, false) if self.is_upsert => {
                    Step::Upsert(Upsert { dataset, schema_version, source })
                }
                (false, false) => Step::Append(append),
            }
        }));
        Ok(())
    }

    /// Returns the added rows, if they are all in memory and the table loses rows only by key.
    pub(super) fn small_rows(&self) -> Option<&[RecordBatch]> {
        self.changes.rows.in_memory().filter(|_| {
            self.staged_as.is_none()
                && self.key_upload.is_none()
                && !self.changes.loses_files()
                && !self.events.is_expiry
        })
    }

    /// Returns all keys, unique values and streams that it changes, if they are few.
    pub(super) fn written(&self, tables: &Tables) -> Option<KeySet> {
        let rows = self.small_rows().filter(|_| self.changes.hidden.len() <= WRITTEN_KEYS_MAX)?;
        let (dataset, unique) = (self.dataset(), self.rules.as_ref().filter(|it| it.has_unique()));
        let is_only_unique = unique.is_some()
            && self.target.schema.key_columns.is_empty()
            && self.changes.rows.len() <= WRITTEN_KEYS_MAX;
        let mut keys = match is_only_unique {
            true => KeySet { dataset, hashes: Vec::new() },
            false => written_keys(dataset, &self.target.schema, rows)?,
        };
        keys.extend(self.changes.hidden.iter());
        keys.extend(unique.map_or(Ok(Vec::new()), |rules| rules.values_in(rows)).ok()?);
        if let Some(table) = self.streams(tables).ok()? {
            keys.extend(table.runs(rows).ok()?.keys());
        }
        Some(keys)
    }

    /// Returns the command that does all of it in one entry, if there is one, with its body.
    pub(crate) fn as_inline(&self, tables: &Tables) -> Result<Option<(RowWrite, Bytes)>, Error> {
        let (dataset, schema_version, hidden) =
            (self.dataset(), self.target.record.schema_version, &self.changes.hidden);
        let may_fit = |rows: &&[RecordBatch]| {
            hidden.len() <= KEYS_PER_BLOCK_MAX as usize
                && rows.iter().map(slice_bytes).sum::<u64>() <= INLINE_BYTES_MAX
        };
        let Some(rows) = self.small_rows().filter(may_fit) else { return Ok(None) };
        let Some(rows) = joined(rows)? else {
            let blocks = blocks_of(hidden.iter().cloned().collect())?;
            let [block] = blocks.as_slice() else { return Ok(None) };
            let (source, predicate) = (TombstoneSource::Inline, self.changes.predicate.clone());
            return Ok(Some((
                RowWrite::Tombstone(Tombstone { dataset, source, predicate }),
                block.as_bytes().clone(),
            )));
        };
        let is_upsert = self.is_upsert || self.hides_only(std::slice::from_ref(&rows))?;
        if !is_upsert && !hidden.is_empty() {
            return Ok(None);
        }
        let encoder = is_upsert.then(|| KeyEncoder::new(&self.target.schema)).transpose()?;
        if let Some(encoder) = encoder.as_ref().filter(|_| self.is_upsert && 1 < rows.num_rows()) {
            sort_unique(encoder, &rows)?;
        }
        let Ok([piece]) = <[Piece; 1]>::try_from(tables.split(&rows, encoder.as_ref())?) else {
            return Ok(None);
        };
        let source = RowSource::Inline { rows: piece.rows, rows_bytes: piece.rows_bytes };
        let append = Append { dataset, schema_version, source };
        let command = match self.streams(tables)? {
            _ if is_upsert => RowWrite::Upsert(Upsert { dataset, schema_version, source }),
            None => RowWrite::Append(append),
            Some(table) => match self.inline_heads(&table, &rows)? {
                Some(heads) => RowWrite::Events(append, heads),
                None => return Ok(None),
            },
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
