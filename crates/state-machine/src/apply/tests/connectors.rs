//! Connectors and lineage.

use alluvium_types::limits::LINEAGE_MAX;
use alluvium_types::{Connector, ConnectorChange, Origin, OriginKind, PasswordRef, Progress, Step};

use super::transactions::append_of;
use super::*;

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
