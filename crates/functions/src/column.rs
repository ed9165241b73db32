//! Conversions between Arrow arrays and values.

use std::sync::Arc;

use alluvium_rows::cast::{Zone, cast, nanos_per, parse_bytes, plain_decimal};
use alluvium_rows::formatted::{canonical_text, format_of, json_string};
use alluvium_stdx::memory::scaled;
use alluvium_types::TextFormat;
use arrow::array::{
    Array, ArrayRef, AsArray as _, BinaryArray, BooleanArray, Date32Array, Float64Array,
    Int64Array, IntervalMonthDayNanoArray, ListArray, StringArray, Time64NanosecondArray,
    new_null_array,
};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::datatypes::{
    ArrowPrimitiveType, DataType, Date32Type, Float32Type, Float64Type, Int64Type,
    IntervalMonthDayNanoType, Time64NanosecondType, TimeUnit,
};
use chrono::{DateTime, NaiveDateTime};

use crate::error::{Error, Result, datetime_overflow, invalid_text};
use crate::library::json::construction::encoded;
use crate::limits::RESULT_BYTES_MAX;
use crate::types::Type;
use crate::value::{DAY, SECOND, Value};

/// An argument, converted to the type that a kernel takes.
pub(crate) struct Column {
    values: ArrayRef,
    nulls: Option<NullBuffer>,
    reader: Reader,
}

/// How a value is read. Each reader has one Arrow type.
enum Reader {
    Boolean,
    Integer,
    /// From text. That of a float has a zero after the point, which is no decimal place.
    Numeric {
        is_float: bool,
    },
    Real,
    Double,
    Text,
    /// With the format to validate, unless the text is known to have it.
    Json(Option<TextFormat>),
    Bytes,
    BytesLiteral,
    Date,
    Time,
    /// From integers.
    Timestamp(TimeUnit, Option<Zone>),
    Interval,
    Array(Box<Column>),
    /// As a JSON object. Each field has its key.
    Struct(Vec<(String, Column)>),
    Shape,
    Printed(Box<Column>),
}

impl Column {
    pub(crate) fn shapes(values: ArrayRef) -> Self {
        Self { nulls: values.logical_nulls(), values, reader: Reader::Shape }
    }

    pub(crate) fn new(values: &ArrayRef, from: &Type, to: &Type) -> Result<Self> {
        let (own, texts) = (values.data_type(), || cast(values, &DataType::Utf8));
        let plain = |reader| Ok::<_, Error>((cast(values, &to.data_type())?, reader));
        let (values, reader) = match (own, to) {
            (DataType::Dictionary(_, inner), _) => {
                return Self::new(&cast(values, inner)?, from, to);
            }
            (_, Type::Boolean) => plain(Reader::Boolean)?,
            (DataType::UInt64, Type::Bigint) | (_, Type::Numeric) => {
                (texts()?, Reader::Numeric { is_float: own.is_floating() })
            }
            (_, Type::Integer | Type::Bigint) => {
                (cast(&cast(values, &to.data_type())?, &DataType::Int64)?, Reader::Integer)
            }
            (DataType::Float32, Type::Double) => (Arc::clone(values), Reader::Real),
            (_, Type::Double) => plain(Reader::Double)?,
            (DataType::Struct(fields), Type::Other) => {
                let members =
                    fields.iter().zip(values.as_struct().columns()).map(|(field, values)| {
                        let own = Type::of(field.data_type(), format_of(field));
                        Ok((json_string(field.name()), Self::new(values, &own, &own)?))
                    });
                (Arc::clone(values), Reader::Struct(members.collect::<Result<_>>()?))
            }
            (_, Type::Unknown | Type::Text | Type::Other) => (texts()?, Reader::Text),
            (_, Type::Json) if from.format().is_some() => plain(Reader::Json(None))?,
            (_, Type::Json | Type::Jsonb) => {
                plain(Reader::Json(to.format().filter(|_| from != to)))?
            }
            (_, Type::Bytea) if own.is_string() => (texts()?, Reader::BytesLiteral),
            (_, Type::Bytea) => plain(Reader::Bytes)?,
            (_, Type::Date) => plain(Reader::Date)?,
            (DataType::Time32(_) | DataType::Time64(_), _) | (_, Type::Time) => {
                (cast(values, &Type::Time.data_type())?, Reader::Time)
            }
            (DataType::Timestamp(unit, zone), _) => {
                let zone = Zone::Named(zone.as_deref().unwrap_or("+00:00").parse()?);
                let zone = (*to == Type::Timestamptz).then_some(zone);
                (cast(values, &DataType::Int64)?, Reader::Timestamp(*unit, zone))
            }
            (_, Type::Timestamp | Type::Timestamptz) => {
                return Self::new(&cast(values, &to.data_type())?, to, to);
            }
            (_, Type::Interval) => plain(Reader::Interval)?,
            (DataType::List(_), Type::Array(to)) => {
                let from = if let Type::Array(from) = from { from } else { from };
                let elements = Self::new(values.as_list::<i32>().values(), from, to)?;
                (Arc::clone(values), Reader::Array(Box::new(elements)))
            }
            (_, Type::Array(_)) => {
                let lists = cast(values, &DataType::new_list(DataType::Utf8, true))?;
                return Self::new(&lists, &Type::Unknown, to);
            }
        };
        Ok(Self { nulls: values.logical_nulls(), values, reader })
    }

    /// Returns the text of each value.
    pub(crate) fn printed(self) -> Self {
        let (values, nulls) = (Arc::clone(&self.values), self.nulls.clone());
        Self { values, nulls, reader: Reader::Printed(Box::new(self)) }
    }

    pub(crate) fn is_constant(&self) -> bool {
        self.values.len() == 1
    }

    pub(crate) fn is_null(&self, row: usize) -> bool {
        self.nulls.as_ref().is_some_and(|it| it.is_null(if it.len() == 1 { 0 } else { row }))
    }

    fn at<T: ArrowPrimitiveType>(&self, row: usize) -> T::Native {
        self.values.as_primitive::<T>().value(row)
    }

    pub(crate) fn value(&self, row: usize) -> Result<Value<'_>> {
        let row = if self.is_constant() { 0 } else { row };
        let text = || self.values.as_string::<i32>().value(row);
        Ok(match &self.reader {
            _ if self.is_null(row) => Value::Null,
            Reader::Boolean => self.values.as_boolean().value(row).into(),
            Reader::Integer => Value::Integer(self.at::<Int64Type>(row)),
            Reader::Numeric { is_float: true } => number(text().trim_end_matches(".0"))?,
            Reader::Numeric { is_float: false } => number(text())?,
            Reader::Real => Value::Real(self.at::<Float32Type>(row)),
            Reader::Double => Value::Double(self.at::<Float64Type>(row)),
            Reader::Text => Value::Text(text().into()),
            Reader::Json(None) => Value::Json(text().into()),
            Reader::Json(Some(format)) => {
                Value::Json(canonical_text(text(), *format).map_err(invalid_text)?.into())
            }
            Reader::Bytes => Value::Bytes(self.values.as_binary::<i32>().value(row).into()),
            Reader::BytesLiteral => parse_bytes(text()).map_err(invalid_text)?.into(),
            Reader::Date => {
                let seconds = i64::from(self.at::<Date32Type>(row)) * (DAY / SECOND);
                Value::Date(timestamp(seconds, TimeUnit::Second, None)?.local().date())
            }
            Reader::Time => Value::Time(self.at::<Time64NanosecondType>(row)),
            Reader::Timestamp(unit, zone) => timestamp(self.at::<Int64Type>(row), *unit, *zone)?,
            Reader::Interval => Value::Interval(self.at::<IntervalMonthDayNanoType>(row)),
            Reader::Array(elements) => {
                let offsets = self.values.as_list::<i32>().offsets();
                let [start, end] = [row, row + 1].map(|it| offsets[it].unsigned_abs() as usize);
                if scaled(RESULT_BYTES_MAX) / size_of::<Value<'_>>() < end - start {
                    return Err(Error::TooLarge);
                }
                Value::Array((start..end).map(|it| elements.value(it)).collect::<Result<_>>()?)
            }
            Reader::Struct(fields) => {
                let member =
                    |(key, it): &(String, Self)| Ok(format!("{key}:{}", encoded(&it.value(row)?)));
                let members = fields.iter().map(member).collect::<Result<Vec<_>>>()?;
                Value::Json(format!("{{{}}}", members.join(",")).into())
            }
            Reader::Printed(column) => column.value(row)?.to_string().into(),
            Reader::Shape => Value::Array(shape(&self.values, row)),
        })
    }
}

/// NaN and infinity stay doubles.
fn number(text: &str) -> Result<Value<'static>> {
    let exact = plain_decimal(text).and_then(|plain| plain.parse().ok()).map(Value::Numeric);
    let invalid = || invalid_text(format!("invalid input syntax for type numeric: {text:?}"));
    exact.or_else(|| text.parse().ok().map(Value::Double)).ok_or_else(invalid)
}

fn timestamp(count: i64, unit: TimeUnit, zone: Option<Zone>) -> Result<Value<'static>> {
    let per_second = SECOND / nanos_per(unit);
    let nanos = u32::try_from(count.rem_euclid(per_second) * nanos_per(unit)).expect("a fraction");
    let time = DateTime::from_timestamp(count.div_euclid(per_second), nanos);
    let time = time.ok_or_else(datetime_overflow)?;
    let Some(offset) = zone.map(|zone| zone.offset_at(time.naive_utc())) else {
        return Ok(Value::Timestamp(time.naive_utc()));
    };
    time.naive_utc().checked_add_offset(offset).ok_or_else(datetime_overflow)?;
    Ok(Value::Timestamptz(time.with_timezone(&offset)))
}

/// Returns the length of each dimension. An empty array has none.
fn shape(values: &dyn Array, row: usize) -> Vec<Value<'static>> {
    let list = values.as_list_opt::<i32>().filter(|it| it.is_valid(row)).map(|it| it.value(row));
    let Some(list) = list.filter(|it| !it.is_empty()) else { return Vec::new() };
    [list.len().into()].into_iter().chain(shape(&list, 0)).collect()
}

/// Returns values of one SQL type as an array of any Arrow type that can hold them.
pub(crate) fn to_array(values: Vec<Value<'_>>, to: &DataType) -> Result<ArrayRef> {
    let each = || values.iter().map(Value::non_null);
    let Some(first) = each().flatten().next() else { return Ok(new_null_array(to, values.len())) };
    let are_integers = || each().flatten().all(|it| matches!(it, Value::Integer(_)));
    let array: ArrayRef = match (first, to) {
        (Value::Array(_), _) => return to_lists(values, to),
        (Value::Boolean(_), _) => {
            Arc::new(BooleanArray::from_iter(each().map(|it| it.map(Value::is_true))))
        }
        (Value::Integer(_), _) if are_integers() => {
            Arc::new(Int64Array::from_iter(each().map(|it| it.map(Value::integer))))
        }
        (Value::Real(_) | Value::Double(_), _) => {
            Arc::new(Float64Array::from_iter(each().map(|it| it.map(Value::double))))
        }
        (Value::Text(_) | Value::Json(_), _) => {
            Arc::new(StringArray::from_iter(each().map(|it| it.map(Value::text))))
        }
        (Value::Bytes(_), _) => {
            Arc::new(BinaryArray::from_iter(each().map(|it| it.map(Value::bytes))))
        }
        (
            Value::Date(_) | Value::Timestamp(_) | Value::Timestamptz(_),
            DataType::Timestamp(unit, _),
        ) => {
            let counts = each().map(|it| it.map(|it| since_epoch(it.utc(), *unit)).transpose());
            Arc::new(counts.collect::<Result<Int64Array>>()?)
        }
        (Value::Date(_), _) => {
            let days = each().map(|it| Some(Date32Type::from_naive_date(it?.local().date())));
            Arc::new(Date32Array::from_iter(days))
        }
        (Value::Time(_) | Value::Interval(_), DataType::Interval(_) | DataType::Duration(_)) => {
            Arc::new(IntervalMonthDayNanoArray::from_iter(each().map(|it| it.map(Value::interval))))
        }
        (Value::Time(_), _) => {
            let nanos = each().map(|it| Some(it?.interval().nanoseconds));
            Arc::new(Time64NanosecondArray::from_iter(nanos))
        }
        _ => Arc::new(StringArray::from_iter(each().map(|it| it.map(Value::to_string)))),
    };
    Ok(cast(&array, to)?)
}

fn since_epoch(utc: NaiveDateTime, unit: TimeUnit) -> Result<i64> {
    let (time, step) = (utc.and_utc(), nanos_per(unit));
    let whole = time.timestamp().checked_mul(SECOND / step);
    let fraction = i64::from(time.timestamp_subsec_nanos()) / step;
    whole.and_then(|whole| whole.checked_add(fraction)).ok_or_else(datetime_overflow)
}

fn to_lists(values: Vec<Value<'_>>, to: &DataType) -> Result<ArrayRef> {
    let DataType::List(field) = to else {
        return Err(invalid_text(format!("cannot cast an array to {}", Type::of(to, None))));
    };
    let nulls = NullBuffer::from_iter(values.iter().map(|it| !it.is_null()));
    let lengths = values.iter().map(|it| it.non_null().map_or(0, |it| it.elements().len()));
    let offsets = OffsetBuffer::from_lengths(lengths);
    let elements = values.into_iter().flat_map(|value| match value {
        Value::Array(elements) => elements,
        _ => Vec::new(),
    });
    let elements = to_array(elements.collect(), field.data_type())?;
    Ok(Arc::new(ListArray::try_new(Arc::clone(field), offsets, elements, Some(nulls))?))
}
