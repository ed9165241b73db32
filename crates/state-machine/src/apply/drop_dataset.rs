//! Drop: a dataset ends; its name may live again with another incarnation.
//!
//! Invariant: nothing of it is live afterwards, and every object it may have is scheduled for
//! deletion.

use alluvium_types::{ConnectorFault, Drop, LogIndex, Object, Outcome, Rejection};

use crate::record::{DatasetRecord, NameRecord};
use crate::view::Effect;
use crate::{Key, Table, catalog};

use super::attest::schedule_sweep;
use super::draft::{Draft, Stop};
use super::{access, indexes, upload, views};

pub(super) fn apply(draft: &mut Draft<'_>, command: &Drop) -> Result<Outcome, Stop> {
    let dataset = command.dataset;
    let record = draft.live_dataset(dataset)?;
    views::check_unneeded(draft, &record.name)?;
    if catalog::connector(draft.view(), dataset)?.is_some() {
        // Its replication slot would stay behind, and fill the disk of the source.
        let (table, reason) = (record.name, ConnectorFault::Exists);
        return Err(Rejection::Connector { table, reason }.into());
    }
    let prefix = Key::dataset(dataset);
    let files = catalog::files(draft.view(), dataset, LogIndex::MAX)?;
    for file in &files {
        // A planned file's object may be there already: its attestation is what comes too late.
        schedule_sweep(draft, &record, file)?;
        draft.delete(Table::File, Key::file(dataset, file.file));
    }
    if !files.is_empty() {
        draft.effect(Effect::Sweep { dataset });
    }
    for table in [Table::Planned, Table::Delta, Table::Tombstone, Table::Schema, Table::Lineage] {
        for key in catalog::keys(draft.view(), table, &prefix)? {
            draft.delete(table, key);
        }
    }
    for (id, upload) in catalog::uploads(draft.view())? {
        if upload.dataset == dataset {
            upload::remove(draft, id)?;
        }
    }
    draft.delete(Table::Counters, prefix.clone());
    for table in [Table::Policy, Table::Lance, Table::Personal] {
        if draft.view().get(table, &prefix)?.is_some() {
            draft.delete(table, prefix.clone());
        }
    }
    indexes::retain(draft, dataset, |_| false)?;
    access::forget(draft, &Object::Dataset(dataset))?;
    let name = Key::name(&record.name);
    draft.put(Table::Name, name, &NameRecord { dataset, live: false })?;
    let floor = draft.index;
    draft.put(Table::Dataset, prefix, &DatasetRecord { dropped: true, floor, ..record })?;
    Ok(Outcome::Dropped)
}
