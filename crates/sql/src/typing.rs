//! The type of every expression, column and parameter (ADR 0094).
//!
//! An expression's type follows from those of its operands. Once a plan is complete, [`coercion`]
//! adds the conversions that depend on them, and [`parameters`] gives each parameter the type that
//! its place requires.

mod alternatives;
mod calls;
mod coercion;
mod documents;
mod numbers;
mod operators;
mod parameters;

use alluvium_types::{Dialect, TextFormat};
use arrow::datatypes::DataType;

pub(crate) use self::coercion::Coercion;
pub use self::operators::operator_function;
use crate::catalog::Catalog;
use crate::columns::Columns;
use crate::expr::{Expr, Internal, Kind, Literal, SubqueryKind, Unary};
use crate::sql_type::SqlType;
use crate::types::INTERVAL;

/// An expression and its type.
type Typed<'a> = (&'a Expr, &'a SqlType);

/// Computes the types of expressions over some columns.
#[derive(Clone, Copy)]
pub(crate) struct Types<'a> {
    pub(crate) catalog: &'a dyn Catalog,
    pub(crate) columns: &'a Columns,
    pub(crate) dialect: Dialect,
}

fn of_literal(literal: &Literal) -> SqlType {
    SqlType::Plain(match literal {
        Literal::Null | Literal::Text(_) => return SqlType::Unknown,
        Literal::Boolean(_) => DataType::Boolean,
        Literal::Int(_) => DataType::Int32,
        Literal::Integer(_) => DataType::Int64,
        Literal::Decimal { precision, scale, .. } => DataType::Decimal128(*precision, *scale),
        Literal::Unsigned(_) => DataType::UInt64,
        Literal::Double(_) => DataType::Float64,
        Literal::Bytes(_) => DataType::Binary,
        Literal::Interval(_) => INTERVAL,
    })
}

/// Returns the string that an expression is, also once it has been put in a canonical form.
fn string_of(expr: &Expr) -> Option<&str> {
    if expr.kind == Kind::Coerced { expr.args[0].as_text() } else { expr.as_text() }
}

/// Returns the type of a value that nothing gives another: a string is text.
fn resolved((expr, own): Typed<'_>) -> SqlType {
    if string_of(expr).is_some() { SqlType::TEXT } else { own.clone() }
}

fn of_subscript(value: Typed<'_>, index: &Expr) -> SqlType {
    match resolved(value) {
        SqlType::Row(fields) => {
            let field = fields.into_iter().find(|it| Some(it.0.as_str()) == index.as_text());
            field.map_or(SqlType::Unknown, |it| it.1.implied())
        }
        SqlType::Plain(DataType::Map(entry, _)) => match entry.data_type() {
            DataType::Struct(pair) => SqlType::of(pair[1].data_type()),
            _ => SqlType::Unknown,
        },
        document if document.is_text() => SqlType::Formatted(TextFormat::Jsonb),
        array => array.element().implied(),
    }
}

fn of_internal(function: Internal, operands: &[SqlType]) -> SqlType {
    match function {
        Internal::OnlyRow => {
            let element = operands[0].element();
            element.format().map_or(element, SqlType::Formatted)
        }
        Internal::OrEmpty | Internal::Known(_) => operands[0].clone(),
        Internal::RowKey | Internal::DocumentKey { .. } => SqlType::Plain(DataType::Binary),
        Internal::Positions => SqlType::BIGINT.array(),
        Internal::RowCount => SqlType::BIGINT,
    }
}

impl Types<'_> {
    fn is_postgresql(&self) -> bool {
        self.dialect == Dialect::Postgresql
    }

    /// Returns the type of an expression. It is also `Unknown` if the expression is invalid.
    pub(crate) fn of(&self, expr: &Expr) -> SqlType {
        self.fixed(expr).unwrap_or_else(|| self.computed(expr, &self.of_each(&expr.args)))
    }

    /// Returns the type of a column that holds a value.
    pub(crate) fn of_value(&self, value: &Expr) -> SqlType {
        resolved((value, &self.of(value)))
    }

    fn of_each<'e>(&self, exprs: impl IntoIterator<Item = &'e Expr>) -> Vec<SqlType> {
        exprs.into_iter().map(|expr| self.of(expr)).collect()
    }

    /// As [`Self::of`], where the types of the operands are known.
    fn of_node(&self, expr: &Expr, operands: &[SqlType]) -> SqlType {
        self.fixed(expr).unwrap_or_else(|| self.computed(expr, operands))
    }

    /// Returns a type that does not depend on those of the operands.
    fn fixed(&self, expr: &Expr) -> Option<SqlType> {
        Some(match &expr.kind {
            Kind::Column(id) => self.columns[*id].sql_type.clone(),
            Kind::Literal(literal) => of_literal(literal),
            Kind::Parameter(_) => SqlType::Unknown,
            Kind::Cast { to, .. } => {
                SqlType::character(to.name()).unwrap_or_else(|| SqlType::of(to.data_type()))
            }
            Kind::Format { to, is_array: false } => SqlType::Formatted(*to),
            Kind::Format { to, is_array: true } => SqlType::Implied(*to).array(),
            Kind::Subquery(SubqueryKind::Scalar, rel) => {
                self.columns[rel.columns()[0]].sql_type.clone()
            }
            Kind::Unary(Unary::Minus | Unary::Plus) => return None,
            Kind::Binary(op) if operators::is_condition(op) => SqlType::BOOLEAN,
            Kind::Unary(_)
            | Kind::IsDistinct { .. }
            | Kind::Between { .. }
            | Kind::InList { .. }
            | Kind::Like { .. }
            | Kind::Quantified { .. }
            | Kind::Subquery(..) => SqlType::BOOLEAN,
            _ => return None,
        })
    }

    fn computed(&self, expr: &Expr, operands: &[SqlType]) -> SqlType {
        let all = Vec::from_iter(expr.args.iter().zip(operands));
        match &expr.kind {
            Kind::Binary(op) => self.binary(op, [all[0], all[1]]),
            Kind::Case { .. } => {
                let results = all.iter().enumerate().filter(|(nth, _)| expr.is_case_result(*nth));
                alternatives::common(results.map(|it| *it.1))
            }
            Kind::Array => alternatives::common(all).implied().array(),
            Kind::Subscript => of_subscript(all[0], &expr.args[1]),
            Kind::Call(call) | Kind::Aggregate(call) | Kind::Window(call) => {
                self.call(call, &all[..call.arguments.len()])
            }
            Kind::Unnest => operands[0].element(),
            Kind::Internal(function) => of_internal(*function, operands),
            Kind::Named(_) => resolved(all[0]),
            _ => operands[0].clone(),
        }
    }
}
