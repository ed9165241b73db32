//! Applies the change stream of a source, several whole transactions in each entry.
//!
//! Invariant: the source is told to discard its log only up to a position that has committed here,
//! and only right after a check that it does not take the connector for a synchronous standby.

use std::sync::Arc;
use std::time::Duration;

use alluvium_import::{ChangeStream, Changes, Event, Layout, Source};
use alluvium_types::{DataType, Progress};
use arrow::record_batch::RecordBatch;

use super::{BACKOFF, Failure, Follower, Status};
use crate::api::SqlOptions;
use crate::error::Error;
use crate::import::connectors::check_key;
use crate::log::targets::Target;
use crate::tables::write::table_write::TableWrite;

/// How long changes wait for others to share their entry, and how much memory they may take.
const WINDOW: Duration = Duration::from_millis(100);
const WINDOW_BYTES: usize = 32 * 1024 * 1024;
/// How long it waits for a first change before it acknowledges again.
const IDLE: Duration = Duration::from_secs(1);
/// How often a position is recorded without changes, and the source's definition is compared.
const CHECK_EVERY: Duration = Duration::from_secs(5);
/// After this long without a message the connection counts as dead.
const SILENCE_MAX: Duration = Duration::from_secs(90);
/// Keys in one query for the values that the source has omitted.
const KEYS_PER_QUERY: usize = 64;

/// What a stream has delivered since the last entry.
#[derive(Debug, Default)]
struct Window {
    changes: Changes,
    position: Option<String>,
    /// The source's time of the oldest transaction.
    oldest_ms: Option<u64>,
    reload: Option<&'static str>,
}

impl Follower {
    /// Applies changes until the table must be copied again, and returns why.
    pub(super) async fn follow(&mut self, source: &Source) -> Result<&'static str, Failure> {
        let followed = self.record.connector.table.clone();
        let mut position = self.record.position.clone().expect("the table was copied");
        if let Some(reason) = self.check(source, &position).await? {
            return Ok(reason);
        }
        let (description, mut stream) =
            source.changes(&followed, (&position, self.serial())).await?;
        if self.record.shape != Some(description.shape()) {
            return Ok("the definition of the table has changed");
        }
        let (mut heard_at, mut checked_at) = (self.now(), self.now());
        let mut acknowledged = position.clone();
        loop {
            let Window { changes, position: reached, oldest_ms, reload } =
                self.gather(stream.as_mut()).await?;
            if reached.is_none() && reload.is_none() && SILENCE_MAX < self.now() - heard_at {
                let reason = "the server does not respond".to_owned();
                return Err(alluvium_import::Error::Connection { reason }.into());
            }
            let is_due = CHECK_EVERY <= self.now() - checked_at;
            if let Some(reached) = reached {
                heard_at = self.now();
                if !changes.is_empty() || (is_due && reached != position) {
                    let table = self.target().await?;
                    let layout = Layout::new(&description, &table.schema)?;
                    check_key(&layout, &table.schema)?;
                    if !Box::pin(self.apply(&changes, (&table, &layout), &reached)).await? {
                        return Ok("a changed row is missing here");
                    }
                    self.record.position = Some(reached.clone());
                    position = reached;
                }
                let now_ms = self.importer.executor.cx.clock.wall_ms();
                let lag_ms = oldest_ms.map_or(0, |at_ms| now_ms.saturating_sub(at_ms));
                self.status.send_replace(Status::Following { lag_ms });
            }
            if let Some(reason) = reload {
                return Ok(reason);
            }
            if is_due {
                // A change of the definition shows in PostgreSQL's stream only with the next row.
                if let Some(reason) = self.check(source, &position).await? {
                    return Ok(reason);
                }
                (checked_at, self.backoff) = (self.now(), BACKOFF.0);
                acknowledged.clone_from(&position);
            }
            stream.acknowledge(&acknowledged).await?;
        }
    }

    fn now(&self) -> Duration {
        Duration::from_nanos(self.importer.executor.cx.clock.monotonic_ns())
    }

    /// Returns why the changes after `position` cannot be applied, if they cannot.
    async fn check(
        &self,
        source: &Source,
        position: &str,
    ) -> Result<Option<&'static str>, Failure> {
        Ok(match source.check(&self.record.connector.table, position).await? {
            Some(description) if self.record.shape == Some(description.shape()) => None,
            Some(_) => Some("the definition of the table has changed"),
            None => Some("the source no longer has the position"),
        })
    }

    async fn gather(&self, stream: &mut dyn ChangeStream) -> Result<Window, Failure> {
        let (mut window, mut until) = (Window::default(), self.now() + IDLE);
        while window.changes.bytes < WINDOW_BYTES && window.reload.is_none() && self.now() < until {
            let left = until.saturating_sub(self.now());
            let Ok(event) = tokio::time::timeout(left, stream.next()).await else { break };
            match event? {
                Event::Reload(reason) => window.reload = Some(reason),
                Event::Commit(mut commit) => {
                    let at_ms = commit.at_ms;
                    window.position = Some(std::mem::take(&mut commit.position));
                    let was_empty = window.changes.is_empty();
                    window.changes.add(commit);
                    if was_empty && !window.changes.is_empty() {
                        (window.oldest_ms, until) = (at_ms, self.now() + WINDOW);
                    }
                }
            }
        }
        Ok(window)
    }

    /// Commits changes with their position. Returns false if a row that they build on is missing.
    async fn apply(
        &mut self,
        changes: &Changes,
        (table, layout): (&Target, &Layout),
        position: &str,
    ) -> Result<bool, Failure> {
        let (tables, caller) = (self.importer.executor.tables.clone(), self.caller());

        let present = self.rows_of(table, layout, &changes.needed_keys()).await?;
        let Some(rows) = changes.rows(layout, &present)? else { return Ok(false) };
        let mut write = TableWrite::new(&tables, &caller, table.clone());
        write.changes.is_all = changes.truncates;
        write.changes.hidden = Arc::new(changes.keys(layout)?.into_iter().collect());
        if 0 < rows.num_rows() {
            let rows = alluvium_rows::conform(&rows, &table.schema).map_err(Error::from)?;
            write.changes.rows.push(table.fit(tables.cx.view(), rows)?);
        }
        let progress = Progress::Advanced { position: position.to_owned(), rows: changes.count };
        self.commit(write.into(), progress).await?;
        Ok(true)
    }

    /// Reads the present rows of keys that are given as text.
    async fn rows_of(
        &self,
        table: &Target,
        layout: &Layout,
        keys: &[&Vec<String>],
    ) -> Result<Vec<RecordBatch>, Error> {
        let quoted = |text: &str, quote: &str| {
            format!("{quote}{}{quote}", text.replace(quote, &quote.repeat(2)))
        };
        let equal = |(name, value): (&str, &String)| {
            // Text compares with every other type of key.
            let is_boolean =
                table.schema.field(name).is_some_and(|it| it.data_type == DataType::Boolean);
            let cast = if is_boolean { "::boolean" } else { "" };
            format!("{} = {}{cast}", quoted(name, "\""), quoted(value, "'"))
        };
        let condition = |key: &&Vec<String>| {
            layout.key_names().into_iter().zip(*key).map(equal).collect::<Vec<_>>().join(" AND ")
        };
        let (name, mut found) = (quoted(table.record.name.as_str(), "\""), Vec::new());
        for keys in keys.chunks(KEYS_PER_QUERY) {
            let any = keys.iter().map(condition).collect::<Vec<_>>().join(" OR ");
            let query = format!("SELECT * FROM {name} WHERE {any}");
            let options = SqlOptions::default();
            for rows in
                Box::pin(self.importer.executor.sql(&query, options)).await?.collect().await?
            {
                found.push(alluvium_rows::conform(&rows, &table.schema)?);
            }
        }
        Ok(found)
    }
}
