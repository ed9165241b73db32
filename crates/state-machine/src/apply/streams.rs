//! Stream tables: their heads, their positions, and the refusal of all other changes (ADR 0101).
//!
//! Invariant: a stream table gets rows only from an entry that moves its heads by as many versions,
//! and loses rows only to its TTL or an erasure.

use alluvium_types::limits::{HEADS_SWEPT_MAX, STREAMS_PER_WRITE_MAX};
use alluvium_types::{
    DataType, DatasetKey, DefinitionFault, KeyBlock, LogIndex, Object, Outcome, POSITION_COLUMN,
    Rejection, RunSource, Schema, StreamChange, StreamHeads, VersionRun, limits,
};

use super::draft::{Draft, Stop};
use super::upload::{self, UploadKind};
use super::{append, properties, reshape, truncate};
use crate::catalog::{self, DatasetDefinition};
use crate::record::{DatasetRecord, StreamHead, StreamMode, StreamRules, StreamTableRecord};
use crate::view::ScanRange;
use crate::{Key, Table};

/// What an earlier step has allowed the entry to do to a table that refuses other changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Permit {
    /// Remove the rows that it had as an ordinary table.
    Conversion,
    /// Append exactly this many events.
    Events(u64),
    /// Remove rows, and copy others.
    Expiry,
    /// Change the rows of a materialized view.
    Refresh,
}

pub(super) fn apply(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    change: &StreamChange,
) -> Result<(), Stop> {
    let table = draft.live_dataset(draft.resolved(dataset))?;
    let permit = match change {
        StreamChange::Append(heads) => Permit::Events(move_heads(draft, &table, heads)?),
        StreamChange::Expire => Permit::Expiry,
        StreamChange::Enable { .. } if !draft.creates(table.dataset) => {
            truncate::apply(draft, table.dataset)?;
            Permit::Conversion
        }
        StreamChange::Enable { .. } | StreamChange::Disable | StreamChange::FreeStart(_) => {
            return define(draft, table.dataset, change);
        }
    };
    draft.permits.push((table.dataset, permit));
    define(draft, table.dataset, change)
}

/// The part that changes only the catalog.
pub(super) fn define(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    change: &StreamChange,
) -> Result<(), Stop> {
    let table = draft.live_dataset(dataset)?;
    let record = match *change {
        StreamChange::Append(_) | StreamChange::Expire => return Ok(()),
        StreamChange::Enable { hash_key, is_start_free } => {
            let seed = [&Key::dataset(dataset).0[..], &draft.index.0.to_be_bytes(), &hash_key];
            let id = xxhash_rust::xxh3::xxh3_64(&seed.concat());
            enable(draft, &table, StreamRules { id, hash_key, is_start_free })?
        }
        StreamChange::Disable => {
            let (record, rules) = enabled(draft, &table)?;
            retire(draft, dataset, &rules);
            StreamTableRecord { mode: StreamMode::Off, ..record }
        }
        StreamChange::FreeStart(is_start_free) => {
            let (record, rules) = enabled(draft, &table)?;
            let mode = StreamMode::On(StreamRules { is_start_free, ..rules });
            StreamTableRecord { mode, ..record }
        }
    };
    draft.put_small(Table::StreamTable, Key::dataset(dataset), &record);
    Ok(())
}

fn invalid(table: &DatasetRecord, reason: &str) -> Stop {
    let fault = DefinitionFault::StreamTable(table.name.to_string(), reason.to_owned());
    Rejection::Definition(fault).into()
}

fn enabled(
    draft: &Draft<'_>,
    table: &DatasetRecord,
) -> Result<(StreamTableRecord, StreamRules), Stop> {
    match catalog::stream_table(draft.view(), table.dataset)? {
        Some(record @ StreamTableRecord { mode: StreamMode::On(rules), .. }) => Ok((record, rules)),
        Some(_) | None => Err(draft.illegal("the table is not a stream table")),
    }
}

fn enable(
    draft: &mut Draft<'_>,
    table: &DatasetRecord,
    rules: StreamRules,
) -> Result<StreamTableRecord, Stop> {
    let (view, object) = (draft.view(), Object::Dataset(table.dataset));
    if catalog::branch_of(view, table.dataset)?.is_some() {
        return Err(invalid(table, "must be on the main branch"));
    }
    check_mutable(draft, table)?;
    reshape::check_rewritable(draft, table)?;
    let schema = catalog::schema(view, table.dataset, table.schema_version, LogIndex::MAX)?;
    let position = schema.field(POSITION_COLUMN).map(|it| it.id);
    let position = position.ok_or_else(|| invalid(table, "needs a column for its positions"))?;
    let mut own = catalog::properties(view, &object)?;
    own.is_key_enforced = !schema.key_columns.is_empty();
    if own.layout.cluster_by.is_empty() {
        let first = schema.key_columns.iter().take(limits::CLUSTER_COLUMNS_MAX);
        own.layout.cluster_by = first.cloned().collect();
    }
    properties::put(draft, &object, &own)?;
    let earlier = catalog::stream_table(draft.view(), table.dataset)?;
    let former = earlier.map(|it| [it.former, vec![it.position]].concat()).unwrap_or_default();
    Ok(StreamTableRecord { position, former, mode: StreamMode::On(rules) })
}

/// Refuses a definition that does not fit a table's positions or streams.
pub(super) fn check_definition(
    draft: &Draft<'_>,
    dataset: DatasetKey,
    DatasetDefinition { schema, properties: own, .. }: &DatasetDefinition,
) -> Result<(), Stop> {
    let Some(record) = catalog::stream_table(draft.view(), dataset)? else { return Ok(()) };
    let refused = |reason| Err(invalid(&draft.stored_dataset(dataset)?, reason));
    let position = schema.fields.iter().find(|it| it.id == record.position);
    if position.is_some_and(|it| it.name != POSITION_COLUMN) {
        return refused("cannot have its column _position renamed");
    }
    if record.mode == StreamMode::Off {
        return Ok(());
    }
    let mut named = own.defaults.keys().chain(own.constraints.iter().flat_map(|it| &it.columns));
    let mut generated = own.constraints.iter().filter_map(|it| it.generated_column());
    if !position.is_some_and(|it| it.nullable && it.data_type == DataType::Int64) {
        refused("cannot have its column _position dropped or changed")
    } else if named.any(|it| it == POSITION_COLUMN) {
        refused("cannot use _position in a default, a constraint or a generated column")
    } else if !has_versions(schema) {
        refused("needs a primary key whose last column, the version, is a signed integer")
    } else if !own.is_key_enforced {
        refused("needs its primary key enforced")
    } else if generated.any(|it| schema.key_columns.contains(it)) {
        refused("cannot have a generated column in its primary key")
    } else {
        Ok(())
    }
}

fn has_versions(schema: &Schema) -> bool {
    schema.key_fields().last().is_some_and(|it| {
        matches!(it.data_type, DataType::Int8 | DataType::Int16 | DataType::Int32 | DataType::Int64)
    })
}

/// Returns the number of events.
fn move_heads(
    draft: &mut Draft<'_>,
    table: &DatasetRecord,
    heads: &StreamHeads,
) -> Result<u64, Stop> {
    append::check_version(table, heads.schema_version)?;
    let (_, rules) = enabled(draft, table)?;
    let runs = runs_of(draft, table.dataset, &heads.runs)?;
    let is_valid = (1..=STREAMS_PER_WRITE_MAX).contains(&runs.len())
        && runs.is_sorted_by(|one, next| one.stream < next.stream)
        && runs.iter().all(|it| it.first <= it.last);
    if !is_valid {
        return Err(draft.illegal("its streams are too many, repeated or not sorted"));
    }
    let (mut counters, mut events) =
        (catalog::stream_counters(draft.view(), table.dataset)?, 0_u64);
    for VersionRun { stream, first, last } in runs {
        let old = catalog::stream_head(draft.view(), &rules, stream)?;
        let (head, is_numbered) = (old.map(|it| it.last), heads.is_numbered);
        if !rules.accepts(head, first) {
            let fault = DefinitionFault::HeadMoved { stream, head, is_numbered };
            return Err(Rejection::Definition(fault).into());
        }
        counters.streams += u64::from(old.is_none());
        events = events.saturating_add(last.abs_diff(first)).saturating_add(1);
        let new = StreamHead { first: old.map_or(first, |it| it.first), last };
        draft.put_small(Table::StreamHead, Key::stream_head(rules.id, stream), &new);
    }
    draft.put_small(Table::StreamCounters, Key::dataset(table.dataset), &counters);
    Ok(events)
}

fn runs_of(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    source: &RunSource,
) -> Result<Vec<VersionRun>, Stop> {
    let (upload, parts) = match source {
        RunSource::Inline(runs) => return Ok(runs.clone()),
        RunSource::Staged { upload, parts } => (*upload, *parts),
    };
    let mut runs = Vec::new();
    for block in upload::take(draft, upload, parts, dataset, UploadKind::Keys)?.blocks {
        let block: KeyBlock = upload::parse_keys(draft, block.into())?;
        let own = block.iter().map(VersionRun::of_key).collect::<Option<Vec<_>>>();
        runs.extend(own.ok_or_else(|| draft.illegal("its upload does not hold versions"))?);
    }
    Ok(runs)
}

/// Refuses a change of a stream table's rows other than an append, and of a materialized view's
/// other than a refresh.
pub(super) fn check_mutable(draft: &Draft<'_>, table: &DatasetRecord) -> Result<(), Stop> {
    if !draft.permits.contains(&(table.dataset, Permit::Refresh)) {
        super::materialized::refuse(draft, table, DefinitionFault::ONLY_REFRESHED)?;
    }
    let name = || table.name.to_string();
    let fault = match catalog::stream_table(draft.view(), table.dataset)?.map(|it| it.mode) {
        None | Some(StreamMode::Off) => return Ok(()),
        _ if draft.permits.contains(&(table.dataset, Permit::Expiry)) => return Ok(()),
        Some(StreamMode::On(_)) => DefinitionFault::Immutable(name()),
        Some(StreamMode::Frozen) => DefinitionFault::FrozenOnBranch(name()),
    };
    Err(Rejection::Definition(fault).into())
}

/// As [`check_mutable`], for a truncation.
pub(super) fn check_truncatable(draft: &Draft<'_>, table: &DatasetRecord) -> Result<(), Stop> {
    match draft.permits.contains(&(table.dataset, Permit::Conversion)) {
        true => Ok(()),
        false => check_mutable(draft, table),
    }
}

/// Gives the rows of this entry's delta their positions, if they are events.
pub(super) fn add_delta(
    draft: &mut Draft<'_>,
    table: &DatasetRecord,
    rows: u64,
) -> Result<(), Stop> {
    let (dataset, permit) = (table.dataset, (table.dataset, Permit::Events(rows)));
    let Some(place) = draft.permits.iter().position(|it| *it == permit) else {
        return check_mutable(draft, table);
    };
    draft.permits.remove(place);
    let mut counters = catalog::stream_counters(draft.view(), dataset)?;
    let first = counters.last_position + 1;
    counters.last_position = counters.last_position.saturating_add_unsigned(rows);
    draft.put_small(Table::FirstPosition, Key::delta(dataset, draft.index), &first);
    draft.put_small(Table::StreamCounters, Key::dataset(dataset), &counters);
    Ok(())
}

/// Refuses an entry that has moved heads without appending their events.
pub(super) fn finish(draft: &Draft<'_>) -> Result<(), Stop> {
    match draft.permits.iter().any(|it| matches!(it.1, Permit::Events(_))) {
        true => Err(draft.illegal("its rows do not match the versions of its streams")),
        false => Ok(()),
    }
}

/// Lets a clone keep the positions of its source. The copy on a new branch takes no writes.
pub(super) fn copy(
    draft: &mut Draft<'_>,
    source: DatasetKey,
    clone: DatasetKey,
    schema: &Schema,
    starts_branch: bool,
) -> Result<(), Stop> {
    let Some((place, mode)) = catalog::position_column(draft.view(), source, schema)? else {
        return Ok(());
    };
    let is_frozen = starts_branch && mode != StreamMode::Off;
    let mode = if is_frozen { StreamMode::Frozen } else { StreamMode::Off };
    let record = StreamTableRecord { position: schema.fields[place].id, former: Vec::new(), mode };
    draft.put_small(Table::StreamTable, Key::dataset(clone), &record);
    for key in catalog::keys(draft.view(), Table::Delta, &Key::dataset(clone))? {
        if let Some(first) = draft.view().get(Table::FirstPosition, &key.with_dataset(source))? {
            draft.put_bytes(Table::FirstPosition, key, first);
        }
    }
    Ok(())
}

/// Deletes the records of a table that is purged.
pub(super) fn release(draft: &mut Draft<'_>, dataset: DatasetKey) -> Result<(), Stop> {
    let Some(record) = catalog::stream_table(draft.view(), dataset)? else { return Ok(()) };
    if let StreamMode::On(rules) = &record.mode {
        retire(draft, dataset, rules);
    }
    draft.delete(Table::StreamTable, Key::dataset(dataset));
    Ok(())
}

/// Leaves the heads of a table to [`sweep`], because one entry cannot delete millions.
fn retire(draft: &mut Draft<'_>, dataset: DatasetKey, rules: &StreamRules) {
    draft.delete(Table::StreamCounters, Key::dataset(dataset));
    draft.put_bytes(Table::RetiredHeads, Key::stream_heads(rules.id), Vec::new());
}

/// Deletes a bounded number of retired heads.
pub(super) fn sweep(draft: &mut Draft<'_>) -> Result<Outcome, Stop> {
    let Some(prefix) = catalog::retired_heads(draft.view())? else {
        return Ok(Outcome::Maintained);
    };
    let (table, limit) = (Table::StreamHead, HEADS_SWEPT_MAX);
    let range = ScanRange { table, prefix: &prefix, from: None, limit };
    let heads = draft.view().scan_at(&range, LogIndex::MAX)?;
    if heads.len() < limit {
        draft.delete(Table::RetiredHeads, prefix);
    }
    heads.into_iter().for_each(|(key, _)| draft.delete(table, key));
    Ok(Outcome::Maintained)
}
