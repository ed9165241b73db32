//! Reads of lineage, personal data and connectors. None of them has a history.

use alluvium_types::{DatasetKey, DatasetName, Field, LogIndex, PersonalKind, Schema};

use super::maintenance::by_dataset;
use crate::record::{
    ConnectorRecord, FollowRecord, LineageRecord, PersonalColumns, SchemaConnectorRecord,
};
use crate::view::{View, ViewError, decode_record, record_at};
use crate::{Key, Table};

/// Returns the lineage of a dataset, oldest first, with the changes that its connector has applied.
///
/// # Errors
/// A local fault.
pub fn lineage(view: &dyn View, dataset: DatasetKey) -> Result<Vec<LineageRecord>, ViewError> {
    let stored = view.scan_prefix(Table::Lineage, &Key::dataset(dataset), LogIndex::MAX)?;
    let all = stored.iter().map(|(_, value)| decode_record(Table::Lineage, value));
    let mut all: Vec<LineageRecord> = all.collect::<Result<_, _>>()?;
    all.extend(connector(view, dataset)?.and_then(|record| record.changes));
    all.sort_by_key(|record| record.index);
    Ok(all)
}

/// Returns the columns of `schema` that look like personal data.
///
/// # Errors
/// A local fault.
pub fn personal_columns(
    view: &dyn View,
    dataset: DatasetKey,
    schema: &Schema,
) -> Result<Vec<(String, PersonalKind)>, ViewError> {
    let flagged: PersonalColumns =
        record_at(view, Table::Personal, &Key::dataset(dataset), LogIndex::MAX)?
            .unwrap_or_default();
    let kind_of = |field: &Field| flagged.iter().find(|(id, _)| *id == field.id).map(|it| it.1);
    Ok(schema.fields.iter().filter_map(|it| Some((it.name.clone(), kind_of(it)?))).collect())
}

/// Returns the statement that creates a view of a table with these columns redacted.
#[must_use]
pub fn redacting_view(
    table: &DatasetName,
    schema: &Schema,
    personal: &[(String, PersonalKind)],
) -> String {
    let quoted = |name: &str| format!("\"{}\"", name.replace('"', "\"\""));
    let redaction = |(column, kind): &(String, PersonalKind)| {
        let is_text =
            schema.field(column).is_some_and(|it| it.data_type == alluvium_types::DataType::Utf8);
        // A hash keeps joins and counts working.
        let how = if *kind == PersonalKind::CardNumber && is_text { "MASK(0, 4)" } else { "HASH" };
        format!("{} {how}", quoted(column))
    };
    let redactions = personal.iter().map(redaction).collect::<Vec<_>>().join(", ");
    let (view, table) = (quoted(&format!("{table}_redacted")), quoted(table.as_str()));
    format!("CREATE VIEW {view} AS SELECT * FROM {table} WITH REDACTION ({redactions})")
}

/// Returns the connector of a dataset.
///
/// # Errors
/// A local fault.
pub fn connector(
    view: &dyn View,
    dataset: DatasetKey,
) -> Result<Option<ConnectorRecord>, ViewError> {
    record_at(view, Table::Connector, &Key::dataset(dataset), LogIndex::MAX)
}

/// Returns all connectors, each with its dataset.
///
/// # Errors
/// A local fault.
pub fn connectors(view: &dyn View) -> Result<Vec<(DatasetKey, ConnectorRecord)>, ViewError> {
    by_dataset(view, Table::Connector)
}

/// Returns the rest of what the connector of a dataset has recorded.
///
/// # Errors
/// A local fault.
pub fn followed(view: &dyn View, dataset: DatasetKey) -> Result<FollowRecord, ViewError> {
    Ok(record_at(view, Table::Follow, &Key::dataset(dataset), LogIndex::MAX)?.unwrap_or_default())
}

/// Returns the connector of a schema.
///
/// # Errors
/// A local fault.
pub fn schema_connector(
    view: &dyn View,
    name: &DatasetName,
) -> Result<Option<SchemaConnectorRecord>, ViewError> {
    record_at(view, Table::SchemaConnector, &Key::name(name), LogIndex::MAX)
}

/// Returns the connectors of all schemas.
///
/// # Errors
/// A local fault.
pub fn schema_connectors(view: &dyn View) -> Result<Vec<SchemaConnectorRecord>, ViewError> {
    let stored = view.scan_prefix(Table::SchemaConnector, &Key::empty(), LogIndex::MAX)?;
    stored.iter().map(|(_, value)| decode_record(Table::SchemaConnector, value)).collect()
}
