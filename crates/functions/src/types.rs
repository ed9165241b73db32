//! SQL types, their Arrow types, and the implicit casts between them.

use std::fmt;

use alluvium_types::TextFormat;
use arrow::datatypes::{DataType, IntervalUnit, TimeUnit};

/// The type of an argument or a result, without its precision.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Type {
    /// A string literal or NULL, which takes the type that its place requires.
    Unknown,
    Boolean,
    /// Any integer that 32 bits hold.
    Integer,
    Bigint,
    Numeric,
    /// A `real` or a `double precision`.
    Double,
    Text,
    Bytea,
    Date,
    Time,
    Timestamp,
    Timestamptz,
    Interval,
    Json,
    Jsonb,
    Array(Box<Type>),
    /// A type that only the constructors of JSON take, such as a struct.
    Other,
}

const NAMES: [(Type, &str); 15] = [
    (Type::Unknown, "unknown"),
    (Type::Boolean, "boolean"),
    (Type::Integer, "int"),
    (Type::Bigint, "bigint"),
    (Type::Numeric, "numeric"),
    (Type::Double, "float8"),
    (Type::Text, "text"),
    (Type::Bytea, "bytea"),
    (Type::Date, "date"),
    (Type::Time, "time"),
    (Type::Timestamp, "timestamp"),
    (Type::Timestamptz, "timestamptz"),
    (Type::Interval, "interval"),
    (Type::Json, "json"),
    (Type::Jsonb, "jsonb"),
];

/// The cost of a cast that PostgreSQL makes only on request.
pub(crate) const EXPLICIT: u32 = 10;

impl Type {
    /// Returns the type of Arrow values. `format` is that of their text, also within arrays.
    #[must_use]
    pub fn of(data_type: &DataType, format: Option<TextFormat>) -> Self {
        match data_type {
            DataType::Null => Self::Unknown,
            DataType::Boolean => Self::Boolean,
            DataType::Int64 | DataType::UInt32 | DataType::UInt64 => Self::Bigint,
            DataType::Date32 | DataType::Date64 => Self::Date,
            DataType::Time32(_) | DataType::Time64(_) => Self::Time,
            DataType::Timestamp(_, None) => Self::Timestamp,
            DataType::Timestamp(_, Some(_)) => Self::Timestamptz,
            DataType::Interval(_) | DataType::Duration(_) => Self::Interval,
            DataType::Dictionary(_, values) => Self::of(values, format),
            DataType::List(element) => Self::Array(Box::new(Self::of(element.data_type(), format))),
            _ if data_type.is_integer() => Self::Integer,
            _ if data_type.is_decimal() => Self::Numeric,
            _ if data_type.is_floating() => Self::Double,
            _ if data_type.is_binary() => Self::Bytea,
            _ if data_type.is_string() => match format {
                Some(TextFormat::Json) => Self::Json,
                Some(TextFormat::Jsonb) => Self::Jsonb,
                Some(TextFormat::Uuid) | None => Self::Text,
            },
            _ => Self::Other,
        }
    }

    /// Returns the Arrow type of a result.
    #[must_use]
    pub fn data_type(&self) -> DataType {
        match self {
            Self::Boolean => DataType::Boolean,
            Self::Integer => DataType::Int32,
            Self::Bigint => DataType::Int64,
            Self::Numeric => DataType::Decimal128(38, 10),
            Self::Double => DataType::Float64,
            Self::Unknown | Self::Text | Self::Json | Self::Jsonb => DataType::Utf8,
            Self::Bytea => DataType::Binary,
            Self::Date => DataType::Date32,
            Self::Time => DataType::Time64(TimeUnit::Nanosecond),
            Self::Timestamp => DataType::Timestamp(TimeUnit::Microsecond, None),
            Self::Timestamptz => DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
            Self::Interval => DataType::Interval(IntervalUnit::MonthDayNano),
            Self::Array(element) => DataType::new_list(element.data_type(), true),
            Self::Other => DataType::Null,
        }
    }

    /// Returns the format of its text, also within arrays.
    #[must_use]
    pub fn format(&self) -> Option<TextFormat> {
        match self.innermost() {
            Self::Json => Some(TextFormat::Json),
            Self::Jsonb => Some(TextFormat::Jsonb),
            _ => None,
        }
    }

    pub(crate) fn innermost(&self) -> &Self {
        if let Self::Array(element) = self { element.innermost() } else { self }
    }

    pub(crate) fn named(name: &str) -> Option<Self> {
        match name.strip_suffix("[]") {
            Some(element) => Some(Self::Array(Box::new(Self::named(element)?))),
            None => NAMES.into_iter().find(|(_, other)| *other == name).map(|it| it.0),
        }
    }

    /// Returns the cost of the implicit cast to a type, if there is one.
    pub(crate) fn cast_cost(&self, to: &Self) -> Option<u32> {
        use Type::{Bigint, Boolean, Bytea, Double, Integer, Json, Jsonb, Numeric, Text};
        match (self, to) {
            _ if self == to => Some(0),
            (Self::Unknown, _) => Some(0),
            (Self::Array(from), Self::Array(to)) => from.cast_cost(to),
            (Integer, Bigint) | (Self::Date, Self::Timestamp) | (Self::Time, Self::Interval) => {
                Some(1)
            }
            (Integer | Bigint, Numeric) | (Self::Date | Self::Timestamp, Self::Timestamptz) => {
                Some(2)
            }
            (Integer | Bigint | Numeric, Double) => Some(3),
            // Our literals are bigints and doubles, and JSON is often kept in a text column.
            (Bigint, Integer) | (Double, Numeric) => Some(EXPLICIT),
            (Text | Json | Jsonb, Text | Json | Jsonb) => Some(EXPLICIT),
            (Text, Self::Array(element)) if **element == Text => Some(2 * EXPLICIT),
            (Boolean | Integer | Bigint | Numeric | Double | Bytea, Json) => Some(2 * EXPLICIT),
            _ => None,
        }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Array(element) => write!(f, "{element}[]"),
            _ => f.write_str(NAMES.iter().find(|it| it.0 == *self).map_or("record", |it| it.1)),
        }
    }
}
