//! The mathematical functions whose result depends on the digits of a decimal.

use arrow::datatypes::DataType;

use super::Types;
use super::numbers::{Digits, NARROW, WIDE, limit_of, to_doubles};
use super::value::{Class, Value, has};
use crate::expr::{Call, Internal, Literal, Rounding};
use crate::sql_type::SqlType;

/// The functions that fail in the PostgreSQL dialect, in place of an infinity or a NaN.
const CHECKED: [&str; 13] = [
    "acos", "acosh", "asin", "cos", "degrees", "exp", "ln", "log", "log10", "round", "sin", "sqrt",
    "tan",
];

/// Returns the places that are asked for, if they are a constant.
fn literal_places(places: &[Value]) -> Option<i32> {
    match places {
        [] => Some(0),
        [only] => i32::try_from(only.integer()?).ok().filter(|it| (-30..=30).contains(it)),
        _ => None,
    }
}

/// Rounds a decimal without a change of its scale.
fn rounded(mut value: Value, rounding: Rounding, places: Option<Value>) -> Value {
    let digits = Digits::of_value(&value);
    value.make_exact();
    // Rounding up may need one more digit.
    let limit = limit_of(&value.data_type());
    let to = Digits { whole: digits.whole + 1, ..digits }.decimal(limit);
    let places = places.unwrap_or_else(|| Literal::Int(0).into()).cast(&DataType::Int32);
    Value::internal(Internal::Rounded(rounding), [value.cast(&to), places], to)
}

/// Returns a power of a decimal with a constant exponent, if all its digits fit.
fn exact_power([base, exponent]: &mut [Value; 2]) -> Option<Value> {
    let count = u8::try_from(exponent.integer()?).ok().filter(|it| 1 < *it)?;
    let (own, times) = (Digits::of_value(base), i32::from(count));
    let digits = Digits { whole: own.whole * times, scale: own.scale * times };
    (base.class() == Class::Decimal && 0 <= own.scale && digits.precision() <= NARROW).then(|| {
        let to = digits.decimal(NARROW);
        let power = Value::internal(Internal::Power(count, to.clone()), [base.take()], to.clone());
        Value { own: SqlType::Numeric(to), ..power }
    })
}

impl Types<'_> {
    /// Types a mathematical function of the catalog. Returns `None` for any other.
    pub(super) fn mathematical(&self, call: &Call, args: &mut Vec<Value>) -> Option<Value> {
        let name = call.name.as_str();
        if let ("ceil" | "floor" | "signum" | "trunc", [real]) = (name, &mut args[..])
            && self.is_revised()
            && real.class() == Class::Float
        {
            real.cast_to(&DataType::Float64);
        }
        match name {
            "abs" | "ceil" | "floor" | "round" | "trunc" if (1..=2).contains(&args.len()) => {
                if let Some(result) = self.rounding(call, args) {
                    return Some(result);
                }
            }
            "power"
                if self.is_revised()
                    && let Ok(both) = (&mut args[..]).try_into() =>
            {
                if let Some(power) = exact_power(both) {
                    return Some(power);
                }
            }
            "signum" if self.is_postgresql() && has(args, Class::Decimal) => {
                let sign = self.declared(call.clone(), std::mem::take(args));
                return Some(sign.cast(&DataType::Decimal128(1, 0)));
            }
            "gcd" | "lcm"
                if self.is_revised()
                    && args.iter().all(|it| {
                        it.own.is(|it| matches!(it, DataType::Int16 | DataType::Int32))
                    }) =>
            {
                return Some(
                    self.declared(call.clone(), std::mem::take(args)).cast(&DataType::Int32),
                );
            }
            // The catalog would compute in single precision.
            "atan2" if self.is_revised() && !has(args, Class::Other) => to_doubles(args),
            _ => {}
        }
        if matches!(name, "log" | "power") && has(args, Class::Decimal) {
            to_doubles(args);
        }
        let is_checked = self.is_postgresql()
            && !has(args, Class::Other)
            && (name != "round" || has(args, Class::Float));
        let function = CHECKED.into_iter().find(|it| *it == name && args.len() == 1);
        let function = function.or((name == "power" && args.len() == 2).then_some("power"));
        let function = Internal::FloatFunction(function.filter(|_| is_checked)?);
        let doubles = args.drain(..).map(|it| it.cast(&DataType::Float64));
        Some(Value::internal(function, doubles, DataType::Float64))
    }

    fn rounding(&self, call: &Call, args: &mut Vec<Value>) -> Option<Value> {
        let (name, class) = (call.name.as_str(), args[0].class());
        let (digits, places) = (Digits::of_value(&args[0]), literal_places(&args[1..]));
        let is_exact = class == Class::Exact && digits.precision() < NARROW;
        let takes_places = args.get(1).is_none_or(|it| {
            matches!(name, "round" | "trunc") && matches!(it.class(), Class::Integer | Class::Null)
        });
        let is_numeric = class == Class::Decimal || (class == Class::Integer && args.len() == 2);
        if self.is_revised() && is_numeric && takes_places && name != "abs" {
            return Some(Self::rounded_numeric(name, places, std::mem::take(args)));
        }
        // The scale of the result depends on the places only as long as they have no cast.
        if let ("round", Some(count), Some(written)) = (name, places, args.get_mut(1)) {
            *written = Literal::Int(count).into();
        }
        if is_exact || (class == Class::Decimal && matches!(name, "ceil" | "floor")) {
            let limit = if digits.precision() <= NARROW { NARROW } else { WIDE };
            args[0].make_exact();
            args[0].cast_to(&Digits { whole: digits.whole + 1, ..digits }.decimal(limit));
        }
        let result = match (name, class) {
            ("round", Class::Approximate) => {
                let count = args.get_mut(1).map_or_else(|| Literal::Int(0).into(), Value::take);
                let operands = [args[0].take(), count.cast(&DataType::Int32)];
                let result = Value::internal(Internal::RoundNumeric, operands, DataType::Float64);
                return Some(Value { own: SqlType::APPROXIMATE, ..result });
            }
            ("trunc", _) if (is_exact || class == Class::Decimal) && takes_places => {
                let count = args.get_mut(1).map(Value::take);
                let cut = rounded(args[0].take(), Rounding::TowardZero, count);
                let Some(places) = places else { return Some(cut.cast(&DataType::Float64)) };
                let (own, limit) = (Digits::of_value(&cut), limit_of(&cut.data_type()));
                cut.cast(&Digits { scale: own.scale.max(places), ..own }.decimal(limit))
            }
            // The catalog would take a real.
            ("trunc", Class::Integer) => {
                args[0].cast_to(&DataType::Float64);
                return None;
            }
            _ if is_exact => self.declared(call.clone(), std::mem::take(args)),
            _ => return None,
        };
        Some(if is_exact { result.into_double() } else { result })
    }

    /// Rounds as PostgreSQL does: the result has the places that are asked for.
    fn rounded_numeric(name: &str, places: Option<i32>, mut args: Vec<Value>) -> Value {
        let rounding = match name {
            "ceil" => Rounding::Up,
            "floor" => Rounding::Down,
            "trunc" => Rounding::TowardZero,
            _ => Rounding::Nearest,
        };
        let (value, own) = (args.remove(0), Value::exact_type);
        let (digits, limit) = (Digits::of_value(&value), limit_of(&own(&value)));
        let Some(places) = places else {
            let result = rounded(value, rounding, args.pop());
            return Value { own: result.own.unsized_if(true), ..result };
        };
        let limit =
            if digits.scale < places && limit < digits.whole + places { WIDE } else { limit };
        let digits = Digits { whole: digits.whole + 1, scale: places.max(0) };
        let result = match rounding == Rounding::Nearest && 0 <= places {
            true => value,
            false => rounded(value, rounding, args.pop()),
        };
        let to = digits.decimal(limit);
        Value { own: SqlType::of(&to), ..result.cast(&to) }
    }
}
