//! The stored SQL of a `CHECK`, a generated column or an index, in which columns are numbered. A
//! rename then needs no change of its text.

use std::ops::ControlFlow;

use sqlparser::ast::{Expr, Ident, VisitorMut};

use alluvium_types::Rules;

use super::walk::WalkMut as _;
use super::{printed, quoted_if_needed};
use crate::parser::{Error, parse_predicate};

/// Replaces the name of each column in an expression.
pub struct Columns<F>(pub F);

impl<E, F: FnMut(&Ident) -> Result<Ident, E>> VisitorMut for Columns<F> {
    type Break = E;

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others have no column's name")]
    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<E> {
        let name = match expr {
            Expr::Identifier(name) => name,
            Expr::CompoundIdentifier(parts) => &mut parts[0],
            _ => return ControlFlow::Continue(()),
        };
        match (self.0)(name) {
            Ok(new) => *name = new,
            Err(error) => return ControlFlow::Break(error),
        }
        ControlFlow::Continue(())
    }
}

/// Returns the name that stands for the column at a position, from zero.
pub fn numbered(position: usize) -> Ident {
    Ident::with_quote('"', format!("${}", position + 1))
}

/// Returns the rules of a stored condition, and the condition with the names of its columns.
pub fn condition(
    stored: &str,
    columns: &[String],
    spell: fn(&str) -> Ident,
) -> Result<(Rules, Expr), Error> {
    let (rules, text) = Rules::of_stored(stored);
    let mut expr = parse_predicate(text)?.expr;
    expr.walk_all(&mut Columns(|name: &Ident| {
        let position = (0..columns.len()).find(|it| numbered(*it).value == name.value);
        Ok::<_, Error>(position.map_or_else(|| name.clone(), |it| spell(&columns[it])))
    }));
    Ok((rules, expr))
}

/// Returns stored SQL as the catalog shows it.
pub fn shown(stored: &str, columns: &[String]) -> Result<String, Error> {
    Ok(printed(&condition(stored, columns, |name| Ident::new(quoted_if_needed(name)))?.1))
}
