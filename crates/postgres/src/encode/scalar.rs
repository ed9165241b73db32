//! The text and binary formats of scalar values.

use alluvium_engine::Zone;
use std::fmt::{self, Write as _};
use std::sync::LazyLock;

use alluvium_engine::plain_decimal;
use arrow::array::{Array, AsArray as _};
use arrow::datatypes::{
    ArrowPrimitiveType, DataType, Date32Type, Decimal128Type, Decimal256Type,
    DurationMicrosecondType, Float32Type, Float64Type, Int16Type, Int32Type, Int64Type,
    IntervalMonthDayNanoType, Time64NanosecondType, TimestampMicrosecondType,
};
use arrow::temporal_conversions::{date32_to_datetime, timestamp_us_to_datetime};
use bytes::{BufMut as _, BytesMut};
use chrono::{Datelike as _, Timelike as _};
use pgwire::api::Type;
use pgwire::types::ToSqlText;
use pgwire::types::format::FormatOptions;

use crate::failure::{Failure, state};

/// Days from 1970-01-01 to PostgreSQL's epoch, 2000-01-01.
const EPOCH_DAYS: i32 = 10_957;
const SECOND_US: i64 = 1_000_000;
const DAY_US: i64 = 86_400 * SECOND_US;

fn at<T: ArrowPrimitiveType>(values: &dyn Array, row: usize) -> T::Native {
    values.as_primitive::<T>().value(row)
}

fn put(out: &mut BytesMut, text: fmt::Arguments<'_>) {
    out.write_fmt(text).expect("the buffer grows");
}

/// Writes an integer, after zeros up to `width`.
fn digits(number: impl itoa::Integer, width: usize, out: &mut BytesMut) {
    let mut buffer = itoa::Buffer::new();
    let text = buffer.format(number);
    (text.len()..width).for_each(|_| out.put_u8(b'0'));
    out.extend_from_slice(text.as_bytes());
}

/// Returns a number in plain decimal notation, or as `NaN`, `Infinity` or `-Infinity`.
pub(super) fn number(values: &dyn Array, row: usize) -> Result<String, Failure> {
    let float = |text: String| text.replace("inf", "Infinity");
    Ok(match values.data_type() {
        DataType::Decimal128(_, scale) => scaled(at::<Decimal128Type>(values, row), *scale),
        DataType::Decimal256(_, scale) => scaled(at::<Decimal256Type>(values, row), *scale),
        DataType::Int16 => at::<Int16Type>(values, row).to_string(),
        DataType::Int32 => at::<Int32Type>(values, row).to_string(),
        DataType::Int64 => at::<Int64Type>(values, row).to_string(),
        DataType::Float32 => float(at::<Float32Type>(values, row).to_string()),
        DataType::Float64 => float(at::<Float64Type>(values, row).to_string()),
        DataType::Utf8 => {
            let text = values.as_string::<i32>().value(row);
            let plain = plain_decimal(text).filter(|plain| plain.len() <= i16::MAX as usize);
            plain.ok_or_else(|| {
                Failure::new(state::BAD_TEXT, format!("{text:?} is not a valid numeric"))
            })?
        }
        other => return Err(unsupported(other)),
    })
}

/// Places the decimal point in an unscaled value.
fn scaled(unscaled: impl fmt::Display, scale: i8) -> String {
    let text = unscaled.to_string();
    let places = usize::from(scale.unsigned_abs());
    if scale <= 0 {
        return if text == "0" { text } else { text + &"0".repeat(places) };
    }
    let (sign, digits) = text.split_at(usize::from(text.starts_with('-')));
    let digits = format!("{digits:0>width$}", width = places + 1);
    let (whole, fraction) = digits.split_at(digits.len() - places);
    format!("{sign}{whole}.{fraction}")
}

pub(super) fn text(values: &dyn Array, row: usize, out: &mut BytesMut) -> Result<(), Failure> {
    match values.data_type() {
        DataType::Boolean => out.put_u8(if values.as_boolean().value(row) { b't' } else { b'f' }),
        DataType::Int16 => digits(at::<Int16Type>(values, row), 0, out),
        DataType::Int32 => digits(at::<Int32Type>(values, row), 0, out),
        DataType::Int64 => digits(at::<Int64Type>(values, row), 0, out),
        DataType::Float32 => float(at::<Float32Type>(values, row), out)?,
        DataType::Float64 => float(at::<Float64Type>(values, row), out)?,
        DataType::Utf8 => out.put_slice(values.as_string::<i32>().value(row).as_bytes()),
        DataType::Binary => {
            const HEX: &[u8; 16] = b"0123456789abcdef";
            out.put_slice(b"\\x");
            for byte in values.as_binary::<i32>().value(row) {
                out.put_slice(&[HEX[usize::from(byte >> 4)], HEX[usize::from(byte & 15)]]);
            }
        }
        DataType::Date32 => {
            let day = date32_to_datetime(at::<Date32Type>(values, row)).ok_or_else(out_of_range)?;
            let era = date(day.date(), out);
            out.put_slice(era);
        }
        DataType::Time64(_) => {
            let nanos = at::<Time64NanosecondType>(values, row);
            let nanos = u64::try_from(nanos).map_err(|_negative| out_of_range())?;
            clock(nanos / 1_000_000_000, nanos % 1_000_000_000, out);
        }
        DataType::Timestamp(_, zone) => {
            let micros = at::<TimestampMicrosecondType>(values, row);
            let utc = timestamp_us_to_datetime(micros).ok_or_else(out_of_range)?;
            let local = zone.as_deref().filter(|it| *it != "UTC").and_then(|it| it.parse().ok());
            let offset = local.map(|it| Zone::Named(it).offset_at(utc));
            let time = offset
                .map_or(Some(utc), |it| utc.checked_add_offset(it))
                .ok_or_else(out_of_range)?;
            let era = date(time.date(), out);
            out.put_u8(b' ');
            clock(time.num_seconds_from_midnight().into(), time.nanosecond().into(), out);
            if let Some(offset) = offset {
                out.put_slice(offset.to_string().trim_end_matches(":00").as_bytes());
            } else if zone.is_some() {
                out.put_slice(b"+00");
            }
            out.put_slice(era);
        }
        DataType::Duration(_) | DataType::Interval(_) => Interval::at(values, row).text(out),
        other => return Err(unsupported(other)),
    }
    Ok(())
}

/// Writes a date, and returns the era that must follow the whole value.
fn date(day: chrono::NaiveDate, out: &mut BytesMut) -> &'static [u8] {
    let (is_common_era, year) = day.year_ce();
    digits(year, 4, out);
    for part in [day.month(), day.day()] {
        out.put_u8(b'-');
        digits(part, 2, out);
    }
    if is_common_era { b"" } else { b" BC" }
}

pub(super) fn binary(values: &dyn Array, row: usize, out: &mut BytesMut) -> Result<(), Failure> {
    match values.data_type() {
        DataType::Boolean => out.put_u8(values.as_boolean().value(row).into()),
        DataType::Int16 => out.put_i16(at::<Int16Type>(values, row)),
        DataType::Int32 => out.put_i32(at::<Int32Type>(values, row)),
        DataType::Int64 => out.put_i64(at::<Int64Type>(values, row)),
        DataType::Float32 => out.put_f32(at::<Float32Type>(values, row)),
        DataType::Float64 => out.put_f64(at::<Float64Type>(values, row)),
        DataType::Utf8 => out.put_slice(values.as_string::<i32>().value(row).as_bytes()),
        DataType::Binary => out.put_slice(values.as_binary::<i32>().value(row)),
        DataType::Date32 => {
            let days = at::<Date32Type>(values, row).checked_sub(EPOCH_DAYS);
            out.put_i32(days.ok_or_else(out_of_range)?);
        }
        DataType::Time64(_) => out.put_i64(at::<Time64NanosecondType>(values, row) / 1_000),
        DataType::Timestamp(..) => {
            let micros = at::<TimestampMicrosecondType>(values, row);
            let micros = micros.checked_sub(i64::from(EPOCH_DAYS) * DAY_US);
            out.put_i64(micros.ok_or_else(out_of_range)?);
        }
        DataType::Duration(_) | DataType::Interval(_) => {
            let Interval { months, days, micros } = Interval::at(values, row);
            out.put_i64(micros);
            out.put_i32(days);
            out.put_i32(months);
        }
        other => return Err(unsupported(other)),
    }
    Ok(())
}

/// Writes the shortest text that reads back as the same float.
fn float(value: impl ToSqlText + Into<f64> + Copy, out: &mut BytesMut) -> Result<(), Failure> {
    static FORMAT: LazyLock<FormatOptions> = LazyLock::new(FormatOptions::default);
    let wide: f64 = value.into();
    if wide.is_infinite() || wide == 0.0 {
        let sign = if wide.is_sign_negative() { "-" } else { "" };
        put(out, format_args!("{sign}{}", if wide == 0.0 { "0" } else { "Infinity" }));
        return Ok(());
    }
    let written = value.to_sql_text(&Type::FLOAT8, out, &FORMAT);
    written.map(drop).map_err(|error| Failure::new(state::INTERNAL, error.to_string()))
}

/// Writes `hh:mm:ss`, and the fraction without trailing zeros.
fn clock(seconds: u64, nanos: u64, out: &mut BytesMut) {
    digits(seconds / 3_600, 2, out);
    for part in [seconds / 60 % 60, seconds % 60] {
        out.put_u8(b':');
        digits(part, 2, out);
    }
    if nanos > 0 {
        out.put_u8(b'.');
        digits(nanos, 9, out);
        while out.ends_with(b"0") {
            out.truncate(out.len() - 1);
        }
    }
}

/// PostgreSQL's `interval`.
struct Interval {
    months: i32,
    days: i32,
    micros: i64,
}

impl Interval {
    /// A duration becomes days and a time, like the difference of two timestamps in PostgreSQL.
    fn at(values: &dyn Array, row: usize) -> Self {
        if let Some(durations) = values.as_primitive_opt::<DurationMicrosecondType>() {
            let micros = durations.value(row);
            let days = i32::try_from(micros / DAY_US).expect("64 bits hold 107 million days");
            return Self { months: 0, days, micros: micros % DAY_US };
        }
        let value = at::<IntervalMonthDayNanoType>(values, row);
        Self { months: value.months, days: value.days, micros: value.nanoseconds / 1_000 }
    }

    /// Writes the interval in the `postgres` interval style.
    fn text(&self, out: &mut BytesMut) {
        let parts = [(self.months / 12, "year"), (self.months % 12, "mon"), (self.days, "day")];
        // A positive part gets a sign after a negative one.
        let (mut space, mut plus) = ("", "");
        for (count, unit) in parts.into_iter().filter(|(count, _)| *count != 0) {
            let sign = if count > 0 { plus } else { "" };
            let plural = if count == 1 { "" } else { "s" };
            put(out, format_args!("{space}{sign}{count} {unit}{plural}"));
            (space, plus) = (" ", if count < 0 { "+" } else { "" });
        }
        if self.micros != 0 || space.is_empty() {
            put(out, format_args!("{space}{}", if self.micros < 0 { "-" } else { plus }));
            let micros = self.micros.unsigned_abs();
            clock(micros / 1_000_000, micros % 1_000_000 * 1_000, out);
        }
    }
}

fn out_of_range() -> Failure {
    Failure::new(state::BAD_TIME, "date or time is out of range")
}

fn unsupported(data_type: &DataType) -> Failure {
    Failure::new(state::INTERNAL, format!("type {data_type} has no encoding"))
}
