//! Bound statements that change rows (ADR 0093).

use alluvium_types::LockMode;

use crate::columns::Columns;
use crate::rel::Rel;

/// The rows of `INSERT .. ON CONFLICT` that conflict with an existing row.
pub const PROPOSED_TABLE: &str = "_alluvium_proposed";
/// The existing rows that they conflict with.
pub const EXISTING_TABLE: &str = "_alluvium_existing";
/// The rows that `RETURNING` reads.
pub const RETURNED_TABLE: &str = "_alluvium_returned";

/// A write, or a query with writes in its `WITH` clause. All its parts read the tables as they were
/// before it.
#[derive(Debug)]
pub struct BoundStatement {
    /// The columns of all its plans.
    pub columns: Columns,
    /// The `WITH` queries that run first, in order.
    pub steps: Vec<Step>,
    pub last: Part,
}

/// A `WITH` query that runs before the rest of its statement.
#[derive(Debug)]
pub struct Step {
    pub part: Part,
    /// The intermediate table that gets its result, if it has one.
    pub table: Option<usize>,
}

#[derive(Debug)]
pub enum Part {
    Query(Plan),
    Write(Box<Write>),
}

/// A query without correlation. Its root is a projection.
#[derive(Debug)]
pub struct Plan {
    pub rel: Rel,
    /// The strongest `FOR UPDATE` or `FOR SHARE` among the queries that it may read.
    pub lock: Option<LockMode>,
}

/// An `INSERT`, `UPDATE`, `DELETE` or `MERGE`.
#[derive(Debug)]
pub struct Write {
    /// The command tag.
    pub verb: &'static str,
    /// The target, as a [`crate::Table::id`].
    pub table: usize,
    pub effect: Effect,
    pub returning: Option<Returning>,
}

#[derive(Debug)]
pub enum Effect {
    /// Adds rows.
    Insert(NewRows),
    /// Adds rows in place of all those with the same keys, which it does not read.
    Upsert(NewRows),
    /// Adds the rows that conflict with none.
    OnConflict {
        rows: NewRows,
        /// The columns of each key or unique constraint on which a row can conflict.
        arbiters: Vec<Vec<String>>,
        /// `DO UPDATE`, over [`EXISTING_TABLE`] and [`PROPOSED_TABLE`].
        update: Option<Box<Changes>>,
    },
    Change(Changes),
}

/// The source of an `INSERT`.
#[derive(Debug)]
pub struct NewRows {
    /// The target columns, in the order of the plan's.
    pub columns: Vec<String>,
    pub plan: Plan,
    /// Whether they are constants, and so the same in every attempt.
    pub is_literal: bool,
}

/// The rows that a statement changes, each with its action.
#[derive(Debug)]
pub struct Changes {
    /// Its columns are:
    ///
    /// 1. the number of the row's action, from one;
    /// 2. the old row, unless all actions insert;
    /// 3. the values of each action in turn, which mean nothing in the rows of another;
    /// 4. the further columns of [`Returning::table`].
    pub plan: Plan,
    pub actions: Vec<Action>,
    /// Whether it joins the target with other tables.
    pub is_joined: bool,
    /// Whether each row decides its own change, so that the table can be processed in parts.
    pub is_row_by_row: bool,
}

/// One kind of change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Action {
    pub kind: ActionKind,
    /// The columns that get a value.
    pub columns: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ActionKind {
    Delete,
    Update,
    Insert,
}

impl ActionKind {
    pub(crate) fn verb(self) -> &'static str {
        match self {
            Self::Delete => "DELETE",
            Self::Update => "UPDATE",
            Self::Insert => "INSERT",
        }
    }
}

/// `RETURNING`, as a query over the rows after their defaults and checks.
#[derive(Debug)]
pub struct Returning {
    pub plan: Plan,
    /// [`RETURNED_TABLE`]: the target's columns, and then what it reads of other tables.
    pub table: usize,
    pub has_subquery: bool,
}
