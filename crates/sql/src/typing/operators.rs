//! The types of binary operators, and the functions of the library that some of them are.

use alluvium_functions::Type;
use alluvium_types::TextFormat;
use arrow::datatypes::DataType;
use sqlparser::ast::BinaryOperator as Op;

use super::alternatives::{fits, wider};
use super::documents::are_documents;
use super::times::{is_span, is_time, time_to_span};
use super::value::{Class, Value};
use super::{Types, comparisons, library, numbers, vectors};
use crate::error::{Result, invalid};
use crate::expr::{Expr, Internal, Kind};
use crate::sql_type::{SqlType, any_vector, is_vector};
use crate::types::INTERVAL;

pub(super) fn is_comparison(op: &Op) -> bool {
    matches!(op, Op::Eq | Op::NotEq | Op::Lt | Op::LtEq | Op::Gt | Op::GtEq)
}

pub(crate) fn is_arithmetic(op: &Op) -> bool {
    matches!(op, Op::Plus | Op::Minus | Op::Multiply | Op::Divide | Op::Modulo)
}

pub(crate) fn is_bitwise(op: &Op) -> bool {
    matches!(
        op,
        Op::BitwiseAnd
            | Op::BitwiseOr
            | Op::BitwiseXor
            | Op::PGBitwiseXor
            | Op::Xor
            | Op::PGBitwiseShiftLeft
            | Op::PGBitwiseShiftRight
    )
}

fn is_regex_match(op: &Op) -> bool {
    matches!(op, Op::PGRegexMatch | Op::PGRegexIMatch | Op::PGRegexNotMatch | Op::PGRegexNotIMatch)
}

/// Returns whether an operator measures the distance of two vectors, whatever its operands are.
pub(super) fn is_distance(op: &Op) -> bool {
    matches!(op, Op::LtDashGt) || matches!(op, Op::Custom(it) if it == "<#>" || it == "<+>")
}

/// Refuses an operator between, or before, the names of some types.
pub(super) fn missing<T>(words: &[&str]) -> Result<T> {
    invalid(format!("operator does not exist: {}", words.join(" ")))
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
pub(crate) fn function_of(op: &Op, sides: [&SqlType; 2]) -> Option<(&'static str, bool)> {
    let plain = |nth: usize| Type::of(&sides[nth].data_type(), None);
    operator_function(op, &|| plain(0), &|| plain(1))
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

/// Returns the start and the end of a row of two.
fn period(row: Value) -> Option<[Value; 2]> {
    let (SqlType::Row(types), Some(_)) = (row.own, row.expr.as_row()) else { return None };
    let fields = row.expr.args.into_iter().zip(types).map(|(expr, (_, own))| Value { expr, own });
    Vec::from_iter(fields).try_into().ok()
}

impl Types<'_> {
    pub(super) fn binary(&self, op: &Op, mut sides: [Value; 2]) -> Result<Value> {
        if matches!(op, Op::AtArrow | Op::ArrowAt | Op::PGOverlap) {
            self.read_beside_array(&mut sides, false);
        }
        if let Some((name, is_swapped)) = function_of(op, sides.each_ref().map(|it| &it.own)) {
            sides.rotate_left(is_swapped.into());
            return self.library_operator(name, sides);
        }
        let has_vector = sides.iter().any(|it| it.own.is(is_vector));
        let own = match op {
            _ if is_distance(op) || (has_vector && *op == Op::Spaceship) => {
                vectors::cast_each(&mut sides);
                SqlType::DOUBLE
            }
            Op::Plus | Op::Minus | Op::Multiply if has_vector => {
                vectors::cast_each(&mut sides);
                let mut types = sides.iter().map(Value::data_type);
                SqlType::Plain(types.find(|it| *it != any_vector()).unwrap_or_else(any_vector))
            }
            _ if is_comparison(op) || *op == Op::Spaceship => {
                if has_vector {
                    vectors::cast_each(&mut sides);
                }
                self.compare(&mut sides, matches!(op, Op::Lt | Op::LtEq | Op::Gt | Op::GtEq))?;
                SqlType::BOOLEAN
            }
            _ if is_arithmetic(op) => return self.sum_or_product(op, sides),
            _ if is_bitwise(op) => {
                let integers = sides.iter().filter(|it| it.class() == Class::Integer);
                integers.fold(SqlType::Unknown, |common, it| wider(common, &it.own))
            }
            Op::StringConcat => return self.concatenation(sides),
            _ if is_regex_match(op) => return self.regex_match(op, sides),
            Op::PGExp => return Ok(self.power(sides)),
            Op::PGStartsWith => return self.call_of("starts_with", sides.into()),
            Op::Overlaps if let [Some(one), Some(other)] = sides.clone().map(period) => {
                return self.call_of("overlaps", one.into_iter().chain(other).collect());
            }
            Op::And | Op::Or => {
                sides.iter_mut().for_each(|it| it.read_as(&DataType::Boolean));
                SqlType::BOOLEAN
            }
            _ => {
                if matches!(op, Op::AtArrow | Op::ArrowAt) {
                    comparisons::check_call("array_has_all", &sides)?;
                }
                SqlType::BOOLEAN
            }
        };
        Ok(Value::of(Kind::Binary(op.clone()), sides, own))
    }

    fn library_operator(&self, mut name: &str, mut sides: [Value; 2]) -> Result<Value> {
        match name {
            "interval_mul" | "interval_div" if sides[1].data_type().is_string() => {
                sides[1].cast_to(&DataType::Float64);
            }
            "jsonb_delete" if sides[0].own.format().is_none() => {
                return missing(&["text", "-", &sides[1].type_name()]);
            }
            "arraycontains" => {
                comparisons::check_call("array_has_all", &sides)?;
                if library::overload(name, &sides).is_none() {
                    name = "array_has_all";
                }
            }
            _ => {}
        }
        self.call_of(name, sides.into())
    }

    fn sum_or_product(&self, op: &Op, mut sides: [Value; 2]) -> Result<Value> {
        for (nth, other) in [(0, 1), (1, 0)] {
            let to = match &sides[other].own {
                SqlType::Unknown if sides[other].string().is_none() => SqlType::BIGINT,
                own => operand_beside(op, own),
            };
            if sides[nth].class() == Class::Null && to.is(DataType::is_primitive) {
                sides[nth] = Value { own: to.clone(), ..sides[nth].take().cast(&to.data_type()) };
            }
        }
        let [are_numbers, are_times] =
            [DataType::is_numeric, is_time].map(|test| sides.each_ref().map(|it| it.own.is(test)));
        let has_span = sides.iter().any(|it| it.own.is(is_span));
        Ok(match (op, are_numbers, are_times) {
            (_, [true, true], _) => self.arithmetic(op, sides),
            (Op::Plus | Op::Minus, [true, _] | [_, true], _) if has_span => {
                return missing(&[&sides[0].type_name(), &op.to_string(), &sides[1].type_name()]);
            }
            (Op::Plus | Op::Minus, ..) => self.time_arithmetic(op, sides),
            (Op::Multiply | Op::Divide, [_, true], [true, _])
            | (Op::Multiply, [true, _], [_, true]) => {
                sides.iter_mut().for_each(time_to_span);
                return self.binary(op, sides);
            }
            _ => Value::of(Kind::Binary(op.clone()), sides, SqlType::Unknown),
        })
    }

    fn power(&self, sides: [Value; 2]) -> Value {
        let mut args = Vec::from(sides);
        args.iter_mut().for_each(|it| it.read_as(&DataType::Float64));
        let call = crate::Call::named("power", 2);
        let exact = self.is_revised().then(|| self.mathematical(&call, &mut args));
        exact.flatten().unwrap_or_else(|| {
            Value::internal(Internal::FloatFunction("power"), args, DataType::Float64)
        })
    }

    fn concatenation(&self, mut sides: [Value; 2]) -> Result<Value> {
        if sides.iter().any(|it| 0 < it.own.depth()) {
            return Ok(self.array_concatenation(sides));
        }
        if are_documents(&sides) {
            let joined = self.call_of("jsonb_concat", sides.into())?;
            return Ok(Value { own: SqlType::Formatted(TextFormat::Jsonb), ..joined });
        }
        let is_bytes = |it: &Value| it.own.is(DataType::is_binary);
        let own = match sides.iter().find(|it| is_bytes(it)).map(|it| it.own.clone()) {
            Some(bytes) if sides.iter().all(|it| is_bytes(it) || it.own == SqlType::Unknown) => {
                sides.iter_mut().for_each(|it| it.cast_to(&bytes.data_type()));
                bytes
            }
            _ => SqlType::TEXT,
        };
        if own == SqlType::TEXT && !sides.iter().any(|it| it.own.is_nested()) {
            sides
                .iter_mut()
                .filter(|it| it.expr == Expr::NULL)
                .for_each(|it| it.cast_to(&DataType::Utf8));
            self.concatenated(&mut sides)?;
        }
        Ok(Value::of(Kind::Binary(Op::StringConcat), sides, own))
    }

    fn array_concatenation(&self, mut sides: [Value; 2]) -> Value {
        let deeper = usize::from(sides[0].own.depth() < sides[1].own.depth());
        if self.is_revised() && sides[1 - deeper].expr == Expr::NULL {
            return sides[deeper].take();
        }
        let (array, other) = (&sides[deeper].own, &sides[1 - deeper].own);
        let element = match array.innermost() {
            own if own.format().is_some_and(|it| !fits(&sides[0], it)) => SqlType::TEXT,
            own if own.is_text() => own.clone(),
            own => wider(own.clone(), other.innermost()),
        };
        let of_depth = |depth| (0..depth).fold(element.clone().implied(), |it, _| it.array());
        let own = of_depth(array.depth());
        if sides.iter().all(|it| it.own.innermost().is(DataType::is_numeric)) {
            let types = sides.each_ref().map(|it| it.own.innermost().data_type());
            if numbers::wider(&types[0], &types[1]).is_decimal() {
                sides.iter_mut().for_each(|it| it.cast_to(&of_depth(it.own.depth()).data_type()));
            }
        }
        Value::of(Kind::Binary(Op::StringConcat), sides, own)
    }
}
