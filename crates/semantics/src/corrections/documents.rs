//! What `jsonb` values are compared, sorted, joined and grouped by.
//!
//! Their text is canonical except for the zeros that end a fraction. Its order is PostgreSQL's only
//! in that dialect.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, BinaryArray};
use arrow::datatypes::DataType;
use arrow::error::ArrowError;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::Expr;

use alluvium_rows::cast::cast;
use alluvium_rows::formatted::{Json, parsed};

use super::function::Function;

/// How deep a document is compared by value. No stored one nests deeper.
const DEPTH_MAX: usize = 128;

pub(super) fn document_key(document: Expr, is_by_value: bool) -> Expr {
    Key { is_by_value }.call(vec![document])
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Key {
    /// Whether keys are ordered by type and value, or else as text.
    is_by_value: bool,
}

impl Function for Key {
    const NAME: &'static str = "jsonb_key";

    fn result_type(&self, _first: &DataType) -> DataType {
        DataType::Binary
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let key = |text: &str| {
            let mut key = Vec::with_capacity(text.len());
            match text {
                _ if !self.is_by_value => write_trimmed(text, &mut key),
                // In PostgreSQL it precedes all other documents.
                "[]" => {}
                _ => write_ordered(text, 0, &mut key).map_err(ArrowError::ParseError)?,
            }
            Ok::<_, ArrowError>(key)
        };
        let texts = cast(&args[0], &DataType::Utf8)?;
        let keys = texts.as_string::<i32>().iter().map(|it| it.map(key).transpose());
        Ok(Arc::new(keys.collect::<Result<BinaryArray, _>>()?))
    }
}

/// Writes a document without the zeros that end its fractions.
fn write_trimmed(text: &str, out: &mut Vec<u8>) {
    let (mut bytes, mut is_quoted) = (text.bytes().peekable(), false);
    while let Some(byte) = bytes.next() {
        out.push(byte);
        match byte {
            b'"' => is_quoted = !is_quoted,
            b'\\' => out.extend(bytes.next()),
            b'.' if !is_quoted => {
                out.extend(std::iter::from_fn(|| bytes.next_if(u8::is_ascii_digit)));
                while out.pop_if(|it| *it == b'0').is_some() {}
                out.pop_if(|it| *it == b'.');
            }
            _ => {}
        }
    }
}

/// Writes bytes that sort as null, strings, numbers, booleans, arrays and objects. Of two arrays or
/// objects, the shorter comes first.
fn write_ordered(text: &str, depth: usize, out: &mut Vec<u8>) -> Result<(), String> {
    if DEPTH_MAX < depth {
        return Err(format!("a jsonb value nests deeper than {DEPTH_MAX} levels"));
    }
    let (rank, mut members) = match Json::of(parsed(text)?)? {
        Json::Array(items) => (6, Vec::from_iter(items.into_iter().map(|it| (String::new(), it)))),
        Json::Object(members) => (7, Vec::from_iter(members)),
        scalar => {
            match scalar {
                Json::Text(text) => out.extend([&[1], text.as_bytes(), &[0]].concat()),
                Json::Scalar("null") => out.push(0),
                Json::Scalar("false") => out.push(4),
                Json::Scalar("true") => out.push(5),
                _ => write_number(text, out),
            }
            return Ok(());
        }
    };
    out.push(rank);
    out.extend(members.len().to_be_bytes());
    members.sort_by_key(|(key, _)| key.len());
    members.into_iter().try_for_each(|(key, value)| {
        out.extend(key.bytes().chain([0]));
        write_ordered(value.get(), depth + 1, out)
    })
}

fn write_number(text: &str, out: &mut Vec<u8>) {
    let size = text.trim_start_matches('-');
    let (whole, fraction) = size.split_once('.').unwrap_or((size, ""));
    let digits = whole.bytes().chain(fraction.trim_end_matches('0').bytes()).chain([0]);
    let (rank, flip) = if size == text { (3, 0) } else { (2, u8::MAX) };
    out.push(rank);
    out.extend(whole.len().to_be_bytes().into_iter().chain(digits).map(|it| it ^ flip));
}
