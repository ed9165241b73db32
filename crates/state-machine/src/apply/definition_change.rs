//! The check and the history of every change of a table's definition (ADR 0088).
//!
//! Both run after the command, on the tables whose records it has changed, so no command can omit
//! them.

use std::collections::BTreeSet;

use alluvium_types::codec::{self, DEPENDENCY_FORMAT};
use alluvium_types::{ConstraintKind, DatasetKey, LogIndex, Rejection};

use super::draft::{Draft, Stop};
use super::{constraints, properties};
use crate::catalog::{self, DatasetDefinition, RowRule};
use crate::record::Properties;
use crate::view::View;
use crate::{Key, Table};

/// The tables of the metadata that hold [`Properties`].
const PROPERTY_TABLES: [Table; 4] =
    [Table::Properties, Table::Layout, Table::Constraints, Table::DeclaredTypes];

/// Checks and records what an entry has changed since `before`. `is_conditional` says whether the
/// entry can name the state in which its proposer has checked the rows.
pub(super) fn finish(
    draft: &mut Draft<'_>,
    before: &dyn View,
    is_conditional: bool,
) -> Result<(), Stop> {
    let changed = changed_tables(draft);
    if changed.is_empty() || catalog::format(draft.view())? < DEPENDENCY_FORMAT {
        return Ok(());
    }
    for dataset in changed {
        let Some(new) = stored(draft.view(), dataset)? else { continue };
        check_consistent(draft, before, dataset, &new)?;
        let Some(old) = stored(before, dataset)?.filter(|old| *old != new) else { continue };
        check_fenced(draft, &old, &new, is_conditional)?;
        if old.properties == Properties::default() && new.properties == old.properties {
            continue;
        }
        // Properties that exceed one record count as an unrecorded change. A rejection would
        // keep them from ever getting smaller.
        if let Ok(former) = codec::encode(&(old.schema_version, &old.properties)) {
            draft.put_bytes(Table::FormerDefinition, Key::delta(dataset, draft.index), former);
        }
    }
    Ok(())
}

/// The part of [`finish`] that holds after each step, for a [`super::Preview`].
pub(super) fn check_step(draft: &Draft<'_>, before: &dyn View) -> Result<(), Stop> {
    for dataset in changed_tables(draft) {
        if let Some(new) = stored(draft.view(), dataset)? {
            check_consistent(draft, before, dataset, &new)?;
        }
    }
    Ok(())
}

fn changed_tables(draft: &Draft<'_>) -> BTreeSet<DatasetKey> {
    let objects = PROPERTY_TABLES.into_iter().flat_map(|table| draft.changed_keys(table));
    let of_tables = objects.filter(|key| key.0.starts_with(&Key::of_datasets().0));
    let reshaped = draft.changed_keys(Table::Schema).chain(draft.changed_keys(Table::StreamTable));
    let reshaped = reshaped.filter_map(Key::dataset_of);
    of_tables.filter_map(Key::object_dataset).chain(reshaped).collect()
}

/// Returns the newest definition of a table that is neither purged nor only reserved.
fn stored(view: &dyn View, dataset: DatasetKey) -> Result<Option<DatasetDefinition>, Stop> {
    match catalog::dataset(view, dataset, LogIndex::MAX)? {
        Some(table) if !catalog::is_purged(view, &table)? => {
            Ok(catalog::definition(view, dataset, LogIndex::MAX)?)
        }
        Some(_) | None => Ok(None),
    }
}

/// Refuses a definition whose parts contradict each other, unless it comes from one that did: an
/// earlier version may have stored that, and it must remain possible to clone and to repair.
fn check_consistent(
    draft: &Draft<'_>,
    before: &dyn View,
    dataset: DatasetKey,
    new: &DatasetDefinition,
) -> Result<(), Stop> {
    super::streams::check_definition(draft, dataset, new)?;
    super::materialized::check_definition(draft, dataset, new)?;
    let Err(contradiction) = check_parts(draft, new) else { return Ok(()) };
    let origin = match (stored(before, dataset)?, catalog::clone_of(draft.view(), dataset)?) {
        (None, Some(clone)) => catalog::definition(before, clone.source, clone.at)?,
        (old, _) => old,
    };
    match origin.is_some_and(|it| check_parts(draft, &it).is_err()) {
        true => Ok(()),
        false => Err(contradiction),
    }
}

fn check_parts(draft: &Draft<'_>, definition: &DatasetDefinition) -> Result<(), Stop> {
    let DatasetDefinition { schema, properties: own, .. } = definition;
    let Properties {
        comment: _,
        comments,
        defaults,
        is_key_enforced,
        declared_types,
        layout,
        constraints: all,
    } = own;
    schema.validate().map_err(|error| draft.illegal_value(&error))?;
    if *is_key_enforced && schema.key_columns.is_empty() {
        return Err(draft.illegal("a table without a key cannot enforce one"));
    }
    let named = comments.keys().chain(defaults.keys()).chain(declared_types.keys());
    let mut named = named.chain(all.iter().flat_map(|it| &it.columns));
    if let Some(column) = named.find(|it| schema.field(it).is_none()) {
        return Err(Rejection::ColumnNotFound { column: column.clone() }.into());
    }
    for constraint in all {
        if constraint.kind == ConstraintKind::PrimaryKey && constraint.columns != schema.key_columns
        {
            return Err(draft.illegal("a primary key constraint must have the columns of the key"));
        }
        if let Some(column) = constraint.generated_column().filter(|it| defaults.contains_key(*it))
        {
            return Err(
                draft.illegal(&format!("generated column {column:?} cannot have a default"))
            );
        }
        constraints::check_generated(draft, constraint, &schema.fields, schema)?;
        constraints::check_unique(draft, constraint, &schema.fields)?;
    }
    properties::check_clustering(draft, &schema.fields, &layout.cluster_by)?;
    layout.ttl.iter().try_for_each(|ttl| properties::check_ttl(draft, &schema.fields, ttl))
}

/// Refuses a new rule that rows could escape. Apply reads none, so the proposer has to check those
/// that exist, and a new schema version has to reject those that are on their way.
fn check_fenced(
    draft: &Draft<'_>,
    old: &DatasetDefinition,
    new: &DatasetDefinition,
    is_conditional: bool,
) -> Result<(), Stop> {
    let added = new.rules_beyond(old);
    if !added.is_empty() && new.schema_version == old.schema_version {
        return Err(draft.illegal("a new limit on the rows of a table needs a new schema version"));
    }
    if !is_conditional && added.iter().any(|rule| matches!(rule, RowRule::Check(..))) {
        return Err(draft.illegal(
            "the rows were not checked against a check constraint on the changed column; retry",
        ));
    }
    Ok(())
}
