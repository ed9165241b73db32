//! The actions of `ALTER TABLE` that are more than a change of the schema: those on constraints and
//! identities, and those for which rows are checked or views rewritten (ADR 0078).

use std::sync::Arc;

use datafusion::sql::sqlparser::ast::{
    AlterColumnOperation, AlterTableOperation, ColumnDef, DropBehavior,
};

use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_semantics::error::{Error, unsupported};
use alluvium_sql::parser::ddl::identity::IdentityChange;
use alluvium_sql::syntax::exact;
use alluvium_sql::syntax::normalized;
use alluvium_state_machine::catalog;
use alluvium_types::{ColumnChange, Object, SequenceDefault};

use super::column_clauses::{self, altering};
use super::ddl::{DdlAction, Reshaping};
use super::rename_column::view_texts;
use super::{constraints, identity, spelled};
use crate::plan::Planner;

pub(super) fn reshaping(table: &DatasetAt, change: ColumnChange) -> Reshaping {
    let table = table.name().to_owned();
    Reshaping { table, change, further: Vec::new(), rows: None, properties: Vec::new() }
}

impl Planner {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the parser knows other databases")]
    pub(super) async fn redefine(
        &self,
        table: &DatasetAt,
        operation: AlterTableOperation,
        within: (&Arc<QueryScope>, usize),
    ) -> Result<Vec<DdlAction>, Error> {
        use AlterTableOperation as Op;
        let scope = within.0.as_ref();
        match operation {
            // `NOT VALID` saves nothing here: the rows are checked at once.
            Op::AddConstraint { constraint, .. } => {
                self.add_constraint(table, constraint, within).await
            }
            Op::ValidateConstraint { name } => {
                constraints::find(table, &name, scope).map(|found| {
                    let warning = format!(
                        "foreign key {:?} is not enforced, and was not validated",
                        found.name
                    );
                    Vec::from_iter(found.foreign_key().map(|_| DdlAction::Warn(warning)))
                })
            }
            Op::DropConstraint { if_exists, name, drop_behavior } => {
                match constraints::find(table, &name, scope) {
                    Err(Error::Refused { .. }) if if_exists => Ok(Vec::new()),
                    found => constraints::remove(
                        (table, scope),
                        found?,
                        drop_behavior == Some(DropBehavior::Cascade),
                    ),
                }
            }
            Op::RenameConstraint { old_name, new_name } => {
                constraints::rename((table, scope), (&old_name, &new_name))
            }
            Op::AddColumn { if_not_exists, column_def, column_position: None, .. } => {
                let is_done =
                    if_not_exists && table.schema.field(&normalized(&column_def.name)).is_some();
                if is_done { Ok(Vec::new()) } else { add_column(table, column_def, scope) }
            }
            Op::RenameColumn { old_column_name, new_column_name } => {
                let (column, to) =
                    (spelled(&table.arrow, &old_column_name)?, normalized(&new_column_name));
                let texts = view_texts(table, (&column, &to), scope)?;
                Ok(vec![DdlAction::Reshape(reshaping(
                    table,
                    ColumnChange::Rename { column, to, texts },
                ))])
            }
            Op::AlterColumn { column_name, op } => {
                Self::redefine_column((table, spelled(&table.arrow, &column_name)?), op, scope)
            }
            other => Err(unsupported(format!("ALTER TABLE ... {other}"))),
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others change only the schema")]
    fn redefine_column(
        (table, column): (&DatasetAt, String),
        operation: AlterColumnOperation,
        scope: &QueryScope,
    ) -> Result<Vec<DdlAction>, Error> {
        let is_nullable = table.schema.field(&column).is_some_and(|field| field.nullable);
        let change = match operation {
            AlterColumnOperation::SetNotNull if !is_nullable => return Ok(Vec::new()),
            AlterColumnOperation::DropNotNull if is_nullable => return Ok(Vec::new()),
            AlterColumnOperation::SetNotNull => {
                reshaping(table, ColumnChange::Nullable(column, false))
            }
            AlterColumnOperation::DropNotNull => {
                if table.schema.key_columns.contains(&column) || is_identity(table, &column, scope)?
                {
                    let message = format!(
                        "column {column:?} is in the primary key, or is an identity column"
                    );
                    return Err(Error::refused("42P16", message));
                }
                reshaping(table, ColumnChange::Nullable(column, true))
            }
            AlterColumnOperation::SetDefault { value } => {
                return identity::actions((table, column), IdentityChange::of(&value)?, scope);
            }
            other => return Err(unsupported(format!("ALTER COLUMN ... {other}"))),
        };
        Ok(vec![DdlAction::Reshape(change)])
    }
}

pub(super) fn is_identity(
    table: &DatasetAt,
    column: &str,
    scope: &QueryScope,
) -> Result<bool, Error> {
    let defaults =
        catalog::properties(scope.sources.view.as_ref(), &Object::Dataset(table.key()))?.defaults;
    Ok(defaults.get(column).and_then(|it| SequenceDefault::of_stored(it)?.identity).is_some())
}

/// Adds a plain column, and then gives it its identity and its constraints.
fn add_column(
    table: &DatasetAt,
    mut column: ColumnDef,
    scope: &QueryScope,
) -> Result<Vec<DdlAction>, Error> {
    column.name = exact(&normalized(&column.name));
    let clauses = column_clauses::take(&mut column)?;
    let (name, alter) = (column.name.clone(), |operation| altering(table.name(), operation, scope));
    let required = column_clauses::take_required(&mut column);
    let (column_keyword, if_not_exists, column_position) = (true, false, None);
    let add = AlterTableOperation::AddColumn {
        column_keyword,
        if_not_exists,
        column_def: column,
        column_position,
    };
    let mut actions = vec![alter(add)];
    if let Some(generation) = clauses.generation {
        actions.extend([alter(generation), DdlAction::Backfill(table.key(), vec![name.value])]);
    }
    actions.extend(required.into_iter().chain(clauses.constraints).map(alter));
    Ok(actions)
}
