//! `RETURNING`: the rows that a statement changes.
//!
//! The result is computed in full before anything is written, and returned after the commit.

use crate::sql::stream::QueryStream;
use alluvium_query::{Modification, RETURNED_TABLE};
use alluvium_query::{Spool, Statement};
use std::sync::Arc;

use alluvium_query::Pending;
use alluvium_rows::slice_bytes;
use arrow::datatypes::SchemaRef;
use arrow::record_batch::RecordBatch;
use futures::StreamExt as _;

use super::{Transaction, check_bytes};
use crate::api::SqlOptions;
use crate::error::Error;
use crate::log::targets::Target;

/// Memory with which a plan has one part, and so leaves rows in their order.
pub(super) const ONE_PART_BYTES: usize = 64 * 1024 * 1024;

/// The rows of a `RETURNING` clause.
#[derive(Debug, Clone, PartialEq)]
pub struct Returned {
    /// Their columns.
    pub schema: SchemaRef,
    /// The rows, in the order in which they were written.
    pub batches: Vec<RecordBatch>,
}

impl Transaction {
    /// Answers what is asked of rows that are about to be written.
    pub(super) async fn returned(
        &self,
        query: Option<&Statement>,
        target: &Target,
        rows: Spool,
    ) -> Result<Option<Returned>, Error> {
        let Some(query) = query else { return Ok(None) };
        let shown = self.pending.showing(target.record.dataset, rows);
        Box::pin(self.run_returning(query, &Arc::new(shown))).await.map(Some)
    }

    /// As [`Self::returned`], for rows that may have the further columns of a modification.
    pub(super) async fn returned_by(
        &self,
        change: &Modification,
        target: &Target,
        rows: Spool,
    ) -> Result<Option<Returned>, Error> {
        let (Some(query), Some(columns)) = (&change.returning, &change.returned) else {
            return self.returned(change.returning.as_ref(), target, rows).await;
        };
        let mut seen = Pending::clone(&self.pending);
        seen.bind(RETURNED_TABLE, columns.clone(), self.at, rows);
        Box::pin(self.run_returning(query, &Arc::new(seen))).await.map(Some)
    }

    async fn run_returning(
        &self,
        query: &Statement,
        pending: &Arc<Pending>,
    ) -> Result<Returned, Error> {
        let memory_bytes = Some(ONE_PART_BYTES);
        let row_limit = self.executor.cx.row_limit(None);
        let options = SqlOptions { local: true, memory_bytes, row_limit, ..SqlOptions::default() };
        Returned::of(self.executor.sql_at(query, self.at, options, pending).await?).await
    }
}

impl Returned {
    pub(super) async fn of(mut output: QueryStream) -> Result<Self, Error> {
        let (schema, mut batches, mut bytes) = (output.schema(), Vec::new(), 0_u64);
        while let Some(batch) = output.next().await {
            let batch = batch?;
            bytes = check_bytes(
                "result of a write (in bytes)",
                bytes.saturating_add(slice_bytes(&batch)),
            )?;
            batches.push(batch);
        }
        Ok(Self { schema, batches })
    }
}
