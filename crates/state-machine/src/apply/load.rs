//! Loads: appends that are sealed into invisible files as they arrive, and commit all at once.
//!
//! Invariant: each part of an upload is either in the log or in a staged file, and its record says
//! which. A staged file becomes live only in the entry that commits its upload.

use alluvium_types::{
    Attested, DatasetKey, FileId, LogIndex, Outcome, Rejection, StageContent, UploadFault, UploadId,
};

use crate::record::{
    DatasetRecord, DeltaEntry, FileContent, FileRecord, FileState, LoadRecord, UploadPartRecord,
    UploadRecord,
};
use crate::view::{Effect, ScanRange, ViewError, decode_record};
use crate::{Key, Table, catalog};

use super::draft::{Draft, Stop};
use super::{attest, seal, upload};

/// Plans the file of the parts that no file covers, if there are any.
pub(super) fn seal(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    id: UploadId,
) -> Result<Outcome, Stop> {
    let record = super::reservation::target(draft, dataset, id)?;
    let open = upload::open(draft, id)?.ok_or_else(|| upload::fault(id, UploadFault::NotFound))?;
    let (StageContent::Rows { schema_version, .. }, true) = (open.content, open.dataset == dataset)
    else {
        return Err(upload::fault(id, UploadFault::Mixed));
    };
    // A change of the schema has doomed the upload, and the file would mix two schemas.
    super::append::check_version(&record, schema_version)?;
    let load = catalog::load(draft.view(), id)?;
    let entry = |part: UploadPartRecord| DeltaEntry {
        index: part.index,
        rows: part.items,
        rows_bytes: part.rows_bytes,
    };
    let entries: Vec<_> =
        parts_from(draft, id, load.sealed_parts)?.into_iter().map(entry).collect();
    if entries.is_empty() {
        return Ok(Outcome::Sealed { file: None, rows: 0 });
    }
    let (file, rows) = (FileId(draft.index.0), entries.iter().map(|it| u64::from(it.rows)).sum());
    let planned = FileRecord {
        file,
        generation: 0,
        schema_version,
        content: FileContent::Load { upload: id, first_part: load.sealed_parts, entries },
        rows_planned: rows,
        folded_to: draft.index,
        state: FileState::Planned,
        reserved_by: None,
    };
    seal::plan_file(draft, &record, &planned)?;
    draft.put_small(Table::Load, Key::upload(id), &LoadRecord { sealed_parts: open.parts, ..load });
    Ok(Outcome::Sealed { file: Some(file), rows })
}

/// Refuses a file that does not have the planned rows.
pub(super) fn check_written(planned: &FileRecord, attested: &Attested) -> Result<(), Stop> {
    if attested.rows != planned.rows_planned || attested.rows_hidden != 0 {
        let (rows_hidden, rows_out) = (attested.rows_hidden, attested.rows);
        let rows_in = planned.rows_planned;
        return Err(Rejection::Conservation { rows_in, rows_hidden, rows_out }.into());
    }
    attest::check_indexes(attested, LogIndex(planned.file.0), LogIndex(planned.file.0))
}

/// Makes a planned file staged, and releases its parts from the log.
pub(super) fn attested(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    planned: &FileRecord,
    attested: &Attested,
) -> Result<(), Stop> {
    let FileContent::Load { upload: id, first_part, entries } = &planned.content else {
        unreachable!("the caller matched a load");
    };
    check_written(planned, attested)?;
    let dangling = || ViewError::Dangling { table: Table::File };
    for number in (*first_part..).take(entries.len()) {
        let key = Key::upload_part(*id, number);
        let part: UploadPartRecord = draft.record(Table::UploadPart, &key)?.ok_or_else(dangling)?;
        // The record stays for its hash, which a retry is compared with.
        let released = UploadPartRecord { index: UploadPartRecord::IN_FILE, ..part };
        draft.put_small(Table::UploadPart, key, &released);
    }
    let mut open: UploadRecord =
        draft.record(Table::Upload, &Key::upload(*id))?.ok_or_else(dangling)?;
    if entries.first().is_some_and(|first| first.index == open.first_index) {
        let later = parts_from(draft, *id, *first_part)?.into_iter().map(|part| part.index);
        let in_log = later.filter(|index| *index != UploadPartRecord::IN_FILE);
        open.first_index = in_log.min().unwrap_or(LogIndex::MAX);
        draft.put(Table::Upload, Key::upload(*id), &open)?;
    }
    let state = FileState::Staged(Box::new(attested.clone()));
    let key = Key::file(dataset, planned.file);
    draft.put(Table::File, key, &FileRecord { state, ..planned.clone() })
}

/// Makes the staged files of an upload live, and returns their rows. A file that is still planned
/// is discarded with the upload; its parts are in the log and become a delta.
pub(super) fn commit(
    draft: &mut Draft<'_>,
    &DatasetRecord { dataset, schema_version, .. }: &DatasetRecord,
    id: UploadId,
) -> Result<u64, Stop> {
    let mut rows = 0;
    for file in files_of(draft, dataset, id)? {
        let FileState::Staged(attested) = file.state else { continue };
        rows += attested.rows;
        let live = FileRecord {
            state: FileState::Live(attested),
            schema_version,
            folded_to: draft.index,
            ..file
        };
        draft.put(Table::File, Key::file(dataset, live.file), &live)?;
    }
    if 0 < rows {
        // A file that was written before the commit cannot have positions.
        super::streams::check_mutable(draft, &draft.live_dataset(dataset)?)?;
        let mut counters = catalog::counters(draft.view(), dataset)?;
        counters.changed_at = draft.index;
        super::history::record_change(draft, dataset)?;
        counters.rows_added = counters.rows_added.saturating_add(rows);
        draft.put_small(Table::Counters, Key::dataset(dataset), &counters);
    }
    Ok(rows)
}

/// Discards an upload, unless a retry has taken it over since `begun_at`.
pub(super) fn abort(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    id: UploadId,
    begun_at: LogIndex,
) -> Result<Outcome, Stop> {
    let found: Option<UploadRecord> = draft.record(Table::Upload, &Key::upload(id))?;
    if found.is_some_and(|found| found.dataset == dataset)
        && catalog::load(draft.view(), id)?.retried_at <= begun_at
    {
        upload::remove(draft, id)?;
    }
    Ok(Outcome::Maintained)
}

/// Notes that a retry has taken an upload over, so that the failed attempt does not abort it.
pub(super) fn retried(draft: &mut Draft<'_>, id: UploadId) -> Result<(), ViewError> {
    // Older formats have no such record, and no abort.
    if 8 <= catalog::format(draft.view())? {
        let load = LoadRecord { retried_at: draft.index, ..catalog::load(draft.view(), id)? };
        draft.put_small(Table::Load, Key::upload(id), &load);
    }
    Ok(())
}

/// Deletes the files of an upload that did not become live.
pub(super) fn discard(draft: &mut Draft<'_>, id: UploadId) -> Result<(), Stop> {
    let key = Key::upload(id);
    if draft.view().get(Table::Load, &key)?.is_none() {
        return Ok(());
    }
    let open: Option<UploadRecord> = draft.record(Table::Upload, &key)?;
    let dataset = open.ok_or(ViewError::Dangling { table: Table::Load })?.dataset;
    for file in files_of(draft, dataset, id)? {
        let record: DatasetRecord = draft.stored_dataset(dataset)?;
        // The object of a planned file may exist already.
        attest::schedule_sweep(draft, &record, &file)?;
        draft.delete(Table::File, Key::file(dataset, file.file));
        draft.delete(Table::Planned, Key::file(dataset, file.file));
        draft.effect(Effect::Sweep { dataset });
    }
    draft.delete(Table::Load, key);
    Ok(())
}

/// Returns the planned and staged files of an upload.
fn files_of(
    draft: &Draft<'_>,
    dataset: DatasetKey,
    id: UploadId,
) -> Result<Vec<FileRecord>, ViewError> {
    let (view, mut files) = (draft.view(), Vec::new());
    if view.get(Table::Load, &Key::upload(id))?.is_none() {
        return Ok(files);
    }
    for file in &catalog::file_list(view, dataset, LogIndex::MAX)?.pending {
        if matches!(file.content, FileContent::Load { upload, .. } if upload == id) {
            files.extend(catalog::file(view, dataset, file.file, LogIndex::MAX)?);
        }
    }
    Ok(files)
}

fn parts_from(
    draft: &Draft<'_>,
    id: UploadId,
    first: u32,
) -> Result<Vec<UploadPartRecord>, ViewError> {
    let (table, prefix, from) = (Table::UploadPart, Key::upload(id), Key::upload_part(id, first));
    let range = ScanRange { table, prefix: &prefix, from: Some(&from), limit: usize::MAX };
    let stored = draft.view().scan_at(&range, LogIndex::MAX)?;
    stored.iter().map(|(_, value)| decode_record(table, value)).collect()
}
