//! The names of result columns that have no alias.

use sqlparser::ast::{self, SelectItem};

/// Returns the last part of the name that an expression is, whatever it is cast to.
pub(super) fn written_name(expr: &ast::Expr) -> Option<&str> {
    match expr {
        ast::Expr::Identifier(name) => Some(&name.value),
        ast::Expr::CompoundIdentifier(parts) => Some(&parts.last()?.value),
        ast::Expr::Cast { expr, .. } | ast::Expr::Nested(expr) => written_name(expr),
        _ => None,
    }
}

/// Returns the name of an expression that has one which a cast does not replace.
fn own_name(expr: &ast::Expr) -> Option<&str> {
    use ast::Expr as Syntax;
    Some(match expr {
        Syntax::Function(call) => &call.name.0.last()?.as_ident()?.value,
        Syntax::Cast { expr, .. } | Syntax::Nested(expr) | Syntax::Collate { expr, .. } => {
            own_name(expr)?
        }
        Syntax::CompoundFieldAccess { root, access_chain } => {
            let field = access_chain.iter().rev().find_map(|it| match it {
                ast::AccessExpr::Dot(field) => written_name(field),
                ast::AccessExpr::Subscript(_) => None,
            });
            field.or_else(|| own_name(root))?
        }
        Syntax::Subquery(query) => match query.body.as_select()?.projection.first()? {
            SelectItem::UnnamedExpr(expr) => own_name(expr)?,
            SelectItem::ExprWithAlias { alias, .. } => &alias.value,
            _ => return None,
        },
        Syntax::Array(ast::Array { named: true, .. }) => "array",
        Syntax::AtTimeZone { .. } => "timezone",
        Syntax::Case { else_result, .. } => own_name(else_result.as_ref()?)?,
        Syntax::Overlay { .. } => "overlay",
        Syntax::Tuple(_) => "row",
        Syntax::BinaryOp { op: ast::BinaryOperator::Overlaps, .. } => "overlaps",
        Syntax::Trim { trim_where: Some(ast::TrimWhereField::Leading), .. } => "ltrim",
        Syntax::Trim { trim_where: Some(ast::TrimWhereField::Trailing), .. } => "rtrim",
        Syntax::Trim { .. } => "btrim",
        Syntax::Ceil { .. } => "ceil",
        Syntax::Exists { negated: false, .. } => "exists",
        Syntax::Extract { .. } => "extract",
        Syntax::Floor { .. } => "floor",
        Syntax::Position { .. } => "position",
        Syntax::Substring { shorthand: true, .. } => "substr",
        Syntax::Substring { .. } => "substring",
        _ => written_name(expr)?,
    })
}

/// Returns the name that PostgreSQL gives to an item.
#[must_use]
pub fn postgres_name(expr: &ast::Expr) -> String {
    match (own_name(expr), expr) {
        (Some(name), _) => name.to_owned(),
        (_, ast::Expr::Nested(inner)) => postgres_name(inner),
        // The value of a parameter is in a cast that was not written.
        (_, ast::Expr::Cast { expr, .. }) if matches!(&**expr, ast::Expr::Value(it) if it.span.start.line == 0) => {
            "?column?".to_owned()
        }
        (
            _,
            ast::Expr::Cast { data_type, .. }
            | ast::Expr::TypedString(ast::TypedString { data_type, .. }),
        ) => short_name(data_type),
        (_, ast::Expr::Case { .. }) => "case".to_owned(),
        (_, ast::Expr::Interval(_)) => "interval".to_owned(),
        _ => "?column?".to_owned(),
    }
}

/// Returns the name of a type, or of the elements of an array, in `pg_type`.
fn short_name(data_type: &ast::DataType) -> String {
    let text = data_type.to_string().to_lowercase();
    let first =
        text.trim_start_matches("pg_catalog.").split([' ', '(', '[']).next().unwrap_or_default();
    match first {
        "timestamp" if text.contains("with time zone") => "timestamptz",
        _ if text.contains("varying") => "varchar",
        "bigint" => "int8",
        "boolean" => "bool",
        "char" | "character" => "bpchar",
        "dec" | "decimal" => "numeric",
        "double" | "float" => "float8",
        "int" | "integer" => "int4",
        "real" => "float4",
        "smallint" => "int2",
        other => other.trim_matches('"'),
    }
    .to_owned()
}
