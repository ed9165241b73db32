//! The write path: a [`WriteSet`] becomes one log entry, on the condition that its [`ReadSet`] is
//! unchanged (ADR 0069).
//!
//! Rows and keys that do not fit the entry are staged before it, and stay invisible until it names
//! them.

pub(crate) mod activity;
pub(crate) mod key_list;
pub(crate) mod read_set;
pub(crate) mod spilling;
pub(crate) mod table_write;
mod validation;

use std::collections::BTreeSet;

use alluvium_query::ChangedRows;
use alluvium_types::{DatasetKey, Incarnation, LogIndex, RowWrite, Step, Tombstone};
use arrow::record_batch::RecordBatch;
use futures::TryStreamExt;
use futures::future::BoxFuture;

use crate::api::Caller;
use crate::error::Error;
use crate::tables::ddl::Tables;
use crate::tables::upload::Upload;
use crate::tables::write::activity::Activity;
use crate::tables::write::read_set::ReadSet;
use crate::tables::write::spilling::read_groups;
use crate::tables::write::table_write::TableWrite;

/// All that one commit changes.
#[derive(Debug, Default)]
pub(crate) struct WriteSet {
    /// The steps before those on rows: conditions and definitions.
    pub(crate) first_steps: Vec<Step>,
    pub(crate) tables: Vec<TableWrite>,
    pub(crate) last_steps: Vec<Step>,
    /// The row count that a retry of its sequence number must get.
    pub(crate) count: Option<u64>,
    /// Whether an append, upsert or tombstone of that count can stand for the statement.
    pub(crate) is_plain: bool,
}

/// Returns whether a table is one that is not committed.
pub(crate) fn is_new(dataset: DatasetKey) -> bool {
    dataset.incarnation == Incarnation::UNMADE
}

impl WriteSet {
    /// Stages all rows and keys. Returns the steps, and the uploads that they name.
    pub(crate) async fn stage(
        mut self,
        tables: &Tables,
        caller: &Caller,
        activity: &mut Activity,
    ) -> Result<(Vec<Step>, Vec<Upload>), Error> {
        // What cannot be sealed holds the log until the commit, so it comes last.
        self.tables.sort_by_key(|table| !table.changes.rows.is_spilled());
        for nth in 0..self.tables.len() {
            let rows = std::mem::take(&mut self.tables[nth].changes.rows);
            let (is_large, mut groups) = (rows.is_spilled(), read_groups(rows));
            while let Some(group) = groups.try_next().await? {
                self.tables[nth].stage(tables, &group, is_large).await?;
                let rows = group.iter().map(RecordBatch::num_rows).sum();
                activity.advance(tables, rows, is_large).await?;
                for table in &mut self.tables {
                    table.upload.keep_alive().await?;
                }
            }
            self.tables[nth].await_files().await?;
        }
        let (mut steps, mut uploads) = (self.first_steps, Vec::new());
        for table in self.tables {
            table.into_steps((tables, caller), &mut steps, &mut uploads).await?;
        }
        activity.advance(tables, 0, false).await?;
        steps.extend(self.last_steps);
        Ok((steps, uploads))
    }

    /// Returns its only table, if the write may be a command of that table and not a transaction.
    fn only_table(&self, guarded: &BTreeSet<DatasetKey>) -> Option<&TableWrite> {
        let ([], [table], []) = (&self.first_steps[..], &self.tables[..], &self.last_steps[..])
        else {
            return None;
        };
        let ChangedRows { hidden, rows, predicate, .. } = &table.changes;
        let has_count = |count| {
            hidden.is_empty()
                || (hidden.len() as u64 == count && (predicate.is_some() || !rows.is_empty()))
        };
        let can_replay = self.count.is_none_or(|count| self.is_plain && has_count(count));
        (can_replay && guarded.iter().all(|it| *it == table.dataset())).then_some(table)
    }
}

impl Tables {
    /// Commits a write as the smallest command that can express it.
    pub(crate) fn commit<'a>(
        &'a self,
        caller: &'a Caller,
        write: WriteSet,
        reads: &'a mut ReadSet,
        activity: &'a mut Activity,
    ) -> BoxFuture<'a, Result<LogIndex, Error>> {
        Box::pin(async move {
            // Before anything is staged in vain.
            self.validate(reads).await?;
            let has_only_rows = write.first_steps.is_empty() && write.last_steps.is_empty();
            let written = write
                .tables
                .iter()
                .filter(|_| has_only_rows)
                .filter_map(TableWrite::written)
                .collect();
            let only = write.only_table(&self.guarded_tables(reads)?);
            if let Some(table) = only
                && let Some((command, body)) = table.as_inline(self)?
            {
                if !table.changes.rows.is_empty() {
                    self.await_backlog().await?;
                }
                return self
                    .propose_validated((caller, reads), (command, &body), &mut [], written)
                    .await;
            }
            let (count, predicate) =
                (write.count, only.map(|table| table.changes.predicate.clone()));
            let (mut steps, mut uploads) = Box::pin(write.stage(self, caller, activity)).await?;
            let command = match (steps.as_slice(), predicate) {
                ([Step::Append(append)], Some(_)) => RowWrite::Append(append.clone()),
                ([Step::Tombstone(keys)], Some(predicate)) => {
                    RowWrite::Tombstone(Tombstone { predicate, ..keys.clone() })
                }
                _ => {
                    steps.extend(count.map(Step::Report));
                    RowWrite::Transaction(alluvium_types::Transaction { steps })
                }
            };
            self.propose_validated((caller, reads), (command, &[]), &mut uploads, written).await
        })
    }
}
