//! Fuzzing entry points for the `COPY` parsers.
//!
//! They panic if the rows depend on how the input is split into messages.

use alluvium_engine::CopyFormat;
use arrow::datatypes::{DataType, Field, TimeUnit};

use super::{Reader, Row, binary, text};

/// The chunk size for input that is split.
const CHUNK_BYTES: usize = 7;

/// Parses a stream in the text format, or in CSV if the first byte is odd. The next two bits of
/// that byte select the number of columns.
pub(crate) fn lines(stream: &[u8]) -> bool {
    let Some((&how, stream)) = stream.split_first() else { return false };
    let (is_csv, columns) = (how & 1 == 1, usize::from(how >> 1 & 3) + 1);
    let (format, columns) = (CopyFormat::new(is_csv), vec![String::new(); columns]);
    let reader = || {
        Reader::Text(text::Reader::new(format.clone(), &columns).expect("no option names a column"))
    };
    let Some(rows) = rows_of(reader, stream) else { return false };
    let cells = |row: &Row| {
        let cells = row.iter().map(|cell| cell.as_ref().map(String::as_bytes));
        text::write_row(cells, &format, &[])
    };
    let written: Vec<u8> = rows.iter().flat_map(cells).collect();
    assert_eq!(rows_of(reader, &written).as_ref(), Some(&rows), "written again they are others");
    true
}

/// Parses a stream in the binary format, with one column of each supported kind of type.
pub(crate) fn values(stream: &[u8]) -> bool {
    let types = [
        DataType::Int64,
        DataType::Utf8,
        DataType::Decimal128(10, 2),
        DataType::Timestamp(TimeUnit::Microsecond, None),
        DataType::Date32,
        DataType::Float64,
        DataType::Boolean,
        DataType::Binary,
        DataType::Int16,
        DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
        DataType::Time64(TimeUnit::Microsecond),
    ];
    let fields = types.map(|data_type| Field::new("a", data_type, true));
    let fields: Vec<&Field> = fields.iter().collect();
    let reader = || Reader::Binary(binary::Reader::new(&fields).expect("types that have bytes"));
    rows_of(reader, stream).is_some()
}

/// Returns the rows of a stream, and asserts that they are the same when it is split into chunks.
fn rows_of(reader: impl Fn() -> Reader, stream: &[u8]) -> Option<Vec<Row>> {
    let by_pieces = |bytes: usize| {
        let mut reader = reader();
        let read = stream.chunks(bytes).try_for_each(|piece| reader.read(piece));
        read.and_then(|()| reader.end()).ok()?;
        reader.take(true)
    };
    let rows = by_pieces(stream.len().max(1));
    assert_eq!(by_pieces(CHUNK_BYTES), rows, "pieces have other rows than the whole");
    rows
}
