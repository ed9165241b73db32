//! Compares a table with a snapshot of its source, and builds the write that makes them equal.

use std::collections::BTreeSet;

use alluvium_import::{Checksums, KeyRanges, KeySample, Layout, Snapshot};
use alluvium_query::{QueryRequest, Scan};
use alluvium_types::LogIndex;
use arrow::array::RecordBatch;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};

use super::{Failure, Follower};
use crate::error::Error;
use crate::import::connectors::check_key;
use crate::import::snapshot::batches_of;
use crate::import::sources::FollowedTable;
use crate::log::targets::Target;
use crate::tables::conflicts::keys_of;
use crate::tables::write::key_list::ENTRY_BYTES;
use crate::tables::write::table_write::TableWrite;

/// The memory for the keys that a repair deletes. With more, the whole table is copied.
const REPAIR_KEY_BYTES_MAX: usize = 64 * 1024 * 1024;

/// How a table differs from its source.
pub(super) struct Difference {
    ranges: KeyRanges,
    pub(super) differing: BTreeSet<usize>,
    pub(super) source_rows: u64,
}

impl Follower {
    /// Returns rows as a table stores them.
    fn fitted(&self, table: &Target, rows: &RecordBatch) -> Result<RecordBatch, Error> {
        table.fit(self.cx().view(), alluvium_rows::conform(rows, &table.schema)?)
    }

    /// Reads some columns of a table. The caller holds a lease.
    async fn scan(
        &self,
        table: &Target,
        at: LogIndex,
        columns: &[String],
    ) -> Result<BoxStream<'static, Result<RecordBatch, Error>>, Error> {
        let (tables, query) = (
            &self.importer.executor.tables,
            Scan::as_of(table.record.dataset, at).columns(columns),
        );
        tables.inventory.await_files(at, false).await?;
        let rows = Box::pin(tables.query.run(query, QueryRequest::at(at))).await?;
        // The stream of changes runs in the same task.
        let shared = rows.err_into().then(|rows| async {
            tokio::task::yield_now().await;
            rows
        });
        Ok(shared.boxed())
    }

    /// Compares a table at an index with the selected table of a snapshot. The caller holds a lease.
    pub(super) async fn compare(
        &self,
        table: &Target,
        at: LogIndex,
        snapshot: &mut Snapshot,
    ) -> Result<Difference, Failure> {
        let (schema, mut sample) = (&table.schema, KeySample::default());
        let layout = Layout::new(&snapshot.description, schema)?;
        check_key(&layout, schema)?;
        let mut batches = self.scan(table, at, &schema.key_columns).await?;
        while let Some(rows) = batches.try_next().await? {
            sample.add(keys_of(schema, &[rows])?);
        }
        let ranges = sample.into_ranges(layout);
        let (mut here, mut there) = (Checksums::new(&ranges), Checksums::new(&ranges));
        batches = self
            .scan(table, at, &Vec::from_iter(schema.fields.iter().map(|it| it.name.clone())))
            .await?;
        while let Some(rows) = batches.try_next().await? {
            here.add(&ranges, &self.fitted(table, &rows)?)?;
        }
        drop(batches);
        let mut batches = batches_of(snapshot, &ranges.layout);
        while let Some(rows) = batches.try_next().await? {
            there.add(&ranges, &self.fitted(table, &rows)?)?;
        }
        drop(batches);
        Ok(Difference { differing: here.differing(&there), source_rows: there.rows(), ranges })
    }

    /// Returns the write that replaces the key ranges that differ, unless they are too large.
    pub(super) async fn repair(
        &self,
        table: &FollowedTable,
        snapshot: &mut Snapshot,
    ) -> Result<Option<TableWrite>, Failure> {
        let (tables, at) = (&self.importer.executor.tables, self.cx().applied());
        let (_lease, target) = (tables.inventory.leases.take(at), self.target(table.dataset, at)?);
        let Difference { ranges, differing, .. } =
            Box::pin(self.compare(&target, at, snapshot)).await?;
        let (mut hidden, mut bytes) = (BTreeSet::new(), 0);
        let mut batches = self.scan(&target, at, &target.schema.key_columns).await?;
        while let Some(rows) = batches.try_next().await? {
            for (_, key) in
                ranges.locate(&rows)?.into_iter().filter(|(range, _)| differing.contains(range))
            {
                bytes += ENTRY_BYTES + key.len();
                hidden.insert(key);
            }
            if REPAIR_KEY_BYTES_MAX < bytes {
                return Ok(None);
            }
        }
        drop(batches);
        let mut write = TableWrite::new(tables, &table.caller(), target);
        write.hide(hidden, None);
        let check = tables.row_check(self.cx().view(), &write.target)?;
        let mut batches = batches_of(snapshot, &ranges.layout);
        while let Some(rows) = batches.try_next().await? {
            for rows in check.slices(rows, 0) {
                let rows = rows?;
                let located = ranges.locate(&rows)?;
                let wanted = located.iter().map(|(range, _)| differing.contains(range)).collect();
                write.add(tables, rows.filter(wanted)?.into_spool()).await?;
            }
        }
        Ok(Some(write))
    }
}
