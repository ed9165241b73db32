//! Reads of clones, branches and dropped tables, and of which tables use a data file.

use alluvium_types::{DatasetKey, FileId, LogIndex};

use super::maintenance::by_dataset;
use super::{by_name, current_files, file, files};
use crate::record::{BranchRecord, CloneRecord, DatasetRecord, FileRecord, TrashRecord};
use crate::view::{View, ViewError, record_at};
use crate::{Key, Table};

/// Returns where a table comes from, if it is a clone.
///
/// # Errors
/// A local fault.
pub fn clone_of(view: &dyn View, dataset: DatasetKey) -> Result<Option<CloneRecord>, ViewError> {
    record_at(view, Table::Clone, &Key::dataset(dataset), LogIndex::MAX)
}

/// Returns whether a table is a clone that still reads files of its source.
///
/// # Errors
/// A local fault.
pub fn has_shared_files(view: &dyn View, dataset: DatasetKey) -> Result<bool, ViewError> {
    Ok(clone_of(view, dataset)?.is_some()
        && current_files(view, dataset, LogIndex::MAX)?.iter().any(FileRecord::is_shared))
}

/// Returns whether a table uses an object of another one, or another one uses an object of its
/// own. History counts.
///
/// # Errors
/// A local fault.
pub fn shares_files(view: &dyn View, dataset: DatasetKey) -> Result<bool, ViewError> {
    for other in relatives(view, dataset)? {
        if files(view, other, LogIndex::MAX)?.iter().any(|file| file.owner(other) == dataset) {
            return Ok(true);
        }
    }
    Ok(clone_of(view, dataset)?.is_some()
        && files(view, dataset, LogIndex::MAX)?.iter().any(FileRecord::is_shared))
}

/// Returns the other tables that may share files with a table.
pub(crate) fn relatives(
    view: &dyn View,
    dataset: DatasetKey,
) -> Result<Vec<DatasetKey>, ViewError> {
    let table = Table::Family;
    let root = super::root_of(view, dataset)?;
    let mut all = vec![root];
    for (key, _) in view.scan_prefix(table, &Key::dataset(root), LogIndex::MAX)? {
        all.push(key.after_dataset().dataset_of().ok_or(ViewError::Dangling { table })?);
    }
    all.retain(|other| *other != dataset);
    Ok(all)
}

/// Returns whether a table has a record of the object that `owner` wrote as `id`.
pub(crate) fn uses_object(
    view: &dyn View,
    dataset: DatasetKey,
    owner: DatasetKey,
    id: FileId,
) -> Result<bool, ViewError> {
    Ok(file(view, dataset, id, LogIndex::MAX)?.is_some_and(|it| it.owner(dataset) == owner))
}

/// Returns a branch.
///
/// # Errors
/// A local fault.
pub fn branch(view: &dyn View, name: &str) -> Result<Option<BranchRecord>, ViewError> {
    record_at(view, Table::Branch, &Key::branch(name), LogIndex::MAX)
}

/// Returns all branches but the main one, by name.
///
/// # Errors
/// A local fault.
pub fn branches(view: &dyn View) -> Result<Vec<(String, BranchRecord)>, ViewError> {
    by_name(view, Table::Branch)
}

/// Returns the branch of a table; `None` for the main one.
///
/// # Errors
/// A local fault.
pub fn branch_of(view: &dyn View, dataset: DatasetKey) -> Result<Option<String>, ViewError> {
    record_at(view, Table::BranchOf, &Key::dataset(dataset), LogIndex::MAX)
}

/// Returns the dropped tables that have not been purged.
///
/// # Errors
/// A local fault.
pub fn trash(view: &dyn View) -> Result<Vec<(DatasetKey, TrashRecord)>, ViewError> {
    by_dataset(view, Table::Trash)
}

/// Returns one table of [`trash`].
///
/// # Errors
/// A local fault.
pub fn trashed(view: &dyn View, dataset: DatasetKey) -> Result<Option<TrashRecord>, ViewError> {
    record_at(view, Table::Trash, &Key::dataset(dataset), LogIndex::MAX)
}

/// Returns whether a table is dropped for good.
///
/// # Errors
/// A local fault.
pub fn is_purged(view: &dyn View, table: &DatasetRecord) -> Result<bool, ViewError> {
    Ok(table.dropped && trashed(view, table.dataset)?.is_none())
}
