//! The progress of followed tables, their verifications, and the connectors of schemas.
//!
//! Invariant: whatever changes a table's phase or position also changes the index of its connector,
//! and so rejects the entries that were built on the earlier state.

use alluvium_types::limits::CONNECTORS_MAX;
use alluvium_types::{
    Connector, ConnectorChange, ConnectorFault, ConnectorName, DatasetKey, DatasetName,
    FollowChange, LogIndex, Progress, Rejection, SchemaConnector, TableProgress, Verification,
};

use super::{connector, lineage};
use crate::apply::draft::{Draft, Stop};
use crate::record::{ConnectorRecord, FollowPhase, FollowRecord, SchemaConnectorRecord};
use crate::{Key, Table, catalog};

pub(super) fn apply(draft: &mut Draft<'_>, change: &FollowChange) -> Result<(), Stop> {
    match change {
        FollowChange::Progress(tables) => tables
            .iter()
            .try_for_each(|(dataset, read_at, steps)| progress(draft, *dataset, *read_at, steps)),
        FollowChange::PutSchema(name, connector) => put_schema(draft, name, connector),
        FollowChange::AddTable { schema, dataset, source_table } => {
            add_table(draft, schema, draft.resolved(*dataset), source_table)
        }
        FollowChange::PauseSchema(name, reason) => {
            update_schema(draft, name, |it| it.pause = Some(reason.clone()))
        }
        FollowChange::ResumeSchema(name) => {
            for (dataset, _) in
                members(draft, name)?.into_iter().filter(|(_, it)| it.pause.is_some())
            {
                connector::apply(draft, dataset, &ConnectorChange::Resume)?;
            }
            update_schema(draft, name, |it| it.pause = None)
        }
        FollowChange::DropSchema(name) => {
            let members = members(draft, name)?;
            draft.delete(Table::SchemaConnector, Key::name(name));
            members.into_iter().try_for_each(|(dataset, _)| {
                connector::apply(draft, dataset, &ConnectorChange::Drop)
            })
        }
        FollowChange::Verify { connector, repairs } => {
            if let ConnectorName::Table(dataset) = *connector
                && record_of(draft, dataset)?.pause.is_some()
            {
                return Err(refused(&draft.live_dataset(dataset)?.name, ConnectorFault::Paused));
            }
            let index = draft.index;
            update(draft, connector, |it| {
                it.request =
                    Some((index, *repairs || it.request.is_some_and(|(_, earlier)| earlier)))
            })
        }
        FollowChange::Schedule(connector, schedule) => {
            if let ConnectorName::Schema(name) = connector {
                update_schema(draft, name, |it| it.schedule = *schedule)?;
            }
            update(draft, connector, |it| it.schedule = *schedule)
        }
        FollowChange::Verified { dataset, result, repairs } => {
            verified(draft, *dataset, *result, *repairs)
        }
    }
}

fn refused(name: &DatasetName, reason: ConnectorFault) -> Stop {
    Rejection::Connector { table: name.clone(), reason }.into()
}

fn record_of(draft: &Draft<'_>, dataset: DatasetKey) -> Result<ConnectorRecord, Stop> {
    let name = draft.live_dataset(dataset)?.name;
    catalog::connector(draft.view(), dataset)?
        .ok_or_else(|| refused(&name, ConnectorFault::NotFound))
}

fn schema_of(draft: &Draft<'_>, name: &DatasetName) -> Result<SchemaConnectorRecord, Stop> {
    catalog::schema_connector(draft.view(), name)?
        .ok_or_else(|| refused(name, ConnectorFault::SchemaNotFound))
}

fn members(
    draft: &Draft<'_>,
    name: &DatasetName,
) -> Result<Vec<(DatasetKey, ConnectorRecord)>, Stop> {
    schema_of(draft, name)?;
    let mut members = Vec::new();
    for (dataset, record) in catalog::connectors(draft.view())? {
        if catalog::followed(draft.view(), dataset)?.schema.as_ref() == Some(name) {
            members.push((dataset, record));
        }
    }
    Ok(members)
}

fn update(
    draft: &mut Draft<'_>,
    connector: &ConnectorName,
    change: impl Fn(&mut FollowRecord),
) -> Result<(), Stop> {
    let tables = match connector {
        ConnectorName::Table(dataset) => vec![(*dataset, record_of(draft, *dataset)?)],
        ConnectorName::Schema(name) => members(draft, name)?,
    };
    for (dataset, _) in tables {
        let mut state = catalog::followed(draft.view(), dataset)?;
        change(&mut state);
        draft.put(Table::Follow, Key::dataset(dataset), &state)?;
    }
    Ok(())
}

fn update_schema(
    draft: &mut Draft<'_>,
    name: &DatasetName,
    change: impl FnOnce(&mut SchemaConnectorRecord),
) -> Result<(), Stop> {
    let mut record = schema_of(draft, name)?;
    change(&mut record);
    draft.put(Table::SchemaConnector, Key::name(name), &record)
}

fn put_schema(
    draft: &mut Draft<'_>,
    name: &DatasetName,
    connector: &SchemaConnector,
) -> Result<(), Stop> {
    let schedule = match catalog::schema_connector(draft.view(), name)? {
        Some(earlier) if earlier.pause.is_some() => {
            return Err(refused(name, ConnectorFault::Paused));
        }
        Some(earlier) if earlier.connector.has_source_of(connector) => earlier.schedule,
        Some(_) => return Err(refused(name, ConnectorFault::Exists)),
        None if CONNECTORS_MAX <= catalog::schema_connectors(draft.view())?.len() => {
            return Err(refused(name, ConnectorFault::TooMany));
        }
        None => None,
    };
    let record = SchemaConnectorRecord {
        name: name.clone(),
        connector: connector.clone(),
        dropped: Vec::new(),
        actor: draft.actor.to_owned(),
        defined_at: draft.index,
        pause: None,
        schedule,
    };
    draft.put(Table::SchemaConnector, Key::name(name), &record)
}

fn add_table(
    draft: &mut Draft<'_>,
    name: &DatasetName,
    dataset: DatasetKey,
    table: &str,
) -> Result<(), Stop> {
    let SchemaConnectorRecord { connector, dropped, schedule, .. } = schema_of(draft, name)?;
    if dropped.iter().any(|it| it == table) {
        return Err(refused(name, ConnectorFault::Changed));
    }
    let created =
        Connector { url: connector.url, password: connector.password, table: table.to_owned() };
    connector::apply(draft, dataset, &ConnectorChange::Create(created))?;
    let state = FollowRecord { schema: Some(name.clone()), schedule, ..FollowRecord::default() };
    draft.put(Table::Follow, Key::dataset(dataset), &state)
}

fn progress(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    read_at: LogIndex,
    steps: &[TableProgress],
) -> Result<(), Stop> {
    let (mut record, mut state) =
        (record_of(draft, dataset)?, catalog::followed(draft.view(), dataset)?);
    if record.changed_at != read_at {
        return Err(refused(&draft.live_dataset(dataset)?.name, ConnectorFault::Changed));
    }
    for step in steps.iter().cloned() {
        match step {
            TableProgress::Defined(shape, revision) => {
                (record.shape, state.revision) = (Some(shape), Some(revision))
            }
            TableProgress::Copied => {
                record.changes.take().map_or(Ok(()), |it| lineage::add(draft, dataset, &it))?;
                (state.phase, state.copied_at, state.suspect_at) =
                    (FollowPhase::CatchingUp, draft.index, None);
            }
            TableProgress::Advanced { position, witness, rows } => {
                record = connector::progressed(
                    draft,
                    dataset,
                    record,
                    Progress::Advanced { position, rows },
                )?;
                state.witness = witness;
            }
            TableProgress::CaughtUp => state.phase = FollowPhase::Following,
            TableProgress::Suspect { .. } => state.suspect_at = Some(draft.index),
            TableProgress::Stale { .. } => state.phase = FollowPhase::Copying,
            TableProgress::Paused { reason } => record.pause = Some(reason),
        }
    }
    record.changed_at = draft.index;
    draft.put(Table::Connector, Key::dataset(dataset), &record)?;
    draft.put(Table::Follow, Key::dataset(dataset), &state)
}

fn verified(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    result: Verification,
    repairs: bool,
) -> Result<(), Stop> {
    let (record, mut state) =
        (record_of(draft, dataset)?, catalog::followed(draft.view(), dataset)?);
    let is_outdated = result.begun < state.copied_at
        || state.verified.is_some_and(|(last, _)| result.begun < last.begun);
    if is_outdated || !state.is_streamed() {
        return Err(refused(&draft.live_dataset(dataset)?.name, ConnectorFault::Changed));
    }
    state.suspect_at.take_if(|at| *at <= result.begun);
    state.request.take_if(|(at, _)| *at <= result.begun);
    state.verified = Some((result, draft.now_ms));
    if repairs && 0 < result.differing_ranges {
        state.phase = FollowPhase::Repairing;
        draft.put(
            Table::Connector,
            Key::dataset(dataset),
            &ConnectorRecord { changed_at: draft.index, ..record },
        )?;
    }
    draft.put(Table::Follow, Key::dataset(dataset), &state)
}
