//! The records of data files.

use bincode::{Decode, Encode};

use alluvium_types::{Attested, DatasetKey, FileId, LogIndex, SchemaVersion, UploadId};

use super::{DeltaEntry, Slice};

/// A data file, from plan to sweep.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FileRecord {
    /// Its id: the index of the entry that planned it.
    pub file: FileId,
    /// Zero for a seal or load; one more than the highest input for a compaction. An erasure adds
    /// one and sets the highest bit, which gives the rewritten object a name of its own.
    pub generation: u32,
    /// The schema of its rows.
    pub schema_version: SchemaVersion,
    /// The rows it must hold.
    pub content: FileContent,
    /// Rows planned to be in it: exact for a seal, the sum of the inputs for a compaction, and
    /// what the earlier ones have left for a slice.
    pub rows_planned: u64,
    /// Tombstones at or below this index are folded in: none of their rows is in it.
    pub folded_to: LogIndex,
    /// Where it stands.
    pub state: FileState,
    /// The compaction that is rewriting it, or the index of the truncation that removed its rows.
    pub reserved_by: Option<FileId>,
}

/// Which rows a file holds.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum FileContent {
    /// The deltas with visible index from `first` to `last`.
    Seal {
        /// The first delta.
        first: LogIndex,
        /// The last delta.
        last: LogIndex,
    },
    /// The rows of other files that tombstones up to the cutoff do not hide.
    Compaction {
        /// The inputs, ascending.
        inputs: Vec<FileId>,
        /// The highest tombstone that is folded.
        cutoff: LogIndex,
    },
    /// Parts of a large append. The rows carry the file's id as their index; `folded_to` becomes
    /// the index of the commit, so that no earlier tombstone hides them.
    Load {
        /// The upload.
        upload: UploadId,
        /// The number of the first part.
        first_part: u32,
        /// The entries of the parts, in order. A file by reference has none.
        entries: Vec<DeltaEntry>,
    },
    /// A file that a clone has from its source. It cannot be rebuilt from the clone's own records.
    Shared {
        /// The dataset that wrote it, under whose key its object is.
        owner: DatasetKey,
    },
    /// The next version of another file, without erased rows. It is only ever planned: its
    /// attestation changes that file's records.
    Erasure {
        /// The erasure, which has the keys.
        erasure: LogIndex,
        /// The other file.
        input: FileId,
        /// The dataset under whose key its objects are.
        owner: DatasetKey,
        /// The rows to remove, by ascending index.
        rows: Vec<(LogIndex, u64)>,
    },
    /// One of the files into which a compaction sorts the rows of a clustered table.
    Slice(Slice),
}

/// Where a file stands.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum FileState {
    /// It must be written; readers use what it is made from.
    Planned,
    /// Readers use it.
    Live(Box<Attested>),
    /// A later file replaced it; reads as of earlier indexes use it.
    Replaced {
        /// What it holds.
        attested: Box<Attested>,
        /// The index since which readers use its replacement.
        since: LogIndex,
    },
    /// It holds rows of an append or a compaction that is not complete; no reader uses it.
    Staged(Box<Attested>),
}

/// An object that must be deleted.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SweepRecord {
    /// Its file's generation: part of the object's name.
    pub generation: u32,
    /// The bucket.
    pub bucket: String,
    /// The index since which nothing refers to it.
    pub since: LogIndex,
}

impl FileRecord {
    const REWRITTEN: u32 = 1 << 31;

    /// Returns whether an erasure has changed its rows, so that it cannot be built from its plan.
    #[must_use]
    pub fn is_rewritten(&self) -> bool {
        self.generation & Self::REWRITTEN != 0
    }

    /// Returns how often its rows have been rewritten, by compactions and erasures.
    #[must_use]
    pub fn rewrites(&self) -> u32 {
        self.generation & !Self::REWRITTEN
    }

    /// Returns its generation after an erasure.
    pub(crate) fn next_generation(&self) -> u32 {
        self.generation.wrapping_add(1) | Self::REWRITTEN
    }

    /// Returns whether it may have rows that the tombstone of an erasure hides.
    #[must_use]
    pub fn predates(&self, erasure: LogIndex) -> bool {
        self.folded_to < erasure
    }

    /// Returns the dataset under whose key the object is, for a file of `dataset`.
    #[must_use]
    pub fn owner(&self, dataset: DatasetKey) -> DatasetKey {
        if let FileContent::Shared { owner } = self.content { owner } else { dataset }
    }

    /// Returns whether its rows were never in the log, so that it cannot be rebuilt.
    #[must_use]
    pub fn is_by_reference(&self) -> bool {
        matches!(&self.content, FileContent::Load { entries, .. } if entries.is_empty())
    }

    /// Returns whether another dataset wrote it.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        matches!(self.content, FileContent::Shared { .. })
    }

    /// Returns what was attested, unless the file is only planned.
    #[must_use]
    pub fn attested(&self) -> Option<&Attested> {
        match &self.state {
            FileState::Planned => None,
            FileState::Live(attested)
            | FileState::Replaced { attested, .. }
            | FileState::Staged(attested) => Some(attested),
        }
    }

    /// Returns whether it is a planned seal of truncated rows. It is written only for reads of the
    /// past, and never becomes live.
    #[must_use]
    pub fn is_truncated_plan(&self) -> bool {
        self.state == FileState::Planned && self.reserved_by.is_some()
    }

    /// Says whether readers at the record's index use the file.
    #[must_use]
    pub fn is_live(&self) -> bool {
        matches!(self.state, FileState::Live(_))
    }
}
