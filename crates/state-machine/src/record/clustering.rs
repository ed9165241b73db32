//! The records of clustered tables (ADR 0074).

use bincode::{Decode, Encode};

use alluvium_types::{DatasetOptions, FieldId, FileId, LogIndex, Ttl};

use super::{FileContent, FileRecord};

/// How a table's rows are ordered, and how long they are kept. Columns have their present names.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Layout {
    /// The columns by which compactions sort.
    pub cluster_by: Vec<String>,
    /// The time to live.
    pub ttl: Option<Ttl>,
}

/// One output of a compaction that sorts: the next rows after those of the earlier slices.
///
/// The order is ascending, with NULL last. Equal rows keep the order of the inputs.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Slice {
    /// The inputs, ascending.
    pub inputs: Vec<FileId>,
    /// The highest tombstone that is folded. The first slice reports all hidden rows.
    pub cutoff: LogIndex,
    /// The sort columns.
    pub columns: Vec<FieldId>,
    /// The most rows of a slice.
    pub rows_max: u64,
    /// The slices before it, in order.
    pub earlier: Vec<FileId>,
}

impl Slice {
    /// Returns the rows of a full slice, for inputs of this size.
    #[must_use]
    pub fn full_rows(options: &DatasetOptions, rows: u64, bytes: u64) -> u64 {
        let by_bytes = rows.saturating_mul(options.seal_bytes / 2) / bytes.max(1);
        by_bytes.min(options.seal_rows / 4).max(1)
    }

    /// Returns its share of the visible rows that are in no earlier slice.
    #[must_use]
    pub fn rows_of(&self, left: u64) -> u64 {
        left.div_ceil(left.div_ceil(self.rows_max).max(1))
    }
}

impl FileRecord {
    /// Returns its inputs, if a compaction writes it.
    #[must_use]
    pub fn compaction_inputs(&self) -> Option<&[FileId]> {
        match &self.content {
            FileContent::Compaction { inputs, .. } | FileContent::Slice(Slice { inputs, .. }) => {
                Some(inputs)
            }
            FileContent::Seal { .. }
            | FileContent::Load { .. }
            | FileContent::Shared { .. }
            | FileContent::Erasure { .. } => None,
        }
    }

    /// Returns whether a compaction writes it.
    #[must_use]
    pub fn is_compacted(&self) -> bool {
        self.compaction_inputs().is_some()
    }

    /// Returns the files that the same compaction writes before it.
    #[must_use]
    pub fn earlier_slices(&self) -> &[FileId] {
        if let FileContent::Slice(slice) = &self.content { &slice.earlier } else { &[] }
    }

    /// Returns the first file of its compaction, which identifies that.
    #[must_use]
    pub fn first_output(&self) -> FileId {
        self.earlier_slices().first().copied().unwrap_or(self.file)
    }
}
