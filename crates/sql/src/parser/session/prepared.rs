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
            return Ok(Some(format!("-{digits}")));
        }
        _ => return unsupported("a computed argument of EXECUTE"),
    };
    match literal {
        Value::Null => Ok(None),
        Value::Boolean(truth) => Ok(Some(truth.to_string())),
        Value::Number(digits, _) => Ok(Some(digits.clone())),
        other => other
            .clone()
            .into_string()
            .map_or_else(|| unsupported("this argument of EXECUTE"), |it| Ok(Some(it))),
    }
}
