//! `VALUES` with a subquery, which DataFusion cannot run, as a `UNION ALL` of its rows.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Ident, Query, SelectItem, SetExpr, SetOperator, SetQuantifier, VisitMut, VisitorMut,
};
use datafusion::sql::sqlparser::parser::Parser;

use crate::parse::DIALECT;
use crate::parse::walk::WalkMut as _;

pub(super) fn expand(part: &mut impl VisitMut) {
    part.walk_all(&mut Values { open: Vec::new() });
}

struct Values {
    /// For each query that the walk is in, whether it has met another one within it.
    open: Vec<bool>,
}

impl VisitorMut for Values {
    type Break = ();

    fn pre_visit_query(&mut self, _query: &mut Query) -> ControlFlow<()> {
        self.open.last_mut().into_iter().for_each(|has_subquery| *has_subquery = true);
        self.open.push(false);
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        if let (Some(true), SetExpr::Values(values)) = (self.open.pop(), query.body.as_mut()) {
            let rows = values.rows.iter_mut().map(|row| select(row)).collect();
            *query.body = union(rows);
        }
        ControlFlow::Continue(())
    }
}

fn select(row: &mut [Expr]) -> SetExpr {
    let parsed =
        Parser::new(&DIALECT).try_with_sql("SELECT 1").and_then(|mut it| it.parse_select());
    let mut select = parsed.expect("it is a SELECT");
    let named = |(nth, cell): (usize, &mut Expr)| SelectItem::ExprWithAlias {
        expr: cell.clone(),
        alias: Ident::new(format!("column{nth}")),
    };
    select.projection = (1..).zip(row).map(named).collect();
    SetExpr::Select(Box::new(select))
}

/// The tree is balanced, so that many rows do not exhaust the stack.
fn union(mut rows: Vec<SetExpr>) -> SetExpr {
    if rows.len() < 2 {
        return rows.pop().expect("VALUES has a row");
    }
    let right = Box::new(union(rows.split_off(rows.len() / 2)));
    let (op, set_quantifier) = (SetOperator::Union, SetQuantifier::All);
    SetExpr::SetOperation { op, set_quantifier, left: Box::new(union(rows)), right }
}
