//! `INSERT .. VALUES` with only literals, whose rows are built without a parser or a query plan.
//!
//! It reports no errors. Whatever it does not recognize, or might read differently, is `None` and
//! left to the planner.

use crate::mode::SqlMode;
use crate::parse::normalized;
use crate::parse::statement::Statement;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::Schema as ArrowSchema;
use datafusion::sql::sqlparser::tokenizer::Token;

use super::tokens::{Cell, cell, keywords, name, parenthesized, separated, sign, values};
use crate::parse::cursor::Cursor;
use crate::parse::is_main;

/// An `INSERT` of literal rows, optionally with an `ON CONFLICT` clause that makes it an upsert.
#[derive(Debug, Clone)]
pub struct LiteralInsert {
    table: String,
    /// Empty if the statement names none.
    columns: Vec<String>,
    /// `None` is the keyword `DEFAULT`.
    rows: Vec<Vec<Option<Cell>>>,
    conflict: Option<Conflict>,
}

/// `ON CONFLICT (target) DO UPDATE SET assigned = EXCLUDED.assigned, ..`.
#[derive(Debug, Clone)]
struct Conflict {
    target: Option<Vec<String>>,
    assigned: Vec<String>,
}

impl LiteralInsert {
    /// Recognizes the statement by its tokens.
    #[must_use]
    pub fn read(sql: &Statement) -> Option<Self> {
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

    /// Returns the table's name as it is written.
    #[must_use]
    pub fn table(&self) -> &str {
        &self.table
    }

    /// Returns whether the rows replace those with the same keys.
    #[must_use]
    pub fn is_upsert(&self) -> bool {
        self.conflict.is_some()
    }

    /// Returns whether the statement has a list of columns without this one.
    #[must_use]
    pub fn omits(&self, column: &String) -> bool {
        !self.columns.is_empty() && !self.columns.contains(column)
    }

    /// Returns whether any row has `DEFAULT` at a position.
    #[must_use]
    pub fn has_default(&self, position: usize) -> bool {
        self.rows.iter().any(|row| row.get(position) == Some(&None))
    }

    /// Returns the rows for a table, under the names of their columns. The values have the types of
    /// their literals, and still have to be assigned to the columns' types. `DEFAULT` is NULL, which
    /// is right only for a column without a default: see [`Self::has_default`].
    #[must_use]
    pub fn rows(&self, table: &ArrowSchema, key: &[String], mode: &SqlMode) -> Option<RecordBatch> {
        let all: Vec<String> = table.fields().iter().map(|field| field.name().clone()).collect();
        let columns = if self.columns.is_empty() { &all } else { &self.columns };
        let is_upsert = |Conflict { target, assigned }: &Conflict| {
            assigned.iter().all(|name| all.contains(name))
                && replaces_whole_rows((&all, key), columns, target.as_deref(), assigned)
        };
        if self.rows.iter().any(|row| row.len() != columns.len())
            || (1..columns.len()).any(|at| columns[..at].contains(&columns[at]))
            || !self.conflict.as_ref().is_none_or(is_upsert)
        {
            return None;
        }
        let column = |(at, name): (usize, &String)| {
            let cells = self.rows.iter().map(|row| row[at].as_ref().unwrap_or(&Cell::Null));
            let cells: Vec<&Cell> = cells.collect();
            Some((
                name.clone(),
                values(&cells, table.field_with_name(name).ok()?.data_type(), mode)?,
            ))
        };
        let columns: Option<Vec<_>> = columns.iter().enumerate().map(column).collect();
        RecordBatch::try_from_iter(columns?).ok()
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

/// Returns whether an `INSERT` of `inserted` has all columns of a table, its conflict target is the
/// key, and its `DO UPDATE` assigns all other columns.
fn replaces_whole_rows(
    (all, key): (&[String], &[String]),
    inserted: &[String],
    target: Option<&[String]>,
    assigned: &[String],
) -> bool {
    let is_key =
        |named: &[String]| named.len() == key.len() && key.iter().all(|it| named.contains(it));
    target.is_none_or(is_key)
        && all.iter().all(|it| inserted.contains(it) && (key.contains(it) || assigned.contains(it)))
}
