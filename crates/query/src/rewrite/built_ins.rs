//! The spellings of built-in functions and operators that PostgreSQL's tools use.

#![expect(clippy::wildcard_enum_match_arm, reason = "the rest is planned as it is")]

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, BinaryOperator, Expr, Function, FunctionArguments, Ident, ObjectName, Select,
    SelectItem, Value, VisitMut, VisitorMut,
};

use super::syntax::{arguments, call, template};
use crate::parse::walk::WalkMut as _;

/// The collations that compare bytes, as all text is compared here.
const COLLATIONS: [&str; 4] = ["default", "C", "POSIX", "ucs_basic"];

pub(super) fn expand(part: &mut impl VisitMut) {
    part.walk_all(&mut BuiltIns);
}

struct BuiltIns;

impl VisitorMut for BuiltIns {
    type Break = ();

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        for item in &mut select.projection {
            if let SelectItem::UnnamedExpr(expr @ Expr::Function(function)) = &*item
                && function.name.to_string() == "version"
            {
                let (expr, alias) = (expr.clone(), Ident::new("version"));
                *item = SelectItem::ExprWithAlias { expr, alias };
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        match expr {
            Expr::Collate { expr: value, collation } if is_bytewise(collation) => {
                *expr = value.as_ref().clone();
            }
            Expr::BinaryOp { op, .. } => {
                if let Some(plain) = plain_operator(op) {
                    *op = plain;
                }
            }
            // DataFusion takes no other escape character than the backslash.
            Expr::Like { pattern, escape_char, .. } | Expr::ILike { pattern, escape_char, .. } => {
                let backslash = Value::SingleQuotedString("\\".to_owned());
                if let Some(escape) = escape_char.take_if(|it| it.value != backslash) {
                    **pattern = call("like_escape", vec![*pattern.clone(), Expr::Value(escape)]);
                }
            }
            Expr::CompoundFieldAccess { root, access_chain } => {
                if let (Expr::Nested(_), [AccessExpr::Dot(Expr::Identifier(field))]) =
                    (root.as_ref(), access_chain.as_slice())
                {
                    let field = Expr::value(Value::SingleQuotedString(field.value.clone()));
                    *expr = call("get_field", vec![*root.clone(), field]);
                }
            }
            Expr::Function(function) => {
                if let Some(written) = of_call(function) {
                    *expr = written;
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

fn is_bytewise(collation: &ObjectName) -> bool {
    let name = collation.to_string().replace('"', "");
    COLLATIONS.contains(&name.trim_start_matches("pg_catalog."))
}

/// Returns the operator that `OPERATOR(pg_catalog.~)` or the like names.
fn plain_operator(op: &BinaryOperator) -> Option<BinaryOperator> {
    let BinaryOperator::PGCustomBinaryOperator(parts) = op else { return None };
    let [_, name] = parts.as_slice() else { return None };
    match name.as_str() {
        _ if parts[0] != "pg_catalog" => None,
        "~" => Some(BinaryOperator::PGRegexMatch),
        "~*" => Some(BinaryOperator::PGRegexIMatch),
        "!~" => Some(BinaryOperator::PGRegexNotMatch),
        "!~*" => Some(BinaryOperator::PGRegexNotIMatch),
        _ => None,
    }
}

fn of_call(function: &Function) -> Option<Expr> {
    match function.name.to_string().as_str() {
        "current_catalog" if function.args == FunctionArguments::None => {
            Some(call("current_database", Vec::new()))
        }
        "_pg_expandarray" => Some(call("unnest", vec![call("pg_places", arguments(function)?)])),
        "generate_subscripts" => Some(subscripts(subscripted(function)?, 1)),
        _ => None,
    }
}

/// Returns the arguments of `generate_subscripts(array, dimension)`.
pub(crate) fn subscripted(function: &Function) -> Option<[Expr; 2]> {
    if function.name.to_string() != "generate_subscripts" {
        return None;
    }
    arguments(function)?.try_into().ok()
}

/// Returns the subscripts of one dimension of an array that begins at `first`, a row each.
pub(crate) fn subscripts([array, dimension]: [Expr; 2], first: u8) -> Expr {
    let length = call("array_length", vec![array, template("CAST($1 AS BIGINT)", &dimension)]);
    template(&format!("unnest(range({first}, CAST($1 AS BIGINT) + {first}))"), &length)
}
