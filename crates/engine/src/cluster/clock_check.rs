//! The task that compares this node's clock with those of the voters, records when it goes back,
//! and saves the trusted time for the next start (ADR 0105).

use std::sync::Arc;
use std::time::Duration;

use alluvium_state_machine::{View, catalog};
use futures::future::join_all;

use crate::clock::trust::Trust;
use crate::clock::{Doubt, NodeClock, Reading, SKEW_MS_MAX};
use crate::cluster::membership::Membership;
use crate::cluster::setbacks::{self, Jump};
use crate::config::Config;
use crate::error::{Error, error_chain};
use crate::runtime::blocking::blocking;
use crate::store::data_dir::DataDir;
use crate::store::state_file::{self, Stored};

/// The pause between two comparisons, and the timeout of one.
const EVERY: Duration = Duration::from_secs(1);
/// The pause until the first comparison that counts.
const START_EVERY: Duration = Duration::from_millis(25);
/// The round trip from which a reading says too little, as after a pause of this process.
const ROUND_TRIP_NS_MAX: u64 = 2_000_000_000;
/// How much older the saved time may be than the clock.
const UNSAVED_MS_MAX: u64 = 60_000;

/// Returns the clock of a node that starts, given its last run.
pub(crate) fn open_clock(
    config: &Config,
    dir: &DataDir,
    view: &dyn View,
) -> Result<NodeClock, Error> {
    let last = last_trust(read_saved(dir), catalog::clock(view)?);
    Ok(NodeClock::new(config.machine.clock(), last, config.peer.is_some()))
}

fn read_saved(dir: &DataDir) -> Option<Trust> {
    let Stored::Value(numbers) = state_file::read::<[u64; 4]>(&dir.clock()) else { return None };
    let [shown_ms, trusted_ms, candidate_ms, wait_ms] = numbers;
    Some(Trust { shown_ms, trusted_ms, candidate_ms, wait_ms })
}

/// Returns what a start would go by. Log time is trusted unless a jump was waiting, so a busy node
/// has nothing to save.
fn last_trust(saved: Option<Trust>, log_ms: u64) -> Option<Trust> {
    let latest_ms = saved.map_or(log_ms, |it| it.trusted_ms.max(log_ms));
    saved.filter(|it| it.is_waiting()).or((0 < latest_ms).then(|| Trust::at(latest_ms)))
}

#[derive(Debug)]
pub(crate) struct ClockCheck {
    saved: Option<Trust>,
    /// The time of the last check, while this node leads.
    checked_ms: Option<u64>,
    /// The last reading since the node may stamp, whether or not it leads.
    reading: Option<Reading>,
    /// The last jump ahead, until this node has compared it with the setbacks as the leader.
    jump: Option<Jump>,
    membership: Arc<Membership>,
}

impl ClockCheck {
    pub(crate) fn new(membership: Arc<Membership>) -> Self {
        let saved = read_saved(&membership.cx.dir);
        Self { saved, checked_ms: None, reading: None, jump: None, membership }
    }

    /// Checks for as long as it is awaited.
    pub(crate) async fn run(mut self) {
        loop {
            let pause = if self.membership.cx.clock.may_stamp() { EVERY } else { START_EVERY };
            tokio::time::sleep(pause).await;
            self.compare().await;
            if self.membership.cx.leads() && self.membership.cx.clock.is_unfit() {
                self.membership.step_down_for_fit_voter().await;
            }
            self.correct().await;
        }
    }

    /// Records setbacks, rewinds log time and saves the trusted time, as far as each is needed.
    pub(crate) async fn correct(&mut self) {
        self.membership.cx.clock.hold_stamps();
        self.watch_for_jump();
        let is_saved = self.save().await.is_ok();
        let recorded = self.record_setbacks(is_saved).await;
        if let Err(error) = recorded.and(self.save().await) {
            tracing::debug!(error = error_chain(&error), "could not correct or save the time");
        }
    }

    fn watch_for_jump(&mut self) {
        let clock = &self.membership.cx.clock;
        let now = Reading { wall_ms: clock.wall_ms(), at_ns: clock.monotonic_ns() };
        let expected_ms = self.reading.map(|it| it.at(now.at_ns));
        self.jump = expected_ms.and_then(|it| Jump::between(it, now.wall_ms)).or(self.jump);
        self.reading = clock.may_stamp().then_some(now);
    }

    /// The end of a setback may carry a jump into the log, so it waits until the jump `is_saved`.
    async fn record_setbacks(&mut self, is_saved: bool) -> Result<(), Error> {
        let Membership { proposer, cx, .. } = self.membership.as_ref();
        if !cx.leads() || !cx.clock.may_stamp() {
            self.checked_ms = None;
            return Ok(());
        }
        let last_ms = self.checked_ms.map_or_else(|| catalog::clock(cx.view()), Ok)?;
        let now_ms = cx.clock.wall_ms();
        let shown_ms = self.checked_ms.unwrap_or(0).max(cx.clock.trust().trusted_ms);
        setbacks::begin(proposer, shown_ms, &|log_ms| cx.clock.may_rewind(log_ms)).await?;
        // Until the node follows a jump ahead, its stamps may still be too early.
        if is_saved && cx.clock.machine_ms() <= cx.clock.wall_ms() + SKEW_MS_MAX {
            if let Some(jump) = self.jump {
                setbacks::reopen_undone(proposer, jump).await?;
                self.jump = None;
            }
            setbacks::end_reached(proposer, last_ms, now_ms).await?;
        }
        self.checked_ms = Some(now_ms);
        Ok(())
    }

    async fn compare(&self) {
        let cx = &self.membership.cx;
        let Some(peers) = &cx.peers else { return };
        // With a leader, a majority is running. Polling earlier would only delay that comparison.
        if !cx.clock.may_stamp() && self.membership.live_leader().is_none() {
            return;
        }
        let mut voters = cx.members();
        voters.retain(|member| member.votes);
        let others = voters.iter().filter(|member| member.node != cx.node_id());
        let polls = others.map(|member| async move {
            let sent_ns = cx.clock.monotonic_ns();
            let wall_ms = peers.poll(&member.peer(), EVERY).await?.wall_ms;
            let now_ns = cx.clock.monotonic_ns();
            let reading =
                wall_ms.map(|wall_ms| Reading { wall_ms, at_ns: sent_ns.midpoint(now_ns) });
            (now_ns - sent_ns <= ROUND_TRIP_NS_MAX).then_some((member, reading))
        });
        let responses = Vec::from_iter(join_all(polls).await.into_iter().flatten());
        let readings = responses.iter().filter_map(|(member, it)| Some((member.node, (*it)?)));
        let votes = voters.iter().any(|member| member.node == cx.node_id());
        cx.clock.compare(&Vec::from_iter(readings), voters.len(), votes);
        // A leader stamps again what a follower forwards.
        if voters.len() < 2 * (responses.len() + usize::from(votes))
            || responses.iter().any(|(member, _)| member.leads)
        {
            cx.clock.allow_stamps();
        }
    }

    async fn save(&mut self) -> Result<(), Error> {
        let cx = &self.membership.cx;
        let Some(last) = last_trust(self.saved, catalog::clock(cx.view())?) else { return Ok(()) };
        let trust = match (cx.log_time_ahead_ms()?, cx.clock.doubt()) {
            (None, _) => cx.clock.trust(),
            (Some(_), Some(Doubt::Behind { .. })) => return Ok(()),
            (Some(_), _) => cx.clock.trust().disputing(last),
        };
        let is_outdated = last.is_waiting() != trust.is_waiting()
            || UNSAVED_MS_MAX < last.trusted_ms.abs_diff(trust.trusted_ms)
            || (trust.is_waiting() && UNSAVED_MS_MAX < last.shown_ms.abs_diff(trust.shown_ms));
        if is_outdated {
            let numbers = [trust.shown_ms, trust.trusted_ms, trust.candidate_ms, trust.wait_ms];
            let path = cx.dir.clock();
            blocking(move || state_file::write(&path, &numbers)).await?;
            self.saved = Some(trust);
        }
        Ok(())
    }
}
