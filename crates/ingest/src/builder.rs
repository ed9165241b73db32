//! Column builders for CSV and JSON, so that both formats parse a value by the same rules.
//!
//! A builder that returned a fault may hold part of a row and must be dropped.

use std::sync::Arc;

use alluvium_rows::text::{JSON_INTEGER_MAX, JSON_NOT_FINITE};
use alluvium_rows::vector;
use alluvium_types::{DataType, Field, Schema};
use arrow::array::{
    ArrayRef, BinaryBuilder, BooleanBuilder, FixedSizeBinaryBuilder, ListArray, NullBufferBuilder,
    PrimitiveBuilder, StringBuilder, StructArray,
};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::{self as arrow_types, ArrowPrimitiveType, ArrowTimestampType, TimeUnit};
use arrow::error::ArrowError;

use crate::durations::parse_duration;
use crate::json::{Json, Kind};
use crate::numbers::{parse_decimal, parse_double, parse_float, parse_integer};
use crate::text::{Fault, parse_binary, parse_boolean};
use crate::times::{parse_date, parse_instant, parse_local, parse_time, utc, zone};
use crate::vectors::VectorBuilder;
use crate::{Error, Location};

type ArrowType = arrow_types::DataType;

/// Collects the values of one column.
pub(crate) struct Builder(Node);

enum Node {
    Scalar(Box<dyn Scalar>),
    List {
        item: arrow_types::FieldRef,
        lengths: Vec<usize>,
        nulls: NullBufferBuilder,
        values: Box<Node>,
    },
    Struct {
        fields: arrow_types::Fields,
        nulls: NullBufferBuilder,
        children: Vec<Node>,
    },
}

impl Builder {
    pub(crate) fn new(field: &Field) -> Self {
        let schema = Schema { fields: vec![field.clone()], key_columns: Vec::new() };
        Self(Node::new(alluvium_rows::to_arrow(&schema).field(0).data_type()))
    }

    /// Adds a value to a column that is not nested.
    pub(crate) fn push_text(&mut self, text: &str) -> Result<(), Fault> {
        if let Node::Scalar(values) = &mut self.0 { values.push(text) } else { Err(Fault::Invalid) }
    }

    /// Adds a list of values that are not nested.
    pub(crate) fn push_texts(&mut self, items: &[Option<String>]) -> Result<(), Fault> {
        let Node::List { lengths, nulls, values, .. } = &mut self.0 else {
            return Err(Fault::Invalid);
        };
        let Node::Scalar(values) = values.as_mut() else { return Err(Fault::Invalid) };
        lengths.push(items.len());
        nulls.append_non_null();
        for item in items {
            match item {
                Some(text) => values.push(text)?,
                None => values.push_null(),
            }
        }
        Ok(())
    }

    pub(crate) fn push_null(&mut self, field: &Field) -> Result<(), Fault> {
        self.0.push(None, field)
    }

    pub(crate) fn push_json(&mut self, value: &Json<'_>, field: &Field) -> Result<(), Fault> {
        self.0.push(Some(value), field)
    }

    /// Returns the column of the batch that starts `at` a line or row.
    pub(crate) fn finish(self, at: Location) -> Result<ArrayRef, Error> {
        self.0.finish().map_err(|source| {
            let source = alluvium_rows::Error::Arrow { operation: "build a column", source };
            Error::Rows { at, source }
        })
    }
}

impl Node {
    fn new(data_type: &ArrowType) -> Self {
        let nulls = NullBufferBuilder::new(0);
        if let ArrowType::List(item) = data_type {
            let values = Box::new(Self::new(item.data_type()));
            return Self::List { item: Arc::clone(item), lengths: Vec::new(), nulls, values };
        }
        if let ArrowType::Struct(fields) = data_type {
            let children = fields.iter().map(|field| Self::new(field.data_type())).collect();
            return Self::Struct { fields: fields.clone(), nulls, children };
        }
        if let Some(dimensions) = vector::dimensions(data_type) {
            return Self::Scalar(Box::new(VectorBuilder::new(dimensions)));
        }
        Self::Scalar(scalar(data_type))
    }

    fn push(&mut self, value: Option<&Json<'_>>, field: &Field) -> Result<(), Fault> {
        let Some(value) = value.filter(|value| !matches!(value.kind, Kind::Null)) else {
            self.push_null();
            return if field.nullable { Ok(()) } else { Err(Fault::Null) };
        };
        match (self, &value.kind, &field.data_type) {
            (Self::Scalar(values), _, data_type) if has_json_kind(value, data_type) => {
                values.push(value.text())
            }
            (
                Self::List { lengths, nulls, values, .. },
                Kind::Array(items),
                DataType::List(item),
            ) => {
                lengths.push(items.len());
                nulls.append_non_null();
                items.iter().try_for_each(|value| values.push(Some(value), item))
            }
            (
                Self::Struct { nulls, children, .. },
                Kind::Object(object),
                DataType::Struct(fields),
            ) => {
                if object.keys().any(|key| fields.iter().all(|field| field.name != *key)) {
                    return Err(Fault::NestedKey);
                }
                nulls.append_non_null();
                let mut pairs = children.iter_mut().zip(fields);
                pairs.try_for_each(|(child, field)| child.push(object.get(&*field.name), field))
            }
            _ => Err(Fault::Invalid),
        }
    }

    fn push_null(&mut self) {
        match self {
            Self::Scalar(values) => values.push_null(),
            Self::List { lengths, nulls, .. } => {
                lengths.push(0);
                nulls.append_null();
            }
            Self::Struct { nulls, children, .. } => {
                nulls.append_null();
                children.iter_mut().for_each(Self::push_null);
            }
        }
    }

    fn finish(self) -> Result<ArrayRef, ArrowError> {
        Ok(match self {
            Self::Scalar(mut values) => values.finish(),
            Self::List { item, lengths, mut nulls, values } => {
                let offsets = OffsetBuffer::from_lengths(lengths);
                Arc::new(ListArray::try_new(item, offsets, values.finish()?, nulls.finish())?)
            }
            Self::Struct { fields, mut nulls, children } => {
                let children = children.into_iter().map(Self::finish).collect::<Result<_, _>>()?;
                Arc::new(StructArray::try_new(fields, children, nulls.finish())?)
            }
        })
    }
}

/// Returns whether a scalar type takes this kind of JSON value. A string stands for a number only
/// where JSON readers would change the number: decimals, large integers, NaN and infinity.
fn has_json_kind(value: &Json<'_>, data_type: &DataType) -> bool {
    let (is_number, is_string) =
        (matches!(value.kind, Kind::Number), matches!(value.kind, Kind::String(_)));
    match data_type {
        DataType::Boolean => matches!(value.kind, Kind::Boolean),
        DataType::Int8
        | DataType::Int16
        | DataType::Int32
        | DataType::UInt8
        | DataType::UInt16
        | DataType::UInt32 => is_number,
        DataType::Int64 | DataType::UInt64 => {
            let is_large = |number: i128| {
                u128::from(JSON_INTEGER_MAX) < number.unsigned_abs()
                    && number.to_string() == value.text()
            };
            is_number || value.text().parse().is_ok_and(is_large)
        }
        DataType::Float32 | DataType::Float64 => {
            is_number || JSON_NOT_FINITE.contains(&value.text())
        }
        DataType::Decimal128(..) => is_number || is_string,
        // Any other kind is kept as its JSON text.
        DataType::Utf8 | DataType::Formatted(_) => true,
        DataType::Binary
        | DataType::FixedSizeBinary(_)
        | DataType::Date32
        | DataType::Time64Microsecond
        | DataType::Duration(_)
        | DataType::Timestamp(..) => is_string,
        DataType::Vector(_) => is_string || matches!(value.kind, Kind::Array(_)),
        DataType::List(_) | DataType::Struct(_) => false,
    }
}

/// A builder of a type without children.
pub(crate) trait Scalar: Send {
    fn push(&mut self, text: &str) -> Result<(), Fault>;
    fn push_null(&mut self);
    fn finish(&mut self) -> ArrayRef;
}

#[expect(clippy::wildcard_enum_match_arm, reason = "a dataset has no other Arrow types")]
fn scalar(data_type: &ArrowType) -> Box<dyn Scalar> {
    use arrow_types::{
        Date32Type, Decimal128Type, Float32Type, Float64Type, Int8Type, Int16Type, Int32Type,
        Int64Type, Time64MicrosecondType, TimestampMicrosecondType, TimestampMillisecondType,
        TimestampNanosecondType, TimestampSecondType, UInt8Type, UInt16Type, UInt32Type,
        UInt64Type,
    };
    match *data_type {
        ArrowType::Boolean => Box::new(BooleanBuilder::new()),
        ArrowType::Int8 => primitive::<Int8Type>(data_type, parse_integer),
        ArrowType::Int16 => primitive::<Int16Type>(data_type, parse_integer),
        ArrowType::Int32 => primitive::<Int32Type>(data_type, parse_integer),
        ArrowType::Int64 => primitive::<Int64Type>(data_type, parse_integer),
        ArrowType::UInt8 => primitive::<UInt8Type>(data_type, parse_integer),
        ArrowType::UInt16 => primitive::<UInt16Type>(data_type, parse_integer),
        ArrowType::UInt32 => primitive::<UInt32Type>(data_type, parse_integer),
        ArrowType::UInt64 => primitive::<UInt64Type>(data_type, parse_integer),
        ArrowType::Float32 => {
            primitive::<Float32Type>(data_type, parse_float::<f32, { f32::MANTISSA_DIGITS }>)
        }
        ArrowType::Float64 => primitive::<Float64Type>(data_type, parse_double),
        ArrowType::Decimal128(precision, scale) => {
            primitive::<Decimal128Type>(data_type, move |text| {
                parse_decimal(text, precision, scale)
            })
        }
        ArrowType::Utf8 => Box::new(StringBuilder::new()),
        ArrowType::Binary => Box::new(BinaryBuilder::new()),
        ArrowType::FixedSizeBinary(width) => {
            Box::new(FixedSizeBinaryBuilder::with_capacity(0, width))
        }
        ArrowType::Date32 => {
            let utc = utc();
            primitive::<Date32Type>(data_type, move |text| parse_date(text, &utc))
        }
        ArrowType::Time64(_) => primitive::<Time64MicrosecondType>(data_type, parse_time),
        ArrowType::Timestamp(unit, _) => match unit {
            TimeUnit::Second => timestamp::<TimestampSecondType>(data_type),
            TimeUnit::Millisecond => timestamp::<TimestampMillisecondType>(data_type),
            TimeUnit::Microsecond => timestamp::<TimestampMicrosecondType>(data_type),
            TimeUnit::Nanosecond => timestamp::<TimestampNanosecondType>(data_type),
        },
        ArrowType::Duration(unit) => {
            let parse = move |text: &str| parse_duration(text, unit);
            match unit {
                TimeUnit::Second => primitive::<arrow_types::DurationSecondType>(data_type, parse),
                TimeUnit::Millisecond => {
                    primitive::<arrow_types::DurationMillisecondType>(data_type, parse)
                }
                TimeUnit::Microsecond => {
                    primitive::<arrow_types::DurationMicrosecondType>(data_type, parse)
                }
                TimeUnit::Nanosecond => {
                    primitive::<arrow_types::DurationNanosecondType>(data_type, parse)
                }
            }
        }
        _ => unreachable!("{data_type} is not a scalar column type"),
    }
}

fn timestamp<T: ArrowTimestampType>(data_type: &ArrowType) -> Box<dyn Scalar> {
    let ArrowType::Timestamp(_, Some(name)) = data_type else {
        let utc = utc();
        return primitive::<T>(data_type, move |text| parse_local(text, T::UNIT, &utc));
    };
    let zone = zone(name);
    primitive::<T>(data_type, move |text| {
        parse_instant(text, T::UNIT, zone.as_ref().ok_or(Fault::Invalid)?)
    })
}

fn primitive<T: ArrowPrimitiveType>(
    data_type: &ArrowType,
    parse: impl Fn(&str) -> Result<T::Native, Fault> + Send + 'static,
) -> Box<dyn Scalar> {
    let values = PrimitiveBuilder::<T>::new().with_data_type(data_type.clone());
    Box::new(Primitive { values, parse })
}

struct Primitive<T: ArrowPrimitiveType, F> {
    values: PrimitiveBuilder<T>,
    parse: F,
}

impl<T, F> Scalar for Primitive<T, F>
where
    T: ArrowPrimitiveType,
    F: Fn(&str) -> Result<T::Native, Fault> + Send,
{
    fn push(&mut self, text: &str) -> Result<(), Fault> {
        (self.parse)(text).map(|value| self.values.append_value(value))
    }

    fn push_null(&mut self) {
        self.values.append_null();
    }

    fn finish(&mut self) -> ArrayRef {
        Arc::new(self.values.finish())
    }
}

impl Scalar for BooleanBuilder {
    fn push(&mut self, text: &str) -> Result<(), Fault> {
        parse_boolean(text).map(|value| self.append_value(value))
    }

    fn push_null(&mut self) {
        self.append_null();
    }

    fn finish(&mut self) -> ArrayRef {
        Arc::new(Self::finish(self))
    }
}

impl Scalar for StringBuilder {
    fn push(&mut self, text: &str) -> Result<(), Fault> {
        self.append_value(text);
        Ok(())
    }

    fn push_null(&mut self) {
        self.append_null();
    }

    fn finish(&mut self) -> ArrayRef {
        Arc::new(Self::finish(self))
    }
}

impl Scalar for BinaryBuilder {
    fn push(&mut self, text: &str) -> Result<(), Fault> {
        parse_binary(text).map(|bytes| self.append_value(bytes))
    }

    fn push_null(&mut self) {
        self.append_null();
    }

    fn finish(&mut self) -> ArrayRef {
        Arc::new(Self::finish(self))
    }
}

impl Scalar for FixedSizeBinaryBuilder {
    fn push(&mut self, text: &str) -> Result<(), Fault> {
        self.append_value(parse_binary(text)?).map_err(|_length| Fault::Invalid)
    }

    fn push_null(&mut self) {
        self.append_null();
    }

    fn finish(&mut self) -> ArrayRef {
        Arc::new(Self::finish(self))
    }
}
