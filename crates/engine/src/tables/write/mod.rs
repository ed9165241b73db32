//! The write path: a [`WriteSet`] becomes one log entry, on the condition that its [`ReadSet`] is
//! unchanged (ADR 0069).
//!
//! Rows and keys that do not fit the entry are staged before it, and stay invisible until it names
//! them.

pub(crate) mod activity;
pub(crate) mod combiner;
pub(crate) mod constraints;
mod key_guard;
pub(crate) mod key_list;
mod lookup;
pub(crate) mod numbering;
pub(crate) mod read_set;
pub(crate) mod retry;
pub(crate) mod row_check;
pub(crate) mod spilling;
pub(crate) mod streams;
pub(crate) mod table_write;
pub(crate) mod validation;

use std::collections::BTreeSet;

use alluvium_query::{ChangedRows, Pending};
use alluvium_rows::slice_bytes;
use alluvium_state_machine::catalog;
use alluvium_types::{
    DatasetKey, Incarnation, KeySet, LogIndex, Rejection, RowWrite, Share, Step, StreamChange,
    Tombstone,
};
use arrow::record_batch::RecordBatch;
use bytes::Bytes;
use futures::TryStreamExt;
use futures::future::{BoxFuture, join_all};

use crate::api::Caller;
use crate::error::Error;
use crate::log::replay::{Operation, RequestHash};
use crate::log::targets::Target;
use crate::tables::ddl::Tables;
use crate::tables::upload::Upload;
use crate::tables::write::activity::Activity;
use crate::tables::write::combiner::Combined;
use crate::tables::write::read_set::ReadSet;
use crate::tables::write::row_check::Checked;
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
    pub(crate) may_be_row_command: bool,
    /// Whether it may share its entry, and so its index, with concurrent writes.
    pub(crate) may_be_combined: bool,
    /// The appends with a session that its rows combine.
    pub(crate) shares: Vec<Share>,
    /// Set if a retry of its sequence number may have another entry.
    pub(crate) request: Option<RequestHash>,
}

impl From<TableWrite> for WriteSet {
    fn from(table: TableWrite) -> Self {
        Self { tables: vec![table], ..Self::default() }
    }
}

/// The entry of a write, without its conditions.
struct Entry {
    command: RowWrite,
    body: Bytes,
    /// The keys that it changes, where they are few.
    written: Vec<KeySet>,
}

/// Returns whether a table is one that is not committed.
pub(crate) fn is_new(dataset: DatasetKey) -> bool {
    dataset.incarnation == Incarnation::UNMADE
}

impl WriteSet {
    /// Stages the rows and keys that are not staged yet.
    pub(crate) async fn stage(
        &mut self,
        tables: &Tables,
        activity: &mut Activity,
    ) -> Result<(), Error> {
        if !self.tables.is_empty() && self.tables.iter().all(TableWrite::is_checked_and_small) {
            // Their entries can then share a sync.
            let staged = join_all(self.tables.iter_mut().map(|it| it.stage_small(tables))).await;
            return staged.into_iter().collect();
        }
        // What cannot be sealed holds the log until the commit, so it comes last.
        self.tables.sort_by_key(|table| !table.changes.rows.is_spilled());
        for nth in 0..self.tables.len() {
            self.tables[nth].confirm(tables).await?;
            let rows = std::mem::take(&mut self.tables[nth].changes.rows);
            let (is_large, mut groups) = (rows.is_spilled(), read_groups(rows));
            while let Some(group) = groups.try_next().await? {
                for earlier in &mut self.tables[..if is_large { nth } else { 0 }] {
                    earlier.stand_by().await?;
                }
                let rows = group.iter().map(RecordBatch::num_rows).sum();
                let bytes = group.iter().map(slice_bytes).sum();
                let _permit = match is_large {
                    true => Some(self.tables[nth].upload.admit(bytes).await?),
                    false => None,
                };
                self.tables[nth].stage(tables, Checked::stored(group), is_large).await?;
                activity.advance(tables, rows, is_large).await?;
            }
        }
        for table in &mut self.tables {
            table.await_files().await?;
            table.stage_keys(tables).await?;
            table.stage_runs(tables).await?;
        }
        activity.advance(tables, 0, false).await
    }

    /// Returns the smallest entry that can express it, and stages what that does not hold.
    async fn entry(
        &mut self,
        tables: &Tables,
        reads: &mut ReadSet,
        activity: &mut Activity,
    ) -> Result<Entry, Error> {
        let has_only_rows = self.first_steps.iter().all(|it| matches!(it, Step::Consumer(..)))
            && self.last_steps.iter().all(|it| matches!(it, Step::Lineage(..) | Step::LockRows(_)));
        let written = self.tables.iter().filter(|_| has_only_rows);
        let written = written.filter_map(|it| it.written(tables)).collect();
        let only = self.only_table(&tables.guarded_tables(reads)?);
        if let Some(table) = only
            && let Some((command, body)) = table.as_inline(tables)?
        {
            if !table.changes.rows.is_empty() {
                self.tables[0].admit_all(tables).await?;
                tables.await_backlog().await?;
            }
            return Ok(Entry { command, body, written });
        }
        let predicate = only.map(|table| table.changes.predicate.clone());
        // Before anything is staged in vain.
        tables.validate(reads).await?;
        Box::pin(self.stage(tables, activity)).await?;
        let mut steps = self.first_steps.clone();
        self.tables.iter().try_for_each(|table| table.add_steps(tables, &mut steps))?;
        steps.extend_from_slice(&self.last_steps);
        let command = match (steps.as_slice(), predicate) {
            ([Step::Append(append)], Some(_)) => RowWrite::Append(append.clone()),
            ([Step::Stream(_, StreamChange::Append(heads)), Step::Append(append)], Some(_)) => {
                RowWrite::Events(append.clone(), heads.clone())
            }
            ([Step::Upsert(upsert)], Some(_)) => RowWrite::Upsert(upsert.clone()),
            ([Step::Tombstone(keys)], Some(predicate)) => {
                RowWrite::Tombstone(Tombstone { predicate, ..keys.clone() })
            }
            _ => {
                steps.extend(self.count.map(Step::Report));
                RowWrite::Transaction(alluvium_types::Transaction { steps })
            }
        };
        Ok(Entry { command, body: Bytes::new(), written })
    }

    fn uploads(&mut self) -> Vec<&mut Upload> {
        self.tables
            .iter_mut()
            .flat_map(|it| {
                it.key_upload
                    .iter_mut()
                    .chain(it.events.upload.as_deref_mut())
                    .chain([&mut it.upload])
            })
            .collect()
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
        let can_replay = self.count.is_none_or(|count| self.may_be_row_command && has_count(count));
        (can_replay && guarded.iter().all(|it| *it == table.dataset())).then_some(table)
    }
}

impl Tables {
    /// Commits a write. After a conflict it keeps what it has staged, and can get more rows.
    pub(crate) fn commit<'a>(
        &'a self,
        caller: &'a Caller,
        write: &'a mut WriteSet,
        reads: &'a mut ReadSet,
        activity: &'a mut Activity,
    ) -> BoxFuture<'a, Result<LogIndex, Error>> {
        Box::pin(async move {
            let committed = self.commit_by_kind(caller, write, reads, activity).await;
            committed.map_err(|error| write.explain(self, reads, error))
        })
    }

    async fn commit_by_kind(
        &self,
        caller: &Caller,
        write: &mut WriteSet,
        reads: &mut ReadSet,
        activity: &mut Activity,
    ) -> Result<LogIndex, Error> {
        let mut has_unique = false;
        for table in &mut write.tables {
            has_unique |= table.has_unique_values(self)?;
        }
        // After a conflict, only a transaction can use its sequence number again.
        write.may_be_row_command &= !has_unique;
        if (has_unique && reads.at == LogIndex(0))
            || write.tables.iter().any(|table| table.new_keys.is_some())
        {
            return Box::pin(self.commit_new_keys(caller, write, reads, activity)).await;
        }
        if write.is_blind_delete(reads) {
            return Box::pin(self.commit_blind_delete(caller, write, reads, activity)).await;
        }
        if write.is_small(reads) {
            return self.commit_small(caller, write, reads, activity).await;
        }
        let entry = write.entry(self, reads, activity).await?;
        for table in &write.tables {
            table.check_unique(self, reads).await?;
        }
        self.propose_validated(caller, reads, write, &entry).await
    }

    /// Checks a write before anything is staged, so that it can be combined with others.
    async fn commit_small(
        &self,
        caller: &Caller,
        write: &mut WriteSet,
        reads: &mut ReadSet,
        activity: &mut Activity,
    ) -> Result<LogIndex, Error> {
        for table in &mut write.tables {
            table.admit_all(self).await?;
            table.check_unique(self, reads).await?;
        }
        let _turn = match self.combine(caller, write, reads).await? {
            Combined::Committed(index) => return Ok(index),
            Combined::Alone(turn) => turn,
        };
        let entry = write.entry(self, reads, activity).await?;
        self.propose_validated(caller, reads, write, &entry).await
    }

    /// Looks the enforced keys and unique values of new rows up, again if one may have been written meanwhile. The
    /// write has no snapshot, so `expected` holds only the caller's condition.
    async fn commit_new_keys(
        &self,
        caller: &Caller,
        write: &mut WriteSet,
        expected: &mut ReadSet,
        activity: &mut Activity,
    ) -> Result<LogIndex, Error> {
        for table in &mut write.tables {
            if let Some(keys) = &table.new_keys
                && let Err(error) = table.target.check_distinct(keys).await
            {
                return table.confirm(self).await.and(Err(error));
            }
            // Only an entry with a count can use its sequence number again after a conflict.
            let rows = table.staged_rows + table.changes.rows.len();
            write.count = write.count.or(caller.session.map(|_| rows as u64));
        }
        let entry = write.entry(self, expected, activity).await?;
        let state = (self, caller, write, entry, expected);
        self.retry(caller, state, |(tables, caller, write, entry, expected), reads| {
            Box::pin(async move {
                reads.tables.clone_from(&expected.tables);
                match tables.propose_if_absent(caller, reads, write, entry).await {
                    // Another write has created a table first, which no further attempt changes.
                    taken @ Err(Error::Rejected(Rejection::ExpectedIndex {
                        expected: LogIndex(0),
                        ..
                    })) => Ok(taken),
                    proposed => proposed.map(Ok),
                }
            })
        })
        .await?
    }

    async fn propose_if_absent(
        &self,
        caller: &Caller,
        reads: &mut ReadSet,
        write: &mut WriteSet,
        entry: &Entry,
    ) -> Result<LogIndex, Error> {
        // The log checks that the keys are unchanged since the lookup, so only a refusal needs a read
        // index. A retry needs one to find its first attempt.
        let is_leading = write.tables.iter().all(|it| it.leadership.is_some());
        reads.at = self.cx.applied();
        let mut _lease = self.inventory.leases.take(reads.at);
        if caller.session.is_some() || !is_leading || self.look_up(reads, write).await.is_err() {
            for table in &mut write.tables {
                table.confirm(self).await?;
            }
            reads.keys.clear();
            reads.at = self.proposer.linearizable().await?;
            _lease = self.inventory.leases.take(reads.at);
            let first = self.proposer.replay_request(caller, Operation::Write, write.request);
            if let Some(first) = first.await? {
                return Ok(first.index);
            }
            self.look_up(reads, write).await?;
        }
        let _turn = match self.combine(caller, write, reads).await? {
            Combined::Committed(index) => return Ok(index),
            Combined::Alone(turn) => turn,
        };
        self.propose_validated(caller, reads, write, entry).await
    }

    /// Refuses the new keys and unique values that exist at `reads.at`, and depends on the others.
    async fn look_up(&self, reads: &mut ReadSet, write: &WriteSet) -> Result<(), Error> {
        self.inventory.await_files(reads.at, false).await?;
        for table in &write.tables {
            table.check_unique(self, reads).await?;
            let (dataset, schema) = (table.dataset(), table.target.schema.clone());
            let Some(keys) =
                table.new_keys.as_ref().filter(|_| !table.changes.is_all && !is_new(dataset))
            else {
                continue;
            };
            // The scan finds the table by name, and another one may have its old name by now.
            let record = catalog::table_at(self.proposer.names(), dataset, reads.at)
                .map_err(|error| Error::from(error).overtaken_at(reads.at))?;
            let record = record.ok_or_else(|| {
                self.proposer.name_dropped(Error::Rejected(Rejection::DatasetNotFound { dataset }))
            })?;
            self.check_absent(&Target { record, schema }, keys, reads.at, &Pending::default())
                .await?;
            reads.add_keys(self, dataset, keys).await?;
        }
        Ok(())
    }
}
