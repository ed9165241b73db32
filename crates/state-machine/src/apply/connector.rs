//! Connectors. Invariant: a position changes only in the entry that has the rows up to it, and only
//! from the record that its proposer has read.

use alluvium_types::limits::CONNECTORS_MAX;
use alluvium_types::{
    Connector, ConnectorChange, ConnectorFault, Constraint, DatasetKey, OriginKind, Progress,
    Rejection,
};

use super::draft::{Draft, Stop};
use super::lineage;
use crate::record::{ConnectorRecord, FollowPhase, FollowRecord, LineageRecord};
use crate::{Key, Table, catalog};

pub(super) fn apply(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    change: &ConnectorChange,
) -> Result<(), Stop> {
    let (table, key) = (draft.live_dataset(dataset)?.name, Key::dataset(dataset));
    let refuse = |reason| Err(Rejection::Connector { table, reason }.into());
    let record = match (change, catalog::connector(draft.view(), dataset)?) {
        (ConnectorChange::Create(_), Some(_)) => return refuse(ConnectorFault::Exists),
        (ConnectorChange::Create(connector), None) => {
            if CONNECTORS_MAX <= catalog::connectors(draft.view())?.len() {
                return refuse(ConnectorFault::TooMany);
            }
            if catalog::constraints(draft.view(), dataset)?.iter().any(Constraint::limits_rows) {
                return Err(draft.illegal(super::constraints::WITH_CONNECTOR));
            }
            created(draft, connector)
        }
        (_, None) => return refuse(ConnectorFault::NotFound),
        (ConnectorChange::Progress(read_at, _), Some(record)) if *read_at != record.changed_at => {
            return refuse(ConnectorFault::Changed);
        }
        (ConnectorChange::Progress(_, progress), Some(record)) => {
            progressed(draft, dataset, record, progress.clone())?
        }
        (ConnectorChange::Resume, Some(record)) if record.pause.is_none() => {
            return refuse(ConnectorFault::NotPaused);
        }
        (ConnectorChange::Resume, Some(record)) => {
            if let Some(state) = draft.record::<FollowRecord>(Table::Follow, &key)? {
                let state = FollowRecord { phase: FollowPhase::Copying, revision: None, ..state };
                draft.put(Table::Follow, key.clone(), &state)?;
            }
            ConnectorRecord { position: None, shape: None, pause: None, ..record }
        }
        (ConnectorChange::Drop, Some(record)) => {
            forget(draft, &key, record.connector.table)?;
            draft.delete(Table::Connector, key);
            return record.changes.map_or(Ok(()), |it| lineage::add(draft, dataset, &it));
        }
    };
    draft.put(Table::Connector, key, &ConnectorRecord { changed_at: draft.index, ..record })
}

/// Deletes what only format 14 records, and keeps a schema connector from adding the table again.
fn forget(draft: &mut Draft<'_>, key: &Key, source_table: String) -> Result<(), Stop> {
    let Some(state) = draft.record::<FollowRecord>(Table::Follow, key)? else { return Ok(()) };
    draft.delete(Table::Follow, key.clone());
    if let Some(name) = state.schema
        && let Some(mut schema) = catalog::schema_connector(draft.view(), &name)?
    {
        schema.dropped.push(source_table);
        draft.put(Table::SchemaConnector, Key::name(&name), &schema)?;
    }
    Ok(())
}

fn created(draft: &Draft<'_>, connector: &Connector) -> ConnectorRecord {
    ConnectorRecord {
        connector: connector.clone(),
        actor: draft.actor.to_owned(),
        since: draft.index,
        changed_at: draft.index,
        position: None,
        shape: None,
        pause: None,
        changes: None,
    }
}

pub(super) fn progressed(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    mut record: ConnectorRecord,
    progress: Progress,
) -> Result<ConnectorRecord, Stop> {
    match progress {
        Progress::Copied { position, shape } => {
            if let Some(changes) = record.changes.take() {
                lineage::add(draft, dataset, &changes)?;
            }
            (record.position, record.shape) = (Some(position), Some(shape));
        }
        Progress::Advanced { position, rows: 0 } => record.position = Some(position),
        Progress::Advanced { position, rows } => {
            record.position = Some(position);
            record.changes = Some(LineageRecord {
                index: draft.index,
                at_ms: draft.now_ms,
                actor: record.actor.clone(),
                kind: OriginKind::Follow,
                source: record.connector.source(),
                position: record.position.clone(),
                rows: record.changes.as_ref().map_or(0, |it| it.rows).saturating_add(rows),
            });
        }
        Progress::Paused { reason } => record.pause = Some(reason),
    }
    Ok(record)
}
