//! `SELECT` and `UPDATE` of one key in their simplest forms, which need no query plan.
//!
//! They report no errors. Whatever is not recognized, or might be read differently, is `None` and
//! left to the planner.

use crate::mode::SqlMode;
use crate::parse::statement::Statement;
use std::sync::Arc;

use datafusion::arrow::array::{Array as _, ArrayRef, AsArray as _, Int64Array, RecordBatch};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType as ArrowType, Int64Type};
use datafusion::sql::sqlparser::tokenizer::Token;

use alluvium_types::{DataType, KeyValue, Schema, encode_key};

use super::tokens::{Cell, cell, integer, keywords, separated, sign, values};
use crate::parse::cursor::Cursor;
use crate::parse::is_main;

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

/// A table, and a condition that each of some columns equals a literal.
#[derive(Debug, Clone)]
pub(crate) struct KeyFilter {
    pub(crate) table: String,
    equal: Vec<(Column, Cell)>,
}

/// A column's name, and the name before its dot.
#[derive(Debug, Clone)]
struct Column {
    table: Option<String>,
    name: String,
}

/// `SELECT columns FROM table WHERE key = literal`.
#[derive(Debug, Clone)]
pub(crate) struct KeySelect {
    /// `None` for `*`.
    columns: Option<Vec<Column>>,
    pub(crate) filter: KeyFilter,
}

/// An `UPDATE` of one key that assigns literals, or adds whole numbers to integer columns.
#[derive(Debug, Clone)]
pub struct KeyUpdate {
    assignments: Vec<(String, Value)>,
    pub(crate) filter: KeyFilter,
}

#[derive(Debug, Clone)]
enum Value {
    Literal(Cell),
    Sum(Column, i64),
}

impl KeyFilter {
    fn read(table: String, cursor: &mut Cursor<'_>, sql: &Statement) -> Option<Self> {
        keywords(cursor, &["WHERE"])?;
        let mut equal = Vec::new();
        while equal.is_empty() || cursor.take("AND") {
            let column = column(cursor)?;
            sign(cursor, &Token::Eq)?;
            equal.push((column, cell(cursor, sql)?));
        }
        cursor.end().ok()?;
        Some(Self { table, equal })
    }

    /// Returns the encoded key, if the condition names exactly the key's columns, and each of them
    /// is a signed integer or text.
    pub(crate) fn key(&self, schema: &Schema) -> Option<Vec<u8>> {
        let (fields, mut key) = (schema.key_fields(), Vec::new());
        if fields.len() != self.equal.len() {
            return None;
        }
        for field in fields {
            let is_it = |column: &Column| {
                self.position(column, schema).is_some() && column.name == field.name
            };
            let (_, cell) = self.equal.iter().find(|(column, _)| is_it(column))?;
            let value = match (&field.data_type, cell) {
                (DataType::Int8 | DataType::Int16 | DataType::Int32 | DataType::Int64, _) => {
                    KeyValue::Int(integer(cell)?)
                }
                (DataType::Utf8, Cell::Text(text, ArrowType::Utf8)) => KeyValue::Utf8(text),
                _ => return None,
            };
            encode_key([value], &mut key);
        }
        Some(key)
    }

    fn position(&self, column: &Column, schema: &Schema) -> Option<usize> {
        // `a.b` could also be the field of a struct column.
        let is_table = |table: &String| *table == self.table && schema.field(table).is_none();
        let position = schema.fields.iter().position(|field| field.name == column.name);
        position.filter(|_| column.table.as_ref().is_none_or(is_table))
    }
}

impl KeySelect {
    pub(crate) fn read(sql: &Statement) -> Option<Self> {
        let cursor = &mut Cursor::new(sql.words());
        keywords(cursor, &["SELECT"])?;
        let columns =
            if cursor.sign(&Token::Mul) { None } else { Some(separated(cursor, column)?) };
        keywords(cursor, &["FROM"])?;
        Some(Self { columns, filter: KeyFilter::read(table(cursor)?, cursor, sql)? })
    }

    /// Returns the positions of the selected columns, unless one is unknown or repeated.
    pub(crate) fn columns(&self, schema: &Schema) -> Option<Vec<usize>> {
        let Some(columns) = &self.columns else { return Some((0..schema.fields.len()).collect()) };
        let positions: Option<Vec<usize>> =
            columns.iter().map(|it| self.filter.position(it, schema)).collect();
        positions.filter(|all| (1..all.len()).all(|at| !all[..at].contains(&all[at])))
    }
}

impl KeyUpdate {
    /// Recognizes the statement by its tokens.
    #[must_use]
    pub fn read(sql: &Statement) -> Option<Self> {
        let cursor = &mut Cursor::new(sql.words());
        keywords(cursor, &["UPDATE"])?;
        let table = table(cursor)?;
        keywords(cursor, &["SET"])?;
        let assignments = separated(cursor, |cursor| {
            let column = name(cursor)?;
            sign(cursor, &Token::Eq)?;
            Some((column, value(cursor, sql)?))
        })?;
        Some(Self { assignments, filter: KeyFilter::read(table, cursor, sql)? })
    }

    /// Returns the table's name as it is written.
    #[must_use]
    pub fn table(&self) -> &str {
        &self.filter.table
    }

    /// Returns the encoded key that it updates in a table with this schema.
    #[must_use]
    pub fn key(&self, schema: &Schema) -> Option<Vec<u8>> {
        self.filter.key(schema)
    }

    /// Returns the new version of a whole row. Its values still have to be assigned to the columns'
    /// types.
    pub(crate) fn apply(
        &self,
        row: &RecordBatch,
        schema: &Schema,
        mode: &SqlMode,
    ) -> Option<RecordBatch> {
        let mut assigned: Vec<Option<ArrayRef>> = vec![None; schema.fields.len()];
        for (name, value) in &self.assignments {
            let at = schema.fields.iter().position(|field| field.name == *name)?;
            let to = row.column(at).data_type();
            let value = match value {
                Value::Literal(cell) => values(&[cell], to, mode)?,
                Value::Sum(column, addend) if to.is_signed_integer() => {
                    sum(row.column(self.filter.position(column, schema)?), *addend, to)?
                }
                Value::Sum(..) => return None,
            };
            if schema.key_columns.contains(name) || assigned[at].replace(value).is_some() {
                return None;
            }
        }
        let values = assigned.into_iter().zip(row.columns());
        let values = values.map(|(new, old)| new.unwrap_or_else(|| Arc::clone(old)));
        RecordBatch::try_from_iter(schema.fields.iter().map(|field| &field.name).zip(values)).ok()
    }
}

/// Adds to one value of the type that it is assigned to: that type's range then decides alone.
fn sum(value: &ArrayRef, addend: i64, to: &ArrowType) -> Option<ArrayRef> {
    let wide = cast(Some(value).filter(|it| it.data_type() == to)?, &ArrowType::Int64).ok()?;
    let sum = match wide.is_null(0) {
        true => None,
        false => Some(wide.as_primitive::<Int64Type>().value(0).checked_add(addend)?),
    };
    Some(Arc::new(Int64Array::from(vec![sum])))
}

/// Reads a name that folding does not change.
fn name(cursor: &mut Cursor<'_>) -> Option<String> {
    let ident = cursor.ident().ok()?;
    let word = ident.value.as_str();
    let is_plain = || {
        word.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'))
            && !word.starts_with("current_")
            && !NOT_NAMES.contains(&word)
    };
    ident.quote_style.map_or_else(is_plain, |quote| quote == '"').then_some(ident.value)
}

fn column(cursor: &mut Cursor<'_>) -> Option<Column> {
    let first = name(cursor)?;
    Some(match cursor.sign(&Token::Period) {
        true => Column { table: Some(first), name: name(cursor)? },
        false => Column { table: None, name: first },
    })
}

fn table(cursor: &mut Cursor<'_>) -> Option<String> {
    let Column { table: schema, name } = column(cursor)?;
    // `pg_catalog` is searched first.
    (schema.as_deref().is_none_or(is_main) && !name.starts_with("pg_")).then_some(name)
}

fn value(cursor: &mut Cursor<'_>, sql: &Statement) -> Option<Value> {
    let start = cursor.at;
    if let Some(cell) = cell(cursor, sql) {
        return Some(Value::Literal(cell));
    }
    cursor.at = start;
    let column = column(cursor)?;
    let is_minus = cursor.sign(&Token::Minus);
    if !is_minus {
        sign(cursor, &Token::Plus)?;
    }
    let addend = integer(&cell(cursor, sql)?)?;
    Some(Value::Sum(column, if is_minus { addend.checked_neg()? } else { addend }))
}
