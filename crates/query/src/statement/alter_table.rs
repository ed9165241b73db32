//! `ALTER TABLE`: adds, drops, renames and widens columns, and sets their defaults, in one atomic change.
//!
//! Each action names a column as it was before the first action.

use crate::parse::{MAIN, Names};
use alluvium_state_machine::catalog;
use alluvium_types::declared_length;
use datafusion::sql::sqlparser::ast::ColumnDef;
use datafusion::sql::sqlparser::ast::helpers::stmt_create_table::CreateTableBuilder;
use std::sync::Arc;

use datafusion::sql::sqlparser::ast::{
    AlterColumnOperation, AlterTable, AlterTableOperation, Ident, ObjectName, TableConstraint,
};

use alluvium_types::{Definition, Field, Object, Property, SchemaChange};

use super::ddl::{Ddl, DdlAction, TableDefinition};
use super::defaults::stored;
use super::{Change, column};
use crate::error::{Error, invalid, unsupported};
use crate::parse::normalized;
use crate::plan::Planner;
use crate::scope::QueryScope;
use crate::snapshot::DatasetAt;

impl Planner {
    /// Takes `ALTER TABLE` apart.
    pub(super) async fn alter(
        &self,
        alter: AlterTable,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<Change, Error> {
        let is_plain =
            alter.location.is_none() && alter.on_cluster.is_none() && alter.table_type.is_none();
        if !is_plain {
            return Err(unsupported("this form of ALTER TABLE"));
        }
        let dataset = match self.dataset(&alter.name, scope) {
            Err(Error::TableNotFound { .. }) if alter.if_exists => {
                return Ok(Change::Alter { name: None, steps: Vec::new() });
            }
            found => found?,
        };
        let (name, mut steps, mut properties) = (dataset.name().to_owned(), Vec::new(), Vec::new());
        for operation in alter.operations {
            let within = (scope, memory_bytes);
            steps.extend(self.steps(operation, (&dataset, &mut properties), within).await?);
        }
        if properties.is_empty() {
            return Ok(Change::Alter { name: Some(name), steps });
        }
        let is_added = |column: &String| {
            steps.iter().any(|step| matches!(step, SchemaChange::Add(it) if it.name == *column))
        };
        let (mut before, mut after, mut filled) = (Vec::new(), Vec::new(), Vec::new());
        for (column, property) in properties {
            let is_added = is_added(&column);
            filled.extend(
                (is_added && matches!(property, Property::Default(..))).then(|| column.clone()),
            );
            let set = Definition::SetProperty(Object::Dataset(dataset.key()), property);
            if is_added { &mut after } else { &mut before }.push(DdlAction::Define(set));
        }
        after.extend((!filled.is_empty()).then_some(DdlAction::Backfill(dataset.key(), filled)));
        let actions =
            before.into_iter().chain([DdlAction::Evolve(name, steps)]).chain(after).collect();
        Ok(Change::Define(Ddl { statement: "ALTER TABLE", actions }))
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the parser knows other databases")]
    async fn steps(
        &self,
        operation: AlterTableOperation,
        (dataset, properties): (&DatasetAt, &mut Vec<(String, Property)>),
        within: (&Arc<QueryScope>, usize),
    ) -> Result<Vec<SchemaChange>, Error> {
        use AlterTableOperation as Op;
        match operation {
            Op::AddColumn { if_not_exists, column_def, column_position: None, .. } => {
                let (added, own) = self.field(column_def, within).await?;
                let is_there = dataset.schema.fields.iter().any(|field| field.name == added.name);
                let is_done = if_not_exists && is_there;
                properties.extend(
                    own.into_iter().filter(|_| !is_done).map(|it| (added.name.clone(), it)),
                );
                Ok(if is_done { Vec::new() } else { vec![SchemaChange::Add(added)] })
            }
            Op::DropColumn {
                column_names,
                if_exists,
                // A view that uses the column still refuses the change, also with `CASCADE`.
                ..
            } => {
                let mut steps = Vec::new();
                for name in column_names {
                    match named(dataset, name) {
                        Ok(column) => steps.push(SchemaChange::Drop { column }),
                        Err(Error::ColumnNotFound { .. }) if if_exists => {}
                        Err(error) => return Err(error),
                    }
                }
                Ok(steps)
            }
            Op::RenameColumn { old_column_name, new_column_name } => {
                let to = normalized(&new_column_name);
                Ok(vec![SchemaChange::Rename { column: named(dataset, old_column_name)?, to }])
            }
            Op::AlterColumn {
                column_name,
                op: AlterColumnOperation::SetDataType { data_type, using: None, .. },
            } => {
                let name = Ident::with_quote('"', named(dataset, column_name)?);
                let altered = ColumnDef { name, data_type, options: Vec::new() };
                self.retype(altered, (dataset, properties), within).await
            }
            Op::AlterColumn {
                column_name,
                op:
                    op @ (AlterColumnOperation::SetDefault { .. } | AlterColumnOperation::DropDefault),
            } => {
                let column = named(dataset, column_name)?;
                let field = dataset.arrow.field_with_name(&column).expect("it is a column");
                let text = match op {
                    AlterColumnOperation::SetDefault { mut value } => {
                        stored((&column, field.data_type()), &mut value, &within.0.mode)?
                    }
                    _ => None,
                };
                properties.push((column.clone(), Property::Default(column, text)));
                Ok(Vec::new())
            }
            Op::AddConstraint { constraint: TableConstraint::ForeignKey(_), .. } => {
                Err(unsupported("a foreign key"))
            }
            other => Err(unsupported(format!("ALTER TABLE ... {other}"))),
        }
    }

    /// Gives a column another type. No row is read, so its length cannot decrease.
    async fn retype(
        &self,
        altered: ColumnDef,
        (dataset, properties): (&DatasetAt, &mut Vec<(String, Property)>),
        within: (&Arc<QueryScope>, usize),
    ) -> Result<Vec<SchemaChange>, Error> {
        let (scope, new) = (within.0, alluvium_sql::declared_type(&altered.data_type));
        let Field { name: column, data_type: to, .. } = self.field(altered, within).await?.0;
        let old =
            catalog::declared_types(scope.sources.view.as_ref(), &Object::Dataset(dataset.key()))?
                .remove(&column);
        let new = (old.is_some() || scope.mode.is_postgresql())
            .then_some(new)
            .transpose()
            .map_err(|error| invalid(error.to_string()))?
            .flatten();
        let limit =
            |name: &Option<String>| name.as_deref().and_then(declared_length).unwrap_or(usize::MAX);
        if limit(&new) < limit(&old) {
            return Err(unsupported(format!(
                "a lower length for column {column:?}; a type can only be widened"
            )));
        }
        if old.is_some() || new.is_some() {
            properties.push((column.clone(), Property::DeclaredType(column.clone(), new)));
            if dataset.schema.field(&column).is_some_and(|it| it.data_type == to) {
                return Ok(Vec::new());
            }
        }
        Ok(vec![SchemaChange::Widen { column, to }])
    }

    /// Returns what `CREATE TABLE` makes of a column, and its properties.
    async fn field(
        &self,
        mut column: ColumnDef,
        (scope, memory_bytes): (&Arc<QueryScope>, usize),
    ) -> Result<(Field, Vec<Property>), Error> {
        column.name.value = normalized(&column.name);
        Names::default().fold(&mut column);
        let create = CreateTableBuilder::new([MAIN, "altered"].map(Ident::new).to_vec().into())
            .columns(vec![column])
            .build();
        let TableDefinition { table, properties, .. } =
            self.create(create, (scope, memory_bytes)).await?;
        if !table.key_columns.is_empty() {
            return Err(unsupported("changing the primary key of a table"));
        }
        let schema = alluvium_rows::from_arrow(&table.schema, &[]);
        let schema = schema.map_err(|error| invalid(error.to_string()))?;
        Ok((schema.fields.into_iter().next().expect("it has one column"), properties))
    }
}

fn named(dataset: &DatasetAt, name: Ident) -> Result<String, Error> {
    column(dataset, &ObjectName::from(vec![name]))
}
