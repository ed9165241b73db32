//! Conflicts by key.

use alluvium_types::{KeySet, Share};

use super::*;

fn set(dataset: DatasetKey, keys: &[u8]) -> KeySet {
    KeySet::of(dataset, keys.iter().map(|key| [*key]))
}

fn command(dataset: DatasetKey, keys: &[u8], since: Option<LogIndex>) -> KeyedWrite {
    let source = RowSource::Inline { rows: 1, rows_bytes: 4 };
    let write = RowWrite::Append(Append { dataset, schema_version: SchemaVersion(1), source });
    let unchanged = since.map(|since| (set(dataset, keys), since)).into_iter().collect();
    KeyedWrite { write, unchanged, written: vec![set(dataset, keys)], shares: Vec::new() }
}

fn run(machine: &mut Machine, command: KeyedWrite) -> Outcome {
    machine.run_with(Command::Keyed(command), &Bytes::from_static(b"rows"))
}

const DONE: Outcome = Outcome::Appended { rows: 1 };

fn conflict(expected: LogIndex, actual: LogIndex) -> Outcome {
    Outcome::Rejected(Rejection::ExpectedIndex { expected, actual })
}

#[test]
fn only_a_later_write_to_the_same_key_of_the_same_table_conflicts() {
    let mut machine = Machine::new();
    let (a, b) = (machine.register("a"), machine.register("b"));
    assert_eq!(run(&mut machine, command(a, &[1, 2, 3], None)), DONE);
    let read = machine.last();
    assert_eq!(run(&mut machine, command(a, &[1], Some(read))), DONE);
    let first = machine.last();
    assert_eq!(run(&mut machine, command(b, &[2], None)), DONE);
    machine.seal(a);
    assert_eq!(run(&mut machine, command(a, &[2], Some(read))), DONE);
    assert_eq!(run(&mut machine, command(a, &[1, 3], Some(read))), conflict(read, first));
    // The rejected write has not changed key 3.
    assert_eq!(run(&mut machine, command(a, &[3], Some(read))), DONE);
    assert_eq!(run(&mut machine, command(a, &[1], Some(first))), DONE);
}

#[test]
fn a_tombstone_of_another_key_is_rejected() {
    let mut machine = Machine::new();
    let (dataset, schema_version) = (machine.register("a"), SchemaVersion(1));
    let own = catalog::schema(&machine.store, dataset, schema_version, LogIndex::MAX);
    let own = own.expect("reads");
    let other = Schema { key_columns: vec!["text".to_owned()], ..own.clone() };
    let mut retyped = own.clone();
    retyped.fields[0].data_type = DataType::Date32;
    let stale = Rejection::SchemaVersion { found: schema_version, current: schema_version };
    let stale = Outcome::Rejected(stale);
    let cases = [(other, stale.clone()), (retyped, stale), (own, Outcome::Tombstoned { keys: 1 })];
    for (key, expected) in cases {
        let source = TombstoneSource::Inline;
        let tombstone = Tombstone { dataset, source, predicate: None };
        let write = RowWrite::TombstoneOfKey { tombstone, schema_version, key };
        let keyed = Command::Keyed(KeyedWrite { write, ..command(dataset, &[], None) });
        assert_eq!(machine.run_with(keyed, block(&[1]).as_bytes()), expected);
    }
}

#[test]
fn a_change_that_declares_no_keys_conflicts_with_every_key() {
    let mut machine = Machine::new();
    let dataset = machine.register("a");
    let read = machine.last();
    let undeclared = machine.append(dataset, 1);
    assert_eq!(run(&mut machine, command(dataset, &[1], None)), DONE);
    assert_eq!(run(&mut machine, command(dataset, &[2], Some(read))), conflict(read, undeclared));
    assert_eq!(run(&mut machine, command(dataset, &[2], Some(undeclared))), DONE);
}

#[test]
fn a_write_whose_record_was_overwritten_conflicts_with_every_key() {
    let mut machine = Machine::new();
    let dataset = machine.register("a");
    let read = machine.last();
    assert_eq!(run(&mut machine, command(dataset, &[1], None)), DONE);
    let forgotten = machine.last();
    while machine.last().0 + 1 < forgotten.0 + limits::RECENT_WRITES {
        machine.commit_directly(Vec::new());
    }
    assert_eq!(run(&mut machine, command(dataset, &[2], Some(read))), DONE);
    assert_eq!(run(&mut machine, command(dataset, &[3], Some(read))), conflict(read, forgotten));
}

#[test]
fn malformed_key_sets_are_rejected() {
    let mut machine = Machine::new();
    let dataset = machine.register("a");
    let of = |hashes: Vec<u32>| KeySet { dataset, hashes };
    for written in [vec![of(vec![2, 1])], vec![of(vec![1]); 2], vec![of((0..257).collect())]] {
        let outcome = run(&mut machine, KeyedWrite { written, ..command(dataset, &[], None) });
        assert!(matches!(outcome, Outcome::Rejected(Rejection::Illegal { .. })), "{outcome:?}");
    }
}

#[test]
fn a_retry_is_the_same_command_with_or_without_keys() {
    let keyed = command(Machine::new().register("a"), &[1], Some(LogIndex(1)));
    let plain = keyed.write.command();
    assert_eq!(payload_hash(&Command::Keyed(keyed), b"rows"), payload_hash(&plain, b"rows"));
}

#[test]
fn a_combined_write_answers_each_share_or_none() {
    let mut machine = Machine::new();
    let (table, id) = (machine.register("a"), machine.open_session(0));
    let plain = command(table, &[], None);
    let share = |id, sequence| Share {
        session: SessionRef { id, sequence: Sequence(sequence) },
        payload_hash: payload_hash(&plain.write.command(), &[]),
        rows: 7,
    };
    let combined = |shares: &[Share]| KeyedWrite { shares: shares.to_vec(), ..plain.clone() };
    assert_eq!(run(&mut machine, combined(&[share(id, 1), share(id, 3)])), DONE);
    let first = Response { index: machine.last(), outcome: Outcome::Appended { rows: 7 } };
    assert_eq!(machine.in_session(id, 3, plain.write.command()), first);
    for other in [share(id, 1), share(id, 2), share(SessionId(999), 1)] {
        let before = machine.digest();
        let outcome = run(&mut machine, combined(&[share(id, 2), other]));
        assert!(matches!(outcome, Outcome::Rejected(_)), "{other:?}: {outcome:?}");
        assert_eq!(machine.digest(), before, "{other:?}");
    }
    assert_eq!(run(&mut machine, combined(&[share(id, 2)])), DONE);
}
