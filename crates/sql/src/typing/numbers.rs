//! Arithmetic on numbers, and their common types.
//!
//! A literal is exact beside a decimal. Beside integers and other literals it is computed exactly
//! too, and the result is a double from which the next operator goes back to the exact value. A
//! decimal beside a float becomes a double.

use arrow::datatypes::DataType;
use sqlparser::ast::BinaryOperator as Op;

use super::Types;
use super::value::{Class, Value, has};
use crate::decimal::Decimal;
use crate::expr::{Evaluator, Expr, Internal, Kind, Literal, Unary};
use crate::internal::Underflow;
use crate::sql_type::SqlType;

/// The most digits of a decimal of 128 bits, and of 256.
pub(super) const NARROW: i32 = 38;
pub(super) const WIDE: i32 = 76;
/// The decimal places of a quotient, where its integer digits leave room for them.
const QUOTIENT_SCALE: i32 = 16;
/// The most places of a quotient of wide decimals.
const QUOTIENT_SCALE_MAX: i32 = 20;
/// A product with more places gets 256 bits, in the default dialect and in that of PostgreSQL.
const NARROW_PRODUCT_SCALES: [i32; 2] = [30, 20];
/// In the PostgreSQL dialect, a factor is rounded so that a product has at most these places.
const PRODUCT_SCALE_MAX: i32 = 50;

/// The digits of an integer or a decimal, before and after the point.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Digits {
    pub(super) whole: i32,
    pub(super) scale: i32,
}

impl Digits {
    pub(super) fn of(data_type: &DataType) -> Self {
        let whole = match data_type {
            DataType::Decimal32(all, scale)
            | DataType::Decimal64(all, scale)
            | DataType::Decimal128(all, scale)
            | DataType::Decimal256(all, scale) => {
                let scale = i32::from(*scale);
                return Self { whole: i32::from(*all) - scale, scale };
            }
            DataType::Int8 | DataType::UInt8 => 3,
            DataType::Int16 | DataType::UInt16 => 5,
            DataType::Int32 | DataType::UInt32 => 10,
            DataType::Null => 0,
            // Beside a decimal, a float stands for a `numeric` of these digits.
            DataType::Float16 | DataType::Float32 => return Self { whole: 7, scale: 7 },
            DataType::Float64 => return Self { whole: 15, scale: 15 },
            _ => 20,
        };
        Self { whole, scale: 0 }
    }

    pub(super) fn of_value(value: &Value) -> Self {
        Self::of(&value.exact_type())
    }

    fn of_all(values: &[Value]) -> Self {
        values.iter().map(Self::of_value).fold(Self::default(), Self::max)
    }

    pub(super) fn max(self, other: Self) -> Self {
        Self { whole: self.whole.max(other.whole), scale: self.scale.max(other.scale) }
    }

    pub(super) fn precision(self) -> i32 {
        self.whole + self.scale
    }

    /// Returns the decimal type for these digits, with at most `limit` of them.
    pub(super) fn decimal(self, limit: i32) -> DataType {
        self.of_width(limit, NARROW < self.precision().min(limit))
    }

    fn of_width(self, limit: i32, is_wide: bool) -> DataType {
        let precision = u8::try_from(self.precision().clamp(1, limit)).expect("it is clamped");
        let scale = i8::try_from(self.scale.clamp(-limit, limit)).expect("it is clamped");
        match is_wide {
            true => DataType::Decimal256(precision, scale),
            false => DataType::Decimal128(precision, scale),
        }
    }

    /// Returns the digits that Arrow gives to the result of an operator.
    fn of_result(op: &Op, left: Self, right: Self) -> Self {
        let both = left.max(right);
        match op {
            Op::Multiply => {
                Self { whole: left.whole + right.whole + 1, scale: left.scale + right.scale }
            }
            Op::Divide => Self { whole: left.whole + right.scale, scale: left.scale + 4 },
            Op::Modulo => Self { whole: left.whole.min(right.whole), ..both },
            _ => Self { whole: both.whole + 1, ..both },
        }
    }
}

/// Returns whether a type has decimals with at least the places of a quotient.
pub(crate) fn has_long_scale(own: &SqlType) -> bool {
    own.innermost().is(|it| it.is_decimal() && QUOTIENT_SCALE <= Digits::of(it).scale)
}

fn is_wide(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Decimal256(..))
}

/// Returns the most digits of the decimals that are as wide as a type.
pub(super) fn limit_of(data_type: &DataType) -> i32 {
    if is_wide(data_type) { WIDE } else { NARROW }
}

/// Returns the type that holds the values of two. A float beside a decimal stands for a `numeric`.
pub(super) fn wider(one: &DataType, other: &DataType) -> DataType {
    let (both, width) = ([one, other], |it: &DataType| it.primitive_width().unwrap_or(0));
    if both.iter().any(|it| it.is_floating()) && !both.iter().any(|it| it.is_decimal()) {
        let floats = both.into_iter().filter(|it| it.is_floating());
        return floats.max_by_key(|it| width(it)).expect("one is a float").clone();
    }
    if one.is_integer() && other.is_integer() {
        if one.is_signed_integer() == other.is_signed_integer() {
            return if width(one) < width(other) { other } else { one }.clone();
        }
        let needed = |it: &DataType| width(it) * if it.is_signed_integer() { 1 } else { 2 };
        match needed(one).max(needed(other)) {
            2 => return DataType::Int16,
            4 => return DataType::Int32,
            8 => return DataType::Int64,
            _ => {}
        }
    }
    Digits::of(one).max(Digits::of(other)).decimal(limit_of(one).max(limit_of(other)))
}

/// Returns the type of a number that is computed from some values, with what they have in common.
pub(super) fn derived(to: &DataType, values: &[Value]) -> SqlType {
    let unsigned = || values.iter().filter(|it| it.data_type() == DataType::UInt64);
    match to {
        DataType::Float64 if !has(values, Class::Float) => SqlType::APPROXIMATE,
        DataType::UInt64 if unsigned().map(|it| it.own == SqlType::Count).min() == Some(true) => {
            SqlType::Count
        }
        _ => SqlType::of(to).unsized_if(values.iter().any(|it| it.own.is_unsized())),
    }
}

pub(super) fn to_doubles(values: &mut [Value]) {
    for value in values {
        match value.class() {
            Class::Integer | Class::Decimal => *value = value.take().into_double(),
            _ => value.cast_to(&DataType::Float64),
        }
    }
}

pub(super) fn cast_exactly(values: &mut [Value], to: &DataType) {
    for value in values {
        value.make_exact();
        value.cast_to(to);
    }
}

/// Gives numbers that are compared one type that holds them all.
pub(super) fn compare(values: &mut [Value]) {
    if has(values, Class::Other) {
        return;
    }
    if has(values, Class::Float) || has(values, Class::Approximate) {
        // A string takes the type of a real, and a number does not.
        let is_real = |it: &Value| {
            it.data_type() == DataType::Float32 || matches!(it.class(), Class::String | Class::Null)
        };
        if !values.iter().all(is_real) {
            to_doubles(values);
        }
    } else if has(values, Class::Decimal) || has(values, Class::Exact) {
        cast_exactly(values, &Digits::of_all(values).decimal(WIDE));
    }
}

/// Converts the alternatives for one value that are exact, or are beside a float. Returns whether
/// they are now decimals that stand for a double.
pub(super) fn unify(values: &mut [Value]) -> bool {
    read_strings(values);
    let (has_decimal, digits) = (has(values, Class::Decimal), Digits::of_all(values));
    let is_text = |it: &Value| it.string().is_some() && !(has_decimal && it.decimal().is_some());
    if has(values, Class::Other) || values.iter().any(is_text) {
        return false;
    }
    let (has_float, has_exact) = (has(values, Class::Float), has(values, Class::Exact));
    if has_float || has(values, Class::Approximate) {
        // Such a literal has too many digits for a decimal.
        let has_long =
            values.iter().any(|it| matches!(it.expr.kind, Kind::Literal(Literal::Double(_))));
        if has_float == has_decimal || (has_long && has_decimal) {
            to_doubles(values);
        }
        return false;
    }
    if !has_exact || values.iter().any(|it| is_wide(&it.data_type())) {
        return false;
    }
    if !has_decimal && NARROW < digits.precision() {
        to_doubles(values);
        return false;
    }
    cast_exactly(values, &digits.decimal(NARROW));
    !has_decimal
}

/// Reads string literals that spell numbers as the integers or floats beside them.
fn read_strings(values: &mut [Value]) {
    if !has(values, Class::String) || has(values, Class::Other) || has(values, Class::Decimal) {
        return;
    }
    let number = [Class::Float, Class::Approximate, Class::Exact, Class::Integer]
        .into_iter()
        .find_map(|class| Some((class, values.iter().find(|it| it.class() == class)?.own.clone())));
    let Some((class, own)) = number else { return };
    let fits = |it: &Value| match (it.string(), it.decimal()) {
        (None, _) => true,
        (_, Some(decimal)) => class != Class::Integer || decimal.scale == 0,
        (Some(text), None) => class == Class::Float && text.parse::<f64>().is_ok(),
    };
    if values.iter().all(fits) {
        for value in values.iter_mut().filter(|it| it.string().is_some()) {
            *value = Value { own: own.clone(), ..value.take().cast(&own.data_type()) };
        }
    }
}

/// Gives the value of `lag` or `lead` a type that also holds its default.
pub(super) fn widen_for_default(both: &mut [Value; 2]) {
    let to = match both.each_ref().map(Value::class) {
        [Class::Integer | Class::Decimal, Class::Float] => DataType::Float64,
        [Class::Float, Class::Float] if both[1].own == SqlType::DOUBLE => DataType::Float64,
        [Class::Integer | Class::Decimal, Class::Decimal] => {
            let digits = Digits::of_all(both);
            digits.decimal(if digits.scale < NARROW { NARROW } else { WIDE })
        }
        _ => return,
    };
    both.iter_mut().for_each(|it| it.cast_to(&to));
}

/// Applies an operator to two numbers, in the type that holds both.
pub(super) fn apply(op: &Op, mut sides: [Value; 2]) -> Value {
    let types = sides.each_ref().map(Value::data_type);
    let mut to = wider(&types[0], &types[1]);
    if to.is_decimal() {
        let is_mixed = types.iter().all(DataType::is_integer);
        let (limit, is_wide) = (limit_of(&to), is_wide(&to));
        let digits = types.each_ref().map(|it| Digits::of(if is_mixed { &to } else { it }));
        for (side, digits) in sides.iter_mut().zip(digits) {
            side.cast_to(&digits.of_width(limit, is_wide));
        }
        to = Digits::of_result(op, digits[0], digits[1]).of_width(limit, is_wide);
    }
    let own = derived(&to, &sides);
    Value::of(Kind::Binary(op.clone()), sides, own)
}

/// Returns whether an integer is computed from `extract`, which is a `numeric` in PostgreSQL.
fn has_extract(integer: &Expr) -> bool {
    match &integer.kind {
        Kind::Binary(_) | Kind::Unary(Unary::Minus) => integer.args.iter().any(has_extract),
        Kind::Call(call) => call.name == "date_part" && call.evaluator == Evaluator::Catalog,
        _ => false,
    }
}

/// Scales both sides to integers, so that only the division rounds: `0.3 / 0.1` is 3.
fn divide_as_integers(mut sides: [Value; 2]) -> Value {
    let digits = Digits::of_all(&sides);
    let is_whole = |side: &Value| match side.decimal() {
        Some(decimal) => decimal.unscaled % 10_i128.pow(decimal.scale.into()) == 0,
        None => side.class() == Class::Integer,
    };
    if !sides.iter().all(is_whole) && digits.precision() + digits.scale + 2 <= NARROW {
        let factor = Decimal { unscaled: 10_i128.pow(digits.scale.unsigned_abs()), scale: 0 };
        for side in &mut sides {
            side.make_exact();
            *side = apply(&Op::Multiply, [side.take(), factor.literal().into()]).into_double();
        }
    }
    apply(&Op::Divide, sides)
}

impl Types<'_> {
    /// Types `+`, `-`, `*`, `/` or `%` between numbers.
    pub(super) fn arithmetic(&self, op: &Op, mut sides: [Value; 2]) -> Value {
        let (has_decimal, has_exact) = (has(&sides, Class::Decimal), has(&sides, Class::Exact));
        // Clients of released versions send a double for a parameter beside `price * 1.5`, and a
        // `numeric` beside `rank() + 1`.
        let is_inexact = has(&sides, Class::Approximate) || (has_exact && self.is_for_parameters);
        if has(&sides, Class::Float) || is_inexact {
            if has_decimal {
                to_doubles(&mut sides);
            }
            return self.float_arithmetic(op, sides);
        }
        if !has_decimal && !has_exact {
            match *op == Op::Divide && sides.iter().any(|it| has_extract(&it.expr)) {
                true => to_doubles(&mut sides),
                false if self.is_for_parameters => {}
                false => sides.iter_mut().for_each(Value::sign_count),
            }
            return apply(op, sides);
        }
        let [left, right] = sides.each_ref().map(Digits::of_value);
        let result = Digits::of_result(if *op == Op::Modulo { &Op::Plus } else { op }, left, right);
        let fits = result.precision() <= NARROW;
        match op {
            Op::Divide if has_decimal => return self.quotient(sides),
            Op::Divide => return divide_as_integers(sides),
            _ if !has_decimal && !fits => return apply(op, sides),
            Op::Multiply
                if !fits
                    && NARROW_PRODUCT_SCALES[usize::from(self.is_postgresql())] < result.scale =>
            {
                self.widen_factors(&mut sides);
            }
            _ if has_exact => sides.iter_mut().for_each(Value::make_exact),
            _ => {}
        }
        if has_decimal { apply(op, sides) } else { apply(op, sides).into_double() }
    }

    /// In the PostgreSQL dialect, an operator fails in place of an infinity or a NaN.
    fn float_arithmetic(&self, op: &Op, sides: [Value; 2]) -> Value {
        if !self.is_postgresql() || *op == Op::Modulo || !has(&sides, Class::Float) {
            return apply(op, sides);
        }
        let are_real = sides.iter().all(|it| it.data_type() == DataType::Float32);
        let to = if are_real { DataType::Float32 } else { DataType::Float64 };
        Value::internal(Internal::FloatArithmetic(op.clone()), sides.map(|it| it.cast(&to)), to)
    }

    fn widen_factors(&self, sides: &mut [Value; 2]) {
        let scales = sides.each_ref().map(|it| Digits::of_value(it).scale);
        for (side, other) in sides.iter_mut().zip([scales[1], scales[0]]) {
            let Digits { whole, mut scale } = Digits::of_value(side);
            if self.is_postgresql() {
                scale = scale.min((PRODUCT_SCALE_MAX - other).max(PRODUCT_SCALE_MAX / 2));
            }
            side.make_exact();
            side.cast_to(&Digits { whole: whole.max(NARROW + 1 - scale), scale }.decimal(WIDE));
        }
    }

    fn quotient(&self, mut sides: [Value; 2]) -> Value {
        sides.iter_mut().for_each(Value::make_exact);
        let [left, right] = sides.each_ref().map(Digits::of_value);
        let is_wide = NARROW < left.precision().max(right.precision());
        let (whole, places) = (left.whole + right.scale, left.max(right).scale);
        let is_large = NARROW < left.whole && left.scale <= QUOTIENT_SCALE_MAX;
        if (is_wide && (is_large || !self.is_postgresql())) || left.scale.min(right.scale) < 0 {
            return apply(&Op::Divide, sides);
        }
        sides[0].cast_to(&left.decimal(WIDE));
        sides[1].cast_to(&right.decimal(WIDE));
        let scale = match self.is_postgresql() {
            true if is_wide => places.clamp(QUOTIENT_SCALE, QUOTIENT_SCALE_MAX),
            // The types of sums have far more digits than their values.
            true => QUOTIENT_SCALE.max(places),
            false => (NARROW - whole).min(QUOTIENT_SCALE).max(left.scale + 4),
        };
        let to = Digits { whole, scale }.decimal(NARROW);
        Value::internal(
            Internal::Quotient { to: to.clone(), underflow: Underflow::Zero },
            sides,
            to,
        )
    }

    /// Converts the argument of `sum` or `avg`, so that the result has the dialect's digits.
    pub(super) fn widen_for_total(&self, function: &str, value: &mut Value) {
        /// The digits that the sum and the four further places of an average need.
        const RESERVED: i32 = 13;
        let is_long = matches!(value.data_type(), DataType::Int64 | DataType::UInt64);
        if self.is_postgresql() && value.class() == Class::Integer && (is_long || function == "avg")
        {
            value.cast_to(&DataType::Decimal128(20, 0));
        }
        let digits = Digits::of_value(value);
        let room = if self.is_postgresql() { NARROW } else { NARROW - RESERVED - digits.whole };
        let scale = room.min(QUOTIENT_SCALE - 4);
        if function == "avg" && value.class() == Class::Decimal && digits.scale < scale {
            value.cast_to(&Digits { scale, ..digits }.decimal(NARROW));
        }
    }
}
