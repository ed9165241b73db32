//! The plain forms of `INSERT`, `DELETE` and `UPDATE` in a transaction.

use std::collections::BTreeSet;
use std::sync::Arc;

use alluvium_query::{NewRows, Statement};

use super::{StatementOutput, Transaction, count};
use crate::api::SqlOptions;
use crate::error::{Error, StatementFault};
use crate::tables::conflicts::keys_of;

impl Transaction {
    pub(super) async fn insert(&mut self, new: &NewRows) -> Result<StatementOutput, Error> {
        let target = self.writable(&new.name)?;
        let batches = self.rows(&new.rows, &new.columns, &target).await?;
        let returned = self.returned(new.returning.as_ref(), &target, &batches).await?;
        let count = match new.replaces {
            true => self.replace(&target, batches)?,
            false => {
                let count = count(&batches);
                self.check_new_keys(&target, &batches).await?;
                self.add(&target, batches)?;
                count
            }
        };
        Ok((count, returned))
    }

    pub(super) async fn delete(
        &mut self,
        name: &str,
        predicate: &Statement,
        returning: Option<&Statement>,
    ) -> Result<StatementOutput, Error> {
        let target = self.keyed_target(name)?;
        let (found, read) =
            self.executor.tables.resolve(&target, self.at, predicate, &self.pending).await?;
        let returned = self.returned_last(returning).await?;
        self.depend_on_read(target.record.dataset, read)?;
        self.depend_on_keys(target.record.dataset, &found.keys)?;
        let keys: BTreeSet<Vec<u8>> = found.keys.into_iter().collect();
        let (dataset, pending) = (target.record.dataset, Arc::make_mut(&mut self.pending));
        pending.hide(dataset, &target.schema, keys, Some(predicate.text()))?;
        Ok((found.rows, returned))
    }

    pub(super) async fn update(
        &mut self,
        name: &str,
        (rows, shared_keys): (&Statement, &Statement),
        returning: Option<&Statement>,
    ) -> Result<StatementOutput, Error> {
        let target = self.keyed_target(name)?;
        let shared = self.query(shared_keys, SqlOptions::default()).await?.collect().await?;
        if 0 < count(&shared) {
            return Err(StatementFault::SharedKey.into());
        }
        let columns: Vec<String> =
            target.schema.fields.iter().map(|field| field.name.clone()).collect();
        let batches = self.rows(rows, &columns, &target).await?;
        let returned = self.returned(returning, &target, &batches).await?;
        self.depend_on_keys(target.record.dataset, &keys_of(&target.schema, &batches)?)?;
        Ok((self.replace(&target, batches)?, returned))
    }
}
