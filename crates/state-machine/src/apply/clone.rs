//! Clone: a new dataset gets copies of another one's records, and shares its data files.
//!
//! Rows and tombstones keep their indexes, which are all below the clone's own. From then on the two
//! datasets have nothing in common but objects, which `attest::release_files` keeps
//! until the last record of each is gone.

use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::{
    CatalogFault, Constraint, DatasetId, DatasetKey, DatasetName, Incarnation, LogIndex, Object,
    Outcome, Rejection, Schema, SequenceId,
};

use super::draft::{Draft, Stop};
use super::{history, properties, views};
use crate::catalog::DatasetDefinition;
use crate::record::{
    CloneRecord, DatasetCounters, DatasetRecord, FileContent, FileRecord, KeepRecord, Layout,
    PolicyRecord, Properties,
};
use crate::view::ViewError;
use crate::{Key, Table, catalog};

pub(super) fn create(
    draft: &mut Draft<'_>,
    source: DatasetKey,
    at: Option<LogIndex>,
    name: &DatasetName,
    branch: Option<&str>,
) -> Result<Outcome, Stop> {
    let newest = draft.live_dataset(source)?;
    super::materialized::refuse(draft, &newest, "cannot be cloned; use CREATE TABLE AS")?;
    let dataset = DatasetKey { id: DatasetId::of(name), incarnation: Incarnation(draft.index.0) };
    check_free(draft, branch, name)?;
    if catalog::dataset(draft.view(), dataset, LogIndex::MAX)?.is_some() {
        return Err(draft.illegal("an entry can create only one table of a name"));
    }
    let (low, high) =
        (newest.floor.max(catalog::created_at(draft.view(), source)?), LogIndex(draft.index.0 - 1));
    if let Some(index) = at.filter(|at| *at < low || high < *at) {
        return Err(Rejection::IndexOutOfRange { index, low, high }.into());
    }
    // Never the changes of this entry: the clone's own rows have its index.
    let read_at = at.unwrap_or(high);
    let Some(then) = catalog::dataset(draft.view(), source, read_at)?.filter(|it| !it.dropped)
    else {
        return Err(Rejection::DatasetNotFound { dataset: source }.into());
    };
    super::erasure::admit_clone(draft, &newest, read_at)?;
    copy_settings(draft, &newest, dataset)?;
    for (key, schema) in draft.view().scan_prefix(Table::Schema, &Key::dataset(source), read_at)? {
        draft.put_bytes(Table::Schema, key.with_dataset(dataset), schema);
    }
    let mut computed = catalog::computed_columns(draft.view(), source)?;
    computed.retain(|it| it.version <= then.schema_version);
    properties::put_unless_default(draft, Table::ComputedColumn, Key::dataset(dataset), &computed)?;
    let counters = copy_rows(draft, source, read_at, dataset, at.is_none())?;
    draft.put_small(Table::Counters, Key::dataset(dataset), &counters);
    let own = catalog::schema(draft.view(), dataset, then.schema_version, LogIndex::MAX)?;
    let to = Object::Dataset(dataset);
    match DEPENDENCY_FORMAT <= catalog::format(draft.view())? {
        true => {
            let copied = properties_at(draft, source, read_at)?;
            properties::put(draft, &to, &copied)?;
        }
        false => copy_properties_of_format_14(draft, &newest, &to, &own)?,
    }
    // A clone may be meant to keep the rows. The tables of a new branch need the TTL for a merge.
    let starts_branch = branch.is_some() && *name == newest.name;
    if !starts_branch {
        let layout = Layout { ttl: None, ..catalog::layout(draft.view(), dataset)? };
        properties::put_unless_default(draft, Table::Layout, Key::object(&to), &layout)?;
    }
    super::streams::copy(draft, source, dataset, &own, starts_branch)?;
    let (name, registered_at_ms, floor) = (name.clone(), draft.now_ms, draft.index);
    let record = DatasetRecord { dataset, name, registered_at_ms, floor, ..then };
    draft.put_dataset(branch, &record)?;
    super::constraints::adapt_to_clone(draft, &newest.name, &record)?;
    super::indexes::inherit(draft, source, dataset, &own)?;
    history::record_change(draft, dataset)?;
    let root = catalog::root_of(draft.view(), source)?;
    let origin = CloneRecord { source, at: read_at, root, is_materializing: false };
    draft.put_small(Table::Clone, Key::dataset(dataset), &origin);
    draft.put_bytes(Table::Family, Key::family(root, dataset), Vec::new());
    Ok(Outcome::Registered { dataset, schema_version: record.schema_version, existing: false })
}

/// Returns the properties that a table had at an index. What they refer to outside the table has no
/// history, so a foreign key must still be there, and the sequence of a default too.
fn properties_at(draft: &Draft<'_>, source: DatasetKey, at: LogIndex) -> Result<Properties, Stop> {
    let read = |at| -> Result<_, Stop> {
        let found = catalog::definition(draft.view(), source, at)?;
        Ok(found.ok_or(Rejection::DatasetNotFound { dataset: source })?)
    };
    let (DatasetDefinition { schema, properties: mut then, .. }, now) =
        (read(at)?, read(LogIndex::MAX)?);
    if then == now.properties {
        return Ok(then);
    }
    let branch = catalog::branch_of(draft.view(), source)?;
    let names = crate::OnBranch::new(draft.view(), branch.as_deref());
    let target = |constraint: &Constraint, at| -> Result<_, ViewError> {
        let Some(key) = constraint.foreign_key() else { return Ok(None) };
        Ok(catalog::name_record(&names, &key.table, at)?.map(|it| it.dataset))
    };
    for mut old in std::mem::take(&mut then.constraints) {
        if old.foreign_key().is_some() {
            let renamed = |it: &String| properties::renamed(it, &schema.fields, &now.schema.fields);
            let (columns, mut same) = (Vec::from_iter(old.columns.iter().map(renamed)), Vec::new());
            for it in now.properties.constraints.iter().filter(|it| it.foreign_key().is_some()) {
                if it.columns.iter().cloned().map(Some).eq(columns.clone())
                    && target(it, LogIndex::MAX)? == target(&old, at)?
                {
                    same.push(it);
                }
            }
            let Some(present) = same.into_iter().min_by_key(|it| it.name != old.name) else {
                continue;
            };
            old.kind.clone_from(&present.kind);
        }
        then.constraints.push(old);
    }
    for (column, default) in then.defaults.clone() {
        for id in SequenceId::all_in(&default) {
            if catalog::sequence(draft.view(), id)?.is_none_or(|it| it.is_dropped) {
                then.defaults.remove(&column);
            }
        }
    }
    Ok(then)
}

/// Gives a clone the present properties of its source, as entries before format 15 must be applied.
fn copy_properties_of_format_14(
    draft: &mut Draft<'_>,
    source: &DatasetRecord,
    to: &Object,
    own: &Schema,
) -> Result<(), Stop> {
    let now = catalog::schema(draft.view(), source.dataset, source.schema_version, LogIndex::MAX)?;
    properties::copy(draft, &Object::Dataset(source.dataset), &now.fields, to, &own.fields)?;
    if now.can_read(own) {
        return Ok(());
    }
    let mut kept = catalog::properties(draft.view(), to)?;
    kept.is_key_enforced &= now.has_key_of(own);
    let is_same = |column: &String| {
        let id = own.field(column).map(|it| (it.id, &it.data_type));
        now.fields.iter().any(|it| id == Some((it.id, &it.data_type)))
    };
    kept.defaults.retain(|column, _| is_same(column));
    kept.declared_types.retain(|column, _| is_same(column));
    kept.constraints.retain(|it| it.columns.iter().all(is_same));
    kept.layout = Layout::default();
    properties::put(draft, to, &kept)
}

/// Gives a clone on the main branch its name and columns, for a [`super::Preview`].
pub(super) fn preview(
    draft: &mut Draft<'_>,
    source: DatasetKey,
    name: &DatasetName,
) -> Result<(), Stop> {
    check_free(draft, None, name)?;
    let record = draft.live_dataset(source)?;
    let dataset = DatasetKey { id: DatasetId::of(name), incarnation: Incarnation::UNMADE };
    let schema = catalog::schema(draft.view(), source, record.schema_version, LogIndex::MAX)?;
    draft.put(Table::Schema, Key::schema(dataset, record.schema_version), &schema)?;
    super::streams::copy(draft, source, dataset, &schema, false)?;
    draft.put_dataset(None, &DatasetRecord { dataset, name: name.clone(), ..record })
}

/// Refuses a name that a table or view has.
pub(super) fn check_free(
    draft: &Draft<'_>,
    branch: Option<&str>,
    name: &DatasetName,
) -> Result<(), Stop> {
    match draft.find(branch, name)? {
        Some(_) => Err(Rejection::NameTaken { name: name.clone(), is_view: false }.into()),
        None => views::check_free(draft, name),
    }
}

fn copy_settings(
    draft: &mut Draft<'_>,
    source: &DatasetRecord,
    clone: DatasetKey,
) -> Result<(), Stop> {
    let (from, to) = (Key::dataset(source.dataset), Key::dataset(clone));
    let kept = catalog::kept(draft.view(), source.dataset)?;
    if kept.leaves.is_some() {
        // A member may have its only copy of a file in the old bucket.
        return Err(Rejection::Catalog(CatalogFault::Moving(source.name.to_string())).into());
    }
    if kept.bucket.is_some() {
        let kept = KeepRecord { bucket: kept.bucket, ..KeepRecord::default() };
        draft.put(Table::Keep, to.clone(), &kept)?;
    }
    if let Some(record) = draft.record::<PolicyRecord>(Table::Policy, &from)? {
        draft.put(Table::Policy, to.clone(), &PolicyRecord { marks: Vec::new(), ..record })?;
    }
    if let Some(columns) = draft.view().get(Table::Personal, &from)? {
        draft.put_bytes(Table::Personal, to, columns);
    }
    Ok(())
}

/// Copies the records of live files and tombstones, and optionally those of unsealed rows.
fn copy_rows(
    draft: &mut Draft<'_>,
    source: DatasetKey,
    at: LogIndex,
    clone: DatasetKey,
    with_deltas: bool,
) -> Result<DatasetCounters, Stop> {
    let mut counters = DatasetCounters { changed_at: draft.index, ..DatasetCounters::default() };
    let files = catalog::current_files(draft.view(), source, at)?;
    if with_deltas {
        for (index, delta) in catalog::deltas_beside(draft.view(), source, &files, at)? {
            counters.unsealed_rows += delta.rows;
            counters.unsealed_bytes += delta.bytes;
            counters.unsealed_deltas += 1;
            counters.unsealed_last = index;
            if counters.unsealed_first == LogIndex(0) {
                counters.unsealed_first = index;
            }
            draft.put(Table::Delta, Key::delta(clone, index), &delta)?;
        }
    }
    counters.rows_added = counters.unsealed_rows;
    for file in files.into_iter().filter(FileRecord::is_live) {
        let rows = file.attested().ok_or(ViewError::Dangling { table: Table::File })?.rows;
        counters.rows_added = counters.rows_added.saturating_add(rows);
        let content = FileContent::Shared { owner: file.owner(source) };
        let shared = FileRecord { content, reserved_by: None, ..file };
        draft.put(Table::File, Key::file(clone, shared.file), &shared)?;
    }
    let mut previous = (LogIndex(0), 0);
    for (index, block) in catalog::tombstones(draft.view(), source, at)? {
        let part = if previous.0 == index { previous.1 + 1 } else { 0 };
        previous = (index, part);
        let key = Key::tombstone(clone, index, part);
        draft.put_bytes(Table::Tombstone, key, block.as_bytes().to_vec());
    }
    Ok(counters)
}

pub(super) fn materialize(draft: &mut Draft<'_>, dataset: DatasetKey) -> Result<Outcome, Stop> {
    let table = draft.live_dataset(draft.resolved(dataset))?;
    let Some(record) = catalog::clone_of(draft.view(), table.dataset)? else {
        return Err(Rejection::Catalog(CatalogFault::NotAClone(table.name.to_string())).into());
    };
    let record = CloneRecord { is_materializing: true, ..record };
    draft.put_small(Table::Clone, Key::dataset(table.dataset), &record);
    Ok(Outcome::Maintained)
}
