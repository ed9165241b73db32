//! The input formats of `bytea`.

use std::sync::Arc;

use arrow::array::{ArrayRef, BinaryArray, StringArray};

pub(super) fn text_to_bytes(texts: &StringArray) -> Result<ArrayRef, String> {
    let bytes = texts.iter().map(|text| text.map(parse_bytes).transpose());
    Ok(Arc::new(bytes.collect::<Result<BinaryArray, String>>()?))
}

/// Reads the hex format or the escape format. Text with a stray backslash, which PostgreSQL
/// refuses, stands for its own bytes.
///
/// # Errors
/// If `\x` at the start is not followed by pairs of hexadecimal digits.
pub fn parse_bytes(text: &str) -> Result<Vec<u8>, String> {
    let Some(digits) = text.strip_prefix("\\x") else {
        return Ok(decode_escapes(text).unwrap_or_else(|| text.as_bytes().to_vec()));
    };
    let groups: Option<Vec<_>> = digits.split_ascii_whitespace().map(decode_hex).collect();
    groups.map(|it| it.concat()).ok_or_else(|| format!("invalid hexadecimal data {text:?}"))
}

/// Reads two hexadecimal digits per byte.
#[must_use]
pub fn decode_hex(digits: &str) -> Option<Vec<u8>> {
    let digit = |digit: u8| u8::try_from(char::from(digit).to_digit(16)?).ok();
    let (pairs, []) = digits.as_bytes().as_chunks::<2>() else { return None };
    pairs.iter().map(|[high, low]| Some((digit(*high)? << 4) | digit(*low)?)).collect()
}

/// Reads text in which a backslash precedes another, or three octal digits.
#[must_use]
pub fn decode_escapes(text: &str) -> Option<Vec<u8>> {
    let (mut bytes, mut input) = (Vec::with_capacity(text.len()), text.as_bytes());
    loop {
        let (byte, rest) = match input {
            [] => return Some(bytes),
            [b'\\', b'\\', rest @ ..] => (b'\\', rest),
            [b'\\', high @ b'0'..=b'3', middle @ b'0'..=b'7', low @ b'0'..=b'7', rest @ ..] => {
                (((high & 7) << 6) | ((middle & 7) << 3) | (low & 7), rest)
            }
            [b'\\', ..] => return None,
            [byte, rest @ ..] => (*byte, rest),
        };
        bytes.push(byte);
        input = rest;
    }
}
