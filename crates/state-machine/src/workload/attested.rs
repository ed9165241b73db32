//! Attestations that the state machine accepts, without any file.

use alluvium_types::{Attested, DatasetKey, FileDigest, LogIndex};

use crate::record::{FileContent, FileRecord, Slice};
use crate::{View, ViewError, catalog};

/// Returns what a writer that hid `rows_hidden` rows of its inputs would attest.
///
/// # Errors
/// The view's.
pub fn written(
    view: &dyn View,
    dataset: DatasetKey,
    file: &FileRecord,
    rows_hidden: u64,
) -> Result<Attested, ViewError> {
    let (first_index, last_index) = match &file.content {
        FileContent::Seal { first, last } => (*first, *last),
        FileContent::Load { .. } | FileContent::Shared { .. } => {
            (LogIndex(file.file.0), LogIndex(file.file.0))
        }
        FileContent::Erasure { .. } => (file.folded_to, file.folded_to),
        FileContent::Compaction { inputs, .. } | FileContent::Slice(Slice { inputs, .. }) => {
            let (mut first, mut last) = (LogIndex::MAX, LogIndex(0));
            for input in inputs {
                let input = catalog::file(view, dataset, *input, LogIndex::MAX)?;
                if let Some(attested) = input.as_ref().and_then(FileRecord::attested) {
                    first = first.min(attested.first_index);
                    last = last.max(attested.last_index);
                }
            }
            (first, last)
        }
    };
    let blake3 = *blake3::hash(&file.file.0.to_le_bytes()).as_bytes();
    let digest = FileDigest { len_bytes: 8, blake3, block_bytes: 8, blocks: vec![7] };
    let left = file.rows_planned.saturating_sub(rows_hidden);
    Ok(Attested {
        digest,
        rows: if let FileContent::Slice(slice) = &file.content {
            slice.rows_of(left)
        } else {
            left
        },
        rows_hidden,
        row_hash_sum: 0,
        first_index,
        last_index,
        stats: Vec::new(),
    })
}
