//! The health of a node: its alarms, readiness and status.
//!
//! [`Node::alarms`](crate::Node::alarms) is the one source for the verdict, the metrics and the
//! readiness probes. It never waits for the network, so it also works on a partitioned node.

use std::sync::Arc;

use alluvium_state_machine::{MetaStore as _, catalog};
use alluvium_types::{DatasetKey, FileId, LogIndex};

use crate::api::Status;
use crate::cluster::digest_check::DigestChecker;
use crate::cluster::membership::Membership;
use crate::context::Context;
use crate::error::Error;
use crate::files::inventory::FileInventory;
use crate::files::jobs::Failure;
use crate::integrity::findings::Integrity;
use crate::job_runner::JobRunner;
use crate::log::proposer::Proposer;
use crate::runtime::tasks::RequestPanics;

mod alarm;
mod checks;
mod clock;
mod consumers;
mod incidents;
mod isolation;
mod materialized;
pub(crate) mod members;
pub(crate) mod probes;
mod report;
#[cfg_attr(simulation, path = "../../../../tests/simulation/engine/src/resources.rs")]
mod resources;

pub use alarm::{Alarm, AlarmKind, Health, Notice};
pub use incidents::Incident;
pub use members::{MemberState, MemberStatus};
pub use resources::Resources;

/// Derives alarms from the components, with the details that one client may see.
#[derive(Debug, Clone)]
pub(crate) struct HealthChecker {
    pub(crate) probes: Arc<probes::Probes>,
    pub(crate) peer_status: Arc<members::PeerStatus>,
    pub(crate) request_panics: Arc<RequestPanics>,
    pub(crate) membership: Arc<Membership>,
    pub(crate) digest_checker: Arc<DigestChecker>,
    pub(crate) integrity: Arc<Integrity>,
    pub(crate) proposer: Proposer,
    pub(crate) runner: JobRunner,
    pub(crate) inventory: Arc<FileInventory>,
    pub(crate) cx: Arc<Context>,
}

impl HealthChecker {
    /// Returns the alarms of the whole cluster, the most severe first.
    pub(crate) fn alarms(&self) -> Vec<Alarm> {
        let mut alarms = self.raised_here();
        alarms.extend(self.relayed_alarms());
        alarms.sort_by_key(|alarm| AlarmKind::ALL.iter().position(|kind| *kind == alarm.kind));
        alarms
    }

    pub(crate) fn raised_here(&self) -> Vec<Alarm> {
        [
            self.membership_alarms(),
            self.local_alarms().into_iter().map(|it| it.on_member(self.cx.node_id())).collect(),
            self.connector_alarms(),
            self.consumer_alarms(),
            self.view_alarms(),
            self.peer_alarms(),
        ]
        .concat()
    }

    /// Returns the alarms that no other member can derive by itself.
    fn local_alarms(&self) -> Vec<Alarm> {
        let mut alarms =
            [self.task_alarms(), self.corruption_alarms(), self.job_alarms(), self.probe_alarms()]
                .concat();
        alarms.extend(self.unreachable_leader_alarm().into_iter().chain(self.clock_alarm()));
        alarms.extend(self.write_alarm().into_iter().chain(self.disk_alarm()));
        alarms
    }

    pub(crate) fn health(&self) -> Health {
        let alarms = self.alarms();
        Health {
            verdict: alarm::verdict(&alarms, self.voters(), self.cx.raft.agreed_at()),
            alarms,
            notices: self.notices().into_iter().chain(self.clock_notice()).collect(),
            cluster_format: self.proposer.cluster_format().ok(),
        }
    }

    pub(crate) fn unready(&self) -> Vec<String> {
        let blocking = self.alarms().into_iter().filter(|alarm| alarm.blocks_readiness);
        let stopping = self.cx.is_stopping().then(|| "the node is shutting down".to_owned());
        blocking.map(|alarm| alarm.to_string()).chain(stopping).collect()
    }

    /// Says what is tried again and again, and why.
    fn job_errors(&self) -> Vec<String> {
        let of_file = |((dataset, file), failure): ((DatasetKey, FileId), Failure)| {
            let Failure { reason, tries, .. } = failure;
            let table = self.cx.name_of(dataset);
            format!("data file {file} of table \"{table}\" (attempts: {tries}): {reason}")
        };
        let snapshot = self.proposer.backpressure().snapshot_failure();
        let snapshot = snapshot.map(|reason| format!("could not write a snapshot: {reason}"));
        let waiting = self.cx.raft.waits_for_room();
        let waiting = waiting.map(|reason| format!("applying the log is paused: {reason}"));
        let undecided = self.digest_checker.undecided_at().map(|point| {
            format!(
                "replicas differ at index {point}, and too few respond to decide which is correct"
            )
        });
        let sweep = self.inventory.jobs.sweep_failure();
        let sweep =
            sweep.map(|failure| format!("could not delete unreferenced files: {}", failure.reason));
        let of_node = snapshot.into_iter().chain(waiting).chain(undecided).chain(sweep);
        self.inventory.jobs.failures().into_iter().map(of_file).chain(of_node).collect()
    }

    pub(crate) async fn status(&self) -> Result<Status, Error> {
        let raft = self.cx.raft.status();
        let bounds = self.cx.raft.log_bounds()?;
        let none = LogIndex(0);
        let applied = *self.cx.raft.applied().borrow();
        let scrub = self.integrity.scrub.state();
        // They name datasets.
        let redact = |texts: Vec<String>| match self.may_see_details() {
            true => texts,
            false => texts
                .iter()
                .map(|_| "details require the reader role on all tables".to_owned())
                .collect(),
        };
        let durable = self.cx.store.durable().map_or(LogIndex(0), |entry| entry.index);
        Ok(Status {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            cluster_id: format!("{:032x}", self.cx.cluster_id()),
            node_id: self.cx.node_id(),
            leader: self.membership.live_leader(),
            members: self.membership.members(),
            term: raft.term.0,
            log: (bounds.first.unwrap_or(none), bounds.last.unwrap_or(none)),
            log_bytes: self.proposer.backpressure().log_bytes(),
            committed: bounds.committed,
            applied: applied.index,
            durable,
            snapshot: raft.snapshot,
            digest: applied.digest.to_string(),
            agreed_at: self.cx.raft.agreed_at(),
            quarantine: self.digest_checker.quarantine(),
            datasets: catalog::list(self.cx.view(), applied.index)?.len() as u64,
            jobs: catalog::planned(self.cx.view())?.len() as u64,
            files_missing: self.inventory.files_missing()?,
            job_errors: redact(self.job_errors()),
            scrubs: scrub.passes,
            damage: redact([self.integrity.lost_rows()?, scrub.damage].concat()),
        })
    }
}
