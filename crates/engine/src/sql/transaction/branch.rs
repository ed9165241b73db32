//! The commit of a branch's merge: its plan as a write set.

use std::sync::Arc;

use alluvium_state_machine::{Preview, Previewed};
use alluvium_types::{CatalogChange, LogIndex, Reservation, Step};
use futures::TryStreamExt as _;

use super::Transaction;
use crate::error::Error;
use crate::sql::branches::plan::{Plan, TableRows};
use crate::tables::write::WriteSet;
use crate::tables::write::read_set::ReadSet;
use crate::tables::write::spilling::read_batches;
use crate::tables::write::table_write::TableWrite;

impl Transaction {
    /// Merges a branch, and leaves in `reads` what the attempt depended on.
    pub(in crate::sql) async fn merge_branch(
        mut self,
        branch: &str,
        reads: &mut ReadSet,
    ) -> Result<LogIndex, Error> {
        self.reads = ReadSet { at: self.at, can_restart: false, ..std::mem::take(reads) };
        let merged = Box::pin(self.merge(branch)).await;
        *reads = self.reads;
        merged
    }

    async fn merge(&mut self, branch: &str) -> Result<LogIndex, Error> {
        let plan = Box::pin(Plan::of(&self.executor, branch, self.at)).await?;
        plan.diff.check(branch)?;
        let can_expect = self.executor.proposer.can_record_base().await?;
        for dataset in plan.dropped.iter().chain(plan.redefined.iter().filter(|_| !can_expect)) {
            self.depend_on(*dataset)?;
        }
        self.activity.start(format!("MERGE BRANCH {branch}").as_str().into());
        let mut write = WriteSet::default();
        for table in plan.rows {
            write.tables.push(Box::pin(self.merge_rows(table, &plan.preview)).await?);
        }
        write.first_steps.extend(can_expect.then_some(Step::Catalog(plan.condition)));
        write.first_steps.extend(self.catalog_steps().into_iter().chain(plan.steps));
        let (name, unchanged_since) = (branch.to_owned(), Some(self.at));
        write.last_steps.push(Step::Catalog(CatalogChange::DropBranch { name, unchanged_since }));
        write.last_steps.extend(plan.last_steps);
        self.propose(&mut write).await
    }

    async fn merge_rows(
        &mut self,
        TableRows { target, changes }: TableRows,
        merged: &Arc<Preview>,
    ) -> Result<TableWrite, Error> {
        let dataset = target.record.dataset;
        match &changes.keys_read {
            Some(keys) => self.depend_on_keys(dataset, keys).await?,
            None => self.depend_on(dataset)?,
        }
        if !changes.keys.is_empty() {
            let before = self.table(dataset)?;
            self.remove_keys(&before, &changes.keys).await?;
            self.adapt_rows(before, target.schema.clone()).await?;
        }
        let (tables, names) = (&self.executor.tables, self.executor.proposer.names());
        let check = tables.row_check(&Previewed::new(names, merged.as_ref()), &target)?;
        let mut table = TableWrite::new(tables, &self.caller, target);
        table.catalog = Arc::clone(merged);
        (table.is_altered, table.reservation) = (true, Some(Reservation::Existing(dataset)));
        table.take_changes(&self.pending);
        if changes.is_truncated {
            table.truncate(true);
        }
        let mut slices = check.keeping_keys(true).stream(read_batches(changes.rows));
        while let Some(rows) = slices.try_next().await? {
            table.add(tables, rows.into_spool()).await?;
        }
        Ok(table)
    }
}
