//! Execution of Flight SQL queries and updates.
//!
//! A write runs once, in `GetFlightInfo` or `DoPut`. Fetching its ticket only returns the result.

use alluvium_engine::Statement;
use std::future::Future;
use std::time::Duration;

use alluvium_engine::{Caller, Executed, SqlOptions};
use arrow_flight::sql::{ProstMessageExt as _, TicketStatementQuery};
use arrow_flight::{FlightDescriptor, FlightInfo};
use futures::TryStreamExt as _;
use tonic::{Request, Response, Status};

use super::results::{changed_schema, info, result_query, sent};
use super::statement::{self, Handle};
use super::{ACTOR, Flight, Rows, limit};
use crate::failures::{engine_status, of_unnumbered};
use crate::{deadline, returned};

/// Runs a write with a deadline. Flight SQL has no sessions, so an unknown outcome is not safe to
/// retry.
pub(super) fn without_session<T>(
    limit: Duration,
    write: impl Future<Output = Result<T, Status>>,
) -> impl Future<Output = Result<T, Status>> {
    let done = deadline::until(limit, write);
    async { done.await.map_err(|status| of_unnumbered(&status)) }
}

impl Flight {
    pub(super) fn failed(&self, error: &alluvium_engine::Error) -> Status {
        engine_status(&self.node, error)
    }

    /// Says where the answer of a statement is to be had. One that changes something runs now: clients read its answer late,
    /// or never.
    pub(super) async fn ask(
        &self,
        handle: Handle,
        request: Request<FlightDescriptor>,
    ) -> Result<Response<FlightInfo>, Status> {
        let limit = limit(request.metadata());
        let mut sql = handle.statement()?;
        let handle = match sql.is_change() {
            true => {
                let done = without_session(limit, self.change(&sql)).await?;
                if let Some(rows) = &done.rows {
                    let statement_handle = statement::of_rows(rows);
                    let ticket = TicketStatementQuery { statement_handle };
                    return info(&rows.schema, &ticket.as_any(), request);
                }
                let text = result_query(&done);
                sql = text.as_str().into();
                Handle::new(text)
            }
            false => handle,
        };
        let described = self.node.describe_prepared(&sql).await;
        let described = described.map_err(|error| self.failed(&error))?;
        let schema = described.columns.unwrap_or_else(changed_schema);
        let statement_handle = handle.numbered().announced(&schema).to_bytes();
        info(&schema, &TicketStatementQuery { statement_handle }.as_any(), request)
    }

    /// Sends the answer of a question.
    pub(super) async fn answer(
        &self,
        handle: &Handle,
        limit: Duration,
    ) -> Result<Response<Rows>, Status> {
        // A client may have less time than the node gives, and never more.
        let timeout = Some(limit.min(self.node.statement_timeout()));
        let row_limit = self.node.row_limit(None);
        let options = SqlOptions { timeout, row_limit, ..SqlOptions::default() };
        let answer = self
            .node
            .query(&handle.statement()?, options)
            .await
            .map_err(|error| self.failed(&error))?;
        let (schema, node) = (handle.as_announced(&answer.schema()), self.node.clone());
        let batches = answer.map_err(move |error| engine_status(&node, &error));
        Ok(sent(schema, self.active.until_cancelled(handle.number(), batches)))
    }

    pub(super) async fn change(&self, sql: &Statement) -> Result<Executed, Status> {
        let caller = Caller::named(ACTOR);
        let done = self.node.execute_prepared(&caller, sql, returned::check).await;
        done.map_err(|error| self.failed(&error))
    }

    /// Runs a statement once for each set of values, all or none of it.
    pub(super) async fn change_each(
        &self,
        sql: &Statement,
        rows: Vec<Vec<Option<alluvium_engine::Literal>>>,
    ) -> Result<u64, Status> {
        match rows.as_slice() {
            [] => Ok(self.change(sql).await?.count),
            [only] => Ok(self.change(&sql.with_values(only.clone())).await?.count),
            rows => {
                let together = async {
                    let isolation = alluvium_engine::Isolation::Snapshot;
                    let caller = Caller::named(ACTOR);
                    let mut transaction =
                        self.node.begin(caller, isolation).await?.naming_conflicts().implicit(true);
                    let mut count = 0;
                    for values in rows {
                        count += transaction
                            .execute_prepared(&sql.with_values(values.clone()))
                            .await?
                            .count;
                    }
                    transaction.commit().await?;
                    Ok::<_, alluvium_engine::Error>(count)
                };
                Box::pin(together).await.map_err(|error| self.failed(&error))
            }
        }
    }
}
