//! Retries a metadata commit or snapshot import that failed on a full disk.
//!
//! Such a failure changes nothing, so apply waits for free space. Any other failure stops the node.
//! The wait ends when the node is shut down or dropped.

use std::io;
use std::sync::Arc;

use openraft::type_config::TypeConfigExt as _;
use tokio::sync::watch;

use crate::error::Fault;
use crate::health::{Health, chain};
use crate::limits;
use crate::type_config::TypeConfig;

/// Why apply is paused, while the disk is full. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct DiskFull(watch::Sender<Option<Arc<str>>>);

impl DiskFull {
    pub(crate) fn reason(&self) -> Option<Arc<str>> {
        self.0.borrow().clone()
    }

    /// Records that the disk is full, and logs it once.
    pub(crate) fn met(&self, fault: &Fault) {
        if self.0.borrow().is_none() {
            let error = chain(fault);
            tracing::error!(error, "disk is full, pausing apply until space is available");
            self.0.send_replace(Some(error.into()));
        }
    }

    /// Records that space is available again.
    pub(crate) fn over(&self) {
        if self.0.borrow().is_some() {
            tracing::info!("disk space is available again, resuming apply");
            self.0.send_replace(None);
        }
    }
}

/// The node's shutdown signal. Dropping the last handle also sends it.
#[derive(Debug, Clone)]
pub(crate) struct End(Arc<watch::Sender<bool>>);

impl End {
    pub(crate) fn tell(&self) {
        self.0.send_replace(true);
    }

    /// Waits until openraft has dropped the state machine, some time after it stopped.
    pub(crate) async fn reached(&self) {
        self.0.closed().await;
    }
}

/// Waits for free disk space.
#[derive(Debug)]
pub(crate) struct DiskFullRetry {
    health: Health,
    shortage: DiskFull,
    ended: watch::Receiver<bool>,
}

impl DiskFullRetry {
    pub(crate) fn new(health: Health) -> (Self, End) {
        let (end, ended) = watch::channel(false);
        let shortage = DiskFull(watch::Sender::new(None));
        (Self { health, shortage, ended }, End(Arc::new(end)))
    }

    pub(crate) fn shortage(&self) -> &DiskFull {
        &self.shortage
    }

    /// Waits briefly if the fault is a full disk. The caller can then retry.
    ///
    /// # Errors
    /// The error for openraft, on any other fault or if the node was stopped meanwhile.
    pub(crate) async fn after(&mut self, fault: Fault) -> io::Result<()> {
        if !fault.lacks_space() {
            return Err(self.health.fail(fault));
        }
        self.shortage.met(&fault);
        tokio::select! {
            () = TypeConfig::sleep(limits::ROOM_AGAIN) => Ok(()),
            // Dropping all handles also counts as a shutdown.
            _ = self.ended.wait_for(|ended| *ended) => Err(io::Error::other("the node was stopped")),
        }
    }
}
