//! What a transaction depends on, and its error if that conflicts with a concurrent write.
//!
//! Statements record what they have read. What the transaction overwrites or removes is taken from
//! its changes at the commit, so that no kind of statement can omit it.
//!
//! A rejection is a stored format and has no table in it, so the table is looked up afterwards.

use std::collections::BTreeSet;
use std::sync::Arc;

use alluvium_state_machine::catalog;
use alluvium_stdx::plant::is_awake;
use alluvium_types::{DatasetKey, DatasetName, Definition, LogIndex, Object, Rejection, Step};

use super::define::{dropped_table, table_of};

use super::{Isolation, Transaction};
use crate::error::Error;
use crate::sql::transaction::define::registered;
use crate::tables::write::is_new;
use crate::tables::write::key_list::KeyList;
use crate::tables::write::read_set::KeyDependency;

/// How a transaction has used its tables. A rollback to a savepoint does not undo it.
#[derive(Debug, Default)]
pub(super) struct Usage {
    /// The tables that it has read.
    pub(super) read: BTreeSet<DatasetKey>,
    /// The tables with a key in which it has looked for rows to change, whether it found any or not.
    pub(super) searched: BTreeSet<DatasetKey>,
    /// The number of statements that may have changed something.
    pub(super) statements: usize,
    /// See [`Transaction::implicit`].
    pub(super) is_implicit: bool,
}

impl Transaction {
    /// Makes the transaction report a conflict as [`Error::WriteConflict`], which names the table,
    /// where it can. The default is [`Rejection::ExpectedIndex`]; both have the same kind.
    #[must_use]
    pub fn naming_conflicts(mut self) -> Self {
        self.reads.names_conflicts = true;
        self
    }

    /// Declares whether the transaction only makes one request atomic, and its client has not asked
    /// for a snapshot. Its upserts into a table that it has not read then never conflict, unless
    /// they rewrite files, and nor does a `TRUNCATE` or `DROP` that is its only statement.
    #[must_use]
    pub fn implicit(mut self, is_implicit: bool) -> Self {
        self.usage.is_implicit = is_implicit;
        self
    }

    /// Records a read of some keys, or of the whole table, if the isolation level checks reads.
    pub(super) async fn depend_on_read(
        &mut self,
        dataset: DatasetKey,
        keys: Option<KeyList>,
    ) -> Result<(), Error> {
        self.usage.read.insert(dataset);
        match (&mut self.alone, self.isolation, keys) {
            (Some(alone), _, keys) => alone.reads.push((dataset, keys)),
            (None, Isolation::Snapshot, _) => {}
            (None, Isolation::Serializable, Some(keys)) => {
                self.depend_on_keys(dataset, &keys).await?
            }
            (None, Isolation::Serializable, None) => self.depend_on(dataset)?,
        }
        Ok(())
    }

    pub(super) async fn depend_on_keys(
        &mut self,
        dataset: DatasetKey,
        keys: &KeyList,
    ) -> Result<(), Error> {
        self.reads.add_keys(&self.executor.tables, dataset, keys).await
    }

    pub(super) fn depend_on(&mut self, dataset: DatasetKey) -> Result<(), Error> {
        self.reads.add_table(&self.executor.cx, dataset)
    }

    /// Adds the dependencies without which the commit would undo a concurrent write.
    pub(super) async fn depend_on_changes(&mut self) -> Result<(), Error> {
        let (pending, mut removed) = (Arc::clone(&self.pending), Vec::new());
        for (dataset, changed) in pending.changes() {
            if is_new(dataset) || changed.is_empty() {
                continue;
            }
            self.check_not_replaced(dataset)?;
            removed.extend(
                (changed.is_all && !self.backfills.contains_key(&dataset)).then_some(dataset),
            );
            if !self.is_blind(dataset) && !is_awake("upsert-without-dependency") {
                self.depend_on_keys(dataset, &KeyList::of(changed.hidden.iter())).await?;
            }
            // A new row may stand in for one that another `UPDATE` or `DELETE` did not find.
            if self.usage.searched.contains(&dataset)
                && self.alone.is_none()
                && !self.reads.covers(dataset)
            {
                let keys = self
                    .executor
                    .tables
                    .key_list(&self.table(dataset)?.schema, &changed.rows)
                    .await?;
                self.depend_on_keys(dataset, &keys).await?;
            }
        }
        for step in self.steps.iter().map(|it| &it.step) {
            table_of(step).map_or(Ok(()), |dataset| self.check_not_replaced(dataset))?;
            removed.extend(dropped_table(step));
            if let Step::Define(Definition::Rename(Object::Dataset(dataset), _)) = step {
                removed.extend(self.is_superseded(*dataset).then_some(*dataset));
            }
        }
        removed.retain(|dataset| !self.is_blind(*dataset) || 1 < self.usage.statements);
        removed.into_iter().try_for_each(|dataset| self.depend_on(dataset))
    }

    /// Returns whether a write of a table owes nothing to the snapshot, and so can count as later
    /// than all concurrent ones.
    fn is_blind(&self, dataset: DatasetKey) -> bool {
        self.usage.is_implicit && !self.usage.read.contains(&dataset)
    }

    /// Returns whether a table that the transaction renames may have been copied, or has another
    /// renamed into its place. dbt drops such a table after the commit.
    fn is_superseded(&self, dataset: DatasetKey) -> bool {
        let name = self.first_name(dataset);
        let takes_name = |step: &Step| matches!(step, Step::Define(Definition::Rename(_, to)) if Some(to) == name.as_ref());
        self.usage.read.contains(&dataset) || self.steps.iter().any(|it| takes_name(&it.step))
    }

    /// Returns the name that a table had when the transaction began.
    fn first_name(&self, dataset: DatasetKey) -> Option<DatasetName> {
        let record = |at| catalog::dataset(self.executor.cx.view(), dataset, at).ok().flatten();
        // A purge leaves only the last record.
        Some(record(self.at).or_else(|| record(LogIndex::MAX))?.name)
    }

    /// Fails if another table has taken the name of one, because it would lack the changes.
    fn check_not_replaced(&self, dataset: DatasetKey) -> Result<(), Error> {
        let Some(name) = self.first_name(dataset) else { return Ok(()) };
        let view = self.executor.proposer.names();
        match catalog::key_of(view, &name, LogIndex::MAX)? {
            Some(other) if other != dataset => {
                let actual = catalog::counters(view, other)?.changed_at;
                Err(self.reads.conflict(Some(name.to_string()), self.at, actual))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Adds the table to the error of a commit, if that is a conflict.
    pub(super) fn name_conflict(&self, error: Error) -> Error {
        let Error::Rejected(Rejection::ExpectedIndex { expected, actual }) = error else {
            return error;
        };
        self.reads.conflict(self.changed_table(expected), expected, actual)
    }

    /// Returns the first table, in the order of the commit's steps, whose condition `expected` no
    /// longer holds. Zero is the condition of a table to be created.
    fn changed_table(&self, expected: LogIndex) -> Option<String> {
        let (cx, view) = (&self.executor.cx, self.executor.proposer.names());
        if expected == LogIndex(0) {
            let mut names = self.steps.iter().filter_map(|it| Some(&registered(&it.step)?.name));
            let taken = names.find(|name| {
                let found = catalog::key_of(view, name, LogIndex::MAX);
                matches!(found, Ok(Some(table)) if catalog::created_at(view, table).is_ok_and(|at| self.at < at))
            });
            return taken.map(ToString::to_string);
        }
        let has_changed = |dataset: DatasetKey| {
            catalog::counters(view, dataset).is_ok_and(|now| now.changed_at != expected)
        };
        let mut conditions = self.reads.tables.iter();
        let failed = conditions.find(|(dataset, at)| **at == expected && has_changed(**dataset));
        let is_stale = |(dataset, keys): &(&DatasetKey, &KeyDependency)| {
            catalog::counters(view, **dataset).is_ok_and(|now| keys.checked < now.changed_at)
        };
        let by_key = || self.reads.keys.iter().find(is_stale).map(|(dataset, _)| dataset);
        failed.map(|(dataset, _)| dataset).or_else(by_key).map(|dataset| cx.name_of(*dataset))
    }
}
