//! `COPY FROM STDIN` and `COPY TO STDOUT`.
//!
//! A load is atomic. Exported data loads back unchanged, with NULL distinct from the empty string.

use std::sync::Arc;

use alluvium_engine::{Appender, Copy, CopyFormat, CopyRows, CopyTable, Intake, Statement};
use alluvium_types::POSITION_COLUMN;
use arrow::array::{ArrayRef, RecordBatch, StringBuilder};
use arrow::datatypes::{DataType, Field, Schema};
use bytes::BytesMut;
use futures::{SinkExt as _, StreamExt as _};
use pgwire::api::portal::Format;
use pgwire::messages::copy::{CopyData, CopyDone, CopyInResponse, CopyOutResponse};
use pgwire::messages::{PgWireBackendMessage, PgWireFrontendMessage};

use crate::failure::{Failure, Stop, state};
use crate::rows::Rows;
use crate::session::{Block, Session, idle};
use crate::statement::{Outcome, unknown, waited};

mod binary;
pub(crate) mod fuzz;
mod text;

use text::{Cells, forced, write_row};

const WITHOUT_POSITIONS: &str = "the rows are copied in the order of \"_position\", but without their \
                                 positions and the heads of their streams; a backup has both";

/// The number of rows that are converted to one record batch.
const BATCH_ROWS: usize = 8_192;
/// The size of buffered rows at which a batch is converted before it has `BATCH_ROWS` rows.
const BATCH_BYTES: usize = 8 * 1024 * 1024;
/// The number of bytes of a `CopyData` message that are parsed at once. Parsed rows take more
/// memory than their encoding.
const CHUNK_BYTES: usize = 64 * 1024;
/// The maximum size of a row, so that an unterminated quote cannot exhaust memory.
const ROW_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The values of a row as text.
type Row = Vec<Option<String>>;

/// Parsed rows that have not been converted to a record batch yet.
#[derive(Debug, Default)]
struct RowBuffer {
    rows: Vec<Row>,
    bytes: usize,
}

impl RowBuffer {
    fn add(&mut self, row: Row) {
        // A NULL also occupies memory.
        let texts: usize = row.iter().flatten().map(String::len).sum();
        self.bytes += texts + size_of_val(row.as_slice());
        self.rows.push(row);
    }

    /// Takes the rows if they fill a batch, or at the end of the input if there are any.
    fn take(&mut self, is_end: bool) -> Option<Vec<Row>> {
        let is_enough = BATCH_ROWS <= self.rows.len() || BATCH_BYTES <= self.bytes;
        let is_due = is_enough || (is_end && !self.rows.is_empty());
        is_due.then(|| std::mem::take(self).rows)
    }
}

/// The parser for the `CopyData` stream of a client.
#[derive(Debug)]
enum Reader {
    Text(text::Reader),
    Binary(binary::Reader),
}

impl Reader {
    fn new(format: Option<&CopyFormat>, intake: &Intake) -> Result<Self, Failure> {
        Ok(match format {
            Some(format) => Self::Text(text::Reader::new(format.clone(), intake.columns())?),
            None => Self::Binary(binary::Reader::new(&intake.fields())?),
        })
    }

    fn read(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        match self {
            Self::Text(reader) => reader.read(bytes),
            Self::Binary(reader) => reader.read(bytes),
        }
    }

    fn end(&mut self) -> Result<(), Failure> {
        match self {
            Self::Text(reader) => reader.end(),
            Self::Binary(reader) => reader.end(),
        }
    }

    fn take(&mut self, is_end: bool) -> Option<Vec<Row>> {
        match self {
            Self::Text(reader) => reader.take(is_end),
            Self::Binary(reader) => reader.take(is_end),
        }
    }
}

/// Returns the fields of a `CopyInResponse` or `CopyOutResponse`: the overall format (text or
/// binary), the number of columns, and the format code of each column.
fn told(format: Option<&CopyFormat>, columns: usize) -> (i8, i16, Vec<i16>) {
    let is_binary = format.is_none();
    let columns_told = i16::try_from(columns).unwrap_or(i16::MAX);
    (is_binary.into(), columns_told, vec![is_binary.into(); columns])
}

impl Session {
    pub(crate) async fn copy(&mut self, copy: &Copy) -> Result<Outcome, Stop> {
        let format = copy.format.as_ref();
        let copied = match &copy.rows {
            CopyRows::FromQuery(query) => self.copy_out(&query.into(), format).await?,
            CopyRows::FromTable(table) => {
                let query = Box::pin(self.rows_of(table)).await?;
                self.copy_out(&query, format).await?
            }
            CopyRows::Into(table) => self.copy_in(&table.insert().into(), format).await?,
        };
        Ok(Outcome::Done(format!("COPY {copied}")))
    }

    /// Returns the query for a table's rows. Events are in commit order, so that they load back.
    async fn rows_of(&mut self, table: &CopyTable) -> Result<Statement, Stop> {
        match self.described(&table.with_columns([POSITION_COLUMN]).select().into()).await {
            // It lacks the column, or the query reports what is wrong with the table's name.
            Err(Stop::Failed(failure)) if failure.is_of_class("42") => {
                return Ok(table.select().into());
            }
            described => described?,
        };
        let all = self.described(&table.with_columns([]).select().into()).await?.columns;
        if all.is_some_and(|it| it.column_with_name(POSITION_COLUMN).is_some()) {
            return Ok(table.select().into());
        }
        if !table.has_column(POSITION_COLUMN) {
            self.warn(state::WARNING, WITHOUT_POSITIONS).await?;
        }
        Ok(table.select_by(POSITION_COLUMN).into())
    }

    async fn copy_out(
        &mut self,
        query: &Statement,
        format: Option<&CopyFormat>,
    ) -> Result<u64, Stop> {
        let values = if format.is_some() { Format::UnifiedText } else { Format::UnifiedBinary };
        let mut rows = self.ask(query, &values).await?;
        let force_quote = format.map(|it| forced("FORCE_QUOTE", &it.force_quote, &rows.names()));
        let force_quote = force_quote.transpose()?.unwrap_or_default();
        let (is_binary, columns, formats) = told(format, rows.columns());
        let begin = CopyOutResponse::new(is_binary, columns, formats);
        self.feed(PgWireBackendMessage::CopyOutResponse(begin)).await?;
        match format {
            Some(format) => self.send_lines(&mut rows, format, &force_quote).await?,
            None => self.send_bytes(&mut rows).await?,
        }
        self.feed(PgWireBackendMessage::CopyDone(CopyDone::new())).await?;
        Ok(rows.sent)
    }

    async fn send_lines(
        &mut self,
        rows: &mut Rows,
        format: &CopyFormat,
        force_quote: &[bool],
    ) -> Result<(), Stop> {
        if format.has_header {
            let names = rows.names();
            let names = names.iter().map(|name| Some(name.as_bytes()));
            self.feed(PgWireBackendMessage::CopyData(CopyData::new(write_row(names, format, &[]))))
                .await?;
        }
        while let Some(row) = rows.next().await? {
            let line = write_row(Cells::of(&row.data), format, force_quote);
            self.feed(PgWireBackendMessage::CopyData(CopyData::new(line))).await?;
        }
        Ok(())
    }

    /// Sends rows in the binary format. As in PostgreSQL, the header shares a message with the
    /// first row and the trailer has its own, because drivers treat each `CopyData` as one row.
    async fn send_bytes(&mut self, rows: &mut Rows) -> Result<(), Stop> {
        let mut bytes = BytesMut::from(binary::HEADER);
        while let Some(row) = rows.next().await? {
            binary::write_row(&row, &mut bytes);
            let row = CopyData::new(bytes.split().freeze());
            self.feed(PgWireBackendMessage::CopyData(row)).await?;
        }
        bytes.extend_from_slice(binary::TRAILER);
        Ok(self.feed(PgWireBackendMessage::CopyData(CopyData::new(bytes.freeze()))).await?)
    }

    async fn copy_in(
        &mut self,
        insert: &Statement,
        format: Option<&CopyFormat>,
    ) -> Result<u64, Stop> {
        let count = Box::pin(self.load(insert, format)).await;
        self.send_notices(count.is_ok()).await?;
        count
    }

    async fn load(&mut self, insert: &Statement, format: Option<&CopyFormat>) -> Result<u64, Stop> {
        self.check_writes()?;
        let intake = match &self.block {
            Block::Open(open) => open.transaction.intake(insert).await?,
            Block::None | Block::Failed(_) => self.node.intake(insert).await?,
        };
        if intake.is_temporary() && matches!(self.block, Block::None) {
            self.begin(&alluvium_engine::Modes::default(), true).await?;
        }
        let reader = Reader::new(format, &intake)?;
        let (is_binary, columns, formats) = told(format, intake.columns().len());
        let begin = CopyInResponse::new(is_binary, columns, formats);
        let mut appender = match &self.block {
            Block::Open(_) => None,
            Block::None | Block::Failed(_) => {
                Some(self.node.appender(self.caller.clone(), intake.name(), false))
            }
        };
        if let Some(appender) = &mut appender {
            // A later change of the columns is then a conflict, and not an error in the rows.
            Box::pin(appender.schema()).await?;
        }
        self.socket.send(PgWireBackendMessage::CopyInResponse(begin)).await?;
        let mut over = std::pin::pin!(idle(self.settings.timeout()));
        let (mut is_sending, mut cancellation) = (true, self.cancel_key.statement());
        let taking = Box::pin(self.take_rows(&intake, reader, (&mut appender, &mut is_sending)));
        let taken = waited(taking, over.as_mut(), &mut cancellation).await;
        // A partial load is never visible. A cancellation or timeout is reported at once, since the
        // client may keep sending for a long time; its remaining `CopyData` is ignored.
        let taken = taken.map_err(|why| Failure::new(state::CANCELLED, why))?;
        if let Err(Stop::Failed(_)) = &taken
            && is_sending
        {
            self.skip_rows().await?;
        }
        let count = taken?;
        if let Some(appender) = appender.filter(|_| 0 < count) {
            let adding = waited(Box::pin(appender.finish()), over, &mut cancellation).await;
            let added = adding.map_err(unknown)?;
            added.map_err(|error| Failure::of_write(&error))?;
        }
        Ok(count)
    }

    /// Receives rows until `CopyDone`. Clears `is_sending` once the client has stopped sending
    /// data.
    async fn take_rows(
        &mut self,
        intake: &Intake,
        mut reader: Reader,
        (appender, is_sending): (&mut Option<Appender>, &mut bool),
    ) -> Result<u64, Stop> {
        let mut count = 0;
        loop {
            let message = self.socket.next().await.transpose()?;
            *is_sending = matches!(
                message,
                Some(
                    PgWireFrontendMessage::CopyData(_)
                        | PgWireFrontendMessage::Flush(_)
                        | PgWireFrontendMessage::Sync(_)
                )
            );
            match message {
                Some(PgWireFrontendMessage::CopyData(sent)) => {
                    for piece in sent.data.chunks(CHUNK_BYTES) {
                        reader.read(piece)?;
                        count += self.add(intake, reader.take(false), appender).await?;
                    }
                }
                Some(PgWireFrontendMessage::CopyDone(_)) => {
                    reader.end()?;
                    return Ok(count + self.add(intake, reader.take(true), appender).await?);
                }
                Some(PgWireFrontendMessage::CopyFail(fail)) => {
                    let message = format!("COPY was aborted by the client: {}", fail.message);
                    return Err(Failure::new(state::CANCELLED, message).into());
                }
                // The protocol ignores `Flush` and `Sync` in copy-in mode.
                Some(PgWireFrontendMessage::Flush(_) | PgWireFrontendMessage::Sync(_)) => {}
                Some(_) => {
                    let message = "unexpected message during COPY FROM STDIN";
                    return Err(Failure::new(state::PROTOCOL, message).into());
                }
                None => {
                    return Err(Stop::Broken(
                        std::io::Error::other("the client closed the connection").into(),
                    ));
                }
            }
        }
    }

    /// Appends the rows, if any, to the appender or the open transaction. Returns their number.
    async fn add(
        &mut self,
        intake: &Intake,
        rows: Option<Vec<Row>>,
        appender: &mut Option<Appender>,
    ) -> Result<u64, Stop> {
        let Some(rows) = rows else { return Ok(0) };
        let (count, texts) = (rows.len() as u64, texts(&rows, intake.columns()));
        // The write may wait for memory.
        drop(rows);
        let mut batches = self.node.copied_batches(intake, texts);
        while let Some(batch) = batches.next().await.transpose()? {
            match (&mut *appender, &mut self.block) {
                (Some(appender), _) => appender.push(batch).await?,
                (None, Block::Open(open)) => open.transaction.append(intake.name(), &batch)?,
                (None, Block::None | Block::Failed(_)) => {
                    unreachable!("nothing ends a transaction while rows are copied")
                }
            }
        }
        Ok(count)
    }

    /// Discards the remaining `CopyData` of a failed `COPY`: the client sends all of it before it
    /// reads the response.
    async fn skip_rows(&mut self) -> Result<(), Stop> {
        while let Some(message) = self.socket.next().await.transpose()? {
            if !matches!(message, PgWireFrontendMessage::CopyData(_)) {
                break;
            }
        }
        Ok(())
    }
}

/// Converts rows to a record batch of text columns.
fn texts(rows: &[Row], names: &[String]) -> RecordBatch {
    let column = |place: usize| {
        let mut values = StringBuilder::with_capacity(rows.len(), 0);
        rows.iter().for_each(|row| values.append_option(row[place].as_deref()));
        Arc::new(values.finish()) as ArrayRef
    };
    let fields = names.iter().map(|name| Field::new(name, DataType::Utf8, true));
    let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
    let columns = (0..names.len()).map(column).collect();
    RecordBatch::try_new(schema, columns).expect("each row has a value for each column")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_rows_are_handed_on_before_there_are_many() {
        let value = vec![b'x'; 1024 * 1024];
        let length = 1024_i32 * 1024;
        let field = Field::new("a", DataType::Utf8, true);
        let mut bytes = binary::Reader::new(&[&field]).expect("text has bytes");
        bytes.read(binary::HEADER).expect("a copy begins like this");
        let framed = [&b"\0\x01"[..], &length.to_be_bytes()[..], &value[..]].concat();
        let line = [&value[..], &b"\n"[..]].concat();
        let text = text::Reader::new(CopyFormat::new(true), &["a".to_owned()]);
        let text = Reader::Text(text.expect("no option names a column"));
        for (mut reader, row) in [(text, line), (Reader::Binary(bytes), framed)] {
            for count in 1..=16 {
                reader.read(&row).expect("it is a row");
                let taken = reader.take(false).map(|rows| rows.len());
                assert_eq!(taken, (count % 8 == 0).then_some(8), "after {count}");
            }
            assert_eq!(reader.take(true), None, "all were handed on");
        }
    }

    #[test]
    fn rows_without_values_take_memory_as_well() {
        let mut waiting = RowBuffer::default();
        let mut taken = None;
        while taken.is_none() {
            waiting.add(vec![None; 2_000]);
            taken = waiting.take(false);
        }
        assert!(taken.is_some_and(|rows| rows.len() < 1_000), "they are fewer than a batch has");
    }
}
