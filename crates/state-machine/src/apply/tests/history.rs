//! Tags and the times of changes.

use alluvium_types::codec::HISTORY_FORMAT;
use alluvium_types::{Maintenance, PolicySetting};

use super::*;

fn maintain(machine: &mut Machine, command: Maintenance) -> Outcome {
    machine.run(Command::Maintenance(command))
}

fn with_history() -> (Machine, DatasetKey) {
    let mut machine = Machine::new();
    maintain(&mut machine, Maintenance::RaiseFormat { format: HISTORY_FORMAT });
    let dataset = machine.register("t");
    (machine, dataset)
}

fn at_time(machine: &Machine, dataset: DatasetKey, time_ms: u64) -> Option<u64> {
    catalog::index_at_time(&machine.store, dataset, time_ms).expect("reads").map(|it| it.0)
}

#[test]
fn a_time_includes_all_changes_of_its_millisecond_and_none_that_are_expired_is_resolved() {
    let (mut machine, dataset) = with_history();
    let [first, _, third, fourth] = [2_000, 2_000, 3_000, 4_000].map(|now_ms| {
        machine.now_ms = now_ms;
        machine.append(dataset, 1).0
    });
    let times = [999, 1_999, 2_000, 2_999, 3_000, 4_000];
    let [never, newest] = [None, Some(u64::MAX)];
    let [a, b, c] = [first - 1, third - 1, fourth - 1].map(Some);
    assert_eq!(times.map(|it| at_time(&machine, dataset, it)), [never, a, b, b, c, newest]);
    machine.expire(dataset, third);
    assert_eq!(
        times.map(|it| at_time(&machine, dataset, it)),
        [never, never, never, never, c, newest]
    );
}

#[test]
fn expiry_deletes_more_times_than_one_page_has() {
    let (mut machine, dataset) = with_history();
    let index = codec::encode(&machine.last()).expect("encodes");
    let time = |time_ms| crate::Mutation {
        table: Table::ChangeTime,
        key: Key::change_time(dataset, time_ms),
        operation: crate::Operation::Put(index.clone()),
    };
    machine.commit_directly((2_000..4_100).map(time).collect());
    machine.now_ms = 5_000;
    let last = machine.append(dataset, 1);
    machine.expire(dataset, last.0);
    let left = catalog::change_times(&machine.store, dataset, 0, 10).expect("reads");
    assert_eq!(left, [(machine.now_ms, last)]);
    machine.run(Command::Drop(Drop { dataset }));
    machine.expire(dataset, machine.last().0);
    assert_eq!(catalog::change_times(&machine.store, dataset, 0, 10).expect("reads"), []);
}

#[test]
fn a_tag_holds_the_floor_against_a_retention_until_it_is_dropped() {
    let (mut machine, dataset) = with_history();
    let settings = vec![PolicySetting::Retention(Some(1_000))];
    maintain(&mut machine, Maintenance::SetPolicy { dataset, settings });
    maintain(&mut machine, Maintenance::CreateTag { name: "v1".to_owned(), index: None });
    let tagged = machine.last();
    let floor_later = |machine: &mut Machine| {
        for _ in 0..3 {
            machine.now_ms += 2_000;
            machine.append(dataset, 1);
            maintain(machine, Maintenance::EnforceRetention { dataset });
        }
        catalog::dataset(&machine.store, dataset, LogIndex::MAX)
            .expect("reads")
            .expect("live")
            .floor
    };
    assert_eq!(floor_later(&mut machine), tagged);
    maintain(&mut machine, Maintenance::DropTag { name: "v1".to_owned() });
    assert!(tagged < floor_later(&mut machine));
}
