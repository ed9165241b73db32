//! Bound expressions. All operands are in one list, so that a walk needs no case for each kind.

use std::collections::BTreeMap;
use std::sync::Arc;

use alluvium_functions::Function;
use alluvium_types::TextFormat;
use arrow::datatypes::{DataType, Field, FieldRef, IntervalMonthDayNano};
use sqlparser::ast::{BinaryOperator, WindowFrame};

use crate::columns::{ColumnId, ColumnSet};
use crate::decimal::Decimal;
pub(crate) use crate::internal::{Internal, Rounding};
use crate::rel::Rel;

#[derive(Debug, Clone, PartialEq)]
pub struct Expr {
    pub kind: Kind,
    pub args: Vec<Expr>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Kind {
    Column(ColumnId),
    Literal(Literal),
    Parameter(String),
    Unary(Unary),
    Binary(BinaryOperator),
    IsDistinct {
        is_negated: bool,
    },
    Between {
        is_negated: bool,
    },
    /// The value, and then the list.
    InList {
        is_negated: bool,
    },
    Like {
        is_negated: bool,
        ignores_case: bool,
        escape: Option<char>,
    },
    /// The operand if there is one, pairs of `WHEN` and `THEN`, and `ELSE` if there is one.
    Case {
        has_operand: bool,
    },
    Cast {
        to: FieldRef,
        is_try: bool,
    },
    /// A cast to `uuid`, `json` or `jsonb`, or to an array of them.
    Format {
        to: TextFormat,
        is_array: bool,
    },
    Array,
    /// An element of an array, a map, a struct or a JSON document.
    Subscript,
    /// A comparison with `ANY` or `ALL` elements of an array.
    Quantified {
        op: BinaryOperator,
        is_all: bool,
    },
    Call(Box<Call>),
    Aggregate(Box<Call>),
    Window(Box<Call>),
    /// The root of the subquery is a projection. A bound query has only uncorrelated scalar ones.
    Subquery(SubqueryKind, Box<Rel>),
    /// A row for each element of an array. A bound query has [`crate::Op::Unnest`] instead.
    Unnest,
    Internal(Internal),
    /// Its operand, which has this name in a result.
    Named(String),
    /// A value, and then the form that the name of a result has, as of a literal without its cast.
    Coerced,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Literal {
    Null,
    Boolean(bool),
    Int(i32),
    Integer(i64),
    Decimal {
        unscaled: i128,
        precision: u8,
        scale: i8,
    },
    Unsigned(u64),
    Double(f64),
    /// A double, and the decimal that was written for it. Only a typed expression has one.
    Exact(f64, Box<Decimal>),
    Text(String),
    Bytes(Vec<u8>),
    Interval(IntervalMonthDayNano),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unary {
    Not,
    Minus,
    Plus,
    IsNull,
    IsNotNull,
    IsTrue,
    IsNotTrue,
    IsFalse,
    IsNotFalse,
    IsUnknown,
    IsNotUnknown,
}

#[derive(Debug, Clone, PartialEq)]
pub enum SubqueryKind {
    Scalar,
    Exists,
    In,
    Quantified { op: BinaryOperator, is_all: bool },
}

/// Who computes the result of a call.
#[derive(Debug, Clone, Default, PartialEq)]
pub enum Evaluator {
    /// The call is not typed yet, or depends on the value of a parameter.
    #[default]
    Undecided,
    /// The catalog's own function.
    Catalog,
    /// An overload of the function library, and the type of its result.
    Library(Function, DataType),
}

/// A call. Its operands are the arguments, the filter, the partition keys and the sort keys.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Call {
    pub name: String,
    /// For each argument, the parameter that it names.
    pub arguments: Vec<Option<String>>,
    /// What was written for the argument of `count(*)`.
    pub star: Option<String>,
    /// Whether it is `generate_series` in the place of an array.
    pub is_array: bool,
    pub is_volatile: bool,
    /// Tells the volatile calls of equal items of a select list apart.
    pub(crate) instance: usize,
    pub is_distinct: bool,
    pub has_filter: bool,
    pub ignores_nulls: Option<bool>,
    pub order: Vec<Order>,
    pub frame: Option<WindowFrame>,
    pub exclusion: Option<Exclusion>,
    pub evaluator: Evaluator,
}

/// The rows that `EXCLUDE` removes from a window frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Exclusion {
    CurrentRow,
    Group,
    Ties,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Order {
    pub is_ascending: bool,
    pub has_nulls_first: bool,
}

pub type SortKey = (Expr, Order);

impl Order {
    pub const ASCENDING: Self = Self { is_ascending: true, has_nulls_first: false };
}

impl Call {
    /// Returns the call with only its arguments as operands.
    #[must_use]
    pub fn without_clauses(&self) -> Self {
        let (name, arguments) = (self.name.clone(), self.arguments.clone());
        Self { name, arguments, is_array: self.is_array, ..Self::default() }
    }

    pub(crate) fn named(name: &str, count: usize) -> Self {
        Self { name: name.to_owned(), arguments: vec![None; count], ..Self::default() }
    }
}

impl Kind {
    pub fn of(self, args: impl Into<Vec<Expr>>) -> Expr {
        Expr { kind: self, args: args.into() }
    }
}

impl From<ColumnId> for Expr {
    fn from(id: ColumnId) -> Self {
        Kind::Column(id).of([])
    }
}

impl From<Literal> for Expr {
    fn from(literal: Literal) -> Self {
        Kind::Literal(literal).of([])
    }
}

impl Expr {
    pub(crate) const NULL: Self = Self { kind: Kind::Literal(Literal::Null), args: Vec::new() };
    pub const FALSE: Self = Self { kind: Kind::Literal(Literal::Boolean(false)), args: Vec::new() };
    pub(crate) const TRUE: Self =
        Self { kind: Kind::Literal(Literal::Boolean(true)), args: Vec::new() };

    pub fn integer(value: i64) -> Self {
        Literal::Integer(value).into()
    }

    pub(crate) fn text(text: impl Into<String>) -> Self {
        Literal::Text(text.into()).into()
    }

    pub(crate) fn call(name: &str, args: impl Into<Vec<Self>>) -> Self {
        let args = args.into();
        Kind::Call(Call::named(name, args.len()).into()).of(args)
    }

    /// Returns a call that needs no typing.
    pub fn call_of_catalog(name: &str, args: impl Into<Vec<Self>>) -> Self {
        let args = args.into();
        let call = Call { evaluator: Evaluator::Catalog, ..Call::named(name, args.len()) };
        Kind::Call(call.into()).of(args)
    }

    pub fn aggregate(name: &str, argument: Self) -> Self {
        Kind::Aggregate(Call::named(name, 1).into()).of([argument])
    }

    /// Returns a call of a window function without arguments.
    pub(crate) fn ranking(name: &str, partition: Vec<Self>, order: &[SortKey]) -> Self {
        let mut call = Kind::Window(Call::named(name, 0).into()).of(partition);
        call.add_order(order);
        call
    }

    /// Adds sort keys to an aggregate or a window function.
    pub fn add_order(&mut self, keys: &[SortKey]) {
        if let Kind::Aggregate(call) | Kind::Window(call) = &mut self.kind {
            call.order.extend(keys.iter().map(|(_, order)| order));
            self.args.extend(keys.iter().map(|(key, _)| key.clone()));
        }
    }

    /// Adds partition keys to a window function.
    pub(crate) fn add_partition(&mut self, keys: impl IntoIterator<Item = ColumnId>) {
        if let Kind::Window(call) = &self.kind {
            let end = self.args.len() - call.order.len();
            self.args.splice(end..end, keys.into_iter().map(Self::from));
        }
    }

    pub(crate) fn unary(self, op: Unary) -> Self {
        Kind::Unary(op).of([self])
    }

    pub(crate) fn negated_if(self, is_negated: bool) -> Self {
        if is_negated { self.unary(Unary::Not) } else { self }
    }

    pub(crate) fn binary(self, op: BinaryOperator, right: impl Into<Self>) -> Self {
        Kind::Binary(op).of([self, right.into()])
    }

    pub(crate) fn equals(self, right: impl Into<Self>) -> Self {
        self.binary(BinaryOperator::Eq, right)
    }

    pub(crate) fn and(self, right: Self) -> Self {
        self.binary(BinaryOperator::And, right)
    }

    pub(crate) fn cast(self, to: DataType) -> Self {
        Kind::Cast { to: Arc::new(Field::new("", to, true)), is_try: false }.of([self])
    }

    pub(crate) fn case(args: impl Into<Vec<Self>>) -> Self {
        Kind::Case { has_operand: false }.of(args)
    }

    pub(crate) fn take(&mut self) -> Self {
        std::mem::replace(self, Self::NULL)
    }

    /// Returns the column that it is.
    #[must_use]
    pub fn as_column(&self) -> Option<ColumnId> {
        if let Kind::Column(id) = self.kind { Some(id) } else { None }
    }

    /// Returns the number of the parameter that it is.
    #[must_use]
    pub fn as_parameter(&self) -> Option<usize> {
        let Kind::Parameter(name) = &self.kind else { return None };
        name.strip_prefix('$')?.parse().ok()
    }

    /// Returns whether an operand of a `CASE` is one of its results.
    pub(crate) fn is_case_result(&self, nth: usize) -> bool {
        let Kind::Case { has_operand } = self.kind else { return false };
        nth + 1 == self.args.len() || (0 < nth && nth % 2 != usize::from(has_operand))
    }

    /// Returns the results of a `CASE`, and its other operands.
    pub(crate) fn case_operands(&mut self) -> (Vec<&mut Self>, Vec<&mut Self>) {
        let mut are_results =
            Vec::from_iter((0..self.args.len()).map(|nth| self.is_case_result(nth))).into_iter();
        self.args.iter_mut().partition(|_| are_results.next() == Some(true))
    }

    pub(crate) fn as_text(&self) -> Option<&str> {
        if let Kind::Literal(Literal::Text(text)) = &self.kind { Some(text) } else { None }
    }

    /// Returns the function that it calls, or an empty name.
    #[must_use]
    pub fn function(&self) -> &str {
        match &self.kind {
            Kind::Call(call) | Kind::Aggregate(call) | Kind::Window(call) => &call.name,
            _ => "",
        }
    }

    /// Returns whether it is `generate_series` as a source of rows.
    #[must_use]
    pub fn is_series(&self) -> bool {
        matches!(&self.kind, Kind::Call(call) if call.name == "generate_series" && !call.is_array)
    }

    /// Returns the fields of a row constructor.
    pub(crate) fn as_row(&self) -> Option<&[Self]> {
        matches!(self.function(), "row" | "struct").then_some(&self.args)
    }

    /// Returns whether any part of it, outside of subqueries, satisfies `test`.
    pub fn any(&self, test: &mut dyn FnMut(&Self) -> bool) -> bool {
        test(self) || self.args.iter().any(|arg| arg.any(test))
    }

    /// Visits each part of it, outside of subqueries.
    pub fn each(&self, visit: &mut dyn FnMut(&Self)) {
        visit(self);
        self.args.iter().for_each(|arg| arg.each(visit));
    }

    pub fn has_subquery(&self) -> bool {
        self.any(&mut |it| matches!(it.kind, Kind::Subquery(..)))
    }

    pub(crate) fn is_volatile(&self) -> bool {
        self.any(&mut |it| matches!(&it.kind, Kind::Call(call) if call.is_volatile))
    }

    /// Returns whether it reads no column and no table.
    pub(crate) fn is_constant(&self) -> bool {
        !self.any(&mut |it| matches!(it.kind, Kind::Column(_) | Kind::Subquery(..)))
    }

    /// Returns the columns that it reads, also through subqueries.
    pub fn columns(&self) -> ColumnSet {
        let mut found = ColumnSet::new();
        self.each(&mut |part| match &part.kind {
            Kind::Subquery(_, rel) => found.extend(rel.outer_columns()),
            _ => found.extend(part.as_column()),
        });
        found
    }

    pub(crate) fn reads(&self, columns: &ColumnSet) -> bool {
        !self.columns().is_disjoint(columns)
    }

    /// Replaces the outermost parts for which `with` has a replacement, outside of subqueries.
    pub(crate) fn replace(&mut self, with: &mut dyn FnMut(&Self) -> Option<Self>) {
        match with(self) {
            Some(replacement) => *self = replacement,
            None => self.args.iter_mut().for_each(|arg| arg.replace(with)),
        }
    }

    pub(crate) fn rename(&mut self, columns: &BTreeMap<ColumnId, ColumnId>) {
        self.replace(&mut |part| Some((*columns.get(&part.as_column()?)?).into()));
    }

    /// Returns the conditions that `AND` joins, other than `TRUE`.
    pub(crate) fn conjuncts(self) -> Vec<Self> {
        match self.kind {
            Kind::Binary(BinaryOperator::And) => {
                self.args.into_iter().flat_map(Self::conjuncts).collect()
            }
            Kind::Literal(Literal::Boolean(true)) => Vec::new(),
            _ => vec![self],
        }
    }
}
