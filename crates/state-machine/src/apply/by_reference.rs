//! Files by reference: parts of an upload that their writer puts into a data file itself (ADR 0075).
//!
//! A plan only reserves the file's name, and is no job for the materializer. The upload gets the
//! parts with the attestation, so a plan that is never attested loses no row.

use alluvium_types::{
    Attest, AttestIn, AttestOutcome, FileFault, FileId, FilePart, LogIndex, Outcome, PlanFile,
    Rejection, StageContent, UploadFault, UploadId, limits,
};

use super::draft::{Draft, Stop};
use super::upload::{self, UploadKind, fault};
use super::{append, attest, load, reservation, stage};
use crate::record::{
    FileContent, FileRecord, FileState, LoadRecord, UploadPartRecord, UploadRecord,
};
use crate::{Key, Table, catalog};

pub(super) fn plan(draft: &mut Draft<'_>, command: PlanFile) -> Result<Outcome, Stop> {
    let PlanFile { dataset, upload: id, schema_version, first_part, rows } = command;
    append::check_version(&reservation::target(draft, dataset, id)?, schema_version)?;
    if rows == 0 {
        return Err(Rejection::NoRows.into());
    }
    let open = match (upload::open(draft, id)?, first_part) {
        (Some(open), 0) => load::retried(draft, id).map(|()| open)?,
        (Some(open), _) => open,
        (None, 0) => {
            stage::begin(draft, id, dataset, StageContent::Rows { schema_version, rows: 0 })?
        }
        (None, _) => return Err(fault(id, UploadFault::NotFound)),
    };
    if open.dataset != dataset || UploadKind::of(open.content) != UploadKind::Rows(schema_version) {
        return Err(fault(id, UploadFault::Mixed));
    }
    let file = FileId(draft.index.0);
    let planned = FileRecord {
        file,
        generation: 0,
        schema_version,
        content: FileContent::Load { upload: id, first_part, entries: Vec::new() },
        rows_planned: rows,
        folded_to: draft.index,
        state: FileState::Planned,
        reserved_by: None,
    };
    draft.put(Table::File, Key::file(dataset, file), &planned)?;
    draft.put(
        Table::Upload,
        Key::upload(id),
        &UploadRecord { active_at_ms: draft.now_ms, ..open },
    )?;
    // Only an upload with this record is searched for files.
    draft.put_small(Table::Load, Key::upload(id), &catalog::load(draft.view(), id)?);
    Ok(Outcome::Sealed { file: Some(file), rows })
}

pub(super) fn stage(
    draft: &mut Draft<'_>,
    written: &AttestIn,
    parts: &[FilePart],
) -> Result<Outcome, Stop> {
    let &Attest { dataset, file, ref outcome } = &written.attest;
    let refuse = |reason| Stop::from(Rejection::File { file, reason });
    let planned = catalog::file(draft.view(), dataset, file, LogIndex::MAX)?;
    let planned = planned.ok_or_else(|| refuse(FileFault::NotFound))?;
    if planned.attested().is_some() {
        return attest::repeated(&planned, outcome);
    }
    let (&FileContent::Load { upload: id, first_part, .. }, AttestOutcome::Written(attested), true) =
        (&planned.content, outcome, planned.is_by_reference())
    else {
        return Err(refuse(FileFault::NotPlanned));
    };
    let mut open = upload::open(draft, id)?.ok_or_else(|| fault(id, UploadFault::NotFound))?;
    if draft.stored_dataset(dataset)?.bucket != written.bucket {
        return Err(refuse(FileFault::Elsewhere));
    }
    load::check_written(&planned, attested)?;
    if parts.iter().map(|part| u64::from(part.rows)).sum::<u64>() != attested.rows {
        return Err(draft.illegal("its parts do not have the rows of its file"));
    }
    let end = u32::try_from(parts.len()).ok().and_then(|count| first_part.checked_add(count));
    let end = end
        .filter(|end| *end <= limits::LOAD_PARTS_MAX)
        .ok_or_else(|| fault(id, UploadFault::TooManyParts))?;
    if has_parts(draft, id, first_part, parts)? {
        // From an earlier attempt. This file stays planned, and is deleted with the upload.
        return Ok(Outcome::Maintained);
    }
    let progress = catalog::load(draft.view(), id)?;
    if open.parts != first_part || progress.sealed_parts != first_part {
        return Err(fault(id, UploadFault::PartOrder));
    }
    for (&FilePart { rows, payload_hash }, number) in parts.iter().zip(first_part..) {
        let part = UploadPartRecord {
            index: UploadPartRecord::IN_FILE,
            payload_hash,
            items: rows,
            rows_bytes: 0,
        };
        draft.put_small(Table::UploadPart, Key::upload_part(id, number), &part);
    }
    (open.parts, open.items, open.active_at_ms) = (end, open.items + attested.rows, draft.now_ms);
    draft.put(Table::Upload, Key::upload(id), &open)?;
    draft.put_small(Table::Load, Key::upload(id), &LoadRecord { sealed_parts: end, ..progress });
    let staged = FileRecord { state: FileState::Staged(attested.clone()), ..planned };
    draft.put(Table::File, Key::file(dataset, file), &staged)?;
    Ok(Outcome::Attested { file })
}

fn has_parts(
    draft: &Draft<'_>,
    id: UploadId,
    first: u32,
    parts: &[FilePart],
) -> Result<bool, Stop> {
    for (part, number) in parts.iter().zip(first..) {
        let stored: Option<UploadPartRecord> =
            draft.record(Table::UploadPart, &Key::upload_part(id, number))?;
        if stored.is_none_or(|stored| stored.payload_hash != part.payload_hash) {
            return Ok(false);
        }
    }
    Ok(true)
}
