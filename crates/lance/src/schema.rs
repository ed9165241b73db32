//! Which columns a Lance dataset of file version 2.1 can hold.

#![expect(clippy::wildcard_enum_match_arm, reason = "Arrow has forty types")]

use arrow::datatypes::{DataType, Field};

use crate::error::Error;

/// Columns that Lance adds to scans by itself.
const RESERVED: [&str; 5] =
    ["_rowid", "_rowaddr", "_rowoffset", "_row_last_updated_at_version", "_row_created_at_version"];

const RENAME: &str = "rename it in a query, with AS";
const CAST: &str = "cast it in a query, for example to TEXT";

/// Checks a top-level column.
///
/// # Errors
/// [`Error::Column`] when Lance would refuse it, panic on it, or not find it again by its name.
pub fn check_column(column: &Field) -> Result<(), Error> {
    let fault = match RESERVED.contains(&column.name().as_str()) {
        true => Some(("the name is reserved".to_owned(), RENAME)),
        false => field_fault(column),
    };
    match fault {
        Some((reason, hint)) => Err(Error::Column { column: column.name().clone(), reason, hint }),
        None => Ok(()),
    }
}

/// Returns the reason and the hint of a refusal.
fn field_fault(field: &Field) -> Option<(String, &'static str)> {
    let name = field.name();
    if name.is_empty() || name.contains(['.', '`']) {
        return Some((format!("the name {name:?} is empty or has a dot or a backtick"), RENAME));
    }
    match field.data_type() {
        // Lance stores a type as text with colons between its parts.
        DataType::Timestamp(_, Some(zone)) if zone.contains(':') => Some((
            format!("its time zone {zone} is an offset, not a name"),
            "convert it in a query, with AT TIME ZONE 'UTC'",
        )),
        DataType::List(item) | DataType::LargeList(item) => field_fault(item),
        DataType::Struct(fields) if !fields.is_empty() => {
            fields.iter().find_map(|field| field_fault(field))
        }
        DataType::FixedSizeList(item, 1..) if item.data_type().is_numeric() => field_fault(item),
        other if is_scalar(other) => None,
        other => Some((format!("the type {other} is not supported"), CAST)),
    }
}

fn is_scalar(data_type: &DataType) -> bool {
    use DataType as T;
    match data_type {
        T::Null | T::Boolean | T::Utf8 | T::LargeUtf8 | T::Binary | T::LargeBinary => true,
        T::FixedSizeBinary(bytes) => 0 < *bytes,
        T::Decimal128(..) | T::Decimal256(..) => true,
        T::Date32 | T::Date64 | T::Time32(_) | T::Time64(_) | T::Timestamp(..) | T::Duration(_) => {
            true
        }
        other => other.is_integer() || other.is_floating(),
    }
}
