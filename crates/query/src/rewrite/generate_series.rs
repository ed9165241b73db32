//! `SELECT n FROM generate_series(1, 3) AS n`: the alias also names the column, as in PostgreSQL.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Query, SetExpr, TableAliasColumnDef, TableFactor, VisitMut, VisitorMut,
};

use crate::parse::walk::{Walk as _, WalkMut as _};

/// What the column of a series is called where nobody says otherwise.
const VALUE: &str = "value";

/// Names the columns of series that are asked for by the names of these.
pub fn name_series(statement: &mut impl VisitMut) {
    statement.walk_all(&mut NameSeries);
}

struct NameSeries;

impl VisitorMut for NameSeries {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        let SetExpr::Select(select) = query.body.as_ref() else { return ControlFlow::Continue(()) };
        let factors = select.from.iter().flat_map(|table| {
            let joined = table.joins.iter().map(|join| &join.relation);
            std::iter::once(&table.relation).chain(joined)
        });
        let named = factors.filter_map(series).filter(|name| is_column(query, name));
        let named: Vec<String> = named.collect();
        let SetExpr::Select(select) = query.body.as_mut() else { return ControlFlow::Continue(()) };
        for table in select.from.iter_mut().filter(|_| !named.is_empty()) {
            let joined = table.joins.iter_mut().map(|join| &mut join.relation);
            std::iter::once(&mut table.relation)
                .chain(joined)
                .filter(|factor| series(factor).is_some_and(|name| named.contains(&name)))
                .for_each(name_column);
        }
        ControlFlow::Continue(())
    }
}

/// Returns what a series is called, if its column has no name yet.
fn series(factor: &TableFactor) -> Option<String> {
    let TableFactor::Table { name, args: Some(_), alias: Some(alias), .. } = factor else {
        return None;
    };
    let function = name.0.last().and_then(|part| part.as_ident())?;
    let is_series = function.value.eq_ignore_ascii_case("generate_series");
    (is_series && alias.columns.is_empty()).then(|| alias.name.value.clone())
}

fn name_column(factor: &mut TableFactor) {
    if let TableFactor::Table { alias: Some(alias), .. } = factor {
        alias.columns = vec![TableAliasColumnDef { name: alias.name.clone(), data_type: None }];
    }
}

/// Says whether a name is asked for as a column, and the one that the column has is not.
#[expect(clippy::wildcard_enum_match_arm, reason = "others are no names")]
fn is_column(query: &Query, name: &str) -> bool {
    let mut is_asked = false;
    let has_value = query.any_expr(|expr| {
        if let Expr::Identifier(word) = expr {
            is_asked |= word.value == name;
        }
        match expr {
            Expr::Identifier(word) => word.value == VALUE,
            Expr::CompoundIdentifier(parts) => {
                matches!(parts.as_slice(), [of, part] if of.value == name && part.value == VALUE)
            }
            _ => false,
        }
    });
    is_asked && !has_value
}
