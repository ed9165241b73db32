//! Sequences: their definitions, the allocation of blocks, and how long an owned one lives.
//!
//! Invariant: an owned sequence exists while a default calls it, on any branch or in a dropped
//! table. So a clone, a branch and an undropped table go on counting with the same one.

use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::limits::VIEWS_MAX;
use alluvium_types::{
    Allocation, DataType, DatasetKey, DatasetName, DefinitionFault, Field, FieldId, LogIndex,
    Outcome, Rejection, SequenceChange, SequenceDefault, SequenceId, SequenceOptions,
    SequencePosition,
};

use super::draft::{Draft, Stop};
use crate::record::{DatasetRecord, SequenceRecord};
use crate::{Key, Table, catalog};

fn refused(fault: DefinitionFault) -> Stop {
    Rejection::Definition(fault).into()
}

fn existing(draft: &Draft<'_>, id: SequenceId) -> Result<SequenceRecord, Stop> {
    let found = catalog::sequence(draft.view(), id)?;
    found.ok_or_else(|| refused(DefinitionFault::SequenceNotFound(id.to_string())))
}

pub(super) fn apply(
    draft: &mut Draft<'_>,
    id: SequenceId,
    change: &SequenceChange,
) -> Result<(), Stop> {
    let mut record = match change {
        SequenceChange::Create(name, options) => create(draft, id, name, *options)?,
        SequenceChange::Drop => return remove(draft, id),
        SequenceChange::Alter(options, position) => {
            let old = existing(draft, id)?;
            SequenceRecord { options: *options, position: position.unwrap_or(old.position), ..old }
        }
        SequenceChange::Set(position) => {
            SequenceRecord { position: *position, ..existing(draft, id)? }
        }
        SequenceChange::Advance(to) => {
            let old = existing(draft, id)?;
            let position = if old.options.is_past(old.position, *to) { old.position } else { *to };
            SequenceRecord { position, ..old }
        }
        SequenceChange::ExpectNotPast(limit) => {
            let old = existing(draft, id)?;
            let moved = Rejection::ExpectedIndex { expected: old.changed_at, actual: draft.index };
            let is_past = old.options.is_past(old.position, *limit);
            return if is_past { Err(moved.into()) } else { Ok(()) };
        }
        SequenceChange::Rename(name) => {
            check_name(draft, name)?;
            SequenceRecord { name: name.clone(), ..existing(draft, id)? }
        }
        SequenceChange::Own(None) => SequenceRecord { owner: None, ..existing(draft, id)? },
        SequenceChange::Own(Some((dataset, column))) => {
            let table = draft.live_dataset(draft.resolved(*dataset))?;
            SequenceRecord {
                owner: Some(column_of(draft, &table, column)?),
                is_dropped: false,
                ..existing(draft, id)?
            }
        }
    };
    if let Some(fault) = record.options.fault(record.position) {
        return Err(refused(DefinitionFault::SequenceRange(record.name.to_string(), fault)));
    }
    if !matches!(change, SequenceChange::Rename(_) | SequenceChange::Own(_)) {
        record.changed_at = draft.index;
    }
    draft.put(Table::Sequence, Key::sequence(id), &record)
}

fn create(
    draft: &Draft<'_>,
    id: SequenceId,
    name: &DatasetName,
    options: SequenceOptions,
) -> Result<SequenceRecord, Stop> {
    check_name(draft, name)?;
    let all = catalog::sequences(draft.view())?;
    if VIEWS_MAX <= all.iter().filter(|(_, it)| !it.is_dropped).count()
        || all.iter().any(|(other, _)| *other == id)
    {
        return Err(
            draft.illegal("a cluster can have at most 4,096 sequences, each with its own id")
        );
    }
    // The restore of a table brings back its sequence, which goes on where it ended.
    let last: Option<SequenceRecord> = draft.record(Table::RetiredSequence, &Key::sequence(id))?;
    let start = SequencePosition { value: options.start, is_called: false };
    let (options, position) = last.map_or((options, start), |it| (it.options, it.position));
    Ok(SequenceRecord {
        name: name.clone(),
        options,
        position,
        owner: None,
        is_dropped: false,
        changed_at: draft.index,
    })
}

fn remove(draft: &mut Draft<'_>, id: SequenceId) -> Result<(), Stop> {
    let record = existing(draft, id)?;
    let users = catalog::sequence_users(draft.view(), id)?;
    if let Some((table, column)) = users.iter().find(|(table, _)| !table.dropped) {
        let branch = catalog::branch_of(draft.view(), table.dataset)?;
        let place = branch.map(|it| format!(" on branch {it:?}")).unwrap_or_default();
        let user = format!("the default of column {column:?} of table \"{}\"{place}", table.name);
        return Err(refused(DefinitionFault::Depended(
            format!("sequence \"{}\"", record.name),
            user,
        )));
    }
    settle_one(draft, id, record)
}

fn is_taken(draft: &Draft<'_>, name: &DatasetName) -> Result<bool, Stop> {
    Ok(draft.find(None, name)?.is_some()
        || catalog::view_changed_at(draft.view(), name)?.is_some()
        || catalog::sequence_named(draft.view(), name.as_str())?.is_some())
}

fn check_name(draft: &Draft<'_>, name: &DatasetName) -> Result<(), Stop> {
    match is_taken(draft, name)? {
        true => Err(refused(DefinitionFault::RelationExists(name.to_string()))),
        false => Ok(()),
    }
}

/// Refuses the name of a sequence for a table or view.
pub(super) fn check_free(draft: &Draft<'_>, name: &DatasetName) -> Result<(), Stop> {
    match catalog::sequence_named(draft.view(), name.as_str())? {
        Some(_) => Err(refused(DefinitionFault::RelationExists(name.to_string()))),
        None => Ok(()),
    }
}

fn column_of(
    draft: &Draft<'_>,
    table: &DatasetRecord,
    column: &str,
) -> Result<(DatasetKey, FieldId), Stop> {
    let schema = catalog::schema(draft.view(), table.dataset, table.schema_version, LogIndex::MAX)?;
    let missing = || Rejection::ColumnNotFound { column: column.to_owned() };
    Ok((table.dataset, schema.field(column).ok_or_else(missing)?.id))
}

pub(super) fn allocate(draft: &mut Draft<'_>, asked: &Allocation) -> Result<Outcome, Stop> {
    let mut record = existing(draft, asked.sequence)?;
    let is_current = (record.changed_at, record.position) == (asked.changed_at, asked.after);
    let block = record.options.block_after(record.position, asked.count).filter(|_| is_current);
    let stale = Rejection::ExpectedIndex { expected: asked.changed_at, actual: draft.index };
    record.position = SequencePosition { value: block.ok_or(stale)?.1, is_called: true };
    draft.put(Table::Sequence, Key::sequence(asked.sequence), &record)?;
    Ok(Outcome::Maintained)
}

/// Restores the invariant after a table was dropped, undropped or purged, or has lost columns.
pub(super) fn settle(draft: &mut Draft<'_>, dataset: DatasetKey) -> Result<(), Stop> {
    let all = catalog::sequences(draft.view())?;
    if all.is_empty() {
        return Ok(());
    }
    let fields = match catalog::dataset(draft.view(), dataset, LogIndex::MAX)? {
        Some(table) if !table.dropped => {
            catalog::schema(draft.view(), dataset, table.schema_version, LogIndex::MAX)?.fields
        }
        Some(_) | None => Vec::new(),
    };
    let defaults =
        catalog::properties(draft.view(), &alluvium_types::Object::Dataset(dataset))?.defaults;
    let called = Vec::from_iter(defaults.values().flat_map(|it| SequenceId::all_in(it)));
    if DEPENDENCY_FORMAT <= catalog::format(draft.view())? {
        for field in &fields {
            defaults.get(&field.name).map_or(Ok(()), |default| widen(draft, field, default))?;
        }
    }
    for (id, _) in all {
        let record = existing(draft, id)?;
        let own = record.owner.filter(|(table, _)| *table == dataset);
        let is_orphan = own.is_some_and(|(_, column)| fields.iter().all(|it| it.id != column));
        if is_orphan || (record.is_dropped && called.contains(&id)) {
            settle_one(draft, id, record)?;
        }
    }
    Ok(())
}

/// Gives the sequence of an identity column the range of the column's type. It is never narrowed,
/// because clones share it.
fn widen(draft: &mut Draft<'_>, field: &Field, default: &str) -> Result<(), Stop> {
    let bits = [(DataType::Int32, 32), (DataType::Int64, 64)];
    let bits = bits.into_iter().find(|it| it.0 == field.data_type).map_or(0, |it| it.1);
    let identity = SequenceDefault::of_stored(default).filter(|it| it.identity.is_some());
    if let Some(SequenceDefault { sequence, .. }) = identity
        && let Some(old) = catalog::sequence(draft.view(), sequence)?
        && old.options.bits < bits
    {
        let record = SequenceRecord { options: old.options.with_bits(bits), ..old };
        draft.put(Table::Sequence, Key::sequence(sequence), &record)?;
    }
    Ok(())
}

/// Gives a sequence to a column that calls it, a live one if there is any, or else deletes it.
fn settle_one(
    draft: &mut Draft<'_>,
    id: SequenceId,
    mut record: SequenceRecord,
) -> Result<(), Stop> {
    let mut users = Vec::new();
    for (table, column) in catalog::sequence_users(draft.view(), id)? {
        let is_on_branch = catalog::branch_of(draft.view(), table.dataset)?.is_some();
        users.push(((table.dropped, is_on_branch), table, column));
    }
    let Some((_, table, column)) = users.into_iter().min_by_key(|user| user.0) else {
        draft.delete(Table::Sequence, Key::sequence(id));
        if record.position.is_called && DEPENDENCY_FORMAT <= catalog::format(draft.view())? {
            draft.put(Table::RetiredSequence, Key::sequence(id), &record)?;
        }
        return Ok(());
    };
    if record.is_dropped && !table.dropped && is_taken(draft, &record.name)? {
        let stem = String::from_iter(record.name.as_str().chars().take(100));
        let name = format!("{stem}_{}", draft.index).parse();
        record.name = name.map_err(|error| draft.illegal_value(&error))?;
    }
    (record.owner, record.is_dropped) = (Some(column_of(draft, &table, &column)?), table.dropped);
    draft.put(Table::Sequence, Key::sequence(id), &record)
}
