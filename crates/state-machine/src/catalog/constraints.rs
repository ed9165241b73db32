//! Reads of constraints and sequences. They have no history.

use alluvium_types::{Constraint, DatasetKey, DatasetName, LogIndex, SequenceId};

use crate::record::{DatasetRecord, PropertiesRecord, SequenceRecord, StreamMode};
use crate::view::{View, ViewError, decode_record, record_at};
use crate::{Key, Table};

/// Returns the columns of a table that are computed from the others.
///
/// # Errors
/// A local fault.
pub fn generated_columns(view: &dyn View, table: DatasetKey) -> Result<Vec<String>, ViewError> {
    Ok(constraints(view, table)?.iter().filter_map(Constraint::generated_column).cloned().collect())
}

/// Returns the columns that get a value if a write lacks them: a default, a generated one, or
/// the version or the position of an event.
///
/// # Errors
/// A local fault.
pub fn optional_columns(view: &dyn View, table: DatasetKey) -> Result<Vec<String>, ViewError> {
    let mut all = Vec::from_iter(super::defaults(view, table)?.into_keys());
    all.extend(generated_columns(view, table)?);
    if super::stream_table(view, table)?.is_some()
        && let Some(record) = super::dataset(view, table, LogIndex::MAX)?.filter(|it| !it.dropped)
        && let schema = super::schema(view, table, record.schema_version, LogIndex::MAX)?
        && let Some((place, mode)) = super::position_column(view, table, &schema)?
    {
        let version = schema.key_columns.last().filter(|_| mode != StreamMode::Off);
        for column in version.into_iter().chain([&schema.fields[place].name]) {
            if !all.contains(column) {
                all.push(column.clone());
            }
        }
    }
    Ok(all)
}

/// Returns the constraints of a table, in the order of their names.
///
/// # Errors
/// A local fault.
pub fn constraints(view: &dyn View, table: DatasetKey) -> Result<Vec<Constraint>, ViewError> {
    let key = Key::object(&alluvium_types::Object::Dataset(table));
    Ok(record_at(view, Table::Constraints, &key, LogIndex::MAX)?.unwrap_or_default())
}

/// Returns the records of a table of [`Key::object`] keys that belong to datasets, dropped or not.
fn of_datasets<T: bincode::Decode<()>>(
    view: &dyn View,
    table: Table,
    is_wanted: impl Fn(&T) -> bool,
) -> Result<Vec<(DatasetRecord, T)>, ViewError> {
    let mut found = Vec::new();
    for (key, value) in view.scan_prefix(table, &Key::of_datasets(), LogIndex::MAX)? {
        let record = decode_record(table, &value)?;
        if is_wanted(&record) {
            let dataset = key.object_dataset().ok_or(ViewError::Dangling { table })?;
            found.extend(super::dataset(view, dataset, LogIndex::MAX)?.map(|it| (it, record)));
        }
    }
    Ok(found)
}

/// Returns the constraints that pass a test, of the live tables on the view's branch.
///
/// # Errors
/// A local fault.
pub fn find_constraints(
    view: &dyn View,
    is_wanted: impl Fn(&Constraint) -> bool,
) -> Result<Vec<(DatasetRecord, Constraint)>, ViewError> {
    let (has_one, mut found) = (|all: &Vec<Constraint>| all.iter().any(&is_wanted), Vec::new());
    for (table, all) in of_datasets(view, Table::Constraints, has_one)? {
        if !table.dropped && super::branch_of(view, table.dataset)?.as_deref() == view.branch() {
            found.extend(all.into_iter().filter(&is_wanted).map(|it| (table.clone(), it)));
        }
    }
    Ok(found)
}

/// Returns the foreign keys on the view's branch that refer to a table.
///
/// # Errors
/// A local fault.
pub fn references_to(
    view: &dyn View,
    table: &DatasetName,
) -> Result<Vec<(DatasetRecord, Constraint)>, ViewError> {
    find_constraints(view, |it| it.foreign_key().is_some_and(|key| key.table == *table))
}

/// Returns a sequence, also one that only dropped tables need.
///
/// # Errors
/// A local fault.
pub fn sequence(view: &dyn View, id: SequenceId) -> Result<Option<SequenceRecord>, ViewError> {
    record_at(view, Table::Sequence, &Key::sequence(id), LogIndex::MAX)
}

/// Returns whether a sequence was deleted, and would go on where it ended if it were restored.
///
/// # Errors
/// A local fault.
pub fn is_retired(view: &dyn View, id: SequenceId) -> Result<bool, ViewError> {
    Ok(view.get(Table::RetiredSequence, &Key::sequence(id))?.is_some())
}

/// Returns all sequences, also those that only dropped tables need.
///
/// # Errors
/// A local fault.
pub fn sequences(view: &dyn View) -> Result<Vec<(SequenceId, SequenceRecord)>, ViewError> {
    let table = Table::Sequence;
    let decode = |(key, value): (Key, Vec<u8>)| {
        let id = key.last_number().ok_or(ViewError::Dangling { table })?;
        Ok((SequenceId(id), decode_record(table, &value)?))
    };
    view.scan_prefix(table, &Key::empty(), LogIndex::MAX)?.into_iter().map(decode).collect()
}

/// Returns the sequence that has exactly this name.
///
/// # Errors
/// A local fault.
pub fn sequence_named(
    view: &dyn View,
    name: &str,
) -> Result<Option<(SequenceId, SequenceRecord)>, ViewError> {
    Ok(sequences(view)?.into_iter().find(|(_, it)| !it.is_dropped && it.name.as_str() == name))
}

/// Returns the columns whose defaults call a sequence, on all branches and in dropped tables.
///
/// # Errors
/// A local fault.
pub fn sequence_users(
    view: &dyn View,
    id: SequenceId,
) -> Result<Vec<(DatasetRecord, String)>, ViewError> {
    let calls = |default: &String| SequenceId::all_in(default).any(|called| called == id);
    let has_one = |record: &PropertiesRecord| record.2.values().any(calls);
    let mut found = Vec::new();
    for (table, (_, _, defaults, _)) in of_datasets(view, Table::Properties, has_one)? {
        let columns = defaults.into_iter().filter(|(_, default)| calls(default));
        found.extend(columns.map(|(column, _)| (table.clone(), column)));
    }
    Ok(found)
}
