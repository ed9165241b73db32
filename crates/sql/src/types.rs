//! The Arrow types that SQL's type names stand for.

use alluvium_types::Dialect;
use std::sync::Arc;

use alluvium_types::TextFormat;
use arrow::datatypes::{DataType, Field, FieldRef, IntervalUnit, TimeUnit};
use sqlparser::ast::{
    ArrayElemTypeDef, CharacterLength, DataType as Name, ExactNumberInfo, TimezoneInfo,
};

use crate::error::{Result, invalid, unsupported};

/// The decimal places of a `NUMERIC` that specifies none.
pub const NUMERIC_SCALE: i8 = 10;

pub use alluvium_types::UNSIZED_NUMERIC;

/// PostgreSQL's limit for the length of a `varchar`.
const LENGTH_MAX: u64 = 10 * 1024 * 1024;
pub(crate) const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);

/// Returns the format that a type name stands for.
#[must_use]
pub fn format_named(name: &Name) -> Option<TextFormat> {
    TextFormat::named(name.to_string().to_lowercase().trim_start_matches("pg_catalog."))
}

/// Returns a nameless field of a type. `extension` is [`crate::Catalog::extension_type`].
///
/// # Errors
/// If there is no such type, or it is one of [`format_named`].
pub fn field_of(
    name: &Name,
    dialect: Dialect,
    extension: &dyn Fn(&Name) -> Result<Option<FieldRef>>,
) -> Result<FieldRef> {
    if let Some(field) = extension(name)? {
        return Ok(field);
    }
    let data_type = match name {
        Name::Array(ArrayElemTypeDef::SquareBracket(element, Some(length))) => {
            let Ok(length) = i32::try_from(*length) else {
                return invalid(format!("array size {length} is out of range"));
            };
            DataType::FixedSizeList(as_element(&*field_of(element, dialect, extension)?), length)
        }
        Name::Array(
            ArrayElemTypeDef::SquareBracket(element, None)
            | ArrayElemTypeDef::AngleBracket(element),
        ) => DataType::List(as_element(&*field_of(element, dialect, extension)?)),
        Name::Timestamp(None, zone) if dialect == Dialect::Postgresql => {
            scalar(&Name::Timestamp(Some(6), *zone))?
        }
        Name::Time(None | Some(6), TimezoneInfo::None | TimezoneInfo::WithoutTimeZone)
            if dialect == Dialect::Postgresql =>
        {
            DataType::Time64(TimeUnit::Microsecond)
        }
        _ => scalar(name)?,
    };
    Ok(Arc::new(Field::new("", data_type, true)))
}

/// Returns a type that Arrow lacks as [`alluvium_types::Property::DeclaredType`] has it.
///
/// # Errors
/// If its length is out of range.
pub fn declared_type(name: &Name) -> Result<Option<String>> {
    let (kind, length) = match name {
        Name::Char(None) | Name::Character(None) => return Ok(Some("character(1)".to_owned())),
        Name::Char(length) | Name::Character(length) => ("character", length),
        Name::Varchar(length) | Name::CharVarying(length) | Name::CharacterVarying(length) => {
            ("character varying", length)
        }
        Name::TsVector | Name::TsQuery => return Ok(Some(name.to_string().to_lowercase())),
        Name::Numeric(ExactNumberInfo::None)
        | Name::Decimal(ExactNumberInfo::None)
        | Name::Dec(ExactNumberInfo::None) => return Ok(Some(UNSIZED_NUMERIC.to_owned())),
        Name::Time(Some(digits @ ..6), TimezoneInfo::None | TimezoneInfo::WithoutTimeZone) => {
            return Ok(Some(format!("time({digits}) without time zone")));
        }
        Name::Array(ArrayElemTypeDef::SquareBracket(element, None)) => {
            let numeric = declared_type(element).ok().flatten().filter(|it| it == UNSIZED_NUMERIC);
            return Ok(numeric.or(format_named(element).map(|it| format!("{}[]", it.name()))));
        }
        _ => return Ok(None),
    };
    match length {
        None => Ok(Some(kind.to_owned())),
        Some(CharacterLength::IntegerLength { length: length @ 1..=LENGTH_MAX, unit: None }) => {
            Ok(Some(format!("{kind}({length})")))
        }
        Some(_) => invalid(format!("the length of {name} must be from 1 to {LENGTH_MAX}")),
    }
}

/// The type that stands for `numeric` in a value that is stored in a column without a size. The
/// write then finds the places that it has to round.
pub const UNROUNDED: DataType = DataType::Decimal256(76, 48);

/// Returns the target of a cast to `numeric` or `numeric[]` with [`UNROUNDED`].
pub(crate) fn unrounded_numeric(own: &DataType) -> DataType {
    match own {
        DataType::List(element) => DataType::new_list(unrounded_numeric(element.data_type()), true),
        _ => UNROUNDED,
    }
}

pub(crate) fn as_element(field: &Field) -> FieldRef {
    Arc::new(field.clone().with_name(Field::LIST_FIELD_DEFAULT_NAME))
}

fn scalar(name: &Name) -> Result<DataType> {
    let is_zoned = |zone| matches!(zone, &TimezoneInfo::Tz | &TimezoneInfo::WithTimeZone);
    Ok(match name {
        Name::Bool | Name::Boolean => DataType::Boolean,
        Name::TinyInt(_) => DataType::Int8,
        Name::Int2(_) | Name::SmallInt(_) => DataType::Int16,
        Name::Int4(_) | Name::Int(_) | Name::Integer(_) => DataType::Int32,
        Name::Int8(_) | Name::BigInt(_) => DataType::Int64,
        Name::TinyIntUnsigned(_) => DataType::UInt8,
        Name::Int2Unsigned(_) | Name::SmallIntUnsigned(_) => DataType::UInt16,
        Name::Int4Unsigned(_) | Name::IntUnsigned(_) | Name::IntegerUnsigned(_) => DataType::UInt32,
        Name::Int8Unsigned(_) | Name::BigIntUnsigned(_) => DataType::UInt64,
        Name::Float(ExactNumberInfo::None | ExactNumberInfo::Precision(25..))
        | Name::Double(ExactNumberInfo::None)
        | Name::DoublePrecision
        | Name::Float8 => DataType::Float64,
        Name::Float(_) | Name::Float4 | Name::Real => DataType::Float32,
        Name::Numeric(size) | Name::Decimal(size) | Name::Dec(size) => decimal(size)?,
        Name::Text
        | Name::TsVector
        | Name::TsQuery
        | Name::String(_)
        | Name::Varchar(_)
        | Name::Char(_)
        | Name::Character(_)
        | Name::CharVarying(_)
        | Name::CharacterVarying(_) => DataType::Utf8,
        Name::Custom(..) if ["name", "bpchar", "\"char\""].contains(&name.to_string().as_str()) => {
            DataType::Utf8
        }
        Name::Bytea => DataType::Binary,
        Name::Date => DataType::Date32,
        Name::Time(None, zone) if !is_zoned(zone) => DataType::Time64(TimeUnit::Nanosecond),
        Name::Timestamp(digits @ (None | Some(0 | 3 | 6 | 9)), zone) => {
            let unit = match digits {
                Some(0) => TimeUnit::Second,
                Some(3) => TimeUnit::Millisecond,
                Some(6) => TimeUnit::Microsecond,
                _ => TimeUnit::Nanosecond,
            };
            DataType::Timestamp(unit, is_zoned(zone).then(|| "UTC".into()))
        }
        Name::Interval { fields: None, precision: None } => INTERVAL,
        _ => return unsupported(format!("SQL type {name}")),
    })
}

fn decimal(size: &ExactNumberInfo) -> Result<DataType> {
    let (precision, scale) = match *size {
        ExactNumberInfo::None => return Ok(DataType::Decimal128(38, NUMERIC_SCALE)),
        ExactNumberInfo::Precision(precision) => (precision, 0),
        ExactNumberInfo::PrecisionAndScale(precision, scale) => (precision, scale),
    };
    match (u8::try_from(precision), i8::try_from(scale), scale.unsigned_abs() <= precision) {
        (Ok(precision @ 1..=38), Ok(scale), true) => Ok(DataType::Decimal128(precision, scale)),
        (Ok(precision @ 39..=76), Ok(scale), true) => Ok(DataType::Decimal256(precision, scale)),
        _ => invalid(format!(
            "NUMERIC{size} needs a precision from 1 to 76, and a scale of at most the precision"
        )),
    }
}
