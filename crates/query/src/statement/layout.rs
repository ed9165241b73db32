//! The `CLUSTER BY` and `TTL` clauses of `CREATE TABLE` and `ALTER TABLE`.

use datafusion::arrow::datatypes::Schema;
use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr, Ident};

use alluvium_semantics::error::Error;
use alluvium_sql::parser::ddl::LayoutClause;
use alluvium_sql::syntax::walk::Walk as _;
use alluvium_types::{Property, Ttl};

use super::spelled;

/// Returns the property that a clause sets.
pub(super) fn resolve(clause: LayoutClause, columns: &Schema) -> Result<Property, Error> {
    Ok(match clause {
        LayoutClause::ClusterBy(names) => Property::ClusterBy(
            names.iter().map(|it| spelled(columns, it)).collect::<Result<_, _>>()?,
        ),
        LayoutClause::Ttl(None) => Property::Ttl(None),
        LayoutClause::Ttl(Some((name, age_ms))) => {
            Property::Ttl(Some(Ttl { column: spelled(columns, &name)?, age_ms }))
        }
    })
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the others are no columns")]
fn column_of(expr: &Expr) -> Option<&Ident> {
    match expr {
        Expr::Identifier(name) => Some(name),
        Expr::CompoundIdentifier(parts) => parts.last(),
        _ => None,
    }
}

/// Returns whether a condition selects one range of a column. No result depends on it.
#[expect(clippy::wildcard_enum_match_arm, reason = "few conditions are ranges")]
pub(super) fn is_range_of(column: &str, condition: &Expr) -> bool {
    use BinaryOperator::{And, Eq, Gt, GtEq, Lt, LtEq};
    let bounds = |own: &Expr, value: &Expr| {
        column_of(own).is_some_and(|it| it.value.eq_ignore_ascii_case(column))
            && !value.any_expr(|it| column_of(it).is_some())
    };
    match condition {
        Expr::Nested(inner) => is_range_of(column, inner),
        Expr::BinaryOp { left, op: And, right } => {
            is_range_of(column, left) && is_range_of(column, right)
        }
        Expr::BinaryOp { left, op: Eq | Gt | GtEq | Lt | LtEq, right } => {
            bounds(left, right) || bounds(right, left)
        }
        Expr::Between { expr, low, high, .. } => bounds(expr, low) && bounds(expr, high),
        _ => false,
    }
}
