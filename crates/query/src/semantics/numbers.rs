//! Numeric types of arithmetic, comparisons, casts and rounding.
//!
//! A literal is exact beside a decimal. Beside integers and other literals it is computed exactly
//! too, and the result is a double: [`AsDouble`] marks it, so that the next operator can go on with
//! the exact value. A decimal beside a float becomes a double.

use crate::mode::SqlMode;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{Expr, Operator, binary_expr, cast, lit};

use super::arithmetic::{AsDouble, Quotient, RoundNumeric};
use super::function::Function as _;
use super::literals::Decimal;
use super::operand::{Kind, Operand, Scope, has};
use super::rewrite::replace;

/// The most digits of a `Decimal128`.
const PRECISION_MAX: i32 = 38;
/// The decimal places of a quotient, where its integer digits leave room for them.
const QUOTIENT_SCALE: i32 = 16;
/// A product with more decimal places gets 256 bits: 128 would overflow at a few million.
const PRODUCT_SCALE_MAX: i32 = 30;

/// The digits of an integer or decimal type.
#[derive(Debug, Clone, Copy, Default)]
struct Digits {
    whole: i32,
    scale: i32,
}

impl Digits {
    fn of(data_type: &DataType) -> Self {
        let whole = match data_type {
            DataType::Decimal128(precision, scale) | DataType::Decimal256(precision, scale) => {
                let scale = i32::from(*scale);
                return Self { whole: i32::from(*precision) - scale, scale };
            }
            DataType::Int8 | DataType::UInt8 => 3,
            DataType::Int16 | DataType::UInt16 => 5,
            DataType::Int32 | DataType::UInt32 => 10,
            DataType::Null => 0,
            _ => 20,
        };
        Self { whole, scale: 0 }
    }

    fn max(self, other: Self) -> Self {
        Self { whole: self.whole.max(other.whole), scale: self.scale.max(other.scale) }
    }

    fn precision(self) -> i32 {
        self.whole + self.scale
    }

    /// Returns the decimal type for these digits, with at most `limit` of them.
    fn data_type(self, limit: i32) -> DataType {
        let precision = u8::try_from(self.precision().clamp(1, limit)).expect("it is clamped");
        let scale = i8::try_from(self.scale.min(limit)).expect("a scale of a decimal");
        match i32::from(precision) <= PRECISION_MAX {
            true => DataType::Decimal128(precision, scale),
            false => DataType::Decimal256(precision, scale),
        }
    }
}

fn digits_of(operand: &Operand<'_>) -> Digits {
    Digits::of(&operand.exact_type)
}

fn common_digits(operands: &[Operand<'_>]) -> Digits {
    operands.iter().map(digits_of).fold(Digits::default(), Digits::max)
}

fn cast_exactly(operands: &mut [Operand<'_>], to: &DataType) {
    for operand in operands {
        operand.make_exact();
        operand.cast_to(to);
    }
}

/// Gives numbers that are compared one type that holds them all.
pub(super) fn compare_numbers(operands: &mut [Operand<'_>]) -> bool {
    if has(operands, Kind::Other) {
        return false;
    }
    if has(operands, Kind::Float) || has(operands, Kind::Approximate) {
        // A string takes the type of a real, and a number does not.
        let is_real = |operand: &Operand<'_>| {
            operand.data_type == DataType::Float32
                || matches!(operand.kind, Kind::Text | Kind::Null)
        };
        return !operands.iter().all(is_real) && to_doubles(operands);
    }
    let is_exact = has(operands, Kind::Decimal) || has(operands, Kind::Exact);
    if is_exact {
        cast_exactly(operands, &common_digits(operands).data_type(76));
    }
    is_exact
}

/// Gives alternatives for one value their common type, as for `CASE` and `UNION`.
///
/// Returns whether they changed, and whether they are now decimals that stand for a double.
pub(super) fn unify_numbers(operands: &mut [Operand<'_>]) -> (bool, bool) {
    let is_read = read_strings(operands);
    let (is_changed, is_double) = unify_typed(operands);
    (is_read || is_changed, is_double)
}

/// Reads string literals that spell numbers as the integers or floats beside them. DataFusion
/// would make text of all.
fn read_strings(operands: &mut [Operand<'_>]) -> bool {
    let number = [Kind::Float, Kind::Approximate, Kind::Exact, Kind::Integer]
        .into_iter()
        .find_map(|kind| operands.iter().find(|operand| operand.kind == kind));
    let Some((kind, to)) = number.map(|it| (it.kind, it.data_type.clone())) else { return false };
    let fits = |text: &Operand<'_>| match (text.literal, text.expr.as_literal()) {
        (Some(decimal), _) => kind != Kind::Integer || decimal.scale == 0,
        (None, value) => {
            let text = value.and_then(|value| value.try_as_str().flatten());
            kind == Kind::Float && text.is_some_and(|text| text.parse::<f64>().is_ok())
        }
    };
    let mut texts = operands.iter().filter(|operand| operand.kind == Kind::Text).peekable();
    let is_read = texts.peek().is_some()
        && texts.all(fits)
        && !has(operands, Kind::Other)
        && !has(operands, Kind::Decimal);
    for text in operands.iter_mut().filter(|operand| is_read && operand.kind == Kind::Text) {
        text.cast_to(&to);
        text.kind = kind;
    }
    is_read
}

fn unify_typed(operands: &mut [Operand<'_>]) -> (bool, bool) {
    let (has_decimal, digits) = (has(operands, Kind::Decimal), common_digits(operands));
    let is_text =
        |it: &Operand<'_>| it.kind == Kind::Text && !(has_decimal && it.literal.is_some());
    if has(operands, Kind::Other) || operands.iter().any(is_text) {
        return (false, false);
    }
    if has(operands, Kind::Float) {
        return (has_decimal && to_doubles(operands), false);
    }
    if has(operands, Kind::Approximate) {
        return (!has_decimal && to_doubles(operands), false);
    }
    let is_exact = has(operands, Kind::Exact);
    let is_wide = |operand: &Operand<'_>| matches!(operand.data_type, DataType::Decimal256(..));
    if !is_exact || operands.iter().any(is_wide) {
        return (false, false);
    }
    if !has_decimal && digits.precision() > PRECISION_MAX {
        return (to_doubles(operands), false);
    }
    cast_exactly(operands, &digits.data_type(PRECISION_MAX));
    (true, !has_decimal)
}

/// Gives the value of `lag` or `lead` a type that also holds its default.
pub(super) fn widen_for_default(both: &mut [Operand<'_>]) -> bool {
    let [value, default] = both else { return false };
    let to = match (value.kind, default.kind) {
        (Kind::Integer | Kind::Decimal, Kind::Float) => DataType::Float64,
        (Kind::Float, Kind::Float) if default.data_type == DataType::Float64 => DataType::Float64,
        (Kind::Integer | Kind::Decimal, Kind::Decimal) if value.data_type != default.data_type => {
            common_digits(both).data_type(PRECISION_MAX)
        }
        _ => return false,
    };
    both.iter_mut().fold(false, |is_changed, operand| operand.cast_to(&to) | is_changed)
}

/// Scales both sides to integers, so that only the division rounds: `0.3 / 0.1` is 3.
fn divide_as_integers(sides: &mut [Operand<'_>; 2], digits: Digits) -> bool {
    let is_whole = |side: &Operand<'_>| match side.literal {
        Some(decimal) => decimal.unscaled % 10_i128.pow(decimal.scale.into()) == 0,
        None => side.kind == Kind::Integer,
    };
    if sides.iter().all(is_whole) || digits.precision() + digits.scale + 2 > PRECISION_MAX {
        return false;
    }
    let factor = Decimal { unscaled: 10_i128.pow(digits.scale.unsigned_abs()), scale: 0 };
    for side in sides {
        side.make_exact();
        replace(side.expr, |exact| AsDouble.call(vec![exact * lit(factor.scalar())]));
    }
    true
}

fn quotient(
    sides: &mut [Operand<'_>; 2],
    left: Digits,
    right: Digits,
    mode: &SqlMode,
) -> Option<Expr> {
    sides.iter_mut().for_each(Operand::make_exact);
    if left.precision().max(right.precision()) > PRECISION_MAX || left.scale.min(right.scale) < 0 {
        return None;
    }
    sides[0].cast_to(&left.data_type(PRECISION_MAX));
    sides[1].cast_to(&right.data_type(PRECISION_MAX));
    let whole = left.whole + right.scale;
    let scale = match mode.is_postgresql() {
        // The types of sums have far more digits than their values.
        true => QUOTIENT_SCALE.max(left.scale).max(right.scale),
        false => (PRECISION_MAX - whole).min(QUOTIENT_SCALE).max(left.scale + 4),
    };
    let to = Digits { whole, scale }.data_type(PRECISION_MAX);
    Some(Quotient { to }.call(sides.iter_mut().map(|side| std::mem::take(side.expr)).collect()))
}

impl Scope<'_> {
    /// Types `+`, `-`, `*`, `/` and `%` between numbers.
    pub(super) fn type_arithmetic(&self, expr: &mut Expr) -> bool {
        let Expr::BinaryExpr(binary) = expr else { return false };
        let op = binary.op;
        let sides = &mut [self.operand(&mut binary.left), self.operand(&mut binary.right)];
        let (has_decimal, has_exact) = (has(sides, Kind::Decimal), has(sides, Kind::Exact));
        if [Kind::Other, Kind::Text, Kind::Null].into_iter().any(|kind| has(sides, kind)) {
            return false;
        }
        if has(sides, Kind::Float) || has(sides, Kind::Approximate) {
            return has_decimal && to_doubles(sides);
        }
        if !has_decimal && !has_exact {
            // PostgreSQL's `extract` gives a `numeric`, whose division does not truncate.
            let is_numeric = op == Operator::Divide && sides.iter().any(|it| has_extract(it.expr));
            return match is_numeric {
                true => to_doubles(sides),
                false => self.sign_count(&mut sides[0]) | self.sign_count(&mut sides[1]),
            };
        }
        let (left, right) = (digits_of(&sides[0]), digits_of(&sides[1]));
        if op == Operator::Divide {
            if !has_decimal {
                return divide_as_integers(sides, left.max(right));
            }
            let Some(quotient) = quotient(sides, left, right, &self.mode) else { return true };
            *expr = quotient;
            return true;
        }
        let result = match op {
            Operator::Multiply => {
                Digits { whole: left.whole + right.whole + 1, scale: left.scale + right.scale }
            }
            _ => Digits { whole: left.max(right).whole + 1, ..left.max(right) },
        };
        let fits = result.precision() <= PRECISION_MAX;
        let is_wide = op == Operator::Multiply && !fits && result.scale > PRODUCT_SCALE_MAX;
        if !(has_decimal || fits) || !(has_exact || is_wide) {
            return false;
        }
        for (side, digits) in sides.iter_mut().zip([left, right]) {
            side.make_exact();
            if is_wide {
                side.cast_to(
                    &Digits { whole: digits.whole.max(39 - digits.scale), ..digits }.data_type(76),
                );
            }
        }
        if !has_decimal {
            replace(expr, |exact| AsDouble.call(vec![exact]));
        }
        true
    }

    /// Has a cast, or a concatenation for `Utf8`, read the exact value of its operand.
    pub(super) fn type_cast(&self, expr: &mut Expr, to: &DataType) -> bool {
        if *to == DataType::Float64 || !(to.is_numeric() || to.is_string()) {
            return false;
        }
        let mut operand = self.operand(expr);
        match operand.kind {
            Kind::Exact => operand.make_exact(),
            // A `numeric` rounds half away from zero, and a float half to even.
            Kind::Approximate if to.is_integer() => {
                replace(expr, |double| RoundNumeric.call(vec![double, lit(0_i32)]));
            }
            _ => return false,
        }
        true
    }

    pub(super) fn type_negation(&self, expr: &mut Expr) -> bool {
        let Expr::Negative(inner) = expr else { return false };
        let mut operand = self.operand(inner);
        if operand.kind == Kind::Exact {
            operand.make_exact();
            replace(expr, |exact| AsDouble.call(vec![exact]));
            return true;
        }
        self.sign_count(&mut operand)
    }

    /// Types the functions that round, and those that DataFusion computes in their argument's scale.
    pub(super) fn type_function(&self, expr: &mut Expr) -> bool {
        let Expr::ScalarFunction(ScalarFunction { func, args }) = expr else { return false };
        let name = func.name();
        if matches!(name, "power" | "log") {
            let mut operands = self.operands(args);
            return has(&operands, Kind::Decimal) && to_doubles(&mut operands);
        }
        if !matches!(name, "abs" | "ceil" | "floor" | "round" | "trunc") {
            return false;
        }
        let Some((first, places)) = args.split_first_mut() else { return false };
        if let ("round", Some(count), [only]) = (name, literal_places(places), &mut *places) {
            // The scale of the result depends on it only as long as type coercion adds no cast.
            *only = lit(count);
        }
        let mut value = self.operand(first);
        let (kind, digits) = (value.kind, digits_of(&value));
        let is_exact = kind == Kind::Exact && digits.precision() < PRECISION_MAX;
        if is_exact {
            value.make_exact();
        }
        if is_exact || (kind == Kind::Decimal && matches!(name, "ceil" | "floor")) {
            // Rounding up may need one more digit.
            let limit = if digits.precision() <= PRECISION_MAX { PRECISION_MAX } else { 76 };
            value.cast_to(&Digits { whole: digits.whole + 1, ..digits }.data_type(limit));
        }
        match (name, kind) {
            ("round", Kind::Approximate) if places.len() <= 1 => {
                let places = cast(places.first().cloned().unwrap_or(lit(0)), DataType::Int32);
                *expr = RoundNumeric.call(vec![std::mem::take(value.expr), places]);
            }
            ("trunc", _) if is_exact || kind == Kind::Decimal => match literal_places(places) {
                Some(places) => *expr = truncated(value.expr, places),
                None => return value.cast_to(&DataType::Float64),
            },
            // DataFusion would take a real.
            ("trunc", Kind::Integer) => return value.cast_to(&DataType::Float64),
            _ if is_exact || kind == Kind::Decimal => {}
            _ => return name == "round",
        }
        if is_exact {
            replace(expr, |exact| AsDouble.call(vec![exact]));
        }
        true
    }
}

/// Gives the average of a decimal the places of a quotient. DataFusion adds four to its argument's.
pub(super) fn widen_for_average(value: &mut Operand<'_>, mode: &SqlMode) -> bool {
    /// The digits that the sum and the four further places need.
    const RESERVED: i32 = 13;
    let digits = digits_of(value);
    let room =
        if mode.is_postgresql() { PRECISION_MAX } else { PRECISION_MAX - RESERVED - digits.whole };
    let scale = room.min(QUOTIENT_SCALE - 4);
    value.kind == Kind::Decimal
        && scale > digits.scale
        && value.cast_to(&Digits { scale, ..digits }.data_type(PRECISION_MAX))
}

fn has_extract(integer: &Expr) -> bool {
    match integer {
        Expr::BinaryExpr(binary) => has_extract(&binary.left) || has_extract(&binary.right),
        Expr::Negative(inner) => has_extract(inner),
        _ => matches!(integer, Expr::ScalarFunction(call) if call.name() == "date_part"),
    }
}

fn literal_places(args: &[Expr]) -> Option<i32> {
    match args {
        [] => Some(0),
        [Expr::Literal(ScalarValue::Int32(Some(places @ -30..=30)), _)] => Some(*places),
        [Expr::Literal(ScalarValue::Int64(Some(places @ -30..=30)), _)] => {
            (*places).try_into().ok()
        }
        _ => None,
    }
}

/// Returns `trunc(value, places)` for a decimal.
fn truncated(value: &Expr, places: i32) -> Expr {
    let step = Decimal::parse(&format!("1e{}", -places)).expect("it has at most 31 digits");
    value.clone() - binary_expr(value.clone(), Operator::Modulo, lit(step.scalar()))
}

pub(super) fn to_doubles(operands: &mut [Operand<'_>]) -> bool {
    let mut is_changed = false;
    for operand in operands {
        is_changed |= match operand.kind {
            Kind::Integer | Kind::Decimal => {
                replace(operand.expr, |exact| AsDouble.call(vec![exact]));
                operand.data_type = DataType::Float64;
                true
            }
            _ => operand.cast_to(&DataType::Float64),
        };
    }
    is_changed
}
