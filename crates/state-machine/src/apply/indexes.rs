//! Indexes: their definitions, trials and promotions.
//!
//! Invariants: every column of an index is in its table's schema, and no promotion adopts a recall
//! below the floor.

use alluvium_types::codec::{DEPENDENCY_FORMAT, IDENTITY_FORMAT};
use alluvium_types::limits::{INDEXES_MAX, KEY_COLUMNS_MAX, QUEUED_TRIALS_MAX, TRIALS_MAX};
use alluvium_types::{
    DatasetKey, Field, IndexChange, IndexFault, IndexMethod, LogIndex, NewIndex, Outcome,
    Rejection, Schema, Trial, TuningChange,
};

use super::draft::{Draft, Stop};
use super::maintenance::set_lance;
use super::properties::put_unless_default;
use crate::record::{DatasetRecord, IndexRecord, TrialRecord, TuningRecord};
use crate::{Key, Table, catalog};

const NAME_BYTES_MAX: usize = 256;
/// Promotions that can be rolled back in a row.
const ROLLBACKS_MAX: usize = 16;

fn refused(name: &str, reason: IndexFault) -> Stop {
    Rejection::Index { name: name.chars().take(NAME_BYTES_MAX).collect(), reason }.into()
}

fn schema_of(draft: &Draft<'_>, table: &DatasetRecord) -> Result<Schema, Stop> {
    Ok(catalog::schema(draft.view(), table.dataset, table.schema_version, LogIndex::MAX)?)
}

pub(super) fn create(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    new: &NewIndex,
) -> Result<Outcome, Stop> {
    let table = draft.live_dataset(dataset)?;
    let name = new.name.clone().map_or_else(|| free_name(draft, &table, new), Ok)?;
    if !(1..=NAME_BYTES_MAX).contains(&name.len()) || name.contains(char::is_control) {
        return Err(refused(&name, IndexFault::Name));
    }
    if holders(draft, &table, &name)? != 0 {
        return new
            .if_absent
            .then_some(Outcome::Maintained)
            .ok_or_else(|| refused(&name, IndexFault::Exists));
    }
    let (schema, method) = (schema_of(draft, &table)?, &new.options.params.method);
    let has_several = matches!(method, IndexMethod::BTree | IndexMethod::Unused { .. });
    if !(1..=if has_several { KEY_COLUMNS_MAX } else { 1 }).contains(&new.columns.len()) {
        return Err(refused(&name, IndexFault::Columns));
    }
    let mut columns = Vec::new();
    for column in &new.columns {
        let missing = || Rejection::ColumnNotFound { column: column.clone() };
        let field = schema.field(column).ok_or_else(missing)?;
        new.options.check(column, &field.data_type).map_err(|fault| refused(&name, fault))?;
        columns.push(field.id);
    }
    let mut indexes = catalog::indexes(draft.view(), dataset)?;
    if INDEXES_MAX as usize <= indexes.len() {
        return Err(refused(&name, IndexFault::TooMany { limit: INDEXES_MAX }));
    }
    let (created_at, options) = (draft.index, new.options.clone());
    let index = IndexRecord {
        name,
        created_at,
        columns,
        options,
        previous: Vec::new(),
        trials: 0,
        measured: None,
    };
    if index.stored_column(&schema).is_some()
        && (!method.is_transparent() || schema.check_lance().is_ok())
    {
        set_lance(draft, &table, true)?;
    }
    indexes.push(index);
    store(draft, dataset, &indexes)
}

/// Returns how many tables have an index of this name where an index of `table` would conflict with
/// it: in the same schema, and before format 15 in any.
fn holders(draft: &Draft<'_>, table: &DatasetRecord, name: &str) -> Result<usize, Stop> {
    let view = draft.view();
    if catalog::format(view)? < DEPENDENCY_FORMAT {
        return Ok(usize::from(catalog::index_named(view, name)?.is_some()));
    }
    let (schema, mut count) = (catalog::index_schema(view, table)?, 0);
    for other in catalog::tables_with_index(view, name)? {
        count += usize::from(catalog::index_schema(view, &other)? == schema);
    }
    Ok(count)
}

/// Refuses a rename that has moved a table into a schema with an index of the same name.
pub(super) fn check_moved(draft: &Draft<'_>, dataset: DatasetKey) -> Result<(), Stop> {
    if catalog::format(draft.view())? < DEPENDENCY_FORMAT {
        return Ok(());
    }
    let table = draft.live_dataset(dataset)?;
    for index in catalog::indexes(draft.view(), dataset)? {
        if 1 < holders(draft, &table, &index.name)? {
            return Err(refused(&index.name, IndexFault::Exists));
        }
    }
    Ok(())
}

/// Returns `table_column_idx`, with a number if that is taken.
fn free_name(draft: &Draft<'_>, table: &DatasetRecord, new: &NewIndex) -> Result<String, Stop> {
    let mut own = table.name.as_str();
    if DEPENDENCY_FORMAT <= catalog::format(draft.view())?
        && let Some(schema) = catalog::index_schema(draft.view(), table)?
    {
        own = &own[schema.len() + 1..];
    }
    let mut stem = format!("{own}_{}", new.columns.join("_"));
    stem.truncate(stem.floor_char_boundary(NAME_BYTES_MAX - 16));
    let (mut name, mut number) = (format!("{stem}_idx"), 0_u32);
    while holders(draft, table, &name)? != 0 {
        number += 1;
        name = format!("{stem}_idx{number}");
    }
    Ok(name)
}

fn store(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    indexes: &[IndexRecord],
) -> Result<Outcome, Stop> {
    match indexes.is_empty() {
        true => draft.delete(Table::Index, Key::dataset(dataset)),
        false => draft.put(Table::Index, Key::dataset(dataset), &indexes)?,
    }
    Ok(Outcome::Maintained)
}

pub(super) fn alter(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    name: &str,
    change: &IndexChange,
) -> Result<Outcome, Stop> {
    let schema = schema_of(draft, &draft.live_dataset(dataset)?)?;
    let mut indexes = catalog::indexes(draft.view(), dataset)?;
    let fault = |fault| refused(name, fault);
    let index =
        indexes.iter_mut().find(|it| it.name == name).ok_or_else(|| fault(IndexFault::NotFound))?;
    match change {
        IndexChange::Drop => {
            retain(draft, dataset, |index| index.name != name)?;
            return Ok(Outcome::Maintained);
        }
        IndexChange::Set(settings) => {
            settings.iter().try_for_each(|setting| index.options.set(*setting)).map_err(fault)?;
        }
        IndexChange::Measured(measured) if measured.params == index.options.params => {
            index.measured = Some(measured.clone());
        }
        IndexChange::Measured(_) => return Err(fault(IndexFault::Changed)),
        IndexChange::Trial(trial) => record_trial(draft, dataset, index, trial)?,
        IndexChange::Promote { trial, if_unchanged } => {
            promote(draft, dataset, index, *trial, *if_unchanged)?;
        }
        IndexChange::Tuning(change) => tune(draft, dataset, &schema, index, change)?,
        IndexChange::Rollback => {
            index.options.params =
                index.previous.pop().ok_or_else(|| fault(IndexFault::NoPromotion))?;
        }
    }
    if let Some(column) = index.column(&schema) {
        index.options.check(&column.name, &column.data_type).map_err(fault)?;
    }
    index.measured.take_if(|measured| measured.params != index.options.params);
    store(draft, dataset, &indexes)
}

fn tune(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    schema: &Schema,
    index: &mut IndexRecord,
    change: &TuningChange,
) -> Result<(), Stop> {
    let Some(column) = index.column(schema).filter(|_| index.method().metric().is_some()) else {
        return Err(draft.illegal("only a vector index can be tuned"));
    };
    let mut record = catalog::tuning(draft.view(), dataset, &index.name)?;
    match change {
        TuningChange::Enqueue(requests) => {
            if QUEUED_TRIALS_MAX < record.queue.len() + requests.len() {
                return Err(draft.illegal(&format!(
                    "at most {QUEUED_TRIALS_MAX} trials can wait for an index"
                )));
            }
            let parameters = index.options.params.settings();
            for request in requests {
                index.options.with(request, column).map_err(|fault| refused(&index.name, fault))?;
                if !request.iter().all(|it| parameters.iter().any(|own| own.name() == it.name())) {
                    return Err(
                        draft.illegal("a trial can vary only how an index is built and searched")
                    );
                }
            }
            record.queue.extend_from_slice(requests);
        }
        TuningChange::Dequeue(done) => {
            record.queue.drain(..usize::from(record.queue.first() == Some(done)));
        }
        TuningChange::Cancel => record.queue.clear(),
        TuningChange::Evaluation(table) => {
            table.map(|it| draft.live_dataset(it)).transpose()?;
            (record.evaluation, index.measured) = (*table, None);
        }
    }
    put_unless_default(draft, Table::Tuning, Key::index(dataset, &index.name), &record)
}

fn record_trial(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    index: &mut IndexRecord,
    trial: &Trial,
) -> Result<(), Stop> {
    let (own, other) = (index.method(), &trial.challenger.params.method);
    let is_comparable = trial.champion.params == index.options.params
        && (own.name(), own.metric()) == (other.name(), other.metric());
    if !is_comparable || index.trials.checked_add(1) != Some(trial.number) {
        return Err(refused(&index.name, IndexFault::Changed));
    }
    (index.trials, index.measured) = (trial.number, Some(trial.champion.clone()));
    let mut trials = catalog::trials(draft.view(), dataset, &index.name)?;
    trials.push(TrialRecord {
        trial: trial.clone(),
        index: draft.index,
        at_ms: draft.now_ms,
        promoted_at: None,
    });
    trials.drain(..trials.len().saturating_sub(TRIALS_MAX));
    draft.put(Table::Trial, Key::index(dataset, &index.name), &trials)
}

fn promote(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    index: &mut IndexRecord,
    trial: u32,
    if_unchanged: bool,
) -> Result<(), Stop> {
    let mut trials = catalog::trials(draft.view(), dataset, &index.name)?;
    let found = trials.iter_mut().find(|record| record.trial.number == trial);
    let record = found.ok_or_else(|| refused(&index.name, IndexFault::TrialNotFound { trial }))?;
    let Trial { challenger, champion, .. } = record.trial.clone();
    let (recall, floor) = (challenger.recall, index.options.autotune.recall_floor);
    if recall < floor {
        return Err(refused(&index.name, IndexFault::BelowFloor { trial, recall, floor }));
    }
    if if_unchanged && champion.params != index.options.params {
        return Err(refused(&index.name, IndexFault::Changed));
    }
    if challenger.params != index.options.params {
        index
            .previous
            .push(std::mem::replace(&mut index.options.params, challenger.params.clone()));
        index.previous.drain(..index.previous.len().saturating_sub(ROLLBACKS_MAX));
    }
    (index.measured, record.promoted_at) = (Some(challenger), Some(draft.index));
    draft.put(Table::Trial, Key::index(dataset, &index.name), &trials)
}

/// Drops the other indexes of a dataset, with their trials.
pub(super) fn retain(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    is_kept: impl Fn(&IndexRecord) -> bool,
) -> Result<(), Stop> {
    let (kept, dropped): (Vec<_>, Vec<_>) =
        catalog::indexes(draft.view(), dataset)?.into_iter().partition(is_kept);
    for index in dropped.iter().filter(|index| 0 < index.trials) {
        draft.delete(Table::Trial, Key::index(dataset, &index.name));
    }
    for index in &dropped {
        put_unless_default(
            draft,
            Table::Tuning,
            Key::index(dataset, &index.name),
            &TuningRecord::default(),
        )?;
    }
    if !dropped.is_empty() {
        store(draft, dataset, &kept)?;
    }
    Ok(())
}

/// Refuses a new type of a column that one of its indexes cannot have.
pub(super) fn check_column(
    draft: &Draft<'_>,
    dataset: DatasetKey,
    field: &Field,
) -> Result<(), Stop> {
    let mut all = catalog::indexes(draft.view(), dataset)?;
    all.retain(|index| index.columns.contains(&field.id));
    all.iter().try_for_each(|index| {
        index
            .options
            .check(&field.name, &field.data_type)
            .map_err(|fault| refused(&index.name, fault))
    })
}

/// Gives an undropped table its indexes back, without their trials. A name that has been taken
/// since gets this entry's index as a suffix.
pub(super) fn restore(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    mut indexes: Vec<IndexRecord>,
) -> Result<(), Stop> {
    for index in &mut indexes {
        if holders(draft, &draft.live_dataset(dataset)?, &index.name)? != 0 {
            index.name = format!("{}_{}", index.name, draft.index);
        }
        (index.created_at, index.trials) = (draft.index, 0);
    }
    if indexes.is_empty() { Ok(()) } else { store(draft, dataset, &indexes).map(drop) }
}

/// Records the indexes that the queries of a new clone use. They have no files of their own.
pub(super) fn inherit(
    draft: &mut Draft<'_>,
    source: DatasetKey,
    clone: DatasetKey,
    schema: &Schema,
) -> Result<(), Stop> {
    if catalog::format(draft.view())? < IDENTITY_FORMAT {
        return Ok(());
    }
    let mut all = catalog::usable_indexes(draft.view(), source, schema)?;
    all.truncate(INDEXES_MAX as usize);
    put_unless_default(draft, Table::InheritedIndex, Key::dataset(clone), &all)
}

/// Refuses to turn Lance off while it stores an index.
pub(super) fn check_none_stored(draft: &Draft<'_>, table: &DatasetRecord) -> Result<(), Stop> {
    let (indexes, schema) =
        (catalog::indexes(draft.view(), table.dataset)?, schema_of(draft, table)?);
    let stored = indexes.iter().find(|index| index.stored_column(&schema).is_some());
    stored.map_or(Ok(()), |index| Err(refused(&index.name, IndexFault::NeedsLance)))
}
