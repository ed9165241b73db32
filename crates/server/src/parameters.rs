//! Parameter values that arrive as Arrow rows. No digit is lost.

use alluvium_engine::{Literal, Statement};
use alluvium_rows::vector;
use arrow::array::{Array, AsArray as _, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, FieldRef, Int64Type, TimeUnit};
use arrow::util::display::{ArrayFormatter, DurationFormat, FormatOptions};
use bytes::Bytes;
use tonic::Status;

use crate::calls::invalid;
use crate::returned;

/// Returns a statement with the values of an Arrow stream of one row, or of no bytes.
pub(crate) fn bound(statement: Statement, values: &Bytes) -> Result<Statement, Status> {
    if values.is_empty() {
        return Ok(statement);
    }
    match &returned::of_stream(values)?.1[..] {
        rows @ [row] if row.num_rows() == 1 => Ok(statement.with_values(literals(rows)?.remove(0))),
        _ => Err(invalid("a statement takes exactly one row of parameters")),
    }
}

fn unreadable(error: impl std::fmt::Display) -> Status {
    invalid(&format!("invalid parameter: {error}"))
}

/// Returns a set of values for each row.
pub(crate) fn literals(batches: &[RecordBatch]) -> Result<Vec<Vec<Option<Literal>>>, Status> {
    let mut sets = Vec::new();
    for batch in batches {
        for row in 0..batch.num_rows() {
            let values = batch.columns().iter().map(|values| literal(values, row).map(Some));
            sets.push(values.collect::<Result<Vec<_>, _>>()?);
        }
    }
    Ok(sets)
}

#[expect(clippy::wildcard_enum_match_arm, reason = "few types have literals")]
fn literal(values: &dyn Array, row: usize) -> Result<Literal, Status> {
    if values.is_null(row) || *values.data_type() == DataType::Null {
        return Ok(Literal::Null);
    }
    let value = values.slice(row, 1);
    let text = || {
        let format = FormatOptions::default()
            .with_duration_format(DurationFormat::Pretty)
            .with_timestamp_format(Some("%Y-%m-%d %H:%M:%S%.f"))
            .with_timestamp_tz_format(Some("%Y-%m-%d %H:%M:%S%.f%:z"));
        let formatter = ArrayFormatter::try_new(&value, &format).map_err(unreadable)?;
        formatter.value(0).try_to_string().map_err(unreadable)
    };
    let of = |sql_type: String| Ok(Literal::Of { text: text()?, sql_type });
    if let Some(dimensions) = vector::dimensions(values.data_type()) {
        let vectors = vector::convert(&value, dimensions);
        let vectors = vectors.map_err(unreadable)?;
        let text = vector::format(vector::row(&vectors, 0));
        return Ok(Literal::Of { text, sql_type: format!("VECTOR({dimensions})") });
    }
    match values.data_type() {
        DataType::Boolean => Ok(Literal::Boolean(value.as_boolean().value(0))),
        DataType::UInt64 => of("DECIMAL(20, 0)".to_owned()),
        whole if whole.is_integer() => {
            let whole = cast(&value, &DataType::Int64).map_err(unreadable)?;
            Ok(Literal::Integer(whole.as_primitive::<Int64Type>().value(0)))
        }
        DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View => Ok(Literal::Text(text()?)),
        DataType::Binary
        | DataType::LargeBinary
        | DataType::BinaryView
        | DataType::FixedSizeBinary(_) => {
            let bytes = cast(&value, &DataType::Binary).map_err(unreadable)?;
            Ok(Literal::Bytes(bytes.as_binary::<i32>().value(0).to_vec()))
        }
        DataType::Float32 => of("REAL".to_owned()),
        DataType::Float64 => of("DOUBLE PRECISION".to_owned()),
        DataType::Decimal32(precision, scale)
        | DataType::Decimal64(precision, scale)
        | DataType::Decimal128(precision, scale) => of(format!("DECIMAL({precision}, {scale})")),
        DataType::Dictionary(_, plain) => literal(&cast(&value, plain).map_err(unreadable)?, 0),
        DataType::LargeList(element) | DataType::FixedSizeList(element, _) => {
            let list = DataType::List(FieldRef::clone(element));
            literal(&cast(&value, &list).map_err(unreadable)?, 0)
        }
        DataType::Date32 | DataType::Date64 => of("DATE".to_owned()),
        DataType::Time32(_) | DataType::Time64(_) => of("TIME".to_owned()),
        DataType::Timestamp(unit, zone) => {
            let digits = if *unit == TimeUnit::Nanosecond { "(9)" } else { "" };
            of(format!("TIMESTAMP{digits}{}", if zone.is_some() { " WITH TIME ZONE" } else { "" }))
        }
        DataType::Duration(_) | DataType::Interval(_) => of("INTERVAL".to_owned()),
        DataType::List(_) => {
            let list = value.as_list::<i32>().value(0);
            let values = (0..list.len()).map(|place| literal(&list, place));
            Ok(Literal::List(values.collect::<Result<_, _>>()?))
        }
        other => Err(invalid(&format!("parameters of type {other} are not supported"))),
    }
}
