//! Materialized views, against commands that the engine does not send.

use alluvium_types::{DefinitionFault, MaterializedViewChange, Step, Transaction, ViewRefresh};

use super::*;
use crate::workload::materialized::creation;

fn commit(machine: &mut Machine, steps: Vec<Step>) -> Outcome {
    machine.run(Command::Transaction(Transaction { steps }))
}

/// Returns a source and its view.
fn create(machine: &mut Machine) -> [DatasetKey; 2] {
    let source = machine.register("source");
    let steps = creation(register("view"), &machine.dataset(source));
    assert_eq!(commit(machine, steps), Outcome::Committed { steps: 2 });
    [source, catalog::materialized_views(&machine.store).unwrap()[0].key()]
}

fn refresh(machine: &mut Machine, view: DatasetKey, read_at: LogIndex) -> Outcome {
    let mut refresh = ViewRefresh::default();
    refresh.read_at = read_at;
    let step = Step::MaterializedView(view, MaterializedViewChange::Refresh(refresh));
    commit(machine, vec![step, Step::Truncate(view)])
}

fn position(machine: &Machine, view: DatasetKey) -> Option<LogIndex> {
    catalog::materialized_view(&machine.store, view).unwrap().unwrap().progress.position
}

#[test]
fn only_one_refresh_of_a_snapshot_changes_the_rows() {
    let mut machine = Machine::new();
    let [source, view] = create(&mut machine);
    let reason = DefinitionFault::ONLY_REFRESHED.to_owned();
    let refused = DefinitionFault::MaterializedView("totals".to_owned(), reason);
    let refused = Outcome::Rejected(Rejection::Definition(refused));
    let (rows, body) = append(view, SchemaVersion(1), 1);
    assert_eq!(machine.run_with(rows, &body), refused);
    assert_eq!(commit(&mut machine, vec![Step::Truncate(view)]), refused);

    let snapshot = machine.last();
    machine.append(source, 1);
    assert_eq!(refresh(&mut machine, view, snapshot), Outcome::Committed { steps: 2 });
    let conflict = Rejection::ExpectedIndex { expected: snapshot, actual: machine.last() };
    assert_eq!(refresh(&mut machine, view, snapshot), Outcome::Rejected(conflict));
    assert_eq!(position(&machine, view), Some(snapshot));
}

#[test]
fn a_view_holds_history_only_while_it_is_behind() {
    let mut machine = Machine::new();
    let [source, view] = create(&mut machine);
    let snapshot = machine.last();
    refresh(&mut machine, view, snapshot);
    let appended = machine.append(source, 1);
    let file = machine.seal(source);
    machine.attest(source, file, 0);
    let floor = machine.last();
    assert!(matches!(machine.expire(source, floor.0), Outcome::Rejected(_)));

    refresh(&mut machine, view, appended);
    assert!(!matches!(machine.expire(source, floor.0), Outcome::Rejected(_)));
    assert_eq!(position(&machine, view), Some(machine.last()));
}
