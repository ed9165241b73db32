//! Literals and their types.

use alluvium_rows::cast::{parse_bytes, parse_interval};
use alluvium_types::Dialect;
use arrow::compute::kernels::cast_utils::{
    IntervalParseConfig, IntervalUnit, parse_interval_month_day_nano_config,
};
use arrow::datatypes::DataType;
use sqlparser::ast::{self, Value};

use super::Binder;
use crate::decimal::Decimal;
use crate::error::{Result, invalid, malformed, unsupported};
use crate::expr::{Expr, Kind, Literal};
use crate::types::INTERVAL;

/// The digits that a double keeps.
const DOUBLE_DIGITS: usize = 15;

pub(super) fn value(value: &Value, dialect: Dialect) -> Result<Expr> {
    Ok(match value {
        Value::Null => Expr::NULL,
        Value::Boolean(truth) => Literal::Boolean(*truth).into(),
        Value::Number(text, _) if let Some(digits) = text.strip_prefix("0x") => {
            return match (dialect, u128::from_str_radix(digits, 16)) {
                (Dialect::Postgresql, Ok(number)) => {
                    self::value(&Value::Number(number.to_string(), false), dialect)
                }
                (Dialect::Postgresql, Err(_)) => invalid(format!("invalid number {text}")),
                _ => self::value(&Value::HexStringLiteral(digits.to_owned()), dialect),
            };
        }
        // A long number is the value of a parameter, and a `bigint`.
        Value::Number(text, false) if dialect == Dialect::Postgresql => {
            super::dialect::number(text).map_or_else(|| number(text), |it| Ok(it.into()))?
        }
        Value::Number(text, _) => number(text)?,
        Value::SingleQuotedString(text)
        | Value::EscapedStringLiteral(text)
        | Value::NationalStringLiteral(text)
        | Value::UnicodeStringLiteral(text)
        | Value::DollarQuotedString(ast::DollarQuotedString { value: text, .. }) => {
            Expr::text(text)
        }
        Value::HexStringLiteral(digits) => {
            match parse_bytes(&format!("\\x{}{digits}", "0".repeat(digits.len() % 2))) {
                Ok(bytes) => Literal::Bytes(bytes).into(),
                Err(_) => return invalid(format!("invalid hexadecimal literal {value}")),
            }
        }
        Value::Placeholder(name) if name == "$0" => return invalid("there is no parameter $0"),
        Value::Placeholder(name) => Kind::Parameter(name.clone()).of([]),
        _ => return unsupported(format!("the literal {value}")),
    })
}

fn number(text: &str) -> Result<Expr> {
    if let Ok(integer) =
        text.parse().map(Literal::Integer).or_else(|_| text.parse().map(Literal::Unsigned))
    {
        return Ok(integer.into());
    }
    match (long_decimal(text), text.parse()) {
        (Some(decimal), _) => Ok(Expr::text(text).cast(decimal)),
        (None, Ok(double)) => Ok(Literal::Double(double).into()),
        (None, Err(_)) => invalid(format!("invalid number {text}")),
    }
}

impl Binder<'_> {
    /// Records what typing needs to know of a literal: the digits of a double, or a parameter.
    pub(super) fn note_literal(&mut self, written: &Value) -> Result<()> {
        let text = match written {
            Value::Number(text, _) if !text.starts_with("0x") => text,
            Value::Placeholder(_) => {
                self.columns.note_parameter();
                return Ok(());
            }
            _ => return Ok(()),
        };
        let Kind::Literal(Literal::Double(double)) = number(text)?.kind else { return Ok(()) };
        let mantissa = text.split(['e', 'E']).next().unwrap_or_default();
        let is_zero = mantissa.bytes().all(|digit| matches!(digit, b'0' | b'.'));
        if double.is_infinite() || (double == 0.0 && !is_zero) {
            return malformed(format!("{text:?} is out of range for type double precision"));
        }
        if let Some(decimal) = Decimal::parse(text) {
            self.columns.add_exact_value(double, decimal);
        }
        Ok(())
    }
}

/// Returns the type of a number with more digits than a double keeps.
fn long_decimal(text: &str) -> Option<DataType> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let digits = [whole.trim_start_matches('0'), fraction].concat();
    let is_long = DOUBLE_DIGITS < digits.trim_start_matches('0').len();
    let precision = u8::try_from(digits.len()).ok().filter(|it| *it <= 38)?;
    (is_long && digits.bytes().all(|it| it.is_ascii_digit()))
        .then_some(DataType::Decimal128(precision, fraction.len().try_into().ok()?))
}

/// Returns the literal that a minus sign makes of another.
pub(super) fn negative(operand: &ast::Expr, dialect: Dialect) -> Option<Expr> {
    let positive = match operand {
        ast::Expr::Value(ast::ValueWithSpan { value: Value::Number(text, false), .. })
            if dialect == Dialect::Postgresql =>
        {
            return super::dialect::number(&format!("-{text}")).map(Expr::from);
        }
        ast::Expr::Value(literal) => value(&literal.value, dialect),
        ast::Expr::Interval(it)
            if it.value.to_string().split_whitespace().count() <= 2
                && !(dialect == Dialect::Postgresql && it.leading_field.is_some()) =>
        {
            interval(it)
        }
        _ => return None,
    };
    let Kind::Literal(literal) = positive.ok()?.kind else { return None };
    Some(match literal {
        Literal::Integer(integer) => Expr::integer(integer.checked_neg()?),
        Literal::Unsigned(large) => number(&format!("-{large}")).ok()?,
        Literal::Double(double) => Literal::Double(-double).into(),
        Literal::Interval(interval) => Literal::Interval(interval.checked_neg()?).into(),
        _ => return None,
    })
}

pub(super) fn interval(interval: &ast::Interval) -> Result<Expr> {
    let ast::Interval {
        value: amount,
        leading_field,
        leading_precision: None,
        last_field: None,
        fractional_seconds_precision: None,
    } = interval
    else {
        return unsupported("this form of INTERVAL");
    };
    let Some(amount) = text_of(amount) else {
        return unsupported("INTERVAL with a computed value; multiply INTERVAL '1 day'");
    };
    let text = leading_field.iter().fold(amount, |amount, unit| format!("{amount} {unit}"));
    // Arrow knows more units than PostgreSQL, and its form is in the names of result columns.
    let seconds = IntervalParseConfig::new(IntervalUnit::Second);
    Ok(match parse_interval_month_day_nano_config(&text, seconds) {
        Ok(parsed) if parse_interval(&text).is_none_or(|ours| ours == parsed) => {
            Literal::Interval(parsed).into()
        }
        _ => Expr::text(text).cast(INTERVAL),
    })
}

pub(super) fn text_of(amount: &ast::Expr) -> Option<String> {
    match amount {
        ast::Expr::Value(ast::ValueWithSpan { value: Value::Number(text, _), .. }) => {
            Some(text.clone())
        }
        ast::Expr::Value(literal) => literal.clone().into_string(),
        ast::Expr::UnaryOp {
            op: sign @ (ast::UnaryOperator::Minus | ast::UnaryOperator::Plus),
            expr,
        } => Some(format!("{sign}{}", text_of(expr)?)),
        _ => None,
    }
}
