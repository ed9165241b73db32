//! Enforced keys in a transaction (ADR 0062).

use crate::tables::conflicts::keys_of;
use std::sync::Arc;

use alluvium_query::Pending;
use alluvium_types::Rejection;
use arrow::array::RecordBatch;

use super::{Transaction, count, is_new};
use crate::error::{Error, StatementFault};
use crate::log::targets::Target;

fn is_conflict(error: &Error) -> bool {
    matches!(error, Error::WriteConflict { .. } | Error::Rejected(Rejection::ExpectedIndex { .. }))
}

impl Transaction {
    /// Refuses rows that would repeat an enforced key, now or through a concurrent write.
    pub(super) async fn check_new_keys(
        &mut self,
        target: &Target,
        batches: &[RecordBatch],
    ) -> Result<(), Error> {
        if !target.is_key_enforced(&self.catalog())? || count(batches) == 0 {
            return Ok(());
        }
        let mut keys = keys_of(&target.schema, batches)?;
        target.sort_distinct(&mut keys)?;
        self.executor.tables.check_absent(target, &keys, (self.at, &self.pending)).await?;
        match self.depend_on_keys(target.record.dataset, &keys) {
            Err(error) => Err(self.as_duplicate(error, target, keys).await),
            done => done,
        }
    }

    /// Checks the enforced keys of the tables that got rows through [`Transaction::append`].
    pub(super) async fn check_appended(&mut self) -> Result<(), Error> {
        for dataset in std::mem::take(&mut self.unchecked) {
            let rows = Arc::make_mut(&mut self.pending).take_rows(dataset);
            if !rows.is_empty() {
                self.check_new_keys(&self.table(dataset)?, &rows).await?;
            }
            rows.into_iter().for_each(|rows| Arc::make_mut(&mut self.pending).add(dataset, rows));
        }
        Ok(())
    }

    /// Reports a commit's conflict as a duplicate, if another writer has taken one of its new keys.
    pub(super) async fn explain_conflict(&self, mut error: Error) -> Error {
        for (dataset, changed) in self.pending.changes().filter(|it| !is_new(it.0)) {
            if let (true, Ok(target)) = (is_conflict(&error), self.table(dataset))
                && target.is_key_enforced(&self.catalog()).is_ok_and(|is| is)
                && let Ok(keys) = keys_of(&target.schema, &changed.rows)
            {
                error = self.as_duplicate(error, &target, keys).await;
            }
        }
        error
    }

    /// If the lookup fails, the conflict stands.
    async fn as_duplicate(&self, error: Error, target: &Target, mut keys: Vec<Vec<u8>>) -> Error {
        if let Some(changed) = self.pending.of(target.record.dataset) {
            keys.retain(|key| !changed.is_all && !changed.hidden.contains(key));
        }
        if !is_conflict(&error) || keys.is_empty() {
            return error;
        }
        keys.sort_unstable();
        let tables = &self.executor.tables;
        let Ok(at) = tables.proposer.linearizable().await else { return error };
        let _lease = tables.inventory.leases.take(at);
        match tables.check_absent(target, &keys, (at, &Pending::default())).await {
            Err(duplicate @ Error::Statement(StatementFault::DuplicateKey { .. })) => duplicate,
            Ok(()) | Err(_) => error,
        }
    }
}
