//! Literals and lists.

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
pub enum Cell {
    Null,
    Boolean(bool),
    /// With its sign.
    Number(String),
    /// A string, `CAST('string' AS type)`, or a typed parameter.
    Text(String, DataType),
}

impl Cell {
    /// Returns its value, if that is a `bigint`.
    #[must_use]
    pub fn integer(&self) -> Option<i64> {
        match self {
            Self::Number(text) | Self::Text(text, DataType::Int64) => text.parse().ok(),
            _ => None,
        }
    }
}

pub(super) fn keywords(cursor: &mut Cursor<'_>, words: &[&str]) -> Option<()> {
    words.iter().all(|word| cursor.take(word)).then_some(())
}

pub(super) fn sign(cursor: &mut Cursor<'_>, token: &Token) -> Option<()> {
    cursor.sign(token).then_some(())
}

pub(super) fn name(cursor: &mut Cursor<'_>) -> Option<String> {
    Some(cursor.ident().ok()?.value)
}

pub(super) fn separated<T>(
    cursor: &mut Cursor<'_>,
    item: impl Fn(&mut Cursor<'_>) -> Option<T>,
) -> Option<Vec<T>> {
    let mut items = vec![item(cursor)?];
    while cursor.sign(&Token::Comma) {
        items.push(item(cursor)?);
    }
    Some(items)
}

pub(super) fn parenthesized<T>(
    cursor: &mut Cursor<'_>,
    item: impl Fn(&mut Cursor<'_>) -> Option<T>,
) -> Option<Vec<T>> {
    sign(cursor, &Token::LParen)?;
    let items = separated(cursor, item)?;
    sign(cursor, &Token::RParen).map(|()| items)
}

pub(super) fn cell(cursor: &mut Cursor<'_>, sql: &Sql) -> Option<Cell> {
    if let Some(number) = cursor.tokens.get(cursor.at).and_then(number_at) {
        cursor.at += 1;
        return Some(match sql.value(number)? {
            Literal::Null => Cell::Null,
            Literal::Boolean(truth) => Cell::Boolean(*truth),
            Literal::Integer(number) => Cell::Number(number.to_string()),
            Literal::Text(text) => Cell::Text(text.clone(), DataType::Utf8),
            Literal::Of { text, sql_type } if let Some(to) = TextFormat::named(sql_type) => {
                Cell::Text(canonical_text(text, to).ok()?, DataType::Utf8)
            }
            Literal::Of { text, sql_type } => {
                Cell::Text(text.clone(), cast_type(&mut Cursor::new(&words(sql_type).ok()?))?)
            }
            _ => return None,
        });
    }
    for (word, cell) in
        [("NULL", Cell::Null), ("TRUE", Cell::Boolean(true)), ("FALSE", Cell::Boolean(false))]
    {
        if cursor.take(word) {
            return Some(cell);
        }
    }
    if cursor.take("CAST") {
        sign(cursor, &Token::LParen)?;
        let text = string(cursor)?;
        keywords(cursor, &["AS"])?;
        let data_type = cast_type(cursor)?;
        return sign(cursor, &Token::RParen).map(|()| Cell::Text(text, data_type));
    }
    if let Some(text) = string(cursor) {
        return Some(Cell::Text(text, DataType::Utf8));
    }
    let minus = if cursor.sign(&Token::Minus) { "-" } else { "" };
    let digits = number(cursor)?;
    // Whether a negative zero keeps its sign depends on its type.
    let is_zero = digits.bytes().all(|byte| matches!(byte, b'0' | b'.'));
    (minus.is_empty() || !is_zero).then(|| Cell::Number(format!("{minus}{digits}")))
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
    let size = parenthesized(cursor, |cursor| number(cursor)?.parse::<u8>().ok())?;
    match *size.as_slice() {
        [precision @ 1..=38, scale] if scale <= precision => {
            Some(DataType::Decimal128(precision, scale.cast_signed()))
        }
        _ => None,
    }
}
