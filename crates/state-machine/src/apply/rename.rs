//! Renames a table or view. A table keeps its identity, and its old name still reads its past.

use alluvium_types::{DatasetKey, DatasetName, ForeignKey, Object, Rejection};

use super::branches::InViews;
use super::draft::{Draft, Stop};
use super::{access, clone, dependencies, properties, views};
use crate::record::{DatasetRecord, NameRecord, Properties, QueryViewRecord, ViewRecord};
use crate::{Key, Table, catalog};

pub(super) fn table(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    to: &DatasetName,
) -> Result<(), Stop> {
    let record = draft.live_dataset(dataset)?;
    let branch = catalog::branch_of(draft.view(), dataset)?;
    clone::check_free(draft, branch.as_deref(), to)?;
    match InViews::of(draft, &record)? {
        // A branch cannot change views.
        InViews::Own(name) if branch.is_some() => views::check_unneeded(draft, &name)?,
        InViews::Own(name) => redirect_views(draft, &name, to)?,
        InViews::Source(_) | InViews::Absent => {}
    }
    let renamed = |key: &ForeignKey| Some(ForeignKey { table: to.clone(), ..key.clone() });
    super::constraints::redirect(draft, &record, renamed)?;
    if branch.is_none() {
        dependencies::rename_in_profiles(draft, &record.name, Some(to))?;
    }
    let (table, key) = catalog::name_key(branch.as_deref(), &record.name);
    draft.put(table, key, &NameRecord { dataset, live: false })?;
    draft.put_dataset(branch.as_deref(), &DatasetRecord { name: to.clone(), ..record })?;
    super::indexes::check_moved(draft, dataset)?;
    // A cached result is found by the tables that it read, whatever their names were.
    draft.mark_changed(dataset)
}

pub(super) fn view(
    draft: &mut Draft<'_>,
    name: &DatasetName,
    to: &DatasetName,
) -> Result<(), Stop> {
    clone::check_free(draft, None, to)?;
    let changed_at = draft.index;
    if let Some(record) = catalog::view_named(draft.view(), name)? {
        draft.delete(Table::View, Key::name(name));
        draft.put(Table::View, Key::name(to), &ViewRecord { changed_at, ..record })?;
    } else if let Some(record) = catalog::query_view(draft.view(), name)? {
        draft.delete(Table::QueryView, Key::name(name));
        draft.put(Table::QueryView, Key::name(to), &QueryViewRecord { changed_at, ..record })?;
    } else {
        return Err(Rejection::ViewNotFound { name: name.clone() }.into());
    }
    let (old, new) = (Object::View(name.clone()), Object::View(to.clone()));
    let (holders, kept) = (access::holders(draft, &old)?, catalog::properties(draft.view(), &old)?);
    access::forget(draft, &old)?;
    access::restore(draft, &new, &holders)?;
    properties::put(draft, &old, &Properties::default())?;
    properties::put(draft, &new, &kept)?;
    dependencies::rename_in_profiles(draft, name, Some(to))?;
    redirect_views(draft, name, to)
}

fn redirect_views(draft: &mut Draft<'_>, from: &DatasetName, to: &DatasetName) -> Result<(), Stop> {
    for name in catalog::dependents(draft.view(), from)? {
        if let Some(mut record) = catalog::view_named(draft.view(), &name)? {
            record.definition.base = to.clone();
            draft.put(Table::View, Key::name(&name), &record)?;
        } else if let Some(mut record) = catalog::stored_query(draft.view(), &name)? {
            let sources = record.view.sources.iter_mut();
            sources.filter(|source| source.name == *from).for_each(|it| it.name = to.clone());
            super::query_views::update(draft, &name, record)?;
        }
    }
    Ok(())
}
