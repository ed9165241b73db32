//! Keeps views, foreign keys and profiles bound to their tables and columns (ADR 0090).
//!
//! Invariant: a foreign key or a profile names a table only while that has the name. A drop moves
//! both to [`Table::Dependency`], where they are kept by identity for an undrop.

use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::{Constraint, DatasetKey, DatasetName, Field, LogIndex, Schema};

use super::draft::{Draft, Stop};
use super::properties::put_unless_default;
use super::{constraints, views};
use crate::catalog::Reliance;
use crate::record::{BoundForeignKey, DatasetRecord, Dependency};
use crate::view::{View, decode_record};
use crate::{Key, OnBranch, Table, catalog};

fn is_tracked(draft: &Draft<'_>) -> Result<bool, Stop> {
    Ok(DEPENDENCY_FORMAT <= catalog::format(draft.view())?)
}

/// Refuses new types for the columns of a table or view, if a view over it could show other rows.
pub(super) fn check_types(
    draft: &Draft<'_>,
    name: &DatasetName,
    before: &[Field],
    after: &[Field],
) -> Result<(), Stop> {
    let retyped = Vec::from_iter(before.iter().filter_map(|old| {
        let new = after.iter().find(|new| new.name == old.name && new.data_type != old.data_type);
        Some((old, new?))
    }));
    // A preview is never stored, so it can refuse this in any format.
    if retyped.is_empty() || !(draft.index == LogIndex(0) || is_tracked(draft)?) {
        return Ok(());
    }
    let dependents = catalog::dependent_uses(draft.view(), name)?;
    for (old, new) in retyped {
        let forbids =
            |it: &Reliance| *it != Reliance::Values && !it.allows(&old.data_type, &new.data_type);
        let found = dependents.iter().filter(|(_, uses)| uses.get(&old.name).is_some_and(forbids));
        let what = format!("the type of column {:?}", old.name);
        views::needed(what, found.map(|(view, _)| view.clone()).collect())?;
    }
    Ok(())
}

/// Replaces the name of a table or view of the main branch in all profiles, or removes it. Returns
/// the profiles that had it.
pub(super) fn rename_in_profiles(
    draft: &mut Draft<'_>,
    name: &DatasetName,
    to: Option<&DatasetName>,
) -> Result<Vec<String>, Stop> {
    let mut changed = Vec::new();
    if !is_tracked(draft)? {
        return Ok(changed);
    }
    for mut record in catalog::profiles(draft.view())? {
        let tables = &mut record.profile.tables;
        let Some(position) = tables.iter().position(|it| it == name) else { continue };
        tables.retain(|it| it != name);
        if let Some(to) = to.filter(|to| !tables.contains(to)) {
            tables.insert(position, to.clone());
        }
        draft.put(Table::Profile, Key::profile(&record.name), &record)?;
        changed.push(record.name);
    }
    Ok(changed)
}

/// Keeps dropped tables from returning to a profile that is defined again, or dropped.
pub(super) fn forget_profile(draft: &mut Draft<'_>, name: &str) -> Result<(), Stop> {
    let (table, entry) = (Table::Dependency, Dependency::Profile(name.to_owned()));
    for (key, value) in draft.view().scan_prefix(table, &Key::empty(), LogIndex::MAX)? {
        let mut all: Vec<Dependency> = decode_record(table, &value)?;
        if all.contains(&entry) {
            all.retain(|it| *it != entry);
            put_unless_default(draft, table, key, &all)?;
        }
    }
    Ok(())
}

/// Removes the foreign keys and profile entries of a table that is being dropped, and returns them.
pub(super) fn detach(
    draft: &mut Draft<'_>,
    table: &DatasetRecord,
) -> Result<Vec<Dependency>, Stop> {
    let mut detached = Vec::new();
    if !is_tracked(draft)? {
        return Ok(detached);
    }
    let branch = catalog::branch_of(draft.view(), table.dataset)?;
    let mut keys =
        catalog::references_to(&OnBranch::new(draft.view(), branch.as_deref()), &table.name)?;
    keys.retain(|(other, _)| other.dataset != table.dataset);
    let own = catalog::constraints(draft.view(), table.dataset)?.into_iter();
    keys.extend(own.filter(|it| it.foreign_key().is_some()).map(|it| (table.clone(), it)));
    for (owner, key) in keys {
        let view = OnBranch::new(draft.view(), branch.as_deref());
        let bound = bind(&view, owner.dataset, &key, LogIndex::MAX)?;
        detached.extend(bound.map(Dependency::ForeignKey));
        constraints::remove(draft, owner.dataset, &key.name)?;
    }
    if branch.is_none() {
        let profiles = rename_in_profiles(draft, &table.name, None)?;
        detached.extend(profiles.into_iter().map(Dependency::Profile));
    }
    Ok(detached)
}

/// Adds to what the undrop of a table brings back.
pub(super) fn keep(
    draft: &mut Draft<'_>,
    table: DatasetKey,
    more: Vec<Dependency>,
) -> Result<(), Stop> {
    let key = Key::dataset(table);
    let mut all: Vec<Dependency> = draft.record(Table::Dependency, &key)?.unwrap_or_default();
    all.extend(more);
    put_unless_default(draft, Table::Dependency, key, &all)
}

/// Gives a table that was just undropped its foreign keys and profile entries back.
pub(super) fn attach(
    draft: &mut Draft<'_>,
    table: &DatasetRecord,
    dropped_at: LogIndex,
) -> Result<(), Stop> {
    if !is_tracked(draft)? {
        return Ok(());
    }
    let key = Key::dataset(table.dataset);
    let mut all: Vec<Dependency> = draft.record(Table::Dependency, &key)?.unwrap_or_default();
    put_unless_default(draft, Table::Dependency, key, &Vec::<Dependency>::new())?;
    // A drop in an earlier format has left its foreign keys, with the names of that time.
    let own = catalog::constraints(draft.view(), table.dataset)?;
    for key in own.iter().filter(|it| it.foreign_key().is_some()) {
        let bound = match bind(draft.view(), table.dataset, key, LogIndex(dropped_at.0 - 1))? {
            Some(bound) => Some(bound),
            None => bind(draft.view(), table.dataset, key, dropped_at)?,
        };
        all.extend(bound.map(Dependency::ForeignKey));
        constraints::remove(draft, table.dataset, &key.name)?;
    }
    for dependency in all {
        match dependency {
            Dependency::ForeignKey(key) => attach_foreign_key(draft, key)?,
            Dependency::Profile(name) => attach_to_profile(draft, &table.name, &name)?,
        }
    }
    Ok(())
}

/// Binds a foreign key whose target has the names of an index.
fn bind(
    view: &dyn View,
    owner: DatasetKey,
    constraint: &Constraint,
    at: LogIndex,
) -> Result<Option<BoundForeignKey>, Stop> {
    let Some(key) = constraint.foreign_key() else { return Ok(None) };
    let Some(target) = catalog::key_of(view, &key.table, at)? else { return Ok(None) };
    let own = catalog::columns_at(view, owner, LogIndex::MAX)?;
    let both = own.zip(catalog::columns_at(view, target, at)?);
    Ok(both
        .and_then(|(own, other)| BoundForeignKey::of(constraint, (owner, &own), (target, &other))))
}

fn stored(draft: &Draft<'_>, table: DatasetKey) -> Result<Option<(DatasetRecord, Schema)>, Stop> {
    let record = catalog::dataset(draft.view(), table, LogIndex::MAX)?;
    Ok(record.zip(catalog::columns_at(draft.view(), table, LogIndex::MAX)?))
}

/// Discards a foreign key whose table, column or unique key is gone, or whose name is taken.
fn attach_foreign_key(draft: &mut Draft<'_>, key: BoundForeignKey) -> Result<(), Stop> {
    let Some((from, to)) = stored(draft, key.from.0)?.zip(stored(draft, key.to.0)?) else {
        return Ok(());
    };
    if let Some(dropped) = [&from.0, &to.0].into_iter().find(|it| it.dropped) {
        return keep(draft, dropped.dataset, vec![Dependency::ForeignKey(key)]);
    }
    let Some(constraint) = key.named(&from.1, &to.0.name, &to.1) else { return Ok(()) };
    let referred = constraint.foreign_key().map_or(&[][..], |it| it.columns.as_slice());
    let is_referred = |columns: &[String]| {
        columns.len() == referred.len() && columns.iter().all(|it| referred.contains(it))
    };
    let others = catalog::constraints(draft.view(), to.0.dataset)?;
    let is_unique = is_referred(&to.1.key_columns)
        || others.iter().any(|it| it.is_unique() && is_referred(&it.columns));
    let mut all = catalog::constraints(draft.view(), from.0.dataset)?;
    if !is_unique || all.iter().any(|it| it.name == constraint.name) {
        return Ok(());
    }
    all.push(constraint);
    constraints::put(draft, from.0.dataset, all)
}

fn attach_to_profile(draft: &mut Draft<'_>, table: &DatasetName, name: &str) -> Result<(), Stop> {
    let found = catalog::profiles(draft.view())?.into_iter().find(|it| it.name == name);
    let Some(mut record) = found.filter(|it| !it.profile.tables.contains(table)) else {
        return Ok(());
    };
    record.profile.tables.push(table.clone());
    draft.put(Table::Profile, Key::profile(name), &record)
}
