//! The target table of a statement, and its alias.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Ident, ObjectName, TableFactor, TableWithJoins, VisitorMut,
};

use alluvium_semantics::error::{Error, unsupported};

/// Names the columns of a statement's one table without it.
pub(crate) struct Unqualified<'a> {
    pub(crate) table: &'a ObjectName,
}

impl VisitorMut for Unqualified<'_> {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        let Expr::CompoundIdentifier(parts) = expr else { return ControlFlow::Continue(()) };
        let table: Vec<&Ident> = self.table.0.iter().filter_map(|part| part.as_ident()).collect();
        let is_same = |one: &Ident, other: &Ident| match one.quote_style.or(other.quote_style) {
            Some(_) => one.value == other.value,
            None => one.value.eq_ignore_ascii_case(&other.value),
        };
        // As it was named, or by its last word alone.
        for named in [table.as_slice(), table.get(table.len() - 1..).unwrap_or_default()] {
            let is_named = named.len() < parts.len()
                && named.iter().zip(parts.iter()).all(|(one, other)| is_same(one, other));
            if is_named {
                parts.drain(..named.len());
                if let [only] = parts.as_slice() {
                    *expr = Expr::Identifier(only.clone());
                }
                break;
            }
        }
        ControlFlow::Continue(())
    }
}

/// Returns the name of a table that is used without an alias or a join.
#[expect(clippy::wildcard_enum_match_arm, reason = "few of many forms are a plain name")]
pub(crate) fn plain_table(table: &TableWithJoins) -> Result<&ObjectName, Error> {
    match &table.relation {
        // With anything more, such as a sample, it prints as more than its name.
        TableFactor::Table { name, .. } if table.to_string() == name.to_string() => Ok(name),
        _ => Err(unsupported("a target other than a single table")),
    }
}
