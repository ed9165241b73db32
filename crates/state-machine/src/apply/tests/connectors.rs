//! Connectors and lineage.

use alluvium_types::limits::LINEAGE_MAX;
use alluvium_types::{
    Connector, ConnectorChange, Constraint, ConstraintKind, Definition, FollowChange, Object,
    Origin, OriginKind, PasswordRef, Progress, Property, SchemaConnector, Step, TableProgress,
    Verification,
};

use super::transactions::append_of;
use super::*;
use crate::record::FollowPhase;
use crate::{Key, Table};

fn connected() -> (Machine, DatasetKey) {
    let mut machine = Machine::new();
    let dataset = machine.register("t");
    let connector = Connector { url: "db".into(), password: PasswordRef::None, table: "t".into() };
    machine.commit(vec![Step::Connector(dataset, ConnectorChange::Create(connector))]);
    (machine, dataset)
}

#[test]
fn of_two_entries_from_one_position_the_second_is_rejected_with_its_rows() {
    let (mut machine, dataset) = connected();
    let read_at = machine.last();
    let mut advance = |upload, position: &str| {
        let rows = append_of(dataset, machine.stage(dataset, upload, 2));
        let progress = Progress::Advanced { position: position.to_owned(), rows: 2 };
        let step = Step::Connector(dataset, ConnectorChange::Progress(read_at, progress));
        machine.commit(vec![rows, step])
    };
    assert_eq!(advance(1, "first"), Outcome::Committed { steps: 2 });
    assert_rejected(advance(2, "second"), "table \"t\" has a connector that changed concurrently");
    let record = catalog::connector(&machine.store, dataset).expect("reads").expect("exists");
    assert_eq!(record.position.as_deref(), Some("first"));
    assert_eq!(machine.delta_indexes(dataset), [record.changed_at.0]);
}

#[test]
fn a_table_outlives_its_connector() {
    let (mut machine, dataset) = connected();
    assert_rejected(
        machine.drop_dataset(dataset),
        "table \"t\" has a connector; drop it first with `alluvium connector drop`",
    );
    machine.commit(vec![Step::Connector(dataset, ConnectorChange::Drop)]);
    assert_eq!(machine.drop_dataset(dataset), Outcome::Dropped);
}

#[test]
fn a_connector_and_a_check_exclude_each_other() {
    let (mut machine, dataset) = connected();
    let kind = ConstraintKind::Check("\"$1\" > 0".to_owned());
    let check = Constraint::new("positive".to_owned(), vec!["id".to_owned()], kind);
    let add = Definition::SetProperty(Object::Dataset(dataset), Property::AddConstraint(check));
    let refusal = &format!("illegal transaction command: {}", constraints::WITH_CONNECTOR);
    assert_rejected(machine.commit(vec![Step::Define(add.clone())]), refusal);
    machine.commit(vec![Step::Connector(dataset, ConnectorChange::Drop)]);
    assert_eq!(machine.commit(vec![Step::Define(add)]), Outcome::Committed { steps: 1 });
    let connector = Connector { url: "db".into(), password: PasswordRef::None, table: "t".into() };
    let create = Step::Connector(dataset, ConnectorChange::Create(connector));
    assert_rejected(machine.commit(vec![create]), refusal);
}

#[test]
fn only_the_newest_lineage_is_kept() {
    let mut machine = Machine::new();
    let dataset = machine.register("t");
    for rows in 0..=LINEAGE_MAX as u64 {
        let (kind, source) = (OriginKind::Load, "file".to_owned());
        let origin = Origin { kind, source, position: None, rows, personal: Vec::new() };
        machine.commit(vec![Step::Lineage(dataset, origin)]);
    }
    let kept = catalog::lineage(&machine.store, dataset).expect("reads");
    assert_eq!((kept.len(), kept[0].rows), (LINEAGE_MAX, 1));
}

fn follow(machine: &mut Machine, change: FollowChange) -> Outcome {
    machine.commit(vec![Step::Follow(change)])
}

#[test]
fn a_verification_settles_only_what_was_known_before_its_snapshot() {
    let (mut machine, dataset) = connected();
    let progress = |read_at, step| FollowChange::Progress(vec![(dataset, read_at, vec![step])]);
    let verified = |begun| {
        let result = Verification { begun, index: begun, rows: 1, differing_ranges: 1 };
        FollowChange::Verified { dataset, result, repairs: true }
    };
    let changed = "table \"t\" has a connector that changed concurrently";
    let created = machine.last();
    follow(&mut machine, progress(created, TableProgress::Copied));
    let copied = machine.last();
    assert_rejected(follow(&mut machine, verified(created)), changed);
    follow(&mut machine, progress(copied, TableProgress::Suspect { reason: String::new() }));
    let suspected = machine.last();
    follow(&mut machine, verified(copied));
    let state = catalog::followed(&machine.store, dataset).expect("reads");
    assert_eq!((state.suspect_at, state.phase), (Some(suspected), FollowPhase::Repairing));
    // The stream must not continue a table that is being repaired.
    assert_rejected(follow(&mut machine, progress(suspected, TableProgress::CaughtUp)), changed);
}

#[test]
fn a_schema_connector_does_not_add_a_dropped_table_again_and_leaves_no_record() {
    let mut machine = Machine::new();
    let (a, b, name) =
        (machine.register("a"), machine.register("b"), || "s".parse().expect("a name"));
    let connector = SchemaConnector {
        url: "db".into(),
        password: PasswordRef::None,
        schema: None,
        excluded: Vec::new(),
    };
    let add = |dataset, table: &str| FollowChange::AddTable {
        schema: name(),
        dataset,
        source_table: table.into(),
    };
    for change in [FollowChange::PutSchema(name(), connector), add(a, "a"), add(b, "b")] {
        assert_eq!(follow(&mut machine, change), Outcome::Committed { steps: 1 });
    }
    machine.commit(vec![Step::Connector(a, ConnectorChange::Drop)]);
    assert!(matches!(follow(&mut machine, add(a, "a")), Outcome::Rejected(_)));
    follow(&mut machine, FollowChange::DropSchema(name()));
    for table in [Table::Connector, Table::Follow, Table::SchemaConnector] {
        assert_eq!(catalog::keys(&machine.store, table, &Key::empty()).expect("reads"), []);
    }
}
