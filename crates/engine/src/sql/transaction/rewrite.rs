//! Removes rows by copy on write, from a table without a key, or if their keys would make too large
//! a tombstone (ADR 0069).
//!
//! A data file with a removed row is removed, and its other rows are added again. Unsealed rows are
//! sealed for that, or else all of the table is copied.

use std::collections::BTreeMap;
use std::sync::Arc;

use alluvium_parquet::row_hashes;
use alluvium_query::{HashJoin, Hashes, Pairing, Part, Pending, Spool, threshold};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::FileContent;
use alluvium_types::{DatasetKey, FileId, HoldKind, LogIndex, Schema};
use arrow::buffer::BooleanBuffer;
use arrow::record_batch::RecordBatch;
use futures::TryStreamExt;

use crate::api::Caller;
use crate::error::Error;
use crate::log::targets::Target;
use crate::sql::transaction::Transaction;
use crate::sql::transaction::buffer::{Batches, filtered};
use crate::tables::upload::Upload;
use crate::tables::write::is_new;
use crate::tables::write::key_list::{ENTRY_BYTES, KeyList, key_hashes};
use crate::tables::write::row_check::Checked;
use crate::tables::write::spilling::{read_batches, select, sized};

/// The rows up to which a copy of the whole table is cheaper than a seal.
const COPIED_ROWS_MAX: u64 = 8_192;
/// The memory that the deleted keys of a table may take: the size of its files, within these bounds.
const KEY_BYTES: [usize; 2] = [1024 * 1024, 32 * 1024 * 1024];
const BUSY_FACTOR: usize = 8;

/// What the hashes are of by which rows are found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Matching {
    /// Keys. Each finds all of its rows.
    Keys,
    /// Whole rows. Each finds one, so those that a join has repeated find none.
    Rows,
    /// Whole rows of the one part that is searched, without repeats.
    RowsOfPart,
}

/// The rewrite of one table by one statement.
pub(super) struct Rewrite<'a> {
    target: &'a Target,
    /// The changes before the statement.
    before: Arc<Pending>,
    /// Each must be passed to [`Transaction::remove_rows`] once, in this order.
    pub(super) parts: Vec<Part>,
    /// The live files of the snapshot, with their numbers of rows.
    files: BTreeMap<FileId, u64>,
    unsealed_rows: u64,
    /// The rows that earlier statements have added.
    own: Spool,
    copies_all: bool,
    /// See [`Transaction::add`].
    is_final: bool,
}

/// A part that has been read once.
#[derive(Default)]
struct Searched {
    /// Its rows, unless it is a file.
    copy: Option<Spool>,
    rows: usize,
    /// Tells whether a second read has the same rows in the same order.
    checksum: u128,
}

fn fold(checksum: u128, hashes: &[u128]) -> u128 {
    hashes.iter().fold(checksum, |sum, hash| sum.wrapping_mul(3).wrapping_add(*hash))
}

impl Matching {
    pub(super) fn hashes(self, schema: &Schema, rows: &RecordBatch) -> Result<Vec<u128>, Error> {
        match self {
            Self::Keys => key_hashes(schema, rows),
            Self::Rows | Self::RowsOfPart => {
                Ok(row_hashes(rows).expect("a table has only types that can be hashed"))
            }
        }
    }
}

impl Transaction {
    /// Returns the [`KeyList::set_bytes`] of the keys that the next statement may delete by a
    /// tombstone. A tombstone conflicts with fewer writes, so a busy table gets more. A range of a
    /// clustered table gets less, because few of its files have other rows.
    pub(super) fn key_budget(&self, target: &Target, is_range: bool) -> Result<usize, Error> {
        if !self.executor.proposer.can_reserve()? {
            return Ok(usize::MAX);
        }
        let (dataset, [low, high]) = (target.record.dataset, KEY_BYTES);
        let usual = usize::try_from(target.record.options.seal_bytes)
            .map_or(high, |it| it.clamp(low, high));
        let hidden = self.pending.of(dataset).map(|it| &it.hidden);
        let used = hidden
            .and_then(|keys| Some(keys.len() * (ENTRY_BYTES + keys.last()?.len())))
            .unwrap_or(0);
        let is_busy = match &self.alone {
            Some(_) => 0 < self.reads.conflicts,
            None => self.at < catalog::counters(self.executor.cx.view(), dataset)?.changed_at,
        };
        let most = (BUSY_FACTOR * usual).saturating_sub(used);
        let calm = if is_range { low } else { usual.saturating_sub(used).max(low) };
        Ok(threshold(if is_busy { most } else { calm.min(most) }))
    }

    /// Seals the rows that are unsealed in the snapshot, and keeps new compactions off the table. A
    /// small write leaves a running one alone, or frequent ones would keep it from ever finishing.
    pub(super) async fn hold(&mut self, dataset: DatasetKey, is_large: bool) -> Result<(), Error> {
        let is_held = self.activity.holds.get(&dataset).is_some_and(|it| it.1 || !is_large);
        if !is_new(dataset) && !is_held && self.executor.proposer.can_reserve()? {
            let mut hold = Upload::new(&self.executor.tables, &Caller::named(&self.caller.actor));
            let kind = if is_large { HoldKind::Rewrite(self.at) } else { HoldKind::Seal(self.at) };
            Box::pin(hold.hold(dataset, kind)).await?;
            self.activity.holds.insert(dataset, (hold, is_large));
        }
        Ok(())
    }

    /// Removes all rows of some keys, by a tombstone unless they are too many.
    pub(super) async fn remove_keys(
        &mut self,
        target: &Target,
        keys: &KeyList,
    ) -> Result<(), Error> {
        if keys.set_bytes <= self.key_budget(target, false)? {
            return self.hide(target, keys, None).await;
        }
        self.depend_on_keys(target.record.dataset, keys).await?;
        let mut rewrite = self.begin_rewrite(target, true).await?;
        let parts = rewrite.parts.clone();
        self.remove_rows(&mut rewrite, &parts, keys.hashes.clone(), Matching::Keys).await.map(drop)
    }

    pub(super) async fn begin_rewrite<'a>(
        &mut self,
        target: &'a Target,
        is_final: bool,
    ) -> Result<Rewrite<'a>, Error> {
        let (dataset, before) = (target.record.dataset, Arc::clone(&self.pending));
        let (own, parts) =
            (Arc::make_mut(&mut self.pending).take_rows(dataset), vec![Part::Uncommitted]);
        let mut rewrite = Rewrite {
            target,
            before,
            parts,
            files: BTreeMap::new(),
            unsealed_rows: 0,
            own,
            copies_all: false,
            is_final,
        };
        if is_new(dataset) || self.pending.of(dataset).is_some_and(|changed| changed.is_all) {
            return Ok(rewrite);
        }
        // If an expiry takes some of them from these lists, the scan of the unsealed rows fails.
        let files = catalog::current_files(self.executor.cx.view(), dataset, self.at)?;
        let deltas = catalog::deltas_beside(self.executor.cx.view(), dataset, &files, self.at)?;
        rewrite.unsealed_rows = deltas.iter().map(|(_, delta)| delta.rows).sum();
        rewrite.files = files
            .iter()
            .filter(|it| it.is_live())
            .filter_map(|it| Some((it.file, it.attested()?.rows)))
            .collect();
        let shown = Vec::from_iter(
            rewrite.files.keys().copied().filter(|file| self.pending.shows_file(dataset, *file)),
        );
        rewrite.parts = [Part::Unsealed]
            .into_iter()
            .chain(shown.into_iter().map(Part::File))
            .chain([Part::Uncommitted])
            .collect();
        if !target.schema.key_columns.is_empty() {
            self.hold(dataset, true).await?;
            let now = catalog::current_files(self.executor.cx.view(), dataset, LogIndex::MAX)?;
            if now.iter().filter(|it| rewrite.files.contains_key(&it.file)).count()
                < rewrite.files.len()
            {
                self.copy_all_unless_restarted(&mut rewrite)?;
            }
        }
        Ok(rewrite)
    }

    /// Removes the rows with some hashes from some parts. Returns which hashes have found a row.
    pub(super) async fn remove_rows(
        &mut self,
        rewrite: &mut Rewrite<'_>,
        parts: &[Part],
        wanted: Hashes,
        by: Matching,
    ) -> Result<BooleanBuffer, Error> {
        let count = wanted.len();
        let is_whole = by == Matching::RowsOfPart
            && 0 < count
            && match parts {
                [Part::File(file)] => rewrite.files[file] == count as u64,
                [Part::Uncommitted] => rewrite.own.len() == count,
                _ => false,
            };
        if is_whole {
            self.remove_part(rewrite, &parts[0]).await?;
            return Ok(BooleanBuffer::new_set(count));
        }
        let (mut join, mut searched) = (HashJoin::new(wanted), Vec::new());
        for part in parts {
            searched.push(match 0 < count || rewrite.copies_all {
                true => Box::pin(self.search(rewrite, part, by, &mut join)).await?,
                false => Searched::default(),
            });
        }
        let pairing = if by == Matching::Keys { Pairing::OneToAll } else { Pairing::OneToOne };
        let ((found, removed), mut first) =
            (sized(join.size(), move || join.finish(pairing)).await?, 0);
        for (part, searched) in parts.iter().zip(searched) {
            let kept = !&removed.slice(first, searched.rows);
            first += searched.rows;
            let is_changed = kept.count_set_bits() < kept.len();
            if *part == Part::Uncommitted {
                let own = std::mem::take(&mut rewrite.own);
                let own = if is_changed { select(own, kept).await? } else { own };
                self.add(rewrite.target, Checked::stored(own), rewrite.is_final).await?;
            } else if is_changed || rewrite.copies_all {
                self.remove_part(rewrite, part).await?;
                Box::pin(self.copy(rewrite, part, by, searched, &kept)).await?;
            }
        }
        Ok(found)
    }

    async fn read_part(
        &self,
        rewrite: &Rewrite<'_>,
        part: &Part,
        copy: Option<Spool>,
    ) -> Result<Batches, Error> {
        match copy {
            Some(rows) => Ok(read_batches(rows)),
            None => self.scan(rewrite.target, &rewrite.before, part.clone()).await,
        }
    }

    async fn search(
        &mut self,
        rewrite: &Rewrite<'_>,
        part: &Part,
        by: Matching,
        join: &mut HashJoin,
    ) -> Result<Searched, Error> {
        let mut searched = Searched {
            copy: (*part == Part::Uncommitted).then(|| rewrite.own.clone()),
            ..Searched::default()
        };
        if *part == Part::Unsealed {
            let rows = self.read_part(rewrite, part, None).await?;
            searched.copy = Some(self.collect(rows).await?);
        }
        let mut batches = self.read_part(rewrite, part, searched.copy.clone()).await?;
        while let Some(batch) = batches.try_next().await? {
            let hashes = by.hashes(&rewrite.target.schema, &batch)?;
            (searched.rows, searched.checksum) =
                (searched.rows + hashes.len(), fold(searched.checksum, &hashes));
            join.probe(hashes);
            self.executor.tables.spill(join).await?;
            self.advance(batch.num_rows(), false).await?;
        }
        Ok(searched)
    }

    /// Adds the kept rows of a part again. That would undo a concurrent change of one, so the commit
    /// depends on their keys.
    async fn copy(
        &mut self,
        rewrite: &Rewrite<'_>,
        part: &Part,
        by: Matching,
        searched: Searched,
        kept: &BooleanBuffer,
    ) -> Result<(), Error> {
        if kept.count_set_bits() == 0 {
            return Ok(());
        }
        let (target, mut batches) =
            (rewrite.target, self.read_part(rewrite, part, searched.copy).await?);
        let (mut keys, mut first, mut checksum) = (KeyList::default(), 0, 0);
        while let Some(batch) = batches.try_next().await?
            && first + batch.num_rows() <= kept.len()
        {
            checksum = fold(checksum, &by.hashes(&target.schema, &batch)?);
            let rows = filtered(&batch, kept.slice(first, batch.num_rows()))?;
            first += batch.num_rows();
            if !target.schema.key_columns.is_empty() {
                self.executor.tables.add_keys(&mut keys, &target.schema, &rows).await?;
            }
            self.add(target, Checked::stored(rows.into()), rewrite.is_final).await?;
        }
        if checksum != searched.checksum {
            // An erasure has rewritten the file.
            return Err(self.conflict_now(target.record.dataset));
        }
        self.depend_on_keys(target.record.dataset, &keys).await
    }

    async fn remove_part(&mut self, rewrite: &mut Rewrite<'_>, part: &Part) -> Result<(), Error> {
        let dataset = rewrite.target.record.dataset;
        if rewrite.copies_all || *part == Part::Uncommitted {
            return Ok(());
        }
        let Part::File(file) = part else { return Box::pin(self.remove_unsealed(rewrite)).await };
        let changed = Arc::make_mut(&mut self.pending).of_mut(dataset);
        changed.is_copied = true;
        changed.removed.insert(*file);

        if 1 < changed.removed.len() { self.hold(dataset, true).await } else { Ok(()) }
    }

    async fn remove_unsealed(&mut self, rewrite: &mut Rewrite<'_>) -> Result<(), Error> {
        let dataset = rewrite.target.record.dataset;
        let is_small = rewrite.unsealed_rows + rewrite.files.values().sum::<u64>()
            <= threshold(COPIED_ROWS_MAX);
        let is_contended = 0 < self.reads.conflicts || self.activity.holds.contains_key(&dataset);
        if (is_small && !is_contended) || !self.executor.proposer.can_reserve()? {
            return self.copy_all(rewrite);
        }
        self.hold(dataset, false).await?;
        let mut seals = catalog::current_files(self.executor.cx.view(), dataset, LogIndex::MAX)?;
        seals.retain(|it| {
            matches!(it.content, FileContent::Seal { last, .. } if last <= self.at)
                && !it.is_truncated_plan()
                && !rewrite.files.contains_key(&it.file)
        });
        if seals.iter().map(|it| it.rows_planned).sum::<u64>() != rewrite.unsealed_rows {
            // Some have been sealed with later rows, or compacted.
            return self.copy_all_unless_restarted(rewrite);
        }
        for seal in &seals {
            self.executor.inventory.await_file(dataset, seal.file).await?;
        }
        let changed = Arc::make_mut(&mut self.pending).of_mut(dataset);
        (changed.is_copied, changed.loses_unsealed) = (true, true);
        changed.removed.extend(seals.iter().map(|it| it.file));
        Ok(())
    }

    /// For a snapshot whose files can no longer be removed one by one.
    fn copy_all_unless_restarted(&mut self, rewrite: &mut Rewrite<'_>) -> Result<(), Error> {
        match self.reads.can_restart {
            true => Err(self.conflict_now(rewrite.target.record.dataset)),
            false => self.copy_all(rewrite),
        }
    }

    /// Removes all committed rows, which conflicts with every concurrent write.
    fn copy_all(&mut self, rewrite: &mut Rewrite<'_>) -> Result<(), Error> {
        let dataset = rewrite.target.record.dataset;
        self.depend_on(dataset)?;
        let pending = Arc::make_mut(&mut self.pending);
        pending.remove_committed(dataset);
        (pending.of_mut(dataset).is_copied, rewrite.copies_all) = (true, true);
        Ok(())
    }

    pub(super) fn conflict_now(&self, dataset: DatasetKey) -> Error {
        self.reads.conflict_in(&self.executor.cx, dataset, self.executor.cx.applied())
    }
}
