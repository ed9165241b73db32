//! Which files size-tiered compaction merges.

use alluvium_engine::internals::{Candidate, TIERS, Usage, bytes_of, groups, large_group};
use alluvium_types::FileId;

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

#[test]
fn the_files_of_a_load_in_a_shared_bucket_are_merged_once_into_at_least_128_mib() {
    for mib in [1, 16, 70] {
        let mut files = Vec::from_iter((0..500).map(|id| file(id, mib << 20, 0)));
        while let Some(group) = large_group(&files) {
            assert!(group.iter().all(|it| it.file.0 < 500));
            assert!((128..256).contains(&(bytes_of(&group) >> 20)));
            files.retain(|file| !group.contains(file));
            files.push(file(500 + group[0].file.0, bytes_of(&group), 0));
        }
        files.retain(|it| it.file.0 < 500);
        assert!(bytes_of(&files) < 144 << 20);
    }
}
