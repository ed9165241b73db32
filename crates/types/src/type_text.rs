//! Parses type names: the texts that `Display` writes, and common aliases.
//!
//! The input is untrusted, so its nesting is limited to that of a schema. Every type without a
//! struct in it parses back from its display.

use crate::limits::NESTING_MAX;
use crate::{DataType, Field, FieldId, TimeUnit};

/// What a text may say, for those who said something else.
pub const TYPE_TEXTS: &str = "types: boolean, int8 to int64, uint8 to uint64, float32, float64, utf8 (or text), \
                              binary, date, time, timestamp(s|ms|us|ns[, zone]), decimal(precision, scale), \
                              duration(s|ms|us|ns), fixed_size_binary(bytes), list<type>, vector(dimensions)";

impl DataType {
    /// Reads a type; nothing when the text is none.
    #[must_use]
    pub fn from_text(text: &str) -> Option<Self> {
        parse(text.trim(), 1)
    }
}

fn parse(text: &str, depth: usize) -> Option<DataType> {
    if NESTING_MAX < depth {
        return None;
    }
    if text.get(..5).is_some_and(|start| start.eq_ignore_ascii_case("list<")) {
        let data_type = parse(text.get(5..)?.strip_suffix('>')?.trim(), depth + 1)?;
        let item = Field { id: FieldId(0), name: "item".to_owned(), data_type, nullable: true };
        return Some(DataType::List(Box::new(item)));
    }
    let (name, inner) = match text.split_once('(') {
        Some((name, rest)) => (name.trim(), Some(rest.strip_suffix(')')?)),
        None => (text, None),
    };
    let name = name.to_ascii_lowercase();
    match inner {
        None => scalar(&name),
        Some(inner) => with_parameters(&name, inner),
    }
}

fn scalar(name: &str) -> Option<DataType> {
    Some(match name {
        "boolean" | "bool" => DataType::Boolean,
        "int8" | "tinyint" => DataType::Int8,
        "int16" | "smallint" => DataType::Int16,
        "int32" | "int" | "integer" => DataType::Int32,
        "int64" | "bigint" => DataType::Int64,
        "uint8" => DataType::UInt8,
        "uint16" => DataType::UInt16,
        "uint32" => DataType::UInt32,
        "uint64" => DataType::UInt64,
        "float32" | "real" | "float" => DataType::Float32,
        "float64" | "double" => DataType::Float64,
        "utf8" | "text" | "string" | "varchar" => DataType::Utf8,
        "binary" | "bytes" => DataType::Binary,
        "date" | "date32" => DataType::Date32,
        "time" => DataType::Time64Microsecond,
        "duration" => DataType::Duration(TimeUnit::Microsecond),
        "timestamp" => DataType::Timestamp(TimeUnit::Microsecond, None),
        _ => return None,
    })
}

fn with_parameters(name: &str, inner: &str) -> Option<DataType> {
    let (first, second) = match inner.split_once(',') {
        Some((first, second)) => (first.trim(), Some(second.trim())),
        None => (inner.trim(), None),
    };
    match (name, second) {
        ("timestamp", zone) => Some(DataType::Timestamp(unit(first)?, zone.map(str::to_owned))),
        ("duration", None) => Some(DataType::Duration(unit(first)?)),
        ("time64", None) if first == "us" => Some(DataType::Time64Microsecond),
        ("fixed_size_binary", None) => Some(DataType::FixedSizeBinary(first.parse().ok()?)),
        ("vector", None) => Some(DataType::Vector(first.parse().ok()?)),
        ("decimal" | "decimal128", Some(scale)) => {
            Some(DataType::Decimal128(first.parse().ok()?, scale.parse().ok()?))
        }
        _ => None,
    }
}

fn unit(text: &str) -> Option<TimeUnit> {
    let units =
        [TimeUnit::Second, TimeUnit::Millisecond, TimeUnit::Microsecond, TimeUnit::Nanosecond];
    units.into_iter().find(|unit| unit.symbol() == text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_that_nests_without_end_is_no_type() {
        let nested = |levels| format!("{}int8{}", "list<".repeat(levels), ">".repeat(levels));
        assert!(DataType::from_text(&nested(NESTING_MAX - 1)).is_some());
        assert_eq!(DataType::from_text(&nested(NESTING_MAX)), None);
        assert_eq!(DataType::from_text(&nested(1_000_000)), None);
    }

    #[test]
    fn what_is_no_type_is_none() {
        for bad in
            ["", "é", "liste", "list<", "list<é", "complex", "decimal(1)", "int64(é)", "time64(ns)"]
        {
            assert_eq!(DataType::from_text(bad), None, "{bad:?}");
        }
        assert_eq!(DataType::from_text(" BigInt "), Some(DataType::Int64));
    }
    #[test]
    fn what_a_type_displays_is_read_back_as_that_type() {
        let (micros, zone) = (TimeUnit::Microsecond, Some("Europe/Berlin".to_owned()));
        let types = [
            DataType::Boolean,
            DataType::Int8,
            DataType::Int16,
            DataType::Int32,
            DataType::Int64,
            DataType::UInt8,
            DataType::UInt16,
            DataType::UInt32,
            DataType::UInt64,
            DataType::Float32,
            DataType::Float64,
            DataType::Utf8,
            DataType::Binary,
            DataType::FixedSizeBinary(16),
            DataType::Date32,
            DataType::Time64Microsecond,
            DataType::Timestamp(TimeUnit::Second, None),
            DataType::Timestamp(micros, zone),
            DataType::Decimal128(38, -2),
            DataType::Vector(768),
            DataType::Duration(TimeUnit::Nanosecond),
        ];
        for data_type in types {
            let text = data_type.to_string();
            assert_eq!(DataType::from_text(&text), Some(data_type), "{text}");
        }
        assert_eq!(DataType::from_text("time"), Some(DataType::Time64Microsecond));
        assert_eq!(DataType::from_text("timestamp"), Some(DataType::Timestamp(micros, None)));
    }
}
