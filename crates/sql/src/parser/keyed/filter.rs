//! The table of a statement and the equalities of its `WHERE` clause.

use std::ops::Range;

use arrow::datatypes::DataType as ArrowType;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use alluvium_rows::formatted::canonical_text;
use alluvium_types::{DataType, KeyValue, Schema, TextFormat, encode_key};

use super::cells::{Cell, cell, keywords, sign};
use super::shape::Conditions;
use crate::parser::cursor::Cursor;
use crate::parser::sql::Sql;
use crate::syntax::{Relation, exact};

/// Without quotes, these and the words that begin with `current_` are not names.
const NOT_NAMES: [&str; 12] = [
    "all",
    "default",
    "distinct",
    "false",
    "localtime",
    "localtimestamp",
    "null",
    "only",
    "session_user",
    "system_user",
    "true",
    "user",
];

/// The longest query whose plan is kept.
const TEXT_BYTES_MAX: usize = 8 * 1024;

/// A name, and the name before its dot.
#[derive(Debug, Clone)]
pub struct Name {
    pub(super) qualifier: Option<String>,
    pub(super) name: String,
}

/// `column = literal` or `column = literal::type`.
#[derive(Debug, Clone)]
struct Equality {
    column: Name,
    value: Cell,
    cast: Option<Keyword>,
    tokens: Range<usize>,
}

/// A table, and equalities that all of a statement's rows satisfy.
#[derive(Debug, Clone)]
pub struct KeyFilter {
    pub(super) table: Name,
    alias: Option<String>,
    equalities: Vec<Equality>,
}

/// The one key that a statement reads.
pub struct NamedKey {
    pub encoded: Vec<u8>,
    /// The conditions that name it.
    pub conditions: Conditions,
}

fn keyword(token: &TokenWithSpan) -> Keyword {
    if let Token::Word(word) = &token.token { word.keyword } else { Keyword::NoKeyword }
}

/// Returns the position and the keyword of each token ahead that is outside all brackets.
fn outermost<'a>(cursor: &Cursor<'a>) -> impl Iterator<Item = (usize, Keyword)> + use<'a> {
    let mut depth = 0_isize;
    cursor.tokens.iter().enumerate().skip(cursor.at).filter_map(move |(at, token)| {
        depth += match token.token {
            Token::LParen | Token::LBracket | Token::LBrace => 1,
            Token::RParen | Token::RBracket | Token::RBrace => -1,
            _ => 0,
        };
        (depth == 0).then(|| (at, keyword(token)))
    })
}

impl Equality {
    fn read(sql: &Sql, tokens: Range<usize>) -> Option<Self> {
        let cursor = &mut Cursor { tokens: &sql.words()[..tokens.end], at: tokens.start };
        let column = qualified(cursor)?;
        sign(cursor, &Token::Eq)?;
        let value = cell(cursor, sql)?;
        let cast = match &cursor.tokens[cursor.at..] {
            [] => None,
            [colons, name] if colons.token == Token::DoubleColon => Some(keyword(name)),
            _ => return None,
        };
        Some(Self { column, value, cast, tokens })
    }

    /// Returns its value, if a column of this type is compared with exactly that.
    fn key_value(&self, column: &DataType) -> Option<KeyValue<'_>> {
        use DataType::{Formatted, Int8, Int16, Int32, Int64, Utf8};
        match (column, &self.value, self.cast) {
            (Int8 | Int16 | Int32 | Int64, value, cast) => {
                let number = value.integer()?;
                // A cast binds more tightly than a sign.
                let fits = match cast {
                    None => true,
                    Some(Keyword::BIGINT) => number != i64::MIN,
                    Some(Keyword::INTEGER | Keyword::INT) => {
                        i32::try_from(number.unsigned_abs()).is_ok()
                    }
                    Some(_) => false,
                };
                fits.then_some(KeyValue::Int(number))
            }
            (
                Utf8,
                Cell::Text(text, ArrowType::Utf8),
                None | Some(Keyword::TEXT | Keyword::VARCHAR),
            ) => Some(KeyValue::Utf8(text)),
            (
                Formatted(TextFormat::Uuid),
                Cell::Text(text, ArrowType::Utf8),
                None | Some(Keyword::UUID),
            ) => (canonical_text(text, TextFormat::Uuid).ok()? == *text)
                .then_some(KeyValue::Utf8(text)),
            _ => None,
        }
    }
}

impl KeyFilter {
    /// Reads a query of one table whose `WHERE` clause is a conjunction.
    pub fn of_query(sql: &Sql) -> Option<Self> {
        let cursor = &mut Cursor::new(sql.words());
        keywords(cursor, &["SELECT"]).filter(|()| sql.text().len() <= TEXT_BYTES_MAX)?;
        if cursor.tokens[1..]
            .iter()
            .any(|it| matches!(keyword(it), Keyword::SELECT | Keyword::TABLE | Keyword::VALUES))
        {
            return None;
        }
        cursor.at = outermost(cursor).find(|(_, word)| *word == Keyword::FROM)?.0 + 1;
        let table = table(cursor)?;
        let has_alias = cursor.take("AS") || !cursor.is(cursor.at, "WHERE");
        let alias = if has_alias { Some(name(cursor)?) } else { None };
        Some(Self { alias, ..Self::read(table, cursor, sql)? })
    }

    /// Reads the `WHERE` clause that is next.
    pub(super) fn read(table: Name, cursor: &mut Cursor<'_>, sql: &Sql) -> Option<Self> {
        use Keyword::{
            AND, BETWEEN, CASE, FETCH, FOR, GROUP, HAVING, LIMIT, OFFSET, OR, ORDER, QUALIFY, XOR,
        };
        keywords(cursor, &["WHERE"])?;
        let (mut equalities, mut start) = (Vec::new(), Some(cursor.at));
        for (at, word) in outermost(cursor).chain([(cursor.tokens.len(), AND)]) {
            match (word, start) {
                // With these, an `AND` may not be the outermost operator of the clause.
                (BETWEEN | CASE | GROUP | HAVING | OR | QUALIFY | XOR, _) => return None,
                // Only a planned query records its row locks.
                (FOR, _) => return None,
                (AND | FETCH | LIMIT | OFFSET | ORDER, Some(first)) => {
                    equalities.extend(Equality::read(sql, first..at));
                    start = (word == AND).then_some(at + 1);
                }
                _ => {}
            }
        }
        Some(Self { table, alias: None, equalities })
    }

    pub fn relation(&self) -> Relation {
        let parts = self.table.qualifier.iter().chain([&self.table.name]);
        Relation { parts: parts.map(|it| exact(it)).collect() }
    }

    /// Returns the key, if each of its columns equals an integer, a text or a UUID.
    pub fn key(&self, schema: &Schema) -> Option<NamedKey> {
        let (mut encoded, mut conditions) = (Vec::new(), Vec::new());
        for field in schema.key_fields() {
            let is_it = |it: &&Equality| {
                it.column.name == field.name && self.position(&it.column, schema).is_some()
            };
            let equality = self.equalities.iter().find(is_it)?;
            encode_key([equality.key_value(&field.data_type)?], &mut encoded);
            conditions.push(equality.tokens.clone());
        }
        (!conditions.is_empty()).then_some(NamedKey { encoded, conditions: Conditions(conditions) })
    }

    /// Returns the position of a column in a table.
    pub fn position(&self, column: &Name, schema: &Schema) -> Option<usize> {
        // `a.b` could also be the field of a struct column.
        let called = self.alias.as_ref().unwrap_or(&self.table.name);
        let is_table = |table: &String| table == called && schema.field(table).is_none();
        let position = schema.fields.iter().position(|field| field.name == column.name);
        position.filter(|_| column.qualifier.as_ref().is_none_or(is_table))
    }
}

/// Reads a name that folding does not change.
pub(super) fn name(cursor: &mut Cursor<'_>) -> Option<String> {
    let ident = cursor.ident().ok()?;
    let word = ident.value.as_str();
    let is_plain = || {
        word.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'))
            && !word.starts_with("current_")
            && !NOT_NAMES.contains(&word)
    };
    ident.quote_style.map_or_else(is_plain, |quote| quote == '"').then_some(ident.value)
}

pub(super) fn qualified(cursor: &mut Cursor<'_>) -> Option<Name> {
    let first = name(cursor)?;
    Some(match cursor.sign(&Token::Period) {
        true => Name { qualifier: Some(first), name: name(cursor)? },
        false => Name { qualifier: None, name: first },
    })
}

pub(super) fn table(cursor: &mut Cursor<'_>) -> Option<Name> {
    // `pg_catalog` is searched first.
    qualified(cursor).filter(|table| !table.name.starts_with("pg_"))
}
