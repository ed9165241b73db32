//! Random constraints, reshapes, sequences and locks.

use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::{
    AdvisoryKey, AdvisoryLocks, Allocation, ColumnChange, Command, Constraint, ConstraintKind,
    DatasetKey, Definition, KeySet, LockMode, LogIndex, Maintenance, Object, Property, Reshape,
    RowLocks, SequenceChange, SequenceDefault, SequenceId, SequenceOptions, SequencePosition, Step,
    Transaction,
};

use super::Workload;
use crate::{View, ViewError, catalog};

const OPTIONS: SequenceOptions =
    SequenceOptions { bits: 16, increment: 2, min: 1, max: 9, start: 1, cache: 1, cycles: true };

impl Workload {
    pub(super) fn constraint_change(
        &mut self,
        view: &dyn View,
        dataset: DatasetKey,
        index: LogIndex,
    ) -> Result<Command, ViewError> {
        let set = |it| Step::Define(Definition::SetProperty(Object::Dataset(dataset), it));
        let (sequence, column) = (SequenceId(self.prng.below(2)), || "text".to_owned());
        let change = |it| Step::Define(Definition::Sequence(sequence, it));
        let mode = if self.prng.one_in(2) { LockMode::Shared } else { LockMode::Exclusive };
        let steps = match (self.prng.below(9), catalog::sequence(view, sequence)?) {
            (0, _) => {
                let kind = ConstraintKind::Unique { is_index: false };
                let unique = Constraint::new("one".to_owned(), vec![column()], kind);
                vec![
                    Step::Reshape(Reshape { dataset, change: None }),
                    set(Property::AddConstraint(unique)),
                ]
            }
            (1, _) => vec![set(Property::DropConstraint("one".to_owned()))],
            (2, _) => {
                let change = Some(match self.prng.one_in(2) {
                    is_on if DEPENDENCY_FORMAT <= self.format && index.0.is_multiple_of(3) => {
                        ColumnChange::Enforced(is_on)
                    }
                    is_on if DEPENDENCY_FORMAT <= self.format && index.0.is_multiple_of(5) => {
                        match is_on {
                            true => ColumnChange::Computed(column()),
                            false => ColumnChange::MaybeComputed(column()),
                        }
                    }
                    is_on => ColumnChange::Nullable(column(), is_on),
                });
                vec![Step::Reshape(Reshape { dataset, change })]
            }
            (3, _) => {
                let (keys, since) = (KeySet { dataset, hashes: vec![7] }, LogIndex(index.0 / 2));
                vec![Step::LockRows(RowLocks { keys, mode, since })]
            }
            (4, _) => return Ok(self.advisory_locks(mode, index)),
            (_, None) => {
                let name = format!("numbers{}", sequence.0).parse().expect("the name is legal");
                let default = SequenceDefault::new(sequence, None).stored();
                vec![
                    change(SequenceChange::Create(name, OPTIONS)),
                    change(SequenceChange::Own(Some((dataset, column())))),
                    set(Property::Default(column(), Some(default))),
                ]
            }
            (5, Some(_)) => {
                vec![set(Property::Default(column(), None)), change(SequenceChange::Drop)]
            }
            (6, Some(it)) if DEPENDENCY_FORMAT <= self.format && self.prng.one_in(2) => {
                let to = SequencePosition { value: 5, ..it.position };
                vec![change(SequenceChange::ExpectNotPast(to)), change(SequenceChange::Set(to))]
            }
            (count, Some(it)) => {
                let asked = Allocation {
                    sequence,
                    changed_at: it.changed_at,
                    after: it.position,
                    count: count - 5,
                };
                return Ok(Command::Maintenance(Maintenance::Allocate(asked)));
            }
        };
        Ok(Command::Transaction(Transaction { steps }))
    }

    fn advisory_locks(&mut self, mode: LockMode, index: LogIndex) -> Command {
        let (holder, is_holding) = (self.prng.below(3).into(), self.prng.one_in(4));
        let lock = self.prng.one_in(2).then_some((AdvisoryKey::One(1), mode));
        Command::Maintenance(Maintenance::Lock(AdvisoryLocks {
            holder,
            serial: index.0,
            is_holding,
            locks: lock.into_iter().collect(),
            lease_ms: 30_000,
        }))
    }
}
