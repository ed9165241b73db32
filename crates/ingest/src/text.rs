//! Scalar values parsed from text, and the ways in which that fails.

use alluvium_rows::cast::decode_hex;
use alluvium_rows::vector;
use alluvium_types::Field;

use crate::{Error, Location};

/// Characters of a value that an error shows.
const EXCERPT_CHARS: usize = 40;

/// Why a value cannot be loaded into a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// It is not a value of the type.
    Invalid,
    /// The type would round or truncate it.
    Inexact,
    /// It has a UTC offset, and the type has no time zone.
    Offset,
    /// It is NULL, and the column is not nullable.
    Null,
    /// It has a key that its struct lacks.
    NestedKey,
    /// It is not a vector of the column's length.
    Vector(vector::Fault),
    /// It is a vector that NumPy abbreviated, or printed with the types of its elements.
    NumpyText,
    /// Its comma could be a decimal mark, or group thousands.
    AmbiguousNumber,
    /// Its day and month could be in either order.
    AmbiguousDate,
}

impl Fault {
    /// Returns the error for the value `text` of a column.
    pub(crate) fn at(self, at: Location, field: &Field, text: &str) -> Error {
        let (column, text, expected) = (field.name.clone(), excerpt(text), field.data_type.clone());
        match self {
            Self::Invalid => Error::Value { at, column, text, expected },
            Self::Inexact => Error::Inexact { at, column, text, expected },
            Self::Offset => Error::Offset { at, column, text, expected },
            Self::NestedKey => Error::NestedKey { at, column, text, expected },
            Self::Null => Error::Null { at, column },
            Self::Vector(fault) => Error::Vector { at, column, fault },
            Self::AmbiguousNumber => Error::AmbiguousNumber { at, column, text },
            Self::AmbiguousDate => Error::AmbiguousDate { at, column, text },
            Self::NumpyText => Error::NumpyText { at, column },
        }
    }
}

/// Returns the start of a text, for an error.
pub(crate) fn excerpt(text: &str) -> String {
    match text.char_indices().nth(EXCERPT_CHARS) {
        Some((end, _)) => format!("{}...", text.get(..end).unwrap_or_default()),
        None => text.to_owned(),
    }
}

/// Parses the spellings that PostgreSQL accepts.
pub(crate) fn parse_boolean(text: &str) -> Result<bool, Fault> {
    let text = text.trim();
    let is_any = |words: &[&str]| words.iter().any(|word| word.eq_ignore_ascii_case(text));
    if is_any(&["true", "t", "1", "yes", "y", "on", "tr", "tru", "ye"]) {
        return Ok(true);
    }
    match is_any(&["false", "f", "0", "no", "n", "off", "fa", "fal", "fals", "of"]) {
        true => Ok(false),
        false => Err(Fault::Invalid),
    }
}

/// Parses hexadecimal digits, with or without PostgreSQL's prefix `\x`.
pub(crate) fn parse_binary(text: &str) -> Result<Vec<u8>, Fault> {
    decode_hex(text.strip_prefix("\\x").unwrap_or(text)).ok_or(Fault::Invalid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn museum_m42_an_excerpt_never_cuts_a_character() {
        for filler in ["a", "é", "航", "😀", "e\u{301}"] {
            let text = filler.repeat(100);
            let short = excerpt(&text);
            assert!(short.ends_with("...") && short.chars().count() == 43, "{short}");
        }
        assert_eq!(excerpt("short"), "short");
    }
}
