//! The configuration of a Raft node.
//!
//! It reads no files or environment variables. Timings that pass validation let a follower miss one
//! heartbeat without an election.

use std::path::PathBuf;
use std::sync::Arc;

use openraft::{Config, SnapshotPolicy};

use crate::error::Error;
use crate::limits;

/// A node's configuration. There is no default: a wrong identity loses data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaftConfig {
    /// The cluster ID, generated once at bootstrap.
    pub cluster_id: u128,
    /// This node's ID. Never reused.
    pub node_id: u64,
    /// This node's peer address. Empty for a node without a network.
    pub address: String,
    /// The snapshot directory.
    pub snapshots_dir: PathBuf,
    /// Bytes that a built or received snapshot must leave free on its disk, for the log and the
    /// metadata.
    pub snapshot_reserve_bytes: u64,
    /// The heartbeat interval and election timeouts.
    pub timings: Timings,
    /// Entries before the snapshot's last index that a purge keeps.
    pub purge_margin: u64,
    /// The state is known to differ from the other replicas': the node stores entries, but does not
    /// vote or campaign.
    pub is_quarantined: bool,
}

/// The heartbeat interval and election timeouts, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timings {
    /// The interval between a leader's heartbeats.
    pub heartbeat_ms: u64,
    /// The minimum election timeout.
    pub election_min_ms: u64,
    /// The maximum election timeout.
    pub election_max_ms: u64,
}

impl Timings {
    /// Derives the timings from a heartbeat interval. An openraft follower waits for the leader's
    /// lease, which is the maximum election timeout, and then for a random election timeout. A dead
    /// leader is therefore replaced after 7.5 to 10 heartbeat intervals.
    #[must_use]
    pub const fn of_heartbeat(heartbeat_ms: u64) -> Self {
        let election_max_ms = heartbeat_ms.saturating_mul(5);
        Self { heartbeat_ms, election_min_ms: election_max_ms / 2, election_max_ms }
    }

    fn check(self) -> Result<(), Error> {
        let illegal = |reason| Err(Error::Config { reason });
        if self.heartbeat_ms == 0 {
            return illegal("the heartbeat interval must not be zero");
        }
        if self.election_min_ms < self.heartbeat_ms.saturating_mul(2) {
            return illegal(
                "the minimum election timeout must be at least twice the heartbeat interval",
            );
        }
        if self.election_max_ms <= self.election_min_ms {
            return illegal("the maximum election timeout must be greater than the minimum");
        }
        Ok(())
    }
}

impl RaftConfig {
    /// Returns openraft's configuration.
    ///
    /// # Errors
    /// [`Error::Config`].
    pub(crate) fn to_openraft(&self) -> Result<Arc<Config>, Error> {
        self.timings.check()?;
        if limits::ADDRESS_BYTES_MAX < self.address.len() {
            return Err(Error::Config { reason: "the peer address is too long" });
        }
        let config = Config {
            cluster_name: format!("{:032x}", self.cluster_id),
            heartbeat_interval: self.timings.heartbeat_ms,
            election_timeout_min: self.timings.election_min_ms,
            election_timeout_max: self.timings.election_max_ms,
            enable_pre_vote: Some(true),
            // Until `RaftNode::settle`: a single voter would campaign at once, even in quarantine.
            enable_elect: false,
            // We trigger snapshots and purges: openraft would purge entries that an apply has yet
            // to read.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            // Never trust a node that returns with a shorter log than it acknowledged.
            allow_log_reversion: Some(false),
            // A restarted leader waits for the election timeout like any follower, so that it does
            // not disrupt a successor. It needs a new term either way: the committed index on disk
            // may lag.
            enable_leader_restore: Some(false),
            ..Config::default()
        };
        let config = config.validate();
        config.map(Arc::new).map_err(|_invalid| Error::Config {
            reason: "openraft rejected the heartbeat and election timeouts",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(
        heartbeat_ms: u64,
        election_min_ms: u64,
        election_max_ms: u64,
    ) -> Option<&'static str> {
        let timings = Timings { heartbeat_ms, election_min_ms, election_max_ms };
        match timings.check() {
            Ok(()) => None,
            Err(Error::Config { reason }) => Some(reason),
            Err(other) => panic!("unexpected {other}"),
        }
    }

    #[test]
    fn timings_that_cannot_work_are_refused_with_the_reason() {
        assert_eq!(check(50, 150, 300), None);
        assert_eq!(check(0, 150, 300), Some("the heartbeat interval must not be zero"));
        let early = "the minimum election timeout must be at least twice the heartbeat interval";
        assert_eq!(check(100, 150, 300), Some(early));
        let no_range = "the maximum election timeout must be greater than the minimum";
        assert_eq!(check(50, 150, 150), Some(no_range));
    }
}
