//! The rows of an answer, as messages.
//!
//! It must not read ahead of the client by more than a batch. Invariant: rows have the columns that were described.

use std::pin::Pin;
use std::sync::Arc;

use alluvium_engine::{Error, QueryError, QueryStream, Returned};
use arrow::array::{
    Array as _, ArrayRef, AsArray as _, DictionaryArray, Int32Array, RecordBatch, StringArray,
};
use arrow::compute::{CastOptions, can_cast_types, cast, cast_with_options};
use arrow::datatypes::{DataType, Field, Float32Type, Float64Type, Schema, SchemaRef, TimeUnit};
use arrow::error::ArrowError;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use arrow_pg::datatypes::{arrow_schema_to_pg_fields, encode_recordbatch};
use futures::{Stream, StreamExt as _, stream};
use pgwire::api::portal::Format;
use pgwire::api::results::{FieldFormat, FieldInfo};
use pgwire::error::PgWireResult;
use pgwire::messages::data::{DataRow, RowDescription};

use crate::calendar;
use crate::cancel::Cancelled;
use crate::failure::{Failure, state};

type Batches = Pin<Box<dyn Stream<Item = Result<RecordBatch, Error>> + Send>>;
type Encoded = Box<dyn Iterator<Item = PgWireResult<DataRow>> + Send>;

/// An answer that is being sent.
pub(crate) struct Rows {
    schema: SchemaRef,
    fields: Arc<Vec<FieldInfo>>,
    batches: Batches,
    current: Option<Encoded>,
    cancelled: Cancelled,
    /// How many were sent.
    pub(crate) sent: u64,
}

/// Returns the columns as Postgres has them.
pub(crate) fn fields(schema: &SchemaRef, format: &Format) -> Result<Vec<FieldInfo>, Failure> {
    if let Format::Individual(codes) = format
        && codes.len() != schema.fields().len()
    {
        let (asked, columns) = (codes.len(), schema.fields().len());
        let message = format!("formats of {asked} columns were asked for, and there are {columns}");
        return Err(Failure::new(state::PROTOCOL, message));
    }
    arrow_schema_to_pg_fields(schema, format, None).map_err(|no_type| {
        let message = Failure::from(no_type).into_info().message;
        Failure::new(state::NOT_SUPPORTED, message).with_hint("cast such a column to TEXT")
    })
}

/// Returns the message that describes columns.
pub(crate) fn description(fields: &[FieldInfo]) -> RowDescription {
    RowDescription::new(fields.iter().map(Into::into).collect())
}

/// Returns the columns of an answer that is one text.
pub(crate) fn text_schema(name: &str) -> SchemaRef {
    Arc::new(Schema::new(vec![Field::new(name, DataType::Utf8, true)]))
}

impl Rows {
    /// Returns the rows of a query.
    pub(crate) fn of(
        answer: QueryStream,
        format: &Format,
        cancelled: Cancelled,
    ) -> Result<Self, Failure> {
        let fields = fields(&answer.schema(), format)?;
        Ok(Self::new((answer.schema(), fields), answer.boxed(), cancelled))
    }

    /// Returns the rows that a change answers with.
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

    /// Returns the one row of an answer that is one text.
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

    fn new(
        (schema, fields): (SchemaRef, Vec<FieldInfo>),
        batches: Batches,
        cancelled: Cancelled,
    ) -> Self {
        Self { schema, fields: Arc::new(fields), batches, current: None, cancelled, sent: 0 }
    }

    /// Has rows sent with the columns that the client was told of when it prepared the statement.
    pub(crate) fn described_as(
        mut self,
        told: &SchemaRef,
        format: &Format,
    ) -> Result<Self, Failure> {
        let is_same = |(told, now): (&Arc<Field>, &Arc<Field>)| told.data_type() == now.data_type();
        let is_as_told = can_be_told(&self.schema, told);
        if is_as_told && told.fields().iter().zip(self.schema.fields()).all(is_same) {
            return Ok(self);
        }
        if !is_as_told || self.current.is_some() {
            return Err(changed());
        }
        self.fields = Arc::new(fields(told, format)?);
        self.schema = Arc::clone(told);
        Ok(self)
    }

    /// Reads some rows, for an answer of their own.
    pub(crate) async fn part(&mut self, count: u64) -> Result<Self, Failure> {
        let (end, mut rows) = (self.sent.saturating_add(count), Vec::new());
        while self.sent < end {
            let Some(row) = self.next().await? else { break };
            rows.push(Ok(row));
        }
        let current: Encoded = Box::new(rows.into_iter());
        Ok(Self {
            schema: Arc::clone(&self.schema),
            fields: Arc::clone(&self.fields),
            batches: stream::empty().boxed(),
            current: Some(current),
            cancelled: self.cancelled.clone(),
            sent: 0,
        })
    }

    /// Returns the message that describes the columns.
    pub(crate) fn description(&self) -> RowDescription {
        description(&self.fields)
    }

    /// Returns the columns.
    pub(crate) fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    /// Returns how many columns there are.
    pub(crate) fn columns(&self) -> usize {
        self.fields.len()
    }

    /// Returns the names of the columns.
    pub(crate) fn names(&self) -> Vec<String> {
        self.fields.iter().map(|field| field.name().to_owned()).collect()
    }

    /// Returns the next row.
    pub(crate) async fn next(&mut self) -> Result<Option<DataRow>, Failure> {
        loop {
            if let Some(row) = self.current.as_mut().and_then(Iterator::next) {
                self.sent += 1;
                return Ok(Some(row?));
            }
            let batch = tokio::select! {
                batch = self.batches.next() => batch,
                () = self.cancelled.wait() => return Err(cancelled()),
            };
            let Some(batch) = batch else { return Ok(None) };
            self.current = Some(self.encoded(batch?)?);
        }
    }

    /// Returns the messages of some rows.
    fn encoded(&self, batch: RecordBatch) -> Result<Encoded, Failure> {
        batch.columns().iter().try_for_each(calendar::check)?;
        let batch = spelled(as_told(batch, &self.schema)?, &self.fields)?;
        Ok(encode_recordbatch(Arc::clone(&self.fields), batch))
    }
}

/// Says whether an answer can have the columns that the client was told of.
fn can_be_told(now: &SchemaRef, told: &SchemaRef) -> bool {
    let fits = |(told, now): (&Arc<Field>, &Arc<Field>)| {
        // The name of a column that was calculated from a value has the value in it.
        let is_named = told.name() == now.name() || told.name().contains('$');
        is_named && can_cast_types(now.data_type(), told.data_type())
    };
    told.fields().len() == now.fields().len() && told.fields().iter().zip(now.fields()).all(fits)
}

/// Refuses rows that the client could not be told, before they are written: it makes the messages that are sent afterwards.
#[expect(clippy::result_large_err, reason = "the engine takes its own error")]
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
            for row in answer.encoded(batch.clone())? {
                drop(row?);
            }
        }
        Ok(())
    };
    encode().map_err(|failure| {
        let what = format!("RETURNING of what cannot be sent ({})", failure.into_info().message);
        QueryError::NotSupported { what }.into()
    })
}

/// Returns rows with the types that the client was told of.
fn as_told(batch: RecordBatch, told: &SchemaRef) -> Result<RecordBatch, Failure> {
    let columns = || batch.columns().iter().zip(told.fields());
    if columns().all(|(values, told)| values.data_type() == told.data_type()) {
        return Ok(batch);
    }
    let exactly = CastOptions { safe: false, ..CastOptions::default() };
    let columns: Result<_, _> = columns()
        .map(|(values, told)| cast_with_options(values, told.data_type(), &exactly))
        .collect();
    let told = columns.and_then(|columns| RecordBatch::try_new(Arc::clone(told), columns));
    // A value that has no place in the type that was described.
    told.map_err(|_no_place| changed())
}

/// Writes what is sent as text as Postgres does: times without zeros behind the last digit, and `Infinity` in full. As bytes, the
/// shortest integer has two.
fn spelled(batch: RecordBatch, told: &[FieldInfo]) -> Result<RecordBatch, Failure> {
    let is_written = |values: &ArrayRef, told: &FieldInfo| match told.format() {
        FieldFormat::Text => is_time(values) || is_unbounded(values),
        FieldFormat::Binary => *values.data_type() == DataType::Int8,
    };
    let is_spelled =
        |values: &ArrayRef, told: &FieldInfo| lacks_intervals(values) || is_written(values, told);
    let columns = || batch.columns().iter().zip(told);
    if !columns().any(|(values, told)| is_spelled(values, told)) {
        return Ok(batch);
    }
    let spelled = columns().map(|(values, told)| match is_spelled(values, told) {
        true if lacks_intervals(values) => behind_keys(values),
        true if told.format() == FieldFormat::Binary => cast(values, &DataType::Int16),
        true if is_time(values) => times(values),
        true => floats(values),
        false => Ok(Arc::clone(values)),
    });
    let spelled: Vec<ArrayRef> = spelled.collect::<Result<_, ArrowError>>().map_err(internal)?;
    let fields = batch
        .schema()
        .fields()
        .iter()
        .zip(&spelled)
        .map(|(field, values)| field.as_ref().clone().with_data_type(values.data_type().clone()))
        .collect::<Vec<_>>();
    RecordBatch::try_new(Arc::new(Schema::new(fields)), spelled).map_err(internal)
}

/// Says whether there are intervals that are not known: arrow-pg 0.15 would send them as no time at all.
fn lacks_intervals(values: &ArrayRef) -> bool {
    matches!(values.data_type(), DataType::Interval(_)) && values.null_count() > 0
}

/// Returns values behind keys: of these arrow-pg sees which are not known.
fn behind_keys(values: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    let keys = (0_i32..).zip(0..values.len());
    let keys: Int32Array = keys.map(|(key, row)| values.is_valid(row).then_some(key)).collect();
    Ok(Arc::new(DictionaryArray::try_new(keys, Arc::clone(values))?))
}

fn is_time(values: &ArrayRef) -> bool {
    matches!(values.data_type(), DataType::Timestamp(..) | DataType::Time64(_))
}

fn is_unbounded(values: &ArrayRef) -> bool {
    if let Some(values) = values.as_primitive_opt::<Float64Type>() {
        return values.iter().flatten().any(f64::is_infinite);
    }
    let narrow = values.as_primitive_opt::<Float32Type>();
    narrow.is_some_and(|values| values.iter().flatten().any(f32::is_infinite))
}

fn floats(values: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    let texts = cast(values, &DataType::Utf8)?;
    let spell = |text: &str| match text {
        "inf" => "Infinity".to_owned(),
        "-inf" => "-Infinity".to_owned(),
        finite => finite.to_owned(),
    };
    let texts = texts.as_string::<i32>().iter().map(|text| text.map(spell));
    Ok(Arc::new(texts.collect::<StringArray>()))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "times of day have no zone")]
fn times(values: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    let (moment, time) = ("%Y-%m-%d %H:%M:%S%.f", "%H:%M:%S%.f");
    let format = FormatOptions::default()
        .with_timestamp_format(Some(moment))
        .with_timestamp_tz_format(Some(moment))
        .with_time_format(Some(time));
    // As Postgres has them: in microseconds, which is what drivers read, and those with a zone in that of the session.
    let values = &match values.data_type() {
        DataType::Timestamp(unit, zone) => {
            let unit = if *unit == TimeUnit::Nanosecond { TimeUnit::Microsecond } else { *unit };
            cast(values, &DataType::Timestamp(unit, zone.as_ref().map(|_| "+00:00".into())))?
        }
        _ => Arc::clone(values),
    };
    let formatter = ArrayFormatter::try_new(values, &format)?;
    let has_zone = matches!(values.data_type(), DataType::Timestamp(_, Some(_)));
    let zone = if has_zone { "+00" } else { "" };
    let spell = |row: usize| {
        let text = formatter.value(row).try_to_string()?;
        let short = match text.contains('.') {
            true => text.trim_end_matches('0').trim_end_matches('.'),
            false => &text,
        };
        Ok(format!("{short}{zone}"))
    };
    let texts = (0..values.len()).map(|row| values.is_valid(row).then(|| spell(row)).transpose());
    Ok(Arc::new(texts.collect::<Result<StringArray, ArrowError>>()?))
}

fn internal(error: ArrowError) -> Failure {
    Failure::new(state::INTERNAL, error.to_string())
}

fn changed() -> Failure {
    let message = "the answer has other columns than when this statement was prepared";
    Failure::new(state::NOT_SUPPORTED, message).with_hint("prepare it anew")
}

/// What a client is told of a statement that it gave up.
pub(crate) fn cancelled() -> Failure {
    Failure::new(state::CANCELLED, "the statement was cancelled")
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
            let row = rows.encoded(batch.clone()).expect("encodes").next().expect("a row");
            // The length of what is NULL.
            assert_eq!(row.expect("encodes").data.as_ref(), (-1_i32).to_be_bytes());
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
        check(decimal(i128::MAX / 10), false);
    }
}
