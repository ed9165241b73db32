//! Reads of indexes, their trials, and search profiles. None of them has a history.

use alluvium_types::{DatasetKey, IndexMethod, LogIndex, ProfileOptions, Schema, TEMPORARY_SCHEMA};

use super::maintenance::by_dataset;
use crate::record::{DatasetRecord, IndexRecord, ProfileRecord, TrialRecord, TuningRecord};
use crate::view::{View, ViewError, decode_record, record_at};
use crate::{Key, Table};

/// Returns the indexes of a dataset, oldest first.
///
/// # Errors
/// A local fault.
pub fn indexes(view: &dyn View, dataset: DatasetKey) -> Result<Vec<IndexRecord>, ViewError> {
    Ok(record_at(view, Table::Index, &Key::dataset(dataset), LogIndex::MAX)?.unwrap_or_default())
}

/// Returns the indexes that can serve queries under a schema: a table's own, and then those that it
/// has inherited as a clone, unless one of its own takes their place.
///
/// # Errors
/// A local fault.
pub fn usable_indexes(
    view: &dyn View,
    dataset: DatasetKey,
    schema: &Schema,
) -> Result<Vec<IndexRecord>, ViewError> {
    let mut all = indexes(view, dataset)?;
    all.retain(|it| !matches!(it.method(), IndexMethod::Unused { .. }));
    let mut inherited: Vec<IndexRecord> =
        record_at(view, Table::InheritedIndex, &Key::dataset(dataset), LogIndex::MAX)?
            .unwrap_or_default();
    let purpose = |it: &IndexRecord| {
        (it.columns.first().copied(), it.method().metric().is_none().then(|| it.method().name()))
    };
    inherited.retain(|it| all.iter().all(|own| purpose(own) != purpose(it)));
    all.append(&mut inherited);
    all.retain(|index| {
        index.column(schema).is_some_and(|it| index.options.check(&it.name, &it.data_type).is_ok())
    });
    Ok(all)
}

/// Returns the datasets that have indexes, with them.
///
/// # Errors
/// A local fault.
pub fn all_indexes(view: &dyn View) -> Result<Vec<(DatasetKey, Vec<IndexRecord>)>, ViewError> {
    by_dataset(view, Table::Index)
}

/// Returns the dataset that has an index of this name.
///
/// # Errors
/// A local fault.
pub fn index_named(view: &dyn View, name: &str) -> Result<Option<DatasetKey>, ViewError> {
    let mut all = all_indexes(view)?.into_iter();
    Ok(all.find(|(_, indexes)| indexes.iter().any(|it| it.name == name)).map(|(key, _)| key))
}

/// Returns the tables, of any schema and branch, that have an index of this name.
///
/// # Errors
/// A local fault.
pub fn tables_with_index(view: &dyn View, name: &str) -> Result<Vec<DatasetRecord>, ViewError> {
    let mut all = all_indexes(view)?;
    all.retain(|(_, indexes)| indexes.iter().any(|it| it.name == name));
    let records = all.into_iter().map(|(key, _)| super::dataset(view, key, LogIndex::MAX));
    records.filter_map(Result::transpose).collect()
}

/// Returns the schema of a table, and so of its indexes. `None` is `public`.
///
/// # Errors
/// A local fault.
pub fn index_schema<'a>(
    view: &dyn View,
    table: &'a DatasetRecord,
) -> Result<Option<&'a str>, ViewError> {
    let Some((schema, _)) = table.name.as_str().split_once('.') else { return Ok(None) };
    let branch = super::branch_of(view, table.dataset)?;
    let exists =
        schema == TEMPORARY_SCHEMA || super::namespace(view, branch.as_deref(), schema)?.is_some();
    Ok(exists.then_some(schema))
}

/// Returns the kept trials of an index, oldest first.
///
/// # Errors
/// A local fault.
pub fn trials(
    view: &dyn View,
    dataset: DatasetKey,
    name: &str,
) -> Result<Vec<TrialRecord>, ViewError> {
    Ok(record_at(view, Table::Trial, &Key::index(dataset, name), LogIndex::MAX)?
        .unwrap_or_default())
}

/// Returns the requested trials and the evaluation set of an index.
///
/// # Errors
/// A local fault.
pub fn tuning(view: &dyn View, dataset: DatasetKey, name: &str) -> Result<TuningRecord, ViewError> {
    Ok(record_at(view, Table::Tuning, &Key::index(dataset, name), LogIndex::MAX)?
        .unwrap_or_default())
}

/// Returns the profiles, by name.
///
/// # Errors
/// A local fault.
pub fn profiles(view: &dyn View) -> Result<Vec<ProfileRecord>, ViewError> {
    let all = view.scan_prefix(Table::Profile, &Key::empty(), LogIndex::MAX)?;
    all.iter().map(|(_, value)| decode_record(Table::Profile, value)).collect()
}

/// Returns the active profile.
///
/// # Errors
/// A local fault.
pub fn active_profile(view: &dyn View) -> Result<Option<ProfileRecord>, ViewError> {
    Ok(profiles(view)?.into_iter().find(|record| record.is_active))
}

/// Returns the options of a profile.
///
/// # Errors
/// A local fault.
pub fn profile_options(view: &dyn View, name: &str) -> Result<ProfileOptions, ViewError> {
    Ok(record_at(view, Table::ProfileOptions, &Key::profile(name), LogIndex::MAX)?
        .unwrap_or_default())
}
