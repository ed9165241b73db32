//! The choice of files to compact: a pure function of their sizes and tombstones.
//!
//! After a compaction that is chosen here, the table's files, replaced ones included, take at most
//! [`RETAINED_FACTOR`] times the bytes that were written to it.

use alluvium_types::FileId;
use alluvium_types::limits::{COMPACT_INPUTS_MAX, COMPACT_ROWS_MAX};

const RETAINED_FACTOR: u64 = 4;
/// Files of one tier that are merged.
const FAN_IN: usize = 10;
/// The upper bounds of the tiers, in bytes. A larger file is rewritten only for its hidden rows.
const TIERS: [u64; 3] = [320 * 1024, 3_200 * 1024, 8 * 1024 * 1024];
/// Nor is a file with this many rows merged, however well it compresses: scans would gain nothing.
const MERGED_ROWS_MAX: u64 = 1024 * 1024;
/// Input bytes of one compaction, unless a single file is larger. Its output is built in memory.
const GROUP_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// A file is rewritten once the tombstones above it name this many keys, and at least one key for
/// every [`HIDDEN_SHARE`] rows of the table.
const HIDDEN_KEYS_MIN: u64 = 1_000;
const HIDDEN_SHARE: u64 = 4;

/// A live file that no compaction has reserved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Candidate {
    pub(super) file: FileId,
    pub(super) rows: u64,
    pub(super) bytes: u64,
    /// Keys of the tombstones that are not folded into it: an upper bound of its hidden rows.
    pub(super) keys_above: u64,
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
pub(super) struct Usage {
    pub(super) live_bytes: u64,
    pub(super) replaced_bytes: u64,
    /// Of the files above, those that no compaction wrote.
    pub(super) original_bytes: u64,
}

impl Usage {
    /// Returns whether a compaction stays within the budget; its output is no larger than its input.
    pub(super) fn allows(self, group: &[Candidate]) -> bool {
        // Expired originals are unknown, but what is live was written too.
        let written = self.original_bytes.max(self.live_bytes);
        self.live_bytes + self.replaced_bytes + bytes_of(group) <= RETAINED_FACTOR * written
    }
}

/// Returns the groups that are worth compacting, the most useful first, each by ascending id.
pub(super) fn groups(files: &[Candidate]) -> Vec<Vec<Candidate>> {
    let rows: u64 = files.iter().map(|file| file.rows).sum();
    let keys_min = HIDDEN_KEYS_MIN.max(rows / HIDDEN_SHARE);
    let stale = bounded(files.iter().copied().filter(|file| keys_min <= file.keys_above));
    let floors = std::iter::once(0).chain(TIERS);
    let tiers = floors.zip(TIERS).map(|(from, below)| {
        let is_in_tier =
            |file: &Candidate| (from..below).contains(&file.bytes) && file.rows < MERGED_ROWS_MAX;
        similar(bounded(files.iter().copied().filter(is_in_tier)))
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
fn similar(mut group: Vec<Candidate>) -> Vec<Candidate> {
    group.sort_by_key(|file| file.bytes);
    while group.split_last().is_some_and(|(largest, rest)| bytes_of(rest) < largest.bytes) {
        group.pop();
    }
    let is_full = GROUP_BYTES_MAX <= bytes_of(&group);
    if FAN_IN <= group.len() || is_full { group } else { Vec::new() }
}

pub(super) fn bytes_of(group: &[Candidate]) -> u64 {
    group.iter().map(|file| file.bytes).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(id: u64, bytes: u64, keys_above: u64) -> Candidate {
        Candidate { file: FileId(id), rows: bytes / 10, bytes, keys_above }
    }

    fn ids(files: &[Candidate]) -> Vec<Vec<u64>> {
        let of = |group: Vec<Candidate>| group.iter().map(|file| file.file.0).collect();
        groups(files).into_iter().map(of).collect()
    }

    #[test]
    fn ten_small_files_are_merged_without_a_file_that_outweighs_them() {
        let mut files = vec![file(1, 300_000, 0), file(2, 100 << 20, 0)];
        files.extend((3..12).map(|id| file(id, 2_000, 0)));
        assert_eq!(ids(&files), Vec::<Vec<u64>>::new());
        files.push(file(12, 2_000, 0));
        assert_eq!(ids(&files), [Vec::from_iter(3..=12)]);
    }

    #[test]
    fn the_full_files_of_a_large_load_are_not_merged() {
        for (rows, bytes) in [(2_000_000, 16 << 20), (2_000_000, 1 << 20), (100_000, 20 << 20)] {
            let files = (1..=160).map(|id| Candidate { rows, ..file(id, bytes, 0) });
            assert_eq!(ids(&Vec::from_iter(files)), Vec::<Vec<u64>>::new(), "{rows}, {bytes}");
        }
    }

    #[test]
    fn a_file_is_rewritten_when_a_quarter_of_the_table_may_be_hidden() {
        assert_eq!(ids(&[file(1, 400_000, 9_999)]), Vec::<Vec<u64>>::new());
        assert_eq!(ids(&[file(1, 400_000, 10_000)]), [[1]]);
        assert_eq!(ids(&[file(1, 100, 999)]), Vec::<Vec<u64>>::new());
    }

    #[test]
    fn a_long_stream_of_seals_leaves_few_files_within_four_times_the_written_bytes() {
        for seal_bytes in [1_500, 20_000, 300_000, 3_000_000] {
            let (mut files, mut usage) = (Vec::new(), Usage::default());
            for id in (0..10_000).map(|seal| 2 * seal) {
                files.push(file(id, seal_bytes, 0));
                usage.live_bytes += seal_bytes;
                usage.original_bytes += seal_bytes;
                if let Some(group) = groups(&files).into_iter().find(|group| usage.allows(group)) {
                    files.retain(|file| !group.contains(file));
                    files.push(file(id + 1, bytes_of(&group), 0));
                    usage.replaced_bytes += bytes_of(&group);
                }
                assert!(usage.live_bytes + usage.replaced_bytes <= 4 * usage.original_bytes);
            }
            let small = files.iter().filter(|file| file.bytes < TIERS[2]).count();
            assert!(small <= 150, "{small} small files after 10,000 seals of {seal_bytes} bytes");
        }
    }
}
