//! `ALTER TABLE`: adds, drops, renames and widens columns, and sets their defaults, in one atomic change.
//!
//! Each action names a column as it was before the first action.

use std::sync::Arc;

use datafusion::sql::sqlparser::ast::{
    AlterColumnOperation, AlterTable, AlterTableOperation, Ident, ObjectName,
    Statement as SqlStatement, TableConstraint,
};

use alluvium_types::{Definition, Field, Object, Property, SchemaChange};

use super::create_table::check_vector;
use super::ddl::{Ddl, DdlAction, TableDefinition};
use super::defaults::stored;
use super::{Change, column};
use crate::error::{Error, invalid, unsupported};
use crate::parse::{normalized, parse_change, quoted};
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
        let (name, mut steps, mut defaults) = (dataset.name().to_owned(), Vec::new(), Vec::new());
        for operation in alter.operations {
            let within = (scope, memory_bytes);
            steps.extend(self.steps(operation, (&dataset, &mut defaults), within).await?);
        }
        if defaults.is_empty() {
            return Ok(Change::Alter { name: Some(name), steps });
        }
        let is_added = |column: &String| {
            steps.iter().any(|step| matches!(step, SchemaChange::Add(it) if it.name == *column))
        };
        let (mut before, mut after, mut filled) = (Vec::new(), Vec::new(), Vec::new());
        for (column, text) in defaults {
            let is_added = is_added(&column);
            filled.extend(is_added.then(|| format!("{} = DEFAULT", quoted(&column))));
            let set = Definition::SetProperty(
                Object::Dataset(dataset.key()),
                Property::Default(column, text),
            );
            if is_added { &mut after } else { &mut before }.push(DdlAction::Define(set));
        }
        let fill = format!("UPDATE public.{} SET {}", quoted(&name), filled.join(", "));
        after.extend((!filled.is_empty()).then_some(DdlAction::Execute(fill)));
        let actions =
            before.into_iter().chain([DdlAction::Evolve(name, steps)]).chain(after).collect();
        Ok(Change::Define(Ddl { statement: "ALTER TABLE", actions }))
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the parser knows other databases")]
    async fn steps(
        &self,
        operation: AlterTableOperation,
        (dataset, defaults): (&DatasetAt, &mut Vec<(String, Option<String>)>),
        within: (&Arc<QueryScope>, usize),
    ) -> Result<Vec<SchemaChange>, Error> {
        match operation {
            AlterTableOperation::AddColumn {
                if_not_exists,
                column_def,
                column_position: None,
                ..
            } => {
                let (added, default) = self.field(&column_def.to_string(), within).await?;
                let is_there = dataset.schema.fields.iter().any(|field| field.name == added.name);
                let is_done = if_not_exists && is_there;
                if default.is_some() && !is_done {
                    defaults.push((added.name.clone(), default));
                }
                Ok(if is_done { Vec::new() } else { vec![SchemaChange::Add(added)] })
            }
            AlterTableOperation::DropColumn {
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
            AlterTableOperation::RenameColumn { old_column_name, new_column_name } => {
                let to = normalized(&new_column_name);
                Ok(vec![SchemaChange::Rename { column: named(dataset, old_column_name)?, to }])
            }
            AlterTableOperation::AlterColumn {
                column_name,
                op: AlterColumnOperation::SetDataType { data_type, using: None, .. },
            } => {
                let column = named(dataset, column_name)?;
                check_vector(&column, &data_type)?;
                let to = self.field(&format!("altered {data_type}"), within).await?.0.data_type;
                Ok(vec![SchemaChange::Widen { column, to }])
            }
            AlterTableOperation::AlterColumn {
                column_name,
                op:
                    op @ (AlterColumnOperation::SetDefault { .. } | AlterColumnOperation::DropDefault),
            } => {
                let column = named(dataset, column_name)?;
                let text = match op {
                    AlterColumnOperation::SetDefault { value } => stored(&column, &value)?,
                    _ => None,
                };
                defaults.push((column, text));
                Ok(Vec::new())
            }
            AlterTableOperation::AddConstraint {
                constraint: TableConstraint::ForeignKey(_),
                ..
            } => Err(unsupported("a foreign key")),
            other => Err(unsupported(format!("ALTER TABLE ... {other}"))),
        }
    }

    /// Returns what `CREATE TABLE` makes of a column, and its default.
    async fn field(
        &self,
        column: &str,
        (scope, memory_bytes): (&Arc<QueryScope>, usize),
    ) -> Result<(Field, Option<String>), Error> {
        let statement = parse_change(&format!("CREATE TABLE public.altered ({column})"))?;
        let SqlStatement::CreateTable(create) = statement else {
            unreachable!("it says CREATE TABLE")
        };
        let TableDefinition { table, mut properties, .. } =
            self.create(create, Vec::new(), (scope, memory_bytes)).await?;
        if !table.key_columns.is_empty() {
            return Err(unsupported("changing the primary key of a table"));
        }
        let schema = alluvium_rows::from_arrow(&table.schema, &[]);
        let schema = schema.map_err(|error| invalid(error.to_string()))?;
        let default =
            if let Some(Property::Default(_, text)) = properties.pop() { text } else { None };
        Ok((schema.fields.into_iter().next().expect("it has one column"), default))
    }
}

fn named(dataset: &DatasetAt, name: Ident) -> Result<String, Error> {
    column(dataset, &ObjectName::from(vec![name]))
}
