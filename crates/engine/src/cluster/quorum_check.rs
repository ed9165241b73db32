//! The check that this node's leader has a majority and accepts connections. Its heartbeats arrive
//! either way.

use std::sync::atomic::Ordering;
use std::time::Duration;

use alluvium_raft::Progress;

use crate::cluster::membership::{Membership, SILENT_MAX};

/// How often the leader is asked.
const EVERY: Duration = Duration::from_millis(500);
/// Answers in a row that say that it has none, before it is believed: one that leads since just now has heard of few.
const POLLS: u32 = 2;
/// A leader is unreachable once this many polls in a row have failed, over at least this time.
const FAILURES_MIN: u32 = 3;
const FAILING_MIN: Duration = Duration::from_secs(5);

/// Polls of one leader that failed in a row, while its heartbeats arrived.
struct Failures {
    leader: u64,
    count: u32,
    since_ns: u64,
}

impl Membership {
    /// Polls the leader for as long as it is awaited.
    pub(crate) async fn watch_quorum(&self) {
        let (mut polls, mut failures) = (0_u32, None);
        loop {
            let leader = self.cx.members().into_iter().find(|member| member.leads);
            let mut failed_leader = None;
            match leader.zip(self.cx.peers.as_ref()) {
                Some((leader, _)) if leader.node == self.cx.node_id() => polls = 0,
                Some((leader, peers)) => match peers.progress(&leader.peer()).await {
                    // It does not lead any more.
                    Ok(progress) if progress.is_empty() => {}
                    Ok(progress) if self.lacks_quorum(leader.node, &progress) => {
                        polls = polls.saturating_add(1);
                    }
                    Ok(_) => polls = 0,
                    Err(_) => failed_leader = self.live_leader().filter(|it| *it == leader.node),
                },
                None => {}
            }
            self.leader_lacks_quorum.store(POLLS <= polls, Ordering::Relaxed);
            failures = self.count_failure(failures, failed_leader);
            tokio::time::sleep(EVERY).await;
        }
    }

    fn count_failure(&self, before: Option<Failures>, leader: Option<u64>) -> Option<Failures> {
        let now_ns = self.cx.clock.monotonic_ns();
        let failures = leader.map(|leader| match before.filter(|it| it.leader == leader) {
            Some(before) => Failures { count: before.count.saturating_add(1), ..before },
            None => Failures { leader, count: 1, since_ns: now_ns },
        });
        let is_lasting = |it: &&Failures| {
            let time = Duration::from_nanos(now_ns.saturating_sub(it.since_ns));
            FAILURES_MIN <= it.count && FAILING_MIN <= time
        };
        self.unreachable_leader
            .send_replace(failures.as_ref().filter(is_lasting).map(|it| it.leader));
        failures
    }

    pub(crate) fn unreachable_leader(&self) -> Option<u64> {
        self.unreachable_leader.borrow().filter(|it| self.live_leader() == Some(*it))
    }

    pub(crate) fn has_leader(&self) -> bool {
        self.cx.raft.hears_leader() && !self.leader_lacks_quorum.load(Ordering::Relaxed)
    }

    /// Returns whether too few voters respond to a leader that has reported this progress.
    fn lacks_quorum(&self, leader: u64, progress: &[Progress]) -> bool {
        let silent_max = self.cx.heartbeats(SILENT_MAX);
        let answers = |voter: &u64| {
            let mut others = progress.iter().filter(|other| other.node == *voter);
            let is_heard = others.any(|it| it.silent_for.is_some_and(|time| time < silent_max));
            *voter == leader || is_heard
        };
        let voters = self.cx.raft.status().voters;
        let answering = voters.iter().filter(|voter| answers(voter)).count();
        answering * 2 <= voters.len()
    }
}
