//! The binlog as a change stream. A position is reported only between transactions.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use futures::StreamExt as _;
use mysql_async::binlog::events::{self, EventData, RowsEventData};
use mysql_async::binlog::row::BinlogRow;
use mysql_async::binlog::value::BinlogValue;
use mysql_async::prelude::Queryable as _;
use mysql_async::{BinlogStream, BinlogStreamRequest, Conn, Value};

use super::catalog::Table;
use super::statements::{Meaning, meaning};
use super::{Position, json, values};
use crate::changes::Cell;
use crate::source::Pending;
use crate::{ChangeStream, Commit, Error, Event};

/// The server cannot send its log from the position.
const CANNOT_READ_LOG: u16 = 1236;
/// MariaDB's event that begins a transaction, and its flag for a statement without a commit.
const MARIADB_GTID: (u8, u8) = (162, 1);
/// MariaDB's compressed statements and rows.
const MARIADB_COMPRESSED: std::ops::RangeInclusive<u8> = 165..=171;
/// A server sends no heartbeat within a long transaction, so one is made after so many events.
const EVENTS_PER_HEARTBEAT: u64 = 1_024;
/// The most XA transactions that are remembered.
const UNRELATED_MAX: usize = 10_000;
const XA_CHANGE: &str = "an XA transaction may have changed the table";
const UNREADABLE: &str = "a change cannot be read";

/// The error is the reason for a reload.
type Step<T> = Result<T, &'static str>;

pub(super) struct Binlog {
    stream: BinlogStream,
    table: Table,
    key_positions: Vec<usize>,
    /// The end of the last transaction.
    position: Position,
    /// The end of the last event. Events within a compressed transaction have none of their own.
    offset: u64,
    open: Commit,
    has_rows: bool,
    is_in_transaction: bool,
    /// Whether the format of the events is known, without which a checksum is read as data.
    has_format: bool,
    /// The undecided XA transactions that are known to have no row of the table.
    unrelated: BTreeSet<String>,
    events: u64,
}

impl Binlog {
    pub(super) async fn start(
        mut connection: Conn,
        table: Table,
        position: Position,
        serial: u32,
    ) -> Result<Self, Error> {
        let settings = "SET @master_heartbeat_period = 1000000000, \
            @source_heartbeat_period = 1000000000, @mariadb_slave_capability = 4";
        connection.query_drop(settings).await?;
        // A server disconnects an earlier replica with the same id.
        let request = BinlogStreamRequest::new(serial | 1 << 31);
        let request = request.with_filename(position.file.as_bytes()).with_pos(position.offset);
        Ok(Self {
            stream: connection.get_binlog_stream(request).await?,
            key_positions: table.description.key_positions(),
            table,
            offset: position.offset,
            position,
            open: Commit::default(),
            has_rows: false,
            is_in_transaction: false,
            has_format: false,
            unrelated: BTreeSet::new(),
            events: 0,
        })
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other events do not change rows")]
    fn take(&mut self, event: &events::Event) -> Step<Option<Event>> {
        let header = event.header();
        let (kind, at_ms) = (header.event_type_raw(), u64::from(header.timestamp()) * 1_000);
        if MARIADB_COMPRESSED.contains(&kind) {
            return Err("the binlog is compressed");
        }
        if kind == MARIADB_GTID.0 {
            self.is_in_transaction =
                event.data().get(12).is_some_and(|it| it & MARIADB_GTID.1 == 0);
        }
        let data = event.read_data().ok().ok_or(UNREADABLE)?.unwrap_or(EventData::UnknownEvent);
        if !matches!(data, EventData::HeartbeatEvent | EventData::RotateEvent(_)) {
            self.offset = self.offset.max(header.log_pos().into());
        }
        match data {
            EventData::FormatDescriptionEvent(_) => self.has_format = true,
            EventData::RotateEvent(next) if self.has_format => {
                // A transaction that a crash cut off was rolled back.
                (self.open, self.has_rows, self.is_in_transaction) =
                    (Commit::default(), false, false);
                (self.position.file, self.offset) =
                    (next.name().into_owned(), next.position().max(4));
                self.position.offset = self.offset;
            }
            EventData::HeartbeatEvent => return Ok(Some(self.heartbeat())),
            EventData::XidEvent(_) => return Ok(Some(self.commit(at_ms))),
            EventData::XaPrepareLogEvent(_) if !self.has_rows => {
                return Ok(Some(self.commit(at_ms)));
            }
            EventData::XaPrepareLogEvent(_) => {
                return Err(XA_CHANGE);
            }
            EventData::RowsEvent(rows) => self.change(&rows)?,
            EventData::QueryEvent(query) => {
                return self.statement(&query.query(), &query.schema(), at_ms);
            }
            EventData::ExecuteLoadQueryEvent(load) => {
                return self.statement(&load.query(), &load.schema(), at_ms);
            }
            EventData::IncidentEvent(_) => return Err("the binlog reports lost events"),
            _ => {}
        }
        Ok(None)
    }

    fn statement(&mut self, text: &str, database: &str, at_ms: u64) -> Step<Option<Event>> {
        self.follow_xa(text)?;
        match meaning(text, database, (&self.table.database, &self.table.name)) {
            Meaning::Begin => self.is_in_transaction = true,
            Meaning::Commit => self.is_in_transaction = false,
            Meaning::Truncate => self.open.truncate(),
            Meaning::Change => return Err("a statement has changed the table"),
            Meaning::Unclear if self.has_rows => {
                return Err("a transaction may not have committed");
            }
            Meaning::Unclear if text.eq_ignore_ascii_case("rollback") => {
                self.is_in_transaction = false
            }
            Meaning::Unclear | Meaning::Nothing => {}
        }
        Ok((!self.is_in_transaction).then(|| self.commit(at_ms)))
    }

    /// The rows of an XA transaction are logged when it is prepared, which may be before a snapshot
    /// that lacks them.
    fn follow_xa(&mut self, statement: &str) -> Step<()> {
        let Some((verb, id)) = statement.strip_prefix("XA ").and_then(|it| it.split_once(' '))
        else {
            return Ok(());
        };
        match verb {
            "END" if !self.has_rows => {
                // One that commits in a single phase is never removed.
                if UNRELATED_MAX <= self.unrelated.len() {
                    self.unrelated.clear();
                }
                self.unrelated.insert(id.to_owned());
            }
            "COMMIT" if !self.unrelated.remove(id) => return Err(XA_CHANGE),
            "ROLLBACK" => _ = self.unrelated.remove(id),
            _ => {}
        }
        Ok(())
    }

    fn heartbeat(&self) -> Event {
        Commit::default().end(self.position.to_string(), None)
    }

    fn commit(&mut self, at_ms: u64) -> Event {
        (self.position.offset, self.has_rows, self.is_in_transaction) = (self.offset, false, false);
        self.open.end(self.position.to_string(), Some(at_ms))
    }

    fn change(&mut self, rows: &RowsEventData<'_>) -> Step<()> {
        let map = self.stream.get_tme(rows.table_id()).ok_or(UNREADABLE)?;
        if map.table_name() != self.table.name || map.database_name() != self.table.database {
            return Ok(());
        }
        self.has_rows = true;
        // The library panics on some values.
        let read = catch_unwind(AssertUnwindSafe(|| rows.rows(map).collect::<Result<Vec<_>, _>>()));
        for (before, after) in read.ok().and_then(Result::ok).ok_or(UNREADABLE)? {
            let [before, after] =
                [before, after].map(|row| row.map(|row| cells(&self.table, row)).transpose());
            self.open.add(&self.key_positions, before?.as_deref(), after?)?;
        }
        Ok(())
    }
}

fn cells(table: &Table, row: BinlogRow) -> Step<Vec<Cell>> {
    if row.len() != table.kinds.len() {
        return Err("a change has other columns than the table");
    }
    let mut buffer = String::new();
    let cell = |(at, value): (usize, BinlogValue<'_>)| {
        let value = match value {
            BinlogValue::Value(value) => table.logged[at].as_ref()?.as_queried(value)?,
            BinlogValue::Jsonb(value) => Value::Bytes(json::text_of(value).ok()?.into_bytes()),
            BinlogValue::JsonDiff(_) => return None,
        };
        let text = values::text_of(&value, table.kinds[at], &mut buffer).ok()?;
        Some(text.map_or(Cell::Null, |text| Cell::Text(text.to_owned())))
    };
    row.unwrap().into_iter().enumerate().map(cell).collect::<Option<_>>().ok_or(UNREADABLE)
}

impl ChangeStream for Binlog {
    fn next(&mut self) -> Pending<'_, Event> {
        Box::pin(async move {
            loop {
                let event = match self.stream.next().await {
                    Some(Err(mysql_async::Error::Server(error)))
                        if error.code == CANNOT_READ_LOG =>
                    {
                        return Ok(Event::Reload("the binlog no longer has the position"));
                    }
                    Some(event) => event?,
                    None => return Err(Error::connection("the server ended the binlog stream")),
                };
                if let Some(event) = self.take(&event).unwrap_or_else(|it| Some(Event::Reload(it)))
                {
                    return Ok(event);
                }
                self.events += 1;
                if self.events.is_multiple_of(EVENTS_PER_HEARTBEAT) {
                    return Ok(self.heartbeat());
                }
            }
        })
    }

    /// The server purges its log by age alone.
    fn acknowledge<'a>(&'a mut self, _position: &'a str) -> Pending<'a, ()> {
        Box::pin(std::future::ready(Ok(())))
    }
}
