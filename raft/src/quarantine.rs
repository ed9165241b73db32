//! Quarantine: a node whose state is not trusted stores entries, but serves nothing from its state.
//!
//! Its log keeps running, and what it syncs counts toward the quorum like any other node's. A
//! quarantined node grants no vote, starts no election, proposes nothing and serves no read.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::watch;

use crate::applier::AppliedState;
use crate::checkpoints::Divergence;
use crate::error::Error;
use crate::node::RaftNode;
use alluvium_types::LogIndex;

/// Whether a node is in quarantine. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Quarantine(Arc<AtomicBool>);

impl Quarantine {
    pub(crate) fn set(&self) {
        self.0.store(true, Ordering::SeqCst);
    }

    pub(crate) fn is_set(&self) -> bool {
        self.0.load(Ordering::SeqCst)
    }
}

impl RaftNode {
    /// Quarantines this node until it is restarted with a trusted state.
    ///
    /// A leader stops sending heartbeats, so the others elect a new one.
    pub fn quarantine(&self) {
        self.quarantine.set();
        self.raft.runtime_config().elect(false);
        self.raft.runtime_config().heartbeat(false);
    }

    /// Returns whether this node is in quarantine.
    #[must_use]
    pub fn is_quarantined(&self) -> bool {
        self.quarantine.is_set()
    }

    /// Returns a watch on whether this replica was found to differ from the others.
    #[must_use]
    pub fn divergence(&self) -> watch::Receiver<Option<Divergence>> {
        self.checkpoints.divergence()
    }

    /// Returns a watch on the digest at the newest checkpoint applied here.
    #[must_use]
    pub fn checkpoint(&self) -> watch::Receiver<Option<AppliedState>> {
        self.checkpoints.newest()
    }

    /// Returns the newest checkpoint since startup at which this replica matched the majority.
    #[must_use]
    pub fn agreed_at(&self) -> Option<LogIndex> {
        self.checkpoints.agreed()
    }

    pub(crate) fn check_trusted(&self) -> Result<(), Error> {
        match self.quarantine.is_set() {
            true => Err(Error::Quarantined),
            false => Ok(()),
        }
    }
}
