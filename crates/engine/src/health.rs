//! The health of a node: its status and readiness.

use alluvium_state_machine::{MetaStore, catalog};
use alluvium_types::{DatasetKey, FileId, LogIndex, Role};

use crate::jobs::Failure;
use crate::node::Node;
use crate::{Error, Status};

impl Node {
    /// Says what keeps the node from answering as it should; nothing when it is ready.
    #[must_use]
    pub fn unready(&self) -> Vec<String> {
        let mut reasons = Vec::new();
        if let Some(why) = self.quarantine() {
            reasons.push(format!("in quarantine: {why}"));
        }
        if !self.has_caught_up() {
            reasons.push("it has not applied everything that was acknowledged yet".to_owned());
        }
        if !self.has_leader() {
            reasons.push("no leader with a majority is known".to_owned());
        }
        if self.raft().waits_for_room().is_some() {
            reasons.push("its disk has no room for what it must apply".to_owned());
        }
        if self.pressure().is_slow() {
            reasons.push("the disk of its log is slower than those of a majority".to_owned());
        }
        if let Some(task) = self.failed_task() {
            reasons.push(format!("its task {task} failed"));
        }
        if self.is_stopping() {
            reasons.push("it is stopping".to_owned());
        }
        reasons
    }

    /// Says what is tried again and again, and why.
    fn job_errors(&self) -> Vec<String> {
        let of_file = |((dataset, file), failure): ((DatasetKey, FileId), Failure)| {
            let Failure { reason, tries, .. } = failure;
            format!("file {file} of {dataset}, tried {tries} times: {reason}")
        };
        let snapshot = self.pressure().snapshot_failure();
        let snapshot = snapshot.map(|reason| format!("a snapshot was given up: {reason}"));
        let waiting = self.raft().waits_for_room();
        let waiting = waiting.map(|reason| format!("nothing is applied: {reason}"));
        let undecided =
            self.cluster().filter(|_| self.leads()).and_then(|_| self.digests().undecided());
        let undecided = undecided.map(|point| {
            format!("replicas differ at {point}, and too few answer to tell which is right")
        });
        let sweep = self.jobs().sweep_failure();
        let sweep = sweep.map(|failure| format!("files are not deleted: {}", failure.reason));
        let of_node = snapshot.into_iter().chain(waiting).chain(undecided).chain(sweep);
        self.jobs().failures().into_iter().map(of_file).chain(of_node).collect()
    }

    /// Says how the node is doing.
    ///
    /// # Errors
    /// When the metadata cannot be read.
    pub async fn status(&self) -> Result<Status, Error> {
        let raft = self.raft().status();
        let bounds = self.raft().log_bounds()?;
        let none = LogIndex(0);
        let applied = *self.raft().applied().borrow();
        let scrub = self.scrub().state();
        // They name datasets.
        let told = |texts: Vec<String>| match self.who().rights.everywhere(Role::Reader) {
            true => texts,
            false => texts.iter().map(|_| "a reader of everything is told".to_owned()).collect(),
        };
        let durable = self.store().durable().map_or(LogIndex(0), |entry| entry.index);
        Ok(Status {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            cluster_id: format!("{:032x}", self.cluster_id()),
            node_id: self.node_id(),
            leader: raft.leader,
            members: self.members(),
            term: raft.term.0,
            log: (bounds.first.unwrap_or(none), bounds.last.unwrap_or(none)),
            log_bytes: self.pressure().log_bytes(),
            committed: bounds.committed,
            applied: applied.index,
            durable,
            snapshot: raft.snapshot,
            digest: applied.digest.to_string(),
            agreed_at: self.raft().agreed_at(),
            quarantine: self.quarantine(),
            datasets: catalog::list(self.view(), applied.index)?.len() as u64,
            jobs: catalog::planned(self.view())?.len() as u64,
            files_missing: self.files_missing()?,
            job_errors: told(self.job_errors()),
            scrubs: scrub.passes,
            damage: told([self.lost_rows()?, scrub.damage].concat()),
        })
    }
}
