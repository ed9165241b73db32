//! The net change of an entry that copies rows on write: the rows that it removes, and those that
//! it adds, without the ones that are among both.
//!
//! Rows are compared in the columns that the entry leaves, so the result is the same in any range.

use std::sync::Arc;

use arrow::buffer::BooleanBuffer;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::filter_record_batch;
use datafusion::error::Result as PlanResult;
use datafusion::execution::TaskContext;
use futures::{StreamExt, TryStreamExt, stream};

use alluvium_parquet::row_hashes;
use alluvium_rows::KeyEncoder;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_scan::spill::Spill;
use alluvium_scan::spill::hash_join::{HashJoin, Pairing};
use alluvium_scan::spill::hashes::Hashes;
use alluvium_scan::table::search_exec::Batches;
use alluvium_scan::table::{FileScan, LogScan, written_rows};
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog::TableChange;
use alluvium_state_machine::record::FileRecord;
use alluvium_state_machine::{Table, ViewError};
use alluvium_types::{KeyBlock, LogIndex};

use super::reader::{ChangeScan, adapted, file_rows};
use crate::identity::table_at;

/// Selects from a sequence of rows that is read again.
pub(super) struct Selection(BooleanBuffer);

impl Selection {
    pub(super) fn next(&mut self, rows: &RecordBatch) -> PlanResult<RecordBatch> {
        let Some(left) = self.0.len().checked_sub(rows.num_rows()) else {
            return datafusion::common::exec_err!("the history changed while it was read; retry");
        };
        let wanted = self.0.slice(0, rows.num_rows());
        self.0 = self.0.slice(rows.num_rows(), left);
        Ok(filter_record_batch(rows, &wanted.into())?)
    }
}

/// One such entry.
pub(super) struct Rewrite {
    scan: Arc<ChangeScan>,
    context: Arc<TaskContext>,
    before: Arc<DatasetAt>,
    after: Arc<DatasetAt>,
}

impl Rewrite {
    pub(super) fn new(
        scan: &Arc<ChangeScan>,
        index: LogIndex,
        context: &Arc<TaskContext>,
    ) -> Result<Self, Error> {
        let table = |at| {
            let found = table_at(
                scan.dataset.key(),
                Some(scan.dataset.record.name.clone()),
                at,
                &scan.scope,
            )?;
            Ok::<_, Error>(Arc::new(found.ok_or(ViewError::Dangling { table: Table::Dataset })?))
        };
        Ok(Self {
            before: table(LogIndex(index.0 - 1))?,
            after: table(index)?,
            scan: Arc::clone(scan),
            context: Arc::clone(context),
        })
    }

    /// Returns the rows that the entry has deleted, and which of those that it adds are new.
    pub(super) async fn compare(
        self,
        files: &[FileRecord],
        is_all: bool,
    ) -> PlanResult<(Batches, Selection)> {
        let (spill, mut added) = (&self.scan.scope.spill, Hashes::default());
        for (_, change) in self.changes() {
            let mut rows = self.added(change).await?;
            while let Some(batch) = rows.try_next().await? {
                added.extend(row_hashes(&batch).map_err(Error::rows)?);
                if added.is_full() {
                    added.spill(spill)?;
                }
            }
        }
        let (mut join, mut rows) = (HashJoin::new(added), self.removed(files, is_all)?);
        while let Some(batch) = rows.try_next().await? {
            join.probe(row_hashes(&batch).map_err(Error::rows)?);
            if join.is_full() {
                join.spill(spill)?;
            }
        }
        let (copies, originals) = join.finish(Pairing::OneToOne)?;
        let (rows, mut deleted) = (self.removed(files, is_all)?, Selection(!&originals));
        let Self { scan, after, .. } = self;
        let rows =
            rows.map(move |batch| adapted(&deleted.next(&batch?)?, &after.schema, &scan.dataset));
        Ok((rows.boxed(), Selection(!&copies)))
    }

    fn changes(&self) -> &[(LogIndex, TableChange)] {
        let (all, index) = (&self.scan.changes, self.after.at);
        &all[all.partition_point(|it| it.0 < index)..all.partition_point(|it| it.0 <= index)]
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others add no rows")]
    async fn added(&self, change: &TableChange) -> PlanResult<Batches> {
        let (table, scope) = (&self.after, &self.scan.scope);
        Ok(match change {
            TableChange::File(file) => file_rows(table, scope, (file, table.at)).await?,
            TableChange::Delta(delta) => {
                written_rows(table, scope, vec![(table.at, delta.clone())])?
                    .execute(0, Arc::clone(&self.context))?
                    .boxed()
            }
            _ => stream::empty().boxed(),
        })
    }

    /// Returns the removed rows in order, without those that the entry also deletes by key.
    fn removed(&self, files: &[FileRecord], is_all: bool) -> PlanResult<Batches> {
        let (dataset, scope, mut plans) = (&self.before, &self.scan.scope, Vec::new());
        let projection = Vec::from_iter(0..dataset.schema.fields.len());
        for file in files {
            let scan = FileScan {
                dataset,
                scope,
                projection: &projection,
                predicate: None,
                partitions: 1,
                is_pinned: false,
                views: None,
            };
            plans.extend(scan.plan(std::slice::from_ref(file), 0)?);
        }
        if is_all {
            let scan = LogScan { dataset, scope, projection, predicate: None, partitions: 1 };
            plans.extend(scan.plan(dataset.contents(&scope.sources.view)?.deltas)?);
        }
        let deleted = Vec::from_iter(self.changes().iter().filter_map(|(_, change)| {
            if let TableChange::Delete(keys) = change { Some(keys.clone()) } else { None }
        }));
        let (context, before, after) =
            (Arc::clone(&self.context), Arc::clone(dataset), Arc::clone(&self.after));
        let rows = stream::iter(plans)
            .map(move |plan| plan.execute(0, Arc::clone(&context)))
            .try_flatten();
        Ok(rows
            .map(move |batch| {
                let batch = adapted(&batch?, &before.schema, &after)?;
                Ok(without_keys(batch, &after, &deleted).map_err(Error::rows)?)
            })
            .boxed())
    }
}

fn without_keys(
    rows: RecordBatch,
    table: &DatasetAt,
    keys: &[KeyBlock],
) -> Result<RecordBatch, alluvium_rows::Error> {
    if keys.is_empty() {
        return Ok(rows);
    }
    let mut is_left = Vec::with_capacity(rows.num_rows());
    KeyEncoder::new(&table.schema)?.encode_rows(&rows, |_, key| {
        is_left.push(!keys.iter().any(|block| block.contains(key)));
        Ok(())
    })?;
    Ok(filter_record_batch(&rows, &is_left.into())?)
}
