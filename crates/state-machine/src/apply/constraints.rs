//! Constraints. Apply reads neither rows nor SQL, so it only keeps them in step with the columns.

use alluvium_types::limits::KEY_COLUMNS_MAX;
use alluvium_types::{
    Constraint, ConstraintKind, DatasetKey, DatasetName, DefinitionFault, Field, ForeignKey,
    LogIndex, Object, Rejection, Schema,
};

use super::draft::{Draft, Stop};
use super::properties::put_unless_default;
use crate::record::DatasetRecord;
use crate::{Key, OnBranch, Table, catalog};

const NAME_BYTES_MAX: usize = 512;
const CONSTRAINTS_MAX: usize = 256;
/// A source row that violated one would stop the connector for good.
pub(super) const WITH_CONNECTOR: &str =
    "a table cannot have both a connector and a UNIQUE or CHECK constraint, or a generated column";

pub(super) fn put(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    mut all: Vec<Constraint>,
) -> Result<(), Stop> {
    all.sort_by(|one, other| one.name.cmp(&other.name));
    put_unless_default(draft, Table::Constraints, Key::object(&Object::Dataset(dataset)), &all)
}

pub(super) fn add(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    new: &Constraint,
) -> Result<(), Stop> {
    let (table, mut all) =
        (draft.live_dataset(dataset)?, catalog::constraints(draft.view(), dataset)?);
    if all.iter().any(|it| it.name == new.name) {
        let fault = DefinitionFault::ConstraintExists(new.name.clone(), table.name.to_string());
        return Err(Rejection::Definition(fault).into());
    }
    if !(1..=NAME_BYTES_MAX).contains(&new.name.len()) || CONSTRAINTS_MAX <= all.len() {
        return Err(
            draft.illegal("a table has at most 256 constraints, with names of 1 to 512 bytes")
        );
    }
    if new.limits_rows() && catalog::connector(draft.view(), dataset)?.is_some() {
        return Err(draft.illegal(WITH_CONNECTOR));
    }
    let mut schema = catalog::schema(draft.view(), dataset, table.schema_version, LogIndex::MAX)?;
    if let Some(column) = new.columns.iter().find(|column| schema.field(column).is_none()) {
        return Err(Rejection::ColumnNotFound { column: column.clone() }.into());
    }
    if new.kind == ConstraintKind::PrimaryKey && new.columns != schema.key_columns {
        return Err(draft.illegal("a primary key constraint must have the columns of the key"));
    }
    check_generated(draft, new, &schema.fields, &schema)?;
    schema.fields.retain(|field| new.columns.contains(&field.name));
    check_unique(draft, new, &schema.fields)?;
    all.push(Constraint { since: table.schema_version, ..new.clone() });
    put(draft, dataset, all)
}

/// Refuses a new schema in which a generated column is in the key, or would have other values.
pub(super) fn check_generated(
    draft: &Draft<'_>,
    constraint: &Constraint,
    before: &[Field],
    after: &Schema,
) -> Result<(), Stop> {
    let versions = |name: &String| {
        let old = before.iter().find(|it| it.name == *name)?;
        Some((old, after.fields.iter().find(|it| it.id == old.id)?))
    };
    let Some((_, Field { name, .. })) = constraint.generated_column().and_then(versions) else {
        return Ok(());
    };
    let is_changed =
        |it: &&String| versions(it).is_none_or(|(old, new)| old.data_type != new.data_type);
    if let Some(column) = constraint.columns.iter().find(is_changed) {
        let fault = DefinitionFault::Depended(
            format!("or retype column \"{column}\""),
            format!("generated column \"{name}\""),
        );
        return Err(Rejection::Definition(fault).into());
    }
    match after.key_columns.contains(name) {
        true => Err(draft.illegal("a generated column cannot be in the primary key; use UNIQUE")),
        false => Ok(()),
    }
}

/// Refuses a unique constraint whose values cannot be encoded as keys are.
pub(super) fn check_unique(
    draft: &Draft<'_>,
    constraint: &Constraint,
    fields: &[Field],
) -> Result<(), Stop> {
    if !constraint.is_unique() {
        return Ok(());
    }
    let own = Vec::from_iter(fields.iter().filter(|it| constraint.columns.contains(&it.name)));
    if !(1..=KEY_COLUMNS_MAX).contains(&own.len()) || own.len() != constraint.columns.len() {
        return Err(draft.illegal("a unique constraint needs 1 to 16 different columns"));
    }
    match own.into_iter().find(|field| !field.data_type.has_exact_equality()) {
        Some(Field { name, data_type, .. }) => Err(draft.illegal(&format!(
            "column \"{name}\" of type {data_type} cannot be in a unique constraint"
        ))),
        None => Ok(()),
    }
}

pub(super) fn remove(draft: &mut Draft<'_>, dataset: DatasetKey, name: &str) -> Result<(), Stop> {
    let (table, mut all) =
        (draft.live_dataset(dataset)?, catalog::constraints(draft.view(), dataset)?);
    let Some(nth) = all.iter().position(|it| it.name == name) else {
        let fault = DefinitionFault::ConstraintNotFound(name.to_owned(), table.name.to_string());
        return Err(Rejection::Definition(fault).into());
    };
    all.remove(nth);
    put(draft, dataset, all)
}

/// Changes the foreign keys that refer to a table, and drops those for which `change` gives nothing.
pub(super) fn redirect(
    draft: &mut Draft<'_>,
    table: &DatasetRecord,
    change: impl Fn(&ForeignKey) -> Option<ForeignKey>,
) -> Result<(), Stop> {
    let branch = catalog::branch_of(draft.view(), table.dataset)?;
    let view = OnBranch::new(draft.view(), branch.as_deref());
    for (other, old) in catalog::references_to(&view, &table.name)? {
        let kind = old.foreign_key().and_then(&change).map(ConstraintKind::ForeignKey);
        if kind.as_ref() != Some(&old.kind) {
            let mut all = catalog::constraints(draft.view(), other.dataset)?;
            all.retain(|it| it.name != old.name);
            all.extend(kind.map(|kind| Constraint { kind, ..old }));
            put(draft, other.dataset, all)?;
        }
    }
    Ok(())
}

/// Leaves a clone the constraints that held for its rows, under names of its own: those of unique
/// constraints are also the names of indexes.
pub(super) fn adapt_to_clone(
    draft: &mut Draft<'_>,
    source: &DatasetName,
    clone: &DatasetRecord,
) -> Result<(), Stop> {
    let mut all = catalog::constraints(draft.view(), clone.dataset)?;
    all.retain(|it| it.since <= clone.schema_version);
    let [old, new] = [source, &clone.name].map(|it| it.as_str().rsplit('.').next().unwrap_or(""));
    for nth in (0..all.len()).filter(|_| old != new) {
        let own = &all[nth].name;
        let name = format!("{new}_{}", own.strip_prefix(&format!("{old}_")).unwrap_or(own));
        if name.len() <= NAME_BYTES_MAX && all.iter().all(|other| other.name != name) {
            all[nth].name = name;
        }
    }
    put(draft, clone.dataset, all)
}
