//! The diff and the merge of a branch (ADR 0058).
//!
//! Both compute the same plan, from the branch, the main branch and their common base at one index.
//! A merge proposes it as one transaction, which also deletes the branch.

use alluvium_types::{CatalogFault, Rejection, Role};

use crate::api::{Caller, Written};
use crate::error::Error;
use crate::log::replay::Operation;
use crate::sql::query::SqlExecutor;
use crate::sql::transaction::Isolation;
use crate::tables::write::read_set::ReadSet;
use crate::tables::write::retry::STALE;
pub use diff::{BranchDiff, MergeConflict, TableDiff};
use plan::Plan;

mod columns;
mod constraints;
mod diff;
mod foreign_keys;
mod keyed;
mod keyless;
mod names;
pub(super) mod plan;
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
                    match Box::pin(Plan::of(executor, branch, transaction.index())).await {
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
        caller: &Caller,
        reads: &mut ReadSet,
        branch: &str,
    ) -> Result<Written, Error> {
        if let Some(first) = self.proposer.replay(caller, Operation::Commit).await? {
            return Ok(first);
        }
        let tables = self.tables_of_branch(branch)?;
        let transaction = self.begin(caller.clone(), Isolation::Snapshot).await?;
        let merged = Box::pin(transaction.merge_branch(branch, reads)).await;
        let index = match merged {
            // The rejection of a sequence number is its final result.
            Err(error) if is_race(&error) && !self.proposer.is_recorded(caller)? => {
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
