//! Tables by identity (ADR 0063). A name is resolved to a key once, and the key is read at any index.

use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog::{ColumnUses, TableColumns};
use alluvium_state_machine::{ViewError, catalog};
use alluvium_types::{DatasetId, DatasetKey, DatasetName, Incarnation, LogIndex};

/// Returns a word that means exactly this table in SQL, whatever its name and branch. It must be
/// quoted, and gives no privilege. No name can be such a word.
#[must_use]
pub fn table_reference(table: DatasetKey) -> String {
    format!("#{:032x}_{}", u128::from_be_bytes(table.id.0), table.incarnation.0)
}

/// Returns the table of a [`table_reference`].
pub fn referenced(word: &str) -> Option<DatasetKey> {
    let (id, incarnation) = word.strip_prefix('#')?.split_once('_')?;
    let id = DatasetId(u128::from_str_radix(id, 16).ok()?.to_be_bytes());
    Some(DatasetKey { id, incarnation: Incarnation(incarnation.parse().ok()?) })
}

/// Returns the table that an exact name or a reference means in a read of index `at`.
pub fn key_named(
    word: &str,
    at: LogIndex,
    scope: &QueryScope,
) -> Result<Option<DatasetKey>, Error> {
    match referenced(word) {
        Some(key) => Ok((catalog::created_at(scope.sources.view.as_ref(), key)? <= at
            && is_live(key, scope)?)
        .then_some(key)),
        None => scope.pending.key_of(&scope.sources.view, word, (at, scope.names_at)),
    }
}

/// Returns whether a table is in the catalog of a query.
pub fn is_live(key: DatasetKey, scope: &QueryScope) -> Result<bool, Error> {
    match catalog::table_at(scope.sources.view.as_ref(), key, scope.names_at) {
        Ok(record) => Ok(record.is_some_and(|record| !record.dropped)),
        // An expiry has overtaken the query, which the read reports.
        Err(ViewError::BelowFloor { .. }) => Ok(true),
        Err(error) => Err(error.into()),
    }
}

/// Reads a table at an index, unless it was created later. It gets `name`, or else its present one.
pub fn table_at(
    key: DatasetKey,
    name: Option<DatasetName>,
    at: LogIndex,
    scope: &QueryScope,
) -> Result<Option<DatasetAt>, Error> {
    let view = &scope.sources.view;
    let Some(mut record) = catalog::table_at(view.as_ref(), key, at)? else { return Ok(None) };
    record.name = match name {
        Some(name) => name,
        None => catalog::dataset(view.as_ref(), key, scope.names_at)?
            .map_or(record.name, |present| present.name),
    };
    let table = DatasetAt::of(view, record, at)?;
    if table.schema.is_materialized_view()
        && let Some(definition) = catalog::materialized_definition(view.as_ref(), key)?
        && !catalog::may_read_sources(view.as_ref(), &definition.query)?
    {
        return Err(owner_lost(&table.record.name));
    }
    Ok(Some(table))
}

/// Returns the error for a materialized view whose owner cannot run its query.
#[must_use]
pub fn owner_lost(view: &DatasetName) -> Error {
    let reason = catalog::OWNER_LOST.to_owned();
    Error::ViewBroken { view: view.to_string(), reason }
}

/// Reads the table of a view. Views have no history, so it may be newer than the query's snapshot:
/// the query is then overtaken, as by an expiry, and starts again.
pub(crate) fn source_at(
    key: DatasetKey,
    name: Option<DatasetName>,
    at: LogIndex,
    scope: &QueryScope,
) -> Result<Option<DatasetAt>, Error> {
    let found = table_at(key, name.clone(), at, scope)?;
    if let (None, Some(name), true) = (&found, name, at == scope.names_at)
        && let floor = catalog::created_at(scope.sources.view.as_ref(), key)?
        && at < floor
    {
        return Err(Error::BelowFloor { dataset: name.to_string(), asked: at, floor });
    }
    Ok(found)
}

/// Returns why a view cannot read a table as it is here, if it cannot: see
/// [`TableColumns::unmet_use`].
pub(crate) fn unmet_use(
    table: &DatasetAt,
    uses: &ColumnUses,
    defined: (Option<&DatasetName>, LogIndex),
    scope: &QueryScope,
) -> Result<Option<String>, Error> {
    let column = columns_of(table).unmet_use(scope.sources.view.as_ref(), uses, defined)?;
    let (name, at) = (table.name(), table.at);
    Ok(column.map(|column| {
        format!("column {column:?} of {name:?} is missing or different at index {at}")
    }))
}

/// The same for the changes of a table after an index.
pub(crate) fn unmet_since(
    table: &DatasetAt,
    uses: &ColumnUses,
    after: LogIndex,
    scope: &QueryScope,
) -> Result<Option<String>, Error> {
    let column = columns_of(table).unmet_since(scope.sources.view.as_ref(), uses, after)?;
    Ok(column.map(|column| {
        let column = match scope.can_read_all() {
            true => format!("column {column:?} of {:?}", table.name()),
            false => "a column that it uses".to_owned(),
        };
        format!("{column} was added or changed after index {after}; start at a later index")
    }))
}

fn columns_of(table: &DatasetAt) -> TableColumns<'_> {
    TableColumns { table: table.key(), version: table.record.schema_version, schema: &table.schema }
}
