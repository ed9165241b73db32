//! Casts with PostgreSQL's results, where those of Arrow truncate, wrap around or misread.
//!
//! A value is converted exactly, rounded as PostgreSQL rounds it, or refused. It never becomes NULL.

#![expect(clippy::wildcard_enum_match_arm, reason = "all other casts are Arrow's")]

use arrow::array::{Array, ArrayRef, AsArray as _, StringArray};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, IntervalUnit, TimeUnit};
use arrow::error::ArrowError;

use crate::schema::type_name;
use crate::vector;

mod arrays;
mod bytes;
mod date_order;
mod datetime_text;
mod interval_text;
mod local;
mod message;
mod numbers;
mod times;
mod zone;

pub use arrays::ArrayLiteral;
use bytes::text_to_bytes;
pub use bytes::{decode_escapes, decode_hex, parse_bytes};
pub use date_order::{DateOrder, holds_dates};
pub use interval_text::parse as parse_interval;
pub use local::{cast_in, with_zone};
pub use message::error_message;
pub use numbers::{Loss, grouped_numbers, loss, plain_decimal, unpadded, without_padding};
pub use times::{is_between_time_and_span, nanos_per, without_offset};
pub use zone::{Zone, ZoneState};

/// Casts values as SQL's `CAST` does.
///
/// # Errors
/// The first value that the type cannot hold, or a pair of types without a cast.
pub fn cast(values: &dyn Array, to: &DataType) -> Result<ArrayRef, ArrowError> {
    use DataType::{
        Date32, Decimal128, Decimal256, Dictionary, Duration, Float32, Float64, Interval,
        LargeUtf8, List, Time32, Time64, Timestamp, Utf8, Utf8View,
    };
    if let Some(dimensions) = vector::dimensions(to) {
        return strict(&vector::convert(values, dimensions)?, to);
    }
    match (values.data_type(), to) {
        (from, _) if from == to => strict(values, to),
        (from, _) if to.is_string() && vector::dimensions(from).is_some() => {
            strict(&vector::to_text(values.as_fixed_size_list())?, to)
        }
        (Dictionary(_, from), _) if !matches!(to, Dictionary(..)) => {
            cast(&strict(values, from)?, to)
        }
        (LargeUtf8 | Utf8View, _)
            if to.is_numeric() || to.is_temporal() || matches!(to, List(_)) =>
        {
            cast(&strict(values, &Utf8)?, to)
        }
        (Float32 | Float64, _) if to.is_integer() => numbers::float_to_integer(values, to),
        (Float32 | Float64, _) if to.is_decimal() => numbers::float_to_decimal(values, to),
        (Float64, Float32) => numbers::double_to_real(values),
        (Decimal128(precision, 1..), _) if to.is_integer() => {
            strict(&strict(values, &Decimal128((precision + 1).min(38), 0))?, to)
        }
        (Decimal256(_, 1..), _) if to.is_integer() => {
            strict(&strict(values, &Decimal256(76, 0))?, to)
        }
        (from, Float32 | Float64) if from.is_decimal() => numbers::decimal_to_float(values, to),
        (Utf8, Float32 | Float64) => numbers::text_to_float(&trimmed(values.as_string()), to),
        (Utf8, _) if to.is_integer() => strict(&trimmed(values.as_string()), to),
        (Utf8, _) if to.is_decimal() => numbers::text_to_decimal(values.as_string(), to),
        (Utf8, Date32) => times::text_to_date(values.as_string()),
        (Utf8, Timestamp(unit, zone)) => times::text_to_timestamp(values.as_string(), *unit, zone),
        (Utf8, Time32(_) | Time64(_)) => cast(&times::text_to_time(values.as_string())?, to),
        (from, _) if is_between_time_and_span(from, to) => times::time_or_span(values, to),
        (Utf8, Interval(IntervalUnit::MonthDayNano)) => times::text_to_interval(values.as_string()),
        (Time64(TimeUnit::Nanosecond), Time64(TimeUnit::Microsecond)) => times::round_time(values),
        (Time64(TimeUnit::Microsecond), Time64(TimeUnit::Nanosecond)) => times::to_nanos(values),
        // Arrow multiplies days without a check, and seconds with one.
        (Date32, Timestamp(..)) => strict(&strict(values, &Timestamp(TimeUnit::Second, None))?, to),
        (Timestamp(from, zone), Timestamp(unit, _)) if unit < from => {
            strict(&times::round_timestamp(values, (*from, *unit), zone)?, to)
        }
        (Duration(unit), Interval(IntervalUnit::MonthDayNano)) => times::to_interval(values, *unit),
        (Utf8, Duration(_)) => cast(&times::text_to_interval(values.as_string())?, to),
        (Interval(IntervalUnit::MonthDayNano), Duration(unit)) => times::to_duration(values, *unit),
        (Utf8, List(_)) => cast(&arrays::text_to_lists(values.as_string(), to)?, to),
        (List(_), List(element)) => arrays::cast_elements(values.as_list(), element),
        // Arrow would make a list of one element.
        (from, List(_)) if !from.is_null() && element_of(from).is_none() => {
            Err(ArrowError::CastError(no_cast(from, to)))
        }
        _ => strict(values, to),
    }
}

/// Converts values for a column, as `INSERT` and `UPDATE` do.
///
/// Unlike [`cast`], it does not take a number for a date or a boolean.
///
/// # Errors
/// Why the column cannot hold one of the values.
pub fn assign(values: &dyn Array, to: &DataType) -> Result<ArrayRef, String> {
    let from = values.data_type();
    if are_unrelated(from, to) {
        return Err(no_cast(from, to));
    }
    if *from == DataType::Utf8 && *to == DataType::Binary {
        return text_to_bytes(values.as_string());
    }
    cast(values, to)
        .or_else(|error| grouped_numbers(values, to).ok_or_else(|| error_message(&error)))
}

/// Their cast would take 1990-01-02, written without quotes, for day 1987.
fn are_unrelated(from: &DataType, to: &DataType) -> bool {
    let is_unrelated = |one: &DataType, other: &DataType| {
        one.is_numeric() && (other.is_temporal() || *other == DataType::Boolean)
    };
    match element_of(from).zip(element_of(to)) {
        Some((from, to)) => are_unrelated(from, to),
        None => is_unrelated(from, to) || is_unrelated(to, from),
    }
}

fn element_of(list: &DataType) -> Option<&DataType> {
    match list {
        DataType::List(element)
        | DataType::LargeList(element)
        | DataType::FixedSizeList(element, _)
        | DataType::ListView(element)
        | DataType::LargeListView(element) => Some(element.data_type()),
        _ => None,
    }
}

fn no_cast(from: &DataType, to: &DataType) -> String {
    format!("cannot cast type {} to {}", type_name(from), type_name(to))
}

fn trimmed(texts: &StringArray) -> StringArray {
    match texts.iter().flatten().all(|text| text.trim_ascii().len() == text.len()) {
        true => texts.clone(),
        false => texts.iter().map(|text| text.map(str::trim_ascii)).collect(),
    }
}

/// Arrow's cast, with an error in place of NULL.
fn strict(values: &dyn Array, to: &DataType) -> Result<ArrayRef, ArrowError> {
    cast_with_options(values, to, &CastOptions { safe: false, ..CastOptions::default() })
}

fn out_of_range(value: impl std::fmt::Display, to: &DataType) -> ArrowError {
    ArrowError::CastError(format!("{value} is out of range for {}", type_name(to)))
}

#[cfg(test)]
mod tests;
