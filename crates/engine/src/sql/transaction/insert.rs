//! `INSERT`, also as an upsert.

use std::sync::Arc;

use alluvium_query::{NewRows, Spool};
use alluvium_state_machine::catalog;
use arrow::array::RecordBatch;
use futures::{StreamExt, TryStreamExt};

use super::StatementOutput;
use crate::api::SqlOptions;
use crate::error::{Error, StatementFault};
use crate::log::targets::Target;
use crate::sql::stream::QueryStream;
use crate::sql::transaction::Transaction;
use crate::tables::write::key_list::KeyList;
use crate::tables::write::row_check::{Checked, CheckedBatches, RowCheck};

impl Transaction {
    /// Returns the columns of a table that [`Self::append_with_defaults`] can compute.
    ///
    /// # Errors
    /// If the table does not exist, or the client may not write it.
    pub fn defaulted_columns(&self, name: &str) -> Result<Vec<String>, Error> {
        Ok(catalog::optional_columns(&self.catalog(), self.writable_table(name)?.record.dataset)?)
    }

    /// As [`Self::append`], for rows that may lack the columns with a default.
    ///
    /// # Errors
    /// As [`Self::append`].
    pub async fn append_with_defaults(
        &mut self,
        name: &str,
        rows: &RecordBatch,
    ) -> Result<(), Error> {
        let (target, before) =
            (self.writable_table(name)?, (Arc::clone(&self.pending), self.runs.clone()));
        let (mut slices, _) =
            self.executor.tables.with_defaults(&target, &self.seen(), rows.clone())?;
        let appended = async {
            while let Some(rows) = slices.try_next().await? {
                self.append(name, &rows)?;
            }
            Ok::<_, Error>(())
        };
        appended.await.inspect_err(|_| (self.pending, self.runs) = before)
    }

    pub(super) async fn insert(&mut self, new: &NewRows) -> Result<StatementOutput, Error> {
        let target = self.writable_table(&new.name)?;
        if new.replaces {
            self.check_mutable(&target)?;
        }
        let output = self.subquery(&new.rows, SqlOptions::default()).await?;
        let mut batches = self.completed(output, &new.columns, &target)?;
        let mut returned = None;
        if new.replaces || new.returning.is_some() {
            let rows = self.collect_checked(batches).await?;
            let before = self.seen();
            returned = self.returned(new.returning.as_ref(), Spool::clone(&rows), &before).await?;
            if new.replaces {
                return Ok((Box::pin(self.upsert(&target, rows)).await?, returned));
            }
            batches = rows.into_batches();
        }
        Ok((self.add_new(&target, batches).await?, returned))
    }

    pub(super) fn row_check(&self, target: &Target) -> Result<RowCheck, Error> {
        let runs = || self.runs.get(&target.record.dataset).cloned().unwrap_or_default();
        let check = self.executor.tables.row_check(&self.catalog(), target)?;
        Ok(check.numbered_by(|| self.numbering.after(runs())))
    }

    /// Converts the values of some columns to rows of a table.
    pub(super) fn completed(
        &self,
        output: QueryStream,
        columns: &[String],
        target: &Target,
    ) -> Result<CheckedBatches, Error> {
        let (found, expected) = (output.schema().fields().len(), columns.len());
        if found != expected {
            return Err(StatementFault::ColumnCount { found, expected }.into());
        }
        let (intake, tables) = (self.intake_of(target, columns)?, self.executor.tables.clone());
        let rows = output.map_ok(move |batch| intake.complete(&tables, batch)).try_flatten();
        Ok(self.row_check(target)?.stream(rows.boxed()))
    }

    /// Adds the last rows of a statement, unless one would repeat an enforced key.
    pub(super) async fn add_new(
        &mut self,
        target: &Target,
        mut batches: CheckedBatches,
    ) -> Result<u64, Error> {
        let (before, is_enforced) =
            (Arc::clone(&self.pending), target.looks_up_keys(&self.catalog())?);
        let (mut keys, mut count) = (KeyList::default(), 0);
        while let Some(batch) = batches.try_next().await? {
            if is_enforced {
                self.executor.tables.add_keys(&mut keys, &target.schema, &batch).await?;
            }
            count += batch.num_rows() as u64;
            self.add(target, batch.into_spool(), true).await?;
        }
        Box::pin(self.check_new_keys(target, &keys, &before)).await?;
        Ok(count)
    }

    /// Adds rows in place of those with the same keys.
    pub(super) async fn upsert(
        &mut self,
        target: &Target,
        rows: Checked<Spool>,
    ) -> Result<u64, Error> {
        let keys = self.executor.tables.key_list(&target.schema, &rows).await?;
        keys.check_upsert().await?;
        self.remove_keys(target, &keys).await?;
        self.add(target, rows, true).await?;
        Ok(keys.len() as u64)
    }
}
