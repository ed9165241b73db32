//! The SQL types of columns, for drivers that list them.
//!
//! Each has a name that `CREATE TABLE` accepts.

use arrow_flight::sql::metadata::{XdbcTypeInfo, XdbcTypeInfoData, XdbcTypeInfoDataBuilder};
use arrow_flight::sql::{Nullable, Searchable, XdbcDataType};

/// Name, kind, digits or characters at most, and whether a literal stands in quotes.
const TYPES: [(&str, XdbcDataType, Option<i32>, bool); 13] = [
    ("BIGINT", XdbcDataType::XdbcBigint, Some(19), false),
    ("BOOLEAN", XdbcDataType::XdbcBit, Some(1), false),
    ("BYTEA", XdbcDataType::XdbcVarbinary, None, true),
    ("DATE", XdbcDataType::XdbcDate, Some(10), true),
    ("DECIMAL", XdbcDataType::XdbcDecimal, Some(38), false),
    ("DOUBLE PRECISION", XdbcDataType::XdbcDouble, Some(15), false),
    ("INTEGER", XdbcDataType::XdbcInteger, Some(10), false),
    ("REAL", XdbcDataType::XdbcReal, Some(6), false),
    ("SMALLINT", XdbcDataType::XdbcSmallint, Some(5), false),
    ("TEXT", XdbcDataType::XdbcVarchar, None, true),
    ("TIME", XdbcDataType::XdbcTime, Some(15), true),
    ("TIMESTAMP", XdbcDataType::XdbcTimestamp, Some(29), true),
    ("TIMESTAMP WITH TIME ZONE", XdbcDataType::XdbcTimestamp, Some(35), true),
];

/// Returns all of them.
pub(super) fn all() -> XdbcTypeInfoData {
    let mut all = XdbcTypeInfoDataBuilder::new();
    for (name, data_type, column_size, is_quoted) in TYPES {
        let quote = is_quoted.then(|| "'".to_owned());
        let is_decimal = data_type == XdbcDataType::XdbcDecimal;
        let is_number = !is_quoted && data_type != XdbcDataType::XdbcBit;
        all.append(XdbcTypeInfo {
            type_name: name.to_owned(),
            data_type,
            column_size,
            literal_prefix: quote.clone(),
            literal_suffix: quote,
            create_params: is_decimal.then(|| vec!["precision".to_owned(), "scale".to_owned()]),
            nullable: Nullable::NullabilityNullable,
            case_sensitive: name == "TEXT",
            searchable: Searchable::Full,
            unsigned_attribute: is_number.then_some(false),
            fixed_prec_scale: false,
            auto_increment: Some(false),
            local_type_name: Some(name.to_owned()),
            minimum_scale: is_decimal.then_some(0),
            maximum_scale: is_decimal.then_some(38),
            sql_data_type: data_type,
            datetime_subcode: None,
            num_prec_radix: is_number.then_some(10),
            interval_precision: None,
        });
    }
    all.build().expect("these values have a place")
}
