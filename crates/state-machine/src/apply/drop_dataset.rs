//! Drop: a dataset ends; its name may live again with another incarnation.
//!
//! Invariant: nothing of it is live afterwards, and every object it may have is scheduled for
//! deletion, unless a clone uses it.

use alluvium_types::{ConnectorFault, DatasetKey, Drop, LogIndex, Object, Outcome, Rejection};

use crate::record::{DatasetRecord, Properties};
use crate::{Key, Table, catalog};

use super::attest::release_files;
use super::branches::InViews;
use super::draft::{Draft, Stop};
use super::{access, indexes, upload, views};

pub(super) fn apply(draft: &mut Draft<'_>, command: &Drop) -> Result<Outcome, Stop> {
    let record = droppable(draft, command.dataset)?;
    super::dependencies::detach(draft, &record)?;
    release(draft, &record)?;
    end(draft, &record)?;
    Ok(Outcome::Dropped)
}

/// Returns a live dataset that nothing depends on.
pub(super) fn droppable(draft: &Draft<'_>, dataset: DatasetKey) -> Result<DatasetRecord, Stop> {
    let record = draft.live_dataset(dataset)?;
    if let Some(name) = InViews::of(draft, &record)?.name() {
        views::check_unneeded(draft, &name)?;
    }
    super::consumers::check_unfollowed(draft, &record)?;
    if catalog::connector(draft.view(), dataset)?.is_some() {
        // Its replication slot would stay behind, and fill the disk of the source.
        let (table, reason) = (record.name, ConnectorFault::Exists);
        return Err(Rejection::Connector { table, reason }.into());
    }
    Ok(record)
}

/// Takes a dataset out of the catalog, with its uploads, settings and privileges.
pub(super) fn end(draft: &mut Draft<'_>, record: &DatasetRecord) -> Result<(), Stop> {
    let (dataset, prefix) = (record.dataset, Key::dataset(record.dataset));
    upload::remove_all(draft, dataset)?;
    draft.delete(Table::Counters, prefix.clone());
    for table in [Table::Policy, Table::Lance, Table::RowLock] {
        if draft.view().get(table, &prefix)?.is_some() {
            draft.delete(table, prefix.clone());
        }
    }
    indexes::retain(draft, dataset, |_| false)?;
    access::forget(draft, &Object::Dataset(dataset))?;
    let branch = catalog::branch_of(draft.view(), dataset)?;
    let dropped = DatasetRecord { dropped: true, floor: draft.index, ..record.clone() };
    draft.put_dataset(branch.as_deref(), &dropped)?;
    super::sequences::settle(draft, dataset)
}

/// Deletes the records of a dataset's rows.
pub(super) fn release(draft: &mut Draft<'_>, record: &DatasetRecord) -> Result<(), Stop> {
    let (dataset, prefix) = (record.dataset, Key::dataset(record.dataset));
    // A planned file's object may be there already: its attestation is what comes too late.
    let files = catalog::files(draft.view(), dataset, LogIndex::MAX)?;
    release_files(draft, record, &files)?;
    for table in [
        Table::Planned,
        Table::Delta,
        Table::FirstPosition,
        Table::Tombstone,
        Table::Schema,
        Table::Lineage,
        Table::CopyOnWrite,
        Table::FormerDefinition,
    ] {
        for key in catalog::keys(draft.view(), table, &prefix)? {
            draft.delete(table, key);
        }
    }
    for table in [
        Table::Personal,
        Table::Rewritten,
        Table::InheritedIndex,
        Table::Dependency,
        Table::ComputedColumn,
    ] {
        if draft.view().get(table, &prefix)?.is_some() {
            draft.delete(table, prefix.clone());
        }
    }
    super::streams::release(draft, dataset)?;
    super::materialized::release(draft, dataset)?;
    super::properties::put(draft, &Object::Dataset(dataset), &Properties::default())?;
    if let Some(clone) = catalog::clone_of(draft.view(), dataset)? {
        draft.delete(Table::Family, Key::family(clone.root, dataset));
        draft.delete(Table::Clone, prefix);
    }
    Ok(())
}
