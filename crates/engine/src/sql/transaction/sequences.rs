//! The sequences that a transaction creates or restarts. It counts them itself, and its commit
//! records how far it has got.

use std::sync::Arc;

use alluvium_query::{Counter, NewSequence};
use alluvium_state_machine::{Preview, catalog};
use alluvium_types::{
    Definition, Object, Property, SequenceChange, SequenceDefault, SequenceId, SequencePosition,
    Step,
};

use super::Transaction;
use super::define::CatalogStep;
use crate::error::Error;
use crate::sql::intake::is_temporary;

/// Returns the sequence that a step changes, and how.
pub(super) fn sequence_of(step: &Step) -> Option<(SequenceId, &SequenceChange)> {
    let Step::Define(Definition::Sequence(id, change)) = step else { return None };
    Some((*id, change))
}

impl Transaction {
    pub(super) fn create_sequence(&mut self, new: NewSequence) -> Result<(), Error> {
        let NewSequence { name, options, owner, default, .. } = new;
        if is_temporary(name.as_str()) {
            self.check_may_have_temporary()?;
        }
        let sequence = SequenceId(self.executor.cx.draw_number());
        let step = |change| Step::Define(Definition::Sequence(sequence, change));
        self.push(step(SequenceChange::Create(name, options)))?;
        let Some((dataset, column)) = owner else { return Ok(()) };
        self.expect(&self.table(dataset)?.record.name)?;
        self.push(step(SequenceChange::Own(Some((dataset, column.clone())))))?;
        let Some(identity) = default else { return Ok(()) };
        let default =
            Property::Default(column, Some(SequenceDefault::new(sequence, identity).stored()));
        self.push(Step::Define(Definition::SetProperty(Object::Dataset(dataset), default)))
    }

    /// Returns whether a step is of a temporary sequence.
    pub(super) fn is_of_temporary_sequence(&self, step: &Step) -> bool {
        sequence_of(step).is_some_and(|(id, change)| {
            matches!(change, SequenceChange::Create(name, _) if is_temporary(name.as_str()))
                || self.is_temporary_sequence(id)
        })
    }

    pub(super) fn is_temporary_sequence(&self, id: SequenceId) -> bool {
        self.steps
            .iter()
            .any(|it| it.is_temporary && sequence_of(&it.step).is_some_and(|it| it.0 == id))
    }

    /// Begins to count a sequence here if a step gives it a position.
    pub(super) fn start_counter(&mut self, step: &Step) -> Result<(), Error> {
        let Some((id, change)) = sequence_of(step) else { return Ok(()) };
        let position = match *change {
            SequenceChange::Create(_, options) => {
                SequencePosition { value: options.start, is_called: false }
            }
            SequenceChange::Set(position) | SequenceChange::Alter(_, Some(position)) => position,
            SequenceChange::Alter(_, None)
            | SequenceChange::Advance(_)
            | SequenceChange::ExpectNotPast(_)
            | SequenceChange::Rename(_)
            | SequenceChange::Own(_)
            | SequenceChange::Drop => return Ok(()),
        };
        // Others draw from the old position until the commit. If this moves the sequence forward,
        // they must not have reached the new one by then. A lone statement is ordered at its commit.
        if self.alone.is_none()
            && let Some(old) = catalog::sequence(self.executor.cx.view(), id)?
            && !old.options.is_past(old.position, position)
        {
            let condition = Definition::Sequence(id, SequenceChange::ExpectNotPast(position));
            let step = Step::Define(condition);
            self.steps.insert(0, CatalogStep { step, is_temporary: false, ends_at_commit: false });
        }
        Arc::make_mut(&mut self.pending).counters.insert(id, Counter::new(position));
        Ok(())
    }

    /// Checks the conditions on positions here if the cluster is being upgraded, and the log cannot.
    pub(super) async fn check_positions(&mut self) -> Result<(), Error> {
        let is_condition = |it: &CatalogStep| {
            matches!(sequence_of(&it.step), Some((_, SequenceChange::ExpectNotPast(_))))
        };
        let proposer = &self.executor.proposer;
        if !self.steps.iter().any(is_condition) || proposer.can_record_dependencies().await? {
            return Ok(());
        }
        let mut preview = Preview::new(proposer.linearizable().await?);
        for condition in self.steps.extract_if(.., |it| is_condition(it)) {
            if let Some(rejection) = preview.apply(proposer.names(), &condition.step)? {
                return Err(Error::Rejected(rejection));
            }
        }
        Ok(())
    }

    /// Adds the positions of the counters to the steps, each after the last one of its sequence.
    pub(super) fn note_counters(&mut self) -> Result<(), Error> {
        for (&id, counter) in &self.pending.counters {
            let position = *counter.position();
            let is_current =
                catalog::sequence(&self.catalog(), id)?.is_none_or(|it| it.position == position);
            let last = self
                .steps
                .iter()
                .rposition(|it| sequence_of(&it.step).is_some_and(|it| it.0 == id));
            if let Some(last) = last.filter(|last| !is_current && !self.steps[*last].is_temporary) {
                let step = Step::Define(Definition::Sequence(id, SequenceChange::Set(position)));
                // A sequence that a dropped table needs outlives `DROP SEQUENCE`.
                let place = last
                    + usize::from(
                        sequence_of(&self.steps[last].step)
                            .is_some_and(|it| *it.1 != SequenceChange::Drop),
                    );
                self.steps.insert(
                    place,
                    CatalogStep { step, is_temporary: false, ends_at_commit: false },
                );
            }
        }
        Ok(())
    }
}
