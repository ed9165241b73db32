//! A transaction: several steps that take effect atomically at one index.
//!
//! Invariant: a dataset gets rows at most once and hidden keys at most once, because a second step
//! would overwrite the record of the first.

use std::collections::BTreeSet;

use alluvium_types::{
    Append, CatalogChange, Command, DatasetKey, Evolve, Incarnation, KeyedWrite, LogIndex, Outcome,
    Register, Rejection, Reshape, RowSource, RowWrite, SchemaVersion, Step, Transaction, limits,
};
use bytes::Bytes;

use crate::catalog;

use super::draft::{Draft, Stop};
use super::upload::{self, UploadKind};
use super::{
    append, catalog_change, connector, define, drop_dataset, evolve, indexes, lineage,
    materialized, register, reservation, tombstone, truncate, upsert,
};

/// The rows and keys of a transaction are in uploads.
const NO_BODY: Bytes = Bytes::new();

pub(super) fn apply(draft: &mut Draft<'_>, command: &Transaction) -> Result<Outcome, Stop> {
    note_reserved(draft, &command.steps)?;
    check(draft, &command.steps)?;
    for step in &command.steps {
        match step {
            Step::Unchanged { dataset, changed_at } => unchanged(draft, *dataset, *changed_at),
            Step::AllUnchanged(tables) => {
                tables.iter().try_for_each(|&(dataset, at)| unchanged(draft, dataset, at))
            }
            Step::Create(command) => {
                check_absent(draft, command, None)?;
                register::apply(draft, command, None).map(drop)
            }
            Step::CreateWith(command) => {
                check_absent(draft, &command.register, None)?;
                register::apply_with(draft, command, None).map(drop)
            }
            Step::Tombstone(command) => tombstone::apply(draft, command, &NO_BODY).map(drop),
            Step::Append(command) => add(draft, command),
            Step::CreateIndex(dataset, index) => {
                indexes::create(draft, draft.resolved(*dataset), index).map(drop)
            }
            Step::Drop(command) => {
                let dataset = draft.resolved(command.dataset);
                drop_dataset::apply(draft, &alluvium_types::Drop { dataset }).map(drop)
            }
            Step::Truncate(dataset) => truncate::apply(draft, *dataset),
            Step::Upsert(command) => upsert::apply(draft, command, &NO_BODY).map(drop),
            Step::Lineage(dataset, origin) => {
                lineage::apply(draft, draft.resolved(*dataset), origin)
            }
            Step::Connector(dataset, change) => {
                connector::apply(draft, draft.resolved(*dataset), change)
            }
            Step::Catalog(change) => {
                if let CatalogChange::RegisterOn { branch, table } = change {
                    check_absent(draft, &table.register, Some(branch))?;
                }
                catalog_change::apply(draft, change).map(drop)
            }
            Step::Evolve(command) => {
                let dataset = draft.resolved(command.dataset);
                evolve::apply(draft, &Evolve { dataset, ..command.clone() }).map(drop)
            }
            Step::Fill(command) => fill(draft, command),
            Step::NotErased { dataset, since } => {
                super::erasure::check_none_since(draft, *dataset, *since)
            }
            Step::Define(definition) => define::apply(draft, definition),
            Step::RemoveFiles(dataset, files) => truncate::remove_files(draft, *dataset, files),
            Step::Adopt(command) => reservation::adopt(draft, command),
            Step::CopyOnWrite(dataset) => truncate::mark_copy(draft, *dataset),
            Step::Follow(change) => super::follow::apply(draft, change),
            Step::Reshape(command) => super::reshape::apply(draft, command),
            Step::LockRows(locks) => super::locks::rows(draft, locks),
            Step::Stream(dataset, change) => super::streams::apply(draft, *dataset, change),
            Step::Consumer(name, change) => super::consumers::apply(draft, name, change),
            Step::MaterializedView(dataset, change) => materialized::apply(draft, *dataset, change),
            Step::Report(_) | Step::Request(_) => Ok(()),
        }?;
    }
    if let Some(Step::Report(rows)) = command.steps.last() {
        return Ok(Outcome::Upserted { rows: *rows });
    }
    let steps = u32::try_from(command.steps.len()).expect("steps are few");
    Ok(Outcome::Committed { steps })
}

fn note_reserved(draft: &mut Draft<'_>, steps: &[Step]) -> Result<(), Stop> {
    for step in steps {
        if let Step::Adopt(Append { dataset, .. }) = *step
            && reservation::find(draft, dataset)?.is_some()
        {
            draft.reserved.push(dataset);
        }
    }
    Ok(())
}

/// Returns the hash of its [`Step::Request`], if it has one.
#[expect(clippy::wildcard_enum_match_arm, reason = "only one step has it")]
pub(super) fn request_hash(transaction: &Transaction) -> Option<u128> {
    transaction.steps.iter().find_map(|step| match step {
        Step::Request(hash) => Some(*hash),
        _ => None,
    })
}

/// Returns whether a command is a transaction that ends in a [`Step::Report`].
pub(super) fn is_statement(command: &Command) -> bool {
    let (Command::Transaction(transaction)
    | Command::Keyed(KeyedWrite { write: RowWrite::Transaction(transaction), .. })) = command
    else {
        return false;
    };
    matches!(transaction.steps.last(), Some(Step::Report(_)))
}

fn check(draft: &Draft<'_>, steps: &[Step]) -> Result<(), Stop> {
    if steps.is_empty() || limits::TRANSACTION_STEPS_MAX < steps.len() {
        return Err(draft.illegal("it has 1 to 256 steps"));
    }
    let (mut filled, mut hidden) = (BTreeSet::new(), BTreeSet::new());
    let is_first = steps.iter().all(|step| match step {
        Step::Append(append) | Step::Fill(append) => filled.insert(append.dataset),
        Step::Adopt(Append { dataset, .. }) => {
            let unmade = DatasetKey { incarnation: Incarnation::UNMADE, ..*dataset };
            filled.insert(*dataset) && (!draft.reserved.contains(dataset) || filled.insert(unmade))
        }
        // Each of these plans the seal of the rows that the dataset has so far.
        Step::Evolve(Evolve { dataset, .. })
        | Step::Reshape(Reshape { dataset, .. })
        | Step::Catalog(CatalogChange::Trash { dataset, .. }) => !filled.contains(dataset),
        Step::Tombstone(tombstone) => hidden.insert(tombstone.dataset),
        Step::Upsert(upsert) => filled.insert(upsert.dataset) && hidden.insert(upsert.dataset),
        Step::Truncate(dataset) | Step::RemoveFiles(dataset, _) | Step::Stream(dataset, _) => {
            !filled.contains(dataset) && !hidden.contains(dataset)
        }
        Step::Unchanged { .. }
        | Step::AllUnchanged(_)
        | Step::Define(_)
        | Step::CopyOnWrite(_)
        | Step::Follow(_)
        | Step::LockRows(_)
        | Step::Consumer(..)
        | Step::MaterializedView(..)
        | Step::Report(_)
        | Step::Request(_)
        | Step::NotErased { .. }
        | Step::Lineage(..)
        | Step::Connector(..)
        | Step::Catalog(_)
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

pub(super) fn check_absent(
    draft: &Draft<'_>,
    command: &Register,
    branch: Option<&str>,
) -> Result<(), Stop> {
    match draft.changed_at(branch, &command.name)? {
        LogIndex(0) => Ok(()),
        actual => Err(Rejection::ExpectedIndex { expected: LogIndex(0), actual }.into()),
    }
}

fn fill(draft: &mut Draft<'_>, command: &Append) -> Result<(), Stop> {
    let record = draft.live_dataset(draft.resolved(command.dataset))?;
    append::check_version(&record, command.schema_version)?;
    let RowSource::Staged { upload, parts, .. } = command.source else {
        return Err(draft.illegal("the rows of a transaction must be staged"));
    };
    let staged = DatasetKey { incarnation: Incarnation::UNMADE, ..command.dataset };
    let taken = upload::take(draft, upload, parts, staged, UploadKind::Rows(SchemaVersion(1)))?;
    append::add_delta(draft, &record, taken.entries, 0).map(drop)
}

fn add(draft: &mut Draft<'_>, command: &Append) -> Result<(), Stop> {
    let record = draft.live_dataset(draft.resolved(command.dataset))?;
    append::add(draft, &record, command, &NO_BODY).map(drop)
}
