//! Leaves behind every byte that the log has written so far, for an erasure.
//!
//! A purged segment normally becomes a spare, and keeps its old records beyond the new ones.

use std::sync::Arc;

use crate::error::Error;
use crate::handle::WalHandle;
use crate::ids::SegmentSeq;
use crate::number::{gap, sum, usize_of};
use crate::shared::{Gate, Shared};

/// A new segment in a file that never held records. No segment is recycled until it is dropped.
#[derive(Debug)]
pub struct FreshStart {
    gate: Arc<Gate>,
    first: Option<SegmentSeq>,
}

impl WalHandle {
    /// Deletes the spares and begins a new segment. Purge all entries that were appended before this
    /// returned, and keep the result until [`FreshStart::is_complete`].
    ///
    /// # Errors
    /// As [`WalHandle::append_durable`].
    pub async fn start_fresh(&self) -> Result<FreshStart, Error> {
        let mut start = FreshStart::new(Arc::clone(self.gate()));
        self.stage_durable(0, Shared::stage_rotation).await?;
        start.first = start.gate.lock().segments.last_key_value().map(|(seq, _)| *seq);
        Ok(start)
    }
}

impl FreshStart {
    fn new(gate: Arc<Gate>) -> Self {
        let mut shared = gate.lock();
        let space = &mut shared.space;
        space.fresh_starts = sum(space.fresh_starts, 1);
        // The promised ones become segments before the new one.
        let unpromised = space.ready.split_off(usize_of(space.promised));
        space.discarded.extend(unpromised);
        drop(shared);
        Self { gate, first: None }
    }

    /// Returns whether all earlier segments have been deleted.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        let shared = self.gate.lock();
        self.first <= shared.segments.first_key_value().map(|(seq, _)| *seq)
    }
}

impl Drop for FreshStart {
    fn drop(&mut self) {
        let space = &mut self.gate.lock().space;
        space.fresh_starts = gap(space.fresh_starts, 1);
    }
}
