//! Typed reads of the metadata as of an index, for the engine, queries, jobs and apply itself.
//!
//! A result depends only on the view and the index, and nothing is cached. `at` is the index to
//! read as of; pass [`LogIndex::MAX`] for the latest.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_types::{
    DatasetKey, FileId, KeyBlock, LogIndex, Schema, SchemaVersion, StageContent, limits,
};

use crate::record::{
    DatasetCounters, DatasetRecord, DeltaRecord, FileContent, FileRecord, SweepRecord, UploadRecord,
};
use crate::view::{ScanRange, View, ViewError, decode_record, record_at};
use crate::{Key, Table};

mod changes;
mod clones;
mod clustering;
mod conflicts;
mod constraints;
mod consumers;
mod current;
mod definition_history;
mod definitions;
mod dependencies;
mod erasure;
mod erasure_keys;
mod erasure_scope;
mod file_list;
mod former_branches;
mod history;
mod identity;
mod lineage;
mod locks;
mod maintenance;
mod materialized;
mod merge;
mod named;
mod names;
mod namespace_identity;
mod privileges;
mod results;
mod schema_history;
mod search;
mod setbacks;
mod storage;
mod streams;

pub use changes::{TableChange, changes, page_end, tombstone_page};
pub use clones::{
    branch, branch_of, branches, clone_of, has_shared_files, is_purged, shares_files, trash,
    trashed,
};
pub(crate) use clones::{relatives, uses_object};
pub use clustering::{FileRange, cluster_columns, compaction_outputs, file_ranges, layout};
pub use conflicts::{KeyCheck, check_keys};
pub use constraints::{
    constraints, find_constraints, generated_columns, is_retired, optional_columns, references_to,
    sequence, sequence_named, sequence_users, sequences,
};
pub use consumers::{ConsumerLag, consumer, consumer_lag, consumers, holding_consumer};
pub use current::{current_files, deltas, deltas_beside, files_from, first_delta, tombstone_sizes};
pub(crate) use definition_history::FormerDefinition;
pub use definition_history::{DatasetDefinition, RowRule, definition, may_be_rewrite};
pub(crate) use definitions::{branch_namespace, namespace};
pub use definitions::{
    declared_types, defaults, dependents, dialect, enforces_keys, has_namespace, namespaces,
    properties, query_view, query_views, stored_queries, stored_query, view_changed_at, view_names,
};
pub(crate) use dependencies::dependent_uses;
pub use dependencies::{ColumnUses, Reliance, TableColumns, columns_at, is_in_profile, view_uses};
pub(crate) use erasure::root_of;
pub use erasure::{
    awaits_erasure, backup_locations, erased_files, erasure, erasure_hashes, erasure_keys,
    erasure_queue, erasures, families, rebuilt_views, rewritten_at, unpruned, unreached,
};
pub use erasure_keys::{ErasedKeys, RowSelector, locate};
pub use erasure_scope::{ErasureScope, erasure_roots, namesakes};
pub use file_list::{FileList, file_list};
pub use former_branches::{FormerBranchTable, former_branch_tables};
pub use history::{change_times, holding_tag, index_at_time, tag, tags};
pub(crate) use identity::bearers_at;
pub use identity::{
    bearers, counterpart, created_at, key_as_of, mentions_user, table_at, view_source,
};
pub use lineage::{
    connector, connectors, followed, lineage, personal_columns, redacting_view, schema_connector,
    schema_connectors,
};
pub use locks::{leases, locked_until};
pub use maintenance::{format, is_paused, lance, lance_tables, load, policies, policy, uploads};
pub use materialized::{
    MaterializedView, OWNER_LOST, holding_view, materialized_definition, materialized_over,
    materialized_view, materialized_views, may_read_sources, named_on_main, owner_rights,
};
pub use merge::{MergeState, TableState, base_of, is_written_since_base, merge_state};
use named::by_name;
pub use named::{bucket, buckets, is_session_of, session_owner, user, users, view_named, views};
pub use names::{all_names, find, key_of, list, live, names, stored};
pub(crate) use names::{name_key, name_record};
pub use namespace_identity::{NamespaceId, is_granted, undrop_fault};
pub(crate) use namespace_identity::{namespace_id, namespace_id_key};
pub use privileges::{PUBLIC_SCHEMA, UserExtension, rights, user_extension};
pub use results::session_result;
pub use schema_history::{
    ComputedColumn, SchemaEntry, SchemaHistory, computed_columns, encode_alike, recorded_since,
    requests_since,
};
pub use search::{
    active_profile, all_indexes, index_named, index_schema, indexes, profile_options, profiles,
    tables_with_index, trials, tuning, usable_indexes,
};
pub use setbacks::{is_time_uncertain, last_right_time, setbacks};
pub use storage::{blob, blobs, files_hash, is_pinned, kept, leaving, locations, rescue};
pub use streams::{
    DeltaPositions, delta_positions, position_column, retired_heads, stream_counters, stream_head,
    stream_rules, stream_table,
};

/// Returns the state machine's time in milliseconds; zero before the first command.
///
/// # Errors
/// A local fault.
pub fn clock(view: &dyn View) -> Result<u64, ViewError> {
    Ok(record_at(view, Table::Clock, &Key::empty(), LogIndex::MAX)?.unwrap_or(0))
}

/// Returns a dataset, live or dropped. Its bucket is the one where its files are now, whatever the index: a file that is moved
/// is moved for reads of the past, too.
///
/// # Errors
/// A local fault.
pub fn dataset(
    view: &dyn View,
    key: DatasetKey,
    at: LogIndex,
) -> Result<Option<DatasetRecord>, ViewError> {
    let found: Option<DatasetRecord> = record_at(view, Table::Dataset, &Key::dataset(key), at)?;
    let Some(mut record) = found else { return Ok(None) };
    if let Some(bucket) = kept(view, key)?.bucket {
        record.bucket = bucket;
    }
    Ok(Some(record))
}

/// Returns a schema of a dataset.
///
/// # Errors
/// A local fault; a version that was never made is [`ViewError::Dangling`].
pub fn schema(
    view: &dyn View,
    key: DatasetKey,
    version: SchemaVersion,
    at: LogIndex,
) -> Result<Schema, ViewError> {
    let found = record_at(view, Table::Schema, &Key::schema(key, version), at)?;
    found.ok_or(ViewError::Dangling { table: Table::Dataset })
}

/// Returns the files of a dataset in any state, by id.
///
/// # Errors
/// A local fault.
pub fn files(view: &dyn View, key: DatasetKey, at: LogIndex) -> Result<Vec<FileRecord>, ViewError> {
    let rows = view.scan_prefix(Table::File, &Key::dataset(key), at)?;
    rows.iter().map(|(_, value)| decode_record(Table::File, value)).collect()
}

/// Returns a file of a dataset.
///
/// # Errors
/// A local fault.
pub fn file(
    view: &dyn View,
    key: DatasetKey,
    id: FileId,
    at: LogIndex,
) -> Result<Option<FileRecord>, ViewError> {
    record_at(view, Table::File, &Key::file(key, id), at)
}

/// Returns the attested seal that holds the delta with a visible index, if one does. A read as of
/// an index before the attestation finds the delta's rows there once the log below is purged.
///
/// # Errors
/// A local fault.
pub fn sealed_in(
    view: &dyn View,
    key: DatasetKey,
    delta: LogIndex,
    at: LogIndex,
) -> Result<Option<FileRecord>, ViewError> {
    let covers = |record: &FileRecord| matches!(record.content, FileContent::Seal { first, last } if first <= delta && delta <= last);
    // A seal is planned at or after its last delta.
    let found = current::find_file(view, key, delta.0, at, |it| covers(&it).then_some(it))?;
    Ok(found.filter(|record| record.attested().is_some()))
}

/// Returns the deltas of a dataset with a visible index from `first` to `last`.
///
/// # Errors
/// A local fault.
pub fn deltas_in(
    view: &dyn View,
    key: DatasetKey,
    first: LogIndex,
    last: LogIndex,
    at: LogIndex,
) -> Result<Vec<(LogIndex, DeltaRecord)>, ViewError> {
    let from = Key::delta(key, first);
    let prefix = Key::dataset(key);
    // An index has at most one delta.
    let indexes = last.0.saturating_sub(first.0).saturating_add(1);
    let limit = usize::try_from(indexes).unwrap_or(usize::MAX);
    let range = ScanRange { table: Table::Delta, prefix: &prefix, from: Some(&from), limit };
    let mut deltas = Vec::new();
    for (stored, value) in view.scan_at(&range, at)? {
        let index = number(Table::Delta, &stored)?;
        if index > last.0 {
            break;
        }
        deltas.push((LogIndex(index), decode_record(Table::Delta, &value)?));
    }
    Ok(deltas)
}

/// Returns the tombstones of a dataset that hide anything, by index; one index may have several
/// blocks.
///
/// # Errors
/// A local fault.
pub fn tombstones(
    view: &dyn View,
    key: DatasetKey,
    at: LogIndex,
) -> Result<Vec<(LogIndex, KeyBlock)>, ViewError> {
    tombstones_after(view, key, LogIndex(0), at)
}

/// Returns the tombstones of a dataset with an index above `after`.
///
/// # Errors
/// A local fault.
pub fn tombstones_after(
    view: &dyn View,
    key: DatasetKey,
    after: LogIndex,
    at: LogIndex,
) -> Result<Vec<(LogIndex, KeyBlock)>, ViewError> {
    let table = Table::Tombstone;
    let from = current::tombstones_start(view, key, after, at)?;
    let prefix = Key::dataset(key);
    let range = ScanRange { table, prefix: &prefix, from: Some(&from), limit: usize::MAX };
    let mut blocks = Vec::new();
    for (stored, value) in view.scan_at(&range, at)? {
        let block = KeyBlock::parse(value.into());
        let block = block.map_err(|source| ViewError::Decode { table, source })?;
        blocks.push((LogIndex(number(table, &stored)?), block));
    }
    Ok(blocks)
}

/// Returns the index of the first tombstone above `after` that was made by `at`.
///
/// # Errors
/// A local fault.
pub fn tombstone_after(
    view: &dyn View,
    key: DatasetKey,
    after: LogIndex,
    at: LogIndex,
) -> Result<Option<LogIndex>, ViewError> {
    let table = Table::Tombstone;
    let from = current::tombstones_start(view, key, after, at)?;
    let prefix = Key::dataset(key);
    let range = ScanRange { table, prefix: &prefix, from: Some(&from), limit: 1 };
    let found = view.scan_at(&range, at)?;
    found.first().map(|(stored, _)| number(table, stored).map(LogIndex)).transpose()
}

/// Returns the counters of a dataset: latest only.
///
/// # Errors
/// A local fault.
pub fn counters(view: &dyn View, key: DatasetKey) -> Result<DatasetCounters, ViewError> {
    let found = record_at(view, Table::Counters, &Key::dataset(key), LogIndex::MAX)?;
    Ok(found.unwrap_or_default())
}

/// Returns the files that wait to be written, of all datasets.
///
/// # Errors
/// A local fault.
pub fn planned(view: &dyn View) -> Result<Vec<(DatasetKey, FileId)>, ViewError> {
    let rows = view.scan_prefix(Table::Planned, &Key::empty(), LogIndex::MAX)?;
    rows.iter().map(|(key, _)| file_of(Table::Planned, key)).collect()
}

/// Returns the files whose objects may be deleted, of all datasets.
///
/// # Errors
/// A local fault.
pub fn sweepable(view: &dyn View) -> Result<Vec<(DatasetKey, FileId, SweepRecord)>, ViewError> {
    let mut found = Vec::new();
    for (key, value) in view.scan_prefix(Table::Sweep, &Key::empty(), LogIndex::MAX)? {
        let (dataset, file) = file_of(Table::Sweep, &key)?;
        found.push((dataset, file, decode_record(Table::Sweep, &value)?));
    }
    Ok(found)
}

/// Returns the uploads that can still be continued or committed.
///
/// # Errors
/// A local fault.
pub fn open_uploads(view: &dyn View) -> Result<Vec<UploadRecord>, ViewError> {
    let now_ms = clock(view)?;
    let mut open = Vec::new();
    for (_, value) in view.scan_prefix(Table::Upload, &Key::empty(), LogIndex::MAX)? {
        let upload: UploadRecord = decode_record(Table::Upload, &value)?;
        if upload.is_open(now_ms) {
            open.push(upload);
        }
    }
    Ok(open)
}

/// Returns the lowest log index that anything as of `at` still needs: rows of deltas that no
/// attested file covers (their entries, which for staged appends are below the visible index) and
/// parts of open uploads. None means that the log may go up to the index that was applied when the
/// caller asked; what is applied later may be needed.
///
/// # Errors
/// A local fault.
pub fn retained_from(view: &dyn View, at: LogIndex) -> Result<Option<LogIndex>, ViewError> {
    let mut lowest: Option<LogIndex> = None;
    let mut need = |index: LogIndex| {
        lowest = Some(lowest.map_or(index, |lowest| lowest.min(index)));
    };
    // Uploads first: what one entry moves from there to the deltas between the two scans is then seen twice,
    // never not at all.
    open_uploads(view)?.iter().for_each(|upload| need(upload.first_index));
    // Until there is no new table: a clone may take over deltas that its source then seals.
    let mut seen = BTreeSet::new();
    loop {
        let mut tables = names::stored_keys(view, at)?;
        tables.retain(|dataset| seen.insert(*dataset));
        if tables.is_empty() {
            break;
        }
        for dataset in tables {
            for (_, delta) in deltas(view, dataset, at)? {
                delta.entries.iter().for_each(|entry| need(entry.index));
            }
        }
    }
    Ok(lowest.filter(|lowest| *lowest < LogIndex::MAX))
}

impl UploadRecord {
    /// Returns the provisional schema version of its rows, if they have one.
    #[must_use]
    pub fn reserved_version(&self) -> Option<SchemaVersion> {
        let StageContent::Rows { schema_version, .. } = self.content else { return None };
        schema_version.is_provisional().then_some(schema_version)
    }

    /// Says whether it can still be continued or committed.
    #[must_use]
    pub fn is_open(&self, now_ms: u64) -> bool {
        now_ms <= self.active_at_ms.saturating_add(limits::UPLOAD_TTL_MS)
    }
}

/// Returns the indexes of a dataset's tombstone keys, with the keys; blocks are not decoded.
pub(crate) fn tombstone_keys(
    view: &dyn View,
    key: DatasetKey,
) -> Result<BTreeMap<Key, LogIndex>, ViewError> {
    let mut found = BTreeMap::new();
    let from = current::tombstones_start(view, key, LogIndex(0), LogIndex::MAX)?;
    for stored in keys_from(view, Table::Tombstone, &Key::dataset(key), Some(from))? {
        let index = number(Table::Tombstone, &stored)?;
        found.insert(stored, LogIndex(index));
    }
    Ok(found)
}

/// Returns all keys with a prefix; values, which may be large, are read a few at a time and
/// dropped.
pub(crate) fn keys(view: &dyn View, table: Table, prefix: &Key) -> Result<Vec<Key>, ViewError> {
    keys_from(view, table, prefix, None)
}

fn keys_from(
    view: &dyn View,
    table: Table,
    prefix: &Key,
    mut from: Option<Key>,
) -> Result<Vec<Key>, ViewError> {
    const PAGE_KEYS: usize = 64;
    let mut found = Vec::new();
    loop {
        let range = ScanRange { table, prefix, from: from.as_ref(), limit: PAGE_KEYS };
        let page = view.scan_at(&range, LogIndex::MAX)?;
        let full = page.len() == PAGE_KEYS;
        found.extend(page.into_iter().map(|(key, _)| key));
        match found.last() {
            Some(last) if full => from = Some(last.successor()),
            Some(_) | None => return Ok(found),
        }
    }
}

fn number(table: Table, key: &Key) -> Result<u64, ViewError> {
    key.number_after_dataset().ok_or(ViewError::Dangling { table })
}

fn file_of(table: Table, key: &Key) -> Result<(DatasetKey, FileId), ViewError> {
    let dataset = key.dataset_of().ok_or(ViewError::Dangling { table })?;
    Ok((dataset, FileId(number(table, key)?)))
}
