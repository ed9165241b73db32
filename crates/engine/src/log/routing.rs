//! Routing to the leader: proposals and read indexes work on every node.
//!
//! A follower forwards the call, and waits until it has applied the result.

use std::sync::atomic::Ordering;
use std::time::Duration;

use alluvium_raft::{Error as RaftError, LeaderHint, Leadership};
use alluvium_types::{Entry, LogIndex, Response};
use futures::FutureExt as _;

use crate::error::{Error, error_chain};
use crate::log::proposer::Proposer;

/// How long a call waits for a leader at least.
const LEADER_TIMEOUT_MIN: Duration = Duration::from_secs(5);
/// The same in heartbeats. An election starts after up to 10, and the first one may fail.
const LEADER_TIMEOUT_HEARTBEATS: u32 = 25;
/// How often a leader is asked whether a quorum still answers it, while a call waits for that.
const QUORUM_POLL: Duration = Duration::from_millis(500);
/// How long a node may take to apply what its leader has answered.
const APPLY_MAX: Duration = Duration::from_secs(30);
/// Between two tries of a call that found no leader.
const TRY_AGAIN: Duration = Duration::from_millis(50);
/// Between two checks whether the clock was compared.
const CLOCK_POLL: Duration = Duration::from_millis(10);

/// Between two tries of a node to learn how far it must catch up.
const CATCH_UP_AGAIN: Duration = Duration::from_millis(200);

/// Where an entry is proposed.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Route {
    /// At the leader, here or on another node.
    Leader,
    /// Here, if this leadership still lasts: for a command built from local reads made under it.
    Under(Leadership),
    /// Here, if this node leads.
    IfLeading,
}

impl Proposer {
    /// Commits an entry. Returns `None` if the route's condition did not hold.
    pub(super) async fn commit(
        &self,
        route: Route,
        entry: Entry,
    ) -> Result<Option<Response>, Error> {
        let raft = &self.cx.raft;
        if !matches!(route, Route::IfLeading) {
            self.cx.check_trusted()?;
        }
        if let Route::Under(leadership) = route {
            let proposed = raft.propose_under(&leadership, entry);
            let proposed = match self.cx.is_clustered() {
                true => Box::pin(self.unless_quorum_lost(proposed, true)).await,
                false => proposed.await,
            };
            return match proposed {
                Err(RaftError::NotLeader { .. } | RaftError::Unavailable) => Ok(None),
                outcome => Ok(Some(outcome?)),
            };
        }
        let Some(peers) = &self.cx.peers else { return Ok(Some(raft.propose(entry).await?)) };
        let (entry, forwards) = (&entry, matches!(route, Route::Leader));
        // Boxed, so that the writes of a single node do not carry this future. Its type is erased,
        // because it nests deeply enough to bring callers to rustc's recursion limit.
        let call = self.at_leader(|leader| async move {
            match leader {
                None => raft.propose(entry.clone()).await.map(Some),
                Some(leader) if forwards => peers.propose(&leader, entry).await.map(Some),
                Some(_) => Ok(None),
            }
        });
        let response = call.boxed().await?;
        if let Some(response) = response.as_ref().filter(|_| forwards) {
            self.applied_in_time(response.index).await?;
        }
        Ok(response)
    }

    /// Returns the leadership under which a caller may propose what it makes of the state that is applied here; none while
    /// the quorum is silent, so that what cannot be committed is told before it is proposed.
    pub(crate) fn leadership(&self) -> Option<Leadership> {
        let is_silent = self.cx.raft.quorum_silent_for().is_some_and(|time| QUORUM_POLL < time);
        if is_silent { None } else { self.cx.raft.leadership() }
    }

    /// Returns an index at which a read sees every acknowledged write; its entries are applied here.
    pub(crate) async fn linearizable(&self) -> Result<LogIndex, Error> {
        self.cx.check_trusted()?;
        let Some(peers) = &self.cx.peers else { return Ok(self.cx.raft.read_index().await?) };
        // What is acknowledged before now is in the answer.
        let asked_at = self.cx.clock.monotonic_ns();
        let call = self.at_leader(|leader| async move {
            match leader {
                None => self.cx.raft.read_index().await,
                Some(leader) => peers.read_index(&leader).await,
            }
        });
        let index = call.boxed().await?;
        self.applied_in_time(index).await?;
        self.shared.confirmed.fetch_max(asked_at, Ordering::SeqCst);
        Ok(index)
    }

    /// Says whether this node has everything that was acknowledged until `max_stale` ago.
    pub(crate) fn is_fresh(&self, max_stale: Duration) -> bool {
        // A node that is alone decides, so it has everything.
        if self.cx.is_single_node() {
            return true;
        }
        let confirmed = self.shared.confirmed.load(Ordering::SeqCst);
        let age = self.cx.clock.monotonic_ns().saturating_sub(confirmed);
        0 < confirmed && u128::from(age) <= max_stale.as_nanos()
    }

    /// Waits until this node has applied what the leader answered. A node that is cut off or was removed never does.
    async fn applied_in_time(&self, index: LogIndex) -> Result<(), Error> {
        let _waiting = (self.cx.applied() < index).then(|| alluvium_trace::part("apply here"));
        match tokio::time::timeout(APPLY_MAX, self.cx.raft.wait_applied(index)).await {
            Ok(applied) => Ok(applied?),
            Err(_elapsed) => Err(Error::NotReached { index, applied: self.cx.applied() }),
        }
    }

    /// Makes a call here, or at the leader when this node does not lead. While nothing was proposed and no leader is
    /// known it is tried again, up to a limit.
    pub(crate) async fn at_leader<T, F>(
        &self,
        call: impl Fn(Option<LeaderHint>) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, RaftError>>,
    {
        let patience = u64::try_from(self.leader_timeout().as_nanos()).unwrap_or(u64::MAX);
        let until = self.cx.clock.monotonic_ns().saturating_add(patience);
        let (mut leader, mut asked) = (None, Vec::new());
        loop {
            let is_here = leader.is_none();
            match self.unless_quorum_lost(Box::pin(call(leader.take())), is_here).await {
                Err(RaftError::NotLeader { hint }) if hint.node != self.cx.node_id() => {
                    // One that hands over and its heir name each other until there was an election.
                    if asked.contains(&hint.node) {
                        asked.clear();
                        tokio::time::sleep(TRY_AGAIN).await;
                    }
                    asked.push(hint.node);
                    leader = Some(hint);
                }
                Err(RaftError::NotLeader { .. } | RaftError::Unavailable) => {}
                outcome => return Ok(outcome?),
            }
            if until <= self.cx.clock.monotonic_ns() || self.cx.is_stopping() {
                return Err(RaftError::Unavailable.into());
            }
            if leader.is_none() {
                tokio::time::sleep(TRY_AGAIN).await;
            }
        }
    }

    /// Repeats an idempotent proposal while its outcome is unknown, for as long as an election can
    /// take. Until then, even a second attempt can reach the leader that is failing.
    pub(crate) async fn until_known<T, F>(&self, propose: impl Fn() -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let mut first_failure_ns = None;
        loop {
            match propose().await {
                Err(Error::Raft(RaftError::Ambiguous)) => {}
                outcome => return outcome,
            }
            let now_ns = self.cx.clock.monotonic_ns();
            let waited = now_ns.saturating_sub(*first_failure_ns.get_or_insert(now_ns));
            if self.leader_timeout() <= Duration::from_nanos(waited) || self.cx.is_stopping() {
                return Err(Error::Raft(RaftError::Ambiguous));
            }
            tokio::time::sleep(TRY_AGAIN).await;
        }
    }

    /// Waits until this node has compared its clock, which it does once it hears a leader.
    pub(super) async fn await_clock(&self) -> Result<(), Error> {
        let mut waited = Duration::ZERO;
        while !self.cx.clock.may_stamp() {
            if self.leader_timeout() <= waited || self.cx.is_stopping() {
                return Err(RaftError::Unavailable.into());
            }
            tokio::time::sleep(CLOCK_POLL).await;
            waited += CLOCK_POLL;
        }
        Ok(())
    }

    fn leader_timeout(&self) -> Duration {
        self.cx.heartbeats(LEADER_TIMEOUT_HEARTBEATS).max(LEADER_TIMEOUT_MIN)
    }

    /// Waits for consensus, here or elsewhere. Without a quorum openraft never answers: nobody waits for one longer than
    /// for a leader, and a node that stops does not wait at all.
    async fn unless_quorum_lost<T>(
        &self,
        call: impl Future<Output = Result<T, RaftError>>,
        is_here: bool,
    ) -> Result<T, RaftError> {
        tokio::select! {
            answered = call => answered,
            () = self.quorum_is_lost(), if is_here => Err(RaftError::Ambiguous),
            () = self.cx.lifecycle.stopped() => Err(RaftError::Ambiguous),
        }
    }

    /// Ends when this node leads and no quorum has answered it for a while, at two looks one after the other: a node
    /// that was paused hears of it first.
    async fn quorum_is_lost(&self) {
        let mut silent = 0;
        while silent < 2 {
            tokio::time::sleep(QUORUM_POLL).await;
            let is_silent =
                self.cx.raft.quorum_silent_for().is_some_and(|time| self.leader_timeout() < time);
            silent = if is_silent { silent + 1 } else { 0 };
        }
    }

    /// Marks the node as caught up once a leader is known and everything that was acknowledged before
    /// this start is applied.
    pub(crate) async fn catch_up(&self) {
        if let Err(error) = self.cx.raft.wait_ready().await {
            return tracing::debug!(error = error_chain(&error), "the node is not ready");
        }
        while let Err(error) = self.linearizable().await {
            tracing::debug!(error = error_chain(&error), "the node has not caught up");
            tokio::time::sleep(CATCH_UP_AGAIN).await;
        }
        tracing::info!(applied = %self.cx.applied(), "the node is ready");
        self.cx.lifecycle.mark_caught_up();
    }
}
