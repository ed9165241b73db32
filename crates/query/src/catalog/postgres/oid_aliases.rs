//! Casts to `regclass`, `regtype`, `regnamespace` and `regproc`.
//!
//! A value of these types is an OID that is read and written as a name. They are planned as
//! integers.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    CastKind, Expr, Select, SelectItem, Value, VisitMut, VisitorMut,
};

use crate::parse::calls::{call, template};
use crate::parse::walk::WalkMut as _;

/// The function that returns the OID of a table, given its name or its OID.
pub(crate) const REGCLASS: &str = "regclass";
/// The function that returns the name of a table, given its OID.
pub(crate) const REGCLASS_NAME: &str = "regclassout";

pub(crate) fn expand(part: &mut impl VisitMut) {
    part.walk_all(&mut Casts);
}

struct Casts;

impl VisitorMut for Casts {
    type Break = ();

    /// A column keeps its name through a cast, though that becomes a call.
    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        for item in &mut select.projection {
            let SelectItem::UnnamedExpr(expr) = &*item else { continue };
            let casts = Vec::from_iter(std::iter::successors(as_cast(expr), |it| as_cast(it.0)));
            let name = match casts.last().filter(|_| casts.iter().any(|it| it.1.starts_with("reg")))
            {
                Some((Expr::Identifier(name), _)) => name,
                Some((Expr::CompoundIdentifier(parts), _)) => &parts[parts.len() - 1],
                _ => continue,
            };
            *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias: name.clone() };
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        let name =
            as_cast(expr).and_then(|(oid, to)| match (as_cast(oid)?.1.as_str(), to.as_str()) {
                ("regclass", "text") => Some(call(REGCLASS_NAME, vec![oid.clone()])),
                ("regtype", "text") => Some(template("format_type(CAST($1 AS INT), -1)", oid)),
                _ => None,
            });
        if let Some(name) = name {
            *expr = name;
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Some(oid) = as_cast(expr).and_then(|(value, to)| lookup(value, &to)) {
            *expr = oid;
        }
        ControlFlow::Continue(())
    }
}

/// Returns the operand of a cast, and its type in lowercase.
fn as_cast(expr: &Expr) -> Option<(&Expr, String)> {
    if let Expr::Nested(inner) = expr {
        return as_cast(inner);
    }
    let Expr::Cast { kind: CastKind::Cast | CastKind::DoubleColon, expr, data_type, .. } = expr
    else {
        return None;
    };
    let to = data_type.to_string().to_lowercase();
    Some((expr, to.trim_start_matches("pg_catalog.").to_owned()))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "other values are OIDs already")]
fn lookup(value: &Expr, to: &str) -> Option<Expr> {
    if to == "regclass" {
        return Some(call(REGCLASS, vec![value.clone()]));
    }
    let Expr::Value(literal) = value else { return None };
    let name = match &literal.value {
        Value::SingleQuotedString(name) if name.parse::<u32>().is_err() => Some(name),
        Value::Placeholder(_) => None,
        _ => return None,
    };
    let query = match (to, name) {
        // The catalog shows a function by its name.
        ("regproc", Some(name)) => {
            let name = name.trim_start_matches("pg_catalog.").to_owned();
            return Some(Expr::value(Value::SingleQuotedString(name)));
        }
        ("regproc", None) => return Some(value.clone()),
        ("regtype", _) => {
            "coalesce((SELECT min(oid) FROM pg_catalog.pg_type WHERE typname = $1), to_regtype($1))"
        }
        ("regnamespace", _) => "(SELECT oid FROM pg_catalog.pg_namespace WHERE nspname = $1)",
        _ => return None,
    };
    Some(template(query, value))
}
