//! Conversions of numbers, times, bytes and text.

use std::sync::Arc;

use alluvium_rows::cast::{cast, nanos_per};
use alluvium_types::{self as types, Field, TextFormat};
use arrow::array::{Array, ArrayRef, AsArray as _, Int64Array, StringArray};
use arrow::compute::kernels::cmp::distinct;
use arrow::datatypes::{
    DataType, Float64Type, IntervalMonthDayNano, IntervalMonthDayNanoType, IntervalUnit, TimeUnit,
};
use arrow::util::display::{ArrayFormatter, FormatOptions};

use super::Failure;
use crate::Location;
use crate::builder::Builder;
use crate::json::parse_value;
use crate::text::Fault;

const DAY_NANOS: i128 = 86_400_000_000_000;

pub(super) fn convert(
    column: &ArrayRef,
    field: &Field,
    target: &DataType,
) -> Result<ArrayRef, Failure> {
    use DataType::{
        Binary, BinaryView, Date32, Date64, Decimal128, Dictionary, Duration, FixedSizeBinary,
        Float32, Float64, Interval, LargeBinary, Timestamp, Utf8,
    };
    let own = column.data_type();
    let is_text = own.is_string() || matches!(own, Dictionary(_, values) if values.is_string());
    let is_uuid = field.data_type == types::DataType::Formatted(TextFormat::Uuid);
    match (own, target) {
        // Text may be the bytes themselves, or their digits.
        (_, Utf8 | Binary | FixedSizeBinary(_)) if is_text => Ok(Arc::clone(column)),
        _ if is_text => through_text(column, field),
        (FixedSizeBinary(16), Utf8) if is_uuid => through_text(column, field),
        (_, Utf8) if own.is_integer() || *own == Date32 => through_text(column, field),
        (Float32 | Float64, Decimal128(_, scale)) => through_text(&digits(column, *scale)?, field),
        (_, Float32 | Float64) if own.is_decimal() => {
            exact(column, target).or_else(|_rounds| through_text(column, field))
        }
        (_, Float32 | Float64) if own.is_floating() => all(column, |it| cast(it, target).ok()),
        (Timestamp(_, zone), Timestamp(_, wanted)) if zone.is_some() == wanted.is_some() => {
            exact(column, target)
        }
        (Timestamp(_, None), Date32)
        | (Date32 | Date64, Timestamp(_, None))
        | (Duration(_), Duration(_))
        | (Binary | LargeBinary | BinaryView, FixedSizeBinary(_))
        | (FixedSizeBinary(_), Binary) => exact(column, target),
        // Arrow's Parquet reader returns another unit, and drops the months.
        (Interval(IntervalUnit::MonthDayNano), Duration(unit)) => durations(column, *unit),
        _ if own.is_numeric() && target.is_numeric() => exact(column, target),
        _ => Ok(Arc::clone(column)),
    }
}

/// Returns whether converted values give the original ones again.
pub(super) fn casts_back(values: &ArrayRef, original: &ArrayRef) -> bool {
    let differences = cast(values, original.data_type()).and_then(|it| distinct(original, &it));
    differences.is_ok_and(|it| it.true_count() == 0)
}

fn exact(column: &ArrayRef, target: &DataType) -> Result<ArrayRef, Failure> {
    all(column, |rows| cast(rows, target).ok().filter(|it| casts_back(it, rows)))
}

/// Converts all rows, or finds the first that fails. A cast names no row, so they are bisected.
fn all(
    column: &ArrayRef,
    attempt: impl Fn(&ArrayRef) -> Option<ArrayRef>,
) -> Result<ArrayRef, Failure> {
    attempt(column).ok_or_else(|| {
        let (mut row, mut count) = (0, column.len());
        while 1 < count {
            let half = count / 2;
            (row, count) = match attempt(&column.slice(row, half)) {
                Some(_) => (row + half, count - half),
                None => (row, half),
            };
        }
        Failure::Changes { row }
    })
}

/// Parses the text of each value, as that of a CSV field in the plain spelling.
fn through_text(column: &ArrayRef, field: &Field) -> Result<ArrayRef, Failure> {
    let options = FormatOptions::new().with_display_error(false);
    let (texts, nulls) = (ArrayFormatter::try_new(column, &options)?, column.logical_nulls());
    // `conform` checks for NULLs, and knows those of an enclosing struct.
    let field = &Field { nullable: true, ..field.clone() };
    let (mut builder, mut text) = (Builder::new(field), String::new());
    for row in 0..column.len() {
        text.clear();
        texts.value(row).write(&mut text)?;
        let pushed = if nulls.as_ref().is_some_and(|it| it.is_null(row)) {
            builder.push_null(field)
        } else if field.data_type.children().is_empty() {
            builder.push_text(text.trim_ascii())
        } else {
            parse_value(&text).map_or(Err(Fault::Invalid), |it| builder.push_json(&it, field))
        };
        if let Err(fault) = pushed {
            return Err(Failure::Value { row, fault, text });
        }
    }
    let failed = |error: crate::Error| arrow::error::ArrowError::ExternalError(error.into());
    Ok(builder.finish(Location::Row(1)).map_err(failed)?)
}

/// Returns the shortest text of each float, which has no binary noise. One that needs more digits
/// than SQL's cast keeps, but is a multiple of an eighth, has its exact value if the scale allows.
fn digits(floats: &ArrayRef, scale: i8) -> Result<ArrayRef, Failure> {
    let is_real = *floats.data_type() == DataType::Float32;
    let (kept, places) = (if is_real { 6 } else { 15 }, scale.clamp(0, 3));
    let text = |value: f64| {
        #[expect(clippy::cast_possible_truncation, reason = "it was a real")]
        let shortest = if is_real { (value as f32).to_string() } else { value.to_string() };
        let count = shortest.trim_matches(['-', '0', '.']).replace('.', "").len();
        match kept < count && (value * 2_f64.powi(places.into())).fract() == 0.0 {
            true => format!("{value:.3}"),
            false => shortest,
        }
    };
    let doubles = cast(floats, &DataType::Float64)?;
    let texts = doubles.as_primitive::<Float64Type>().iter().map(|it| it.map(text));
    Ok(Arc::new(texts.collect::<StringArray>()))
}

/// A day counts as 24 hours, as in SQL. A month has no fixed length.
fn durations(column: &ArrayRef, unit: TimeUnit) -> Result<ArrayRef, Failure> {
    let per_unit = i128::from(nanos_per(unit));
    let count = |IntervalMonthDayNano { months, days, nanoseconds }| {
        let nanos = i128::from(days) * DAY_NANOS + i128::from(nanoseconds);
        i64::try_from(nanos / per_unit).ok().filter(|_| months == 0 && nanos % per_unit == 0)
    };
    let intervals = column.as_primitive::<IntervalMonthDayNanoType>().iter().enumerate();
    let counts = intervals
        .map(|(row, it)| it.map(|it| count(it).ok_or(Failure::Changes { row })).transpose());
    let counts = counts.collect::<Result<Int64Array, _>>()?;
    Ok(arrow::compute::cast(&counts, &DataType::Duration(unit))?)
}
