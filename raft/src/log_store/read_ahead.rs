//! The memory limit for entries that openraft has read but not yet applied.
//!
//! openraft collects a whole committed range before it applies any of it, and reads further ranges
//! meanwhile. It limits them by count, or not at all. A command that exceeds the limit is therefore
//! replaced by a placeholder, and the applier reads it from the log again.

use std::sync::Arc;

use openraft::entry::RaftPayload as _;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use alluvium_types::EntryKind;

use crate::frame::Frame;
use crate::type_config::RaftEntry;

/// The bytes that read-ahead may still use. Clones share them.
#[derive(Debug, Clone)]
pub(super) struct ReadAhead(Arc<Semaphore>);

/// How a frame counts against the limit.
#[derive(Debug, Clone)]
pub(crate) enum ReadAheadState {
    /// The frame is not a command that was read ahead.
    None,
    /// The frame's bytes count until it is dropped.
    Held { _bytes: Arc<OwnedSemaphorePermit> },
    /// The frame is a placeholder for a command.
    Evicted,
}

impl ReadAhead {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self(Arc::new(Semaphore::new(bytes_max)))
    }

    /// Counts a command against the limit, or evicts it. Other entries are small, and openraft
    /// inspects them.
    pub(super) fn admit(&self, mut entry: RaftEntry) -> RaftEntry {
        let framed = entry.payload.entry();
        if framed.kind() != EntryKind::Command {
            return entry;
        }
        let bytes = u32::try_from(framed.as_bytes().len()).unwrap_or(u32::MAX);
        match Arc::clone(&self.0).try_acquire_many_owned(bytes) {
            Ok(bytes) => {
                entry.payload.read_ahead = ReadAheadState::Held { _bytes: Arc::new(bytes) };
            }
            Err(_full) => {
                entry.payload = Frame::blank();
                entry.payload.read_ahead = ReadAheadState::Evicted;
            }
        }
        entry
    }
}
