//! This replica's state digests at checkpoints, and the results of comparing them.
//!
//! A point is an entry after which every replica records its digest. A later entry states which
//! digest a majority of the voters had there, so the log decides who is right. A digest is recorded
//! only for the state with exactly the entries up to its point, however they were batched.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use alluvium_state_machine::StateDigest;
use alluvium_types::{Checkpoint, LogIndex};
use tokio::sync::watch;

use crate::applier::AppliedState;
use crate::limits::CHECKPOINTS_KEPT;
use crate::quarantine::Quarantine;

/// This replica's state differs from the majority's, or no majority agrees.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Divergence {
    /// The point, and the digest that this replica had there.
    pub own: AppliedState,
    /// The majority's digest, or `None` if no majority agreed.
    pub agreed: Option<[u8; 32]>,
    /// The entry that records the result.
    pub found_at: LogIndex,
}

/// The checkpoint tracker. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct Checkpoints {
    // Written by apply, read by apply and the leader's comparison. Locked only for a list
    // operation.
    points: Arc<Mutex<VecDeque<AppliedState>>>,
    newest: watch::Sender<Option<AppliedState>>,
    agreed: watch::Sender<Option<LogIndex>>,
    divergence: watch::Sender<Option<Divergence>>,
    quarantine: Quarantine,
    entries: Arc<AtomicU64>,
}

impl crate::RaftNode {
    /// Returns the number of checkpoint entries applied since this node started.
    #[must_use]
    pub fn checkpoint_entries(&self) -> u64 {
        self.checkpoints.entries.load(Ordering::Relaxed)
    }
}

impl Checkpoints {
    pub(crate) fn new(quarantine: Quarantine) -> Self {
        Self {
            quarantine,
            points: Arc::default(),
            entries: Arc::default(),
            newest: watch::Sender::new(None),
            agreed: watch::Sender::new(None),
            divergence: watch::Sender::new(None),
        }
    }

    /// Records a checkpoint entry that was just applied.
    pub(crate) fn applied(&self, checkpoint: Checkpoint, index: LogIndex, digest: StateDigest) {
        self.entries.fetch_add(1, Ordering::Relaxed);
        let (point, agreed) = match checkpoint {
            Checkpoint::Point => return self.note(AppliedState { index, digest }),
            Checkpoint::Agreed { point, digest } => (point, Some(digest)),
            Checkpoint::Disputed { point } => (point, None),
        };
        let Some(own) = self.at(point) else {
            // The node started or was restored after that point. The next point is compared.
            return;
        };
        if agreed == Some(own.digest.to_bytes()) {
            self.agreed.send_replace(Some(point));
            return;
        }
        let divergence = Divergence { own, agreed, found_at: index };
        tracing::error!(
            point = %own.index,
            own = %own.digest,
            "the state of this replica differs from that of the majority"
        );
        // Immediately: no read may be served from here on.
        self.quarantine.set();
        self.divergence.send_modify(|first| {
            first.get_or_insert(divergence);
        });
    }

    fn note(&self, point: AppliedState) {
        let mut points = self.points.lock().unwrap_or_else(PoisonError::into_inner);
        points.push_back(point);
        if CHECKPOINTS_KEPT < points.len() {
            points.pop_front();
        }
        drop(points);
        self.newest.send_replace(Some(point));
    }

    fn at(&self, point: LogIndex) -> Option<AppliedState> {
        let points = self.points.lock().unwrap_or_else(PoisonError::into_inner);
        points.iter().find(|noted| noted.index == point).copied()
    }

    /// Clears the recorded digests after the state was replaced.
    pub(crate) fn forget(&self) {
        self.points.lock().unwrap_or_else(PoisonError::into_inner).clear();
        self.newest.send_replace(None);
    }

    /// Returns a watch on the digest at the newest point applied here.
    pub(crate) fn newest(&self) -> watch::Receiver<Option<AppliedState>> {
        self.newest.subscribe()
    }

    /// Returns the newest point at which this replica matched the majority.
    pub(crate) fn agreed(&self) -> Option<LogIndex> {
        *self.agreed.borrow()
    }

    /// Returns a watch on whether this replica was found to differ.
    pub(crate) fn divergence(&self) -> watch::Receiver<Option<Divergence>> {
        self.divergence.subscribe()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digest(byte: u8) -> StateDigest {
        StateDigest::from_bytes([byte; 32])
    }

    #[test]
    fn a_replica_differs_when_a_majority_had_another_digest_or_none_had_one() {
        let checkpoints = Checkpoints::new(Quarantine::default());
        checkpoints.applied(Checkpoint::Point, LogIndex(5), digest(1));
        let newest = Some(AppliedState { index: LogIndex(5), digest: digest(1) });
        assert_eq!(*checkpoints.newest().borrow(), newest);
        let agreed = |byte| Checkpoint::Agreed { point: LogIndex(5), digest: [byte; 32] };
        checkpoints.applied(agreed(1), LogIndex(6), digest(2));
        assert_eq!(checkpoints.agreed(), Some(LogIndex(5)));
        assert_eq!(*checkpoints.divergence().borrow(), None);
        checkpoints.applied(agreed(9), LogIndex(7), digest(2));
        checkpoints.applied(Checkpoint::Disputed { point: LogIndex(5) }, LogIndex(8), digest(2));
        let found = checkpoints.divergence().borrow().expect("it differs");
        assert_eq!(
            (found.found_at, found.agreed),
            (LogIndex(7), Some([9; 32])),
            "the first counts"
        );
    }

    #[test]
    fn a_point_that_was_not_seen_or_is_forgotten_proves_nothing() {
        let checkpoints = Checkpoints::new(Quarantine::default());
        let disputed = |point| Checkpoint::Disputed { point: LogIndex(point) };
        checkpoints.applied(disputed(5), LogIndex(6), digest(2));
        checkpoints.applied(Checkpoint::Point, LogIndex(7), digest(1));
        checkpoints.forget();
        checkpoints.applied(disputed(7), LogIndex(8), digest(2));
        assert_eq!(*checkpoints.divergence().borrow(), None);
        assert_eq!(*checkpoints.newest().borrow(), None);
        for index in 9..9 + CHECKPOINTS_KEPT as u64 + 1 {
            checkpoints.applied(Checkpoint::Point, LogIndex(index), digest(1));
        }
        checkpoints.applied(disputed(9), LogIndex(100), digest(2));
        assert_eq!(*checkpoints.divergence().borrow(), None, "too far back");
        checkpoints.applied(disputed(10), LogIndex(101), digest(2));
        assert!(checkpoints.divergence().borrow().is_some());
    }
}
