//! Transaction: several things at one index, all of them or none.
//!
//! It must not let a step undo another: whatever happens to a dataset in an entry has one index. Invariant: a dataset gets
//! rows at most once, and hidden keys at most once, so that no record is written over.

use std::collections::BTreeSet;

use alluvium_types::{
    Append, DatasetKey, Incarnation, LogIndex, Outcome, Register, Rejection, Step, Transaction,
    limits,
};
use bytes::Bytes;

use crate::catalog;

use super::draft::{Draft, Stop};
use super::{
    append, connector, drop_dataset, indexes, lineage, register, tombstone, truncate, upsert,
};

/// The rows and keys of a transaction are in uploads.
const NO_BODY: Bytes = Bytes::new();

pub(super) fn apply(draft: &mut Draft<'_>, command: &Transaction) -> Result<Outcome, Stop> {
    check(draft, &command.steps)?;
    for step in &command.steps {
        match step {
            Step::Unchanged { dataset, changed_at } => unchanged(draft, *dataset, *changed_at),
            Step::Create(command) => {
                check_absent(draft, command)?;
                register::apply(draft, command).map(drop)
            }
            Step::CreateWith(command) => {
                check_absent(draft, &command.register)?;
                register::apply_with(draft, command).map(drop)
            }
            Step::Tombstone(command) => tombstone::apply(draft, command, &NO_BODY).map(drop),
            Step::Append(command) => add(draft, command),
            Step::CreateIndex(dataset, index) => {
                indexes::create(draft, resolved(draft, *dataset), index).map(drop)
            }
            Step::Drop(command) => drop_dataset::apply(draft, command).map(drop),
            Step::Truncate(dataset) => truncate::apply(draft, *dataset),
            Step::Upsert(command) => upsert::apply(draft, command, &NO_BODY).map(drop),
            Step::Lineage(dataset, origin) => lineage::apply(draft, *dataset, origin),
            Step::Connector(dataset, change) => {
                connector::apply(draft, resolved(draft, *dataset), change)
            }
        }?;
    }
    let steps = u32::try_from(command.steps.len()).expect("steps are few");
    Ok(Outcome::Committed { steps })
}

fn check(draft: &Draft<'_>, steps: &[Step]) -> Result<(), Stop> {
    if steps.is_empty() || limits::TRANSACTION_STEPS_MAX < steps.len() {
        return Err(draft.illegal("it has 1 to 256 steps"));
    }
    let (mut filled, mut hidden) = (BTreeSet::new(), BTreeSet::new());
    let is_first = steps.iter().all(|step| match step {
        Step::Append(append) => filled.insert(append.dataset),
        Step::Tombstone(tombstone) => hidden.insert(tombstone.dataset),
        Step::Upsert(upsert) => filled.insert(upsert.dataset) && hidden.insert(upsert.dataset),
        Step::Truncate(dataset) => !filled.contains(dataset) && !hidden.contains(dataset),
        Step::Unchanged { .. }
        | Step::Lineage(..)
        | Step::Connector(..)
        | Step::Create(_)
        | Step::CreateWith(_)
        | Step::CreateIndex(..)
        | Step::Drop(_) => true,
    });
    match is_first {
        true => Ok(()),
        false => Err(draft.illegal("a dataset gets rows in one step, and hidden keys in one")),
    }
}

fn unchanged(draft: &Draft<'_>, dataset: DatasetKey, expected: LogIndex) -> Result<(), Stop> {
    draft.live_dataset(dataset)?;
    let actual = catalog::counters(draft.view(), dataset)?.changed_at;
    match actual == expected {
        true => Ok(()),
        false => Err(Rejection::ExpectedIndex { expected, actual }.into()),
    }
}

fn check_absent(draft: &Draft<'_>, command: &Register) -> Result<(), Stop> {
    if let Some(found) = catalog::find(draft.view(), &command.name, LogIndex::MAX)? {
        let actual = catalog::counters(draft.view(), found.dataset)?.changed_at;
        return Err(Rejection::ExpectedIndex { expected: LogIndex(0), actual }.into());
    }
    Ok(())
}

fn resolved(draft: &Draft<'_>, mut dataset: DatasetKey) -> DatasetKey {
    if dataset.incarnation == Incarnation::UNMADE {
        // Only a step of this entry can have made it.
        dataset.incarnation = Incarnation(draft.index.0);
    }
    dataset
}

fn add(draft: &mut Draft<'_>, command: &Append) -> Result<(), Stop> {
    let record = draft.live_dataset(resolved(draft, command.dataset))?;
    append::add(draft, &record, command, &NO_BODY).map(drop)
}
