//! The PostgreSQL type of each Arrow type, and conversion of a result to its described type.
//!
//! Invariant: a conversion never changes a value.

#![expect(clippy::wildcard_enum_match_arm, reason = "few Arrow types need special handling")]

use std::sync::Arc;

use alluvium_engine::vector::is_vector;
use alluvium_engine::{Described, TextFormat, cast, text_format};
use arrow::array::{Array as _, ArrayRef};
use arrow::compute::can_cast_types;
use arrow::datatypes::{DataType, Field, FieldRef, IntervalUnit, TimeUnit};
use arrow_pg::datatypes::into_pg_type;
use pgwire::api::Type;

use crate::failure::{Failure, state};
use crate::vector::{VECTOR, VECTOR_ARRAY};

/// Returns the type with this OID, including the vector types.
pub(crate) fn from_oid(oid: u32) -> Option<Type> {
    let own = || [&*VECTOR, &*VECTOR_ARRAY].into_iter().find(|own| own.oid() == oid).cloned();
    Type::from_oid(oid).or_else(own)
}

/// Returns the Arrow type in which values of a type are encoded: one for each PostgreSQL type,
/// except for `numeric`, `interval` and `vector`.
pub(crate) fn canonical(data_type: &DataType) -> DataType {
    let field = |field: &FieldRef| {
        Arc::new(field.as_ref().clone().with_data_type(canonical(field.data_type())))
    };
    match data_type {
        _ if is_vector(data_type) => data_type.clone(),
        DataType::Int8 | DataType::UInt8 => DataType::Int16,
        DataType::UInt16 => DataType::Int32,
        DataType::UInt32 => DataType::Int64,
        DataType::UInt64 => DataType::Decimal128(20, 0),
        DataType::Float16 => DataType::Float32,
        DataType::Decimal32(precision, scale) | DataType::Decimal64(precision, scale) => {
            DataType::Decimal128(*precision, *scale)
        }
        DataType::LargeUtf8 | DataType::Utf8View => DataType::Utf8,
        DataType::LargeBinary | DataType::BinaryView | DataType::FixedSizeBinary(_) => {
            DataType::Binary
        }
        DataType::Date64 => DataType::Date32,
        DataType::Time32(_) | DataType::Time64(_) => DataType::Time64(TimeUnit::Nanosecond),
        DataType::Timestamp(_, zone) => {
            DataType::Timestamp(TimeUnit::Microsecond, zone.as_ref().map(|_| "UTC".into()))
        }
        DataType::Duration(_) => DataType::Duration(TimeUnit::Microsecond),
        DataType::Interval(_) => DataType::Interval(IntervalUnit::MonthDayNano),
        DataType::Dictionary(_, values) => canonical(values),
        DataType::RunEndEncoded(_, values) => canonical(values.data_type()),
        DataType::List(element)
        | DataType::LargeList(element)
        | DataType::FixedSizeList(element, _)
        | DataType::ListView(element)
        | DataType::LargeListView(element) => DataType::List(field(element)),
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(field).collect()),
        other => other.clone(),
    }
}

/// Returns the type of the innermost elements of a canonical list, or any other type itself.
pub(crate) fn leaf(data_type: &DataType) -> &DataType {
    match data_type {
        DataType::List(element) if !is_vector(data_type) => leaf(element.data_type()),
        other => other,
    }
}

/// The version byte that precedes the text of a binary `jsonb`.
pub(crate) const JSONB_VERSION: u8 = 1;

/// Returns the PostgreSQL type of a column, which for text depends on its format.
pub(crate) fn column_type(field: &Field) -> Result<Type, Failure> {
    match text_format(field) {
        Some(TextFormat::Uuid) => Ok(Type::UUID),
        Some(TextFormat::Json) => Ok(Type::JSON),
        Some(TextFormat::Jsonb) => Ok(Type::JSONB),
        None => Described::type_oid(field)
            .and_then(from_oid)
            .map_or_else(|| pg_type(field.data_type()), Ok),
    }
}

/// The types of parameters that are bound as text, with their own types and those of their arrays.
static FORMATS: [(DataType, Type, Type); 3] = [
    (Described::UUID, Type::UUID, Type::UUID_ARRAY),
    (Described::JSON, Type::JSON, Type::JSON_ARRAY),
    (Described::JSONB, Type::JSONB, Type::JSONB_ARRAY),
];

/// Returns the PostgreSQL type of a parameter whose type was inferred.
pub(crate) fn parameter_type(inferred: &DataType) -> Option<Type> {
    match inferred {
        _ if let Some(own) = FORMATS.iter().find(|it| it.0 == *inferred) => Some(own.1.clone()),
        DataType::List(of) if let Some(own) = FORMATS.iter().find(|it| it.0 == *of.data_type()) => {
            Some(own.2.clone())
        }
        _ if Described::is_oid_array(inferred) => Some(Type::OID_ARRAY),
        other => pg_type(other).ok(),
    }
}

/// Returns the PostgreSQL type of a value. A list of lists is a multidimensional array.
pub(crate) fn pg_type(data_type: &DataType) -> Result<Type, Failure> {
    let canonical = canonical(data_type);
    let is_array = matches!(canonical, DataType::List(_)) && !is_vector(&canonical);
    let element = match leaf(&canonical) {
        vector if is_vector(vector) => {
            return Ok(if is_array { VECTOR_ARRAY.clone() } else { VECTOR.clone() });
        }
        DataType::Struct(fields) => {
            fields.iter().try_for_each(|field| pg_type(field.data_type()).map(drop))?;
            return Ok(if is_array { Type::RECORD_ARRAY } else { Type::RECORD });
        }
        DataType::Decimal256(..) => DataType::Decimal128(1, 0),
        other => other.clone(),
    };
    let simple = if is_array { DataType::new_list(element, true) } else { element };
    into_pg_type(&simple).map_err(|_no_type| {
        let message = format!("type {data_type} has no PostgreSQL equivalent");
        Failure::new(state::NOT_SUPPORTED, message).with_hint("cast the column to TEXT")
    })
}

/// Returns whether values of type `actual` may fit a column that was described as `described`.
pub(crate) fn is_convertible(actual: &DataType, described: &DataType) -> bool {
    let (actual, described) = (canonical(actual), canonical(described));
    is_encodable_as(&actual, &described) || can_cast_types(&actual, &target(&described))
}

/// Returns whether canonical values can be encoded for the described type as they are.
fn is_encodable_as(actual: &DataType, described: &DataType) -> bool {
    let is_list = |data_type: &DataType| matches!(data_type, DataType::List(_));
    let (from, to) = (leaf(actual), leaf(described));
    // `numeric` holds every number, whatever precision and scale were described.
    let fits = from.is_null() || (to.is_decimal() && (from.is_numeric() || from.is_string()));
    actual == described
        || actual.is_null()
        || (fits && is_list(actual) == is_list(described))
        || matches!((pg_type(actual), pg_type(described)), (Ok(one), Ok(other)) if one == other)
}

/// Returns the type to cast to for a described type. Clients read an unknown type as text.
fn target(described: &DataType) -> DataType {
    match described {
        DataType::Null => DataType::Utf8,
        DataType::List(element) if !is_vector(described) => {
            DataType::new_list(target(element.data_type()), true)
        }
        other => other.clone(),
    }
}

/// Converts canonical values to the type that was described to the client, or fails if that would
/// change one of them.
pub(crate) fn as_described(values: ArrayRef, described: &FieldRef) -> Result<ArrayRef, Failure> {
    let (actual, to) = (values.data_type(), canonical(described.data_type()));
    if is_encodable_as(actual, &to) {
        return Ok(values);
    }
    let to = target(&to);
    let is_text = leaf(actual).is_string() || leaf(&to).is_string();
    // The value of a parameter can make a computation exact that was described as a double.
    let is_approximate = actual.is_decimal() && to == DataType::Float64;
    let is_unchanged = |converted: &ArrayRef| {
        is_text
            || is_approximate
            || cast(converted, actual).is_ok_and(|back| back.to_data() == values.to_data())
    };
    cast(&values, &to).ok().filter(is_unchanged).ok_or_else(|| {
        let type_name = pg_type(&to).map_or_else(|_| to.to_string(), |it| it.name().to_owned());
        let message = format!(
            "a value of column {:?} does not fit its described type {type_name}",
            described.name()
        );
        let hint = "cast the parameters or the column to a wider type";
        Failure::new(state::OUT_OF_RANGE, message).with_hint(hint)
    })
}

#[cfg(test)]
mod tests {
    use arrow::array::{Decimal128Array, Float64Array, Int64Array, TimestampMicrosecondArray};

    use super::*;

    #[test]
    fn a_result_is_converted_to_its_described_type_only_if_no_value_changes() {
        let check = |values: ArrayRef, described: DataType, expect: Option<DataType>| {
            let field = Arc::new(Field::new("x", described, true));
            let converted = as_described(values, &field).ok();
            assert_eq!(converted.map(|values| values.data_type().clone()), expect, "{field}");
        };
        let cents = |cents: i128| -> ArrayRef {
            let values = Decimal128Array::from(vec![Some(cents), None]);
            Arc::new(values.with_precision_and_scale(10, 2).expect("a valid type"))
        };
        check(cents(5_997), DataType::Int32, None);
        check(cents(5_900), DataType::Int32, Some(DataType::Int32));
        check(cents(5_997), DataType::Decimal128(3, 0), Some(DataType::Decimal128(10, 2)));
        check(cents(5_997), DataType::Null, Some(DataType::Utf8));
        check(Arc::new(Float64Array::from(vec![0.1])), DataType::Float32, None);
        check(Arc::new(Int64Array::from(vec![40_000])), DataType::Int16, None);
        check(Arc::new(Int64Array::from(vec![(1_i64 << 53) + 1])), DataType::Float64, None);
        check(Arc::new(TimestampMicrosecondArray::from(vec![1])), DataType::Date32, None);
    }

    #[test]
    fn wide_decimals_and_nested_lists_have_types() {
        let list = |element| DataType::new_list(element, true);
        for (data_type, expect) in [
            (DataType::Decimal256(76, 40), Type::NUMERIC),
            (list(DataType::Decimal256(76, 40)), Type::NUMERIC_ARRAY),
            (list(list(DataType::Int8)), Type::INT2_ARRAY),
            (list(DataType::Null), Type::TEXT_ARRAY),
        ] {
            assert_eq!(pg_type(&data_type).expect("it has a type"), expect);
        }
    }
}
