//! The binlog as a change stream. A position is reported only between transactions.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use alluvium_types::LogWitness;
use futures::StreamExt as _;
use mysql_async::binlog::events::{self, EventData, QueryEvent, RowsEventData, StatusVarVal};
use mysql_async::binlog::row::BinlogRow;
use mysql_async::binlog::value::BinlogValue;
use mysql_async::binlog::{EventFlags, StatusVarKey};
use mysql_async::{BinlogStream, Value};

use super::statements::{Control, Effect, Statement, TableName};
use super::witness::{is_unreadable, transaction_of};
use super::{Encoding, json, values};
use crate::changes::Cell;
use crate::limits::EVENT_BYTES_MAX;
use crate::source::Pending;
use crate::{
    ChangeStream, Checkpoint, Commit, Error, Event, Followed, LogOffset, StreamRequest, Verdict,
};

/// MariaDB's event that begins a transaction, and its flag for a statement without a commit.
const MARIADB_GTID: (u8, u8) = (162, 1);
/// MariaDB's compressed statements and rows.
const MARIADB_COMPRESSED: std::ops::RangeInclusive<u8> = 165..=171;
/// The events between transactions: the GTIDs before a file, and MariaDB's checkpoint.
const BETWEEN: [u8; 3] = [35, 163, 161];
/// A server sends no heartbeat within a long transaction, so one is made after so many events.
const EVENTS_PER_HEARTBEAT: u64 = 1_024;
/// The most XA transactions that are remembered.
const PREPARED_MAX: usize = 10_000;
const XA_CHANGE: Verdict = Verdict::Stale("an XA transaction has changed the table");
const UNREADABLE: Verdict = Verdict::Stale("a change cannot be read");

struct Table {
    encoding: Encoding,
    key_positions: Vec<usize>,
    /// It has the transactions up to here.
    start: LogOffset,
}

pub(super) struct Binlog {
    stream: BinlogStream,
    tables: Vec<Table>,
    described_at: LogOffset,
    /// The end of the last transaction.
    reached: Checkpoint,
    /// The end of the last event. Events within a compressed transaction have none of their own.
    read: Checkpoint,
    open: Commit,
    /// Whether the open transaction does not fit a description.
    is_redefined: bool,
    is_in_transaction: bool,
    /// Whether the format of the events is known, without which a checksum is read as data.
    has_format: bool,
    /// The tables that each undecided XA transaction has changed.
    prepared: BTreeMap<String, Vec<usize>>,
    events: u64,
}

impl Binlog {
    pub(super) fn new(stream: BinlogStream, request: StreamRequest, start: Checkpoint) -> Self {
        let table = |(Followed { description, encoding, .. }, start): (Followed, Checkpoint)| {
            let crate::source::Encoding::Mysql(encoding) = encoding else {
                unreachable!("a source has described its own table")
            };
            Table {
                encoding,
                key_positions: description.key_positions(),
                start: start.position.offset(),
            }
        };
        Self {
            stream,
            tables: request.tables.into_iter().map(table).collect(),
            described_at: request.described_at,
            reached: start.clone(),
            read: start,
            open: Commit::default(),
            is_redefined: false,
            is_in_transaction: false,
            has_format: false,
            prepared: BTreeMap::new(),
            events: 0,
        }
    }

    fn take(&mut self, event: &events::Event) -> Option<Event> {
        let header = event.header();
        let (kind, at_ms) = (header.event_type_raw(), Some(u64::from(header.timestamp()) * 1_000));
        if kind == MARIADB_GTID.0 {
            self.is_in_transaction =
                event.data().get(12).is_some_and(|it| it & MARIADB_GTID.1 == 0);
        }
        self.read.witness.transaction = transaction_of(event).or(self.read.witness.transaction);
        let data = event.read_data().ok().filter(|_| !MARIADB_COMPRESSED.contains(&kind));
        let data = data.map(|it| it.unwrap_or(EventData::UnknownEvent));
        if !matches!(data, Some(EventData::HeartbeatEvent | EventData::RotateEvent(_))) {
            self.read.position.byte = widened(self.read.position.byte, header.log_pos());
        }
        match data {
            None | Some(EventData::IncidentEvent(_)) => {
                self.raise_all(Verdict::Stale(
                    "the binlog has lost, compressed or unreadable events",
                ));
                (!self.is_in_transaction).then(|| self.commit(at_ms))
            }
            Some(EventData::FormatDescriptionEvent(_)) => {
                (self.has_format, self.read.witness.log) = (true, header.timestamp().into());
                Some(self.commit(None))
            }
            Some(EventData::RotateEvent(next)) if self.has_format => {
                // A transaction that a crash cut off was rolled back.
                (self.open, self.is_in_transaction) = (Commit::default(), false);
                (self.read.position.file, self.read.position.byte) =
                    (next.name().into_owned(), next.position().max(4));
                self.read.witness = LogWitness::default();
                None
            }
            Some(EventData::HeartbeatEvent) => Some(self.report(Commit::default())),
            Some(EventData::XidEvent(_) | EventData::XaPrepareLogEvent(_)) => {
                Some(self.commit(at_ms))
            }
            Some(EventData::RowsEvent(rows)) => {
                self.change(&rows);
                None
            }
            Some(EventData::QueryEvent(query)) => {
                self.statement(query.query_raw(), &query.schema(), is_utf8(&query));
                if header.flags().contains(EventFlags::LOG_EVENT_THREAD_SPECIFIC_F) {
                    let hidden = Verdict::Suspect("a statement may have meant a temporary table");
                    self.open
                        .tables
                        .values_mut()
                        .filter(|it| !it.has_rows())
                        .for_each(|it| it.verdict.raise(hidden));
                }
                (!self.is_in_transaction).then(|| self.commit(at_ms))
            }
            Some(EventData::ExecuteLoadQueryEvent(load)) => {
                self.statement(load.query_raw(), &load.schema(), false);
                (!self.is_in_transaction).then(|| self.commit(at_ms))
            }
            _ => BETWEEN.contains(&kind).then(|| self.commit(None)),
        }
    }

    fn raise_all(&mut self, verdict: Verdict) {
        (0..self.tables.len()).for_each(|at| self.open.table(at).verdict.raise(verdict));
    }

    fn statement(&mut self, text: &[u8], database: &str, is_utf8: bool) {
        let statement = Statement::new(text, database, is_utf8);
        match statement.control() {
            Some(Control::Begin) => self.is_in_transaction = true,
            Some(Control::Commit) => self.is_in_transaction = false,
            Some(Control::Unclear) => {
                for table in self.open.tables.values_mut().filter(|it| it.has_rows()) {
                    table.verdict = Verdict::Stale("a transaction may not have committed");
                }
                self.is_in_transaction &= !text.eq_ignore_ascii_case(b"rollback");
                self.follow_xa(&String::from_utf8_lossy(text));
            }
            None => (0..self.tables.len()).for_each(|at| self.affect(at, &statement)),
        }
    }

    fn affect(&mut self, table: usize, statement: &Statement<'_>) {
        let Encoding { database, name, .. } = &self.tables[table].encoding;
        let effect = statement.effect(TableName { database, name });
        self.is_redefined |= matches!(effect, Effect::Redefines | Effect::Alters);
        let verdict = match effect {
            Effect::Nothing | Effect::Redefines => return,
            Effect::Truncates => return self.open.truncate(table),
            Effect::Alters => Verdict::Suspect("the table was altered"),
            Effect::MayWrite => Verdict::Suspect("a change was logged as a statement"),
            Effect::Invalidates => Verdict::Stale("a statement has changed the table"),
        };
        self.open.table(table).verdict.raise(verdict);
    }

    /// The rows of an XA transaction are logged when it is prepared, which may be before a snapshot
    /// that lacks them, or before the start of the stream.
    fn follow_xa(&mut self, statement: &str) {
        match statement.strip_prefix("XA ").and_then(|it| it.split_once(' ')) {
            Some(("END", id)) => {
                // One that commits in a single phase is never removed.
                if PREPARED_MAX <= self.prepared.len() {
                    self.prepared.clear();
                }
                self.prepared.insert(id.to_owned(), self.open.tables.keys().copied().collect());
            }
            Some(("COMMIT", id)) => match self.prepared.remove(id) {
                Some(tables) => {
                    tables.into_iter().for_each(|at| self.open.table(at).verdict = XA_CHANGE)
                }
                None => self.raise_all(Verdict::Suspect("an earlier XA transaction has committed")),
            },
            Some(("ROLLBACK", id)) => drop(self.prepared.remove(id)),
            Some(_) | None => {}
        }
    }

    fn report(&self, commit: Commit) -> Event {
        let Checkpoint { position, witness } = self.reached.clone();
        Event::Commit(Commit { position, witness: Some(witness), ..commit })
    }

    /// Completes a transaction, without the tables that have it already.
    fn commit(&mut self, at_ms: Option<u64>) -> Event {
        let (mut commit, end) = (std::mem::take(&mut self.open), self.read.position.offset());
        if std::mem::take(&mut self.is_redefined) && self.described_at < end {
            return Event::Redefined;
        }
        (self.reached, self.is_in_transaction) = (self.read.clone(), false);
        commit.tables.retain(|at, _| self.tables[*at].start < end);
        self.report(Commit { at_ms, ..commit })
    }

    fn change(&mut self, rows: &RowsEventData<'_>) {
        let Some(map) = self.stream.get_tme(rows.table_id()) else {
            return self.raise_all(UNREADABLE);
        };
        let (database, name) = (map.database_name(), map.table_name());
        let is_own = |it: &Table| it.encoding.name == name && it.encoding.database == database;
        for (at, table) in self.tables.iter().enumerate().filter(|(_, it)| is_own(it)) {
            let read = || {
                // A session can log only some columns of each row.
                let is_whole = |row: &BinlogRow| row.len() as u64 == map.columns_count();
                for row in rows.rows(map) {
                    let [before, after] = <[_; 2]>::from(row.ok()?).map(|row| {
                        row.map_or(Some(None), |row| {
                            cells(&table.encoding, Some(row).filter(is_whole)?).map(Some)
                        })
                    });
                    self.open.add(at, &table.key_positions, before?.as_deref(), after?);
                }
                Some(())
            };
            // The library panics on some values.
            if catch_unwind(AssertUnwindSafe(read)).ok().flatten().is_none() {
                (self.is_redefined, self.open.table(at).verdict) = (true, UNREADABLE);
            }
        }
    }
}

/// Returns the offset after an event. Its header has the low 32 bits of that, or zero.
fn widened(offset: u64, low: u32) -> u64 {
    let same_round = offset >> 32 << 32 | u64::from(low);
    let has_wrapped = low != 0 && (EVENT_BYTES_MAX as u64) < offset.saturating_sub(same_round);
    if has_wrapped { same_round + (1 << 32) } else { offset.max(same_round) }
}

/// Returns whether the client has used one of the usual collations of UTF-8.
fn is_utf8(query: &QueryEvent<'_>) -> bool {
    query.status_vars().get_status_var(StatusVarKey::Charset).is_some_and(|it| {
        matches!(
            it.get_value(),
            Ok(StatusVarVal::Charset { charset_client: 33 | 45 | 46 | 83 | 192..=247 | 255, .. })
        )
    })
}

fn cells(table: &Encoding, row: BinlogRow) -> Option<Vec<Cell>> {
    row.len().checked_sub(table.columns.len()).filter(|more| *more <= table.hidden)?;
    let (mut buffer, logged_as) = (String::new(), row.columns());
    let cell = |(at, value): (usize, BinlogValue<'_>)| {
        let (logged, kind) = &table.columns[at];
        let value = match value {
            BinlogValue::Value(value) => logged.as_queried(value, logged_as[at].column_type())?,
            BinlogValue::Jsonb(value) => Value::Bytes(json::text_of(value).ok()?.into_bytes()),
            BinlogValue::JsonDiff(_) => return None,
        };
        let text = values::text_of(&value, *kind, &mut buffer).ok()?;
        Some(text.map_or(Cell::Null, |text| Cell::Text(text.to_owned())))
    };
    row.unwrap().into_iter().take(table.columns.len()).enumerate().map(cell).collect()
}

impl ChangeStream for Binlog {
    fn next(&mut self) -> Pending<'_, Event> {
        Box::pin(async move {
            loop {
                let event = match self.stream.next().await {
                    Some(Err(error)) if is_unreadable(&error) => return Ok(Event::Lost),
                    Some(event) => event?,
                    None => return Err(Error::connection("the server ended the binlog stream")),
                };
                if let Some(event) = self.take(&event) {
                    return Ok(event);
                }
                self.events += 1;
                if self.events.is_multiple_of(EVENTS_PER_HEARTBEAT) {
                    return Ok(self.report(Commit::default()));
                }
            }
        })
    }

    /// The server purges its log by age alone.
    fn acknowledge(&mut self, _offset: LogOffset) -> Pending<'_, ()> {
        Box::pin(std::future::ready(Ok(())))
    }
}
