//! The workload of a standalone log, and what it must leave behind.
//!
//! The expected contents are computed without reading the log. Of the writes that were in flight
//! when the log ended, a prefix is there.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use alluvium_stdx::Prng;
use alluvium_wal::{
    Durable, Error, FsStorage, Operation, Options, Owner, Position, StreamId, Wal, WalHandle,
    WalService, limits,
};
use anyhow::{Result, ensure};
use bytes::Bytes;

use crate::worker::say;

/// Appends that wait for the disk at once.
pub const AT_ONCE: usize = 3;
/// How often a workload opens its log.
const OPENINGS: usize = 3;
/// One in so many appends is followed by idle time, in which the log writes its watermark.
const IDLE_ONE_IN: usize = 8 * AT_ONCE;
const STREAMS: u32 = 2;
const SLOT: u16 = 0;

/// What a log holds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Held {
    streams: [Stream; STREAMS as usize],
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Stream {
    purged: Option<Position>,
    entries: BTreeMap<u64, (u128, Bytes)>,
    slot: Option<Bytes>,
}

/// Returns the appends of a seed: the operations of each become durable together.
#[must_use]
pub fn appends(seed: u64, count: usize) -> Vec<Vec<Operation>> {
    let mut prng = Prng::from_seed(seed);
    let mut held = Held::default();
    let mut appends = Vec::new();
    for _ in 0..count {
        let mut operations = Vec::new();
        for _ in 0..=prng.below(3) {
            let operation = held.draw(&mut prng);
            held.apply(&operation);
            operations.push(operation);
        }
        appends.push(operations);
    }
    appends
}

impl Held {
    /// Returns what `log` holds.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn of(log: &Wal) -> Result<Self> {
        let mut held = Self::default();
        for (number, stream) in (0..STREAMS).zip(&mut held.streams) {
            let id = StreamId(number);
            let state = log.state(id)?;
            stream.purged = state.purged;
            stream.slot = log.slot(id, SLOT)?;
            for record in log.read(id, 0..u64::MAX)? {
                stream.entries.insert(record.index, (record.tag, record.payload));
            }
            let first = stream.entries.first_key_value().map(|(index, _)| *index);
            let last = stream.entries.last_key_value();
            let last = last.map(|(index, (tag, _))| Position { index: *index, tag: *tag });
            ensure!(
                (state.first_index, state.last) == (first, last),
                "{state:?} of stream {number}"
            );
        }
        Ok(held)
    }

    /// Applies an operation.
    pub fn apply(&mut self, operation: &Operation) {
        match operation {
            Operation::Append { stream, index, tag, payload } => {
                self.of_id(*stream).entries.insert(*index, (*tag, payload.clone()));
            }
            Operation::Truncate { stream, after } => {
                let stays = |index: u64| after.is_some_and(|after| index <= after);
                self.of_id(*stream).entries.retain(|index, _| stays(*index));
            }
            Operation::Purge { stream, upto } => {
                let stream = self.of_id(*stream);
                stream.entries.retain(|index, _| upto.index < *index);
                stream.purged = Some(*upto);
            }
            Operation::Slot { stream, value, .. } => {
                self.of_id(*stream).slot = Some(value.clone());
            }
        }
    }

    /// Returns an append to the first stream that a log with this content takes.
    #[must_use]
    pub fn next_append(&self, payload: Bytes) -> Operation {
        Operation::Append {
            stream: StreamId(0),
            index: self.streams[0].next_index(),
            tag: 7,
            payload,
        }
    }

    fn of_id(&mut self, id: StreamId) -> &mut Stream {
        let place = usize::try_from(id.0).expect("small");
        &mut self.streams[place]
    }

    fn draw(&self, prng: &mut Prng) -> Operation {
        let is_second = prng.one_in(3);
        let stream = StreamId(u32::from(is_second));
        let held = &self.streams[usize::from(is_second)];
        let indexes: Vec<u64> = held.entries.keys().copied().collect();
        match (prng.below(16), prng.pick(&indexes).copied()) {
            (0, Some(index)) => Operation::Truncate { stream, after: Some(index) },
            (1 | 2, Some(index)) => {
                let tag = held.entries[&index].0;
                Operation::Purge { stream, upto: Position { index, tag } }
            }
            (3, _) => Operation::Slot { stream, slot: SLOT, value: drawn(prng, 40) },
            _ => {
                let (index, tag) = (held.next_index(), u128::from(prng.next_u64()));
                Operation::Append { stream, index, tag, payload: drawn(prng, 1_500) }
            }
        }
    }
}

/// As short as it says what differs: the bytes are many.
impl fmt::Display for Held {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, stream) in self.streams.iter().enumerate() {
            let purged = stream.purged.map(|purged| purged.index);
            let indexes = (stream.entries.keys().next(), stream.entries.keys().next_back());
            let slot = stream.slot.as_ref().map(Bytes::len);
            write!(f, "[stream {number}: {purged:?}, {indexes:?}, slot of {slot:?}]")?;
        }
        Ok(())
    }
}

impl Stream {
    fn next_index(&self) -> u64 {
        let last = self.entries.last_key_value().map(|(index, _)| *index);
        last.or(self.purged.map(|purged| purged.index)).map_or(1, |index| index + 1)
    }
}

fn drawn(prng: &mut Prng, length_max: u64) -> Bytes {
    let length = usize::try_from(prng.below(length_max + 1)).expect("small");
    let mut bytes = vec![0; length];
    prng.fill(&mut bytes);
    bytes.into()
}

/// Opens the log of a workload: its segments are as small as can be, so that each few appends begin one.
///
/// # Errors
/// As [`Wal::open`].
pub fn open(dir: &Path) -> Result<Wal> {
    let mut options = Options::new(Owner { cluster: 5, node: 9 });
    options.segment_bytes = limits::SEGMENT_BYTES_MIN;
    options.cache_bytes = 0;
    let (log, _recovery) = Wal::open(Arc::new(FsStorage::open(dir)?), options)?;
    Ok(log)
}

/// Runs the workload in this process, as a node does: one thread writes for all who append.
///
/// # Errors
/// The first error.
pub async fn work(dir: &Path, seed: u64, count: usize) -> Result<()> {
    let appends: Vec<_> = appends(seed, count).into_iter().enumerate().collect();
    for part in appends.chunks(count.div_ceil(OPENINGS).next_multiple_of(AT_ONCE)) {
        let (handle, service) = WalService::start(open(dir)?)?;
        for (number, operations) in part {
            append(&handle, *number, operations.clone()).await?;
        }
        service.shutdown()?;
    }
    Ok(())
}

/// Appends, and waits for the disk each few times: those before are then durable, too.
async fn append(handle: &WalHandle, number: usize, operations: Vec<Operation>) -> Result<()> {
    if !(number + 1).is_multiple_of(AT_ONCE) {
        let told = move |durable: Result<Durable, Error>| match durable {
            Ok(_) => say(&format!("ack {number}")),
            Err(error) => say(&format!("error {error}")),
        };
        handle.append(operations, Box::new(told)).await?;
        return Ok(());
    }
    handle.append_durable(operations).await?;
    say(&format!("ack {number}"));
    if (number + 1).is_multiple_of(IDLE_ONE_IN) {
        tokio::time::sleep(Duration::from_millis(2 * limits::WATERMARK_IDLE_MS)).await;
    }
    Ok(())
}
