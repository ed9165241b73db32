//! `INSERT`, `UPDATE`, `DELETE` and `MERGE`, as the engine runs them (ADR 0093).
//!
//! The engine finds an old row in its table by its values, so it needs no unique key.

mod binding;
mod catalog;
mod folding;
mod names;

use std::ops::Range;

use arrow::array::{AsArray as _, BooleanArray, RecordBatch};
use arrow::compute::filter_record_batch;
use arrow::datatypes::Int64Type;
use arrow::error::ArrowError;

use alluvium_scan::snapshot::uncommitted::IntermediateTable;
use alluvium_scan::sql::Statement;
use alluvium_sql::statement::{Action, ActionKind};

use super::Change;
pub(crate) use names::recorded_predicate;

/// Rows to be added.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewRows {
    /// The table.
    pub name: String,
    /// The columns that the query has values for, in its order. The others get their defaults.
    pub columns: Vec<String>,
    /// The query for the rows.
    pub rows: Statement,
    /// Whether they are constants, and so the same in every attempt.
    pub is_literal: bool,
    /// Whether they take the place of rows with the same keys.
    pub replaces: bool,
    /// The `RETURNING` clause, unless it is that of a [`Modification`].
    pub returning: Option<Returning>,
}

/// A statement that changes the rows of one table.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Modification {
    /// The command tag.
    pub statement: &'static str,
    /// The table.
    pub name: String,
    /// The rows of `INSERT .. ON CONFLICT`. Those without a conflict are inserted.
    pub proposed: Option<NewRows>,
    /// The columns of each unique constraint or key that `ON CONFLICT` applies to. There are none if
    /// it applies to the key alone.
    pub arbiters: Vec<Vec<String>>,
    /// The query for the rows of all actions: see [`Self::split`]. `DO NOTHING` has none.
    pub query: Option<Statement>,
    /// What it does.
    pub actions: Vec<Action>,
    /// Whether it is an error if an old row is returned more often than the table has it.
    pub refuses_repeats: bool,
    /// Whether each row decides its own change, so that the table can be processed in parts.
    pub is_row_by_row: bool,
    /// Whether it is an `UPDATE` or `DELETE` of a table with a key that joins no other table and
    /// sets no key column.
    pub is_plain: bool,
    /// Whether it deletes a range of the first column by which the table is clustered.
    pub is_range: bool,
    /// The condition of a plain `DELETE`, which the log records.
    pub predicate: Option<String>,
    /// The `RETURNING` clause, over the deleted, updated and inserted rows.
    pub returning: Option<Returning>,
}

/// A `RETURNING` clause.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Returning {
    /// It reads the changed rows from `table`, and all others as they were before the statement.
    pub query: Statement,
    /// It has the target's columns, and then those that the clause reads of other tables.
    pub table: IntermediateTable,
    /// Whether the query reads more than `table`.
    pub has_subquery: bool,
}

/// A part of a statement that has writes in its `WITH` clause. All parts read the tables as they
/// were before the statement.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Step {
    /// What it does.
    pub work: Work,
    /// Where later steps read its result.
    pub table: Option<IntermediateTable>,
}

/// What a [`Step`] does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Work {
    /// It returns rows.
    Query(Statement),
    /// It changes one table.
    Write(Box<Change>),
}

impl Modification {
    /// Returns the positions of each action's values in the result of [`Self::query`], for a table
    /// with so many columns.
    pub(super) fn value_columns(&self, width: usize) -> Vec<Range<usize>> {
        let has_old = self.actions.iter().any(|it| it.kind != ActionKind::Insert);
        let mut end = 1 + if has_old { width } else { 0 };
        let ranges = self.actions.iter().map(|action| {
            end += action.columns.len();
            end - action.columns.len()..end
        });
        ranges.collect()
    }

    /// Returns the rows of each action in a batch of [`Self::query`]. Their columns are the old row,
    /// unless the action inserts; its values; and the further ones of [`Returning::table`].
    ///
    /// # Errors
    /// If the batch has other columns than that query.
    pub fn split(&self, batch: &RecordBatch, width: usize) -> Result<Vec<RecordBatch>, ArrowError> {
        let values = self.value_columns(width);
        let further = values.last().map_or(0, |it| it.end)..batch.num_columns();
        let numbers = batch.column(0).as_primitive_opt::<Int64Type>();
        let numbers = numbers.ok_or_else(|| ArrowError::SchemaError("no action".to_owned()))?;
        let of_action = |((action, values), number): ((&Action, Range<usize>), i64)| {
            let old = 1..1 + if action.kind == ActionKind::Insert { 0 } else { width };
            let own = batch.project(&Vec::from_iter(old.chain(values).chain(further.clone())))?;
            match self.actions.len() {
                1 => Ok(own),
                _ => {
                    filter_record_batch(&own, &BooleanArray::from_unary(numbers, |it| it == number))
                }
            }
        };
        self.actions.iter().zip(values).zip(1..).map(of_action).collect()
    }
}

impl Change {
    /// Returns the query for the rows that it returns, if it returns any.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "only DML returns rows")]
    pub fn result(&self) -> Option<&Statement> {
        match self {
            Self::Insert(new) => Some(&new.returning.as_ref()?.query),
            Self::Modify(change) => Some(&change.returning.as_ref()?.query),
            Self::With(steps) => match &steps.last()?.work {
                Work::Query(query) => Some(query),
                Work::Write(change) => change.result(),
            },
            _ => None,
        }
    }
}
