//! What a statement does, as far as its syntax tree shows.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use sqlparser::ast::{
    Expr, FunctionArguments, GroupByExpr, ObjectName, Query, SetExpr, Statement, TableFactor,
    Value, ValueWithSpan, Visit, Visitor,
};

use super::walk::Walk as _;

/// Returns whether a statement changes rows, itself or in its `WITH` clause.
#[must_use]
pub fn is_write(statement: &Statement) -> bool {
    use Statement::{Delete, Insert, Merge, Query, Update};
    match statement {
        Insert(_) | Update(_) | Delete(_) | Merge(_) => true,
        Query(query) => {
            let steps = query.with.iter().flat_map(|it| &it.cte_tables).map(|it| &it.query);
            steps.chain([query]).any(|it| crate::write_in(it).is_some())
        }
        _ => false,
    }
}

/// Returns whether a part of a statement contains a query.
pub fn has_subquery(part: &impl Visit) -> bool {
    struct Stop;
    impl Visitor for Stop {
        type Break = ();

        fn pre_visit_query(&mut self, _query: &Query) -> ControlFlow<()> {
            ControlFlow::Break(())
        }
    }
    part.walk(&mut Stop).is_break()
}

/// Returns whether a part of a statement has a parameter without a value.
pub fn has_parameter(part: &impl Visit) -> bool {
    struct Stop;
    impl Visitor for Stop {
        type Break = ();

        fn pre_visit_value(&mut self, node: &ValueWithSpan) -> ControlFlow<()> {
            match node.value {
                Value::Placeholder(_) => ControlFlow::Break(()),
                _ => ControlFlow::Continue(()),
            }
        }
    }
    part.walk(&mut Stop).is_break()
}

/// Returns the functions that a part of a statement calls, in lowercase and without their schemas.
pub fn functions_in(part: &impl Visit) -> BTreeSet<String> {
    struct Functions(BTreeSet<String>);
    impl Functions {
        fn add(&mut self, name: &ObjectName) {
            self.0.extend(name.0.last().and_then(|it| Some(it.as_ident()?.value.to_lowercase())));
        }
    }
    impl Visitor for Functions {
        type Break = ();

        fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
            if let TableFactor::Table { name, args: Some(_), .. }
            | TableFactor::Function { name, .. } = factor
            {
                self.add(name);
            }
            ControlFlow::Continue(())
        }

        fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
            if let Expr::Function(call) = expr {
                self.add(&call.name);
            }
            ControlFlow::Continue(())
        }
    }
    let mut found = Functions(BTreeSet::new());
    _ = part.walk(&mut found);
    found.0
}

/// Returns whether a query reads at most one table, and has no clause that sorts or groups rows.
/// It may still call an aggregate.
#[must_use]
pub fn is_single_scan(query: &Query) -> bool {
    let SetExpr::Select(select) = query.body.as_ref() else { return false };
    let keeps_rows = |expr: &Expr| {
        let Expr::Function(call) = expr else { return false };
        call.over.is_some()
            || !call.within_group.is_empty()
            || matches!(&call.args, FunctionArguments::List(list)
                if list.duplicate_treatment.is_some() || !list.clauses.is_empty())
    };
    let is_one_table = match &select.from[..] {
        [] => true,
        [only] => only.joins.is_empty() && !matches!(only.relation, TableFactor::NestedJoin { .. }),
        _ => false,
    };
    is_one_table
        && query.with.is_none()
        && query.order_by.is_none()
        && select.distinct.is_none()
        && select.having.is_none()
        && select.qualify.is_none()
        && matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty())
        && !has_subquery(select)
        && !select.projection.any_expr(keeps_rows)
}
