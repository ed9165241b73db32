//! `INSERT .. VALUES` with only literals, whose rows are built without a syntax tree or a query plan.
//!
//! It reports no errors. Whatever it does not recognize, or might read differently, is `None` and
//! left to the planner.

use crate::mode::SqlMode;
use crate::sql::Statement;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::Schema as ArrowSchema;

use alluvium_sql::parser::keyed::{Cell, Conflict, InsertOfLiterals};

use super::cells::values;

/// An `INSERT` of literal rows, optionally with an `ON CONFLICT` clause that makes it an upsert.
#[derive(Debug, Clone)]
pub struct LiteralInsert(InsertOfLiterals);

impl LiteralInsert {
    /// Recognizes the statement.
    #[must_use]
    pub fn read(sql: &Statement) -> Option<Self> {
        InsertOfLiterals::read(sql.written()?).map(Self)
    }

    /// Returns the table's name as it is written.
    #[must_use]
    pub fn table(&self) -> &str {
        &self.0.table
    }

    /// Returns whether the rows replace those with the same keys.
    #[must_use]
    pub fn is_upsert(&self) -> bool {
        self.0.conflict.is_some()
    }

    /// Returns whether the statement has a list of columns without this one.
    #[must_use]
    pub fn omits(&self, column: &String) -> bool {
        !self.0.columns.is_empty() && !self.0.columns.contains(column)
    }

    /// Returns whether any row has `DEFAULT` at a position.
    #[must_use]
    pub fn has_default(&self, position: usize) -> bool {
        self.0.rows.iter().any(|row| row.get(position) == Some(&None))
    }

    /// Returns the rows for a table, under the names of their columns. The values have the types of
    /// their literals, and still have to be assigned to the columns' types. `DEFAULT` is NULL, which
    /// is right only for a column without a default: see [`Self::has_default`].
    #[must_use]
    pub fn rows(&self, table: &ArrowSchema, key: &[String], mode: &SqlMode) -> Option<RecordBatch> {
        let all: Vec<String> = table.fields().iter().map(|field| field.name().clone()).collect();
        let columns = if self.0.columns.is_empty() { &all } else { &self.0.columns };
        let is_upsert = |Conflict { target, assigned }: &Conflict| {
            assigned.iter().all(|name| all.contains(name))
                && replaces_whole_rows((&all, key), columns, target.as_deref(), assigned)
        };
        if self.0.rows.iter().any(|row| row.len() != columns.len())
            || (1..columns.len()).any(|at| columns[..at].contains(&columns[at]))
            || !self.0.conflict.as_ref().is_none_or(is_upsert)
        {
            return None;
        }
        let column = |(at, name): (usize, &String)| {
            let cells = self.0.rows.iter().map(|row| row[at].as_ref().unwrap_or(&Cell::Null));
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
