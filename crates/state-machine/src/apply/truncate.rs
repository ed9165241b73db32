//! Truncate: a dataset loses all rows at one index, and keeps their history.
//!
//! Live files are replaced. Unsealed rows are still sealed, for reads of the past, but their plans
//! are marked so that no later read uses them. Either kind names this entry in `reserved_by`.

use alluvium_types::{DatasetKey, FileId, LogIndex, Rejection};

use super::draft::{Draft, Stop};
use super::{attest, seal};
use crate::record::{FileContent, FileRecord, FileState};
use crate::{Key, Table, catalog};

pub(super) fn apply(draft: &mut Draft<'_>, dataset: DatasetKey) -> Result<(), Stop> {
    let record = draft.live_dataset(dataset)?;
    super::streams::check_truncatable(draft, &record)?;
    seal::plan(draft, &record)?;
    let files = catalog::current_files(draft.view(), dataset, LogIndex::MAX)?;
    attest::abandon_compactions(draft, &record)?;
    for file in files {
        let is_seal = matches!(file.content, FileContent::Seal { .. });
        let state = match file.state {
            FileState::Live(attested) => FileState::Replaced { attested, since: draft.index },
            FileState::Planned if is_seal => FileState::Planned,
            // The files of a load that has not committed belong to a later index.
            FileState::Planned | FileState::Staged(_) | FileState::Replaced { .. } => continue,
        };
        let truncated = FileRecord { state, reserved_by: Some(FileId(draft.index.0)), ..file };
        draft.put(Table::File, Key::file(dataset, truncated.file), &truncated)?;
    }
    attest::remove_tombstones(draft, dataset)?;
    draft.mark_changed(dataset)
}

/// Records that this entry adds some of the rows again that it removes.
pub(super) fn mark_copy(draft: &mut Draft<'_>, dataset: DatasetKey) -> Result<(), Stop> {
    draft.live_dataset(dataset)?;
    draft.put_bytes(Table::CopyOnWrite, Key::delta(dataset, draft.index), Vec::new());
    Ok(())
}

/// Truncates some live files only.
pub(super) fn remove_files(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    files: &[FileId],
) -> Result<(), Stop> {
    let record = draft.live_dataset(dataset)?;
    super::streams::check_mutable(draft, &record)?;
    let schema = catalog::schema(draft.view(), dataset, record.schema_version, LogIndex::MAX)?;
    let is_copy =
        draft.view().get(Table::CopyOnWrite, &Key::delta(dataset, draft.index))?.is_some();
    if !schema.key_columns.is_empty() && !is_copy {
        return Err(draft.illegal("only a table without a key can have files removed"));
    }
    for &file in files {
        let found = catalog::file(draft.view(), dataset, file, LogIndex::MAX)?;
        let Some(found @ FileRecord { state: FileState::Live(_), .. }) = found else {
            return Err(Rejection::ExpectedIndex {
                expected: LogIndex(file.0),
                actual: draft.index,
            }
            .into());
        };
        if found.reserved_by.is_some() {
            attest::abandon_compactions(draft, &record)?;
        }
        let FileState::Live(attested) = found.state else { unreachable!("it was just matched") };
        let state = FileState::Replaced { attested, since: draft.index };
        let removed = FileRecord { state, reserved_by: Some(FileId(draft.index.0)), ..found };
        draft.put(Table::File, Key::file(dataset, file), &removed)?;
    }
    attest::remove_tombstones(draft, dataset)?;
    draft.mark_changed(dataset)
}
