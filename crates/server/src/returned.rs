//! The rows of a `RETURNING` clause, in one message.
//!
//! They are checked before the write, so that encoding cannot fail after it: rows that [`check`]
//! accepts can be read from the output of [`to_stream`], and be written as JSON.

use alluvium_engine::{Error, QueryError, Returned};
use alluvium_rows::decode_stream;
use alluvium_types::ErrorKind;
use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use arrow::ipc::writer::StreamWriter;
use bytes::Bytes;
use tonic::Status;

use crate::failures::{rows_status, status};
use crate::formats::json_rows;
use crate::limits::{RETURNED_BYTES_MAX, STREAM_LIMITS};

/// Refuses rows that no message has a place for.
///
/// # Errors
/// When they are too many, two columns have one name, a column has a type that no dataset has, or a value has no text.
pub fn check(rows: &Returned) -> Result<(), Error> {
    let value: u64 = rows.batches.iter().map(alluvium_rows::slice_bytes).sum();
    if RETURNED_BYTES_MAX < value {
        let what = "the result of RETURNING";
        return Err(Error::TooLarge { what, value, limit: RETURNED_BYTES_MAX });
    }
    let names: Vec<&String> = rows.schema.fields().iter().map(|field| field.name()).collect();
    if let Some(at) = (1..names.len()).find(|at| names[..*at].contains(&names[*at])) {
        let what = format!("RETURNING two columns named {:?} (rename one with AS)", names[at]);
        return Err(QueryError::NotSupported { what }.into());
    }
    let (_, batches) = decode_stream(&to_stream(rows), STREAM_LIMITS)?;
    let untold = |error: ArrowError| QueryError::NotSupported {
        what: format!("RETURNING a value that cannot be written as JSON ({error})"),
    };
    json_rows(&batches).map(drop).map_err(|error| untold(error).into())
}

/// Returns rows as an Arrow IPC stream.
#[must_use]
pub fn to_stream(rows: &Returned) -> Bytes {
    let written = || {
        let mut writer = StreamWriter::try_new(Vec::new(), &rows.schema)?;
        rows.batches.iter().try_for_each(|batch| writer.write(batch))?;
        writer.into_inner().map(Bytes::from)
    };
    let written: Result<_, ArrowError> = written();
    written.expect("memory takes rows of any type")
}

/// Reads them back.
pub(crate) fn of_stream(stream: &Bytes) -> Result<(SchemaRef, Vec<RecordBatch>), Status> {
    decode_stream(stream, STREAM_LIMITS).map_err(|error| rows_status(&error))
}

/// Returns rows as JSON has them: an array with an object for each. It is not to be parsed on the way: that changes numbers.
pub(crate) fn to_json(stream: &Bytes) -> Result<String, Status> {
    let (_, batches) = of_stream(stream)?;
    let unwritten = |error: ArrowError| {
        status(ErrorKind::Internal, format!("cannot encode the result: {error}"), None)
    };
    json_rows(&batches).map_err(unwritten)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{
        Array as _, ArrayRef, Float64Array, Int64Array, IntervalYearMonthArray, StringArray,
        TimestampMicrosecondArray,
    };
    use arrow::datatypes::{Field, Schema};

    use super::*;

    fn returned(columns: [(&str, ArrayRef); 2]) -> Returned {
        let field =
            |(name, values): &(&str, ArrayRef)| Field::new(*name, values.data_type().clone(), true);
        let schema = Arc::new(Schema::new(columns.iter().map(field).collect::<Vec<_>>()));
        let values = columns.into_iter().map(|(_, values)| values).collect();
        let batch = RecordBatch::try_new(Arc::clone(&schema), values).expect("columns fit");
        Returned { schema, batches: vec![batch] }
    }

    #[test]
    fn rows_are_told_as_they_are_or_refused_before_they_are_written() {
        let ids = || Arc::new(Int64Array::from(vec![Some(1), None])) as ArrayRef;
        let names = Arc::new(StringArray::from(vec!["a", "b"])) as ArrayRef;
        let whole = returned([("id", ids()), ("name", names)]);
        check(&whole).expect("it can be told");
        let text = to_json(&to_stream(&whole)).expect("it is JSON");
        assert_eq!(text, r#"[{"id":1,"name":"a"},{"id":null,"name":"b"}]"#);
        let twice = check(&returned([("id", ids()), ("id", ids())]));
        assert!(matches!(twice, Err(Error::Query(QueryError::NotSupported { .. }))), "{twice:?}");
        let months = Arc::new(IntervalYearMonthArray::from(vec![1, 2])) as ArrayRef;
        let other = check(&returned([("id", ids()), ("months", months)]));
        assert!(matches!(other, Err(Error::Rows(_))), "{other:?}");
        // No calendar has this year: the type can be told, and the value cannot.
        let times =
            Arc::new(TimestampMicrosecondArray::from(vec![Some(i64::MAX), None])) as ArrayRef;
        let late = check(&returned([("id", ids()), ("at", times)]));
        assert!(matches!(late, Err(Error::Query(QueryError::NotSupported { .. }))), "{late:?}");
    }

    #[test]
    fn a_number_is_told_with_the_digits_that_it_has() {
        let numbers = || Arc::new(Float64Array::from(vec![23.308445025757262, 0.1])) as ArrayRef;
        let rows = returned([("a", numbers()), ("b", numbers())]);
        let text = to_json(&to_stream(&rows)).expect("it is JSON");
        assert_eq!(text, r#"[{"a":23.308445025757262,"b":23.308445025757262},{"a":0.1,"b":0.1}]"#);
    }
}
