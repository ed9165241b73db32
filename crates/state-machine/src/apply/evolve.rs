//! Evolve: a dataset gets its next schema, by all steps or none.
//!
//! Invariant: every file has one schema version, so unsealed deltas are cut before the schema
//! changes.

use alluvium_types::{
    DataType, Evolve, Field, FieldId, ForeignKey, LogIndex, Object, Outcome, Rejection, Schema,
    SchemaChange, SchemaVersion,
};

use crate::record::DatasetRecord;
use crate::{Key, Table, catalog};

use super::branches::InViews;
use super::draft::{Draft, Stop};
use super::register::number_fields;
use super::{constraints, indexes, properties, seal, sequences, views};

pub(super) fn apply(draft: &mut Draft<'_>, command: &Evolve) -> Result<Outcome, Stop> {
    let record = draft.live_dataset(command.dataset)?;
    if command.changes.is_empty() {
        return Ok(Outcome::Evolved { schema_version: record.schema_version });
    }
    let schema_version = put_schema(draft, command)?;
    seal::plan(draft, &record)?;
    draft.mark_changed(command.dataset)?;
    Ok(Outcome::Evolved { schema_version })
}

/// The part that changes only the catalog.
pub(super) fn put_schema(draft: &mut Draft<'_>, command: &Evolve) -> Result<SchemaVersion, Stop> {
    let record = draft.live_dataset(command.dataset)?;
    let before = record.schema_version;
    let schema = catalog::schema(draft.view(), command.dataset, before, LogIndex::MAX)?;
    let mut plan = Plan::of(schema, record.next_field);
    command.changes.iter().try_for_each(|change| plan.step(change))?;
    let (schema, next_field) = plan.finish();
    replace_schema(draft, record, &schema, next_field)
}

/// Gives a table its next schema, and updates all that names its columns.
pub(super) fn replace_schema(
    draft: &mut Draft<'_>,
    mut record: DatasetRecord,
    schema: &Schema,
    next_field: u32,
) -> Result<SchemaVersion, Stop> {
    let (dataset, version) = (record.dataset, record.schema_version);
    let before = catalog::schema(draft.view(), dataset, version, LogIndex::MAX)?;
    if before != *schema {
        super::materialized::refuse(draft, &record, "gets its columns from its query")?;
    }
    let before = before.fields;
    schema.validate().map_err(|error| draft.illegal_value(&error))?;
    if catalog::lance(draft.view(), dataset)?.is_some() {
        schema.check_lance()?;
    }
    if let Some(name) = InViews::of(draft, &record)?.name() {
        views::check_columns(draft, &name, &before, &schema.fields)?;
    }
    assert!(next_field >= record.next_field, "column ids are never reused");

    let has_column = |id: &FieldId| schema.fields.iter().any(|field| field.id == *id);
    indexes::retain(draft, dataset, |index| index.columns.iter().all(has_column))?;
    for constraint in catalog::constraints(draft.view(), dataset)? {
        constraints::check_generated(draft, &constraint, &before, schema)?;
    }
    let object = Object::Dataset(dataset);
    properties::copy(draft, &object, &before, &object, &schema.fields)?;
    for constraint in catalog::constraints(draft.view(), dataset)? {
        constraints::check_unique(draft, &constraint, &schema.fields)?;
    }
    constraints::redirect(draft, &record, |key| {
        let renamed = key.columns.iter().map(|it| properties::renamed(it, &before, &schema.fields));
        Some(ForeignKey { columns: renamed.collect::<Option<_>>()?, ..key.clone() })
    })?;
    let schema_version = SchemaVersion(version.0 + 1);
    record.schema_version = schema_version;
    record.next_field = next_field;
    draft.put(Table::Schema, Key::schema(dataset, schema_version), schema)?;
    draft.put(Table::Dataset, Key::dataset(dataset), &record)?;
    sequences::settle(draft, dataset)?;
    Ok(schema_version)
}

/// A schema in change. Steps name columns as they were before the first step.
struct Plan {
    columns: Vec<Column>,
    key_columns: Vec<String>,
    next_field: u32,
}

struct Column {
    /// Its name before; none for an added column, which no step can name.
    before: Option<String>,
    field: Field,
    dropped: bool,
}

impl Plan {
    fn of(schema: Schema, next_field: u32) -> Self {
        let column =
            |field: Field| Column { before: Some(field.name.clone()), field, dropped: false };
        let columns = schema.fields.into_iter().map(column).collect();
        Self { columns, key_columns: schema.key_columns, next_field }
    }

    fn step(&mut self, change: &SchemaChange) -> Result<(), Rejection> {
        match change {
            SchemaChange::Add(field) => self.add(field),
            SchemaChange::Widen { column, to } => self.widen(column, to),
            SchemaChange::Rename { column, to } => {
                self.find(column)?.field.name.clone_from(to);
                Ok(())
            }
            SchemaChange::Drop { column } => {
                if self.key_columns.contains(column) {
                    return Err(Rejection::KeyColumn { column: column.clone() });
                }
                self.find(column)?.dropped = true;
                Ok(())
            }
        }
    }

    fn add(&mut self, field: &Field) -> Result<(), Rejection> {
        if !field.nullable {
            return Err(Rejection::AddedNotNullable { column: field.name.clone() });
        }
        let mut field = field.clone();
        number_fields(&mut field, &mut self.next_field);
        self.columns.push(Column { before: None, field, dropped: false });
        Ok(())
    }

    fn widen(&mut self, column: &str, to: &DataType) -> Result<(), Rejection> {
        let field = &mut self.find(column)?.field;
        if !field.data_type.widens_to(to) {
            let (column, from) = (column.to_owned(), field.data_type.clone());
            return Err(Rejection::NotWider { column, from, to: to.clone() });
        }
        field.data_type = to.clone();
        Ok(())
    }

    fn find(&mut self, name: &str) -> Result<&mut Column, Rejection> {
        let named =
            |column: &&mut Column| !column.dropped && column.before.as_deref() == Some(name);
        let missing = || Rejection::ColumnNotFound { column: name.to_owned() };
        self.columns.iter_mut().find(named).ok_or_else(missing)
    }

    fn finish(self) -> (Schema, u32) {
        let renamed = |key: &String| {
            let mut columns = self.columns.iter();
            let column = columns.find(|column| column.before.as_ref() == Some(key));
            column.expect("a key column is never dropped").field.name.clone()
        };
        let key_columns = self.key_columns.iter().map(renamed).collect();
        let kept = self.columns.into_iter().filter(|column| !column.dropped);
        let fields = kept.map(|column| column.field).collect();
        (Schema { fields, key_columns }, self.next_field)
    }
}
