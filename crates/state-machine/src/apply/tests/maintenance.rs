//! The cluster format, and retention.

use alluvium_types::{Entry, Maintenance, PolicySetting};

use super::*;

fn snapshot_version(machine: &Machine) -> u16 {
    let mut snapshot = Vec::new();
    machine.store.export(&mut snapshot).expect("exports");
    let restored = MemoryStore::new();
    restored.import(&mut snapshot.as_slice()).expect("imports");
    assert_eq!(catalog::format(&restored).ok(), catalog::format(&machine.store).ok());
    u16::from_le_bytes([snapshot[4], snapshot[5]])
}

fn with_writer(name: &str, writer_version: u16) -> Command {
    let mut command = register(name);
    command.options.recipe.writer_version = writer_version;
    Command::Register(command)
}

#[test]
fn the_first_entry_of_a_newer_format_raises_the_cluster_format_and_snapshots_carry_it() {
    let raise = |format| Command::Maintenance(Maintenance::RaiseFormat { format });
    for (command, format, version) in [
        (raise(8), 8, 2),
        (with_writer("b", 2), 8, 2),
        (raise(9), 9, 3),
        (with_writer("b", 3), 10, 4),
        (with_writer("b", 4), 11, 5),
    ] {
        let mut machine = Machine::new();
        machine.register("a");
        assert_eq!(
            (catalog::format(&machine.store).ok(), snapshot_version(&machine)),
            (Some(7), 1)
        );
        let entry = Entry::command(&machine.envelope(command.clone()), &[]).expect("small");
        assert_eq!(entry.format(), format);
        machine.run(command);
        assert_eq!(
            (catalog::format(&machine.store).ok(), snapshot_version(&machine)),
            (Some(format), version)
        );
    }
}

#[test]
fn a_register_that_is_repeated_with_a_newer_writer_finds_its_table() {
    let mut machine = Machine::new();
    let session = machine.open_session(0);
    let first = machine.in_session(session, 1, with_writer("a", 1));
    assert_eq!(machine.in_session(session, 1, with_writer("a", 2)), first);
    let again = machine.run(with_writer("a", 2));
    let Outcome::Registered { dataset, existing: true, .. } = again else { panic!("{again:?}") };
    assert_eq!(machine.dataset(dataset).options.recipe.writer_version, 1);
}

#[test]
fn retention_expires_only_what_is_older_and_conflicts_with_no_writer() {
    let mut machine = Machine::new();
    let dataset = machine.register("a");
    let enforce = || Command::Maintenance(Maintenance::EnforceRetention { dataset });
    let input = machine.live_file(dataset, 3);
    let settings = vec![PolicySetting::Retention(Some(60_000))];
    machine.run(Command::Maintenance(Maintenance::SetPolicy { dataset, settings }));
    let set_at = LogIndex(machine.last().0 - 1);
    machine.compact(dataset, &[input], machine.last());
    machine.attest(dataset, FileId(machine.last().0), 0);
    let (compacted_at, changed_at) = (machine.last(), machine.append(dataset, 1));
    let mut floor_after = |ms| {
        machine.now_ms += ms;
        machine.run(enforce());
        (machine.dataset(dataset).floor, machine.sweepable())
    };
    assert_eq!(floor_after(59_999), (LogIndex(0), vec![]));
    assert_eq!(floor_after(1), (set_at, vec![]), "the input was live a minute ago");
    let (floor, swept) = floor_after(60_000);
    assert!(compacted_at <= floor);
    assert_eq!(swept, [input]);
    assert_eq!(catalog::counters(&machine.store, dataset).expect("reads").changed_at, changed_at);
}

#[test]
fn without_a_retention_nothing_expires() {
    let mut machine = Machine::new();
    let dataset = machine.register("a");
    for retention in [Some(1_000), None] {
        let settings = vec![PolicySetting::Retention(retention)];
        machine.run(Command::Maintenance(Maintenance::SetPolicy { dataset, settings }));
    }
    machine.now_ms += 1_000_000;
    machine.run(Command::Maintenance(Maintenance::EnforceRetention { dataset }));
    assert_eq!(machine.dataset(dataset).floor, LogIndex(0));
}
