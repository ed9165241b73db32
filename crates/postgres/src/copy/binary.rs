//! The binary format of `COPY`.
//!
//! Input that is truncated within a row is rejected. The trailer is optional, but nothing may
//! follow it.

use std::ops::Range;

use alluvium_engine::Literal;
use arrow::datatypes::Field;
use bytes::{Buf as _, BytesMut};
use pgwire::api::Type;
use pgwire::api::portal::{Format, Portal};
use pgwire::messages::data::DataRow;
use postgres_types::Kind;

use super::{ROW_BYTES_MAX, Row, RowBuffer};
use crate::failure::{Failure, state};
use crate::parameters::value;
use crate::types::column_type;

/// The signature that starts the header.
const SIGNATURE: &[u8] = b"PGCOPY\n\xff\r\n\0";
/// The header: the signature, no flags, and an empty header extension.
pub(super) const HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
/// The trailer, which follows the last row in place of a field count.
pub(super) const TRAILER: &[u8] = &END.to_be_bytes();
const END: i16 = -1;
/// The field length that stands for NULL.
const NULL: i32 = -1;
/// The number of low flag bits that a reader may ignore.
const FLAG_BITS_FREE: u32 = 16;

/// Writes a result row: the field count, then each value prefixed with its length.
pub(super) fn write_row(row: &DataRow, bytes: &mut BytesMut) {
    bytes.extend_from_slice(&row.field_count.to_be_bytes());
    bytes.extend_from_slice(&row.data);
}

/// The byte range of each field of a row, or `None` for NULL.
type FieldRanges = Vec<Option<Range<usize>>>;

/// The part of the input that the parser expects next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Expects {
    Header,
    /// The remaining bytes of the header extension, which a reader may skip.
    Extension(usize),
    Row,
    Nothing,
}

/// An incremental parser for the binary format.
#[derive(Debug)]
pub(super) struct Reader {
    columns: Vec<(String, Type)>,
    /// Input that has not been parsed into rows yet.
    bytes: BytesMut,
    expects: Expects,
    rows: RowBuffer,
    /// The number of rows parsed so far.
    count: u64,
}

impl Reader {
    /// Returns a parser for rows with these columns.
    pub(super) fn new(columns: &[&Field]) -> Result<Self, Failure> {
        let typed = |field: &&Field| {
            let data_type = column_type(field)?;
            let element = if let Kind::Array(it) = data_type.kind() { it } else { &data_type };
            match *element.kind() == Kind::Simple {
                true => Ok((field.name().clone(), data_type)),
                false => {
                    let message = format!(
                        "binary COPY does not support the type of column {:?}",
                        field.name()
                    );
                    Err(Failure::new(state::NOT_SUPPORTED, message))
                }
            }
        };
        let columns = columns.iter().map(typed).collect::<Result<_, Failure>>()?;
        let (bytes, expects, rows) = (BytesMut::new(), Expects::Header, RowBuffer::default());
        Ok(Self { columns, bytes, expects, rows, count: 0 })
    }

    /// Parses the next chunk of input.
    pub(super) fn read(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        self.bytes.extend_from_slice(bytes);
        while self.step()? {}
        match self.bytes.len() <= ROW_BYTES_MAX {
            true => Ok(()),
            false => Err(self.bad("the row exceeds the limit of 16 MiB")),
        }
    }

    /// Checks that the data ends after a row. As in PostgreSQL, the trailer is optional: ADBC omits
    /// it.
    pub(super) fn end(&self) -> Result<(), Failure> {
        match matches!(self.expects, Expects::Nothing | Expects::Row) && self.bytes.is_empty() {
            true => Ok(()),
            false => Err(self.bad("unexpected end of data")),
        }
    }

    /// Takes the buffered rows if they fill a batch or the input has ended.
    pub(super) fn take(&mut self, is_end: bool) -> Option<Vec<Row>> {
        self.rows.take(is_end)
    }

    /// Parses the next part of the input. Returns whether that part had arrived in full.
    fn step(&mut self) -> Result<bool, Failure> {
        match self.expects {
            Expects::Header => self.header(),
            Expects::Extension(left) => {
                let passed = left.min(self.bytes.len());
                self.bytes.advance(passed);
                let is_over = passed == left;
                self.expects =
                    if is_over { Expects::Row } else { Expects::Extension(left - passed) };
                Ok(is_over)
            }
            Expects::Row => self.row(),
            Expects::Nothing if self.bytes.is_empty() => Ok(false),
            Expects::Nothing => Err(self.bad("unexpected data after the trailer")),
        }
    }

    fn header(&mut self) -> Result<bool, Failure> {
        if self.bytes.len() < HEADER.len() {
            return Ok(false);
        }
        let header = self.bytes.split_to(HEADER.len());
        let Some(mut numbers) = header.strip_prefix(SIGNATURE) else {
            return Err(self.bad("missing binary COPY signature"));
        };
        let (flags, extension) = (numbers.get_u32(), numbers.get_i32());
        let (0, Ok(extension)) = (flags >> FLAG_BITS_FREE, usize::try_from(extension)) else {
            return Err(self.bad("unsupported flags or invalid extension length in the header"));
        };
        self.expects = Expects::Extension(extension);
        Ok(true)
    }

    fn row(&mut self) -> Result<bool, Failure> {
        let Some(count) = self.bytes.first_chunk::<2>() else { return Ok(false) };
        let count = i16::from_be_bytes(*count);
        if count == END {
            self.bytes.advance(TRAILER.len());
            self.expects = Expects::Nothing;
            return Ok(true);
        }
        let expected = self.columns.len();
        if usize::try_from(count).ok() != Some(expected) {
            let why = format!("expected {expected} columns, found {count}");
            return Err(self.bad(&why));
        }
        let Some((places, length)) = self.places()? else { return Ok(false) };
        let row = self.bytes.split_to(length).freeze();
        // Fields are decoded like the binary parameters of a `Bind`.
        let mut portal = Portal::<()>::default();
        portal.parameter_format = Format::UnifiedBinary;
        portal.parameters =
            places.into_iter().map(|place| place.map(|place| row.slice(place))).collect();
        let text = |(place, (name, data_type)): (usize, &(String, Type))| {
            let read = value(&portal, place, data_type);
            let read = read.map_err(|failure| {
                let row = self.count + 1;
                let message = format!(
                    "invalid binary value for type {data_type} in column {name:?} of row {row}"
                );
                let is_time = failure.into_info().code == state::BAD_TIME;
                Failure::new(if is_time { state::BAD_TIME } else { state::BAD_BYTES }, message)
            });
            read.map(text_of)
        };
        let texts = self.columns.iter().enumerate().map(text).collect::<Result<Row, Failure>>()?;
        self.rows.add(texts);
        self.count += 1;
        Ok(true)
    }

    /// Returns the field ranges and the length of the first buffered row, or `None` if it is
    /// incomplete.
    fn places(&self) -> Result<Option<(FieldRanges, usize)>, Failure> {
        let (mut places, mut at) = (Vec::with_capacity(self.columns.len()), size_of::<i16>());
        for _ in &self.columns {
            let Some(length) = self.bytes.get(at..).and_then(<[u8]>::first_chunk::<4>) else {
                return Ok(None);
            };
            at += length.len();
            let length = i32::from_be_bytes(*length);
            if length == NULL {
                places.push(None);
                continue;
            }
            let Ok(length) = usize::try_from(length) else {
                return Err(self.bad("negative field length"));
            };
            places.push(Some(at..at + length));
            at += length;
            if ROW_BYTES_MAX < at {
                return Err(self.bad("the row exceeds the limit of 16 MiB"));
            }
        }
        Ok((at <= self.bytes.len()).then_some((places, at)))
    }

    fn bad(&self, why: &str) -> Failure {
        let row = self.count + 1;
        Failure::new(state::BAD_COPY, format!("invalid COPY data in row {row}: {why}"))
    }
}

/// Returns a value as text, in the form that a text `COPY` would supply.
fn text_of(value: Literal) -> Option<String> {
    match value {
        Literal::Null | Literal::NullOf { .. } => None,
        Literal::Boolean(is_true) => Some(is_true.to_string()),
        Literal::Integer(number) => Some(number.to_string()),
        Literal::Text(text) | Literal::Of { text, .. } => Some(text),
        Literal::Bytes(bytes) => {
            let digit = |half: u8| char::from_digit(half.into(), 16).expect("below 16");
            let digits = bytes.iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 15)]);
            Some(['\\', 'x'].into_iter().chain(digits).collect())
        }
        Literal::List(elements) => {
            let elements: Vec<String> = elements.into_iter().map(element_text).collect();
            Some(format!("{{{}}}", elements.join(",")))
        }
        Literal::Parameter { .. } => unreachable!("no value is decoded as a parameter"),
    }
}

/// Returns a value as an element of an array literal.
fn element_text(value: Literal) -> String {
    let is_array = matches!(value, Literal::List(_));
    match text_of(value) {
        None => "NULL".to_owned(),
        Some(text) if is_array => text,
        Some(text) => format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")),
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::{DataType, TimeUnit};

    use super::*;

    /// Two rows as psycopg sends them. The second has only NULLs.
    const SENT: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0\
        \0\x0b\
        \0\0\0\x08\0\0\0\0\0\0\0\x01\
        \0\0\0\x02\xc3\xa9\
        \0\0\0\x0c\0\x02\0\0\0\0\0\x02\0\x0c\x0d\x48\
        \0\0\0\x08\0\x02\xb0\xec\x85\x15\xf3\x46\
        \0\0\0\x04\0\0\x22\x5f\
        \0\0\0\x08\x3f\xf8\0\0\0\0\0\0\
        \0\0\0\x01\x01\
        \0\0\0\x02\0\xff\
        \0\0\0\x02\xff\xf9\
        \0\0\0\x08\0\x02\xb0\xec\x85\x15\xf3\x40\
        \0\0\0\x08\0\0\0\0\xdd\xe8\x78\xc0\
        \0\x0b\
        \xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\
        \xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\
        \xff\xff";

    fn reader() -> Reader {
        let moment =
            |zone: Option<&str>| DataType::Timestamp(TimeUnit::Microsecond, zone.map(Into::into));
        let types = [
            DataType::Int64,
            DataType::Utf8,
            DataType::Decimal128(10, 2),
            moment(None),
            DataType::Date32,
            DataType::Float64,
            DataType::Boolean,
            DataType::Binary,
            DataType::Int16,
            moment(Some("UTC")),
            DataType::Time64(TimeUnit::Microsecond),
        ];
        let fields = types.map(|data_type| Field::new("a", data_type, true));
        Reader::new(&fields.iter().collect::<Vec<_>>()).expect("types that have bytes")
    }

    #[test]
    fn what_a_driver_sends_is_read_however_it_is_cut() {
        let texts = [
            "1",
            "é",
            "12.34",
            "2024-01-02 03:04:05.000006",
            "2024-02-03",
            "1.5",
            "true",
            "\\x00ff",
            "-7",
            "2024-01-02T03:04:05+00:00",
            "01:02:03",
        ];
        let first: Row = texts.iter().map(|text| Some((*text).to_owned())).collect();
        for size in [1, 2, 3, 7, SENT.len()] {
            let mut reader = reader();
            for piece in SENT.chunks(size) {
                reader.read(piece).expect("a driver sent it");
            }
            reader.end().expect("it is whole");
            assert_eq!(reader.take(true), Some(vec![first.clone(), vec![None; 11]]), "by {size}");
        }
    }

    #[test]
    fn a_stream_that_is_cut_within_a_row_is_refused() {
        let null_row = 2 + 11 * 4;
        let row_ends = [null_row, 0].map(|after| SENT.len() - TRAILER.len() - after);
        for length in 0..SENT.len() {
            let mut reader = reader();
            reader.read(&SENT[..length]).expect("the rest may come yet");
            let is_whole = length == HEADER.len() || row_ends.contains(&length);
            let code = reader.end().err().map(|refused| refused.into_info().code);
            assert_eq!(code.as_deref(), (!is_whole).then_some(state::BAD_COPY), "{length} bytes");
        }
    }

    #[test]
    fn what_is_no_copy_is_refused_and_an_extension_passed_over() {
        let check = |parts: &[&[u8]], expect: Option<&str>| {
            let field = Field::new("a", DataType::Int32, true);
            let mut reader = Reader::new(&[&field]).expect("an integer has bytes");
            let read = reader.read(&parts.concat()).and_then(|()| reader.end());
            let code = read.err().map(|failure| failure.into_info().code);
            assert_eq!(code.as_deref(), expect, "{parts:?}");
        };
        let (row, end): (&[u8], _) = (b"\0\x01\0\0\0\x04\0\0\0\x07", TRAILER);
        check(&[HEADER, row, end], None);
        check(&[HEADER, end], None);
        check(&[SIGNATURE, b"\0\0\0\x01\0\0\0\x03abc", row, end], None);
        let bad = Some(state::BAD_COPY);
        check(&[b"1\n2\n3\n4\n5\n6\n7\n8\n9\n10\n"], bad);
        check(&[SIGNATURE, b"\0\x01\0\0\0\0\0\0", row, end], bad);
        check(&[SIGNATURE, b"\0\0\0\0\xff\xff\xff\xff", row, end], bad);
        check(&[HEADER, row, end, b"x"], bad);
        check(&[HEADER, b"\0\x02", row, end], bad);
        check(&[HEADER, b"\0\x01\xff\xff\xff\xfe", end], bad);
        check(&[HEADER, b"\0\x01\x7f\xff\xff\xff", end], bad);
        check(&[HEADER, b"\0\x01\0\0\0\x03\0\0\x07", end], Some(state::BAD_BYTES));
    }

    #[test]
    fn a_time_that_no_day_has_is_refused_and_does_not_become_another() {
        let check = |since_midnight: i64, expect: Result<&str, &str>| {
            let field = Field::new("a", DataType::Time64(TimeUnit::Microsecond), true);
            let mut reader = Reader::new(&[&field]).expect("a time has bytes");
            let (row, value): (&[u8], _) = (b"\0\x01\0\0\0\x08", since_midnight.to_be_bytes());
            let row = [HEADER, row, &value[..]].concat();
            let read = reader.read(&row).map(|()| reader.take(true));
            let read = read.map_err(|failure| failure.into_info().code);
            let expect = expect.map(|text| Some(vec![vec![Some(text.to_owned())]]));
            assert_eq!(read, expect.map_err(str::to_owned), "{since_midnight}");
        };
        check(0, Ok("00:00:00"));
        check(86_399_999_999, Ok("23:59:59.999999"));
        for beyond in [86_400_000_000, 90_000_000_000, -1, i64::MIN, i64::MAX] {
            check(beyond, Err(state::BAD_TIME));
        }
    }

    #[test]
    fn a_struct_is_refused_before_anything_is_sent() {
        let items = Field::new("item", DataType::Int32, true);
        let field = Field::new("a", DataType::Struct(vec![items].into()), true);
        let refused = Reader::new(&[&field]).expect_err("text has no structs either");
        assert_eq!(refused.into_info().code, state::NOT_SUPPORTED);
    }
}
