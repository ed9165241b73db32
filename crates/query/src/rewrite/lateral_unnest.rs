//! `FROM t, unnest(t.list) AS x`, which DataFusion cannot run, as `unnest` in a select list over `t`.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Ident, JoinConstraint, JoinOperator, Query, Select, SelectItem, SetExpr, TableAlias,
    TableFactor, VisitMut, VisitorMut,
};
use datafusion::sql::sqlparser::parser::Parser;

use super::syntax::call;
use crate::parse::DIALECT;
use crate::parse::walk::{Walk as _, WalkMut as _};

pub(super) fn expand(statement: &mut impl VisitMut) {
    statement.walk_all(&mut Lateral);
}

struct Lateral;

impl VisitorMut for Lateral {
    type Break = ();

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        while let SetExpr::Select(select) = query.body.as_mut()
            && let Some(mut renamed) = merge_first(select)
        {
            query.walk_all(&mut renamed);
        }
        ControlFlow::Continue(())
    }
}

/// Moves an `unnest` that follows the first table of `FROM` into that table.
fn merge_first(select: &mut Select) -> Option<Requalify> {
    // `t.*` would gain a column.
    if select.projection.iter().any(|item| matches!(item, SelectItem::QualifiedWildcard(..))) {
        return None;
    }
    let (first, others) = select.from.split_first_mut()?;
    let next = match first.joins.first() {
        Some(join)
            if matches!(join.join_operator, JoinOperator::CrossJoin(JoinConstraint::None)) =>
        {
            &join.relation
        }
        Some(_) => return None,
        None => &others.first().filter(|it| it.joins.is_empty())?.relation,
    };
    let (list, alias) = unnested(next)?;
    let column = alias.columns.first().map_or(&alias.name, |it| &it.name).clone();
    let renamed = Requalify { from: alias.name, to: name_of(&first.relation)? };
    let template =
        Parser::new(&DIALECT).try_with_sql("SELECT * FROM t").and_then(|mut it| it.parse_query());
    let mut subquery = template.expect("it is a query");
    let SetExpr::Select(inner) = subquery.body.as_mut() else { unreachable!("it is a SELECT") };
    inner
        .projection
        .push(SelectItem::ExprWithAlias { expr: call("unnest", vec![list]), alias: column });
    std::mem::swap(&mut inner.from[0].relation, &mut first.relation);
    let alias = Some(TableAlias {
        explicit: true,
        name: renamed.to.clone(),
        columns: Vec::new(),
        at: None,
    });
    first.relation = TableFactor::Derived { lateral: false, subquery, alias, sample: None };
    match first.joins.is_empty() {
        true => drop(select.from.remove(1)),
        false => drop(first.joins.remove(0)),
    }
    Some(renamed)
}

/// Returns the list and the alias of an `unnest` that reads a column.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others are no unnest")]
fn unnested(factor: &TableFactor) -> Option<(Expr, TableAlias)> {
    let (list, alias) = match factor {
        TableFactor::UNNEST {
            array_exprs,
            alias,
            with_ordinality: false,
            with_offset: false,
            ..
        } => {
            let [list] = array_exprs.as_slice() else { return None };
            (list.clone(), alias.clone()?)
        }
        TableFactor::Function { name, args, alias, .. } if name.to_string() == "unnest" => {
            use datafusion::sql::sqlparser::ast::{FunctionArg, FunctionArgExpr};
            let [FunctionArg::Unnamed(FunctionArgExpr::Expr(list))] = args.as_slice() else {
                return None;
            };
            (list.clone(), alias.clone()?)
        }
        _ => return None,
    };
    let reads_column =
        list.any_expr(|it| matches!(it, Expr::Identifier(_) | Expr::CompoundIdentifier(_)));
    (reads_column && alias.columns.len() <= 1).then_some((list, alias))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the others have no single name")]
fn name_of(factor: &TableFactor) -> Option<Ident> {
    match factor {
        TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. } => Some(alias.name.clone()),
        TableFactor::Table { name, .. } => name.0.last()?.as_ident().cloned(),
        _ => None,
    }
}

struct Requalify {
    from: Ident,
    to: Ident,
}

impl VisitorMut for Requalify {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Expr::CompoundIdentifier(parts) = expr
            && let [table, _] = parts.as_mut_slice()
            && table.value == self.from.value
        {
            *table = self.to.clone();
        }
        ControlFlow::Continue(())
    }
}
