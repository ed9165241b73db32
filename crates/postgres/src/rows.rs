//! Result sets, streamed as `DataRow` messages.
//!
//! At most one batch is read ahead of the client. Invariant: rows have the columns that were
//! described.

use alluvium_engine::{Described, Dialect, SqlMode};
use pgwire::api::Type;
use pgwire::api::results::FieldFormat;
use std::collections::VecDeque;
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;

use alluvium_engine::{Error, Hold, QueryError, Returned, text_format};
use arrow::array::{Array as _, ArrayRef, RecordBatch, StringArray};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef};
use bytes::{BufMut as _, BytesMut};
use futures::{Stream, StreamExt as _, stream};
use pgwire::api::portal::Format;
use pgwire::api::results::FieldInfo;
use pgwire::messages::data::{DataRow, MESSAGE_TYPE_BYTE_DATA_ROW, RowDescription};

use crate::cancel::Cancelled;
use crate::encode::{Column, fitting};
use crate::failure::{Failure, state};
use crate::types::{as_described, canonical, column_type, is_convertible};
use crate::{datetime_range, encode};

pub(crate) type Batches = Pin<Box<dyn Stream<Item = Result<RecordBatch, Error>> + Send>>;

/// Rows that have been read and not sent.
struct Unsent {
    columns: Arc<[Column]>,
    rows: Range<usize>,
}

/// A result set that is being sent.
pub(crate) struct Rows {
    schema: SchemaRef,
    fields: Arc<Vec<FieldInfo>>,
    batches: Batches,
    /// None of them is empty.
    unsent: VecDeque<Unsent>,
    cancelled: Cancelled,
    /// Decides the text of instants and floats.
    mode: SqlMode,
    /// `None` if the rows are of no table.
    hold: Option<Hold>,
    /// The number of rows sent so far.
    pub(crate) sent: u64,
}

/// Returns the name, PostgreSQL type and format of each column.
pub(crate) fn fields(schema: &SchemaRef, format: &Format) -> Result<Vec<FieldInfo>, Failure> {
    if let Format::Individual(codes) = format
        && codes.len() != schema.fields().len()
    {
        let (asked, columns) = (codes.len(), schema.fields().len());
        let message = format!("got {asked} result formats for {columns} columns");
        return Err(Failure::new(state::PROTOCOL, message));
    }
    let info = |(index, field): (usize, &FieldRef)| {
        let data_type = column_type(field)?;
        let (table, number) = Described::source(field).unzip();
        Ok(FieldInfo::new(field.name().clone(), table, number, data_type, format.format_for(index))
            .with_type_modifier(Described::type_modifier(field).unwrap_or(-1)))
    };
    schema.fields().iter().enumerate().map(info).collect()
}

/// Returns the `RowDescription` message for these columns.
pub(crate) fn description(fields: &[FieldInfo]) -> RowDescription {
    RowDescription::new(fields.iter().map(Into::into).collect())
}

/// Returns the schema of a result with a single text column.
pub(crate) fn text_schema(name: &str) -> SchemaRef {
    Arc::new(Schema::new(vec![Field::new(name, DataType::Utf8, true)]))
}

impl Rows {
    /// Returns the rows of a write's `RETURNING` clause.
    pub(crate) fn returned(
        rows: Returned,
        format: &Format,
        cancelled: Cancelled,
    ) -> Result<Self, Failure> {
        let Returned { schema, batches } = rows;
        let fields = fields(&schema, format)?;
        let batches = stream::iter(batches.into_iter().map(Ok)).boxed();
        Ok(Self::new((schema, fields), batches, cancelled))
    }

    /// Returns a result with a single text value.
    pub(crate) fn text(
        name: &str,
        value: &str,
        format: &Format,
        cancelled: Cancelled,
    ) -> Result<Self, Failure> {
        let schema = text_schema(name);
        let fields = fields(&schema, format)?;
        let values = Arc::new(StringArray::from(vec![value]));
        let batch = RecordBatch::try_new(Arc::clone(&schema), vec![values])
            .expect("one column of one text");
        Ok(Self::new((schema, fields), stream::iter([Ok(batch)]).boxed(), cancelled))
    }

    pub(crate) fn new(
        (schema, fields): (SchemaRef, Vec<FieldInfo>),
        batches: Batches,
        cancelled: Cancelled,
    ) -> Self {
        Self {
            schema,
            fields: Arc::new(fields),
            batches,
            unsent: VecDeque::new(),
            hold: None,
            cancelled,
            mode: SqlMode::default(),
            sent: 0,
        }
    }

    pub(crate) fn in_mode(self, mode: SqlMode) -> Self {
        Self { mode, ..self }
    }

    pub(crate) fn held(self, hold: Hold) -> Self {
        Self { hold: Some(hold), ..self }
    }

    /// Fails if an erasure has revoked the rest of the rows, while its portal was suspended.
    pub(crate) fn check_held(&self, portal: &str) -> Result<(), Failure> {
        self.hold.as_ref().map_or(Ok(()), |hold| check_hold(hold, portal))
    }

    /// Makes the rows use the columns that were described when the statement was prepared.
    pub(crate) fn described_as(
        mut self,
        told: &SchemaRef,
        format: &Format,
    ) -> Result<Self, Failure> {
        let is_same = |(told, now): (&Arc<Field>, &Arc<Field>)| {
            told.data_type() == now.data_type() && text_format(told) == text_format(now)
        };
        let is_as_told = can_be_told(&self.schema, told);
        if is_as_told && told.fields().iter().zip(self.schema.fields()).all(is_same) {
            return Ok(self);
        }
        if !is_as_told || 0 < self.sent || !self.unsent.is_empty() {
            return Err(changed());
        }
        self.fields = Arc::new(fields(told, format)?);
        self.schema = Arc::clone(told);
        Ok(self)
    }

    /// Reads up to `count` rows into a separate result set.
    pub(crate) async fn part(&mut self, count: u64) -> Result<Self, Failure> {
        let (end, mut unsent) = (self.sent.saturating_add(count), VecDeque::new());
        while self.sent < end && self.has_more().await? {
            unsent.push_back(self.take(usize::try_from(end - self.sent).unwrap_or(usize::MAX)));
        }
        Ok(Self {
            schema: Arc::clone(&self.schema),
            fields: Arc::clone(&self.fields),
            batches: stream::empty().boxed(),
            unsent,
            hold: None,
            cancelled: self.cancelled.clone(),
            mode: SqlMode::default(),
            sent: 0,
        })
    }

    /// Returns the `RowDescription` message of the result.
    pub(crate) fn description(&self) -> RowDescription {
        description(&self.fields)
    }

    /// Discards the remaining rows, and returns the total number of rows.
    pub(crate) async fn skip_all(mut self) -> Result<u64, Failure> {
        while self.has_more().await? {
            self.take(usize::MAX);
        }
        Ok(self.sent)
    }

    /// Returns the number of columns.
    pub(crate) fn columns(&self) -> usize {
        self.fields.len()
    }

    /// Returns the names of the columns.
    pub(crate) fn names(&self) -> Vec<String> {
        self.fields.iter().map(|field| field.name().to_owned()).collect()
    }

    /// Waits for a row, and returns whether there is one.
    pub(crate) async fn has_more(&mut self) -> Result<bool, Failure> {
        while self.unsent.is_empty() {
            let batch = tokio::select! {
                batch = self.batches.next() => batch,
                () = self.cancelled.wait() => return Err(cancelled()),
            };
            let Some(batch) = batch.transpose()? else { return Ok(false) };
            let unsent = Unsent { columns: self.converted(&batch)?, rows: 0..batch.num_rows() };
            self.unsent.extend(Some(unsent).filter(|it| !it.rows.is_empty()));
        }
        Ok(true)
    }

    /// Removes up to `count` rows of one batch, after [`Self::has_more`].
    fn take(&mut self, count: usize) -> Unsent {
        let Unsent { columns, rows } = &mut self.unsent[0];
        let taken = Unsent {
            columns: Arc::clone(columns),
            rows: rows.start..rows.start + count.min(rows.len()),
        };
        rows.start = taken.rows.end;
        self.sent += taken.rows.len() as u64;
        self.unsent.pop_front_if(|it| Range::is_empty(&it.rows));
        taken
    }

    /// Returns the next row.
    pub(crate) async fn next(&mut self) -> Result<Option<DataRow>, Failure> {
        if !self.has_more().await? {
            return Ok(None);
        }
        let (Unsent { columns, rows }, mut out) = (self.take(1), BytesMut::with_capacity(128));
        encode::row(&columns, rows.start, &mut out)?;
        Ok(Some(DataRow::new(out, fitting(columns.len())?)))
    }

    /// Writes up to `count` messages, until `out` has `bytes`, after [`Self::has_more`].
    pub(crate) fn write(
        &mut self,
        count: u64,
        out: &mut BytesMut,
        bytes: usize,
    ) -> Result<(), Failure> {
        let (Unsent { columns, rows }, mut written) = (&self.unsent[0], 0);
        while written < rows.len() && (written as u64) < count && out.len() < bytes {
            write_message(columns, rows.start + written, out)?;
            written += 1;
        }
        self.take(written);
        Ok(())
    }

    /// Returns values in a type whose text is the one that the session's mode asks for.
    fn in_text_form(&self, values: ArrayRef, sent: &FieldInfo) -> Result<ArrayRef, String> {
        if sent.format() == FieldFormat::Binary
            || [Type::NUMERIC, Type::NUMERIC_ARRAY].contains(sent.datatype())
        {
            return Ok(values);
        }
        let values = self.mode.style.with_rounded_floats(&values);
        match &self.mode {
            SqlMode { dialect: Dialect::Postgresql, .. }
                if crate::types::leaf(values.data_type()).is_floating() =>
            {
                self.mode.printed(&values)
            }
            SqlMode { zone: Some(zone), .. } => {
                let to = alluvium_engine::with_zone(values.data_type(), zone);
                arrow::compute::cast(&values, &to).map_err(|error| error.to_string())
            }
            SqlMode { zone: None, .. } => Ok(values),
        }
    }

    /// Converts a batch to the types in which it is sent.
    fn converted(&self, batch: &RecordBatch) -> Result<Arc<[Column]>, Failure> {
        let prepare = |((values, described), sent): ((&ArrayRef, &FieldRef), &FieldInfo)| {
            datetime_range::check(values)?;
            let strict = CastOptions { safe: false, ..CastOptions::default() };
            let to = canonical(values.data_type());
            // Arrow's cast of a time would also multiply the arbitrary values in NULL slots.
            let values = match matches!(to, DataType::Time64(_)) {
                true => alluvium_engine::cast(values, &to),
                false => cast_with_options(values, &to, &strict),
            };
            let values =
                values.map_err(|error| Failure::new(state::OUT_OF_RANGE, error.to_string()));
            let mut values = as_described(values?, described)?;
            if Described::is_unsized(described)
                && crate::types::leaf(values.data_type()).is_decimal()
            {
                values = alluvium_engine::unpadded(&values)
                    .map_err(|error| Failure::new(state::INTERNAL, error.to_string()))?;
            }
            self.in_text_form(values, sent)
                .map(|values| Column::new(values, sent))
                .map_err(|reason| Failure::new(state::INTERNAL, reason))
        };
        batch.columns().iter().zip(self.schema.fields()).zip(&*self.fields).map(prepare).collect()
    }
}

/// Fails if an erasure has revoked the result of a cursor or a portal.
pub(crate) fn check_hold(hold: &Hold, name: &str) -> Result<(), Failure> {
    let Some(erasure) = hold.revoked_by() else { return Ok(()) };
    let message = format!("cursor {name:?} cannot be read: it may have rows of erasure {erasure}");
    Err(Failure::new(state::WRONG_STATE, message).with_hint("close it and run its query again"))
}

/// Writes a whole `DataRow` message, or nothing.
fn write_message(columns: &[Column], row: usize, out: &mut BytesMut) -> Result<(), Failure> {
    let start = out.len();
    out.put_u8(MESSAGE_TYPE_BYTE_DATA_ROW);
    let written = encode::prefixed(out, size_of::<i32>(), |out| {
        out.put_i16(fitting(columns.len())?);
        encode::row(columns, row, out)
    });
    written.inspect_err(|_| out.truncate(start))
}

/// Returns whether a result can be sent with the columns that were described to the client.
fn can_be_told(now: &SchemaRef, told: &SchemaRef) -> bool {
    let fits = |(told, now): (&Arc<Field>, &Arc<Field>)| {
        // A column computed from a parameter is named after it, so binding changes the name.
        // That of a window function has the offsets of its frame.
        let is_named = told.name() == now.name()
            || ["$", " 0 PRECEDING", " 0 FOLLOWING"].iter().any(|it| told.name().contains(it));
        is_named && is_convertible(now.data_type(), told.data_type())
    };
    told.fields().len() == now.fields().len() && told.fields().iter().zip(now.fields()).all(fits)
}

/// Rejects `RETURNING` rows that cannot be sent, before the write commits. It does a trial encoding
/// of the messages that are sent afterwards.
pub(crate) fn check_returned(
    rows: &Returned,
    told: Option<&SchemaRef>,
    format: &Format,
) -> Result<(), Error> {
    let encode = || -> Result<(), Failure> {
        let mut answer = Rows::returned(rows.clone(), format, Cancelled::never())?;
        if let Some(told) = told {
            answer = answer.described_as(told, format)?;
        }
        for batch in &rows.batches {
            let (columns, mut out) = (answer.converted(batch)?, BytesMut::new());
            for row in 0..batch.num_rows() {
                out.clear();
                write_message(&columns, row, &mut out)?;
            }
        }
        Ok(())
    };
    encode().map_err(|failure| {
        let what =
            format!("RETURNING a value that cannot be encoded ({})", failure.into_info().message);
        QueryError::NotSupported { what }.into()
    })
}

fn changed() -> Failure {
    let message = "the result columns have changed since the statement was prepared";
    Failure::new(state::NOT_SUPPORTED, message).with_hint("prepare the statement again")
}

/// Returns the error for a statement that the client cancelled.
pub(crate) fn cancelled() -> Failure {
    Failure::new(state::CANCELLED, "statement cancelled by user request")
}

#[cfg(test)]
mod tests {
    use arrow::array::{Decimal128Array, IntervalMonthDayNanoArray, TimestampMicrosecondArray};

    use super::*;

    #[test]
    fn an_interval_that_is_not_known_is_no_interval_of_nothing() {
        let values: ArrayRef = Arc::new(IntervalMonthDayNanoArray::from(vec![None]));
        let field = Field::new("x", values.data_type().clone(), true);
        let schema = Arc::new(Schema::new(vec![field]));
        let batch = RecordBatch::try_new(Arc::clone(&schema), vec![values]).expect("it fits");
        for format in [Format::UnifiedText, Format::UnifiedBinary] {
            let rows = Returned { schema: Arc::clone(&schema), batches: vec![batch.clone()] };
            let rows = Rows::returned(rows, &format, Cancelled::never()).expect("it has a type");
            let (columns, mut out) = (rows.converted(&batch).expect("converts"), BytesMut::new());
            encode::row(&columns, 0, &mut out).expect("encodes");
            // A length of -1 stands for NULL.
            assert_eq!(out.as_ref(), (-1_i32).to_be_bytes());
        }
    }

    #[test]
    fn a_value_without_a_text_is_found_before_its_row_is_written() {
        let check = |values: ArrayRef, is_sent: bool| {
            let field = Field::new("x", values.data_type().clone(), true);
            let schema = Arc::new(Schema::new(vec![field]));
            let batch = RecordBatch::try_new(Arc::clone(&schema), vec![values]).expect("it fits");
            let rows = Returned { schema, batches: vec![batch] };
            for format in [Format::UnifiedText, Format::UnifiedBinary] {
                let said = check_returned(&rows, None, &format);
                let is_refused = matches!(said, Err(Error::Query(QueryError::NotSupported { .. })));
                assert_eq!(!is_refused, is_sent, "{rows:?}: {said:?}");
            }
        };
        let time = |time: i64| Arc::new(TimestampMicrosecondArray::from(vec![None, Some(time)]));
        check(time(0), true);
        check(time(i64::MAX), false);
        let decimal = |number: i128| Arc::new(Decimal128Array::from(vec![None, Some(number)]));
        check(decimal(1), true);
        check(decimal(i128::MAX / 10), true);
    }
}
