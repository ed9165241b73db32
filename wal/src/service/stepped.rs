//! The service without its threads: the caller decides when the disk works.
//!
//! The simulator uses it to run on one thread, so that a seed reproduces a run. A step never
//! blocks, and does what one round of the service's threads does.

use std::sync::Arc;

use crate::bases::Draft;
use crate::core::Wal;
use crate::error::Error;
use crate::handle::WalHandle;
use crate::ids::{Position, StreamId};
use crate::record::Kind;
use crate::shared::Gate;

use super::{fail_queue, prepare_one, spare_wanted, take_batch, write_batch};

/// A change of a stream that is durable, as whoever appended it was told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Written {
    /// An entry.
    Entry(StreamId, Position),
    /// The entries behind an index are gone; all of them when there is none.
    Truncated(StreamId, Option<u64>),
    /// The entries up to this one are gone.
    Purged(StreamId, Position),
}

impl Written {
    fn of(draft: &Draft) -> Option<Self> {
        let at = Position { index: draft.index, tag: draft.tag };
        match draft.kind {
            Kind::Entry => Some(Self::Entry(draft.stream, at)),
            Kind::Truncate => {
                let after = (!draft.all).then_some(draft.index);
                Some(Self::Truncated(draft.stream, after))
            }
            Kind::Purge => Some(Self::Purged(draft.stream, at)),
            Kind::Slot | Kind::Checkpoint | Kind::Base => None,
        }
    }
}

/// A running log whose disk works when it is told to. Dropping it writes nothing more, as a crash does.
#[derive(Debug)]
pub struct SteppedService {
    wal: Wal,
    gate: Arc<Gate>,
    written: Vec<Written>,
}

impl SteppedService {
    /// Starts to serve `wal`; returns the handle for everyone else.
    #[must_use]
    pub fn start(wal: Wal) -> (WalHandle, Self) {
        let gate = Arc::clone(wal.gate());
        (WalHandle::new(Arc::clone(&gate)), Self { wal, gate, written: Vec::new() })
    }

    /// Says whether appends wait to be written.
    #[must_use]
    pub fn wants_write(&self) -> bool {
        !self.gate.lock().queue.is_empty()
    }

    /// Counts the appends that wait to be written.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.gate.lock().queue.len()
    }

    /// Counts the bytes of written entries that are kept in memory.
    #[must_use]
    pub fn cached_bytes(&self) -> u64 {
        self.gate.lock().index.cached_bytes()
    }

    /// Says whether a segment is to be prepared.
    #[must_use]
    pub fn wants_spare(&self) -> bool {
        let shared = self.gate.lock();
        shared.alive().is_ok() && spare_wanted(&shared)
    }

    /// Says whether the watermark trails: an idle log writes it.
    #[must_use]
    pub fn wants_watermark(&self) -> bool {
        self.gate.lock().alive().is_ok() && self.wal.watermark_trails()
    }

    /// Writes and syncs what waits, as much as fits one write, and tells those who wait.
    ///
    /// # Errors
    /// [`Error::Poisoned`]: the process must end.
    pub fn write(&mut self) -> Result<(), Error> {
        let batch = take_batch(&mut self.gate.lock());
        if batch.is_empty() {
            return Ok(());
        }
        self.gate.room.notify_waiters();
        let drafts = batch.iter().flat_map(|waiting| &waiting.unit.drafts);
        let changes: Vec<Written> = drafts.filter_map(Written::of).collect();
        write_batch(&mut self.wal, &self.gate, batch)?;
        self.written.extend(changes);
        Ok(())
    }

    /// Returns what became durable since the last time, in order.
    pub fn take_written(&mut self) -> Vec<Written> {
        std::mem::take(&mut self.written)
    }

    /// Prepares a segment. What fails is told to those who append.
    pub fn prepare(&mut self) {
        let (storage, bytes) = (self.wal.storage(), self.gate.lock().segment_bytes);
        let number = self.gate.lock().space.take_numbers(1);
        prepare_one(&self.gate, storage.as_ref(), number, bytes);
    }

    /// Writes the watermark.
    ///
    /// # Errors
    /// As [`SteppedService::write`].
    pub fn write_watermark(&mut self) -> Result<(), Error> {
        self.wal.write_watermark().inspect_err(|error| fail_queue(&self.gate, error))
    }
}
