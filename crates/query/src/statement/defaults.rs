//! Column defaults. They are stored as SQL, and evaluated for each row before it is proposed.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{Expr, Value, VisitorMut};

use alluvium_state_machine::{View, catalog};
use alluvium_types::{DatasetKey, Object, Schema};

use super::values::is_default;
use crate::error::{Error, invalid};
use crate::parse::walk::{Walk as _, WalkMut as _};
use crate::parse::{Names, has_subquery, parse_predicate};
use crate::plan::assignment::mark_single;

/// The defaults of some columns of a table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Defaults {
    columns: Vec<String>,
    values: Vec<String>,
}

impl Defaults {
    /// Returns the defaults of the columns that are not among `given`.
    ///
    /// # Errors
    /// If the metadata cannot be read.
    pub fn of(
        view: &dyn View,
        (dataset, schema): (DatasetKey, &Schema),
        given: &[String],
    ) -> Result<Self, Error> {
        let mut found = Self::default();
        if given.len() == schema.fields.len() {
            return Ok(found);
        }
        let defaults = catalog::properties(view, &Object::Dataset(dataset))?.defaults;
        let arrow = alluvium_rows::to_arrow(schema);
        for field in arrow.fields().iter().filter(|field| !given.contains(field.name())) {
            let Some(text) = defaults.get(field.name()) else { continue };
            let mut value = parsed(text)?;
            mark_single(&mut value, field);
            found.columns.push(field.name().clone());
            found.values.push(format!("{value} AS c{}", found.values.len()));
        }
        Ok(found)
    }

    /// Returns the columns that have one.
    #[must_use]
    pub fn columns(&self) -> &[String] {
        &self.columns
    }

    /// Returns the query that evaluates them for so many rows.
    #[must_use]
    pub fn query(&self, rows: usize) -> String {
        format!("SELECT {} FROM generate_series(1, {rows})", self.values.join(", "))
    }
}

fn parsed(text: &str) -> Result<Expr, Error> {
    let mut expr = parse_predicate(text, &Names::default())?.expr;
    // As `parse_change` does for a statement that is printed again.
    expr.walk_all(&mut Printable);
    Ok(expr)
}

struct Printable;

impl VisitorMut for Printable {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Expr::Value(literal) = expr
            && let Value::SingleQuotedString(text) = &mut literal.value
        {
            *text = text.replace('\'', "''");
        }
        ControlFlow::Continue(())
    }
}

/// Replaces the keyword `DEFAULT` by a column's default, which is NULL unless it has another.
pub(super) fn resolve(value: &mut Expr, default: Option<&String>) -> Result<(), Error> {
    if is_default(value) {
        *value = default.map_or_else(|| Ok(Expr::value(Value::Null)), |text| parsed(text))?;
    }
    Ok(())
}

/// Returns the text to store for the default of a column; none for NULL.
pub(super) fn stored(column: &str, value: &Expr) -> Result<Option<String>, Error> {
    let is_outside = |part: &Expr| {
        matches!(part, Expr::Identifier(_) | Expr::CompoundIdentifier(_))
            || matches!(part, Expr::Value(it) if matches!(it.value, Value::Placeholder(_)))
    };
    if has_subquery(value) || value.any_expr(is_outside) {
        let what = "cannot refer to a column, a subquery or a parameter";
        return Err(invalid(format!("the default of column {column:?} {what}")));
    }
    let is_null = matches!(value, Expr::Value(literal) if literal.value == Value::Null);
    Ok((!is_null).then(|| value.to_string()))
}
