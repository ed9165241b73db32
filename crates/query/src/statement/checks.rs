//! `CHECK` constraints: the condition to store, and the query for a row that violates one.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::logical_expr::{Expr as PlanExpr, Volatility};
use datafusion::sql::sqlparser::ast::{Expr, Ident, Value};

use alluvium_relations::schemas;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_scan::sql::Statement;
use alluvium_semantics::error::{Error, invalid};
use alluvium_sql::parser::{Fragment, Sql, compose};
use alluvium_sql::syntax::check::{Columns, condition, numbered};
use alluvium_sql::syntax::walk::{Walk as _, WalkMut as _};
use alluvium_sql::syntax::{exact, has_subquery, printed};
use alluvium_types::{Constraint, ConstraintKind, Dialect};

use super::defaults::in_dialect;
use super::{Unqualified, exact_name, spelled};
use crate::plan::Planner;

/// The table under which the rows of a write are checked.
pub const CHECKED_TABLE: &str = "_alluvium_checked";

/// Returns the query for one row of a table that violates one of some constraints. Its columns
/// are, for each constraint in turn, whether it is violated and then the constraint's own columns.
///
/// # Errors
/// If a stored condition cannot be parsed.
pub fn violations(
    table: &str,
    constraints: &[Constraint],
    dialect: Dialect,
) -> Result<Statement, Error> {
    violations_with(table, constraints, dialect, None)
}

/// As [`violations`]. With a column that identifies the rows, it returns all that violate a
/// constraint, and that column last.
///
/// # Errors
/// As [`violations`].
pub fn violations_with(
    table: &str,
    constraints: &[Constraint],
    dialect: Dialect,
    position: Option<&str>,
) -> Result<Statement, Error> {
    let (mut values, mut any) = (Vec::new(), Vec::new());
    for Constraint { kind, columns, .. } in constraints {
        let ConstraintKind::Check(stored) = kind else { continue };
        let (own, expr) = condition(stored, columns, exact)?;
        let is_violated = compose("(NOT ({}))", [Fragment::expr(in_dialect(expr, own, dialect))]);
        values.push(is_violated.clone());
        values.extend(columns.iter().map(|it| Fragment::name(it)));
        any.push(is_violated);
    }
    values.extend(position.map(Fragment::name));
    let item = |(nth, value)| compose("{} AS {}", [value, Fragment::name(&format!("c{nth}"))]);
    let filter = (!any.is_empty()).then(|| compose(" WHERE ({})", [Fragment::join(" OR ", any)]));
    let parts = [
        Fragment::list(values.into_iter().enumerate().map(item)),
        Fragment::path(&exact_name(table)),
        filter.unwrap_or_default(),
        compose(if position.is_none() { " LIMIT 1" } else { "" }, []),
    ];
    let query = compose("SELECT {} FROM {}{}{}", parts).into_query();
    Ok(Sql::of_tree("(the check constraints of new rows)".into(), query).into())
}

/// Returns the SQL to store for an expression over a row, and adds the columns that it numbers.
pub(super) fn stored(
    (table, scope): (&DatasetAt, &QueryScope),
    mut expr: Expr,
    columns: &mut Vec<String>,
) -> Result<String, Error> {
    let is_parameter =
        |it: &Expr| matches!(it, Expr::Value(it) if matches!(it.value, Value::Placeholder(_)));
    if has_subquery(&expr) || expr.any_expr(is_parameter) {
        return Err(invalid(
            "an index, a generated column or a check constraint cannot have a subquery or a parameter",
        ));
    }
    let own = schemas::split(table.name(), scope)?.1;
    expr.walk_all(&mut Unqualified { table: &vec![Ident::new(own)].into() });
    let numbering = expr.walk_mut(&mut Columns(|name: &Ident| {
        let column = spelled(&table.arrow, name)?;
        columns.extend((!columns.contains(&column)).then(|| column.clone()));
        Ok::<_, Error>(numbered(
            columns.iter().position(|it| *it == column).expect("it was just added"),
        ))
    }));
    numbering.break_value().map_or(Ok(()), Err)?;
    while let Expr::Nested(inner) = expr {
        expr = *inner;
    }
    Ok(scope.stored_mode()?.rules().stored(&printed(&expr)))
}

impl Planner {
    /// Returns a constraint without a name, if its condition depends on nothing but the row.
    pub(super) async fn check(
        &self,
        table: &DatasetAt,
        expr: Expr,
        (scope, memory_bytes): (&Arc<QueryScope>, usize),
    ) -> Result<Constraint, Error> {
        // A check is evaluated without a session. The setting would be NULL, and every row pass.
        if expr.any_expr(reads_setting) {
            return Err(invalid("a check constraint cannot call current_setting".to_owned()));
        }
        let (mut columns, mut expr) = (Vec::new(), expr);
        stored((table, scope), expr.clone(), &mut columns)?;
        self.rewrite_dates((Some(table), scope), (&mut expr, &DataType::Boolean))?;
        let kind = ConstraintKind::Check(stored((table, scope), expr, &mut columns)?);
        let constraint = Constraint::new(String::new(), columns, kind);
        let query =
            violations(table.name(), std::slice::from_ref(&constraint), scope.mode.dialect)?;
        let (planned, mut volatile) =
            (Box::pin(self.plan(&query, scope, memory_bytes)).await?, None);
        let mut note = |part: &PlanExpr| {
            if let PlanExpr::ScalarFunction(call) = part
                && call.func.signature().volatility == Volatility::Volatile
            {
                volatile = Some(call.name().to_owned());
            }
            Ok(TreeNodeRecursion::Continue)
        };
        let walked = planned.plan.apply(|node| node.apply_expressions(|it| it.apply(&mut note)));
        walked.map_err(Error::setup)?;
        match volatile {
            Some(name) => {
                Err(invalid(format!("a check constraint cannot call the volatile function {name}")))
            }
            None => Ok(constraint),
        }
    }
}

fn reads_setting(expr: &Expr) -> bool {
    let Expr::Function(call) = expr else { return false };
    let name = call.name.0.last().and_then(|it| it.as_ident());
    name.is_some_and(|it| it.value.eq_ignore_ascii_case("current_setting"))
}
