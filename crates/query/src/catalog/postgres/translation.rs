//! Rewrites of queries on `pg_catalog` that DataFusion could not plan as they are.
//!
//! Each keeps the meaning of its query. It rests on a fact about one catalog table, and applies only
//! to what provably reads that table.

#![expect(clippy::wildcard_enum_match_arm, reason = "the rest is planned as it is")]

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, Function, FunctionArguments, GroupByExpr, Ident, JoinOperator, Query,
    SelectItem, SetExpr, Statement, TableFactor, Value, Visitor, VisitorMut,
};

use super::PG_CATALOG;
use super::tables::EMPTY;
use crate::parse::Relation;
use crate::parse::calls::{arguments, call, template};
use crate::parse::walk::{Walk as _, WalkMut as _};

/// The columns of `pg_index` whose subscripts begin at zero.
const INDEX_VECTORS: [&str; 4] = ["indclass", "indcollation", "indkey", "indoption"];
/// The columns of `pg_type` that hold a function: by its name, and none as a dash.
const TYPE_FUNCTIONS: [&str; 4] = ["typinput", "typoutput", "typreceive", "typsend"];

/// Rewrites a statement whose names are resolved.
pub(super) fn simplify(statement: &mut Statement, is_aggregate: &dyn Fn(&str) -> bool) {
    let mut sources = Sources::default();
    assert!(statement.walk(&mut sources).is_continue(), "collecting never stops the walk");
    statement.walk_all(&mut Simplify { sources: &sources, is_aggregate });
    let Statement::Query(query) = statement else { return };
    let SetExpr::Select(select) = query.body.as_mut() else { return };
    for item in &mut select.projection {
        // An `int2vector` is an array within a query, and numbers with spaces in a result.
        if let SelectItem::UnnamedExpr(column) = item
            && sources.is_column(column, "pg_index", &["indoption"])
        {
            let expr = template("array_to_string($1, ' ')", column);
            *item = SelectItem::ExprWithAlias { expr, alias: Ident::new("indoption") };
        }
    }
}

/// Every item of every `FROM` of a statement.
#[derive(Default)]
struct Sources(Vec<Source>);

struct Source {
    /// The name that qualifies its columns, if that is known.
    qualifier: Option<String>,
    /// The table of `pg_catalog` that it is.
    catalog: Option<String>,
}

impl Visitor for Sources {
    type Break = ();

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        let (alias, own) = match factor {
            TableFactor::Table { alias, name, .. } => (alias, Relation::of(name)),
            TableFactor::NestedJoin { alias: None, .. } => return ControlFlow::Continue(()),
            TableFactor::Derived { alias, .. }
            | TableFactor::Function { alias, .. }
            | TableFactor::NestedJoin { alias, .. }
            | TableFactor::UNNEST { alias, .. } => (alias, None),
            _ => (&None, None),
        };
        let alias = alias.as_ref().map(|alias| alias.name.value.clone());
        let qualifier = alias.or_else(|| own.map(|relation| relation.name().name));
        self.0.push(Source { qualifier, catalog: catalog_of(factor) });
        ControlFlow::Continue(())
    }
}

impl Sources {
    /// Returns whether an expression can only be one of these columns of a catalog table.
    fn is_column(&self, expr: &Expr, table: &str, columns: &[&str]) -> bool {
        let is_table = |source: &Source| source.catalog.as_deref() == Some(table);
        let is_listed = |column: &Ident| columns.contains(&column.value.as_str());
        match expr {
            Expr::Identifier(column) => {
                is_listed(column) && self.are_catalogs() && self.0.iter().any(is_table)
            }
            Expr::CompoundIdentifier(parts) => {
                let [.., qualifier, column] = parts.as_slice() else { return false };
                let named =
                    || self.0.iter().filter(|it| it.qualifier.as_ref() == Some(&qualifier.value));
                is_listed(column) && named().next().is_some() && named().all(is_table)
            }
            _ => false,
        }
    }

    fn are_catalogs(&self) -> bool {
        self.0.iter().all(|source| source.catalog.is_some())
    }
}

/// Returns the table of `pg_catalog` that an item of `FROM` is, unless it renames the columns.
fn catalog_of(factor: &TableFactor) -> Option<String> {
    let TableFactor::Table { name, args: None, alias, .. } = factor else { return None };
    let relation = Relation::of(name).filter(|it| it.schema() == Some(PG_CATALOG))?;
    alias.as_ref().is_none_or(|alias| alias.columns.is_empty()).then(|| relation.name().name)
}

struct Simplify<'a> {
    sources: &'a Sources,
    is_aggregate: &'a dyn Fn(&str) -> bool,
}

impl VisitorMut for Simplify<'_> {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        let written = match &*expr {
            whole @ (Expr::AnyOp { right, .. } | Expr::AllOp { right, .. }) if matches!(&**right, Expr::Subquery(query) if self.has_no_rows(query)) => {
                Some(Expr::value(Value::Boolean(matches!(whole, Expr::AllOp { .. }))))
            }
            Expr::Subquery(query) if self.has_no_rows(query) => Some(Expr::value(Value::Null)),
            Expr::Function(function) => match &function.args {
                FunctionArguments::Subquery(query) => {
                    let is_array = function.name.to_string().eq_ignore_ascii_case("array");
                    (is_array && self.has_no_rows(query)).then(|| call("make_array", Vec::new()))
                }
                _ => (function.name.to_string() == "generate_subscripts")
                    .then(|| arguments(function)?.into_iter().next())
                    .flatten()
                    .filter(|array| self.sources.is_column(array, "pg_index", &INDEX_VECTORS))
                    .map(|_| from_zero(function)),
            },
            Expr::BinaryOp {
                left,
                op: op @ (BinaryOperator::Eq | BinaryOperator::NotEq),
                right,
            } if self.sources.is_column(left, "pg_type", &TYPE_FUNCTIONS)
                && right.to_string() == "0" =>
            {
                Some(template(&format!("$1 {op} '-'"), left))
            }
            _ => None,
        };
        if let Some(written) = written {
            *expr = written;
        }
        ControlFlow::Continue(())
    }
}

impl Simplify<'_> {
    /// Returns whether a subquery reads only what Alluvium does not have, and so returns no row.
    fn has_no_rows(&self, query: &Query) -> bool {
        let SetExpr::Select(select) = query.body.as_ref() else { return false };
        let is_empty = select.from.iter().any(|table| {
            let keeps_left = |operator: &JoinOperator| {
                use JoinOperator::{CrossJoin, Inner, Join, Left, LeftOuter};
                matches!(operator, Join(_) | Inner(_) | CrossJoin(_) | Left(_) | LeftOuter(_))
            };
            self.is_empty(&table.relation)
                && table.joins.iter().all(|join| keeps_left(&join.join_operator))
        });
        let is_excluded = match select.from.as_slice() {
            [only] if only.joins.is_empty() => {
                catalog_of(&only.relation).is_some_and(|name| name == "pg_attribute")
                    && select.selection.as_ref().is_some_and(needs_column_privileges)
            }
            _ => false,
        };
        // An aggregate returns a row even for no input.
        (is_empty || is_excluded)
            && select.having.is_none()
            && matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty())
            && !query.any_expr(|part| {
                matches!(part, Expr::Function(call) if (self.is_aggregate)(&call.name.to_string()))
            })
    }

    fn is_empty(&self, factor: &TableFactor) -> bool {
        match factor {
            // No table has storage options.
            TableFactor::UNNEST { array_exprs, .. } => {
                array_exprs.iter().all(|it| self.sources.is_column(it, "pg_class", &["reloptions"]))
            }
            _ => catalog_of(factor).is_some_and(|name| EMPTY.contains(&name.as_str())),
        }
    }
}

/// The qualified name keeps the result from being rewritten again.
fn from_zero(subscripts: &Function) -> Expr {
    let name = vec![Ident::new(PG_CATALOG), Ident::new("generate_subscripts")].into();
    template("$1 - 1", &Expr::Function(Function { name, ..subscripts.clone() }))
}

/// Returns whether a condition on `pg_attribute` requires `attacl`, which is always NULL.
fn needs_column_privileges(condition: &Expr) -> bool {
    match condition {
        Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
            needs_column_privileges(left) || needs_column_privileges(right)
        }
        Expr::IsNotNull(column) => column.to_string() == "attacl",
        _ => false,
    }
}
