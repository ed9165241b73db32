//! Relational operators.
//!
//! A subtree may be copied with its column ids, as long as a projection hides them from the other
//! copies.

use arrow::datatypes::DataType;
use sqlparser::ast::BinaryOperator;

use crate::columns::{ColumnId, ColumnSet};
use crate::error::{Error, Result};
use crate::expr::{Expr, Internal, Kind, SortKey, Unary};

/// The most operators that one statement may copy. Each use of a `WITH` query or of an alias is a
/// copy, so their number can double with each level.
const COPIED_OPERATORS_MAX: usize = 20_000;
/// The nodes of expressions that count as one operator.
const NODES_PER_OPERATOR: usize = 100;

/// A column and its value. A column that is its own value is passed on.
pub type Computed = (ColumnId, Expr);

#[derive(Debug, Clone, PartialEq)]
pub struct Rel {
    pub op: Op,
    pub inputs: Vec<Rel>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Op {
    /// One row without columns.
    Unit,
    Scan {
        table: usize,
        columns: Vec<ColumnId>,
        is_repeatable: bool,
    },
    /// Rows of constants.
    Values {
        columns: Vec<ColumnId>,
        rows: Vec<Vec<Expr>>,
    },
    Filter(Vec<Expr>),
    Project(Vec<Computed>),
    /// Adds columns.
    Extend(Vec<Computed>),
    /// Adds the results of window functions.
    Window(Vec<Computed>),
    /// Adds the elements of arrays, which are padded with NULLs to the longest.
    Unnest(Vec<Computed>),
    /// Until it is decorrelated, the right input may read the columns of the left.
    Join(JoinKind, Vec<Expr>),
    Aggregate(Aggregate),
    Distinct,
    /// It is below a limit, or gives the order of the result.
    Sort(Vec<SortKey>),
    Limit {
        offset: Option<Expr>,
        count: Option<Expr>,
    },
    /// Set operations match columns by position, and have those of their first input.
    UnionAll,
    Intersect {
        is_all: bool,
        /// Once it is typed, for each column the left and the right value that are compared.
        keys: Vec<Expr>,
    },
    Except {
        is_all: bool,
        keys: Vec<Expr>,
    },
    /// The second input reads the [`Op::WorkTable`] with this id.
    Recursive {
        id: usize,
        is_all: bool,
    },
    WorkTable {
        id: usize,
        columns: Vec<ColumnId>,
    },
    /// All operators with this id return the same rows: only one of their inputs is evaluated.
    Shared(usize, Sharing),
}

/// Why rows are computed once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Hash)]
pub enum Sharing {
    /// The result may depend on it, or the query asks for it.
    Required,
    /// As `Required`, also for one reader: no condition may be evaluated for a row that it removes.
    Barrier,
    /// It may save work. The planner can still evaluate each copy.
    Optional,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JoinKind {
    Inner,
    Left,
    Full,
    Semi,
    Anti,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Aggregate {
    pub keys: Vec<Computed>,
    /// The grouping sets, if there are several. The keys are then columns of the input.
    pub sets: Vec<Vec<ColumnId>>,
    pub calls: Vec<Computed>,
    /// Whether it must return exactly one row, also for an empty input.
    pub(crate) is_total: bool,
}

/// Evaluates to the expressions of an operator, for either kind of reference.
macro_rules! expressions {
    ($op:expr, $iter:ident) => {
        match $op {
            Op::Values { rows, .. } => rows.$iter().flatten().collect(),
            Op::Intersect { keys, .. } | Op::Except { keys, .. } => keys.$iter().collect(),
            Op::Filter(all) | Op::Join(_, all) => all.$iter().collect(),
            Op::Project(all) | Op::Extend(all) | Op::Window(all) | Op::Unnest(all) => {
                all.$iter().map(|(_, value)| value).collect()
            }
            Op::Aggregate(Aggregate { keys, calls, .. }) => {
                keys.$iter().chain(calls).map(|(_, value)| value).collect()
            }
            Op::Sort(keys) => keys.$iter().map(|(key, _)| key).collect(),
            Op::Limit { offset, count } => offset.$iter().chain(count).collect(),
            Op::Unit
            | Op::Scan { .. }
            | Op::Distinct
            | Op::UnionAll
            | Op::Recursive { .. }
            | Op::WorkTable { .. }
            | Op::Shared(..) => Vec::new(),
        }
    };
}

impl Op {
    pub fn over(self, inputs: impl Into<Vec<Rel>>) -> Rel {
        Rel { op: self, inputs: inputs.into() }
    }

    #[must_use]
    pub fn exprs(&self) -> Vec<&Expr> {
        expressions!(self, iter)
    }

    pub(crate) fn exprs_mut(&mut self) -> Vec<&mut Expr> {
        expressions!(self, iter_mut)
    }

    pub(crate) fn reads(&self, columns: &ColumnSet) -> bool {
        self.exprs().into_iter().any(|it| it.reads(columns))
    }

    pub(crate) fn is_volatile(&self) -> bool {
        self.exprs().into_iter().any(Expr::is_volatile)
    }
}

/// Adds columns to a list, unless it has them.
pub fn pass_on(list: &mut Vec<Computed>, columns: impl IntoIterator<Item = ColumnId>) {
    let mut present = ColumnSet::from_iter(list.iter().map(|(id, _)| *id));
    list.extend(columns.into_iter().filter(|id| present.insert(*id)).map(|id| (id, id.into())));
}

impl Rel {
    pub(crate) const UNIT: Self = Self { op: Op::Unit, inputs: Vec::new() };

    pub fn take(&mut self) -> Self {
        std::mem::replace(self, Self::UNIT)
    }

    /// Puts an operator on top, unless its list is empty.
    pub fn add<T>(&mut self, op: fn(Vec<T>) -> Op, list: Vec<T>) {
        if !list.is_empty() {
            *self = op(list).over([self.take()]);
        }
    }

    pub fn filter(mut self, conditions: Vec<Expr>) -> Self {
        self.add(Op::Filter, conditions);
        self
    }

    /// Keeps only these columns.
    pub fn keep(self, columns: impl IntoIterator<Item = ColumnId>) -> Self {
        let mut kept = Vec::new();
        pass_on(&mut kept, columns);
        Op::Project(kept).over([self])
    }

    /// Aggregates all rows into one.
    pub(crate) fn total(self, calls: Vec<Computed>) -> Self {
        let (keys, sets) = (Vec::new(), Vec::new());
        Op::Aggregate(Aggregate { keys, sets, calls, is_total: true }).over([self])
    }

    pub(crate) fn shared(self, id: usize, sharing: Sharing) -> Self {
        let columns = self.columns();
        Op::Shared(id, sharing).over([self.keep(columns)])
    }

    /// Keeps the rows for which a ranking function is within an `OFFSET` and a `LIMIT`.
    pub(crate) fn ranked(self, rank: Computed, offset: Option<Expr>, count: Option<Expr>) -> Self {
        let rows =
            |count: Expr| Kind::Internal(Internal::RowCount).of([count.cast(DataType::Int64)]);
        let (mut position, mut conditions) = (Expr::from(rank.0).cast(DataType::Int64), Vec::new());
        if let Some(offset) = offset {
            let skipped = Kind::Internal(Internal::OrEmpty).of([rows(offset)]);
            position = position.binary(BinaryOperator::Minus, skipped);
            conditions.push(position.clone().binary(BinaryOperator::Gt, Expr::integer(0)));
        }
        let is_within = count.map(|count| position.binary(BinaryOperator::LtEq, rows(count)));
        conditions.extend(is_within.map(|it| it.unary(Unary::IsNotFalse)));
        Op::Window(vec![rank]).over([self]).filter(conditions)
    }

    /// Returns the columns of its rows.
    #[must_use]
    pub fn columns(&self) -> Vec<ColumnId> {
        let ids = |list: &[Computed]| Vec::from_iter(list.iter().map(|(id, _)| *id));
        match &self.op {
            Op::Unit => Vec::new(),
            Op::Scan { columns, .. }
            | Op::Values { columns, .. }
            | Op::WorkTable { columns, .. } => columns.clone(),
            Op::Project(list) => ids(list),
            Op::Extend(list) | Op::Window(list) | Op::Unnest(list) => {
                [self.inputs[0].columns(), ids(list)].concat()
            }
            Op::Aggregate(aggregate) => [ids(&aggregate.keys), ids(&aggregate.calls)].concat(),
            Op::Join(JoinKind::Inner | JoinKind::Left | JoinKind::Full, _) => {
                self.inputs.iter().flat_map(Self::columns).collect()
            }
            _ => self.inputs[0].columns(),
        }
    }

    /// Returns the columns that hold the keys of a `GROUP BY`, if it has one row for each group.
    pub(crate) fn group_key(&self) -> Option<Vec<ColumnId>> {
        match &self.op {
            Op::Aggregate(it) if it.sets.is_empty() => {
                Some(it.keys.iter().map(|it| it.0).collect())
            }
            Op::Project(list) => {
                let passed = |key| Some(list.iter().find(|it| it.1.as_column() == Some(key))?.0);
                self.inputs[0].group_key()?.into_iter().map(passed).collect()
            }
            Op::Filter(_)
            | Op::Extend(_)
            | Op::Window(_)
            | Op::Sort(_)
            | Op::Limit { .. }
            | Op::Shared(..) => self.inputs[0].group_key(),
            _ => None,
        }
    }

    pub fn column_set(&self) -> ColumnSet {
        self.columns().into_iter().collect()
    }

    /// Returns the columns of enclosing queries that it reads.
    pub(crate) fn outer_columns(&self) -> ColumnSet {
        let mut read = ColumnSet::from_iter(self.op.exprs().into_iter().flat_map(Expr::columns));
        read.extend(self.inputs.iter().flat_map(Self::outer_columns));
        for own in self.inputs.iter().flat_map(Self::columns) {
            read.remove(&own);
        }
        read
    }

    pub(crate) fn depends_on(&self, outer: &ColumnSet) -> bool {
        !self.outer_columns().is_disjoint(outer)
    }

    /// Returns whether any operator in it, subqueries included, satisfies `test`.
    pub fn any(&self, test: &mut dyn FnMut(&Self) -> bool) -> bool {
        test(self)
            || self.inputs.iter().any(|input| input.any(test))
            || self.op.exprs().into_iter().any(|expr| {
                expr.any(&mut |it| matches!(&it.kind, Kind::Subquery(_, rel) if rel.any(test)))
            })
    }

    /// Visits each operator in it, subqueries included.
    pub fn each(&self, visit: &mut dyn FnMut(&Self)) {
        self.any(&mut |rel| {
            visit(rel);
            false
        });
    }

    /// As [`Self::each`]. An operator is visited before its inputs.
    pub fn each_mut(&mut self, visit: &mut dyn FnMut(&mut Self)) {
        fn subqueries(value: &mut Expr, visit: &mut dyn FnMut(&mut Rel)) {
            if let Kind::Subquery(_, rel) = &mut value.kind {
                rel.each_mut(visit);
            }
            value.args.iter_mut().for_each(|it| subqueries(it, visit));
        }
        visit(self);
        self.op.exprs_mut().into_iter().for_each(|it| subqueries(it, visit));
        self.inputs.iter_mut().for_each(|it| it.each_mut(visit));
    }

    pub(crate) fn size(&self) -> usize {
        let mut operators = 0;
        self.each(&mut |_| operators += 1);
        operators
    }

    /// Returns whether it reads the work table of an enclosing recursive query.
    pub(crate) fn reads_work_table(&self) -> bool {
        let mut own = Vec::new();
        self.any(&mut |rel| match rel.op {
            Op::Recursive { id, .. } => {
                own.push(id);
                false
            }
            Op::WorkTable { id, .. } => !own.contains(&id),
            _ => false,
        })
    }

    /// Returns whether two copies are certain to return the same rows. Ties, and sums of floats,
    /// depend on the order in which rows arrive.
    pub(crate) fn is_repeatable(&self) -> bool {
        matches!(self.op, Op::Shared(_, Sharing::Required | Sharing::Barrier))
            || !self.any(&mut |rel| match rel.op {
                Op::Scan { is_repeatable, .. } => !is_repeatable,
                Op::Limit { .. } | Op::Window(_) | Op::Aggregate(_) | Op::Distinct => true,
                Op::Intersect { .. } | Op::Except { .. } => true,
                _ => rel.op.is_volatile(),
            })
    }
}

/// Copies operators, within the limit of a statement, and gives ids to those that belong together.
#[derive(Default)]
pub(crate) struct Copies {
    nodes: usize,
    ids: usize,
}

impl Copies {
    pub(crate) fn of(&mut self, rel: &Rel) -> Result<Rel> {
        self.count_rel(rel).map(|()| rel.clone())
    }

    pub(crate) fn of_expr(&mut self, expr: &Expr) -> Result<Expr> {
        self.count_expr(expr).map(|()| expr.clone())
    }

    pub(crate) fn count_rel(&mut self, rel: &Rel) -> Result<()> {
        self.count(NODES_PER_OPERATOR)?;
        rel.inputs.iter().try_for_each(|input| self.count_rel(input))?;
        rel.op.exprs().into_iter().try_for_each(|expr| self.count_expr(expr))
    }

    pub(crate) fn count_expr(&mut self, expr: &Expr) -> Result<()> {
        match &expr.kind {
            Kind::Subquery(_, rel) => self.count_rel(rel)?,
            _ => self.count(1 + expr.as_text().map_or(0, str::len) / size_of::<Expr>())?,
        }
        expr.args.iter().try_for_each(|arg| self.count_expr(arg))
    }

    fn count(&mut self, nodes: usize) -> Result<()> {
        self.nodes += nodes;
        match self.nodes / NODES_PER_OPERATOR {
            ..=COPIED_OPERATORS_MAX => Ok(()),
            value => Err(Error::TooLarge {
                what: "operators after expansion",
                value,
                limit: COPIED_OPERATORS_MAX,
            }),
        }
    }

    pub(crate) fn new_id(&mut self) -> usize {
        self.ids += 1;
        self.ids
    }
}
