//! `RETURNING`: the rows that a statement changes.
//!
//! The result is computed in full before anything is written, and returned after the commit.

use std::sync::Arc;

use alluvium_query::Pending;
use alluvium_rows::slice_bytes;
use alluvium_types::Rejection;
use arrow::datatypes::SchemaRef;
use arrow::record_batch::RecordBatch;
use futures::StreamExt as _;

use super::{Isolation, Transaction, check_bytes};
use crate::api::{Caller, SqlOptions};
use crate::error::Error;
use crate::log::targets::Target;
use crate::sql::execute::{Executed, TRIES_MAX};
use crate::sql::query::SqlExecutor;

/// Memory with which a plan has one part, and so leaves rows in their order.
const ONE_PART_BYTES: usize = 64 * 1024 * 1024;

/// The rows of a `RETURNING` clause.
#[derive(Debug, Clone, PartialEq)]
pub struct Returned {
    /// Their columns.
    pub schema: SchemaRef,
    /// The rows, in the order in which they were written.
    pub batches: Vec<RecordBatch>,
}

/// A statement with a `RETURNING` clause.
#[derive(Clone, Copy)]
pub(crate) struct Returning<'a> {
    /// The table that it changes.
    pub(crate) name: &'a str,
    pub(crate) text: &'a str,
    pub(crate) is_insert: bool,
}

impl Transaction {
    /// Answers what is asked of rows that are about to be written.
    pub(super) async fn returned(
        &self,
        query: Option<&str>,
        target: &Target,
        rows: &[RecordBatch],
    ) -> Result<Option<Returned>, Error> {
        let Some(query) = query else { return Ok(None) };
        let shown = self.pending.showing(target.record.dataset, rows.to_vec());
        Box::pin(self.run_returning(query, &Arc::new(shown))).await.map(Some)
    }

    /// Answers what is asked of rows that are about to go.
    pub(super) async fn returned_last(
        &self,
        query: Option<&str>,
    ) -> Result<Option<Returned>, Error> {
        let Some(query) = query else { return Ok(None) };
        Box::pin(self.run_returning(query, &self.pending)).await.map(Some)
    }

    async fn run_returning(&self, query: &str, pending: &Arc<Pending>) -> Result<Returned, Error> {
        let memory_bytes = Some(ONE_PART_BYTES);
        let row_limit = self.executor.cx.row_limit(None);
        let options = SqlOptions { local: true, memory_bytes, row_limit, ..SqlOptions::default() };
        let mut output = self.executor.sql_at(query, self.at, options, pending).await?;
        let (schema, mut batches, mut bytes) = (output.schema(), Vec::new(), 0_u64);
        while let Some(batch) = output.next().await {
            let batch = batch?;
            bytes = check_bytes(bytes.saturating_add(slice_bytes(&batch)))?;
            batches.push(batch);
        }
        Ok(Returned { schema, batches })
    }
}

impl SqlExecutor {
    /// Runs a statement whose rows are asked for as a transaction of its own.
    pub(crate) async fn execute_returning(
        &self,
        caller: &Caller,
        statement: Returning<'_>,
        accepts: &(impl Fn(&Returned) -> Result<(), Error> + Send + Sync),
    ) -> Result<Executed, Error> {
        if caller.session.is_some() {
            let what = "RETURNING with a session ID and sequence number";
            return Err(alluvium_query::Error::NotSupported { what: what.to_owned() }.into());
        }
        let mut conflicts = 0;
        while conflicts < TRIES_MAX {
            match Box::pin(self.try_returning(caller, statement, accepts)).await {
                Err(Error::Overtaken { .. }) => {}
                // The dataset changed since its rows were read: they are read again.
                Err(Error::Rejected(Rejection::ExpectedIndex { .. }))
                    if caller.expected_index.is_none() =>
                {
                    conflicts += 1
                }
                done => return done,
            }
        }
        Err(Error::Contended { tries: TRIES_MAX })
    }

    async fn try_returning(
        &self,
        caller: &Caller,
        Returning { name, text, is_insert }: Returning<'_>,
        accepts: &(impl Fn(&Returned) -> Result<(), Error> + Send + Sync),
    ) -> Result<Executed, Error> {
        let anytime = Caller { expected_index: None, ..caller.clone() };
        let mut transaction = self.begin(anytime, Isolation::Snapshot).await?;
        let dataset = transaction.writable(name)?.record.dataset;
        // As without `RETURNING`.
        transaction.serializable_table = Some(dataset).filter(|_| !is_insert);
        if let Some(expected) = caller.expected_index {
            // The log looks at it again, but is not asked when there is nothing to write.
            self.proposer.check_unchanged(caller, dataset)?;
            transaction.unchanged.insert(dataset, expected);
        }
        let done = transaction.execute(text).await?;
        if let Some(rows) = &done.rows {
            accepts(rows)?;
        }
        let index = transaction.commit().await?;
        Ok(Executed { index, ..done })
    }
}
