//! Encoding of result rows in PostgreSQL's text and binary formats.
//!
//! All arrays here have the types of [`canonical`](crate::types::canonical).

#![expect(clippy::wildcard_enum_match_arm, reason = "only canonical types are encoded")]

use alluvium_engine::decode_hex;
use alluvium_engine::vector::is_vector;
use arrow::array::{Array, ArrayRef, AsArray as _, StructArray};
use arrow::buffer::NullBuffer;
use arrow::datatypes::DataType;
use bytes::{BufMut as _, BytesMut};
use pgwire::api::Type;
use pgwire::api::results::{FieldFormat, FieldInfo};
use postgres_types::Kind;

use crate::failure::{Failure, state};
use crate::types::{JSONB_VERSION, pg_type};
use crate::{numeric, vector};

mod scalar;

/// The length that stands for NULL.
const NULL: i32 = -1;

type Write = fn(&dyn Array, usize, &mut BytesMut) -> Result<(), Failure>;

/// A column of a batch, with what is decided once for all of its values.
pub(crate) struct Column {
    values: ArrayRef,
    nulls: Option<NullBuffer>,
    element: Type,
    format: FieldFormat,
    /// Set if the Arrow type alone decides the encoding.
    scalar: Option<Write>,
}

impl Column {
    pub(crate) fn new(values: ArrayRef, field: &FieldInfo) -> Self {
        let (element, format) = (element_of(field.datatype()).clone(), field.format());
        let is_scalar = !values.data_type().is_nested()
            && ![Type::NUMERIC, Type::UUID, Type::JSONB].contains(&element);
        let write: Write = if format == FieldFormat::Text { scalar::text } else { scalar::binary };
        Self {
            nulls: values.logical_nulls(),
            values,
            element,
            format,
            scalar: is_scalar.then_some(write),
        }
    }
}

/// Writes the values of one row, each after its length.
pub(crate) fn row(columns: &[Column], row: usize, out: &mut BytesMut) -> Result<(), Failure> {
    for Column { values, nulls, element, format, scalar } in columns {
        match scalar {
            _ if nulls.as_ref().is_some_and(|it| it.is_null(row)) => out.put_i32(NULL),
            Some(write) => prefixed(out, 0, |out| write(values.as_ref(), row, out))?,
            None => Encoder { element, format: *format }.with_length(values.as_ref(), row, out)?,
        }
    }
    Ok(())
}

/// Writes the length of what `write` writes, plus `extra`, and then that.
pub(crate) fn prefixed(
    out: &mut BytesMut,
    extra: usize,
    write: impl FnOnce(&mut BytesMut) -> Result<(), Failure>,
) -> Result<(), Failure> {
    out.extend_from_slice(&[0; 4]);
    let body = out.len();
    write(out)?;
    let length: i32 = fitting(extra + out.len() - body)?;
    out[body - 4..body].copy_from_slice(&length.to_be_bytes());
    Ok(())
}

/// Returns the element type of an array type, or any other type itself.
fn element_of(data_type: &Type) -> &Type {
    match data_type.kind() {
        Kind::Array(element) => element,
        _ if *data_type == Type::RECORD_ARRAY => &Type::RECORD,
        _ => data_type,
    }
}

fn is_null(values: &dyn Array, row: usize) -> bool {
    values.data_type().is_null() || values.is_null(row)
}

/// Converts a length to the integer type of its protocol field.
pub(crate) fn fitting<T: TryFrom<usize>>(length: usize) -> Result<T, Failure> {
    T::try_from(length).map_err(|_too_long| {
        Failure::new(state::TOO_LARGE, format!("a length of {length} exceeds the protocol's limit"))
    })
}

/// Encodes the values of one column or record field.
#[derive(Clone, Copy)]
struct Encoder<'a> {
    /// The type that the client expects; for an array, that of its elements.
    element: &'a Type,
    format: FieldFormat,
}

impl Encoder<'_> {
    /// Writes a length-prefixed value, which may be NULL.
    fn with_length(
        self,
        values: &dyn Array,
        row: usize,
        out: &mut BytesMut,
    ) -> Result<(), Failure> {
        if is_null(values, row) {
            out.put_i32(NULL);
            return Ok(());
        }
        prefixed(out, 0, |out| self.value(values, row, out))
    }

    fn value(self, values: &dyn Array, row: usize, out: &mut BytesMut) -> Result<(), Failure> {
        match (values.data_type(), self.format) {
            (data_type, format) if is_vector(data_type) => vector::write(values, row, format, out),
            (DataType::List(_), _) => self.array(&values.as_list::<i32>().value(row), out),
            (DataType::Struct(_), FieldFormat::Text) => text_record(values.as_struct(), row, out),
            (DataType::Struct(_), FieldFormat::Binary) => {
                binary_record(values.as_struct(), row, out)
            }
            (_, format) if *self.element == Type::NUMERIC => {
                let text = scalar::number(values, row)?;
                match format {
                    FieldFormat::Text => out.put_slice(text.as_bytes()),
                    FieldFormat::Binary => numeric::write(&text, out),
                }
                Ok(())
            }
            (_, FieldFormat::Text) => scalar::text(values, row, out),
            (DataType::Utf8, FieldFormat::Binary) if *self.element == Type::UUID => {
                let bytes = decode_hex(&values.as_string::<i32>().value(row).replace('-', ""));
                let invalid = || Failure::new(state::OUT_OF_RANGE, "a value is not a UUID");
                out.put_slice(&bytes.ok_or_else(invalid)?);
                Ok(())
            }
            (DataType::Utf8, FieldFormat::Binary) if *self.element == Type::JSONB => {
                out.put_u8(JSONB_VERSION);
                scalar::binary(values, row, out)
            }
            (_, FieldFormat::Binary) => scalar::binary(values, row, out),
        }
    }

    fn array(self, elements: &ArrayRef, out: &mut BytesMut) -> Result<(), Failure> {
        let (dimensions, leaves) = flatten(elements)?;
        if self.format == FieldFormat::Text {
            let dimensions = if leaves.is_empty() { &[0][..] } else { &dimensions[..] };
            return self.text_array(dimensions, &leaves, out);
        }
        let dimensions = if leaves.is_empty() { &[][..] } else { &dimensions[..] };
        out.put_i32(fitting(dimensions.len())?);
        out.put_i32((leaves.logical_null_count() > 0).into());
        out.put_u32(self.element.oid());
        for length in dimensions {
            out.put_i32(fitting(*length)?);
            // The lower bound.
            out.put_i32(1);
        }
        (0..leaves.len()).try_for_each(|index| self.with_length(&leaves, index, out))
    }

    fn text_array(
        self,
        dimensions: &[usize],
        leaves: &ArrayRef,
        out: &mut BytesMut,
    ) -> Result<(), Failure> {
        let (length, inner) = dimensions.split_first().expect("an array has a dimension");
        let stride: usize = inner.iter().product();
        let mut text = BytesMut::new();
        out.put_u8(b'{');
        for index in 0..*length {
            if index > 0 {
                out.put_u8(b',');
            }
            if !inner.is_empty() {
                self.text_array(inner, &leaves.slice(index * stride, stride), out)?;
            } else if is_null(leaves, index) {
                out.put_slice(b"NULL");
            } else {
                text.clear();
                self.value(leaves, index, &mut text)?;
                let is_plain = !text.eq_ignore_ascii_case(b"null") && is_plain(&text, b"{}");
                if is_plain { out.put_slice(&text) } else { quote(&text, out) }
            }
        }
        out.put_u8(b'}');
        Ok(())
    }
}

/// Returns the dimensions of an array and its innermost elements.
fn flatten(elements: &ArrayRef) -> Result<(Vec<usize>, ArrayRef), Failure> {
    let (mut dimensions, mut leaves) = (vec![elements.len()], ArrayRef::clone(elements));
    while let Some(lists) = leaves.as_list_opt::<i32>().filter(|it| !is_vector(it.data_type())) {
        let length = lists.offsets().lengths().next().unwrap_or(0);
        if lists.null_count() > 0 || lists.offsets().lengths().any(|other| other != length) {
            let message =
                "cannot send a nested list whose inner lists are NULL or differ in length";
            let hint = "cast the column to TEXT";
            return Err(Failure::new(state::NOT_SUPPORTED, message).with_hint(hint));
        }
        let start = usize::try_from(lists.offsets()[0]).expect("offsets are not negative");
        dimensions.push(length);
        leaves = lists.values().slice(start, length * lists.len());
    }
    Ok((dimensions, leaves))
}

fn text_record(records: &StructArray, row: usize, out: &mut BytesMut) -> Result<(), Failure> {
    let mut text = BytesMut::new();
    out.put_u8(b'(');
    for (index, values) in records.columns().iter().enumerate() {
        if index > 0 {
            out.put_u8(b',');
        }
        if !is_null(values, row) {
            let data_type = pg_type(values.data_type())?;
            let encoder = Encoder { element: element_of(&data_type), format: FieldFormat::Text };
            text.clear();
            encoder.value(values, row, &mut text)?;
            if is_plain(&text, b"()") { out.put_slice(&text) } else { quote_doubling(&text, out) }
        }
    }
    out.put_u8(b')');
    Ok(())
}

fn binary_record(records: &StructArray, row: usize, out: &mut BytesMut) -> Result<(), Failure> {
    out.put_i32(fitting(records.num_columns())?);
    for values in records.columns() {
        let data_type = pg_type(values.data_type())?;
        out.put_u32(data_type.oid());
        let encoder = Encoder { element: element_of(&data_type), format: FieldFormat::Binary };
        encoder.with_length(values, row, out)?;
    }
    Ok(())
}

/// Returns whether text needs no quotes between these brackets.
fn is_plain(text: &[u8], brackets: &[u8]) -> bool {
    let is_special = |byte: &u8| b"\",\\ \t\n\r\x0b\x0c".contains(byte) || brackets.contains(byte);
    !text.is_empty() && !text.iter().any(is_special)
}

/// Quotes an array element.
fn quote(text: &[u8], out: &mut BytesMut) {
    quote_with(text, |_| b'\\', out);
}

/// Quotes a record field.
fn quote_doubling(text: &[u8], out: &mut BytesMut) {
    quote_with(text, |byte| byte, out);
}

fn quote_with(text: &[u8], escape: fn(u8) -> u8, out: &mut BytesMut) {
    out.put_u8(b'"');
    for &byte in text {
        if matches!(byte, b'"' | b'\\') {
            out.put_u8(escape(byte));
        }
        out.put_u8(byte);
    }
    out.put_u8(b'"');
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{
        Decimal128Array, Decimal256Array, DurationMicrosecondArray, IntervalMonthDayNanoArray,
        ListArray, StringArray,
    };
    use arrow::buffer::OffsetBuffer;
    use arrow::datatypes::{Field, IntervalMonthDayNano, i256};

    use super::*;

    /// Returns the text of the first value.
    fn text(values: impl Array + 'static) -> Result<String, Failure> {
        let data_type = pg_type(values.data_type())?;
        let field = FieldInfo::new("x".to_owned(), None, None, data_type, FieldFormat::Text);
        let values: ArrayRef = Arc::new(values);
        let mut out = BytesMut::new();
        row(&[Column::new(values, &field)], 0, &mut out)?;
        Ok(String::from_utf8_lossy(&out[4..]).into_owned())
    }

    fn check(values: impl Array + 'static, expect: &str) {
        assert_eq!(text(values).expect("it is encoded"), expect);
    }

    fn lists(values: impl Array + 'static, lengths: &[usize]) -> ListArray {
        let field = Arc::new(Field::new_list_field(values.data_type().clone(), true));
        let offsets = OffsetBuffer::from_lengths(lengths.iter().copied());
        ListArray::new(field, offsets, Arc::new(values), None)
    }

    #[test]
    fn decimals_keep_all_their_digits() {
        let decimal = |unscaled: i128, scale: i8| {
            let values = Decimal128Array::from(vec![unscaled]);
            values.with_precision_and_scale(38, scale).expect("a valid type")
        };
        check(decimal(10_i128.pow(38) - 1, 0), &"9".repeat(38));
        check(decimal(-1, 38), &format!("-0.{}1", "0".repeat(37)));
        check(decimal(12, -3), "12000");
        check(decimal(0, -3), "0");
        check(lists(decimal(10_i128.pow(37), 36), &[1]), &format!("{{10.{}}}", "0".repeat(36)));
        let wide = Decimal256Array::from(vec![i256::from_i128(15)]);
        let wide = wide.with_precision_and_scale(76, 60).expect("a valid type");
        check(wide, &format!("0.{}15", "0".repeat(58)));
    }

    #[test]
    fn intervals_are_written_as_postgres_writes_them() {
        let hour = 3_600_000_000_i64;
        check(DurationMicrosecondArray::from(vec![49 * hour + 500_000]), "2 days 01:00:00.5");
        check(DurationMicrosecondArray::from(vec![-25 * hour]), "-1 days -01:00:00");
        check(DurationMicrosecondArray::from(vec![0_i64]), "00:00:00");
        let mixed = IntervalMonthDayNano::new(14, -1, hour * 1_000);
        check(IntervalMonthDayNanoArray::from(vec![mixed]), "1 year 2 mons -1 days +01:00:00");
    }

    #[test]
    fn array_elements_are_quoted_and_ragged_arrays_are_refused() {
        let words = || StringArray::from(vec![Some("a"), None, Some("null"), Some("\" ")]);
        check(lists(words(), &[4]), r#"{a,NULL,"null","\" "}"#);
        check(lists(lists(words(), &[2, 2]), &[2]), r#"{{a,NULL},{"null","\" "}}"#);
        check(lists(words(), &[0, 4]), "{}");
        let ragged = text(lists(lists(words(), &[1, 3]), &[2])).expect_err("it is ragged");
        assert_eq!(ragged.into_info().code, state::NOT_SUPPORTED);
    }
}
