//! Stream tables and consumers, against commands that the engine does not send.

use alluvium_types::{
    ConsumerAction, ConsumerChange, DefinitionFault, Evolve, Maintenance, RunSource, Step,
    StreamChange, StreamHeads, Transaction, VersionRun,
};

use super::*;
use crate::catalog::DeltaPositions;

const VERSION: SchemaVersion = SchemaVersion(2);

fn steps(machine: &mut Machine, steps: Vec<Step>) -> Outcome {
    machine.run(Command::Transaction(Transaction { steps }))
}

fn stream_table(machine: &mut Machine, name: &str) -> DatasetKey {
    let dataset = machine.register(name);
    let changes = vec![SchemaChange::Add(field("_position", DataType::Int64, true))];
    let enable = StreamChange::Enable { hash_key: [1; 32], is_start_free: false };
    let all = vec![Step::Evolve(Evolve { dataset, changes }), Step::Stream(dataset, enable)];
    assert_eq!(steps(machine, all), Outcome::Committed { steps: 2 });
    dataset
}

fn heads(runs: &[(u128, i64, i64)], is_numbered: bool) -> StreamHeads {
    let runs = runs.iter().map(|&(stream, first, last)| VersionRun { stream, first, last });
    StreamHeads { schema_version: VERSION, runs: RunSource::Inline(runs.collect()), is_numbered }
}

fn events(dataset: DatasetKey, rows: u32, heads: StreamHeads) -> Command {
    let source = RowSource::Inline { rows, rows_bytes: 4 };
    let write = RowWrite::Events(Append { dataset, schema_version: VERSION, source }, heads);
    Command::Keyed(KeyedWrite { write, unchanged: vec![], written: vec![], shares: vec![] })
}

fn add(
    machine: &mut Machine,
    dataset: DatasetKey,
    rows: u32,
    runs: &[(u128, i64, i64)],
) -> Outcome {
    machine.run_with(events(dataset, rows, heads(runs, false)), &Bytes::from_static(b"rows"))
}

fn fault(fault: DefinitionFault) -> Outcome {
    Outcome::Rejected(Rejection::Definition(fault))
}

fn count(machine: &Machine, table: Table) -> usize {
    catalog::keys(&machine.store, table, &Key::empty()).unwrap().len()
}

#[test]
fn rows_and_heads_change_together_or_not_at_all() {
    let mut machine = Machine::new();
    let table = stream_table(&mut machine, "a");
    assert_eq!(add(&mut machine, table, 3, &[(1, 1, 2), (2, 1, 1)]), Outcome::Appended { rows: 3 });
    let moved = DefinitionFault::HeadMoved { stream: 2, head: Some(1), is_numbered: false };
    assert_eq!(add(&mut machine, table, 2, &[(1, 3, 3), (2, 3, 3)]), fault(moved));
    let immutable = fault(DefinitionFault::Immutable("a".to_owned()));
    assert_eq!(add(&mut machine, table, 2, &[(1, 3, 3)]), immutable, "more rows than versions");
    let (plain, body) = append(table, VERSION, 1);
    assert_eq!(machine.run_with(plain, &body), immutable);
    assert_eq!(machine.run_with(tombstone(table), block(&[1]).as_bytes()), immutable);
    assert_eq!(steps(&mut machine, vec![Step::Truncate(table)]), immutable);
    let alone = Step::Stream(table, StreamChange::Append(heads(&[(1, 3, 3)], false)));
    assert!(matches!(steps(&mut machine, vec![alone]), Outcome::Rejected(_)));
    let twice = add(&mut machine, table, 2, &[(1, 3, 3), (1, 4, 4)]);
    assert!(matches!(twice, Outcome::Rejected(_)));

    assert_eq!(add(&mut machine, table, 1, &[(1, 3, 3)]), Outcome::Appended { rows: 1 });
    let positions = catalog::delta_positions(&machine.store, table, machine.last()).unwrap();
    assert_eq!(positions, DeltaPositions::From(4));
}

#[test]
fn only_a_conflict_of_chosen_versions_leaves_its_sequence_number_unused() {
    let mut machine = Machine::new();
    let (table, session) = (stream_table(&mut machine, "a"), machine.open_session(60_000));
    let mut send = |sequence, version, is_numbered, body: &'static [u8]| {
        let mut envelope =
            machine.envelope(events(table, 1, heads(&[(1, version, version)], is_numbered)));
        envelope.session = Some(SessionRef { id: session, sequence: Sequence(sequence) });
        machine.send(&envelope, &Bytes::from_static(body)).outcome
    };
    assert!(matches!(send(1, 2, true, b"two!"), Outcome::Rejected(Rejection::Definition(_))));
    assert_eq!(send(1, 1, true, b"one!"), Outcome::Appended { rows: 1 });
    assert!(matches!(send(2, 3, false, b"gap!"), Outcome::Rejected(Rejection::Definition(_))));
    assert!(matches!(
        send(2, 2, false, b"two!"),
        Outcome::Rejected(Rejection::SequenceConflict { .. })
    ));
}

#[test]
fn the_heads_of_a_dropped_table_are_swept_and_no_others() {
    let mut machine = Machine::new();
    let (dropped, kept) = (stream_table(&mut machine, "a"), stream_table(&mut machine, "b"));
    for table in [dropped, dropped, dropped, kept] {
        let before = count(&machine, Table::StreamHead) as u128;
        let runs = Vec::from_iter((before..before + 3_000).map(|stream| (stream, 1, 1)));
        assert_eq!(add(&mut machine, table, 3_000, &runs), Outcome::Appended { rows: 3_000 });
    }
    assert_eq!(machine.drop_dataset(dropped), Outcome::Dropped);
    for left in [12_000 - limits::HEADS_SWEPT_MAX, 3_000, 3_000] {
        machine.run(Command::Maintenance(Maintenance::SweepHeads));
        assert_eq!(count(&machine, Table::StreamHead), left);
    }
    assert_eq!([Table::RetiredHeads, Table::StreamTable].map(|it| count(&machine, it)), [0, 1]);
}

#[test]
fn a_consumer_holds_no_change_for_longer_than_its_hold() {
    let mut machine = Machine::new();
    let table = machine.register("a");
    let consumer = |change| vec![Step::Consumer("c".to_owned(), change)];
    let create = ConsumerChange::Create {
        tables: vec![table],
        needs_snapshot: false,
        hold_ms: 10_000,
        owner: None,
    };
    steps(&mut machine, consumer(create));
    let start = machine.last();
    let held = |machine: &Machine, now_ms| {
        catalog::holding_consumer(&machine.store, &machine.dataset(table), now_ms)
            .unwrap()
            .map(|it| it.1)
    };
    assert_eq!(held(&machine, 1_000_000), Some(start), "an idle table has nothing to release");
    machine.now_ms = 20_000;
    let first = machine.append(table, 1);
    machine.now_ms = 25_000;
    machine.append(table, 1);
    assert_eq!([29_999, 30_000].map(|it| held(&machine, it)), [Some(start), Some(first)]);
    assert!(matches!(machine.expire(table, first.0), Outcome::Rejected(_)));
    assert!(matches!(machine.drop_dataset(table), Outcome::Rejected(_)));

    let record = catalog::consumer(&machine.store, "c").unwrap().unwrap();
    assert_eq!(catalog::consumer_lag(&machine.store, &record, 26_000).unwrap().age_ms, 6_000);
    let advance =
        ConsumerChange::Alter(start, ConsumerAction::Advance { from: record.position, to: first });
    assert_eq!(steps(&mut machine, consumer(advance.clone())), Outcome::Committed { steps: 1 });
    assert_eq!(
        steps(&mut machine, consumer(advance)),
        fault(DefinitionFault::ConsumerMoved("c".to_owned()))
    );
    assert!(matches!(machine.expire(table, first.0), Outcome::Expired { .. }));
}

#[test]
fn a_name_with_a_space_does_not_lower_the_format_of_an_entry() {
    let drop = ConsumerChange::Alter(LogIndex(1), ConsumerAction::Drop);
    let steps = vec![Step::Create(register("a b")), Step::Consumer("c".to_owned(), drop)];
    assert_eq!(Command::Transaction(Transaction { steps }).format(), 15);
}
