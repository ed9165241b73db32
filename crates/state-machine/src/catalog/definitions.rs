//! Reads of schemas, views of both kinds, and properties. They have no history.

use alluvium_types::{DatasetName, LogIndex, Object};

use super::{by_name, view_named, views};
use crate::record::{Properties, QueryViewRecord};
use crate::view::{View, ViewError, record_at};
use crate::{Key, Table};

/// Returns the schemas of users, with their comments.
///
/// # Errors
/// A local fault.
pub fn namespaces(view: &dyn View) -> Result<Vec<(String, Option<String>)>, ViewError> {
    by_name(view, Table::Namespace)
}

/// Returns whether a user's schema has exactly this name.
///
/// # Errors
/// A local fault.
pub fn has_namespace(view: &dyn View, name: &str) -> Result<bool, ViewError> {
    Ok(view.get(Table::Namespace, &Key::namespace(name))?.is_some())
}

/// Returns a view over a query.
///
/// # Errors
/// A local fault.
pub fn query_view(
    view: &dyn View,
    name: &DatasetName,
) -> Result<Option<QueryViewRecord>, ViewError> {
    record_at(view, Table::QueryView, &Key::name(name), LogIndex::MAX)
}

/// Returns all views over queries, by name.
///
/// # Errors
/// A local fault.
pub fn query_views(view: &dyn View) -> Result<Vec<(DatasetName, QueryViewRecord)>, ViewError> {
    by_name(view, Table::QueryView)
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

/// Returns the views of both kinds that read a table or view directly.
///
/// # Errors
/// A local fault.
pub fn dependents(view: &dyn View, name: &DatasetName) -> Result<Vec<DatasetName>, ViewError> {
    let (mut simple, mut others) = (views(view)?, query_views(view)?);
    simple.retain(|(_, record)| record.definition.base == *name);
    others.retain(|(_, record)| record.view.sources.iter().any(|source| source.name == *name));
    Ok(simple.into_iter().map(|it| it.0).chain(others.into_iter().map(|it| it.0)).collect())
}

/// Returns the properties of a table or view.
///
/// # Errors
/// A local fault.
pub fn properties(view: &dyn View, object: &Object) -> Result<Properties, ViewError> {
    Ok(record_at(view, Table::Properties, &Key::object(object), LogIndex::MAX)?.unwrap_or_default())
}

/// Returns whether the keys of new tables are enforced.
///
/// # Errors
/// A local fault.
pub fn enforces_keys(view: &dyn View) -> Result<bool, ViewError> {
    Ok(view.get(Table::EnforceKeys, &Key::empty())?.is_some())
}
