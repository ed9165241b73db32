//! The digest check: the leader periodically has all replicas compare their states.
//!
//! A checkpoint is two entries. After the first, every replica reports the digest of its state to
//! the leader. The second records the digest of the majority of the voters. A replica that differs
//! is quarantined before it applies that entry.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use alluvium_raft::{AppliedState, Divergence};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::ErasureStage;
use alluvium_types::{Checkpoint, Command, LogIndex};
use tokio::sync::Notify;

use crate::api::Caller;
use crate::cluster::membership::Membership;
use crate::config::Reinstall;
use crate::context::Context;
use crate::error::{Error, error_chain};
use crate::job_runner::{Job, JobRunner};
use crate::log::description::hex;
use crate::log::proposer::Proposer;

/// Entries after which replicas are compared, however little time has passed.
const ENTRIES_MAX: u64 = 4_096;
/// How often the leader looks whether it is time.
const TICK: Duration = Duration::from_millis(100);
/// How long the leader waits for the digests of the others.
const ANSWERS_MAX: Duration = Duration::from_secs(5);
/// Between two tries to tell the leader.
const TELL_AGAIN: Duration = Duration::from_millis(200);

/// What the members said of their states.
#[derive(Debug, Default)]
pub(crate) struct Digests {
    // Written by calls of peers, read by the leader's comparison; held for a map operation only.
    newest: Mutex<BTreeMap<u64, AppliedState>>,
    told: Notify,
    /// Where replicas were found to differ when too few answered to tell which is right. The next comparison says it anew.
    undecided: Mutex<Option<LogIndex>>,
}

impl Digests {
    /// Says where replicas differ of which nobody can tell which is right.
    pub(crate) fn undecided(&self) -> Option<LogIndex> {
        *self.undecided.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn note_undecided(&self, point: Option<LogIndex>) {
        *self.undecided.lock().unwrap_or_else(PoisonError::into_inner) = point;
    }

    pub(crate) fn record(&self, node: u64, checkpoint: AppliedState) {
        self.newest.lock().unwrap_or_else(PoisonError::into_inner).insert(node, checkpoint);
        self.told.notify_waiters();
    }

    /// Returns what the voters had at a point, as far as they said.
    fn at(&self, point: LogIndex, voters: &[u64]) -> Vec<[u8; 32]> {
        let newest = self.newest.lock().unwrap_or_else(PoisonError::into_inner);
        let said = voters.iter().filter_map(|voter| newest.get(voter));
        said.filter(|said| said.index == point).map(|said| said.digest.to_bytes()).collect()
    }
}

/// Compares the replicas, and quarantines this node if it diverges.
#[derive(Debug)]
pub(crate) struct DigestChecker {
    pub(crate) digests: Arc<Digests>,
    /// Why this node is quarantined.
    pub(crate) quarantine: Mutex<Option<String>>,
    pub(crate) membership: Arc<Membership>,
    pub(crate) proposer: Proposer,
    pub(crate) runner: JobRunner,
    pub(crate) cx: Arc<Context>,
}

impl DigestChecker {
    pub(crate) fn quarantine(&self) -> Option<String> {
        self.quarantine.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) async fn reinstall(&self) -> Result<(), Error> {
        if !self.cx.raft.is_quarantined() {
            return Err(Error::NotInQuarantine);
        }
        self.cx.dir.want_reinstall()?;
        tracing::warn!(
            "this node will reinstall its state from another member when it is reopened"
        );
        self.cx.lifecycle.request_reopen();
        Ok(())
    }

    /// Returns the index at which this leader found replicas to differ, with no majority for any.
    pub(crate) fn undecided_at(&self) -> Option<LogIndex> {
        self.digests.undecided().filter(|_| self.cx.leads())
    }

    /// An erasure deletes from a shared bucket only after a comparison.
    fn is_awaited_by_erasure(&self, compared_at: LogIndex) -> bool {
        // The `erase` job reports unreadable metadata.
        let queue = catalog::erasure_queue(self.cx.view()).unwrap_or_default();
        queue.first().is_some_and(|(_, it)| {
            it.stage == ErasureStage::Deleting && compared_at <= it.stage_since
        })
    }

    /// Has the replicas compared while this node leads.
    pub(crate) async fn compare_replicas(&self) {
        let (mut waited, mut compared_at) = (Duration::ZERO, self.cx.applied());
        loop {
            tokio::select! {
                () = tokio::time::sleep(TICK) => waited += TICK,
                () = self.cx.lifecycle.stopped() => return,
            }
            // Without a quorum it never ends, and a node that stops waits for this task.
            let settled = Box::pin(self.cx.unless_stopping(self.cx.raft.settle_voters())).await;
            if let Err(error) = settled {
                tracing::debug!(
                    error = error_chain(&error),
                    "could not complete the pending membership change"
                );
            }
            let entries = self.cx.applied().0.saturating_sub(compared_at.0);
            let is_due = self.cx.config.compare_every <= waited
                || ENTRIES_MAX <= entries
                || self.is_awaited_by_erasure(compared_at);
            if !is_due {
                continue;
            }
            let work = async {
                if self.cx.members().len() < 2 {
                    return Ok(());
                }
                let compared = self.compare_once().await;
                (waited, compared_at) = (Duration::ZERO, self.cx.applied());
                compared.map_err(|error| error_chain(&error))
            };
            self.runner.run(Job::Digests, work).await;
        }
    }

    async fn compare_once(&self) -> Result<(), Error> {
        let caller = Caller::system();
        let point = Command::Checkpoint(Checkpoint::Point);
        let point = self.proposer.propose(&caller, point, &[]).await?.index;
        let judged = tokio::time::timeout(ANSWERS_MAX, self.verdict(point)).await;
        if let Ok(verdict) = judged {
            self.digests.note_undecided(None);
            self.runner.note_progress(Job::Digests, format!("compared digests at index {point}"));
            self.proposer.propose(&caller, Command::Checkpoint(verdict), &[]).await?;
            return Ok(());
        }
        let answers = self.digests_at(point);
        let differ = answers.windows(2).any(|pair| pair[0] != pair[1]);
        if differ {
            tracing::error!(%point, "replicas differ, and too few respond to decide which is correct");
        }
        self.digests.note_undecided(differ.then_some(point));
        Ok(())
    }

    async fn verdict(&self, point: LogIndex) -> Checkpoint {
        loop {
            // Made before looking: what is told in between is not missed.
            let told = self.digests.told.notified();
            let voters = self.cx.members().iter().filter(|member| member.votes).count();
            if let Some(verdict) = judge(point, &self.digests_at(point), voters) {
                return verdict;
            }
            told.await;
        }
    }

    fn digests_at(&self, point: LogIndex) -> Vec<[u8; 32]> {
        let members = self.cx.members().into_iter().filter(|member| member.votes);
        self.digests.at(point, &members.map(|member| member.node).collect::<Vec<_>>())
    }

    /// Tells the leader what digest this node had at each checkpoint.
    pub(crate) async fn report_digests(&self) {
        let mut newest = self.cx.raft.checkpoint();
        loop {
            tokio::select! {
                changed = newest.changed() => if changed.is_err() { return },
                () = self.cx.lifecycle.stopped() => return,
            }
            let Some(checkpoint) = *newest.borrow_and_update() else { continue };
            if !self.report_digest(checkpoint).await && !self.cx.is_stopping() {
                tokio::time::sleep(TELL_AGAIN).await;
                // Once more: the leader may have changed; after that the next checkpoint does.
                self.report_digest(checkpoint).await;
            }
        }
    }

    async fn report_digest(&self, checkpoint: AppliedState) -> bool {
        let leader = self.cx.members().into_iter().find(|member| member.leads);
        let (Some(leader), Some(peers)) = (leader, &self.cx.peers) else { return false };
        let own = self.cx.node_id();
        if leader.node == own {
            self.digests.record(leader.node, checkpoint);
            return true;
        }
        let urls = &self.membership.client_urls;
        match peers.compare(&leader.peer(), checkpoint, urls.of(own)).await {
            Ok(known) => {
                urls.record(known.into_iter().filter(|(node, _)| *node != own));
                true
            }
            Err(_silent) => false,
        }
    }

    /// Waits until this node is found to differ, and keeps it from being believed.
    pub(crate) async fn watch_divergence(&self) {
        let mut found = self.cx.raft.divergence();
        let divergence = tokio::select! {
            found = found.wait_for(Option::is_some) => found.ok().and_then(|found| *found),
            () = self.cx.lifecycle.stopped() => return,
        };
        let Some(divergence) = divergence else { return };
        self.cx.raft.quarantine();
        let why = describe(self.cx.node_id(), &divergence);
        tracing::error!(why, "this node is quarantining itself");
        if let Err(error) = self.cx.dir.quarantine(&why) {
            tracing::error!(
                error = error_chain(&error),
                "could not persist the quarantine; it will not survive a restart"
            );
        }
        *self.quarantine.lock().unwrap_or_else(PoisonError::into_inner) = Some(why);
        // Its log is as good as anyone's, so the one that takes over lacks nothing.
        self.membership.step_down().await;
        match self.cx.config.reinstall {
            Reinstall::Automatic if self.cx.dir.may_reinstall() => {
                if let Err(error) = self.reinstall().await {
                    tracing::error!(error = error_chain(&error), "could not reinstall this node");
                }
            }
            Reinstall::Automatic => {
                tracing::error!("automatic reinstall limit reached; this node stays quarantined");
            }
            Reinstall::ByHand => {}
        }
    }
}

/// Says what the digests of `voters` voters come to; nothing while more answers could change it.
pub fn judge(point: LogIndex, answers: &[[u8; 32]], voters: usize) -> Option<Checkpoint> {
    let count = |digest: &[u8; 32]| answers.iter().filter(|other| *other == digest).count();
    let most = answers.iter().max_by_key(|digest| count(digest))?;
    let missing = voters.saturating_sub(answers.len());
    let majority = voters / 2 + 1;
    if majority <= count(most) {
        return Some(Checkpoint::Agreed { point, digest: *most });
    }
    // Nobody can reach a majority any more.
    (count(most) + missing < majority).then_some(Checkpoint::Disputed { point })
}

fn describe(node: u64, found: &Divergence) -> String {
    let Divergence { own, agreed, found_at } = found;
    let others = match agreed {
        Some(digest) => format!("the majority has {}", hex(digest)),
        None => "no majority agrees on a digest".to_owned(),
    };
    format!(
        "at index {} node {node} has digest {}, {others} (entry {found_at})",
        own.index, own.digest
    )
}
