//! Compactions that sort.

use alluvium_parquet::{Projection, read_file};
use alluvium_state_machine::catalog;
use alluvium_types::{AttestOutcome, Command, Compact, LogIndex, Step, Transaction};
use bytes::Bytes;
use futures::executor::block_on;

use super::history::{make, rename};
use super::lake::{Lake, row, rows_of};
use crate::projection::Cut;
use crate::{Error, SortCache, write_slice};

/// Returns a lake with ten visible rows in two files, and a planned compaction.
fn compacting() -> Lake {
    let mut lake = Lake::clustered();
    for keys in [[9, 1, 5, 7, 3, 11], [4, 8, 2, 10, 6, 0]] {
        lake.append(&keys.map(|key| row(&[key], "same")));
        lake.seal();
        rename(&mut lake);
    }
    lake.tombstone(&[&[0], &[11]]);
    lake.plan_compaction();
    lake
}

#[test]
fn slices_are_in_order_become_live_together_and_do_not_depend_on_the_cache() {
    let (mut lake, cache) = (compacting(), SortCache::new(std::env::temp_dir()));
    while let Some(plan) = lake.next_slice() {
        assert_eq!(lake.live().len(), 2);
        lake.tombstone(&[&[u8::try_from(plan.earlier_slices().len()).expect("few")]]);
        let outcome =
            block_on(write_slice(&lake.context(), &plan, &cache, &|| false)).expect("made");
        assert_eq!(lake.make(&plan).expect("made again"), outcome);
        lake.attest(&plan, outcome);
        lake.check();
    }
    let keys = lake.live().into_iter().map(|file| {
        let batches = read_file(lake.bytes(&file), &Projection::All).expect("whole");
        Vec::from_iter(batches.iter().flat_map(rows_of).map(|row| row.0[0]))
    });
    assert_eq!(Vec::from_iter(keys), [vec![1, 2, 3], vec![4, 5, 6], vec![7, 8], vec![9, 10]]);
}

#[test]
fn the_last_slice_finds_a_wrong_earlier_one_and_all_are_discarded() {
    let mut lake = compacting();
    for nth in 0..3 {
        let plan = lake.next_slice().expect("planned");
        let Ok(AttestOutcome::Written(mut written)) = lake.make(&plan) else {
            panic!("not written")
        };
        written.row_hash_sum ^= u128::from(nth == 1);
        lake.attest(&plan, AttestOutcome::Written(written));
    }
    let last = lake.next_slice().expect("planned");
    assert!(matches!(lake.make(&last), Err(Error::Conservation { .. })));
    lake.attest(&last, AttestOutcome::Abandoned { reason: String::new() });
    let files = catalog::files(lake.store.as_ref(), lake.dataset, LogIndex::MAX).expect("reads");
    assert!(files.iter().all(|it| it.is_live() && it.reserved_by.is_none()), "{files:?}");
    assert_eq!(catalog::sweepable(lake.store.as_ref()).expect("reads").len(), 4);
    lake.check();
}

#[test]
fn outside_readers_get_no_version_from_before_the_loss_of_any_slice() {
    for (nth, is_removed) in (0..4).flat_map(|nth| [(nth, false), (nth, true)]) {
        let mut lake = compacting();
        let mut next = lake.next_slice();
        lake.append(&[row(&[99], "unsealed")]);
        while let Some(plan) = next {
            make(&mut lake, plan.file);
            next = lake.next_slice();
        }
        let has_version = |lake: &Lake| {
            Cut::new(lake.store.as_ref(), lake.dataset, lake.last()).expect("reads").is_some()
        };
        assert!(has_version(&lake));
        let (dataset, inputs) = (lake.dataset, vec![lake.live()[nth].file]);
        if is_removed {
            let steps = vec![Step::CopyOnWrite(dataset), Step::RemoveFiles(dataset, inputs)];
            lake.send(Command::Transaction(Transaction { steps }), &Bytes::new());
        } else {
            (1..=10).for_each(|key| lake.tombstone(&[&[key]]));
            lake.send(
                Command::Compact(Compact { dataset, inputs, cutoff: lake.last() }),
                &Bytes::new(),
            );
            let plan = lake.next_slice().expect("planned");
            make(&mut lake, plan.file);
        }
        assert!(!has_version(&lake), "slice {nth}");
    }
}
