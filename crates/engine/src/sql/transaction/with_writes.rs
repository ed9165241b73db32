//! Runs a statement that has writes in its `WITH` clause.

use std::collections::BTreeSet;
use std::sync::Arc;

use alluvium_query::{IntermediateTable, Pending, Spool, Statement, Step, Work};

use super::modify::table_rows;
use super::returning::Returned;
use super::{Transaction, count};
use crate::api::SqlOptions;
use crate::error::Error;
use crate::sql::execute::Executed;
use crate::sql::transaction::autocommit::changed_table;

impl Transaction {
    pub(super) async fn execute_steps(&mut self, steps: Vec<Step>) -> Result<Executed, Error> {
        // A statement stages the rows of only one table.
        let alone = self.alone.take();
        let done = self.run_steps(steps).await;
        self.alone = alone;
        done
    }

    /// Each step starts from the tables as they were, so no two may change the same one.
    async fn run_steps(&mut self, steps: Vec<Step>) -> Result<Executed, Error> {
        let (mut before, mut changed) = (self.seen(), BTreeSet::new());
        let (mut after, mode, mut done) = (Pending::clone(&before), self.mode()?, None);
        for Step { work, table: kept, .. } in steps {
            self.pending = Arc::clone(&before);
            let result = match work {
                Work::Query(query) => self.select(&query, kept.is_none()).await?,
                Work::Write(change) => {
                    let table = changed_table(&change).unwrap_or_default();
                    let dataset = self.writable(table)?.record.dataset;
                    if !changed.insert(dataset) {
                        let what = format!(
                            "changing table {table:?} twice in one statement; use MERGE, ON CONFLICT or a transaction"
                        );
                        return Err(alluvium_query::Error::NotSupported { what }.into());
                    }
                    let result = self.change(*change).await?;
                    self.check_admitted().await?;
                    after.adopt(dataset, &self.pending);
                    result
                }
            };
            if let (Some(IntermediateTable { name, columns }), Some(rows)) = (kept, &result.rows) {
                let mut rows = rows
                    .batches
                    .iter()
                    .map(|it| table_rows(it, &columns.schema, &[], &mode))
                    .collect::<Result<Spool, _>>()?;
                self.executor.tables.spill(&mut rows).await?;
                Arc::make_mut(&mut before).bind(&name, columns, self.at, rows);
            }
            done = Some(result);
        }
        self.pending = Arc::new(after);
        Ok(done.expect("there is a last step"))
    }

    async fn select(&mut self, query: &Statement, is_result: bool) -> Result<Executed, Error> {
        let row_limit = self.executor.cx.row_limit(None).filter(|_| is_result);
        let rows = Returned::of(
            self.subquery(query, SqlOptions { row_limit, ..SqlOptions::default() }).await?,
        )
        .await?;
        Ok(Executed {
            statement: "SELECT",
            index: self.at,
            count: count(&rows.batches),
            rows: Some(rows),
        })
    }
}
