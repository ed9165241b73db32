//! `ALTER TABLE`: adds, drops, renames and widens columns, and sets their defaults, in one atomic change.
//!
//! Each action names a column as it was before the first action. If one of them is more than that,
//! they run one after the other instead, and `reshape` and `retype` have the others.

use std::sync::Arc;

use datafusion::sql::sqlparser::ast::ColumnDef;
use datafusion::sql::sqlparser::ast::helpers::stmt_create_table::CreateTableBuilder;
use datafusion::sql::sqlparser::ast::{
    AlterColumnOperation, AlterTable, AlterTableOperation, DropBehavior, Ident, ObjectName,
};

use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_semantics::error::{Error, invalid, unsupported};
use alluvium_sql::parser::ddl::identity;
use alluvium_sql::syntax::normalized;
use alluvium_sql::syntax::{MAIN, Names};
use alluvium_state_machine::catalog;
use alluvium_text_search::{TSQUERY, TSVECTOR};
use alluvium_types::declared_length;
use alluvium_types::{ConstraintKind, Definition, Field, Object, Property, SchemaChange};

use super::column_clauses;
use super::ddl::{Ddl, DdlAction, TableDefinition};
use super::defaults::stored;
use super::rename_column::is_read_by_view;
use super::reshape::is_identity;
use super::retype::{Retype, in_order};
use super::{Change, column};
use crate::plan::Planner;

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
                let actions = vec![DdlAction::Skip];
                return Ok(Change::Define(Ddl { statement: "ALTER TABLE", actions }));
            }
            found => found?,
        };
        scope.check_may_redefine(dataset.name())?;
        let (name, mut steps, mut properties) = (dataset.name().to_owned(), Vec::new(), Vec::new());
        let (within, mut is_plain) =
            ((scope, memory_bytes), alter.operations.iter().all(may_be_plain));
        for operation in &alter.operations {
            let found = match is_plain {
                true => self.steps(operation.clone(), (&dataset, &mut properties), within).await?,
                false => None,
            };
            is_plain = found.is_some();
            steps.extend(found.into_iter().flatten());
        }
        if !is_plain {
            let actions =
                match (Retype::all(&alter.operations), <[_; 1]>::try_from(alter.operations)) {
                    (Some(all), _) => vec![Box::pin(self.convert(&dataset, all, within)).await?],
                    (None, Ok([only])) => Box::pin(self.redefine(&dataset, only, within)).await?,
                    (None, Err(all)) => in_order(&name, all, scope)?,
                };
            return Ok(Change::Define(Ddl { statement: "ALTER TABLE", actions }));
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

    /// Returns `None` if the action is more than a change of the schema and of properties.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the parser knows other databases")]
    async fn steps(
        &self,
        operation: AlterTableOperation,
        (dataset, properties): (&DatasetAt, &mut Vec<(String, Property)>),
        within: (&Arc<QueryScope>, usize),
    ) -> Result<Option<Vec<SchemaChange>>, Error> {
        use AlterTableOperation as Op;
        match operation {
            Op::AddColumn { if_not_exists, column_def, column_position: None, .. } => {
                let (added, own) = self.field(column_def, within).await?;
                let is_there = dataset.schema.fields.iter().any(|field| field.name == added.name);
                let is_done = if_not_exists && is_there;
                properties.extend(
                    own.into_iter().filter(|_| !is_done).map(|it| (added.name.clone(), it)),
                );
                Ok(Some(if is_done { Vec::new() } else { vec![SchemaChange::Add(added)] }))
            }
            Op::DropColumn {
                column_names,
                if_exists,
                // A view that uses the column still refuses the change, also with `CASCADE`.
                drop_behavior,
                ..
            } => {
                let cascades = drop_behavior == Some(DropBehavior::Cascade);
                drops(dataset, column_names, (if_exists, cascades), within.0).map(Some)
            }
            Op::RenameColumn { old_column_name, new_column_name } => {
                let (column, to) = (named(dataset, old_column_name)?, normalized(&new_column_name));
                let is_read = is_read_by_view(dataset, &column, within.0)?;
                Ok((!is_read).then(|| vec![SchemaChange::Rename { column, to }]))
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
                super::generated::check_ordinary(dataset, &column, within.0)?;
                if is_identity(dataset, &column, within.0)? {
                    return Err(invalid(format!(
                        "column {column:?} is an identity column; use DROP IDENTITY"
                    )));
                }
                let field = dataset.arrow.field_with_name(&column).expect("it is a column");
                let text = match op {
                    AlterColumnOperation::SetDefault { mut value } => {
                        stored((&column, field.data_type()), &mut value, (self, within.0))?
                    }
                    _ => None,
                };
                properties.push((column.clone(), Property::Default(column, text)));
                Ok(Some(Vec::new()))
            }
            _ => Ok(None),
        }
    }

    /// Gives a column another type, if that has all values of its present one.
    async fn retype(
        &self,
        altered: ColumnDef,
        (dataset, properties): (&DatasetAt, &mut Vec<(String, Property)>),
        within: (&Arc<QueryScope>, usize),
    ) -> Result<Option<Vec<SchemaChange>>, Error> {
        if super::create_table::is_text_search(&altered.data_type) {
            return Ok(None);
        }
        let (scope, new) =
            (within.0, super::create_table::declared_type(&altered.data_type, within.0));
        let Field { name: column, data_type: mut to, .. } = self.field(altered, within).await?.0;
        let old =
            catalog::declared_types(scope.sources.view.as_ref(), &Object::Dataset(dataset.key()))?
                .remove(&column);
        if matches!(old.as_deref(), Some(TSQUERY | TSVECTOR)) {
            return Ok(None);
        }
        let new =
            (old.is_some() || scope.mode.is_postgresql()).then_some(new).transpose()?.flatten();
        let limit =
            |name: &Option<String>| name.as_deref().and_then(declared_length).unwrap_or(usize::MAX);
        let from = &dataset.schema.field(&column).expect("it is a column").data_type;
        super::retype::keep_places(from, &mut to, new.as_deref());
        let is_same = from.to_string() == to.to_string();
        // A condition can have another result for a wider type.
        let is_checked = catalog::constraints(scope.sources.view.as_ref(), dataset.key())?
            .iter()
            .any(|it| matches!(it.kind, ConstraintKind::Check(_)) && it.columns.contains(&column));
        // The values that the column has may not fit it.
        let is_checked_type = |it: &str| {
            alluvium_types::element_format(it).is_some()
                || alluvium_types::time_precision(it).is_some()
        };
        let gains_format = new != old && new.as_deref().is_some_and(is_checked_type);
        if gains_format
            || limit(&new) < limit(&old)
            || !(is_same || (from.widens_to(&to) && !is_checked))
        {
            return Ok(None);
        }
        if old.is_some() || new.is_some() {
            properties.push((column.clone(), Property::DeclaredType(column.clone(), new)));
        }
        Ok(Some(Vec::from_iter((!is_same).then_some(SchemaChange::Widen { column, to }))))
    }

    /// Returns what `CREATE TABLE` makes of a column, and its properties.
    pub(super) async fn field(
        &self,
        mut column: ColumnDef,
        (scope, memory_bytes): (&Arc<QueryScope>, usize),
    ) -> Result<(Field, Vec<Property>), Error> {
        column.name.value = normalized(&column.name);
        Names::default().fold(&mut column);
        let create = CreateTableBuilder::new([MAIN, "altered"].map(Ident::new).to_vec().into())
            .columns(vec![column])
            .build();
        let TableDefinition { table, properties, then, .. } =
            self.create(create, Vec::new(), (scope, memory_bytes)).await?;
        if !then.is_empty() {
            return Err(unsupported(
                "SERIAL as the new type of a column; use ADD GENERATED .. AS IDENTITY",
            ));
        }
        let schema = alluvium_rows::from_arrow(&table.schema, &[]);
        let schema = schema.map_err(|error| invalid(error.to_string()))?;
        Ok((schema.fields.into_iter().next().expect("it has one column"), properties))
    }
}

fn named(dataset: &DatasetAt, name: Ident) -> Result<String, Error> {
    column(dataset, &ObjectName::from(vec![name]))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the parser knows other databases")]
fn may_be_plain(operation: &AlterTableOperation) -> bool {
    use AlterColumnOperation::{DropDefault, SetDataType, SetDefault};
    match operation {
        AlterTableOperation::AddColumn { column_def, .. } => column_clauses::is_plain(column_def),
        AlterTableOperation::AlterColumn { op: SetDefault { value }, .. } => {
            !identity::is_change(value)
        }
        AlterTableOperation::AlterColumn {
            op: DropDefault | SetDataType { using: None, .. },
            ..
        }
        | AlterTableOperation::DropColumn { .. }
        | AlterTableOperation::RenameColumn { .. } => true,
        _ => false,
    }
}

/// Returns the steps of a `DROP COLUMN`.
fn drops(
    dataset: &DatasetAt,
    column_names: Vec<Ident>,
    (if_exists, cascades): (bool, bool),
    scope: &Arc<QueryScope>,
) -> Result<Vec<SchemaChange>, Error> {
    let mut steps = Vec::new();
    for name in column_names {
        match named(dataset, name) {
            Ok(column) => {
                if !cascades {
                    super::constraints::check_unreferenced(dataset, &column, scope)?;
                }
                steps.push(SchemaChange::Drop { column });
            }
            Err(Error::ColumnNotFound { .. }) if if_exists => {}
            Err(error) => return Err(error),
        }
    }
    Ok(steps)
}
