//! Row locks, advisory locks and other waits in a transaction (ADR 0080).

use std::collections::BTreeMap;
use std::sync::Arc;

use alluvium_query::{LockedRows, Statement};
use alluvium_state_machine::catalog;
use alluvium_types::limits::WRITTEN_KEYS_MAX;
use alluvium_types::{DatasetKey, KeySet, LockMode, LogIndex, Role, RowLocks, Step};

use super::Transaction;
use crate::api::SqlOptions;
use crate::error::Error;
use crate::sql::lock_wait::LockWait;
use crate::sql::stream::QueryStream;
use crate::tables::write::is_new;
use crate::tables::write::key_list::KeyList;

/// The locked keys of each table in each mode; `None` for the whole table.
type Locked = BTreeMap<(DatasetKey, LockMode), Option<Vec<Vec<u8>>>>;

impl Transaction {
    /// Runs a query that takes advisory locks. If nothing else was read or written yet, the snapshot
    /// is then taken again, so that it has what the last holder has committed.
    pub(super) async fn query_with_locks(
        &mut self,
        sql: &Statement,
        options: SqlOptions,
        mut wait: LockWait,
    ) -> Result<QueryStream, Error> {
        let output = loop {
            let output = self.subquery(sql, options.clone()).await;
            if let Some(output) = wait.unless_blocked(output).await? {
                break output;
            }
        };
        self.renew_snapshot().await?;
        Ok(output)
    }

    /// Runs a query that waits for materialized views. Later statements must see what it has waited for.
    pub(super) async fn query_with_waits(
        &mut self,
        sql: &Statement,
        options: SqlOptions,
    ) -> Result<QueryStream, Error> {
        let (seen, at) = (self.seen(), Some(self.at));
        let (output, changed_at) = self.executor.query_with_waits(sql, options, &seen, at).await?;
        if self.at < changed_at && !self.renew_snapshot().await? {
            let message = "the snapshot of this transaction is older than the materialized view; \
                           call wait_for_view() before it reads or writes a table";
            return Err(alluvium_query::Error::refused("25001", message.to_owned()).into());
        }
        Ok(output)
    }

    /// Takes the snapshot again, if nothing was read or written yet. Returns whether it has.
    async fn renew_snapshot(&mut self) -> Result<bool, Error> {
        let is_unchanged = self.pending.changes().all(|(dataset, _)| self.is_temporary(dataset))
            && self.steps.iter().all(|it| it.is_temporary);
        let is_unused = is_unchanged
            && self.usage.read.iter().all(|it| is_new(*it))
            && self.usage.statements == 0;
        if is_unused {
            let at = self.executor.proposer.linearizable().await?;
            let lease = self.executor.inventory.leases.take(at);
            self.executor.inventory.await_files(at, false).await?;
            (self.at, self.reads.at, self._lease) = (at, at, lease);
            Arc::make_mut(&mut Arc::make_mut(&mut self.pending).catalog).move_to(at);
        }
        Ok(is_unused)
    }

    fn locked(&self) -> Locked {
        let mut all = Locked::new();
        for stats in &self.locking {
            let Some(LockedRows { mode, keys }) = stats.locked().clone() else { continue };
            let tables: Vec<_> = match keys {
                Some(keys) => {
                    keys.into_iter().map(|(dataset, keys)| (dataset, Some(keys))).collect()
                }
                None => stats.datasets().into_iter().map(|it| (it, stats.keys_read(it))).collect(),
            };
            for (dataset, keys) in tables.into_iter().filter(|it| !is_new(it.0)) {
                let known = all.entry((dataset, mode)).or_insert(Some(Vec::new()));
                *known = known.take().zip(keys).map(|(known, keys)| [known, keys].concat());
            }
        }
        all.retain(|_, keys| keys.as_ref().is_none_or(|keys| !keys.is_empty()));
        all
    }

    /// Makes the commit depend on the locked rows. Returns the steps by which it also conflicts with
    /// a transaction that has only locked one of them.
    pub(super) async fn depend_on_locks(&mut self) -> Result<Vec<Step>, Error> {
        let mut steps = Vec::new();
        for ((dataset, mode), keys) in self.locked() {
            match &keys {
                Some(keys) => self.depend_on_keys(dataset, &KeyList::of(keys)).await?,
                None => self.depend_on(dataset)?,
            }
            let proposer = &self.executor.proposer;
            let is_live = catalog::dataset(&self.catalog(), dataset, LogIndex::MAX)?
                .is_some_and(|it| !it.dropped);
            if is_live
                && proposer.can_reserve()?
                && proposer.who.rights.on_dataset(dataset, Role::Writer)
            {
                let mut keys = KeySet::of(dataset, keys.unwrap_or_default());
                if WRITTEN_KEYS_MAX < keys.hashes.len() {
                    keys.hashes.clear();
                }
                steps.push(Step::LockRows(RowLocks { keys, mode, since: self.at }));
            }
        }
        Ok(steps)
    }
}
