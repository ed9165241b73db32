//! pgvector's `vector` type on the wire.
//!
//! The binary format is the number of dimensions and a zero, in 16 bits each, followed by the
//! elements.

use std::sync::LazyLock;

use alluvium_engine::vector::{ARRAY_OID, OID, Vectors, format};
use arrow::array::Array;
use bytes::{Buf as _, BufMut as _, BytesMut};
use pgwire::api::Type;
use pgwire::api::results::FieldFormat;
use postgres_types::Kind;

use crate::failure::{Failure, state};

pub(crate) static VECTOR: LazyLock<Type> =
    LazyLock::new(|| Type::new("vector".to_owned(), OID, Kind::Simple, "public".to_owned()));

pub(crate) static VECTOR_ARRAY: LazyLock<Type> = LazyLock::new(|| {
    Type::new("_vector".to_owned(), ARRAY_OID, Kind::Array(VECTOR.clone()), "public".to_owned())
});

/// Writes the vector at `row`, which must not be NULL.
pub(crate) fn write(
    values: &dyn Array,
    row: usize,
    field_format: FieldFormat,
    out: &mut BytesMut,
) -> Result<(), Failure> {
    let vector = Vectors::new(values).and_then(|vectors| vectors.get(row));
    let invalid = |error| Failure::new(state::BAD_VALUE, format!("cannot send a vector: {error}"));
    let vector = vector.map_err(invalid)?.unwrap_or_default();
    match field_format {
        FieldFormat::Text => out.put_slice(format(vector).as_bytes()),
        FieldFormat::Binary => {
            out.put_u16(crate::encode::fitting(vector.len())?);
            out.put_u16(0);
            vector.iter().for_each(|element| out.put_f32(*element));
        }
    }
    Ok(())
}

/// Returns the text of a vector in the binary format, or `None` if it is malformed.
///
/// The cast of the text checks the dimensions and that the elements are finite.
pub(crate) fn text_of(mut bytes: &[u8]) -> Option<String> {
    let (dimensions, 0) = (bytes.try_get_u16().ok()?, bytes.try_get_u16().ok()?) else {
        return None;
    };
    let (elements, []) = bytes.as_chunks::<4>() else { return None };
    let elements: Vec<f32> = elements.iter().copied().map(f32::from_be_bytes).collect();
    (elements.len() == usize::from(dimensions)).then(|| format(&elements))
}

#[cfg(test)]
mod tests {
    use arrow::array::FixedSizeListArray;
    use arrow::datatypes::Float32Type;

    use super::*;

    /// `[1.5,-2]`.
    const BINARY: &[u8] = b"\0\x02\0\0\x3f\xc0\0\0\xc0\0\0\0";

    #[test]
    fn a_vector_is_written_in_either_format() {
        let rows = [None, Some([Some(1.5), Some(-2.0)])];
        let vectors = FixedSizeListArray::from_iter_primitive::<Float32Type, _, _>(rows, 2);
        for (format, expected) in [(FieldFormat::Binary, BINARY), (FieldFormat::Text, b"[1.5,-2]")]
        {
            let mut out = BytesMut::new();
            write(&vectors, 1, format, &mut out).expect("it is a vector");
            assert_eq!(out, expected);
        }
    }

    /// The text can become part of a column's name.
    #[test]
    fn a_binary_vector_has_the_text_that_results_have() {
        let bytes = [[0, 2, 0, 0], 1e6_f32.to_be_bytes(), 1e-5_f32.to_be_bytes()];
        assert_eq!(text_of(bytes.as_flattened()).as_deref(), Some("[1e+06,1e-05]"));
    }

    #[test]
    fn a_binary_vector_must_have_the_length_that_it_states() {
        assert_eq!(text_of(BINARY).as_deref(), Some("[1.5,-2]"));
        for length in 0..BINARY.len() {
            assert_eq!(text_of(&BINARY[..length]), None, "{length} bytes");
        }
        assert_eq!(text_of(&[BINARY, b"\0\0\0\0"].concat()), None);
        assert_eq!(text_of(b"\0\x01\0\x01\0\0\0\0"), None, "the reserved field is not zero");
    }
}
