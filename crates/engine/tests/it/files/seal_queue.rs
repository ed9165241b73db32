//! The order in which planned seals begin.

use alluvium_engine::internals::{AT_ONCE, AT_ONCE_BYTES, Seal, SealQueue};
use alluvium_types::{DatasetId, DatasetKey, FileId, Incarnation};

fn key_of(table: u64) -> DatasetKey {
    DatasetKey { id: DatasetId([0; 16]), incarnation: Incarnation(table) }
}

fn queue_of(seals: &[(u64, u64, bool)]) -> SealQueue {
    SealQueue::new((1..).zip(seals).map(|(file, &(table, bytes, is_requested))| {
        ((key_of(table), FileId(file)), Seal::new(bytes, is_requested))
    }))
}

fn begun(queue: &mut SealQueue) -> Vec<u64> {
    std::iter::from_fn(|| queue.begin()).map(|(_, file)| file.0).collect()
}

#[test]
fn tables_are_sealed_together_and_each_in_the_order_of_its_plans() {
    let mut queue = queue_of(&[(9, 1, false), (9, 1, false), (3, 1, false), (9, 1, false)]);
    assert_eq!(begun(&mut queue), [1, 3]);
    queue.end(key_of(9));
    assert_eq!(begun(&mut queue), [2]);
}

#[test]
fn a_requested_seal_and_the_earlier_ones_of_its_table_pass_the_backlog() {
    let backlog = Vec::from_iter((1..=20).map(|table| (table, 1, false)));
    let mut queue = queue_of(&backlog);
    assert_eq!(begun(&mut queue).len(), AT_ONCE);
    queue.push((key_of(20), FileId(21)), Seal::new(1, true));
    assert_eq!(begun(&mut queue), [20]);
    queue.end(key_of(20));
    assert_eq!(begun(&mut queue), [21]);
}

#[test]
fn a_large_seal_runs_alone_and_later_ones_do_not_pass_it() {
    let mut queue = queue_of(&[(1, 1, false), (2, AT_ONCE_BYTES, false), (3, 1, false)]);
    for file in 1..=3 {
        assert_eq!(begun(&mut queue), [file]);
        queue.end(key_of(file));
    }
}

#[test]
fn only_small_seals_of_the_other_kind_run_beside_an_oversized_one() {
    let oversized = AT_ONCE_BYTES + 1;
    let mut queue = queue_of(&[(1, oversized, true), (2, 1, false), (3, oversized, false)]);
    assert_eq!(begun(&mut queue), [1, 2]);
    queue.end(key_of(2));
    assert_eq!(begun(&mut queue), [0; 0]);
    queue.end(key_of(1));
    assert_eq!(begun(&mut queue), [3]);
}

#[test]
fn an_oversized_automatic_seal_leaves_the_requested_ones_their_slots() {
    let mut queue = queue_of(&[(1, AT_ONCE_BYTES + 1, false), (2, 1, true), (3, 1, true)]);
    assert_eq!(begun(&mut queue), [2, 3, 1]);
    queue.push((key_of(4), FileId(4)), Seal::new(1, true));
    assert_eq!(begun(&mut queue), [4]);
}

#[test]
fn a_later_seal_that_hangs_stops_no_other_and_the_round_ends_with_it() {
    let mut queue = queue_of(&[(1, 1, false)]);
    let plan = |queue: &mut SealQueue, table: u64| {
        queue.push((key_of(table), FileId(table)), Seal::default());
        begun(queue)
    };
    assert_eq!(plan(&mut queue, 2), [1, 2]);
    queue.end(key_of(1));
    assert_eq!(plan(&mut queue, 3), [3]);
    queue.end(key_of(2));
    assert_eq!(plan(&mut queue, 4), [0; 0]);

    // Requested seals begin beside the last automatic one, but do not prolong the round.
    queue.push((key_of(5), FileId(5)), Seal::new(1, true));
    assert_eq!(begun(&mut queue), [5]);
    queue.end(key_of(3));
    queue.push((key_of(6), FileId(6)), Seal::new(1, true));
    assert_eq!(begun(&mut queue), [0; 0]);
}
