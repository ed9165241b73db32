//! The diff and the merge of a branch (ADR 0058).
//!
//! Both compare the branch and the main branch with their common base, at one index. A merge is one
//! transaction, which also deletes the branch.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_state_machine::{OnBranch, catalog};
use alluvium_types::{
    CatalogChange, CatalogFault, DatasetId, DatasetKey, DatasetName, Evolve, Incarnation, LogIndex,
    Outcome, Rejection, Role, SchemaVersion, Step, Tombstone,
};

use super::{Isolation, Transaction};
use crate::api::{Caller, Written};
use crate::error::{Error, StatementFault};
use crate::sql::clones::{fill_of, stage_for_fill};
use crate::sql::query::SqlExecutor;
use crate::tables::keys;
use crate::tables::upload::Upload;
use rows::{Comparison, RowChanges};

mod rows;

/// How often a merge compares again, because one of its tables was written to meanwhile.
const TRIES_MAX: u32 = 4;
/// The conflicts that a diff lists, and those that the error of a merge names.
const CONFLICTS_LISTED: usize = 1_000;
const CONFLICTS_NAMED: usize = 5;

/// What a merge of a branch would do to the main branch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct BranchDiff {
    /// The index at which they were compared.
    pub index: LogIndex,
    /// The tables that the branch has changed, by name.
    pub tables: Vec<TableDiff>,
    /// The first 1,000 conflicts. With any, a merge fails.
    pub conflicts: Vec<MergeConflict>,
}

/// What a merge would do to one table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TableDiff {
    /// Its name.
    pub table: String,
    /// `created`, `dropped`, `replaced`, `altered` (its columns, and maybe rows), `truncated` (it
    /// has no key) or `changed`.
    pub change: &'static str,
    /// Keys, or rows of a table without a key, that are added to an existing table.
    pub inserted: u64,
    /// Keys whose rows are replaced.
    pub updated: u64,
    /// Keys that are deleted.
    pub deleted: u64,
    /// The number of its conflicts.
    pub conflicts: u64,
}

/// A change of the branch that cannot be merged.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MergeConflict {
    /// The table.
    pub table: String,
    /// The values of the key; empty for a conflict of the whole table.
    pub key: Vec<String>,
    /// What each side did.
    pub reason: &'static str,
}

impl BranchDiff {
    /// Adds a conflict of the last table.
    fn conflict(&mut self, key: Vec<String>, reason: &'static str) {
        let table = self.last();
        table.conflicts += 1;
        let table = table.table.clone();
        if self.conflicts.len() < CONFLICTS_LISTED {
            self.conflicts.push(MergeConflict { table, key, reason });
        }
    }

    fn last(&mut self) -> &mut TableDiff {
        self.tables.last_mut().expect("a table was begun")
    }

    fn begin(&mut self, table: &str, change: &'static str) {
        self.tables.push(TableDiff { table: table.to_owned(), change, ..TableDiff::default() });
    }

    fn check(&self, branch: &str) -> Result<(), Error> {
        let count = self.tables.iter().map(|table| table.conflicts).sum();
        let named = self.conflicts.iter().take(CONFLICTS_NAMED).map(|conflict| {
            let MergeConflict { table, key, reason } = conflict;
            match key.is_empty() {
                true => format!("table {table}: {reason}"),
                false => format!("table {table}, key ({}): {reason}", key.join(", ")),
            }
        });
        let (branch, named) = (branch.to_owned(), named.collect());
        if count == 0 {
            Ok(())
        } else {
            Err(StatementFault::MergeConflicts { branch, count, named }.into())
        }
    }
}

/// What to do to the main branch.
#[derive(Default)]
struct Merge {
    diff: BranchDiff,
    dropped: Vec<DatasetKey>,
    /// Tables of the branch, with their names.
    created: Vec<(DatasetName, DatasetKey)>,
    changed: Vec<RowChanges>,
}

impl SqlExecutor {
    /// Must be called on the main branch.
    pub(crate) async fn diff_branch(&self, branch: &str) -> Result<BranchDiff, Error> {
        self.proposer.who.check_role(Role::Reader)?;
        let transaction = self.begin(Caller::default(), Isolation::Snapshot).await?;
        Ok(Box::pin(transaction.compare(branch)).await?.diff)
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
                Err(Error::Rejected(
                    Rejection::ExpectedIndex { .. }
                    | Rejection::Catalog(CatalogFault::BranchChanged(_)),
                )) if self.proposer.recorded_here(caller)?.is_none() => {}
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

impl Transaction {
    async fn compare(&self, branch: &str) -> Result<Merge, Error> {
        let view = self.executor.cx.store.as_ref();
        let base =
            catalog::branch(view, branch)?.map(|it| it.index).filter(|base| *base <= self.at);
        let missing =
            || Error::Rejected(Rejection::Catalog(CatalogFault::BranchNotFound(branch.to_owned())));
        let base = base.ok_or_else(missing)?;
        let names =
            |branch, at| catalog::names(&OnBranch::new(view, branch), at).map(BTreeMap::from_iter);
        let (ours_then, ours) = (names(Some(branch), base)?, names(Some(branch), self.at)?);
        let (theirs_then, theirs) = (names(None, base)?, names(None, self.at)?);
        let has_changed =
            |table: DatasetKey| catalog::counters(view, table).map(|it| base < it.changed_at);
        let (on_branch, mut merge) = (self.executor.on_branch(Some(branch)), Merge::default());
        merge.diff.index = self.at;
        for name in BTreeSet::from_iter(ours_then.keys().chain(ours.keys())) {
            let (before, after) = (ours_then.get(name).copied(), ours.get(name).copied());
            let main = theirs.get(name).copied();
            let is_same_table = before.is_some() && main == theirs_then.get(name).copied();
            if let Some(table) = after.filter(|_| before == after) {
                if !has_changed(table)? {
                    continue;
                }
                merge.diff.begin(name, "changed");
                if !is_same_table {
                    merge.diff.conflict(Vec::new(), "changed on the branch, dropped on main");
                    continue;
                }
                let comparison = Comparison {
                    main: &self.executor,
                    branch: &on_branch,
                    name,
                    base,
                    at: self.at,
                };
                merge.changed.extend(Box::pin(comparison.run(&mut merge.diff)).await?);
                continue;
            }
            merge.diff.begin(
                name,
                if before.is_none() {
                    "created"
                } else if after.is_none() {
                    "dropped"
                } else {
                    "replaced"
                },
            );
            match main {
                None => {}
                Some(main) if is_same_table && !has_changed(main)? => merge.dropped.push(main),
                Some(_) if before.is_none() => merge.diff.conflict(Vec::new(), "created on both"),
                Some(_) => {
                    merge.diff.conflict(Vec::new(), "dropped on the branch, changed on main")
                }
            }
            if let Some(table) = after {
                merge.created.push((name.parse()?, table));
            }
        }
        Ok(merge)
    }

    async fn merge(mut self, branch: &str) -> Result<LogIndex, Error> {
        let Merge { diff, dropped, created, changed } = self.compare(branch).await?;
        diff.check(branch)?;
        for dataset in dropped {
            self.depend_on(dataset)?;
            let trash = self.executor.tables.trash_of(dataset).await?;
            self.push(trash.map_or(Step::Drop(alluvium_types::Drop { dataset }), Step::Catalog))?;
        }
        for table in &changed {
            match table.is_truncated || !table.columns.is_empty() {
                true => self.depend_on(table.dataset)?,
                false => self.depend_on_keys(table.dataset, &table.keys)?,
            }
        }
        let (mut steps, mut uploads) = (self.catalog_steps(), Vec::new());
        for (name, source) in created {
            let dataset = DatasetKey { id: DatasetId::of(&name), incarnation: Incarnation::UNMADE };
            steps.push(Step::Catalog(CatalogChange::Clone {
                source,
                at: None,
                name,
                branch: None,
            }));
            steps.push(Step::Catalog(CatalogChange::Materialize { dataset }));
        }
        for table in changed {
            self.stage(table, (&mut steps, &mut uploads)).await?;
        }
        let (name, unchanged_since) = (branch.to_owned(), Some(self.at));
        steps.push(Step::Catalog(CatalogChange::DropBranch { name, unchanged_since }));
        self.propose_steps((steps, uploads), (self.key_conditions()?, Vec::new())).await
    }

    async fn stage(
        &self,
        table: RowChanges,
        (steps, uploads): (&mut Vec<Step>, &mut Vec<Upload>),
    ) -> Result<(), Error> {
        let RowChanges { dataset, mut schema_version, columns, is_truncated, keys, rows } = table;
        let (tables, caller) = (&self.executor.tables, self.staging_caller());
        steps.extend(is_truncated.then_some(Step::Truncate(dataset)));
        if !columns.is_empty() {
            steps.push(Step::Evolve(Evolve { dataset, changes: columns }));
            schema_version = SchemaVersion(schema_version.0 + 1);
        }
        if !keys.is_empty() {
            let (source, upload) =
                tables.stage_keys(&caller, dataset, &keys::blocks_of(keys)?).await?;
            steps.push(Step::Tombstone(Tombstone { dataset, source, predicate: None }));
            uploads.push(upload);
        }
        let mut upload = Upload::new(tables, &caller);
        stage_for_fill(&mut upload, dataset, &rows).await?;
        steps.extend(fill_of(&upload, dataset, schema_version));
        uploads.push(upload);
        Ok(())
    }
}
