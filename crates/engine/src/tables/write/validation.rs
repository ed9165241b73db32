//! Validation of the keys that a write depends on, and its commit under that condition.
//!
//! The proposer checks the applied entries, and leaves only those in flight to the state machine.
//! That knows the keys of small writes alone, and rejects the commit after any other. The proposer
//! then reads their keys from the change feed, and proposes again (ADR 0051).

use std::collections::BTreeSet;

use alluvium_query::{CHANGE_COLUMN, Hashes, QueryRequest, Scan};
use alluvium_state_machine::catalog::{self};
use alluvium_types::limits::{TRANSACTION_STEPS_MAX, UNCHANGED_KEYS_MAX, WRITTEN_KEYS_MAX};
use alluvium_types::{DatasetKey, KeyedWrite, LogIndex, Rejection, RowWrite, Schema, Step};
use arrow::array::AsArray as _;
use arrow::record_batch::RecordBatch;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};

use xxhash_rust::xxh3::xxh3_128;

use super::constraints::UniqueValues;
use super::{Entry, WriteSet};
use crate::api::Caller;
use crate::error::Error;
use crate::log::replay::RequestHash;
use crate::log::routing::Route;
use crate::log::targets::Target;
use crate::tables::conflicts::Unchanged;
use crate::tables::ddl::Tables;
use crate::tables::upload::Upload;
use crate::tables::write::key_list::key_hashes;
use crate::tables::write::read_set::{Overlap, ReadSet, overlap};
use crate::tables::write::spilling::sized;

/// How often a commit is proposed, because a table has changed again.
const TRIES_MAX: u32 = 32;
/// How often its changes are read before each try.
const READS_MAX: u32 = 3;

/// What the state machine checks.
struct Conditions {
    /// Tables, each with its last change.
    tables: Vec<(DatasetKey, LogIndex)>,
    keys: Unchanged,
}

impl Tables {
    /// Fails if an applied entry has changed a key that a write depends on.
    pub(super) async fn validate(&self, reads: &mut ReadSet) -> Result<(), Error> {
        for dataset in Vec::from_iter(reads.keys.keys().copied()) {
            let checked = self.unchanged_until(reads, dataset).await?;
            reads.keys.entry(dataset).and_modify(|keys| keys.checked = checked);
        }
        Ok(())
    }

    async fn unchanged_until(
        &self,
        reads: &ReadSet,
        dataset: DatasetKey,
    ) -> Result<LogIndex, Error> {
        let (cx, keys) = (&self.cx, &reads.keys[&dataset]);
        let restarts = reads.can_restart && keys.hashes.len() <= WRITTEN_KEYS_MAX;
        let mut since = keys.checked;
        for _ in 0..READS_MAX {
            let actual = match overlap(cx.view(), dataset, keys.named.as_ref(), since)? {
                Overlap::NoneUntil(index) => return Ok(index),
                Overlap::Possible(actual) if !restarts => actual,
                Overlap::Possible(actual) | Overlap::Certain(actual) => {
                    return Err(reads.conflict_in(cx, dataset, actual));
                }
            };
            cx.wait_applied(actual).await?;
            let upto = cx.applied();
            // If the changes cannot be read, the conflict stands.
            if !matches!(
                Box::pin(self.has_changed(dataset, &keys.hashes, since, upto)).await,
                Ok(false)
            ) {
                return Err(reads.conflict_in(cx, dataset, actual));
            }
            since = upto;
        }
        Ok(since)
    }

    /// Returns whether the change feed of a range has one of the keys, or a change of the whole
    /// table.
    async fn has_changed(
        &self,
        dataset: DatasetKey,
        keys: &Hashes,
        since: LogIndex,
        upto: LogIndex,
    ) -> Result<bool, Error> {
        let _lease = self.inventory.leases.take(upto);
        let constraints = catalog::constraints(self.cx.view(), dataset)?;
        let columns = |schema: &Schema| {
            let unique = constraints.iter().filter(|it| it.is_unique()).flat_map(|it| &it.columns);
            Vec::from_iter(BTreeSet::from_iter(unique.chain(&schema.key_columns).cloned()))
        };
        let Some((schema, mut changes)) =
            self.changes_between(dataset, since, upto, &columns).await?
        else {
            return Ok(true);
        };
        let (uniques, mut written) = (UniqueValues::all(&constraints, &schema)?, Hashes::default());
        let record = catalog::dataset(self.cx.view(), dataset, upto)?;
        let table = record.map(|record| Target { record, schema: schema.clone() });
        let streams = table.map(|it| it.streams(self.cx.view())).transpose()?.flatten();
        while let Some(batch) = changes.try_next().await? {
            if !has_only(&batch, &["insert", "delete"]) {
                return Ok(true);
            }
            if !schema.key_columns.is_empty() {
                written.extend(key_hashes(&schema, &batch)?);
            }
            if let Some(table) = &streams {
                written.extend(
                    table.prefixes(&batch, batch.num_rows())?.iter().map(|it| xxh3_128(it)),
                );
            }
            for unique in &uniques {
                written.extend(unique.present(&batch)?.iter().map(|value| xxh3_128(value)));
            }
            self.spill(&mut written).await?;
        }
        let keys = keys.clone();
        sized(keys.len() + written.len(), move || keys.intersects(written)).await
    }

    /// Returns a table's schema and its change feed, unless it was dropped or renamed. The kind of
    /// change comes before `columns`. The caller holds a lease.
    pub(crate) async fn changes_between(
        &self,
        dataset: DatasetKey,
        since: LogIndex,
        upto: LogIndex,
        columns: &(dyn Fn(&Schema) -> Vec<String> + Sync),
    ) -> Result<Option<(Schema, BoxStream<'static, Result<RecordBatch, Error>>)>, Error> {
        let view = self.cx.view();
        let (Some(before), Some(record)) =
            (catalog::dataset(view, dataset, since)?, catalog::dataset(view, dataset, upto)?)
        else {
            return Ok(None);
        };
        if record.dropped || record.name != before.name {
            return Ok(None);
        }
        let schema = catalog::schema(view, dataset, record.schema_version, upto)?;
        self.inventory.await_files(upto, false).await?;
        let columns = [vec![CHANGE_COLUMN.to_owned()], columns(&schema)].concat();
        let query = Scan::of_changes(dataset, since).columns(&columns);
        let changes = self.query.run(query, QueryRequest::at(upto)).await?;
        Ok(Some((schema, changes.err_into().boxed())))
    }

    /// Returns the tables for which the commit has a condition on the last change: those that the
    /// write depends on as a whole, and those whose keys the entry cannot name.
    pub(super) fn guarded_tables(&self, reads: &ReadSet) -> Result<BTreeSet<DatasetKey>, Error> {
        let mut tables = BTreeSet::from_iter(reads.tables.keys().copied());
        let is_by_key = !reads.keys.is_empty() && self.proposer.can_write_by_key()?;
        let mut left = if is_by_key { UNCHANGED_KEYS_MAX } else { 0 };
        for (dataset, dependency) in &reads.keys {
            match dependency.named.as_ref().and_then(|keys| left.checked_sub(keys.hashes.len())) {
                Some(rest) => left = rest,
                None => tables.extend([*dataset]),
            }
        }
        Ok(tables)
    }

    async fn validated_conditions(&self, reads: &mut ReadSet) -> Result<Conditions, Error> {
        let (guarded, mut tables) = (self.guarded_tables(reads)?, reads.tables.clone());
        self.validate(reads).await?;
        let mut keys = Vec::new();
        for (&dataset, dependency) in &reads.keys {
            if guarded.contains(&dataset) {
                // If the table has changed since the check, the condition has to fail.
                let changed_at = catalog::counters(self.cx.view(), dataset)?.changed_at;
                tables.entry(dataset).or_insert(changed_at.min(dependency.checked));
            } else {
                keys.extend(dependency.named.clone().map(|named| (named, dependency.checked)));
            }
        }
        Ok(Conditions { tables: Vec::from_iter(tables), keys })
    }

    /// Proposes a write on the condition that nothing that it depends on has changed. Unless it is
    /// a list of steps, at most its own table is among [`Self::guarded_tables`].
    pub(super) async fn propose_validated(
        &self,
        caller: &Caller,
        reads: &mut ReadSet,
        write: &mut WriteSet,
        entry: &Entry,
    ) -> Result<LogIndex, Error> {
        let (mut tries, mut proposer) = (1, self.proposer.clone());
        loop {
            let Conditions { tables, keys } = self.validated_conditions(reads).await?;
            let (mut conditional, mut command) = (caller.clone(), entry.command.clone());
            if let RowWrite::Transaction(transaction) = &mut command {
                guard(&mut transaction.steps, tables)?;
            } else {
                conditional.expected_index = tables.first().map(|(_, changed_at)| *changed_at);
            }
            if let Some(RequestHash(hash)) = write.request
                && self.proposer.can_record_request(caller)?
            {
                command = command.requested(hash);
            }
            let (written, shares) = (entry.written.clone(), write.shares.clone());
            let command = self.command_or_plain(KeyedWrite {
                write: command,
                unchanged: keys,
                written,
                shares,
            })?;
            proposer.has_priority = !reads.priority.is_empty();
            let route = write
                .tables
                .first()
                .and_then(|it| it.leadership)
                .map_or(Route::Leader, Route::Under);
            let proposal = proposer.propose_by(route, &conditional, command, &entry.body);
            let response = Upload::commit(write.uploads(), proposal)
                .await
                .map_err(|error| proposer.name_dropped(error));
            let Some(response) = response.transpose() else {
                Box::pin(write.tables[0].confirm(self)).await?;
                continue;
            };
            // No later check may replace the result of a proposal.
            write.tables.iter_mut().for_each(|table| table.leadership = None);
            let Err(Error::Rejected(Rejection::ExpectedIndex { actual, .. })) = response else {
                return Ok(response?.index);
            };
            let busy = self.unchecked_at(reads, actual);
            // The rejection of a sequence number may be its final result.
            if busy.is_empty() || tries == TRIES_MAX || proposer.is_recorded(caller)? {
                return Ok(response?.index);
            }
            for dataset in busy.into_iter().filter(|_| 1 < tries) {
                reads.request_priority(self, caller, dataset).await?;
            }
            tries += 1;
        }
    }

    /// Returns the tables that the entry at an index may have changed after their keys were checked.
    fn unchecked_at(&self, reads: &ReadSet, actual: LogIndex) -> Vec<DatasetKey> {
        let unchecked = reads.keys.iter().filter(|(dataset, keys)| {
            let counters = catalog::counters(self.cx.view(), **dataset);
            keys.checked < actual && counters.is_ok_and(|now| actual <= now.changed_at)
        });
        unchecked.map(|(dataset, _)| *dataset).collect()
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

/// Returns whether a batch of [`Tables::changes_between`] has only some kinds of change.
pub(crate) fn has_only(changes: &RecordBatch, kinds: &[&str]) -> bool {
    let found = changes.column(0).as_string_opt::<i32>();
    found.is_some_and(|found| found.iter().all(|kind| kind.is_some_and(|it| kinds.contains(&it))))
}
