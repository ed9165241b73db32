//! A keyed write: checks that its keys are unchanged, runs the write, and records the keys that it
//! changed.

use std::collections::BTreeSet;

use alluvium_types::{
    Append, KeySet, KeyedWrite, Outcome, Rejection, RowWrite, StreamChange, Upsert, limits,
};

use super::draft::{Draft, Stop};
use super::{EntryRef, append, session, streams, tombstone, transaction, upsert};
use crate::catalog::{self, KeyCheck};
use crate::record::RecentWrite;
use crate::{Key, Table};

pub(super) fn apply(
    draft: &mut Draft<'_>,
    command: &KeyedWrite,
    entry: &EntryRef<'_>,
) -> Result<Outcome, Stop> {
    let body = entry.body;
    check_sets(draft, command.written.iter(), limits::WRITTEN_KEYS_MAX)?;
    check_sets(draft, command.unchanged.iter().map(|(keys, _)| keys), limits::UNCHANGED_KEYS_MAX)?;
    for (keys, since) in &command.unchanged {
        draft.live_dataset(keys.dataset)?;
        if let KeyCheck::ChangedAt(actual) = catalog::check_keys(draft.view(), keys, *since)? {
            return Err(Rejection::ExpectedIndex { expected: *since, actual }.into());
        }
    }
    let mut written = Vec::new();
    for keys in &command.written {
        written.push((keys.clone(), catalog::counters(draft.view(), keys.dataset)?.changed_at));
    }
    let outcome = match &command.write {
        RowWrite::Append(write) => append::apply(draft, write, body),
        RowWrite::Events(write, heads) => {
            streams::apply(draft, write.dataset, &StreamChange::Append(heads.clone()))?;
            append::apply(draft, write, body)
        }
        RowWrite::Requested { rows, is_upsert, heads, .. } => {
            let &Append { dataset, schema_version, source } = rows;
            if let Some(heads) = heads {
                streams::apply(draft, dataset, &StreamChange::Append(heads.clone()))?;
            }
            match is_upsert {
                true => upsert::apply(draft, &Upsert { dataset, schema_version, source }, body),
                false => append::apply(draft, rows, body),
            }
        }
        RowWrite::Upsert(write) => upsert::apply(draft, write, body),
        RowWrite::Tombstone(write) => tombstone::apply(draft, write, body),
        RowWrite::Transaction(write) => transaction::apply(draft, write),
        RowWrite::TombstoneOfKey { tombstone: write, schema_version, key } => {
            tombstone::check_key(draft, write.dataset, *schema_version, key)?;
            tombstone::apply(draft, write, body)
        }
    }?;
    if !written.is_empty() {
        let index = draft.index;
        draft.put(Table::RecentWrite, Key::recent_write(index), &RecentWrite { index, written })?;
    }
    answer_shares(draft, command, entry)?;
    Ok(outcome)
}

fn answer_shares(
    draft: &mut Draft<'_>,
    command: &KeyedWrite,
    entry: &EntryRef<'_>,
) -> Result<(), Stop> {
    if command.shares.is_empty() {
        return Ok(());
    }
    let is_valid =
        entry.envelope.session.is_none() && command.shares.len() <= limits::WRITTEN_KEYS_MAX;
    let outcome: fn(u64) -> Outcome = match &command.write {
        RowWrite::Append(_) | RowWrite::Events(..) if is_valid => |rows| Outcome::Appended { rows },
        RowWrite::Upsert(_) if is_valid => |rows| Outcome::Upserted { rows },
        RowWrite::Append(_)
        | RowWrite::Events(..)
        | RowWrite::Requested { .. }
        | RowWrite::Upsert(_)
        | RowWrite::Tombstone(_)
        | RowWrite::TombstoneOfKey { .. }
        | RowWrite::Transaction(_) => {
            return Err(
                draft.illegal("only an append or upsert without a session has shares, at most 256")
            );
        }
    };
    session::answer_shares(draft, &command.shares, &entry.envelope.actor, outcome)
}

fn check_sets<'a>(
    draft: &Draft<'_>,
    mut sets: impl Iterator<Item = &'a KeySet>,
    keys_max: usize,
) -> Result<(), Stop> {
    let (mut datasets, mut keys) = (BTreeSet::new(), 0);
    let is_valid = sets.all(|set| {
        keys += set.hashes.len().max(1);
        keys <= keys_max && datasets.insert(set.dataset) && set.hashes.is_sorted_by(|a, b| a < b)
    });
    match is_valid {
        true => Ok(()),
        false => Err(draft.illegal("its key sets are too large, repeated or not sorted")),
    }
}
