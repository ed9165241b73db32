//! `RETURNING`: the rows that a statement changes.
//!
//! The result is computed in full before anything is written, and returned after the commit.

use crate::sql::stream::QueryStream;
use std::sync::Arc;

use alluvium_query::{Pending, Returning, Spool};
use alluvium_rows::slice_bytes;
use arrow::datatypes::SchemaRef;
use arrow::record_batch::RecordBatch;
use futures::StreamExt as _;

use super::{Transaction, check_bytes};
use crate::api::SqlOptions;
use crate::error::Error;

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
    /// Runs a `RETURNING` clause over the changed rows. Its subqueries see `before`.
    pub(super) async fn returned(
        &mut self,
        clause: Option<&Returning>,
        rows: Spool,
        before: &Pending,
    ) -> Result<Option<Returned>, Error> {
        let Some(Returning { query, table, has_subquery, .. }) = clause else { return Ok(None) };
        let mut seen = before.clone();
        seen.bind(&table.name, table.columns.clone(), self.at, rows);
        let memory_bytes = (!has_subquery).then_some(ONE_PART_BYTES);
        let row_limit = self.executor.cx.row_limit(None);
        let options = SqlOptions { memory_bytes, row_limit, ..SqlOptions::default() };
        let output = Box::pin(self.sql_over(query, options, &Arc::new(seen))).await?;
        Returned::of(output).await.map(Some)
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
