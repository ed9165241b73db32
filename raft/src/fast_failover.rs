//! Fast failover: replaces a leader whose process has exited, without waiting for its lease.
//!
//! The lease keeps a candidate from disrupting a leader that others still hear from. The caller
//! decides that the leader is down. Each voter ends only its own lease, and Pre-Vote checks those
//! of the others, so a new term starts only if a majority considers the leader down.

use std::time::Duration;

use openraft::RaftMetrics;
use openraft::raft::TransferLeaderRequest;

use crate::error::Error;
use crate::limits;
use crate::node::RaftNode;
use crate::type_config::TypeConfig;

impl RaftNode {
    /// Ends the lease of a leader whose process has exited, and campaigns once the other voters
    /// have done the same. Does nothing if that node is no longer the leader. Returns when there is
    /// a new leader, or when the election is left to the normal timeouts.
    ///
    /// # Errors
    /// [`Error::Quarantined`], [`Error::Poisoned`], [`Error::Shutdown`].
    pub async fn replace_leader(&self, gone: u64) -> Result<(), Error> {
        self.check_running()?;
        self.check_trusted()?;
        let known = self.metrics();
        if known.current_leader != Some(gone) || known.id == gone {
            return Ok(());
        }
        // A transfer from that leader to itself, whose only effect is to end the lease on this
        // node.
        let given_up = TransferLeaderRequest::new(known.vote, gone, None);
        let given_up = self.unless_failed(self.raft.handle_transfer_leader(given_up)).await?;
        let _always = given_up.map_err(|fatal| self.stopped_error(&fatal))?;
        let voters = known.membership_config.membership().voter_ids().filter(|id| *id != gone);
        let voters: Vec<u64> = voters.collect();
        let Some(place) = voters.iter().position(|id| *id == known.id) else { return Ok(()) };
        // The voters take turns, to avoid split votes.
        let turn = |places: usize| {
            limits::SUCCESSION_TURN.saturating_mul(u32::try_from(places).unwrap_or(u32::MAX))
        };
        if self.is_replaced(gone, turn(place + 1)).await? {
            return Ok(());
        }
        for _ in 0..limits::SUCCESSION_ROUNDS {
            self.check_trusted()?;
            let asked = self.raft.trigger().elect(true).await;
            asked.map_err(|fatal| self.stopped_error(&fatal))?;
            if self.is_replaced(gone, turn(voters.len())).await? {
                return Ok(());
            }
        }
        tracing::info!(
            node = gone,
            "failover abandoned: other nodes still follow the leader that this node cannot reach"
        );
        Ok(())
    }

    /// Waits until this node no longer considers `gone` the leader. Returns false on timeout.
    async fn is_replaced(&self, gone: u64, within: Duration) -> Result<bool, Error> {
        let replaced =
            move |metrics: &RaftMetrics<TypeConfig>| metrics.current_leader != Some(gone);
        let wait = self.raft.wait(Some(within));
        let waited = self.unless_failed(wait.metrics(replaced, "the leader is replaced")).await?;
        self.check_running()?;
        Ok(waited.is_ok())
    }
}
