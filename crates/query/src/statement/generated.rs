//! `GENERATED ALWAYS AS (..) STORED`. Such a column is a constraint, which follows its columns
//! through renames, clones, merges and backups (ADR 0082).

use datafusion::arrow::array::RecordBatch;
use datafusion::sql::sqlparser::ast::{CheckConstraint, Expr, Ident, TableConstraint};

use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_semantics::error::Error;
use alluvium_sql::parser::markers::GENERATED;
use alluvium_sql::syntax::calls::{arguments, call};
use alluvium_state_machine::catalog;
use alluvium_types::{Constraint, ConstraintKind, Object};

use super::{checks, spelled};
use crate::plan::Planner;

/// Returns the clause of a column as a constraint of its table.
pub(super) fn as_constraint(column: Ident, value: Expr) -> TableConstraint {
    let expr = Box::new(call(GENERATED, vec![Expr::Identifier(column), value]));
    TableConstraint::Check(CheckConstraint { name: None, expr, enforced: None })
}

/// Returns the arguments of [`as_constraint`], given the condition of its result.
pub(super) fn clause_of(condition: &Expr) -> Option<(Ident, Expr)> {
    let Expr::Function(function) = condition else { return None };
    let all =
        arguments(function).filter(|_| function.name.to_string().trim_matches('"') == GENERATED)?;
    let [Expr::Identifier(column), value] = <[_; 2]>::try_from(all).ok()? else { return None };
    Some((column, value))
}

/// Refuses to give a generated column a default or an identity.
pub(super) fn check_ordinary(
    table: &DatasetAt,
    column: &String,
    scope: &QueryScope,
) -> Result<(), Error> {
    match catalog::generated_columns(scope.sources.view.as_ref(), table.key())?.contains(column) {
        true => Err(Error::refused(
            "42601",
            format!("generated column {column:?} cannot have a default"),
        )),
        false => Ok(()),
    }
}

impl Planner {
    /// Returns a constraint without a name, if the expression gives values of the column.
    pub(super) fn generation(
        &self,
        (table, scope): (&DatasetAt, &QueryScope),
        (column, mut value): (Ident, Expr),
    ) -> Result<Constraint, Error> {
        let (column, mut read) = (spelled(&table.arrow, &column)?, Vec::new());
        checks::stored((table, scope), value.clone(), &mut read)?;
        let to = table.arrow.field_with_name(&column).expect("it is a column").data_type();
        self.rewrite_dates((Some(table), scope), (&mut value, to))?;
        let properties =
            catalog::properties(scope.sources.view.as_ref(), &Object::Dataset(table.key()))?;
        let is_chained = |other: &Constraint| {
            other
                .generated_column()
                .is_some_and(|it| read.contains(it) || other.columns.contains(&column))
        };
        if read.contains(&column) || properties.constraints.iter().any(is_chained) {
            let message =
                format!("column {column:?}: a generated column cannot refer to a generated column");
            return Err(Error::refused("42P17", message));
        }
        let mut columns = vec![column.clone()];
        let kind = ConstraintKind::Generated(checks::stored((table, scope), value, &mut columns)?);
        let constraint = Constraint::new(String::new(), columns, kind);
        let formula = self.formula(&constraint, &table.schema, &properties.declared_types)?;
        let values =
            formula.evaluate(&RecordBatch::new_empty(alluvium_rows::to_arrow(formula.inputs())))?;
        match formula.mode().assign(&values, to) {
            Err(reason) if !alluvium_semantics::vector::is_vector(to) => {
                Err(Error::refused("42804", format!("generated column {column:?}: {reason}")))
            }
            _ => Ok(constraint),
        }
    }
}
