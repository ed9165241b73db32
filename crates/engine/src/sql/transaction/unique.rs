//! Enforced keys (ADR 0062) and constraints (ADR 0078) in a transaction. The commit checks the
//! constraints of all rows; here they are checked earlier too, so that the statement fails.

use crate::tables::conflicts::keys_of;

use alluvium_query::{Pending, Spool};
use alluvium_types::{DatasetKey, Rejection};
use futures::TryStreamExt as _;

use super::Transaction;
use crate::error::{Error, StatementFault};
use crate::log::targets::Target;
use crate::tables::write::constraints::{Lookup, Rules};
use crate::tables::write::is_new;
use crate::tables::write::key_list::KeyList;
use crate::tables::write::spilling::read_groups;

fn is_conflict(error: &Error) -> bool {
    matches!(error, Error::WriteConflict { .. } | Error::Rejected(Rejection::ExpectedIndex { .. }))
}

impl Transaction {
    pub(super) fn rules(&self, target: &Target) -> Result<Rules, Error> {
        Rules::of(self.executor.cx.view(), &self.pending.catalog, target)
    }

    /// Checks rows that a statement adds, unless its commit follows at once and sees them.
    pub(super) async fn admit(&mut self, target: &Target, rows: &Spool) -> Result<(), Error> {
        let dataset = target.record.dataset;
        if self.alone.is_some() && !self.is_temporary(dataset) {
            return Ok(());
        }
        let mut rules = self.admitted.remove(&dataset).map_or_else(|| self.rules(target), Ok)?;
        if !rules.is_empty() {
            Box::pin(self.admit_to(&mut rules, target, rows)).await?;
            self.admitted.insert(dataset, rules);
        }
        Ok(())
    }

    async fn admit_to(
        &self,
        rules: &mut Rules,
        target: &Target,
        rows: &Spool,
    ) -> Result<(), Error> {
        let mut groups = read_groups(rows.clone());
        while let Some(group) = groups.try_next().await? {
            self.executor.tables.admit(rules, target, &group).await?;
        }
        Ok(())
    }

    /// Refuses the unique values that were admitted, if a table now has one twice.
    pub(super) async fn check_admitted(&mut self) -> Result<(), Error> {
        for (dataset, rules) in std::mem::take(&mut self.admitted) {
            let (target, seen) = (self.table(dataset)?, Some((self.at, &self.pending)));
            Box::pin(self.executor.tables.check_unique(
                &rules,
                &target,
                seen,
                Lookup::WithAdmitted,
            ))
            .await?;
        }
        Ok(())
    }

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
        self.executor.tables.check_absent(target, keys, self.at, others).await?;
        match self.depend_on_keys(target.record.dataset, keys).await {
            Err(error) => {
                Err(self.as_duplicate(error, target, keys.few().unwrap_or_default()).await)
            }
            done => done,
        }
    }

    /// Checks the rows of [`Transaction::append`] as far as the commit does not.
    pub(super) async fn check_appended(&mut self) -> Result<(), Error> {
        for dataset in std::mem::take(&mut self.unchecked) {
            let mut others = Pending::clone(&self.pending);
            let rows = others.take_rows(dataset);
            if rows.is_empty() {
                continue;
            }
            let target = self.table(dataset)?;
            if self.is_temporary(dataset) {
                self.admit(&target, &rows).await?;
            }
            if target.looks_up_keys(&self.catalog())? {
                let keys = self.executor.tables.key_list(&target.schema, &rows).await?;
                Box::pin(self.check_new_keys(&target, &keys, &others)).await?;
            }
        }
        self.check_admitted().await
    }

    /// Reports a commit's conflict as a duplicate, if another writer has taken one of its new keys.
    pub(super) async fn explain_conflict(&self, mut error: Error) -> Error {
        for (dataset, changed) in self.pending.changes().filter(|it| !is_new(it.0)) {
            if let (true, Ok(target)) = (is_conflict(&error), self.table(dataset))
                && target.looks_up_keys(&self.catalog()).is_ok_and(|is| is)
                && let Ok(keys) =
                    keys_of(&target.schema, changed.rows.in_memory().unwrap_or_default())
            {
                error = self.as_duplicate(error, &target, keys).await;
            }
            if is_conflict(&error)
                && !changed.loses_files()
                && !self.is_evolved(dataset)
                && let Err(Error::Query(found)) =
                    Box::pin(self.check_newest(dataset, &changed.rows)).await
                && found.sqlstate() == Some("23505")
            {
                error = found.into();
            }
        }
        error
    }

    /// Looks the unique values of some added rows up among the newest rows of their table.
    async fn check_newest(&self, dataset: DatasetKey, rows: &Spool) -> Result<(), Error> {
        let (tables, target) = (&self.executor.tables, self.table(dataset)?);
        let mut rules = self.rules(&target)?;
        if !rules.has_unique() {
            return Ok(());
        }
        self.admit_to(&mut rules, &target, rows).await?;
        let at = tables.proposer.linearizable().await?;
        let _lease = tables.inventory.leases.take(at);
        tables.check_unique(&rules, &target, Some((at, &self.pending)), Lookup::WithAdmitted).await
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
        match tables.check_absent(target, &keys, at, &Pending::default()).await {
            Err(duplicate @ Error::Statement(StatementFault::DuplicateKey { .. })) => duplicate,
            Ok(()) | Err(_) => error,
        }
    }
}
