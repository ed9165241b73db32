//! The bound on how long a node waits for the outcome of its proposal.
//!
//! openraft responds when an entry is applied or truncated. A removed leader learns of neither, nor
//! does one that its successor cannot reach. The outcome is never guessed. Every caller gets a
//! response within one election timeout after this node stops being the leader.

use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::type_config::TypeConfigExt as _;

use crate::node::RaftNode;
use crate::type_config::TypeConfig;

impl RaftNode {
    /// Waits until this node has not been the leader for one election timeout. By then its
    /// successor has reported the outcome of its entries, or may never do so.
    pub(crate) async fn leads_no_more(&self) {
        let grace = Duration::from_millis(self.config.timings.election_max_ms);
        // Only the server metrics: the full metrics change with every entry, and would wake this
        // task each time.
        let mut role = self.raft.server_metrics();
        loop {
            while role.borrow_watched().state.is_leader() {
                if role.changed().await.is_err() {
                    return;
                }
            }
            TypeConfig::sleep(grace).await;
            if !role.borrow_watched().state.is_leader() {
                return;
            }
        }
    }
}
