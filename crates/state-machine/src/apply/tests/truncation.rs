//! Truncation, and the history that it keeps.

use alluvium_types::Step;

use super::transactions::append_of;
use super::*;

/// Returns the live files and the deltas that a query at `at` reads.
fn visible(machine: &Machine, dataset: DatasetKey, at: LogIndex) -> (Vec<FileId>, Vec<LogIndex>) {
    let files = catalog::current_files(&machine.store, dataset, at).expect("reads");
    let deltas = catalog::deltas_beside(&machine.store, dataset, &files, at).expect("reads");
    let live = files.iter().filter(|file| file.is_live()).map(|file| file.file);
    (live.collect(), deltas.into_iter().map(|(index, _)| index).collect())
}

#[test]
fn rows_in_every_stage_are_removed_and_stay_readable_in_the_past() {
    let mut machine = Machine::new();
    let dataset = machine.register("t");
    let live = machine.live_file(dataset, 2);
    let sealing = machine.append(dataset, 3);
    let planned = machine.seal(dataset);
    let unsealed = machine.append(dataset, 4);
    let source = machine.stage(dataset, 1, 5);
    let before = machine.last();
    machine.commit(vec![Step::Truncate(dataset), append_of(dataset, source)]);
    let at = machine.last();
    assert_eq!(visible(&machine, dataset, at), (vec![], vec![at]));
    assert_eq!(machine.delta_indexes(dataset), [sealing.0, unsealed.0, at.0], "the log keeps them");
    for file in [planned, FileId(at.0)] {
        assert_eq!(machine.attest(dataset, file, 0), Outcome::Attested { file });
        assert_eq!(visible(&machine, dataset, machine.last()), (vec![], vec![at]));
    }
    assert_eq!(visible(&machine, dataset, before), (vec![live], vec![sealing, unsealed]));
    assert_eq!(machine.sweepable(), []);
    machine.expire(dataset, machine.last().0);
    assert_eq!(machine.sweepable(), [live, planned, FileId(at.0)]);
}

#[test]
fn a_running_compaction_does_not_bring_the_rows_back() {
    let mut machine = Machine::new();
    let dataset = machine.register("t");
    let inputs = [machine.live_file(dataset, 2), machine.live_file(dataset, 2)];
    machine.compact(dataset, &inputs, machine.last());
    let output = FileId(machine.last().0);
    assert!(machine.file(dataset, output).is_some());
    machine.commit(vec![Step::Truncate(dataset)]);
    assert_eq!(machine.file(dataset, output), None);
    assert_eq!(visible(&machine, dataset, machine.last()), (vec![], vec![]));
}

#[test]
fn a_truncation_after_rows_of_its_own_entry_is_rejected() {
    let mut machine = Machine::new();
    let dataset = machine.register("t");
    let source = machine.stage(dataset, 1, 5);
    let outcome = machine.commit(vec![append_of(dataset, source), Step::Truncate(dataset)]);
    assert!(matches!(outcome, Outcome::Rejected(Rejection::Illegal { .. })), "{outcome:?}");
}
