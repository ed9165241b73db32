//! Node shutdown, and waiting for a node to stop.
//!
//! Shutdown closes every file of the node. After a shutdown without a fault, everything that was
//! applied is durable.

use std::sync::Arc;

use futures::future::select;

use crate::error::{Error, Fault};
use crate::log_store::committed_operation;
use crate::node::RaftNode;
use crate::thread::on_thread;

impl RaftNode {
    /// Waits until the node stops. Returns the fault that stopped it, or `None` after a shutdown.
    /// After a fault everything must be reopened, and nothing that is still pending may be
    /// acknowledged.
    pub async fn stopped(&self) -> Option<Arc<Fault>> {
        use openraft::async_runtime::watch::WatchReceiver as _;
        // Only the server metrics: the full metrics change with every entry, and would wake this
        // task each time.
        let mut role = self.raft.server_metrics();
        let over = std::pin::pin!(async { while role.changed().await.is_ok() {} });
        let failed = std::pin::pin!(self.health.failed());
        drop(select(over, failed).await);
        // Called for its side effect: it records a fault that only openraft has reported.
        drop(self.why_stopped());
        self.health.fault()
    }

    /// Stops the node, makes the applied state durable, and closes the metadata store.
    ///
    /// # Errors
    /// [`Error::Poisoned`] if a fault had stopped the node, or occurs now.
    pub async fn shutdown(&self) -> Result<(), Error> {
        // Close the store even after a fault: the same process may reopen it.
        let finished = self.finish().await;
        // A snapshot build continues after its caller is gone, and uses the directory until it
        // ends.
        let turn = self.building.acquire().await.expect("the semaphore is never closed");
        // Other handles of this node, and cancelled peer requests, may still read the store.
        let store = Arc::clone(&self.store);
        let close = move || {
            store.close();
            Ok(())
        };
        let closed = on_thread("store-close", close).await;
        drop(turn);
        finished.and(closed.map_err(|fault| self.poison(fault)))
    }

    async fn finish(&self) -> Result<(), Error> {
        let committed = self.metrics().local_committed;
        self.end.tell();
        drop(self.raft.shutdown().await);
        // openraft drops the state machine some time after it has stopped.
        self.end.reached().await;
        if let Some(fault) = self.health.fault() {
            return Err(Error::Poisoned { fault });
        }
        if let Some(committed) = committed {
            let written = self.wal.append_durable(vec![committed_operation(&committed)]).await;
            written.map_err(|error| self.poison(Fault::Log(error)))?;
        }
        let store = Arc::clone(&self.store);
        let flushed = on_thread("store-flush", move || store.flush().map_err(Fault::Store)).await;
        flushed.map(drop).map_err(|fault| self.poison(fault))
    }
}
