//! The durable index: how much of the log this node has fsynced.
//!
//! A leader can learn that a majority has an entry before its own disk does. If it applied the
//! entry then, a crash would leave the state ahead of the log, and the next start would fail.
//! INV-C4: an entry is applied only after it is synced in this node's own log.

use std::sync::Arc;

use tokio::sync::watch;

use alluvium_wal::StreamState;

use crate::error::Fault;
use crate::health::Health;

/// The index after the last synced entry. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct DurableIndex(Arc<watch::Sender<u64>>);

impl DurableIndex {
    /// Starts at the end of a log that was just opened, which made all of it durable.
    pub(crate) fn opened(log: &StreamState) -> Self {
        let end = log.end().map_or(0, |end| end.index.saturating_add(1));
        Self(Arc::new(watch::Sender::new(end)))
    }

    /// Records that every entry up to `last` is synced.
    pub(crate) fn reached(&self, last: u64) {
        self.0.send_if_modified(|end| {
            let reached = last.saturating_add(1);
            let is_further = *end < reached;
            *end = reached.max(*end);
            is_further
        });
    }

    /// Records that the entries after `last` were truncated. Others will replace them.
    pub(crate) fn cut_after(&self, last: Option<u64>) {
        let left = last.map_or(0, |last| last.saturating_add(1));
        self.0.send_modify(|end| *end = left.min(*end));
    }

    /// Returns whether an entry is synced.
    pub(crate) fn has(&self, index: u64) -> bool {
        index < *self.0.borrow()
    }

    /// Waits until an entry is synced.
    ///
    /// # Errors
    /// The node's first fault: the log may never sync the entry.
    pub(crate) async fn holds(&self, index: u64, health: &Health) -> Result<(), Arc<Fault>> {
        let mut end = self.0.subscribe();
        if index < *end.borrow_and_update() {
            return Ok(());
        }
        tokio::select! {
            synced = end.wait_for(|end| index < *end) => {
                synced.expect("self holds the sender");
                Ok(())
            }
            fault = health.failed() => Err(fault),
        }
    }
}
