//! The rows that a transaction adds and the keys that it deletes, until its commit.

use std::sync::Arc;

use alluvium_query::{HashJoin, Pairing, Part, Pending, Scan, Spill, Spool};
use alluvium_rows::slice_bytes;
use alluvium_types::Schema;
use arrow::buffer::BooleanBuffer;
use arrow::compute::filter_record_batch;
use arrow::record_batch::RecordBatch;
use futures::TryStreamExt;
use futures::stream::BoxStream;

use super::modify::table_rows;
use crate::api::SqlOptions;
use crate::error::Error;
use crate::log::targets::Target;
use crate::sql::stream::QueryStream;
use crate::sql::transaction::Transaction;
use crate::sql::transaction::autocommit::Autocommit;
use crate::sql::transaction::returning::ONE_PART_BYTES;
use crate::tables::write::key_list::{KeyList, key_hashes};
use crate::tables::write::row_check::{Checked, CheckedBatches};
use crate::tables::write::spilling::{read_groups, select, size_of_spool, sized};

impl Transaction {
    /// Counts processed rows, and keeps the uploads alive. Fails if the statement was cancelled.
    pub(super) async fn advance(&mut self, rows: usize, has_spilled: bool) -> Result<(), Error> {
        if let Some(Autocommit { staged: Some(table), .. }) = &mut self.alone {
            table.upload.keep_alive().await?;
        }
        self.activity.advance(&self.executor.tables, rows, has_spilled).await
    }

    /// Adds rows to a table. With `is_final`, the statement does not read the table's added rows
    /// again, so in autocommit they go to the log and not to a spill file.
    pub(super) async fn add(
        &mut self,
        target: &Target,
        rows: Checked<Spool>,
        is_final: bool,
    ) -> Result<(), Error> {
        if rows.is_empty() {
            return Ok(());
        }
        let (dataset, count) = (target.record.dataset, rows.len());
        let is_staged = is_final && self.alone.is_some() && !self.is_temporary(dataset);
        Box::pin(self.note_all(target, &rows)).await?;
        self.admit(target, &rows).await?;
        let own = &mut Arc::make_mut(&mut self.pending).of_mut(dataset).rows;
        own.append(rows.into_inner());
        let is_large = own.is_full() || own.is_spilled();
        if is_large && is_staged {
            let rows = std::mem::take(own);
            Box::pin(self.stage_now(target, rows)).await?;
        } else {
            self.executor.tables.spill(own).await?;
        }
        self.advance(count, is_large).await
    }

    async fn stage_now(&mut self, target: &Target, rows: Spool) -> Result<(), Error> {
        let (unused, mut groups) = (self.table_write(target.clone()), read_groups(rows));
        let table =
            self.alone.as_mut().expect("only one statement runs").staged.get_or_insert(unused);
        assert_eq!(
            table.dataset(),
            target.record.dataset,
            "a statement stages the rows of one table"
        );
        while let Some(group) = groups.try_next().await? {
            let _permit = table.upload.admit(group.iter().map(slice_bytes).sum()).await?;
            table.stage(&self.executor.tables, Checked::stored(group), true).await?;
            self.activity.advance(&self.executor.tables, 0, true).await?;
        }
        Ok(())
    }

    /// Gives the added rows of a table its new columns.
    pub(super) async fn adapt_rows(&mut self, before: Target, after: Schema) -> Result<(), Error> {
        let dataset = before.record.dataset;
        if let Some(rows) =
            self.pending.of(dataset).filter(|_| before.schema != after).map(|it| it.rows.clone())
        {
            let size = size_of_spool(&rows);
            let convert =
                move || rows.map(|batch| alluvium_rows::adapt(batch, &before.schema, &after));
            Arc::make_mut(&mut self.pending).of_mut(dataset).rows = sized(size, convert).await?;
        }
        Ok(())
    }

    /// Deletes all rows of some keys.
    pub(super) async fn hide(
        &mut self,
        target: &Target,
        keys: &KeyList,
        predicate: Option<String>,
    ) -> Result<(), Error> {
        if self.backfills.contains_key(&target.record.dataset) {
            // The commit has no tombstone to take these keys from.
            self.depend_on_keys(target.record.dataset, keys).await?;
        }
        let (dataset, schema, keys) =
            (target.record.dataset, target.schema.clone(), keys.to_set().await?);
        let mut pending = Pending::clone(&self.pending);
        let size = size_of_spool(&pending.of_mut(dataset).rows).max(keys.len());
        let hide =
            move || pending.hide(dataset, &schema, keys, predicate.as_deref()).map(|()| pending);
        self.pending = Arc::new(sized(size, hide).await?);
        Ok(())
    }

    /// Reads a part of a table. The caller records what it depends on.
    pub(super) async fn scan(
        &self,
        target: &Target,
        seen: &Pending,
        part: Part,
    ) -> Result<Batches, Error> {
        // With one partition, the rows of a file always have the same order.
        let memory_bytes = matches!(part, Part::File(_)).then_some(ONE_PART_BYTES);
        let name = target.record.name.as_str();
        let query = || Ok::<_, Error>(Scan::of_table(name).all());
        let query =
            self.executor.tables.query.derived(&seen.catalog, &("all rows", name), query)?;
        let seen = Arc::new(seen.restricted(target.record.dataset, part));
        let options = SqlOptions { local: true, memory_bytes, ..SqlOptions::default() };
        self.as_rows(self.executor.sql_at(&query, self.at, options, &seen).await?, target)
    }

    /// Converts a result to rows of a schema.
    pub(super) fn as_rows(&self, output: QueryStream, table: &Target) -> Result<Batches, Error> {
        let (schema, mode) = (table.schema.clone(), self.mode()?);
        let rounding = self.executor.tables.rounding_check(&self.catalog(), table)?;
        Ok(Box::pin(futures::StreamExt::map(output, move |batch| {
            let batch = batch?;
            let mut columns = schema.fields.iter().zip(batch.columns());
            columns.try_for_each(|(field, values)| rounding.check(&field.name, values))?;
            table_rows(&batch, &schema, &[], &mode)
        })))
    }

    pub(super) async fn collect(&mut self, mut batches: Batches) -> Result<Spool, Error> {
        let mut all = Spool::default();
        while let Some(batch) = batches.try_next().await? {
            self.advance(batch.num_rows(), all.is_spilled()).await?;
            all.push(batch);
            self.executor.tables.spill(&mut all).await?;
        }
        Ok(all)
    }

    pub(super) async fn collect_checked(
        &mut self,
        mut batches: CheckedBatches,
    ) -> Result<Checked<Spool>, Error> {
        let mut all = Checked::<Spool>::default();
        while let Some(batch) = batches.try_next().await? {
            self.advance(batch.num_rows(), all.is_spilled()).await?;
            all.add(&self.executor.tables, batch.into_spool()).await?;
        }
        Ok(all)
    }

    /// Returns the rows of some keys, and which of the keys have any.
    pub(super) async fn rows_of_keys(
        &mut self,
        target: &Target,
        keys: &KeyList,
    ) -> Result<(Spool, BooleanBuffer), Error> {
        let (mut join, mut candidates) = (HashJoin::new(keys.hashes.clone()), Spool::default());
        if !keys.is_empty() {
            let mut batches = self.scan(target, &self.pending, keys.part()).await?;
            while let Some(batch) = batches.try_next().await? {
                let mut hashes = key_hashes(&target.schema, &batch)?;
                candidates.push(filtered(
                    &batch,
                    hashes.iter().map(|hash| join.may_want(*hash)).collect(),
                )?);
                hashes.retain(|hash| join.may_want(*hash));
                join.probe(hashes);
                self.executor.tables.spill(&mut join).await?;
                self.executor.tables.spill(&mut candidates).await?;
                self.advance(0, candidates.is_spilled()).await?;
            }
        }
        let (found, wanted) = sized(join.size(), move || join.finish(Pairing::OneToAll)).await?;
        Ok((select(candidates, wanted).await?, found))
    }
}

pub(crate) type Batches = BoxStream<'static, Result<RecordBatch, Error>>;

pub(super) fn filtered(rows: &RecordBatch, wanted: BooleanBuffer) -> Result<RecordBatch, Error> {
    Ok(filter_record_batch(rows, &wanted.into()).map_err(alluvium_rows::Error::from)?)
}
