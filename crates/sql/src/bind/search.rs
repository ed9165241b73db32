//! `SEARCH` and `CYCLE`, which add columns to a recursive query.

use arrow::datatypes::DataType;
use sqlparser::ast::{self, BinaryOperator};

use super::Binder;
use super::query::Output;
use super::scope::Clause;
use super::select_list::Item;
use crate::columns::ColumnId;
use crate::error::{Result, invalid};
use crate::expr::Expr;
use crate::markers::{self, CYCLE, SEARCH_BREADTH, SEARCH_DEPTH};
use crate::rel::Op;

/// The marker of a clause, and its arguments.
pub(super) type Search<'a> = (&'static str, Vec<&'a ast::Expr>);

pub(super) fn clauses(query: &ast::Query) -> Vec<Search<'_>> {
    let Some(ast::OrderBy { kind: ast::OrderByKind::Expressions(keys), .. }) = &query.order_by
    else {
        return Vec::new();
    };
    let each = keys.iter().map(|key| {
        [SEARCH_DEPTH, SEARCH_BREADTH, CYCLE]
            .into_iter()
            .find_map(|it| Some((it, markers::arguments(&key.expr, it)?)))
    });
    each.collect::<Option<_>>().unwrap_or_default()
}

fn name(column: &ast::Expr) -> Result<&str> {
    match column {
        ast::Expr::Identifier(it) => Ok(&it.value),
        _ => invalid(format!("SEARCH and CYCLE take the name of a column, not {column}")),
    }
}

fn path(before: Option<Expr>, row: Expr) -> Expr {
    match before {
        Some(before) => Expr::call("array_append", [before, row]),
        None => crate::Kind::Array.of([row]),
    }
}

impl Binder<'_> {
    /// Adds the columns of the clauses to a term. `own` has the name and the type of each of its
    /// columns. For the recursive term, `previous` has the added columns of the row that it reads.
    pub(super) fn add_search(
        &mut self,
        term: &mut Output,
        clauses: &[Search<'_>],
        own: &[(String, DataType)],
        previous: &[ColumnId],
    ) -> Result<()> {
        let mut previous = previous.iter().copied().map(Expr::from);
        for (marker, args) in clauses {
            let (keys, rest) =
                args.split_at(args.len().saturating_sub(if *marker == CYCLE { 4 } else { 1 }));
            let mut fields = Vec::new();
            for key in keys {
                let key = name(key)?;
                let Some(nth) = own.iter().position(|it| it.0 == key) else {
                    return invalid(format!("column {key:?} is not in the WITH query"));
                };
                fields.push(term.items[nth].expr.clone().cast(own[nth].1.clone()));
            }
            crate::error::refuse(&[(
                fields.iter().any(Expr::is_volatile),
                "a volatile column in SEARCH or CYCLE",
            )])?;
            if *marker == SEARCH_BREADTH {
                let depth =
                    previous.next().map(|it| Expr::call("get_field", [it, Expr::text("c0")]));
                fields.insert(
                    0,
                    depth.map_or(Expr::integer(0), |it| {
                        it.binary(BinaryOperator::Plus, Expr::integer(1))
                    }),
                );
            }
            let row = Expr::call("struct", fields);
            let added = match (*marker, rest) {
                (SEARCH_BREADTH, [column]) => vec![(column, row)],
                (SEARCH_DEPTH, [column]) => vec![(column, path(previous.next(), row))],
                (_, [mark, yes, no, column]) => {
                    let mut bind =
                        |value| self.nested(|it| it.expr_in(Clause::plain("CYCLE"), value));
                    let (yes, no) = (bind(yes)?, bind(no)?);
                    term.rel.add(
                        Op::Filter,
                        Vec::from_iter(
                            previous.next().map(|it| it.binary(BinaryOperator::NotEq, yes.clone())),
                        ),
                    );
                    let before = previous.next();
                    let is_seen = before.clone().map_or(Expr::TRUE.negated_if(true), |it| {
                        Expr::call("array_has", [it, row.clone()])
                    });
                    vec![(mark, Expr::case([is_seen, yes, no])), (column, path(before, row))]
                }
                _ => return invalid("SEARCH or CYCLE is incomplete"),
            };
            for (column, value) in added {
                term.items.push(Item::named(name(column)?, value));
            }
        }
        Ok(())
    }
}
