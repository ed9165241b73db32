//! The diff and the merge of a branch (ADR 0058).
//!
//! Both compute the same plan, from the branch, the main branch and their common base at one index.
//! A merge proposes it as one transaction, which also deletes the branch.

use alluvium_types::{
    CatalogChange, CatalogFault, LogIndex, Outcome, Rejection, Role, Step, Tombstone,
};

use super::{Isolation, Transaction};
use crate::api::{Caller, Written};
use crate::error::Error;
use crate::sql::clones::{fill_of, stage_for_fill};
use crate::sql::query::SqlExecutor;
use crate::tables::keys;
use crate::tables::upload::Upload;
pub use diff::{BranchDiff, MergeConflict, TableDiff};
use plan::{Plan, TableRows};

mod columns;
mod diff;
mod keyed;
mod keyless;
mod names;
mod plan;
mod rows;
mod settings;

/// How often the branches are compared, if what was read keeps changing.
const TRIES_MAX: u32 = 4;

impl SqlExecutor {
    /// Must be called on the main branch.
    pub(crate) async fn diff_branch(&self, branch: &str) -> Result<BranchDiff, Error> {
        self.proposer.who.check_role(Role::Reader)?;
        for _ in 0..TRIES_MAX {
            let transaction = self.begin(Caller::default(), Isolation::Snapshot).await?;
            match Box::pin(Plan::of(self, branch, transaction.at)).await {
                Err(error) if is_race(&error) => {}
                plan => return Ok(plan?.diff),
            }
        }
        Err(Error::Contended { tries: TRIES_MAX })
    }

    /// Must be called on the main branch.
    pub(crate) async fn merge_branch(
        &self,
        caller: &Caller,
        branch: &str,
    ) -> Result<Written, Error> {
        let is_commit = |outcome: &Outcome| matches!(outcome, Outcome::Committed { .. });
        if let Some(first) = self.proposer.first_response(caller, is_commit).await? {
            return Ok(Written { index: first.index, count: 1 });
        }
        for _ in 0..TRIES_MAX {
            let tables = self.tables_of_branch(branch)?;
            let transaction = self.begin(caller.clone(), Isolation::Snapshot).await?;
            match Box::pin(transaction.merge(branch)).await {
                // The rejection of a sequence number is its final result.
                Err(error) if is_race(&error) && self.proposer.recorded_here(caller)?.is_none() => {
                }
                merged => {
                    let index = merged?;
                    self.tables.prune_purged(caller, &tables).await?;
                    return Ok(Written { index, count: 1 });
                }
            }
        }
        Err(Error::Contended { tries: TRIES_MAX })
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
    async fn merge(mut self, branch: &str) -> Result<LogIndex, Error> {
        let plan = Box::pin(Plan::of(&self.executor, branch, self.at)).await?;
        plan.diff.check(branch)?;
        let can_expect = self.executor.proposer.can_record_base().await?;
        for dataset in plan.dropped.iter().chain(plan.redefined.iter().filter(|_| !can_expect)) {
            self.depend_on(*dataset)?;
        }
        for TableRows { dataset, changes, .. } in &plan.rows {
            match &changes.keys_read {
                Some(keys) => self.depend_on_keys(*dataset, keys)?,
                None => self.depend_on(*dataset)?,
            }
        }
        let mut steps = Vec::from_iter(can_expect.then_some(Step::Catalog(plan.condition)));
        steps.extend(self.catalog_steps().into_iter().chain(plan.steps));
        let mut uploads = Vec::new();
        for table in plan.rows {
            self.stage(table, (&mut steps, &mut uploads)).await?;
        }
        let (name, unchanged_since) = (branch.to_owned(), Some(self.at));
        steps.push(Step::Catalog(CatalogChange::DropBranch { name, unchanged_since }));
        steps.extend(plan.last_steps);
        self.propose_steps((steps, uploads), Vec::new()).await
    }

    async fn stage(
        &self,
        TableRows { dataset, schema_version, changes }: TableRows,
        (steps, uploads): (&mut Vec<Step>, &mut Vec<Upload>),
    ) -> Result<(), Error> {
        let (tables, caller) = (&self.executor.tables, self.staging_caller());
        steps.extend(changes.is_truncated.then_some(Step::Truncate(dataset)));
        if !changes.keys.is_empty() {
            let (source, upload) =
                tables.stage_keys(&caller, dataset, &keys::blocks_of(changes.keys)?).await?;
            steps.push(Step::Tombstone(Tombstone { dataset, source, predicate: None }));
            uploads.push(upload);
        }
        let mut upload = Upload::new(tables, &caller);
        stage_for_fill(&mut upload, dataset, &changes.rows).await?;
        steps.extend(fill_of(&upload, dataset, schema_version));
        uploads.push(upload);
        Ok(())
    }
}
