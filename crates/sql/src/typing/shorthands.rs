//! Shorthands, written out as the comparisons that they stand for. Each is then typed by itself.

use arrow::datatypes::DataType;
use sqlparser::ast::BinaryOperator as Op;

use super::Types;
use super::operators::missing;
use super::value::Value;
use crate::decorrelate::may_fail;
use crate::error::Result;
use crate::expr::{Expr, Internal, Kind, Literal, Unary};
use crate::sql_type::SqlType;

pub(super) fn expanded(mut expr: Expr) -> Expr {
    let expanded = match (&expr.kind, &mut expr.args[..]) {
        (Kind::Between { is_negated }, [value, low, high]) => {
            let above = value.clone().binary(Op::GtEq, low.take());
            Some(above.and(value.take().binary(Op::LtEq, high.take())).negated_if(*is_negated))
        }
        (Kind::Binary(Op::Spaceship), [left, right]) => {
            compare_rows(left, &Kind::IsDistinct { is_negated: true }, right)
        }
        (kind @ (Kind::Binary(_) | Kind::IsDistinct { .. }), [left, right]) => {
            compare_rows(left, kind, right)
        }
        (Kind::InList { is_negated }, [value, list @ ..]) => {
            let each = list.iter().map(|row| compare_rows(value, &Kind::Binary(Op::Eq), row));
            let any = each.collect::<Option<Vec<_>>>().and_then(|it| balanced(it, &Op::Or));
            any.map(|it| it.negated_if(*is_negated))
        }
        (Kind::Unary(test @ (Unary::IsNull | Unary::IsNotNull)), [row]) => {
            row.as_row().and_then(|all| {
                balanced(all.iter().map(|it| it.clone().unary(*test)).collect(), &Op::And)
            })
        }
        // An engine may compute the arguments for the rows that the filter removes too.
        (Kind::Aggregate(call) | Kind::Window(call), all) if call.has_filter => {
            let (args, filter) = all.split_at_mut(call.arguments.len());
            let is_copied = !filter[0].is_volatile() && !filter[0].has_subquery();
            let is_guarded = is_copied && (call.order.is_empty() || !call.is_distinct);
            for arg in args.iter_mut().filter(|it| is_guarded && may_fail(it)) {
                *arg = Expr::case([filter[0].clone(), arg.take()]);
            }
            None
        }
        _ => None,
    };
    expanded.unwrap_or(expr)
}

/// Compares two row constructors by field. As structs, they would take NULL for a value.
fn compare_rows(left: &Expr, kind: &Kind, right: &Expr) -> Option<Expr> {
    let (left, right) = (left.as_row()?, right.as_row()?);
    if left.len() != right.len() {
        return None;
    }
    let each = |kind: &Kind| {
        let pairs = left.iter().zip(right);
        Vec::from_iter(pairs.map(|(left, right)| kind.clone().of([left.clone(), right.clone()])))
    };
    let strict = match kind {
        Kind::Binary(Op::Eq) | Kind::IsDistinct { is_negated: true } => {
            return balanced(each(kind), &Op::And);
        }
        Kind::Binary(Op::NotEq) | Kind::IsDistinct { .. } => return balanced(each(kind), &Op::Or),
        Kind::Binary(Op::Lt | Op::LtEq) => Kind::Binary(Op::Lt),
        Kind::Binary(Op::Gt | Op::GtEq) => Kind::Binary(Op::Gt),
        _ => return None,
    };
    // The first pair that is not equal decides.
    let earlier = each(&strict).into_iter().zip(each(&Kind::Binary(Op::Eq))).rev().skip(1);
    let last = each(kind).pop()?;
    Some(earlier.fold(last, |rest, (decides, ties)| decides.binary(Op::Or, ties.and(rest))))
}

/// Joins conditions in a tree of logarithmic depth: a list may have thousands.
fn balanced(mut conditions: Vec<Expr>, join: &Op) -> Option<Expr> {
    if conditions.len() <= 1 {
        return conditions.pop();
    }
    let second = conditions.split_off(conditions.len() / 2);
    Some(balanced(conditions, join)?.binary(join.clone(), balanced(second, join)?))
}

/// Returns whether the arguments of `array_has` begin with an array that is written out.
pub(super) fn has_list(args: &[Expr]) -> bool {
    matches!(args, [list, _] if list.kind == Kind::Array || list.function() == "make_array")
}

impl Types<'_> {
    /// Types `array_has` over a list as `IN`, so that numbers and times of any precision match.
    pub(super) fn listed(&self, mut args: Vec<Expr>) -> Result<Value> {
        let value = self.operand(args.remove(1), false)?;
        let list = args.remove(0).args.into_iter().map(|it| self.operand(it, false));
        let mut list = list.collect::<Result<Vec<_>>>()?;
        if list.is_empty() {
            return Ok(Literal::Boolean(false).into());
        }
        if list.iter().any(|it| it.own.is_nested()) {
            return self.call_of("array_has", vec![self.array(list)?, value]);
        }
        list.insert(0, value);
        self.node(Kind::InList { is_negated: false }, list)
    }

    /// Compares a value with `ANY` or `ALL` elements of a computed array.
    pub(super) fn quantified(&self, op: &Op, is_all: bool, mut sides: Vec<Value>) -> Result<Value> {
        let (mut value, mut array) = (sides.remove(0), sides.remove(0));
        let op = match (op, is_all) {
            (Op::Eq, true) | (Op::NotEq, false) => Op::NotEq,
            (Op::Eq | Op::NotEq, _) => Op::Eq,
            (Op::Lt, false) | (Op::GtEq, true) => Op::Lt,
            (Op::LtEq, false) | (Op::Gt, true) => Op::LtEq,
            (Op::Gt, false) | (Op::LtEq, true) => Op::Gt,
            (Op::GtEq, false) | (Op::Lt, true) => Op::GtEq,
            _ => return missing(&[&value.type_name(), &op.to_string(), &array.type_name()]),
        };
        if op == Op::Eq {
            self.unify_element(&mut array, &mut value);
        }
        let against = |extreme| {
            self.binary(&op, [value.clone(), self.call_of(extreme, vec![array.clone()])?])
        };
        let is_found = match op {
            Op::Eq => self.call_of("array_has", vec![array.clone(), value.clone()])?,
            Op::Gt | Op::GtEq => against("array_min")?,
            Op::Lt | Op::LtEq => against("array_max")?,
            _ => self.binary(&Op::Or, [against("array_min")?, against("array_max")?])?,
        };
        let any = Value::internal(Internal::AnyOf, [is_found, array], DataType::Boolean);
        Ok(Value { expr: any.expr.negated_if(is_all), own: SqlType::BOOLEAN })
    }
}
