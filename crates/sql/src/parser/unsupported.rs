//! Refuses some clauses before binding, also in writes, with a hint at what to use instead.

use std::ops::ControlFlow;

use sqlparser::ast::{Expr, Select, TableFactor, Value, Visit, Visitor, VisitorMut};

use crate::parser::error::Error;
use crate::syntax::walk::Walk as _;

/// Refuses the first such clause.
///
/// # Errors
/// [`Error::NotSupported`].
pub fn check(statement: &impl Visit) -> Result<(), Error> {
    match statement.walk(&mut IgnoredClauses) {
        ControlFlow::Continue(()) => Ok(()),
        ControlFlow::Break(what) => Err(Error::NotSupported { what: what.to_owned() }),
    }
}

struct IgnoredClauses;

impl Visitor for IgnoredClauses {
    type Break = &'static str;

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<&'static str> {
        match select.connect_by.is_empty() {
            true => ControlFlow::Continue(()),
            false => ControlFlow::Break("CONNECT BY; use WITH RECURSIVE"),
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "others have no sample")]
    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<&'static str> {
        match factor {
            TableFactor::Table { sample: Some(_), .. }
            | TableFactor::Derived { sample: Some(_), .. } => ControlFlow::Break("TABLESAMPLE"),
            _ => ControlFlow::Continue(()),
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the parser knows many more")]
    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<&'static str> {
        match expr {
            Expr::SimilarTo { escape_char: None, .. } => {
                ControlFlow::Break("SIMILAR TO without ESCAPE in a filter; add ESCAPE '\\'")
            }
            _ => ControlFlow::Continue(()),
        }
    }
}

/// Gives each `SIMILAR TO` its `ESCAPE`. Without one, it is `~` in a stored row filter.
pub(super) struct ExplicitEscapes;

impl VisitorMut for ExplicitEscapes {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Expr::SimilarTo { escape_char, .. } = expr {
            escape_char.get_or_insert_with(|| Value::SingleQuotedString("\\".to_owned()).into());
        }
        ControlFlow::Continue(())
    }
}
