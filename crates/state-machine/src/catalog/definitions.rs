//! Reads of schemas, views of both kinds, and properties. They have no history.

use std::collections::BTreeMap;

use alluvium_types::{DatasetKey, DatasetName, Dialect, LogIndex, Object};

use super::materialized::named_on_main;
use super::{by_name, key_of, materialized_views, view_named, views};
use crate::record::{BranchNamespace, Layout, Properties, PropertiesRecord, QueryViewRecord};
use crate::view::{View, ViewError, decode_record, record_at};
use crate::{Key, Table};

/// Returns the schemas of users on the view's branch, with their comments.
///
/// # Errors
/// A local fault.
pub fn namespaces(view: &dyn View) -> Result<Vec<(String, Option<String>)>, ViewError> {
    let mut all = BTreeMap::from_iter(by_name(view, Table::Namespace)?);
    if let Some(branch) = view.branch() {
        for (name, record) in branch_namespaces(view, branch)? {
            all.remove(&name);
            all.extend(record.current.map(|comment| (name, comment)));
        }
    }
    Ok(all.into_iter().collect())
}

/// Returns whether a user's schema on the view's branch has exactly this name.
///
/// # Errors
/// A local fault.
pub fn has_namespace(view: &dyn View, name: &str) -> Result<bool, ViewError> {
    Ok(namespace(view, view.branch(), name)?.is_some())
}

/// Returns the comment of a schema, if a branch has that schema.
pub(crate) fn namespace(
    view: &dyn View,
    branch: Option<&str>,
    name: &str,
) -> Result<Option<Option<String>>, ViewError> {
    if let Some(branch) = branch
        && let Some(record) = branch_namespace(view, branch, name)?
    {
        return Ok(record.current);
    }
    record_at(view, Table::Namespace, &Key::namespace(name), LogIndex::MAX)
}

pub(crate) fn branch_namespace(
    view: &dyn View,
    branch: &str,
    name: &str,
) -> Result<Option<BranchNamespace>, ViewError> {
    record_at(view, Table::BranchNamespace, &Key::branch_name(branch, name), LogIndex::MAX)
}

pub(super) fn branch_namespaces(
    view: &dyn View,
    branch: &str,
) -> Result<Vec<(String, BranchNamespace)>, ViewError> {
    let (table, prefix) = (Table::BranchNamespace, Key::branch_name(branch, ""));
    let decode = |(mut key, value): (Key, Vec<u8>)| {
        let name = String::from_utf8(key.0.split_off(prefix.0.len()));
        Ok((
            name.map_err(|_not_text| ViewError::Dangling { table })?,
            decode_record(table, &value)?,
        ))
    };
    view.scan_prefix(table, &prefix, LogIndex::MAX)?.into_iter().map(decode).collect()
}

/// Returns a view over a query. On a branch, a materialized view of the main branch is one.
///
/// # Errors
/// A local fault.
pub fn query_view(
    view: &dyn View,
    name: &DatasetName,
) -> Result<Option<QueryViewRecord>, ViewError> {
    match view.branch().is_some() && key_of(view, name, LogIndex::MAX)?.is_none() {
        true => stored_query(view, name),
        false => record_at(view, Table::QueryView, &Key::name(name), LogIndex::MAX),
    }
}

/// Returns the query of a view over one, materialized or not.
///
/// # Errors
/// A local fault.
pub fn stored_query(
    view: &dyn View,
    name: &DatasetName,
) -> Result<Option<QueryViewRecord>, ViewError> {
    match record_at(view, Table::QueryView, &Key::name(name), LogIndex::MAX)? {
        None => Ok(named_on_main(view, name)?.map(|it| it.query)),
        plain => Ok(plain),
    }
}

/// Returns all [`stored_query`]s.
///
/// # Errors
/// A local fault.
pub fn stored_queries(view: &dyn View) -> Result<Vec<(DatasetName, QueryViewRecord)>, ViewError> {
    let mut all = by_name(view, Table::QueryView)?;
    all.extend(
        materialized_views(view)?.into_iter().map(|it| (it.table.name, it.definition.query)),
    );
    Ok(all)
}

/// Returns all views over queries, by name.
///
/// # Errors
/// A local fault.
pub fn query_views(view: &dyn View) -> Result<Vec<(DatasetName, QueryViewRecord)>, ViewError> {
    if view.branch().is_none() {
        return by_name(view, Table::QueryView);
    }
    let mut all = BTreeMap::new();
    for (name, _) in stored_queries(view)? {
        all.extend(query_view(view, &name)?.map(|record| (name, record)));
    }
    Ok(all.into_iter().collect())
}

/// Returns the index that defined a view of either kind, if there is one.
///
/// # Errors
/// A local fault.
pub fn view_changed_at(view: &dyn View, name: &DatasetName) -> Result<Option<LogIndex>, ViewError> {
    match view_named(view, name)? {
        Some(record) => Ok(Some(record.changed_at)),
        None => Ok(query_view(view, name)?.map(|record| record.changed_at)),
    }
}

/// Returns the names of the views of both kinds.
///
/// # Errors
/// A local fault.
pub fn view_names(view: &dyn View) -> Result<Vec<DatasetName>, ViewError> {
    let simple = views(view)?.into_iter().map(|(name, _)| name);
    Ok(simple.chain(query_views(view)?.into_iter().map(|(name, _)| name)).collect())
}

/// Returns the views of all kinds that read a table or view directly.
///
/// # Errors
/// A local fault.
pub fn dependents(view: &dyn View, name: &DatasetName) -> Result<Vec<DatasetName>, ViewError> {
    let (mut simple, mut others) = (views(view)?, stored_queries(view)?);
    simple.retain(|(_, record)| record.definition.base == *name);
    others.retain(|(_, record)| record.view.sources.iter().any(|source| source.name == *name));
    Ok(simple.into_iter().map(|it| it.0).chain(others.into_iter().map(|it| it.0)).collect())
}

/// Returns the properties of a table or view.
///
/// # Errors
/// A local fault.
pub fn properties(view: &dyn View, object: &Object) -> Result<Properties, ViewError> {
    let record = record_at(view, Table::Properties, &Key::object(object), LogIndex::MAX)?;
    let (comment, comments, defaults, is_key_enforced): PropertiesRecord =
        record.unwrap_or_default();
    let declared_types = declared_types(view, object)?;
    let (layout, constraints) = match *object {
        Object::Dataset(table) => (super::layout(view, table)?, super::constraints(view, table)?),
        Object::View(_) => (Layout::default(), Vec::new()),
    };
    Ok(Properties {
        comment,
        comments,
        defaults,
        is_key_enforced,
        declared_types,
        layout,
        constraints,
    })
}

/// Returns [`Properties::defaults`].
///
/// # Errors
/// A local fault.
pub fn defaults(view: &dyn View, table: DatasetKey) -> Result<BTreeMap<String, String>, ViewError> {
    let key = Key::object(&Object::Dataset(table));
    let record: Option<PropertiesRecord> = record_at(view, Table::Properties, &key, LogIndex::MAX)?;
    Ok(record.unwrap_or_default().2)
}

/// Returns [`Properties::declared_types`].
///
/// # Errors
/// A local fault.
pub fn declared_types(
    view: &dyn View,
    object: &Object,
) -> Result<BTreeMap<String, String>, ViewError> {
    Ok(record_at(view, Table::DeclaredTypes, &Key::object(object), LogIndex::MAX)?
        .unwrap_or_default())
}

/// Returns the dialect of SQL.
///
/// # Errors
/// A local fault.
pub fn dialect(view: &dyn View) -> Result<Dialect, ViewError> {
    Ok(record_at(view, Table::Dialect, &Key::empty(), LogIndex::MAX)?.unwrap_or_default())
}

/// Returns whether the keys of new tables are enforced.
///
/// # Errors
/// A local fault.
pub fn enforces_keys(view: &dyn View) -> Result<bool, ViewError> {
    Ok(view.get(Table::EnforceKeys, &Key::empty())?.is_some()
        || dialect(view)? == Dialect::Postgresql)
}
