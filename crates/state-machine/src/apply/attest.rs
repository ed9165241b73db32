//! Attest: a planned file becomes what readers use, or goes away.
//!
//! Invariant: rows are conserved. A file that does not account for every row it was planned from is
//! refused.

use alluvium_stdx::plant::is_awake;
use alluvium_types::{
    Attest, AttestOutcome, Attested, DatasetKey, FileFault, FileId, LogIndex, Outcome, Rejection,
};

use crate::record::{DatasetRecord, FileContent, FileRecord, FileState, Slice, SweepRecord};
use crate::view::{Effect, ViewError};
use crate::{Key, Table, catalog};

use super::draft::{Draft, Stop};

/// Takes the outcome of a planned file. `bucket` is where it was written, where that is said.
pub(super) fn apply(
    draft: &mut Draft<'_>,
    command: &Attest,
    bucket: Option<&str>,
) -> Result<Outcome, Stop> {
    let record = draft.stored_dataset(command.dataset)?;
    let (dataset, file) = (command.dataset, command.file);
    let found = catalog::file(draft.view(), dataset, file, LogIndex::MAX)?;
    let planned = found.ok_or(Rejection::File { file, reason: FileFault::NotFound })?;
    if planned.attested().is_some() {
        return repeated(&planned, &command.outcome);
    }
    if planned.is_by_reference() {
        return Err(Rejection::File { file, reason: FileFault::NotPlanned }.into());
    }
    let was_moved = catalog::kept(draft.view(), dataset)?.bucket.is_some();
    if (was_moved || bucket.is_some()) && bucket != Some(record.bucket.as_str()) {
        return Err(Rejection::File { file, reason: FileFault::Elsewhere }.into());
    }
    match (&planned.content, &command.outcome) {
        (FileContent::Seal { first, last }, AttestOutcome::Written(attested)) => {
            sealed(draft, &record, &planned, attested, *first, *last)?;
        }
        (
            FileContent::Seal { .. } | FileContent::Load { .. },
            AttestOutcome::Empty { rows_hidden },
        ) => {
            return Err(conservation(planned.rows_planned, *rows_hidden, 0));
        }
        (FileContent::Load { .. }, AttestOutcome::Written(attested)) => {
            super::load::attested(draft, dataset, &planned, attested)?;
        }
        (FileContent::Seal { .. } | FileContent::Load { .. }, AttestOutcome::Abandoned { .. }) => {
            return Err(Rejection::File { file, reason: FileFault::SealAbandoned }.into());
        }
        (
            FileContent::Compaction { .. } | FileContent::Slice(_),
            AttestOutcome::Written(attested),
        ) => {
            compacted(draft, &record, &planned, attested)?;
        }
        (
            FileContent::Compaction { .. } | FileContent::Slice(_),
            AttestOutcome::Empty { rows_hidden },
        ) => {
            if *rows_hidden != planned.rows_planned || planned.first_output() != file {
                return Err(conservation(planned.rows_planned, *rows_hidden, 0));
            }
            replace(draft, dataset, &planned)?;
            draft.delete(Table::File, Key::file(dataset, file));
            remove_tombstones(draft, dataset)?;
        }
        (
            FileContent::Compaction { .. } | FileContent::Slice(_),
            AttestOutcome::Abandoned { .. },
        ) => {
            abandon(draft, &record, &planned)?;
        }
        (FileContent::Erasure { .. }, outcome) => {
            super::erasure::rewrite::attested(draft, &record, &planned, outcome)?;
        }
        (FileContent::Shared { .. }, _) => unreachable!("a shared file is attested"),
    }
    draft.delete(Table::Planned, Key::file(dataset, file));
    Ok(Outcome::Attested { file })
}

/// Accepts an attestation that is there already, if it names the same bytes.
pub(super) fn repeated(record: &FileRecord, outcome: &AttestOutcome) -> Result<Outcome, Stop> {
    let file = record.file;
    let refuse = |reason| Err(Rejection::File { file, reason }.into());
    match outcome {
        AttestOutcome::Written(again) => {
            let same = record.attested().is_some_and(|first| first.digest == again.digest);
            if same { Ok(Outcome::Attested { file }) } else { refuse(FileFault::Differs) }
        }
        AttestOutcome::Empty { .. } | AttestOutcome::Abandoned { .. } => {
            refuse(FileFault::NotPlanned)
        }
    }
}

fn sealed(
    draft: &mut Draft<'_>,
    record: &DatasetRecord,
    planned: &FileRecord,
    attested: &Attested,
    first: LogIndex,
    last: LogIndex,
) -> Result<(), Stop> {
    if attested.rows != planned.rows_planned || attested.rows_hidden != 0 {
        return Err(conservation(planned.rows_planned, attested.rows_hidden, attested.rows));
    }
    check_indexes(attested, first, last)?;
    let deltas = catalog::deltas_in(draft.view(), record.dataset, first, last, LogIndex::MAX)?;
    let rows = deltas.iter().map(|(_, delta)| delta.rows).sum::<u64>();
    assert!(rows == planned.rows_planned, "deltas {first} to {last} have {rows} rows");
    let has_positions = catalog::stream_table(draft.view(), record.dataset)?.is_some();
    for (index, _) in deltas {
        let key = Key::delta(record.dataset, index);
        if has_positions && draft.view().get(Table::FirstPosition, &key)?.is_some() {
            draft.delete(Table::FirstPosition, key.clone());
        }
        draft.delete(Table::Delta, key);
    }
    make_live(draft, record.dataset, planned, attested)
}

/// The files of a compaction become live together, with the last one.
fn compacted(
    draft: &mut Draft<'_>,
    record: &DatasetRecord,
    planned: &FileRecord,
    attested: &Attested,
) -> Result<(), Stop> {
    if attested.rows == 0 {
        return Err(Rejection::NoRows.into());
    }
    let (dataset, left) =
        (record.dataset, planned.rows_planned.saturating_sub(attested.rows_hidden));
    let slice = if let FileContent::Slice(slice) = &planned.content { Some(slice) } else { None };
    let hides_late = 0 < attested.rows_hidden && planned.first_output() != planned.file;
    if attested.rows != slice.map_or(left, |it| it.rows_of(left)) || hides_late {
        return Err(conservation(planned.rows_planned, attested.rows_hidden, attested.rows));
    }
    let (mut first, mut last) = (LogIndex::MAX, LogIndex(0));
    for input in reserved(draft, dataset, planned)?.iter().filter_map(FileRecord::attested) {
        (first, last) = (first.min(input.first_index), last.max(input.last_index));
    }
    check_indexes(attested, first, last)?;
    if let Some(slice) = slice.filter(|_| attested.rows < left) {
        let staged =
            FileRecord { state: FileState::Staged(Box::new(attested.clone())), ..planned.clone() };
        draft.put(Table::File, Key::file(dataset, planned.file), &staged)?;
        let earlier = [&slice.earlier[..], &[planned.file]].concat();
        let next = FileRecord {
            file: FileId(draft.index.0),
            content: FileContent::Slice(Slice { earlier, ..slice.clone() }),
            rows_planned: left - attested.rows,
            ..planned.clone()
        };
        return super::seal::plan_file(draft, record, &next);
    }
    replace(draft, dataset, planned)?;
    for staged in records(draft, dataset, planned.earlier_slices())? {
        let attested = staged.attested().ok_or(ViewError::Dangling { table: Table::File })?;
        make_live(draft, dataset, &staged, attested)?;
    }
    make_live(draft, dataset, planned, attested)?;
    remove_tombstones(draft, dataset)
}

fn make_live(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    planned: &FileRecord,
    attested: &Attested,
) -> Result<(), Stop> {
    let attested = Box::new(attested.clone());
    let state = match planned.is_truncated_plan() {
        true => FileState::Replaced { attested, since: draft.index },
        false => FileState::Live(attested),
    };
    let key = Key::file(dataset, planned.file);
    draft.put(Table::File, key, &FileRecord { state, ..planned.clone() })
}

/// Makes the inputs of a compaction replaced. They then name its last file, which names the others.
fn replace(draft: &mut Draft<'_>, dataset: DatasetKey, last: &FileRecord) -> Result<(), Stop> {
    for record in reserved(draft, dataset, last)? {
        let FileState::Live(attested) = record.state else {
            return Err(ViewError::Dangling { table: Table::File }.into());
        };
        let state = FileState::Replaced { attested, since: draft.index };
        let replaced = FileRecord { state, reserved_by: Some(last.file), ..record };
        draft.put(Table::File, Key::file(dataset, replaced.file), &replaced)?;
    }
    Ok(())
}

/// Abandons every planned compaction of a dataset.
pub(super) fn abandon_compactions(
    draft: &mut Draft<'_>,
    record: &DatasetRecord,
) -> Result<(), Stop> {
    for file in &catalog::file_list(draft.view(), record.dataset, LogIndex::MAX)?.pending {
        if file.state == FileState::Planned && file.is_compacted() {
            abandon(draft, record, file)?;
            draft.delete(Table::Planned, Key::file(record.dataset, file.file));
        }
    }
    Ok(())
}

fn abandon(
    draft: &mut Draft<'_>,
    record: &DatasetRecord,
    planned: &FileRecord,
) -> Result<(), Stop> {
    let dataset = record.dataset;
    for input in reserved(draft, dataset, planned)? {
        let released = FileRecord { reserved_by: None, ..input };
        draft.put(Table::File, Key::file(dataset, released.file), &released)?;
    }
    for output in records(draft, dataset, planned.earlier_slices())?.iter().chain([planned]) {
        draft.delete(Table::File, Key::file(dataset, output.file));
        schedule_sweep(draft, record, output)?;
    }
    draft.effect(Effect::Sweep { dataset });
    Ok(())
}

/// Deletes the records of files, and has those objects deleted that no other table uses.
pub(super) fn release_files(
    draft: &mut Draft<'_>,
    record: &DatasetRecord,
    files: &[FileRecord],
) -> Result<(), Stop> {
    if files.is_empty() {
        return Ok(());
    }
    let (dataset, relatives) = (record.dataset, catalog::relatives(draft.view(), record.dataset)?);
    'files: for file in files {
        draft.delete(Table::File, Key::file(dataset, file.file));
        for other in &relatives {
            if catalog::uses_object(draft.view(), *other, file.owner(dataset), file.file)? {
                continue 'files;
            }
        }
        schedule_sweep(draft, record, file)?;
    }
    draft.effect(Effect::Sweep { dataset });
    Ok(())
}

/// Records that a file's object, if there is one, may be deleted. No other table may use it.
pub(super) fn schedule_sweep(
    draft: &mut Draft<'_>,
    record: &DatasetRecord,
    file: &FileRecord,
) -> Result<(), Stop> {
    let bucket = record.bucket.clone();
    let sweep = SweepRecord { generation: file.generation, bucket, since: draft.index };
    draft.put(Table::Sweep, Key::file(file.owner(record.dataset), file.file), &sweep)
}

fn records(
    draft: &Draft<'_>,
    dataset: DatasetKey,
    files: &[FileId],
) -> Result<Vec<FileRecord>, ViewError> {
    let record = |file: &FileId| {
        let found = catalog::file(draft.view(), dataset, *file, LogIndex::MAX)?;
        found.ok_or(ViewError::Dangling { table: Table::File })
    };
    files.iter().map(record).collect()
}

/// Returns the inputs of a planned compaction.
fn reserved(
    draft: &Draft<'_>,
    dataset: DatasetKey,
    planned: &FileRecord,
) -> Result<Vec<FileRecord>, ViewError> {
    let (inputs, output) = (
        records(draft, dataset, planned.compaction_inputs().unwrap_or_default())?,
        planned.first_output(),
    );
    for FileRecord { file, reserved_by, .. } in &inputs {
        assert!(*reserved_by == Some(output), "file {file} is not reserved by {output}");
    }
    Ok(inputs)
}

pub(super) fn check_indexes(
    attested: &Attested,
    low: LogIndex,
    high: LogIndex,
) -> Result<(), Stop> {
    let (first, last) = (attested.first_index, attested.last_index);
    if first < low || high < first {
        return Err(Rejection::IndexOutOfRange { index: first, low, high }.into());
    }
    if last < first || high < last {
        return Err(Rejection::IndexOutOfRange { index: last, low: first, high }.into());
    }
    Ok(())
}

fn conservation(rows_in: u64, rows_hidden: u64, rows_out: u64) -> Stop {
    Rejection::Conservation { rows_in, rows_hidden, rows_out }.into()
}

/// Deletes the tombstones that hide nothing any more: no live file has a row below them that they
/// were not folded into, and no delta is below them.
pub(super) fn remove_tombstones(draft: &mut Draft<'_>, dataset: DatasetKey) -> Result<(), Stop> {
    // A tombstone is needed while it is above this bound of some file or delta.
    let mut safe = LogIndex::MAX;
    for file in &catalog::file_list(draft.view(), dataset, LogIndex::MAX)?.live {
        if let FileState::Live(attested) = &file.state {
            safe = safe.min(file.folded_to.max(attested.first_index));
        }
    }
    for (index, _) in catalog::deltas(draft.view(), dataset, LogIndex::MAX)? {
        safe = safe.min(index);
    }
    for (key, index) in catalog::tombstone_keys(draft.view(), dataset)? {
        if index <= safe || is_awake("early-tombstone-removal") {
            draft.delete(Table::Tombstone, key);
        }
    }
    Ok(())
}
