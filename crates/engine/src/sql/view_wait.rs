//! Waits for the materialized views that a query has named in `wait_for_view`.

use std::sync::Arc;
use std::time::Duration;

use alluvium_query::{Pending, Statement, ViewWaits};
use alluvium_state_machine::catalog::{self, MaterializedView};
use alluvium_types::{DatasetKey, LogIndex};

use crate::api::SqlOptions;
use crate::error::Error;
use crate::sql::query::SqlExecutor;
use crate::sql::stream::QueryStream;

impl SqlExecutor {
    /// Runs a query that calls `wait_for_view`, at a snapshot if it has one. Returns its result once
    /// the views have got there, and the last change of any of them.
    pub(crate) async fn query_with_waits(
        &self,
        sql: &Statement,
        options: SqlOptions,
        pending: &Pending,
        at: Option<LogIndex>,
    ) -> Result<(QueryStream, LogIndex), Error> {
        let (waits, mut pending) = (Arc::new(ViewWaits::default()), pending.clone());
        pending.view_waits = Some(Arc::clone(&waits));
        let timeout = options.timeout.unwrap_or(self.cx.config.statement_timeout);
        let output = match at {
            Some(at) => {
                self.sql_at(sql, at, SqlOptions { local: true, ..options }, &pending.into()).await
            }
            None => self.sql_over(sql, options, &pending.into()).await,
        };
        let (output, mut changed_at) = (output?.started().await?, LogIndex(0));
        let begun = tokio::time::Instant::now();
        for (view, index) in waits.close() {
            let left = timeout.saturating_sub(begun.elapsed());
            changed_at = changed_at.max(self.await_view(view, index, left).await?);
        }
        Ok((output, changed_at))
    }

    async fn await_view(
        &self,
        dataset: DatasetKey,
        index: LogIndex,
        timeout: Duration,
    ) -> Result<LogIndex, Error> {
        let cx = &self.cx;
        let read = || {
            let dropped = || Error::DatasetNotFound { name: cx.name_of(dataset), similar: None };
            catalog::materialized_view(cx.view(), dataset)?.ok_or_else(dropped)
        };
        let wait = async {
            loop {
                let (applied, view) = (cx.applied(), read()?);
                if view.progress.position.is_some() && index <= view.reached(cx.view(), applied)? {
                    let changed_at = catalog::counters(cx.view(), dataset)?.changed_at;
                    return cx.wait_applied(changed_at).await.map(|()| changed_at);
                }
                cx.wait_applied(applied.next()).await?;
            }
        };
        match tokio::time::timeout(timeout, cx.unless_stopping(wait)).await {
            Ok(waited) => waited,
            Err(_elapsed) => Err(timed_out(&read()?, index)),
        }
    }
}

fn timed_out(view: &MaterializedView, index: LogIndex) -> Error {
    let cause = match (view.definition.refresh_ms, &view.progress.error) {
        (None, _) => "; it has no refresh interval",
        (_, Some(_)) => "; its refresh is failing",
        (Some(_), None) if view.definition.populated_at.is_none() => "; it has no data",
        (Some(_), None) => "",
    };
    let name = &view.table.name;
    let message =
        format!("timed out waiting for materialized view \"{name}\" to reach index {index}{cause}");
    alluvium_query::Error::refused("57014", message).into()
}
