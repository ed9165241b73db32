//! Collections that spill, compared with the same operations in memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use alluvium_query::{Error, HashJoin, Hashes, Pairing, Spill, SpillDirectory, Spool};
use alluvium_stdx::Prng;
use arrow::array::{ArrayRef, Int32Array, RecordBatch};

/// Returns for each value how often it has occurred before, and the count of each.
fn ranks(values: &[u128]) -> (Vec<usize>, BTreeMap<u128, usize>) {
    let mut counts = BTreeMap::new();
    let ranks =
        values.iter().map(|it| *counts.entry(*it).and_modify(|count| *count += 1).or_insert(1) - 1);
    (ranks.collect(), counts)
}

#[test]
fn hashes_have_the_same_partners_in_any_number_of_runs() {
    let root = tempfile::tempdir().unwrap();
    let (directory, mut prng) = (SpillDirectory::new(root.path().to_owned()), Prng::from_seed(1));
    for run in [300, 2_500, usize::MAX] {
        let [left, right] =
            [(); 2].map(|()| Vec::from_iter((0..6_000).map(|_| u128::from(prng.below(5_000)))));
        let ((left_ranks, in_left), (right_ranks, in_right)) = (ranks(&left), ranks(&right));
        let mut wanted = Hashes::default();
        for part in left.chunks(run) {
            wanted.extend(part.iter().copied());
            if part.len() == run {
                wanted.spill(&directory).unwrap();
            }
        }
        let (is_first, repeat) = wanted.clone().distinct().unwrap();
        assert!(is_first.iter().eq(left_ranks.iter().map(|rank| *rank == 0)));
        assert_eq!(repeat.map(|it| it.0), left_ranks.iter().position(|rank| *rank == 1));
        for value in &right[..20] {
            let mut one = Hashes::default();
            one.push(*value);
            assert_eq!(wanted.intersects(one).unwrap(), in_left.contains_key(value));
        }
        let mut join = HashJoin::new(wanted);
        for part in right.chunks(run) {
            join.probe(part.iter().copied());
            join.spill(&directory).unwrap();
        }
        let (found, hit) = join.clone().finish(Pairing::OneToOne).unwrap();
        assert!(
            found
                .iter()
                .eq(left.iter().zip(&left_ranks).map(|(it, rank)| Some(rank) < in_right.get(it)))
        );
        assert!(
            hit.iter()
                .eq(right.iter().zip(&right_ranks).map(|(it, rank)| Some(rank) < in_left.get(it)))
        );
        let (_, hit) = join.finish(Pairing::OneToAll).unwrap();
        assert!(hit.iter().eq(right.iter().map(|it| in_left.contains_key(it))));
    }
    assert_eq!(std::fs::read_dir(root.path()).unwrap().count(), 0);
}

#[test]
fn a_corrupt_spill_file_is_an_error() {
    let root = tempfile::tempdir().unwrap();
    let batch =
        RecordBatch::try_from_iter([("n", Arc::new(Int32Array::from(vec![7; 999])) as ArrayRef)])
            .unwrap();
    let mut rows = Spool::from(batch.clone());
    rows.spill(&SpillDirectory::new(root.path().to_owned())).unwrap();
    assert_eq!(rows.clone().groups().next().unwrap().unwrap(), [batch]);
    let path = std::fs::read_dir(root.path()).unwrap().next().unwrap().unwrap().path();
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[2_000] ^= 1;
    std::io::Write::write_all(&mut std::fs::File::create(path).unwrap(), &bytes).unwrap();
    assert!(matches!(rows.groups().next(), Some(Err(Error::Spill { .. }))));
}
