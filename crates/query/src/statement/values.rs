//! Value expressions of `INSERT` and `UPDATE`: constants and `DEFAULT`.

use datafusion::sql::sqlparser::ast::{Expr, Visit};
use datafusion::sql::sqlparser::tokenizer::Location;

use crate::error::Error;
use crate::parse::walk::Walk as _;

/// Says whether an expression is the same whenever it is evaluated; a function, such as that of the time, need not be.
#[expect(clippy::wildcard_enum_match_arm, reason = "what is not known to be constant is none")]
pub(super) fn is_constant(value: &Expr) -> bool {
    match value {
        Expr::Value(_) => true,
        Expr::UnaryOp { expr, .. } | Expr::Cast { expr, .. } | Expr::Nested(expr) => {
            is_constant(expr)
        }
        _ => false,
    }
}

/// Returns whether a value is the keyword `DEFAULT`. With quotes it is a name.
pub(super) fn is_default(value: &Expr) -> bool {
    if let Expr::Nested(inner) = value {
        return is_default(inner);
    }
    matches!(
        value,
        Expr::Identifier(word)
            if word.quote_style.is_none() && word.value.eq_ignore_ascii_case("default")
    )
}

/// Refuses the keyword `DEFAULT` in a part of a statement. The planner would read it as a column.
pub(super) fn refuse_default(part: &impl Visit) -> Result<(), Error> {
    let mut found = None;
    part.any_expr(|expr| {
        if let (Expr::Identifier(word), true) = (expr, is_default(expr)) {
            found = Some(word.span.start);
        }
        found.is_some()
    });
    found.map_or(Ok(()), |Location { line, column }| {
        let message = "DEFAULT is not allowed in this context".to_owned();
        Err(Error::Syntax { message, line, column })
    })
}
