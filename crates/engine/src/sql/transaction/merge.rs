//! The diff and the merge of a branch (ADR 0058).
//!
//! Both compute the same plan, from the branch, the main branch and their common base at one index.
//! A merge proposes it as one transaction, which also deletes the branch.

use std::sync::Arc;

use alluvium_state_machine::{Preview, Previewed};
use alluvium_types::{
    CatalogChange, CatalogFault, LogIndex, Outcome, Rejection, Reservation, Role, Step,
};
use futures::TryStreamExt as _;

use super::{Isolation, Transaction};
use crate::api::{Caller, Written};
use crate::error::Error;

use crate::sql::query::SqlExecutor;
use crate::tables::write::WriteSet;
use crate::tables::write::read_set::ReadSet;
use crate::tables::write::retry::STALE;
use crate::tables::write::spilling::read_batches;
use crate::tables::write::table_write::TableWrite;
pub use diff::{BranchDiff, MergeConflict, TableDiff};
use plan::{Plan, TableRows};

mod columns;
mod constraints;
mod diff;
mod foreign_keys;
mod keyed;
mod keyless;
mod names;
mod plan;
mod rows;
mod settings;
mod validation;

impl SqlExecutor {
    /// Must be called on the main branch.
    pub(crate) async fn diff_branch(&self, branch: &str) -> Result<BranchDiff, Error> {
        self.proposer.who.check_role(Role::Reader)?;
        self.tables
            .retry(&Caller::default(), (self, branch), |(executor, branch), _| {
                Box::pin(async move {
                    let transaction =
                        executor.begin(Caller::default(), Isolation::Snapshot).await?;
                    match Box::pin(Plan::of(executor, branch, transaction.at)).await {
                        Err(error) if is_race(&error) => Err(STALE),
                        plan => Ok(plan?.diff),
                    }
                })
            })
            .await
    }

    /// Makes one attempt. Must be called on the main branch.
    pub(crate) async fn merge_branch(
        &self,
        (caller, reads): (&Caller, &mut ReadSet),
        branch: &str,
    ) -> Result<Written, Error> {
        let is_commit = |outcome: &Outcome| matches!(outcome, Outcome::Committed { .. });
        if let Some(first) = self.proposer.first_response(caller, is_commit).await? {
            return Ok(Written { index: first.index, count: 1 });
        }
        let tables = self.tables_of_branch(branch)?;
        let mut transaction = self.begin(caller.clone(), Isolation::Snapshot).await?;
        transaction.reads =
            ReadSet { at: transaction.at, can_restart: false, ..std::mem::take(reads) };
        let merged = Box::pin(transaction.merge(branch)).await;
        *reads = std::mem::take(&mut transaction.reads);
        drop(transaction);
        let index = match merged {
            // The rejection of a sequence number is its final result.
            Err(error) if is_race(&error) && self.proposer.recorded_here(caller)?.is_none() => {
                return Err(STALE);
            }
            merged => merged?,
        };
        self.tables.prune_purged(caller, &tables).await?;
        Ok(Written { index, count: 1 })
    }
}

/// Returns whether an error is due to a concurrent change. Each step has passed in a preview, so a
/// rejection for a name or a view is one too, and the next plan lists it as a conflict.
fn is_race(error: &Error) -> bool {
    matches!(
        error,
        Error::Overtaken { .. }
            | Error::DatasetNotFound { .. }
            | Error::Rejected(
                Rejection::ExpectedIndex { .. }
                    | Rejection::Catalog(CatalogFault::BranchChanged(_))
                    | Rejection::NameTaken { .. }
                    | Rejection::ViewsNeed { .. }
                    | Rejection::Definition(_)
            )
    )
}

impl Transaction {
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
