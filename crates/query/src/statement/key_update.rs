//! `UPDATE` of one key in its simplest form, which needs no query plan.
//!
//! It reports no errors. Whatever is not recognized, or might be read differently, is `None` and
//! left to the planner.

use crate::mode::SqlMode;
use crate::parse::statement::Statement;
use std::sync::Arc;

use datafusion::arrow::array::{Array as _, ArrayRef, AsArray as _, Int64Array, RecordBatch};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType as ArrowType, Int64Type};
use datafusion::sql::sqlparser::tokenizer::Token;

use alluvium_types::Schema;

use super::key_filter::{KeyFilter, Name, name, qualified, table};
use super::tokens::{Cell, cell, integer, keywords, separated, sign, values};
use crate::parse::cursor::Cursor;
use crate::parse::is_main;

/// An `UPDATE` of one key that assigns literals, or adds whole numbers to integer columns.
#[derive(Debug, Clone)]
pub struct KeyUpdate {
    assignments: Vec<(String, Value)>,
    pub(crate) filter: KeyFilter,
    /// The number of tokens from `WHERE` on.
    filter_tokens: usize,
}

#[derive(Debug, Clone)]
enum Value {
    Literal(Cell),
    Sum(Name, i64),
}

impl KeyUpdate {
    /// Recognizes the statement by its tokens.
    #[must_use]
    pub fn read(sql: &Statement) -> Option<Self> {
        let cursor = &mut Cursor::new(sql.words());
        keywords(cursor, &["UPDATE"])?;
        let table = table(cursor).filter(|it| it.qualifier.as_deref().is_none_or(is_main))?;
        keywords(cursor, &["SET"])?;
        let assignments = separated(cursor, |cursor| {
            let column = name(cursor)?;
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
        let tokens: usize = key.conditions.iter().map(|it| 1 + it.len()).sum();
        (tokens == self.filter_tokens).then_some(key.encoded)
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

fn value(cursor: &mut Cursor<'_>, sql: &Statement) -> Option<Value> {
    let start = cursor.at;
    if let Some(cell) = cell(cursor, sql) {
        return Some(Value::Literal(cell));
    }
    cursor.at = start;
    let column = qualified(cursor)?;
    let is_minus = cursor.sign(&Token::Minus);
    if !is_minus {
        sign(cursor, &Token::Plus)?;
    }
    let addend = integer(&cell(cursor, sql)?)?;
    Some(Value::Sum(column, if is_minus { addend.checked_neg()? } else { addend }))
}
