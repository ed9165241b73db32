//! The choice of files to compact: a pure function of their sizes and tombstones.
//!
//! After a compaction that is chosen here, the table's files, replaced ones included, take at most
//! [`RETAINED_FACTOR`] times the bytes that were written to it.

use alluvium_state_machine::record::FileRecord;
use alluvium_stdx::memory::scaled;
use alluvium_types::FileId;
use alluvium_types::limits::{COMPACT_INPUTS_MAX, COMPACT_ROWS_MAX};

const RETAINED_FACTOR: u64 = 4;
/// Files of one tier that are merged.
const FAN_IN: usize = 10;
/// The upper bounds of the tiers, in bytes. Only [`large_group`] merges larger files.
pub const TIERS: [u64; 3] = [320 * 1024, 3_200 * 1024, 8 * 1024 * 1024];
/// Nor is a file with this many rows merged, however well it compresses: scans would gain nothing.
const MERGED_ROWS_MAX: u64 = 1024 * 1024;
/// Input bytes of one compaction, unless a single file is larger. Its output is built in memory.
const GROUP_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Input bytes of a large file, which then has 128 MiB even if its rows compress better together.
const LARGE_BYTES: usize = 144 * 1024 * 1024;
/// A file is rewritten once the tombstones above it name this many keys, and at least one key for
/// every [`HIDDEN_SHARE`] rows of the table.
const HIDDEN_KEYS_MIN: u64 = 1_000;
const HIDDEN_SHARE: u64 = 4;

/// A live file that no compaction has reserved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Candidate {
    /// The file's id.
    pub file: FileId,
    /// Its row count.
    pub rows: u64,
    /// Its size.
    pub bytes: u64,
    /// Keys of the tombstones that are not folded into it: an upper bound of its hidden rows.
    pub keys_above: u64,
}

impl Candidate {
    /// Describes an attested file.
    pub(crate) fn of(file: &FileRecord, keys_above: u64) -> Option<Self> {
        let attested = file.attested()?;
        Some(Self {
            file: file.file,
            rows: attested.rows,
            bytes: attested.digest.len_bytes,
            keys_above,
        })
    }
}

/// Returns as many of the first files as one compaction takes.
pub(super) fn first_group(files: impl Iterator<Item = Candidate>) -> Vec<Candidate> {
    let (mut rows, mut bytes) = (0, 0);
    let fits = |(nth, file): &(usize, Candidate)| {
        (rows, bytes) = (rows + file.rows, bytes + file.bytes);
        *nth == 0 || (rows <= COMPACT_ROWS_MAX && bytes <= GROUP_BYTES_MAX)
    };
    files.enumerate().take(COMPACT_INPUTS_MAX).take_while(fits).map(|(_, file)| file).collect()
}

/// What the files of a table take.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    /// The size of the current files.
    pub live_bytes: u64,
    /// The size of the replaced files that are still retained.
    pub replaced_bytes: u64,
    /// Of the files above, those that no compaction wrote.
    pub original_bytes: u64,
}

impl Usage {
    /// Returns whether a compaction stays within the budget; its output is no larger than its input.
    pub fn allows(self, group: &[Candidate]) -> bool {
        // Expired originals are unknown, but what is live was written too.
        let written = self.original_bytes.max(self.live_bytes);
        self.live_bytes + self.replaced_bytes + bytes_of(group) <= RETAINED_FACTOR * written
    }
}

/// Returns the groups that are worth compacting, the most useful first, each by ascending id.
pub fn groups(files: &[Candidate]) -> Vec<Vec<Candidate>> {
    groups_merging(files, |_| true)
}

/// Returns files of a shared bucket that together fill a large one, if there are enough. In a
/// member's own bucket, large files would save no requests, and cost every member the rewrite.
pub fn large_group(files: &[Candidate]) -> Option<Vec<Candidate>> {
    let (full, mut rows, mut bytes) = (scaled(LARGE_BYTES) as u64, 0, 0);
    let mut group = Vec::new();
    for file in files.iter().filter(|it| it.bytes < full / 2 && it.rows < COMPACT_ROWS_MAX / 2) {
        (rows, bytes) = (rows + file.rows, bytes + file.bytes);
        group.extend((rows <= COMPACT_ROWS_MAX).then_some(*file));
        if full <= bytes || COMPACT_ROWS_MAX <= rows || group.len() == COMPACT_INPUTS_MAX {
            return Some(group);
        }
    }
    None
}

/// As [`groups`], and merges only some of the files for their size.
pub(super) fn groups_merging(
    files: &[Candidate],
    is_small: impl Fn(&Candidate) -> bool,
) -> Vec<Vec<Candidate>> {
    let rows: u64 = files.iter().map(|file| file.rows).sum();
    let keys_min = HIDDEN_KEYS_MIN.max(rows / HIDDEN_SHARE);
    let stale = bounded(files.iter().copied().filter(|file| keys_min <= file.keys_above));
    let floors = std::iter::once(0).chain(TIERS);
    let tiers = floors.zip(TIERS).map(|(from, below)| {
        let is_in_tier =
            |file: &Candidate| (from..below).contains(&file.bytes) && file.rows < MERGED_ROWS_MAX;
        similar(bounded(files.iter().copied().filter(is_in_tier).filter(&is_small)))
    });
    let mut groups: Vec<_> = std::iter::once(stale).chain(tiers).collect();
    groups.retain(|group| !group.is_empty());
    groups.iter_mut().for_each(|group| group.sort_by_key(|file| file.file));
    groups
}

/// Takes the first files that fit one compaction.
fn bounded(files: impl Iterator<Item = Candidate>) -> Vec<Candidate> {
    let (mut group, mut rows, mut bytes) = (Vec::new(), 0, 0);
    for file in files.filter(|file| file.rows <= COMPACT_ROWS_MAX).take(COMPACT_INPUTS_MAX) {
        if COMPACT_ROWS_MAX < rows + file.rows || (GROUP_BYTES_MAX <= bytes && !group.is_empty()) {
            break;
        }
        (rows, bytes) = (rows + file.rows, bytes + file.bytes);
        group.push(file);
    }
    group
}

/// Leaves out files that outweigh all the others, so that each rewrite at least doubles a file.
pub(super) fn balanced(mut group: Vec<Candidate>) -> Vec<Candidate> {
    group.sort_by_key(|file| file.bytes);
    while group.split_last().is_some_and(|(largest, rest)| bytes_of(rest) < largest.bytes) {
        group.pop();
    }
    group
}

/// Returns the files of a tier that are merged, if they are enough.
fn similar(group: Vec<Candidate>) -> Vec<Candidate> {
    let group = balanced(group);
    let is_full = GROUP_BYTES_MAX <= bytes_of(&group);
    if FAN_IN <= group.len() || is_full { group } else { Vec::new() }
}

/// Returns the total size of the files.
pub fn bytes_of(group: &[Candidate]) -> u64 {
    group.iter().map(|file| file.bytes).sum()
}
