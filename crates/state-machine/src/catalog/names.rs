//! Reads of table names, and lists of tables.
//!
//! What users see is that of one branch, [`View::branch`]. Jobs need [`live`] or [`stored`].

use std::collections::BTreeSet;

use alluvium_types::{DatasetKey, DatasetName, LogIndex};

use super::{dataset, trash};
use crate::record::{DatasetRecord, NameRecord};
use crate::view::{View, ViewError, decode_record, record_at};
use crate::{Key, Table};

/// Returns where the record of a name is.
pub(crate) fn name_key(branch: Option<&str>, name: &DatasetName) -> (Table, Key) {
    match branch {
        Some(branch) => (Table::BranchName, Key::branch_name(branch, name.as_str())),
        None => (Table::Name, Key::name(name)),
    }
}

pub(crate) fn name_record(
    view: &dyn View,
    name: &DatasetName,
    at: LogIndex,
) -> Result<Option<NameRecord>, ViewError> {
    let (table, key) = name_key(view.branch(), name);
    record_at(view, table, &key, at)
}

/// Returns the dataset that has a name, if it was live at `at`.
///
/// # Errors
/// A local fault; [`ViewError::BelowFloor`] when its record at `at` is pruned.
pub fn find(
    view: &dyn View,
    name: &DatasetName,
    at: LogIndex,
) -> Result<Option<DatasetRecord>, ViewError> {
    match name_record(view, name, at)? {
        Some(record) if record.live => match named(view, record.dataset, at)? {
            Named::Kept(record) => Ok(Some(record)),
            Named::Pruned { floor } => {
                let dataset = name.to_string();
                Err(ViewError::BelowFloor { dataset, asked: at, floor })
            }
        },
        Some(_) | None => Ok(None),
    }
}

/// Returns what a name stood for, also where the rest of that is pruned.
///
/// # Errors
/// A local fault.
pub fn key_of(
    view: &dyn View,
    name: &DatasetName,
    at: LogIndex,
) -> Result<Option<DatasetKey>, ViewError> {
    let record = name_record(view, name, at)?;
    Ok(record.filter(|record| record.live).map(|record| record.dataset))
}

/// Returns the datasets that were live at `at`, by name; those whose record there is pruned are
/// left out: one dataset's retention does not close the whole catalog.
///
/// # Errors
/// A local fault.
pub fn list(view: &dyn View, at: LogIndex) -> Result<Vec<DatasetRecord>, ViewError> {
    records(view, names(view, at)?, at)
}

/// Returns the names that were live at `at`, with what they stood for, in order. Names are never
/// pruned.
///
/// # Errors
/// A local fault.
pub fn names(view: &dyn View, at: LogIndex) -> Result<Vec<(String, DatasetKey)>, ViewError> {
    match view.branch() {
        Some(branch) => names_in(view, Table::BranchName, &Key::branch_name(branch, ""), at),
        None => names_in(view, Table::Name, &Key::empty(), at),
    }
}

/// Returns the [`names`] of all branches. Those outside the main one read `branch/name`.
///
/// # Errors
/// A local fault.
pub fn all_names(view: &dyn View, at: LogIndex) -> Result<Vec<(String, DatasetKey)>, ViewError> {
    let mut all = names_in(view, Table::Name, &Key::empty(), at)?;
    let others = names_in(view, Table::BranchName, &Key::empty(), at)?.into_iter();
    all.extend(others.map(|(name, dataset)| (name.replace('\0', "/"), dataset)));
    Ok(all)
}

/// Returns the [`list`] of all branches.
///
/// # Errors
/// A local fault.
pub fn live(view: &dyn View, at: LogIndex) -> Result<Vec<DatasetRecord>, ViewError> {
    records(view, all_names(view, at)?, at)
}

/// Returns the tables whose data must be kept now: the [`live`] ones, those that an undrop can
/// bring back, and those that are reserved.
///
/// # Errors
/// A local fault.
pub fn stored(view: &dyn View) -> Result<Vec<DatasetRecord>, ViewError> {
    let keys = stored_keys(view, LogIndex::MAX)?.into_iter();
    keys.filter_map(|key| dataset(view, key, LogIndex::MAX).transpose()).collect()
}

pub(super) fn stored_keys(view: &dyn View, at: LogIndex) -> Result<Vec<DatasetKey>, ViewError> {
    // The trash is read twice, so that neither a drop nor an undrop in between hides a table.
    let before = trash(view)?;
    // Before the names, to which a commit moves them.
    let reserved =
        super::uploads(view)?.into_iter().filter(|(_, it)| it.reserved_version().is_some());
    let mut keys: Vec<DatasetKey> = all_names(view, at)?.into_iter().map(|(_, key)| key).collect();
    keys.extend(before.into_iter().chain(trash(view)?).map(|(key, _)| key));
    keys.extend(reserved.map(|(_, upload)| upload.dataset));
    let mut seen = BTreeSet::new();
    keys.retain(|key| seen.insert(*key));
    Ok(keys)
}

pub(super) fn names_in(
    view: &dyn View,
    table: Table,
    prefix: &Key,
    at: LogIndex,
) -> Result<Vec<(String, DatasetKey)>, ViewError> {
    let mut names = Vec::new();
    for (mut key, value) in view.scan_prefix(table, prefix, at)? {
        let record: NameRecord = decode_record(table, &value)?;
        if record.live {
            let name = String::from_utf8(key.0.split_off(prefix.0.len()));
            names.push((name.map_err(|_not_text| ViewError::Dangling { table })?, record.dataset));
        }
    }
    Ok(names)
}

fn records(
    view: &dyn View,
    names: Vec<(String, DatasetKey)>,
    at: LogIndex,
) -> Result<Vec<DatasetRecord>, ViewError> {
    let mut datasets = Vec::new();
    for (_, key) in names {
        match named(view, key, at)? {
            Named::Kept(record) => datasets.push(record),
            Named::Pruned { .. } => {}
        }
    }
    Ok(datasets)
}

/// The record that a name refers to.
enum Named {
    Kept(DatasetRecord),
    /// Expire took it: the dataset cannot be read below its floor.
    Pruned {
        floor: LogIndex,
    },
}

/// Finds the record of a name at an index. Names outlive the records of their datasets, so that
/// only the latest record can tell what was pruned from damage.
fn named(view: &dyn View, key: DatasetKey, at: LogIndex) -> Result<Named, ViewError> {
    if let Some(record) = dataset(view, key, at)? {
        return Ok(Named::Kept(record));
    }
    match dataset(view, key, LogIndex::MAX)? {
        Some(latest) if at < latest.floor => Ok(Named::Pruned { floor: latest.floor }),
        Some(_) | None => Err(ViewError::Dangling { table: Table::Name }),
    }
}
