//! Drops that can be undone: a dataset leaves the catalog, and keeps its rows until it is purged.

use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::{CatalogFault, DatasetKey, Drop, LogIndex, Object, Outcome, Rejection};

use super::draft::{Draft, Stop};
use super::{
    access, attest, clone, dependencies, drop_dataset, history, indexes, maintenance, seal,
};
use crate::record::{DatasetCounters, DatasetRecord, KeepRecord, TrashRecord};
use crate::{Key, Table, catalog};

pub(super) fn trash(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    grace_ms: u64,
) -> Result<Outcome, Stop> {
    // No erasure would reach the rows of a materialized view in the trash.
    if catalog::branch_of(draft.view(), dataset)?.is_some()
        || catalog::materialized_definition(draft.view(), dataset)?.is_some()
    {
        return drop_dataset::apply(draft, &Drop { dataset });
    }
    let (table, key) = (drop_dataset::droppable(draft, dataset)?, Key::dataset(dataset));
    // Its rows must leave the log, and nothing would seal them later.
    seal::plan(draft, &table)?;
    attest::abandon_compactions(draft, &table)?;
    let record = TrashRecord {
        dropped_at: draft.index,
        dropped_at_ms: draft.now_ms,
        purge_at_ms: draft.now_ms.saturating_add(grace_ms),
        actor: draft.actor.to_owned(),
        floor: table.floor,
        counters: catalog::counters(draft.view(), dataset)?,
        policy: draft.record(Table::Policy, &key)?,
        has_lance: catalog::lance(draft.view(), dataset)?.is_some(),
        indexes: catalog::indexes(draft.view(), dataset)?,
        grants: access::holders(draft, &Object::Dataset(dataset))?,
    };
    let kept = catalog::kept(draft.view(), dataset)?;
    if kept.is_pinned {
        draft.put(Table::Keep, key.clone(), &KeepRecord { is_pinned: false, ..kept })?;
    }
    if let Some((schema, _)) = table.name.as_str().split_once('.')
        && DEPENDENCY_FORMAT <= catalog::format(draft.view())?
    {
        let id = catalog::namespace_id(draft.view(), schema)?;
        draft.put(Table::TrashNamespace, key.clone(), &id)?;
    }
    draft.put(Table::Trash, key, &record)?;
    let detached = dependencies::detach(draft, &table)?;
    dependencies::keep(draft, dataset, detached)?;
    drop_dataset::end(draft, &table)?;
    Ok(Outcome::Dropped)
}

pub(super) fn undrop(draft: &mut Draft<'_>, dataset: DatasetKey) -> Result<Outcome, Stop> {
    let (table, trashed) = take(draft, dataset, None)?;
    clone::check_free(draft, None, &table.name)?;
    super::erasure::admit_undrop(draft, &table)?;
    if DEPENDENCY_FORMAT <= catalog::format(draft.view())?
        && let Some(fault) = catalog::undrop_fault(draft.view(), &table, &trashed)?
    {
        return Err(Rejection::Definition(fault).into());
    }
    forget_schema(draft, dataset)?;
    let (table, key) =
        (DatasetRecord { dropped: false, floor: trashed.floor, ..table }, Key::dataset(dataset));
    draft.put_dataset(None, &table)?;
    let counters = DatasetCounters { changed_at: draft.index, ..trashed.counters };
    draft.put_small(Table::Counters, key.clone(), &counters);
    history::record_change(draft, dataset)?;
    if let Some(policy) = &trashed.policy {
        draft.put(Table::Policy, key, policy)?;
    }
    maintenance::set_lance(draft, &table, trashed.has_lance)?;
    super::sequences::settle(draft, dataset)?;
    indexes::restore(draft, dataset, trashed.indexes)?;
    access::restore(draft, &Object::Dataset(dataset), &trashed.grants)?;
    dependencies::attach(draft, &table, trashed.dropped_at)?;
    Ok(Outcome::Registered { dataset, schema_version: table.schema_version, existing: false })
}

pub(super) fn purge(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    dropped_at: LogIndex,
) -> Result<Outcome, Stop> {
    let (table, _) = take(draft, dataset, Some(dropped_at))?;
    forget_schema(draft, dataset)?;
    drop_dataset::release(draft, &table)?;
    let floor = draft.index;
    draft.put(Table::Dataset, Key::dataset(dataset), &DatasetRecord { floor, ..table })?;
    super::sequences::settle(draft, dataset)?;
    Ok(Outcome::Dropped)
}

fn forget_schema(draft: &mut Draft<'_>, dataset: DatasetKey) -> Result<(), Stop> {
    if draft.view().get(Table::TrashNamespace, &Key::dataset(dataset))?.is_some() {
        draft.delete(Table::TrashNamespace, Key::dataset(dataset));
    }
    Ok(())
}

/// Takes a table out of the trash, if it was dropped at the given index.
fn take(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    dropped_at: Option<LogIndex>,
) -> Result<(DatasetRecord, TrashRecord), Stop> {
    let table = catalog::dataset(draft.view(), dataset, LogIndex::MAX)?;
    let table = table.ok_or(Rejection::DatasetNotFound { dataset })?;
    let is_meant = |record: &TrashRecord| {
        record.dropped_at < draft.index && dropped_at.is_none_or(|at| at == record.dropped_at)
    };
    let Some(record) = catalog::trashed(draft.view(), dataset)?.filter(is_meant) else {
        return Err(Rejection::Catalog(CatalogFault::NotDropped(table.name.to_string())).into());
    };
    draft.delete(Table::Trash, Key::dataset(dataset));
    Ok((table, record))
}
