//! The constants that a template omits.

use arrow::datatypes::{DataType, TimeUnit};
use sqlparser::tokenizer::Token;

use alluvium_rows::formatted::canonical_text;
use alluvium_types::TextFormat;

use crate::parser::cursor::Cursor;
use crate::parser::parameters::{Literal, number_at};
use crate::parser::sql::Sql;
use crate::parser::tokens::words;

/// A longer number could exceed the digits that the planner keeps exactly.
const NUMBER_CHARS_MAX: usize = 38;

/// A literal, or the value of a parameter.
#[derive(Debug, Clone, PartialEq)]
pub enum Constant {
    Null,
    /// The keyword in a `VALUES` list.
    Default,
    Boolean(bool),
    /// With its sign.
    Number(String),
    /// A string, `CAST('string' AS type)`, or a typed parameter.
    Text(String, DataType),
}

impl Constant {
    /// Returns its value, if that is a `bigint`.
    #[must_use]
    pub fn integer(&self) -> Option<i64> {
        match self {
            Self::Number(text) | Self::Text(text, DataType::Int64) => text.parse().ok(),
            _ => None,
        }
    }
}

fn keywords(cursor: &mut Cursor<'_>, words: &[&str]) -> Option<()> {
    words.iter().all(|word| cursor.take(word)).then_some(())
}

fn sign(cursor: &mut Cursor<'_>, token: &Token) -> Option<()> {
    cursor.sign(token).then_some(())
}

/// Reads a constant, unless the binder might give it another value. The cursor then means nothing.
pub(super) fn constant(cursor: &mut Cursor<'_>, sql: &Sql) -> Option<Constant> {
    if let Some(number) = cursor.tokens.get(cursor.at).and_then(number_at) {
        cursor.at += 1;
        return Some(match sql.value(number)? {
            Literal::Null => Constant::Null,
            Literal::Boolean(truth) => Constant::Boolean(*truth),
            Literal::Integer(number) => Constant::Number(number.to_string()),
            Literal::Text(text) => Constant::Text(text.clone(), DataType::Utf8),
            Literal::Of { text, sql_type } if let Some(to) = TextFormat::named(sql_type) => {
                Constant::Text(canonical_text(text, to).ok()?, DataType::Utf8)
            }
            Literal::Of { text, sql_type } => {
                Constant::Text(text.clone(), cast_type(&mut Cursor::new(&words(sql_type).ok()?))?)
            }
            _ => return None,
        });
    }
    for (word, constant) in [
        ("NULL", Constant::Null),
        ("TRUE", Constant::Boolean(true)),
        ("FALSE", Constant::Boolean(false)),
    ] {
        if cursor.take(word) {
            return Some(constant);
        }
    }
    if cursor.take("CAST") {
        sign(cursor, &Token::LParen)?;
        let text = string(cursor)?;
        keywords(cursor, &["AS"])?;
        let data_type = cast_type(cursor)?;
        return sign(cursor, &Token::RParen).map(|()| Constant::Text(text, data_type));
    }
    if let Some(text) = string(cursor) {
        return Some(Constant::Text(text, DataType::Utf8));
    }
    let minus = if cursor.sign(&Token::Minus) { "-" } else { "" };
    let digits = number(cursor)?;
    // Whether a negative zero keeps its sign depends on its type.
    let is_zero = digits.bytes().all(|byte| matches!(byte, b'0' | b'.'));
    (minus.is_empty() || !is_zero).then(|| Constant::Number(format!("{minus}{digits}")))
}

fn string(cursor: &mut Cursor<'_>) -> Option<String> {
    let Token::SingleQuotedString(text) = cursor.next()? else { return None };
    let text = text.clone();
    cursor.at += 1;
    Some(text)
}

/// Reads digits with an optional point.
fn number(cursor: &mut Cursor<'_>) -> Option<String> {
    let Token::Number(digits, false) = cursor.next()? else { return None };
    let is_plain = digits.len() <= NUMBER_CHARS_MAX
        && digits.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    let digits = is_plain.then(|| digits.clone())?;
    cursor.at += 1;
    Some(digits)
}

/// Reads the most common types of parameters.
fn cast_type(cursor: &mut Cursor<'_>) -> Option<DataType> {
    for (word, data_type) in [
        ("BIGINT", DataType::Int64),
        ("DOUBLE", DataType::Float64),
        ("REAL", DataType::Float32),
        ("DATE", DataType::Date32),
    ] {
        if cursor.take(word) {
            return Some(data_type);
        }
    }
    if cursor.take("TIMESTAMP") {
        let zone = match cursor.take("WITH") {
            true => Some(keywords(cursor, &["TIME", "ZONE"]).map(|()| "UTC".into())?),
            false => None,
        };
        return Some(DataType::Timestamp(TimeUnit::Nanosecond, zone));
    }
    keywords(cursor, &["DECIMAL"])?;
    sign(cursor, &Token::LParen)?;
    let precision = number(cursor)?.parse::<u8>().ok()?;
    sign(cursor, &Token::Comma)?;
    let scale = number(cursor)?.parse::<u8>().ok()?;
    sign(cursor, &Token::RParen)?;
    match precision {
        1..=38 if scale <= precision => Some(DataType::Decimal128(precision, scale.cast_signed())),
        _ => None,
    }
}
