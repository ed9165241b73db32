//! `PREPARE` and `EXECUTE`.

use sqlparser::ast::{Expr, Ident, ObjectName, Statement, UnaryOperator, Value};

use super::{Control, unsupported};
use crate::parser::error::Error;
use crate::syntax::normalized;

pub(super) fn prepare(name: &Ident, types: &[sqlparser::ast::DataType], query: &str) -> Control {
    let types = types.iter().map(ToString::to_string).collect();
    Control::Prepare { name: normalized(name), types, query: query.to_owned() }
}

pub(super) fn execute(statement: &Statement) -> Result<Control, Error> {
    let Statement::Execute {
        name: Some(ObjectName(name)),
        parameters,
        immediate: false,
        into,
        using,
        ..
    } = statement
    else {
        return unsupported("this form of EXECUTE");
    };
    let ([name], [], []) = (&name[..], &into[..], &using[..]) else {
        return unsupported("this form of EXECUTE");
    };
    let name = name.as_ident().map(normalized).unwrap_or_default();
    Ok(Control::Execute { name, values: parameters.iter().map(text_of).collect::<Result<_, _>>()? })
}

/// Returns the text of a constant, which is read in the type of its parameter.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others are computed")]
fn text_of(argument: &Expr) -> Result<Option<String>, Error> {
    let literal = match argument {
        Expr::Value(literal) => &literal.value,
        Expr::UnaryOp { op: UnaryOperator::Minus, expr }
            if let Expr::Value(literal) = &**expr
                && let Value::Number(digits, _) = &literal.value =>
        {
            return Ok(Some(format!("-{}", plain(digits))));
        }
        _ => return unsupported("a computed argument of EXECUTE"),
    };
    match literal {
        Value::Null => Ok(None),
        Value::Boolean(truth) => Ok(Some(truth.to_string())),
        Value::Number(digits, _) => Ok(Some(plain(digits))),
        Value::HexStringLiteral(digits) => Ok(Some(format!("\\x{digits}"))),
        other => other
            .clone()
            .into_string()
            .map_or_else(|| unsupported("this argument of EXECUTE"), |it| Ok(Some(it))),
    }
}

/// Returns a number in base 10, without leading zeros or an exponent.
fn plain(digits: &str) -> String {
    let hexadecimal = digits.strip_prefix("0x").and_then(|it| u128::from_str_radix(it, 16).ok());
    let integer = hexadecimal.or_else(|| digits.parse().ok()).map(|it| it.to_string());
    let scaled = digits.parse::<f64>().ok().filter(|_| digits.contains(['e', 'E']));
    // A double has 15 exact digits.
    let scaled = scaled.filter(|it| it.is_normal() && digits.len() <= 17).map(|it| it.to_string());
    integer.or(scaled).unwrap_or_else(|| digits.to_owned())
}
