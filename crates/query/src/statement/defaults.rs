//! Column defaults. They are stored as SQL, and evaluated for each row before it is proposed.

use crate::parse::calls::call;
use crate::parse::parameters::Literal;
use crate::parse::statement::Statement;
use crate::parse::{build, printed};
use alluvium_sql::IN_DIALECT;
use alluvium_types::Dialect;

use datafusion::sql::sqlparser::ast::{Expr, Value};

use alluvium_state_machine::{View, catalog};
use alluvium_types::{DatasetKey, Object, Schema};

use super::values::is_default;
use crate::error::{Error, invalid};
use crate::parse::walk::Walk as _;
use crate::parse::{has_subquery, parse_predicate};
use crate::plan::assignment::mark_single;

/// The defaults of some columns of a table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Defaults {
    columns: Vec<String>,
    /// Its parameter is the number of rows.
    query: Option<Statement>,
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
        let mut items = Vec::new();
        let arrow = alluvium_rows::to_arrow(schema);
        for field in arrow.fields().iter().filter(|field| !given.contains(field.name())) {
            let Some(text) = defaults.get(field.name()) else { continue };
            let mut value = parsed(text, catalog::dialect(view)?)?;
            mark_single(&mut value, field);
            found.columns.push(field.name().clone());
            items.push(build::item(value, field.name()));
        }
        if !items.is_empty() {
            let mut query = build::template("SELECT * FROM generate_series(1, $1)");
            build::select_of(&mut query).projection = items;
            found.query = Some(Statement::of_query(&"(the defaults of new rows)".into(), query));
        }
        Ok(found)
    }

    /// Returns the columns that have one.
    #[must_use]
    pub fn columns(&self) -> &[String] {
        &self.columns
    }

    /// Returns the query that evaluates them for so many rows, if there are any.
    #[must_use]
    pub fn query(&self, rows: usize) -> Option<Statement> {
        Some(self.query.as_ref()?.with_values(vec![Some(Literal::Integer(rows.try_into().ok()?))]))
    }
}

/// Parses a stored default for a statement of a dialect. It keeps its own.
fn parsed(stored: &str, current: Dialect) -> Result<Expr, Error> {
    let (own, text) = Dialect::of_stored(stored);
    let expr = parse_predicate(text)?.expr;
    Ok(if own == current || matches!(expr, Expr::Value(_)) {
        expr
    } else {
        call(IN_DIALECT, vec![expr, build::text(own.name())])
    })
}

/// Replaces the keyword `DEFAULT` by a column's default, which is NULL unless it has another.
pub(super) fn resolve(
    value: &mut Expr,
    default: Option<&String>,
    dialect: Dialect,
) -> Result<(), Error> {
    if is_default(value) {
        *value =
            default.map_or_else(|| Ok(Expr::value(Value::Null)), |text| parsed(text, dialect))?;
    }
    Ok(())
}

/// Returns the text to store for the default of a column; none for NULL.
pub(super) fn stored(
    column: &str,
    value: &Expr,
    dialect: Dialect,
) -> Result<Option<String>, Error> {
    let is_outside = |part: &Expr| {
        matches!(part, Expr::Identifier(_) | Expr::CompoundIdentifier(_))
            || matches!(part, Expr::Value(it) if matches!(it.value, Value::Placeholder(_)))
    };
    if has_subquery(value) || value.any_expr(is_outside) {
        let what = "cannot refer to a column, a subquery or a parameter";
        return Err(invalid(format!("the default of column {column:?} {what}")));
    }
    let is_null = matches!(value, Expr::Value(literal) if literal.value == Value::Null);
    Ok((!is_null).then(|| dialect.stored(&printed(value))))
}
