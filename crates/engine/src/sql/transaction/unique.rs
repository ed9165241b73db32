//! Enforced keys in a transaction (ADR 0062).

use crate::tables::conflicts::keys_of;

use alluvium_query::Pending;
use alluvium_types::Rejection;

use super::Transaction;
use crate::error::{Error, StatementFault};
use crate::log::targets::Target;
use crate::tables::write::is_new;
use crate::tables::write::key_list::KeyList;

fn is_conflict(error: &Error) -> bool {
    matches!(error, Error::WriteConflict { .. } | Error::Rejected(Rejection::ExpectedIndex { .. }))
}

impl Transaction {
    /// Refuses enforced keys that repeat each other, one in `others`, or one of a concurrent write.
    pub(super) async fn check_new_keys(
        &mut self,
        target: &Target,
        keys: &KeyList,
        others: &Pending,
    ) -> Result<(), Error> {
        if keys.is_empty() {
            return Ok(());
        }
        target.check_distinct(keys).await?;
        self.advance(0, false).await?;
        self.executor.tables.check_absent(target, keys, (self.at, others)).await?;
        match self.depend_on_keys(target.record.dataset, keys).await {
            Err(error) => {
                Err(self.as_duplicate(error, target, keys.few().unwrap_or_default()).await)
            }
            done => done,
        }
    }

    /// Checks the enforced keys of the tables that got rows through [`Transaction::append`].
    pub(super) async fn check_appended(&mut self) -> Result<(), Error> {
        for dataset in std::mem::take(&mut self.unchecked) {
            let mut others = Pending::clone(&self.pending);
            let rows = others.take_rows(dataset);
            if !rows.is_empty()
                && let target = self.table(dataset)?
                && target.is_key_enforced(&self.catalog())?
            {
                let keys = self.executor.tables.key_list(&target.schema, &rows).await?;
                Box::pin(self.check_new_keys(&target, &keys, &others)).await?;
            }
        }
        Ok(())
    }

    /// Reports a commit's conflict as a duplicate, if another writer has taken one of its new keys.
    pub(super) async fn explain_conflict(&self, mut error: Error) -> Error {
        for (dataset, changed) in self.pending.changes().filter(|it| !is_new(it.0)) {
            if let (true, Ok(target)) = (is_conflict(&error), self.table(dataset))
                && target.is_key_enforced(&self.catalog()).is_ok_and(|is| is)
                && let Ok(keys) =
                    keys_of(&target.schema, changed.rows.in_memory().unwrap_or_default())
            {
                error = self.as_duplicate(error, &target, keys).await;
            }
        }
        error
    }

    /// If the lookup fails, the conflict stands.
    async fn as_duplicate(&self, error: Error, target: &Target, mut keys: Vec<Vec<u8>>) -> Error {
        if let Some(changed) = self.pending.of(target.record.dataset) {
            keys.retain(|key| !changed.loses_files() && !changed.hidden.contains(key));
        }
        if !is_conflict(&error) || keys.is_empty() {
            return error;
        }
        let keys = KeyList::of(&keys);
        let tables = &self.executor.tables;
        let Ok(at) = tables.proposer.linearizable().await else { return error };
        let _lease = tables.inventory.leases.take(at);
        match tables.check_absent(target, &keys, (at, &Pending::default())).await {
            Err(duplicate @ Error::Statement(StatementFault::DuplicateKey { .. })) => duplicate,
            Ok(()) | Err(_) => error,
        }
    }
}
