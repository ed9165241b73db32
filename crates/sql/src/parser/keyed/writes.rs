//! `INSERT .. VALUES` with only literals, and `UPDATE` of one key in its simplest form.

use sqlparser::tokenizer::Token;

use alluvium_types::Schema;

use super::cells::{Cell, cell, keywords, name, parenthesized, separated, sign};
use super::filter::{self, KeyFilter, Name, qualified, table};
use crate::parser::cursor::Cursor;
use crate::parser::sql::Sql;
use crate::syntax::{is_main, normalized};

/// An `INSERT` of literal rows.
#[derive(Debug, Clone)]
pub struct InsertOfLiterals {
    pub table: String,
    /// Empty if the statement names none.
    pub columns: Vec<String>,
    /// `None` is the keyword `DEFAULT`.
    pub rows: Vec<Vec<Option<Cell>>>,
    pub conflict: Option<Conflict>,
}

/// `ON CONFLICT (target) DO UPDATE SET assigned = EXCLUDED.assigned, ..`.
#[derive(Debug, Clone)]
pub struct Conflict {
    pub target: Option<Vec<String>>,
    pub assigned: Vec<String>,
}

/// An `UPDATE` that assigns literals, or adds whole numbers to columns.
#[derive(Debug, Clone)]
pub struct UpdateOfKey {
    pub assignments: Vec<(String, Assigned)>,
    pub filter: KeyFilter,
    /// The number of tokens from `WHERE` on.
    filter_tokens: usize,
}

/// The new value of a column.
#[derive(Debug, Clone)]
pub enum Assigned {
    Literal(Cell),
    Sum(Name, i64),
}

impl InsertOfLiterals {
    #[must_use]
    pub fn read(sql: &Sql) -> Option<Self> {
        let cursor = &mut Cursor::new(sql.words());
        keywords(cursor, &["INSERT", "INTO"])?;
        let table = match cursor.name().ok()?.as_slice() {
            [.., table] if normalized(table) != table.value => return None,
            [table] => table.value.clone(),
            [schema, table] if is_main(&schema.value) => table.value.clone(),
            _ => return None,
        };
        let has_columns = cursor.next() == Some(&Token::LParen);
        let columns = if has_columns { parenthesized(cursor, name)? } else { Vec::new() };
        keywords(cursor, &["VALUES"])?;
        let value = |cursor: &mut Cursor<'_>| match cursor.take("DEFAULT") {
            true => Some(None),
            false => cell(cursor, sql).map(Some),
        };
        let rows = separated(cursor, |cursor| parenthesized(cursor, value))?;
        let conflict = if cursor.take("ON") { Some(conflict(cursor)?) } else { None };
        cursor.end().ok()?;
        Some(Self { table, columns, rows, conflict })
    }
}

fn conflict(cursor: &mut Cursor<'_>) -> Option<Conflict> {
    keywords(cursor, &["CONFLICT"])?;
    let has_target = cursor.next() == Some(&Token::LParen);
    let target = if has_target { Some(parenthesized(cursor, name)?) } else { None };
    keywords(cursor, &["DO", "UPDATE", "SET"])?;
    let assigned = separated(cursor, |cursor| {
        let column = name(cursor)?;
        sign(cursor, &Token::Eq)?;
        keywords(cursor, &["EXCLUDED"])?;
        sign(cursor, &Token::Period)?;
        name(cursor).filter(|source| *source == column)
    })?;
    Some(Conflict { target, assigned })
}

impl UpdateOfKey {
    #[must_use]
    pub fn read(sql: &Sql) -> Option<Self> {
        let cursor = &mut Cursor::new(sql.words());
        keywords(cursor, &["UPDATE"])?;
        let table = table(cursor).filter(|it| it.qualifier.as_deref().is_none_or(is_main))?;
        keywords(cursor, &["SET"])?;
        let assignments = separated(cursor, |cursor| {
            let column = filter::name(cursor)?;
            sign(cursor, &Token::Eq)?;
            Some((column, value(cursor, sql)?))
        })?;
        let filter_tokens = cursor.tokens.len() - cursor.at;
        Some(Self { assignments, filter_tokens, filter: KeyFilter::read(table, cursor, sql)? })
    }

    /// Returns the table's name as it is written.
    #[must_use]
    pub fn table(&self) -> &str {
        &self.filter.table.name
    }

    /// Returns the encoded key that it updates in a table with this schema.
    #[must_use]
    pub fn key(&self, schema: &Schema) -> Option<Vec<u8>> {
        let key = self.filter.key(schema)?;
        // Each condition follows `WHERE` or `AND`, and there must be nothing else.
        let tokens: usize = key.conditions.0.iter().map(|it| 1 + it.len()).sum();
        (tokens == self.filter_tokens).then_some(key.encoded)
    }
}

fn value(cursor: &mut Cursor<'_>, sql: &Sql) -> Option<Assigned> {
    let start = cursor.at;
    if let Some(cell) = cell(cursor, sql) {
        return Some(Assigned::Literal(cell));
    }
    cursor.at = start;
    let column = qualified(cursor)?;
    let is_minus = cursor.sign(&Token::Minus);
    if !is_minus {
        sign(cursor, &Token::Plus)?;
    }
    let addend = cell(cursor, sql)?.integer()?;
    Some(Assigned::Sum(column, if is_minus { addend.checked_neg()? } else { addend }))
}
