//! From a name to the identity of a table, and reads by that identity (ADR 0063).

use alluvium_types::{DatasetKey, DatasetName, Incarnation, LogIndex, SchemaVersion, UserName};

use super::names::name_key;
use super::{branch, clone_of, dataset, key_of, names, stored_queries, trash};
use crate::record::{DatasetRecord, NameRecord};
use crate::view::{View, ViewError, decode_record};
use crate::{Key, OnBranch, Table};

/// Returns the index of the entry that created a table. A table that was reserved has an earlier
/// incarnation.
///
/// # Errors
/// A local fault.
pub fn created_at(view: &dyn View, key: DatasetKey) -> Result<LogIndex, ViewError> {
    let first = view.versions(Table::Schema, &Key::schema(key, SchemaVersion(1)))?;
    Ok(first
        .iter()
        .find(|it| it.value.is_some())
        .map_or(LogIndex(key.incarnation.0), |it| it.index))
}

/// Returns the table that a name means in a read of index `at`: the one that has the name at `now`,
/// if it had been created by then, and otherwise the one that had the name at `at`.
///
/// # Errors
/// A local fault.
pub fn key_as_of(
    view: &dyn View,
    name: &DatasetName,
    at: LogIndex,
    now: LogIndex,
) -> Result<Option<DatasetKey>, ViewError> {
    if at < now
        && let Some(present) = key_of(view, name, now)?
        && present.incarnation != Incarnation::UNMADE
        && created_at(view, present)? <= at
    {
        return Ok(Some(present));
    }
    key_of(view, name, at)
}

/// Returns the record of a table at an index, unless it was created later. It may be that of a
/// dropped table, whose rows an undrop has made readable again.
///
/// # Errors
/// A local fault; [`ViewError::BelowFloor`] when the record is pruned.
pub fn table_at(
    view: &dyn View,
    key: DatasetKey,
    at: LogIndex,
) -> Result<Option<DatasetRecord>, ViewError> {
    if let Some(record) = dataset(view, key, at)? {
        return Ok(Some(record).filter(|it| !it.schema_version.is_provisional()));
    }
    match dataset(view, key, LogIndex::MAX)? {
        Some(DatasetRecord { name, floor, .. }) if at < floor && created_at(view, key)? <= at => {
            Err(ViewError::BelowFloor { dataset: name.to_string(), asked: at, floor })
        }
        Some(_) | None => Ok(None),
    }
}

/// Returns every table that has had a name on the view's branch, in order.
///
/// # Errors
/// A local fault.
pub fn bearers(view: &dyn View, name: &DatasetName) -> Result<Vec<DatasetKey>, ViewError> {
    let (table, key) = name_key(view.branch(), name);
    bearers_at(view, table, &key)
}

/// As [`bearers`], by the record of the name. Such records are never pruned.
pub(crate) fn bearers_at(
    view: &dyn View,
    table: Table,
    key: &Key,
) -> Result<Vec<DatasetKey>, ViewError> {
    let mut all = Vec::new();
    for value in view.versions(table, key)?.into_iter().filter_map(|version| version.value) {
        all.push(decode_record::<NameRecord>(table, &value)?.dataset);
    }
    all.dedup();
    Ok(all)
}

/// Returns the table that a view reads whose definition has this name.
///
/// Views have no history, and the entry that renames a table renames it in every view. So the name
/// is resolved in the newest state, whatever the snapshot of the query.
///
/// # Errors
/// A local fault.
pub fn view_source(view: &dyn View, name: &DatasetName) -> Result<Option<DatasetKey>, ViewError> {
    let on_main = key_of(&OnBranch::new(view, None), name, LogIndex::MAX)?;
    if let Some(key) = on_main.map(|key| counterpart(view, key)).transpose()?.flatten() {
        return Ok(Some(key));
    }
    // The table on main is newer than the branch. The branch's table of that name stands in for it,
    // unless it stands for another one that main still has.
    let Some(own) = key_of(view, name, LogIndex::MAX)? else { return Ok(None) };
    let Some(source) = clone_of(view, own)?.map(|clone| clone.source) else { return Ok(Some(own)) };
    let is_taken = counterpart(view, source)? == Some(own)
        && dataset(view, source, LogIndex::MAX)?.is_some_and(|table| !table.dropped);
    Ok((!is_taken).then_some(own))
}

/// Returns the table that stands for one of main on the view's branch.
///
/// # Errors
/// A local fault.
pub fn counterpart(view: &dyn View, on_main: DatasetKey) -> Result<Option<DatasetKey>, ViewError> {
    let Some(name) = view.branch() else { return Ok(Some(on_main)) };
    let Some(start) = branch(view, name)?.map(|it| it.index) else { return Ok(None) };
    for (_, key) in names(view, LogIndex::MAX)? {
        if key.incarnation.0 == start.0
            && clone_of(view, key)?.is_some_and(|clone| clone.source == on_main)
        {
            return Ok(Some(key));
        }
    }
    Ok(None)
}

/// Returns whether a dropped table has a grant to a user of this name, or a view such an owner.
///
/// # Errors
/// A local fault.
pub fn mentions_user(view: &dyn View, name: &UserName) -> Result<bool, ViewError> {
    let mut grants = trash(view)?.into_iter().flat_map(|(_, record)| record.grants);
    let mut owned = stored_queries(view)?.into_iter().filter(|(_, it)| it.owner_salt.is_some());
    Ok(grants.any(|(user, ..)| user == *name)
        || owned.any(|(_, record)| record.view.owner.as_ref() == Some(name)))
}
