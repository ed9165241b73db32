//! Truncate: a dataset loses all rows at one index, and keeps their history.
//!
//! Live files are replaced. Unsealed rows are still sealed, for reads of the past, but their plans
//! are marked so that no later read uses them. Either kind names this entry in `reserved_by`.

use alluvium_types::{DatasetKey, FileId, LogIndex};

use super::draft::{Draft, Stop};
use super::{attest, seal};
use crate::record::{FileContent, FileRecord, FileState};
use crate::{Key, Table, catalog};

pub(super) fn apply(draft: &mut Draft<'_>, dataset: DatasetKey) -> Result<(), Stop> {
    let record = draft.live_dataset(dataset)?;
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
    let mut counters = catalog::counters(draft.view(), dataset)?;
    counters.changed_at = draft.index;
    super::history::record_change(draft, dataset)?;
    draft.put_small(Table::Counters, Key::dataset(dataset), &counters);
    Ok(())
}
