//! `INSERT`, also as an upsert.

use std::sync::Arc;

use alluvium_query::{NewRows, Spool};
use alluvium_state_machine::{Previewed, catalog};
use arrow::array::RecordBatch;
use futures::{StreamExt, TryStreamExt};

use super::StatementOutput;
use crate::api::SqlOptions;
use crate::error::{Error, StatementFault};
use crate::log::targets::Target;
use crate::sql::stream::QueryStream;
use crate::sql::transaction::Transaction;
use crate::sql::transaction::buffer::Batches;
use crate::tables::generated::Generator;
use crate::tables::write::key_list::KeyList;
use crate::tables::write::spilling::read_batches;

impl Transaction {
    /// Returns the columns of a table that [`Self::append_with_defaults`] can compute.
    ///
    /// # Errors
    /// If the table does not exist, or the client may not write it.
    pub fn defaulted_columns(&self, name: &str) -> Result<Vec<String>, Error> {
        Ok(catalog::optional_columns(&self.catalog(), self.writable(name)?.record.dataset)?)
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
        let (target, seen) = (self.writable(name)?, self.seen());
        let (rows, _) = self.executor.tables.with_defaults((&target, &seen), rows).await?;
        drop(seen);
        self.append(name, &rows)
    }

    pub(super) async fn insert(&mut self, new: &NewRows) -> Result<StatementOutput, Error> {
        let target = self.writable(&new.name)?;
        let output = self.subquery(&new.rows, SqlOptions::default()).await?;
        let mut batches = self.completed(output, &new.columns, &target)?;
        let mut returned = None;
        if new.replaces || new.returning.is_some() {
            let rows = self.collect(batches).await?;
            returned = self.returned(new.returning.as_ref(), &target, rows.clone()).await?;
            if new.replaces {
                return Ok((Box::pin(self.upsert(&target, rows)).await?, returned));
            }
            batches = read_batches(rows);
        }
        Ok((self.add_new(&target, batches).await?, returned))
    }

    pub(super) fn generator(&self, target: &Target) -> Result<Generator, Error> {
        self.executor.tables.generator(&self.catalog(), target)
    }

    /// Converts the values of some columns to rows of a table.
    pub(super) fn completed(
        &self,
        output: QueryStream,
        columns: &[String],
        target: &Target,
    ) -> Result<Batches, Error> {
        let (found, expected) = (output.schema().fields().len(), columns.len());
        if found != expected {
            return Err(StatementFault::ColumnCount { found, expected }.into());
        }
        let shared = Arc::new((
            self.executor.clone(),
            self.intake_of(target, columns)?,
            self.generator(target)?,
            target.clone(),
            Arc::clone(&self.pending.catalog),
        ));
        let mut count = 0;
        let batches = output.and_then(move |batch| {
            let (shared, first) = (Arc::clone(&shared), count);
            count += batch.num_rows();
            async move {
                let (executor, intake, generator, target, preview) = shared.as_ref();
                let batch = executor.complete_rows(intake, &batch).await?;
                let batch = generator.fill(batch, first).await?;
                let batch = alluvium_rows::conform(&batch, &target.schema)
                    .map_err(|error| error.moved_by(first))?;
                target.fit(&Previewed::new(executor.proposer.names(), preview.as_ref()), batch)
            }
        });
        Ok(batches.boxed())
    }

    /// Adds the last rows of a statement, unless one would repeat an enforced key.
    pub(super) async fn add_new(
        &mut self,
        target: &Target,
        mut batches: Batches,
    ) -> Result<u64, Error> {
        let (before, is_enforced) =
            (Arc::clone(&self.pending), target.is_key_enforced(&self.catalog())?);
        let (mut keys, mut count) = (KeyList::default(), 0);
        while let Some(batch) = batches.try_next().await? {
            if is_enforced {
                self.executor.tables.add_keys(&mut keys, &target.schema, &batch).await?;
            }
            count += batch.num_rows() as u64;
            self.add(target, batch.into(), true).await?;
        }
        Box::pin(self.check_new_keys(target, &keys, &before)).await?;
        Ok(count)
    }

    /// Adds rows in place of those with the same keys.
    async fn upsert(&mut self, target: &Target, rows: Spool) -> Result<u64, Error> {
        let keys = self.executor.tables.key_list(&target.schema, &rows).await?;
        keys.check_upsert().await?;
        self.remove_keys(target, &keys).await?;
        self.add(target, rows, true).await?;
        Ok(keys.len() as u64)
    }
}
