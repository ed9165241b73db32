//! The types of binary operators, and the functions of the library that some of them are.

use alluvium_functions::Type;
use alluvium_rows::cast::parse_interval;
use alluvium_rows::formatted::canonical_text;
use alluvium_types::TextFormat;
use arrow::datatypes::{DataType, TimeUnit};
use sqlparser::ast::BinaryOperator as Op;

use super::alternatives::{fits, is_span, wider};
use super::{Typed, Types, calls, numbers, resolved, string_of};
use crate::expr::{Expr, Kind, Literal};
use crate::sql_type::{SqlType, is_vector};
use crate::types::INTERVAL;

pub(super) fn is_comparison(op: &Op) -> bool {
    matches!(op, Op::Eq | Op::NotEq | Op::Lt | Op::LtEq | Op::Gt | Op::GtEq)
}

pub(super) fn is_condition(op: &Op) -> bool {
    is_comparison(op) || matches!(op, Op::And | Op::Or)
}

/// Returns whether an operator measures the distance of two vectors, whatever its operands are.
pub(super) fn is_distance(op: &Op) -> bool {
    matches!(op, Op::LtDashGt) || matches!(op, Op::Custom(it) if it == "<#>" || it == "<+>")
}

/// Returns the function of the library that an operator is, and whether that takes the right operand
/// first. The types of the operands are computed only if they decide.
pub fn operator_function(
    op: &Op,
    left: &dyn Fn() -> Type,
    right: &dyn Fn() -> Type,
) -> Option<(&'static str, bool)> {
    let is_text = |it| matches!(it, Type::Text | Type::Unknown);
    let is_flat =
        |it| matches!(it, Type::Array(of) if !matches!(*of, Type::Array(_) | Type::Other));
    let name = match op {
        Op::Multiply if left() == Type::Interval => "interval_mul",
        Op::Multiply if right() == Type::Interval => return Some(("interval_mul", true)),
        Op::Divide if left() == Type::Interval && right() != Type::Interval => "interval_div",
        Op::Minus => match right() {
            Type::Text | Type::Unknown | Type::Integer | Type::Bigint | Type::Array(_)
                if left() == Type::Text =>
            {
                "jsonb_delete"
            }
            _ => return None,
        },
        Op::HashMinus => "jsonb_delete_path",
        Op::Arrow => "json_member",
        Op::LongArrow => "json_member_text",
        Op::HashArrow => "json_at_path",
        Op::HashLongArrow => "json_at_path_text",
        Op::Question => "json_has_key",
        Op::QuestionPipe => "jsonb_exists_any",
        Op::QuestionAnd => "jsonb_exists_all",
        Op::AtArrow | Op::ArrowAt if is_text(left()) && is_text(right()) => "json_contains",
        Op::AtArrow | Op::ArrowAt if is_flat(left()) || is_flat(right()) => "arraycontains",
        Op::PGOverlap => "arrayoverlap",
        _ => return None,
    };
    Some((name, *op == Op::ArrowAt))
}

/// As [`operator_function`], for operands of known types.
pub(super) fn function_of(op: &Op, sides: [&SqlType; 2]) -> Option<(&'static str, bool)> {
    let plain = |nth: usize| Type::of(&sides[nth].data_type(), None);
    operator_function(op, &|| plain(0), &|| plain(1))
}

/// Returns whether some values are `jsonb`, or can be read as that beside one that is.
pub(super) fn are_documents<'a>(mut values: impl Iterator<Item = Typed<'a>> + Clone) -> bool {
    let is_json = |text| canonical_text(text, TextFormat::Jsonb).is_ok();
    values.clone().any(|(_, own)| own.is_document())
        && values.all(|(value, own)| match own {
            SqlType::Unknown => string_of(value).is_none_or(is_json),
            _ => own.is_document(),
        })
}

/// Returns the type of an operand without one, beside one of another.
pub(super) fn operand_beside(op: &Op, other: &SqlType) -> SqlType {
    match (op, other) {
        (Op::Plus, SqlType::Plain(DataType::Date32)) => SqlType::INTEGER,
        (Op::Plus, SqlType::Plain(DataType::Timestamp(..) | DataType::Time64(_))) => {
            SqlType::Plain(INTERVAL)
        }
        _ => other.clone(),
    }
}

fn concatenation(sides @ [(_, left), (_, right)]: [Typed<'_>; 2]) -> SqlType {
    let (array, other) = if left.depth() < right.depth() { (right, left) } else { (left, right) };
    let element = match array.innermost() {
        own if own.format().is_some_and(|it| !fits(sides[0], it)) => SqlType::TEXT,
        own if own.is_text() => own.clone(),
        own => wider(own.clone(), other.innermost()),
    };
    match sides.map(|it| it.1.is(DataType::is_binary)) {
        _ if 0 < array.depth() => (0..array.depth()).fold(element.implied(), |it, _| it.array()),
        _ if are_documents(sides.into_iter()) => SqlType::Formatted(TextFormat::Jsonb),
        [true, _] if right.is(DataType::is_binary) || *right == SqlType::Unknown => left.clone(),
        [_, true] if *left == SqlType::Unknown => right.clone(),
        _ => SqlType::TEXT,
    }
}

/// Returns whether an interval is a constant without a time of day.
fn is_whole_days(span: &Expr) -> bool {
    let constant = match &span.kind {
        Kind::Literal(Literal::Interval(interval)) => Some(*interval),
        Kind::Cast { .. } => span.args[0].as_text().and_then(parse_interval),
        _ => None,
    };
    constant.is_some_and(|it| it.nanoseconds == 0)
}

impl Types<'_> {
    pub(super) fn binary(&self, op: &Op, mut sides: [Typed<'_>; 2]) -> SqlType {
        let [left, right] = sides.map(|it| it.1);
        if let Some((function, is_swapped)) = function_of(op, [left, right]) {
            sides.rotate_left(is_swapped.into());
            return calls::of_library(function, &sides.map(|it| it.1.clone()));
        }
        let vector = [left, right].into_iter().find(|it| it.is(is_vector));
        match (op, vector) {
            _ if is_distance(op) => SqlType::DOUBLE,
            (Op::Spaceship, Some(_)) | (Op::PGExp, _) => SqlType::DOUBLE,
            (Op::Plus | Op::Minus | Op::Multiply, Some(vector)) => vector.clone(),
            (Op::Plus | Op::Minus | Op::Multiply | Op::Divide | Op::Modulo, _) => {
                self.arithmetic(op, sides)
            }
            (Op::StringConcat, _) => concatenation(sides),
            (
                Op::BitwiseAnd
                | Op::BitwiseOr
                | Op::BitwiseXor
                | Op::PGBitwiseXor
                | Op::Xor
                | Op::PGBitwiseShiftLeft
                | Op::PGBitwiseShiftRight,
                _,
            ) => wider(resolved(sides[0]), right),
            _ => SqlType::BOOLEAN,
        }
    }

    fn arithmetic(&self, op: &Op, sides: [Typed<'_>; 2]) -> SqlType {
        use DataType::{Date32, Duration, Time64, Timestamp};
        let of_side = |own: &SqlType, other: &SqlType| match own {
            SqlType::Unknown => operand_beside(op, other).data_type(),
            own => own.data_type(),
        };
        let both = [of_side(sides[0].1, sides[1].1), of_side(sides[1].1, sides[0].1)];
        if both.iter().all(DataType::is_numeric) {
            return SqlType::Plain(numbers::arithmetic(op, both, self.dialect));
        }
        // The date or the time comes first.
        let first = usize::from(is_span(&both[0]) || both[0].is_integer() || both[1] == Date32);
        let (time, other, span) = (&both[first], &both[1 - first], sides[1 - first].0);
        SqlType::of(&match (time, other) {
            (Date32, Date32) if self.is_postgresql() => DataType::Int32,
            (Date32, Date32) => DataType::Int64,
            (Date32 | Timestamp(..), Date32 | Timestamp(..)) => Duration(TimeUnit::Microsecond),
            (Time64(_), Time64(_)) => INTERVAL,
            (Date32, _) if other.is_integer() => Date32,
            (Date32, _) if is_whole_days(span) && !self.is_postgresql() => Date32,
            (Date32, _) => Timestamp(TimeUnit::Microsecond, None),
            _ if is_span(time) && time != other => INTERVAL,
            _ if time.is_temporal() => time.clone(),
            _ => DataType::Null,
        })
    }
}
