//! The list of a branch's changes and conflicts.

use alluvium_types::LogIndex;

use crate::error::{Error, StatementFault};

/// The conflicts that a diff lists, and those that the error of a merge names.
const CONFLICTS_LISTED: usize = 1_000;
const CONFLICTS_NAMED: usize = 5;

/// What a merge of a branch would do to the main branch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct BranchDiff {
    /// The index at which they were compared.
    pub index: LogIndex,
    /// The tables and schemas that the branch has changed, by name.
    pub tables: Vec<TableDiff>,
    /// The first 1,000 conflicts. With any, a merge fails.
    pub conflicts: Vec<MergeConflict>,
}

/// What a merge would do to one table or schema.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TableDiff {
    /// Its name on the branch; if it was dropped, its name in the base.
    pub table: String,
    /// The first that applies of `created`, `dropped`, `replaced`, `renamed`, `truncated` (it has no
    /// key), `altered` (its columns or settings) and `changed`. A schema has `schema created`,
    /// `schema dropped` or `schema altered`.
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
    /// The table or schema.
    pub table: String,
    /// The values of the key; empty for a conflict of the whole table.
    pub key: Vec<String>,
    /// What each side did.
    pub reason: &'static str,
    /// The column or setting, or why the main branch refuses the change.
    pub detail: Option<String>,
}

impl MergeConflict {
    /// Returns the reason with its detail.
    #[must_use]
    pub fn explanation(&self) -> String {
        match &self.detail {
            Some(detail) => format!("{}: {detail}", self.reason),
            None => self.reason.to_owned(),
        }
    }
}

/// The part of a diff that is about one table or schema.
pub(super) struct Report {
    pub(super) summary: TableDiff,
    conflicts: Vec<MergeConflict>,
}

impl Report {
    pub(super) fn new(name: &str, change: &'static str) -> Self {
        let summary = TableDiff { table: name.to_owned(), change, ..TableDiff::default() };
        Self { summary, conflicts: Vec::new() }
    }

    pub(super) fn has_conflict(&self) -> bool {
        0 < self.summary.conflicts
    }

    /// Adds a conflict of the whole table or schema.
    pub(super) fn conflict(&mut self, reason: &'static str, detail: Option<String>) {
        self.key_conflict(Vec::new(), reason, detail);
    }

    pub(super) fn key_conflict(
        &mut self,
        key: Vec<String>,
        reason: &'static str,
        detail: Option<String>,
    ) {
        self.summary.conflicts += 1;
        if self.conflicts.len() < CONFLICTS_LISTED {
            let table = self.summary.table.clone();
            self.conflicts.push(MergeConflict { table, key, reason, detail });
        }
    }
}

impl BranchDiff {
    pub(super) fn of(index: LogIndex, mut reports: Vec<Report>) -> Self {
        let mut diff = Self { index, ..Self::default() };
        reports.sort_by(|a, b| a.summary.table.cmp(&b.summary.table));
        for Report { summary, conflicts } in reports {
            diff.tables.push(summary);
            diff.conflicts.extend(conflicts);
            diff.conflicts.truncate(CONFLICTS_LISTED);
        }
        diff
    }

    /// Fails if there is a conflict.
    pub(crate) fn check(&self, branch: &str) -> Result<(), Error> {
        let count = self.tables.iter().map(|table| table.conflicts).sum();
        let kinds = self.tables.iter().flat_map(|it| {
            let kind = if it.change.starts_with("schema") { "schema" } else { "table" };
            (0..it.conflicts).map(move |_| kind)
        });
        let named = kinds.zip(&self.conflicts).take(CONFLICTS_NAMED).map(|(kind, conflict)| {
            let (name, reason) = (&conflict.table, conflict.explanation());
            match conflict.key.is_empty() {
                true => format!("{kind} {name}: {reason}"),
                false => format!("{kind} {name}, key ({}): {reason}", conflict.key.join(", ")),
            }
        });
        let (branch, named) = (branch.to_owned(), named.collect());
        match count {
            0 => Ok(()),
            _ => Err(StatementFault::MergeConflicts { branch, count, named }.into()),
        }
    }
}
