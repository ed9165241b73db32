//! What a transaction depends on, and its error if that conflicts with a concurrent write.
//!
//! A rejection is a stored format and has no table in it, so the table is looked up afterwards.

use alluvium_state_machine::catalog::{self, KeyCheck};
use alluvium_types::limits::UNCHANGED_KEYS_MAX;
use alluvium_types::{DatasetKey, Incarnation, KeySet, LogIndex, RegisterWith, Rejection, Step};

use super::{Isolation, Transaction};
use crate::error::Error;
use crate::tables::conflicts::Unchanged;

impl Transaction {
    /// Makes the transaction report a conflict as [`Error::WriteConflict`], which names the table,
    /// where it can. The default is [`Rejection::ExpectedIndex`]; both have the same kind.
    #[must_use]
    pub fn naming_conflicts(self) -> Self {
        Self { names_conflicts: true, ..self }
    }

    /// Records a read of some keys, or of the whole table, if the isolation level checks reads.
    pub(super) fn depend_on_read(
        &mut self,
        dataset: DatasetKey,
        keys: Option<Vec<Vec<u8>>>,
    ) -> Result<(), Error> {
        if self.isolation == Isolation::Snapshot && self.serializable_table != Some(dataset) {
            return Ok(());
        }
        match keys {
            Some(keys) => self.depend_on_keys(dataset, &keys),
            None => self.depend_on(dataset),
        }
    }

    /// Fails if one of the keys has changed since the transaction began, and makes the commit fail
    /// if one changes until then.
    pub(super) fn depend_on_keys(
        &mut self,
        dataset: DatasetKey,
        keys: &[Vec<u8>],
    ) -> Result<(), Error> {
        if keys.is_empty() || self.is_covered(dataset) {
            return Ok(());
        }
        let known: usize = self.unchanged_keys.values().map(|set| set.hashes.len()).sum();
        if UNCHANGED_KEYS_MAX < known + keys.len() || !self.executor.proposer.can_write_by_key()? {
            return self.depend_on(dataset);
        }
        self.check_keys(&KeySet::of(dataset, keys))?;
        let empty = || KeySet { dataset, hashes: Vec::new() };
        self.unchanged_keys.entry(dataset).or_insert_with(empty).extend(keys);
        Ok(())
    }

    /// The same for a whole table.
    pub(super) fn depend_on(&mut self, dataset: DatasetKey) -> Result<(), Error> {
        if self.is_covered(dataset) {
            return Ok(());
        }
        let actual = catalog::counters(self.executor.cx.view(), dataset)?.changed_at;
        if self.at < actual {
            return Err(self.conflict(Some(self.executor.cx.name_of(dataset)), self.at, actual));
        }
        self.unchanged.insert(dataset, actual);
        self.unchanged_keys.remove(&dataset);
        Ok(())
    }

    /// Returns whether no concurrent change of a table can go unnoticed.
    fn is_covered(&self, dataset: DatasetKey) -> bool {
        dataset.incarnation == Incarnation::UNMADE || self.unchanged.contains_key(&dataset)
    }

    /// Returns the index up to which the keys are unchanged.
    fn check_keys(&self, keys: &KeySet) -> Result<LogIndex, Error> {
        match catalog::check_keys(self.executor.cx.view(), keys, self.at)? {
            KeyCheck::UnchangedUntil(index) => Ok(index),
            KeyCheck::ChangedAt(actual) => {
                Err(self.conflict(Some(self.executor.cx.name_of(keys.dataset)), self.at, actual))
            }
        }
    }

    /// Returns the commit's conditions on keys. What is applied here is checked now, which leaves
    /// only the entries in flight to the state machine.
    pub(super) fn key_conditions(&self) -> Result<Unchanged, Error> {
        self.unchanged_keys
            .values()
            .map(|keys| Ok((keys.clone(), self.check_keys(keys)?)))
            .collect()
    }

    fn conflict(&self, table: Option<String>, expected: LogIndex, actual: LogIndex) -> Error {
        match table.filter(|_| self.names_conflicts) {
            Some(table) => Error::WriteConflict { table, actual },
            None => Error::Rejected(Rejection::ExpectedIndex { expected, actual }),
        }
    }

    /// Adds the table to the error of a commit, if that is a conflict.
    pub(super) fn name_conflict(&self, error: Error) -> Error {
        let Error::Rejected(Rejection::ExpectedIndex { expected, actual }) = error else {
            return error;
        };
        self.conflict(self.changed_table(expected), expected, actual)
    }

    /// Returns the first table, in the order of the commit's steps, whose condition `expected` no
    /// longer holds. Zero is the condition of a table to be created.
    fn changed_table(&self, expected: LogIndex) -> Option<String> {
        let (cx, view) = (&self.executor.cx, self.executor.proposer.names());
        if expected == LogIndex(0) {
            let mut names = self.steps.iter().filter_map(|it| {
                let (Step::Create(table) | Step::CreateWith(RegisterWith { register: table, .. })) =
                    &it.step
                else {
                    return None;
                };
                Some(&table.name)
            });
            let taken = names.find(|name| {
                let found = catalog::key_of(view, name, LogIndex::MAX);
                matches!(found, Ok(Some(table)) if self.at.0 < table.incarnation.0)
            });
            return taken.map(ToString::to_string);
        }
        let has_changed = |dataset: DatasetKey| {
            catalog::counters(view, dataset).is_ok_and(|now| now.changed_at != expected)
        };
        let mut conditions = self.unchanged.iter();
        let failed = conditions.find(|(dataset, at)| **at == expected && has_changed(**dataset));
        let by_key = || self.unchanged_keys.values().find(|keys| self.check_keys(keys).is_err());
        let failed = failed.map(|(dataset, _)| *dataset).or_else(|| Some(by_key()?.dataset));
        failed.map(|dataset| cx.name_of(dataset))
    }
}
