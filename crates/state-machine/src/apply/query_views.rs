//! Views over any query. Apply reads no SQL: a view lists its sources and the columns that it uses.
//!
//! Invariants: the sources of a view exist and have those columns; no view reads itself.

use std::collections::BTreeSet;

use alluvium_types::limits::{VIEWS_DEPTH_MAX, VIEWS_MAX};
use alluvium_types::{DatasetName, Field, LogIndex, QueryView, Rejection, Schema};

use super::draft::{Draft, Stop};
use super::{materialized, views};
use crate::record::QueryViewRecord;
use crate::{Key, Table, catalog};

pub(super) fn put(
    draft: &mut Draft<'_>,
    name: &DatasetName,
    view: &QueryView,
    replaces: bool,
) -> Result<(), Stop> {
    let is_view = catalog::view_changed_at(draft.view(), name)?.is_some();
    if draft.find(None, name)?.is_some() || (is_view && !replaces) {
        return Err(Rejection::NameTaken { name: name.clone(), is_view }.into());
    }
    super::sequences::check_free(draft, name)?;
    if !is_view && VIEWS_MAX <= catalog::query_views(draft.view())?.len() {
        return Err(draft.illegal("there are 4,096 views already"));
    }
    let schema = Schema { fields: view.columns.clone(), key_columns: Vec::new() };
    schema.validate().map_err(|error| draft.illegal_value(&error))?;
    check_sources(draft, name, view)?;
    // A view with redactions or a row filter can stand only on another of its kind.
    let simple = views::over(draft, name)?.into_iter().map(|(view, _)| view);
    views::needed(format!("\"{name}\" as it is"), simple.collect())?;
    make_way(draft, name, &view.columns)?;
    if catalog::view_named(draft.view(), name)?.is_some() {
        draft.delete(Table::View, Key::name(name));
    }
    let record = record_of(draft, view)?;
    draft.put(Table::QueryView, Key::name(name), &record)?;
    if is_view { materialized::follow_replacement(draft, name) } else { Ok(()) }
}

/// Refuses a query whose sources lack a column that it uses, or read the view itself.
pub(super) fn check_sources(
    draft: &Draft<'_>,
    name: &DatasetName,
    view: &QueryView,
) -> Result<(), Stop> {
    for source in &view.sources {
        let fields = columns_of(draft, &source.name)?.unwrap_or_default();
        let has = |column: &String| fields.iter().any(|field| field.name == *column);
        if fields.is_empty() || !source.used.iter().all(has) {
            return Err(Rejection::BaseChanged { base: source.name.clone() }.into());
        }
    }
    check_acyclic(draft, name, &Vec::from_iter(view.sources.iter().map(|source| &source.name)))
}

pub(super) fn record_of(draft: &Draft<'_>, view: &QueryView) -> Result<QueryViewRecord, Stop> {
    let owner_salt = match &view.owner {
        Some(owner) => {
            let missing = || Rejection::UserNotFound { name: owner.clone() };
            Some(catalog::user(draft.view(), owner)?.ok_or_else(missing)?.salt)
        }
        None => None,
    };
    Ok(QueryViewRecord { view: view.clone(), owner_salt, changed_at: draft.index })
}

/// Replaces a [`catalog::stored_query`].
pub(super) fn update(
    draft: &mut Draft<'_>,
    name: &DatasetName,
    record: QueryViewRecord,
) -> Result<(), Stop> {
    let table = draft.find(None, name)?.map(|it| it.dataset);
    match table.map(|it| catalog::materialized_view(draft.view(), it)).transpose()?.flatten() {
        Some(mut view) => {
            view.definition.query = record;
            materialized::put(draft, &view)
        }
        None => draft.put(Table::QueryView, Key::name(name), &record),
    }
}

/// Prepares the replacement of a view of either kind, if there is one, by one with these columns.
pub(super) fn make_way(
    draft: &mut Draft<'_>,
    name: &DatasetName,
    fields: &[Field],
) -> Result<(), Stop> {
    let Some(before) = columns_of(draft, name)? else { return Ok(()) };
    check_columns(draft, name, &before, fields)?;
    if catalog::query_view(draft.view(), name)?.is_some() {
        draft.delete(Table::QueryView, Key::name(name));
    }
    Ok(())
}

/// Returns the columns of a table, or of a view of either kind.
pub(super) fn columns_of(
    draft: &Draft<'_>,
    name: &DatasetName,
) -> Result<Option<Vec<Field>>, Stop> {
    match catalog::query_view(draft.view(), name)? {
        Some(record) => Ok(Some(record.view.columns)),
        None => views::fields_of(draft, name),
    }
}

/// Refuses new columns of a table or view, unless those that views use keep their names and types.
pub(super) fn check_columns(
    draft: &Draft<'_>,
    name: &DatasetName,
    before: &[Field],
    after: &[Field],
) -> Result<(), Stop> {
    let is_kept = |column: &&String| {
        let [old, new] = [before, after].map(|fields| fields.iter().find(|it| it.name == **column));
        old.zip(new).is_some_and(|(old, new)| {
            old.id == new.id && old.data_type.to_string() == new.data_type.to_string()
        })
    };
    for (view, record) in catalog::stored_queries(draft.view())? {
        let sources = record.view.sources.iter().filter(|source| source.name == *name);
        if let Some(column) = sources.flat_map(|source| &source.used).find(|it| !is_kept(it)) {
            return views::needed(format!("column {column:?}"), vec![view]);
        }
    }
    super::dependencies::check_types(draft, name, before, after)
}

/// Refuses sources through which a view would read itself, or too many other views.
pub(super) fn check_acyclic(
    draft: &Draft<'_>,
    name: &DatasetName,
    sources: &[&DatasetName],
) -> Result<(), Stop> {
    let mut level: BTreeSet<DatasetName> = sources.iter().copied().cloned().collect();
    for _ in 0..=VIEWS_DEPTH_MAX {
        if level.contains(name) {
            return Err(draft.illegal("a view cannot be over itself"));
        }
        for source in std::mem::take(&mut level) {
            if let Some(table) = catalog::key_of(draft.view(), &source, LogIndex::MAX)?
                && catalog::materialized_definition(draft.view(), table)?.is_none()
            {
                continue;
            }
            level.extend(catalog::view_named(draft.view(), &source)?.map(|it| it.definition.base));
            let below = catalog::stored_query(draft.view(), &source)?;
            level.extend(below.into_iter().flat_map(|it| it.view.sources).map(|it| it.name));
        }
    }
    match level.is_empty() {
        true => Ok(()),
        false => Err(draft.illegal("there are more than 16 views over each other")),
    }
}
