//! Replaces a data file in all history with one that lacks the erased rows.
//!
//! The file keeps its id, so every index that read it reads its replacement.

use alluvium_types::limits::REWRITE_INDEXES_MAX;
use alluvium_types::{
    AttestOutcome, Attested, DatasetKey, FileFault, FileId, LogIndex, Outcome, Rejection,
};

use crate::apply::draft::{Draft, Stop};
use crate::apply::{attest, seal};
use crate::record::{DatasetRecord, DeltaRecord, ErasedFile, FileContent, FileRecord, FileState};
use crate::view::{Effect, Version, decode_record};
use crate::{Key, Table, catalog};

fn total(rows: &[(LogIndex, u64)]) -> u64 {
    rows.iter().map(|(_, count)| *count).fold(0, u64::saturating_add)
}

pub(super) fn plan(
    draft: &mut Draft<'_>,
    erasure: LogIndex,
    dataset: DatasetKey,
    file: FileId,
    generation: u32,
    rows: &[(LogIndex, u64)],
) -> Result<Outcome, Stop> {
    let table = draft.stored_dataset(dataset)?;
    let input = catalog::file(draft.view(), dataset, file, LogIndex::MAX)?;
    let input = input.filter(|it| it.generation == generation && it.predates(erasure));
    let Some((input, attested)) = input.as_ref().and_then(|it| Some((it, it.attested()?))) else {
        return Err(Rejection::File { file, reason: FileFault::NotFound }.into());
    };
    let is_valid = rows.len() <= REWRITE_INDEXES_MAX
        && rows.is_sorted_by(|one, two| one.0 < two.0)
        && rows.last().is_some_and(|(last, _)| *last < erasure);
    if !is_valid {
        return Err(draft.illegal("a rewrite names rows from before its erasure, in order"));
    }
    let (owner, bucket, blake3) =
        (input.owner(dataset), table.bucket.clone(), attested.digest.blake3);
    let erased = ErasedFile { owner, file, generation, bucket, blake3, rows: total(rows) };
    draft.put(Table::ErasurePart, Key::erased_file(erasure, owner, file, generation), &erased)?;
    let output = FileRecord {
        file: FileId(draft.index.0),
        generation: input.next_generation(),
        content: FileContent::Erasure { erasure, input: file, owner, rows: rows.to_vec() },
        rows_planned: attested.rows,
        state: FileState::Planned,
        reserved_by: None,
        ..*input
    };
    seal::plan_file(draft, &table, &output)?;
    Ok(Outcome::CompactionPlanned { file: output.file })
}

/// Takes the outcome of a planned rewrite. An object that no table needs is deleted with the
/// replaced ones.
pub(in crate::apply) fn attested(
    draft: &mut Draft<'_>,
    table: &DatasetRecord,
    plan: &FileRecord,
    outcome: &AttestOutcome,
) -> Result<(), Stop> {
    let FileContent::Erasure { input, owner, rows, .. } = &plan.content else {
        unreachable!("the caller has matched the content")
    };
    draft.delete(Table::File, Key::file(table.dataset, plan.file));
    let (written, rows_hidden) = match outcome {
        AttestOutcome::Written(written) => (Some(written.as_ref()), written.rows_hidden),
        AttestOutcome::Empty { rows_hidden } => (None, *rows_hidden),
        AttestOutcome::Abandoned { .. } => return Ok(()),
    };
    let (rows_in, rows_out) = (plan.rows_planned, written.map_or(0, |it| it.rows));
    if rows_hidden != total(rows) || rows_out.checked_add(rows_hidden) != Some(rows_in) {
        return Err(Rejection::Conservation { rows_in, rows_hidden, rows_out }.into());
    }
    let root = catalog::root_of(draft.view(), table.dataset)?;
    for user in catalog::families(draft.view(), &[root])? {
        let (dataset, index) = (user.dataset, draft.index);
        let Some(file) = catalog::file(draft.view(), dataset, *input, LogIndex::MAX)? else {
            continue;
        };
        if file.owner(dataset) != *owner || file.next_generation() != plan.generation {
            continue;
        }
        // Their counts of rows no longer hold.
        attest::abandon_compactions(draft, &user)?;
        let key = Key::file(dataset, *input);
        if written.is_none() && file.is_compacted() {
            leave_plan(draft, key)?;
        } else {
            draft.rewrite_record(Table::File, key, |old| {
                Some(replaced(old, plan.generation, written?))
            })?;
        }
        for (index, count) in rows.iter().filter(|_| is_seal(&file)) {
            draft.rewrite_record(
                Table::Delta,
                Key::delta(dataset, *index),
                |old: DeltaRecord| {
                    let rows = old.rows.saturating_sub(*count);
                    (0 < rows).then_some(DeltaRecord { rows, entries: Vec::new(), ..old })
                },
            )?;
        }
        draft.put_small(Table::Rewritten, Key::dataset(dataset), &index);
        draft.effect(Effect::Sweep { dataset });
    }
    Ok(())
}

/// Makes a compaction one that left no rows. Its plan stays, because that tells the change feed that
/// its inputs were not truncated.
fn leave_plan(draft: &mut Draft<'_>, key: Key) -> Result<(), Stop> {
    let mut versions = Vec::new();
    for Version { index, value } in draft.view().versions(Table::File, &key)? {
        let record = value.as_deref().map(|it| decode_record::<FileRecord>(Table::File, it));
        if record.transpose()?.is_none_or(|it| it.state != FileState::Planned) {
            versions.push(Version { index, value: None });
            break;
        }
        versions.push(Version { index, value });
    }
    draft.set_versions(Table::File, key, versions);
    Ok(())
}

fn is_seal(file: &FileRecord) -> bool {
    matches!(file.content, FileContent::Seal { .. })
}

fn replaced(mut record: FileRecord, generation: u32, written: &Attested) -> FileRecord {
    if let Some(attested) = attested_mut(&mut record) {
        *attested = written.clone();
        record.generation = generation;
    }
    record
}

pub(super) fn attested_mut(record: &mut FileRecord) -> Option<&mut Attested> {
    match &mut record.state {
        FileState::Planned => None,
        FileState::Live(attested)
        | FileState::Replaced { attested, .. }
        | FileState::Staged(attested) => Some(attested),
    }
}
