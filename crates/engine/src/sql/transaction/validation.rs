//! Validation of the keys that a transaction depends on, and its commit under that condition.
//!
//! The proposer checks the applied entries, and leaves only those in flight to the state machine.
//! That knows the keys of small writes alone, and rejects the commit after any other. The proposer
//! then reads their keys from the change feed, and proposes again (ADR 0051).

use std::collections::BTreeSet;

use alluvium_query::{CHANGE_COLUMN, QueryRequest, Scan};
use alluvium_rows::KeyEncoder;
use alluvium_state_machine::catalog::{self, KeyCheck};
use alluvium_types::limits::{TRANSACTION_STEPS_MAX, UNCHANGED_KEYS_MAX};
use alluvium_types::{DatasetKey, KeySet, LogIndex, Rejection, RowWrite, Step};
use arrow::array::AsArray as _;
use futures::StreamExt as _;
use xxhash_rust::xxh3::xxh3_64;

use super::Transaction;
use crate::error::Error;
use crate::log::targets::Target;
use crate::tables::conflicts::Unchanged;
use crate::tables::upload::Upload;

/// How often a commit is proposed, or a table's changes are read, because it has changed again.
const TRIES_MAX: u32 = 32;

/// Keys of one table that must not change.
#[derive(Debug)]
pub(super) struct KeyDependency {
    keys: KeySet,
    /// Longer hashes of the same keys. Two large sets nearly always share one of 32 bits.
    hashes: Vec<u64>,
    /// They are known to be unchanged up to this index.
    pub(super) checked: LogIndex,
}

impl KeyDependency {
    pub(super) fn new(dataset: DatasetKey) -> Self {
        let keys = KeySet { dataset, hashes: Vec::new() };
        Self { keys, hashes: Vec::new(), checked: LogIndex(0) }
    }

    /// Adds keys that were read at an index.
    pub(super) fn extend<'a>(
        &mut self,
        keys: impl Iterator<Item = &'a Vec<u8>> + Clone,
        at: LogIndex,
    ) {
        self.keys.extend(keys.clone());
        self.hashes.extend(keys.map(|key| xxh3_64(key)));
        self.checked = at;
    }
}

/// What the records of recent writes show of some keys.
pub(super) enum Overlap {
    /// None has changed up to this index.
    NoneUntil(LogIndex),
    /// The entry at this index has changed one.
    Certain(LogIndex),
    /// The entry at this index may have changed one.
    Possible(LogIndex),
}

/// What the state machine checks.
struct Conditions {
    /// Tables, each with its last change.
    tables: Vec<(DatasetKey, LogIndex)>,
    keys: Unchanged,
}

impl Transaction {
    pub(super) fn overlap(&self, keys: &KeySet, since: LogIndex) -> Result<Overlap, Error> {
        let view = self.executor.cx.view();
        let actual = match catalog::check_keys(view, keys, since)? {
            KeyCheck::UnchangedUntil(index) => return Ok(Overlap::NoneUntil(index)),
            KeyCheck::ChangedAt(actual) => actual,
        };
        // Only a change without a record conflicts with the empty set.
        let empty = KeySet { dataset: keys.dataset, hashes: Vec::new() };
        Ok(match catalog::check_keys(view, &empty, LogIndex(actual.0 - 1))? {
            KeyCheck::UnchangedUntil(_) if keys.hashes.len() <= UNCHANGED_KEYS_MAX => {
                Overlap::Certain(actual)
            }
            KeyCheck::UnchangedUntil(_) | KeyCheck::ChangedAt(_) => Overlap::Possible(actual),
        })
    }

    /// Fails if an applied entry has changed a key that the transaction depends on.
    pub(super) async fn validate(&mut self) -> Result<(), Error> {
        for dataset in Vec::from_iter(self.unchanged_keys.keys().copied()) {
            let checked = self.unchanged_until(&self.unchanged_keys[&dataset]).await?;
            self.unchanged_keys.entry(dataset).and_modify(|keys| keys.checked = checked);
        }
        Ok(())
    }

    async fn unchanged_until(&self, keys: &KeyDependency) -> Result<LogIndex, Error> {
        let (cx, dataset, mut since) = (&self.executor.cx, keys.keys.dataset, keys.checked);
        for _ in 0..TRIES_MAX {
            let actual = match self.overlap(&keys.keys, since)? {
                Overlap::NoneUntil(index) => return Ok(index),
                Overlap::Certain(actual) => return Err(self.conflict_in(dataset, actual)),
                Overlap::Possible(actual) => actual,
            };
            cx.wait_applied(actual).await?;
            let upto = cx.applied();
            // If the changes cannot be read, the conflict stands.
            if !matches!(Box::pin(self.has_changed(keys, (since, upto))).await, Ok(false)) {
                return Err(self.conflict_in(dataset, actual));
            }
            since = upto;
        }
        Ok(since)
    }

    /// Returns whether the change feed of a range has one of the keys, or a change of the whole
    /// table.
    async fn has_changed(
        &self,
        keys: &KeyDependency,
        (since, upto): (LogIndex, LogIndex),
    ) -> Result<bool, Error> {
        let (view, tables) = (self.executor.cx.view(), &self.executor.tables);
        let dataset = keys.keys.dataset;
        let (Some(before), Some(record)) =
            (catalog::dataset(view, dataset, since)?, catalog::dataset(view, dataset, upto)?)
        else {
            return Ok(true);
        };
        if record.dropped || record.name != before.name {
            return Ok(true);
        }
        let schema = catalog::schema(view, dataset, record.schema_version, upto)?;
        let target = Target { record, schema };
        let _lease = tables.inventory.leases.take(upto);
        tables.inventory.await_files(upto, false).await?;
        let columns = [&[CHANGE_COLUMN.to_owned()], &target.schema.key_columns[..]].concat();
        let query = Scan::of_changes(dataset, since).columns(&columns);
        let mut changes = tables.query.run(query, QueryRequest::at(upto)).await?;
        let (encoder, mut hashes) = (KeyEncoder::new(&target.schema)?, keys.hashes.clone());
        hashes.sort_unstable();
        let mut is_found = false;
        while let (false, Some(batch)) = (is_found, changes.next().await) {
            let batch = batch?;
            let is_of_row = |kind| matches!(kind, Some("insert" | "delete"));
            let kinds = batch.column(0).as_string_opt::<i32>();
            if !kinds.is_some_and(|kinds| kinds.iter().all(is_of_row)) {
                return Ok(true);
            }
            encoder.encode_rows(&batch, |_, key| {
                is_found |= hashes.binary_search(&xxh3_64(key)).is_ok();
                Ok(())
            })?;
        }
        Ok(is_found)
    }

    /// Returns the tables for which the commit has a condition on the last change: those that the
    /// transaction depends on as a whole, and those whose keys the entry cannot name.
    pub(super) fn guarded_tables(&self) -> Result<BTreeSet<DatasetKey>, Error> {
        let mut tables = BTreeSet::from_iter(self.unchanged.keys().copied());
        let is_by_key =
            !self.unchanged_keys.is_empty() && self.executor.proposer.can_write_by_key()?;
        let mut left = if is_by_key { UNCHANGED_KEYS_MAX } else { 0 };
        for (dataset, dependency) in &self.unchanged_keys {
            match left.checked_sub(dependency.keys.hashes.len()) {
                Some(rest) => left = rest,
                None => tables.extend([*dataset]),
            }
        }
        Ok(tables)
    }

    async fn conditions(&mut self) -> Result<Conditions, Error> {
        let (guarded, mut tables) = (self.guarded_tables()?, self.unchanged.clone());
        self.validate().await?;
        let mut keys = Vec::new();
        for (&dataset, dependency) in &self.unchanged_keys {
            if guarded.contains(&dataset) {
                // If the table has changed since the check, the condition has to fail.
                let changed_at = catalog::counters(self.executor.cx.view(), dataset)?.changed_at;
                tables.insert(dataset, changed_at.min(dependency.checked));
            } else {
                keys.push((dependency.keys.clone(), dependency.checked));
            }
        }
        Ok(Conditions { tables: Vec::from_iter(tables), keys })
    }

    /// Proposes a write on the condition that nothing that the transaction depends on has changed.
    /// Unless it is a list of steps, at most its own table is among [`Self::guarded_tables`].
    pub(super) async fn propose_validated(
        &mut self,
        (write, body): (RowWrite, &[u8]),
        uploads: &mut [Upload],
        written: Vec<KeySet>,
    ) -> Result<LogIndex, Error> {
        let mut tries = 1;
        loop {
            let Conditions { tables, keys } = self.conditions().await?;
            let (mut caller, mut write) = (self.caller.clone(), write.clone());
            if let RowWrite::Transaction(transaction) = &mut write {
                guard(&mut transaction.steps, tables)?;
            } else {
                caller.expected_index = tables.first().map(|(_, changed_at)| *changed_at);
            }
            let command = self.executor.tables.command_of(write, keys, written.clone())?;
            let proposal = self.executor.proposer.propose(&caller, command, body);
            match Upload::commit(&mut *uploads, proposal).await {
                // The rejection of a sequence number may be its final result.
                Err(Error::Rejected(Rejection::ExpectedIndex { actual, .. }))
                    if caller.session.is_none()
                        && tries < TRIES_MAX
                        && self.is_unchecked(actual) =>
                {
                    tries += 1;
                }
                response => return Ok(response?.index),
            }
        }
    }

    /// Returns whether a change at an index may be one of a table whose keys were checked before it.
    fn is_unchecked(&self, actual: LogIndex) -> bool {
        self.unchanged_keys.iter().any(|(dataset, keys)| {
            let counters = catalog::counters(self.executor.cx.view(), *dataset);
            keys.checked < actual && counters.is_ok_and(|now| actual <= now.changed_at)
        })
    }
}

/// Puts the conditions on whole tables before the steps, in the oldest format that can.
fn guard(steps: &mut Vec<Step>, tables: Vec<(DatasetKey, LogIndex)>) -> Result<(), Error> {
    if steps.len() + tables.len() <= TRANSACTION_STEPS_MAX {
        let step = |(dataset, changed_at)| Step::Unchanged { dataset, changed_at };
        steps.splice(0..0, tables.into_iter().map(step));
    } else if !tables.is_empty() {
        steps.insert(0, Step::AllUnchanged(tables));
    }
    let (value, limit) = (steps.len() as u64, TRANSACTION_STEPS_MAX as u64);
    match value <= limit {
        true => Ok(()),
        false => Err(Error::TooLarge { what: "transaction (in steps)", value, limit }),
    }
}
