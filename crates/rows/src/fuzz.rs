//! Entry points of the fuzz targets, and of a seeded test. They panic when an invariant is broken, so
//! production code never calls them.
//!
//! Each returns whether it accepted the bytes. Accepted rows are unchanged by writing and reading them.

use alluvium_types as types;
use alluvium_types::DataType as T;
use arrow::array::RecordBatch;
use bytes::Bytes;

use crate::{
    KeyEncoder, StreamLimits, conform, decode_body, decode_stream, encode_body, from_arrow,
    to_arrow,
};

/// What a stream may ask for here: a search is to end at a lie, and not for want of memory.
const LIMITS: StreamLimits = StreamLimits { memory_bytes: 1 << 20, rows: 1 << 16, batches: 64 };

/// Reads bytes as an Arrow stream or file that a client sends, and its rows as those of a dataset that it would make.
///
/// # Panics
/// When reading does, or rows are others once they were written and read again.
#[must_use]
pub fn stream(bytes: &[u8]) -> bool {
    let read = decode_stream(&Bytes::copy_from_slice(bytes), LIMITS);
    let Ok((arrow, batches)) = read else { return false };
    if let Ok(schema) = from_arrow(&arrow, &[]) {
        let conformed = batches.iter().filter_map(|batch| conform(batch, &schema).ok());
        conformed.for_each(|rows| check_written(&rows));
    }
    true
}

/// Reads bytes as the rows of an entry, for a dataset with columns of many types.
///
/// # Panics
/// When reading or encoding the keys does, or rows are others once they were written and read again.
#[must_use]
pub fn body(bytes: &[u8]) -> bool {
    let schema = schema();
    let read = decode_body(&Bytes::copy_from_slice(bytes), &to_arrow(&schema));
    let Ok(rows) = read else { return false };
    let keys = KeyEncoder::new(&schema).expect("it has a key").key_block(&rows);
    let keys = keys.expect("a number is short, and never NULL");
    assert!(keys.len() as usize <= rows.num_rows(), "more keys than rows");
    check_written(&rows);
    true
}

fn check_written(rows: &RecordBatch) {
    let Ok(body) = encode_body(rows) else { return };
    let again = decode_body(&body, &rows.schema()).expect("what was written is read");
    assert_eq!(&again, rows, "rows changed on their way through an entry");
}

fn schema() -> types::Schema {
    let field = |name: &str, data_type: T| types::Field {
        id: types::FieldId(0),
        name: name.to_owned(),
        data_type,
        nullable: name != "id",
    };
    let zone = Some("Europe/Vienna".to_owned());
    let fields = vec![
        field("id", T::Int64),
        field("text", T::Utf8),
        field("bytes", T::Binary),
        field("flag", T::Boolean),
        field("list", T::List(Box::new(field("item", T::Int32)))),
        field("day", T::Date32),
        field("dec", T::Decimal128(12, 2)),
        field("ts", T::Timestamp(types::TimeUnit::Nanosecond, zone)),
        field("pair", T::Struct(vec![field("x", T::Int32), field("y", T::Utf8)])),
    ];
    types::Schema { fields, key_columns: vec!["id".to_owned()] }
}

#[cfg(test)]
mod tests;
