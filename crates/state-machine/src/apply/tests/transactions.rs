//! Several things at one index.

use alluvium_types::{Incarnation, Stage, StageContent, Step, Transaction, UploadId};

use super::*;

impl Machine {
    pub(super) fn stage(&mut self, dataset: DatasetKey, upload: u128, rows: u32) -> RowSource {
        let (part, schema_version) = (0, SchemaVersion(1));
        let content = StageContent::Rows { schema_version, rows };
        let stage = Stage { dataset, upload: UploadId(upload), part, content };
        let outcome = self.run_with(Command::Stage(stage), &Bytes::from_static(b"rows"));
        assert_eq!(outcome, Outcome::Staged { upload: UploadId(upload), part });
        RowSource::Staged { upload: UploadId(upload), parts: 1, content_hash: 0 }
    }

    pub(super) fn commit(&mut self, steps: Vec<Step>) -> Outcome {
        self.run(Command::Transaction(Transaction { steps }))
    }

    fn rows_of(&self, dataset: DatasetKey) -> Vec<(LogIndex, u64)> {
        let deltas = catalog::deltas(&self.store, dataset, LogIndex::MAX).expect("readable");
        deltas.into_iter().map(|(index, delta)| (index, delta.rows)).collect()
    }
}

pub(super) fn append_of(dataset: DatasetKey, source: RowSource) -> Step {
    Step::Append(Append { dataset, schema_version: SchemaVersion(1), source })
}

#[test]
fn what_a_transaction_does_to_several_datasets_has_one_index() {
    let mut machine = Machine::new();
    let (left, right) = (machine.register("left"), machine.register("right"));
    let (one, two) = (machine.stage(left, 1, 2), machine.stage(right, 2, 3));
    let outcome = machine.commit(vec![append_of(left, one), append_of(right, two)]);
    assert_eq!(outcome, Outcome::Committed { steps: 2 });
    let at = machine.last();
    assert_eq!((machine.rows_of(left), machine.rows_of(right)), (vec![(at, 2)], vec![(at, 3)]));
}

#[test]
fn a_step_that_is_refused_leaves_nothing_of_the_others() {
    let mut machine = Machine::new();
    let (left, right) = (machine.register("left"), machine.register("right"));
    let changed_at = machine.last();
    let rows = machine.stage(left, 1, 2);
    let other = machine.append(right, 1);
    let condition = Step::Unchanged { dataset: right, changed_at };
    let made = Step::Create(register("new"));
    let outcome = machine.commit(vec![append_of(left, rows), made, condition]);
    let refused = Rejection::ExpectedIndex { expected: changed_at, actual: other };
    assert_eq!(outcome, Outcome::Rejected(refused));
    assert_eq!(machine.rows_of(left), []);
    let name = "new".parse().expect("legal");
    assert_eq!(catalog::find(&machine.store, &name, LogIndex::MAX).expect("readable"), None);
    // The upload is there for another try.
    let outcome = machine.commit(vec![append_of(left, rows)]);
    assert_eq!(outcome, Outcome::Committed { steps: 1 });
}

#[test]
fn a_dataset_and_its_first_rows_come_together() {
    let mut machine = Machine::new();
    let id = alluvium_types::DatasetId::of(&"new".parse().expect("legal"));
    let unmade = DatasetKey { id, incarnation: Incarnation::UNMADE };
    let rows = machine.stage(unmade, 1, 4);
    assert!(
        matches!(machine.commit(vec![append_of(unmade, rows)]), Outcome::Rejected(_)),
        "nothing made it"
    );
    let steps = vec![Step::Create(register("new")), append_of(unmade, rows)];
    assert_eq!(machine.commit(steps.clone()), Outcome::Committed { steps: 2 });
    let made = DatasetKey { id, incarnation: Incarnation(machine.last().0) };
    assert_eq!(machine.rows_of(made), [(machine.last(), 4)]);
    let actual = machine.last();
    let taken = Rejection::ExpectedIndex { expected: LogIndex(0), actual };
    assert_eq!(machine.commit(steps), Outcome::Rejected(taken));
}

#[test]
fn a_dataset_is_filled_by_one_step_alone() {
    let mut machine = Machine::new();
    let dataset = machine.register("once");
    let (one, two) = (machine.stage(dataset, 1, 2), machine.stage(dataset, 2, 3));
    let outcome = machine.commit(vec![append_of(dataset, one), append_of(dataset, two)]);
    assert!(matches!(outcome, Outcome::Rejected(Rejection::Illegal { .. })), "{outcome:?}");
    assert!(matches!(machine.commit(Vec::new()), Outcome::Rejected(Rejection::Illegal { .. })));
    let (command, _) = append(dataset, SchemaVersion(1), 1);
    let Command::Append(inline) = command else { unreachable!("an append") };
    let outcome = machine.commit(vec![Step::Append(inline)]);
    assert!(matches!(outcome, Outcome::Rejected(Rejection::Illegal { .. })), "there is no body");
}

#[test]
fn rows_replace_those_that_the_same_transaction_hides() {
    let mut machine = Machine::new();
    let dataset = machine.register("keyed");
    machine.upsert(dataset, &[1, 2]);
    let keys = block(&[1]);
    let stage = Stage { dataset, upload: UploadId(9), part: 0, content: StageContent::Keys };
    let staged = machine.run_with(Command::Stage(stage), keys.as_bytes());
    assert_eq!(staged, Outcome::Staged { upload: UploadId(9), part: 0 });
    let source = TombstoneSource::Staged { upload: UploadId(9), parts: 1, content_hash: 0 };
    let hide = Step::Tombstone(Tombstone { dataset, source, predicate: None });
    let rows = machine.stage(dataset, 10, 1);
    let outcome = machine.commit(vec![hide, append_of(dataset, rows)]);
    assert_eq!(outcome, Outcome::Committed { steps: 2 });
    let hidden = catalog::tombstones(&machine.store, dataset, LogIndex::MAX).expect("readable");
    assert_eq!(hidden.last().map(|(index, _)| *index), Some(machine.last()));
    assert_eq!(machine.rows_of(dataset).last(), Some(&(machine.last(), 1)));
}

#[test]
fn a_transaction_has_as_many_steps_as_the_limit_says() {
    let mut machine = Machine::new();
    let dataset = machine.register("a");
    let changed_at = machine.last();
    let unchanged = |count| vec![Step::Unchanged { dataset, changed_at }; count];
    let most = limits::TRANSACTION_STEPS_MAX;
    assert_eq!(machine.commit(unchanged(most)), Outcome::Committed { steps: 256 });
    let many = "illegal transaction command: it has 1 to 256 steps";
    assert_rejected(machine.commit(unchanged(most + 1)), many);
    assert_rejected(machine.commit(Vec::new()), many);
}
