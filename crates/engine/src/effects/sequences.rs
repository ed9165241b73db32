//! The values of sequences. A node takes them from blocks that it allocates through the log (ADR 0079).
//!
//! A block is twice as large as the last if that was used up within a second, and otherwise has the
//! least size. So a rarely used sequence has no gaps, and a busy one costs few entries.
//!
//! Of an ordered sequence, a node uses its block only until another node has allocated a later one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use alluvium_query::Pending;
use alluvium_state_machine::record::SequenceRecord;
use alluvium_state_machine::{Previewed, View, catalog};
use alluvium_types::{
    Allocation, Command, Definition, DefinitionFault, LogIndex, Maintenance, Rejection,
    SequenceChange, SequenceId, SequenceOptions, SequencePosition, Step, Transaction,
};
use tokio::sync::OwnedMutexGuard;

use super::ClientEffects;
use crate::api::Caller;
use crate::error::Error;

const BLOCK_VALUES_MAX: u64 = 65_536;
const BUSY_NS: u64 = 1_000_000_000;
/// How often in a row another node may allocate first.
const TRIES_MAX: u32 = 64;

/// Locked during an allocation, so that concurrent statements wait for that one.
type SharedBlock = Arc<tokio::sync::Mutex<Block>>;

/// A node's block of each sequence.
#[derive(Debug, Default)]
pub(super) struct Blocks(Mutex<BTreeMap<SequenceId, SharedBlock>>);

#[derive(Debug, Default)]
struct Block {
    /// It is valid while the sequence's record has this index.
    changed_at: LogIndex,
    values: Values,
    last: i64,
    size: u64,
    allocated_at_ns: u64,
}

/// Values with equal differences.
#[derive(Debug, Default)]
struct Values {
    next: i64,
    increment: i64,
    left: u64,
}

impl Values {
    fn between(
        (first, last): (i64, i64),
        SequenceOptions { increment, .. }: SequenceOptions,
    ) -> Self {
        Self { next: first, increment, left: first.abs_diff(last) / increment.unsigned_abs() + 1 }
    }
}

impl Iterator for Values {
    type Item = i64;

    fn next(&mut self) -> Option<i64> {
        self.left = self.left.checked_sub(1)?;
        let next = self.next.wrapping_add(self.increment);
        Some(std::mem::replace(&mut self.next, next))
    }
}

fn record_of(view: &dyn View, id: SequenceId) -> Result<SequenceRecord, Error> {
    let message = || "the sequence of a default has been dropped; set another default".to_owned();
    Ok(catalog::sequence(view, id)?
        .ok_or_else(|| alluvium_query::Error::refused("42P01", message()))?)
}

fn next_block(
    record: &SequenceRecord,
    after: SequencePosition,
    count: u64,
) -> Result<(i64, i64), Error> {
    let SequenceOptions { increment, min, max, .. } = record.options;
    let exhausted = || {
        let (bound, value) = if increment < 0 { ("minimum", min) } else { ("maximum", max) };
        format!("sequence \"{}\" has reached its {bound} value ({value})", record.name)
    };
    Ok(record
        .options
        .block_after(after, count)
        .ok_or_else(|| alluvium_query::Error::refused("2200H", exhausted()))?)
}

impl ClientEffects {
    pub(crate) async fn next_values(
        &self,
        seen: &Pending,
        id: SequenceId,
        count: usize,
    ) -> Result<Vec<i64>, Error> {
        match self.values_at_hand(seen, id, count)? {
            Some(values) => Ok(values),
            None => Box::pin(self.allocate(id, count)).await,
        }
    }

    fn block(&self, id: SequenceId) -> SharedBlock {
        let mut all = self.shared.blocks.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !all.contains_key(&id) && all.len().is_power_of_two() {
            all.retain(|id, _| {
                !matches!(catalog::sequence(self.proposer.cx.view(), *id), Ok(None))
            });
        }
        Arc::clone(all.entry(id).or_default())
    }

    pub(super) fn remember(&self, id: SequenceId, value: Option<&i64>) {
        if let Some((connection, &value)) = self.connection.as_ref().zip(value) {
            connection.last_values().extend([(Some(id), value), (None, value)]);
        }
    }

    /// Returns the next values, unless that needs the log.
    pub(super) fn values_at_hand(
        &self,
        seen: &Pending,
        id: SequenceId,
        count: usize,
    ) -> Result<Option<Vec<i64>>, Error> {
        let (view, mut values) = (self.proposer.cx.view(), Vec::with_capacity(count));
        if let Some(counter) = seen.counters.get(&id) {
            let record = record_of(&Previewed::new(view, seen.catalog.as_ref()), id)?;
            let mut position = counter.position();
            while values.len() < count {
                let block = next_block(&record, *position, (count - values.len()) as u64)?;
                values.extend(Values::between(block, record.options));
                *position = SequencePosition { value: block.1, is_called: true };
            }
        } else {
            let SequenceRecord { changed_at, options, .. } = record_of(view, id)?;
            if self.needs_read_index(options) {
                return Ok(None);
            }
            let block = self.block(id);
            let is_enough = |it: &tokio::sync::MutexGuard<'_, Block>| {
                it.changed_at == changed_at && count as u64 <= it.values.left
            };
            let Some(mut block) = block.try_lock().ok().filter(is_enough) else { return Ok(None) };
            values.extend(block.values.by_ref().take(count));
        }
        self.remember(id, values.last());
        Ok(Some(values))
    }

    fn needs_read_index(&self, options: SequenceOptions) -> bool {
        options.is_ordered() && self.proposer.cx.is_clustered()
    }

    /// Locks this node's block. That of an ordered sequence is discarded unless it is the newest.
    async fn usable_block(&self, id: SequenceId) -> Result<OwnedMutexGuard<Block>, Error> {
        let record = || record_of(self.proposer.cx.view(), id);
        let is_ordered = self.needs_read_index(record()?.options);
        if is_ordered {
            self.proposer.linearizable().await?;
        }
        let mut block = self.block(id).lock_owned().await;
        if is_ordered && record()?.position.value != block.last {
            *block = Block::default();
        }
        Ok(block)
    }

    /// Returns the next values, from as many new blocks as that takes.
    pub(super) async fn allocate(&self, id: SequenceId, count: usize) -> Result<Vec<i64>, Error> {
        let (cx, mut block) = (&self.proposer.cx, self.usable_block(id).await?);
        let (mut values, mut tries) = (Vec::with_capacity(count), 0);
        loop {
            let record @ SequenceRecord { changed_at, position, options, .. } =
                record_of(cx.view(), id)?;
            if block.changed_at != changed_at {
                *block = Block { changed_at, ..Block::default() };
            }
            values.extend(block.values.by_ref().take(count - values.len()));
            if values.len() == count {
                self.remember(id, values.last());
                return Ok(values);
            }
            let now_ns = cx.clock.monotonic_ns();
            // A block must be a small part of a short sequence, because a restart loses the rest.
            let most =
                (options.max.abs_diff(options.min) / options.increment.unsigned_abs() / 1_024)
                    .min(BLOCK_VALUES_MAX);
            let size = if now_ns < block.allocated_at_ns + BUSY_NS {
                (2 * block.size).min(most)
            } else {
                1
            };
            let size = size.max(options.cache.max(1).into());
            let asked = Allocation {
                sequence: id,
                changed_at,
                after: position,
                count: size.max((count - values.len()) as u64),
            };
            let range = next_block(&record, position, asked.count)?;
            match self
                .proposer
                .propose(&Caller::system(), Command::Maintenance(Maintenance::Allocate(asked)), &[])
                .await
            {
                Ok(_) => {
                    *block = Block {
                        changed_at,
                        values: Values::between(range, options),
                        last: range.1,
                        size,
                        allocated_at_ns: now_ns,
                    };
                    tries = 0;
                }
                Err(Error::Rejected(Rejection::ExpectedIndex { .. })) if tries < TRIES_MAX => {
                    tries += 1
                }
                Err(Error::Rejected(Rejection::ExpectedIndex { .. })) => {
                    return Err(Error::Contended { tries });
                }
                // If it has taken effect, there is a gap. The statement has written nothing.
                Err(Error::Raft(alluvium_raft::Error::Ambiguous)) => {
                    return Err(alluvium_raft::Error::Unavailable.into());
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Sets the position of a sequence that the log does not have yet. Returns whether it is one.
    pub(super) fn set_counter(
        &self,
        seen: &Pending,
        id: SequenceId,
        to: SequencePosition,
    ) -> Result<bool, Error> {
        let Some(counter) = seen.counters.get(&id) else { return Ok(false) };
        let record =
            record_of(&Previewed::new(self.proposer.cx.view(), seen.catalog.as_ref()), id)?;
        if let Some(fault) = record.options.fault(to) {
            let fault = DefinitionFault::SequenceRange(record.name.to_string(), fault);
            return Err(Error::Rejected(Rejection::Definition(fault)));
        }
        *counter.position() = to;
        Ok(true)
    }

    pub(super) async fn set_position(
        &self,
        id: SequenceId,
        to: SequencePosition,
    ) -> Result<(), Error> {
        let steps = vec![Step::Define(Definition::Sequence(id, SequenceChange::Set(to)))];
        self.proposer
            .propose(&Caller::system(), Command::Transaction(Transaction { steps }), &[])
            .await
            .map(drop)
    }
}
