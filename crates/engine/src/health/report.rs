//! The health report that members exchange, so that any of them shows the alarms of all.
//!
//! It is JSON and never stored. Members of other versions read it, so fields are only added.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_peer::MemberReport;
use serde::{Deserialize, Serialize};

use super::incidents::{Cause, cause_of};
use super::{Alarm, AlarmKind, HealthChecker, Resources};
use crate::privileges::Identity;

/// The alarms of one kind that are sent to other members.
const ALARMS_MAX: usize = 20;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Report {
    detailed: Vec<Relayed>,
    /// The same alarms, for users who may not read every table.
    redacted: Vec<Relayed>,
    pub(super) resources: Option<Resources>,
    /// The leader whose heartbeats arrive, but to which no connection succeeds.
    pub(super) unreachable_leader: Option<u64>,
    /// The members that responded to its last poll, and those of them whose poll it responded to.
    polled: Vec<u64>,
    pub(super) connected: Vec<u64>,
    pub(super) buckets: Reachability,
    /// How long ago the causes of the cluster's alarms began, as far as the member knows.
    pub(super) ages_ms: BTreeMap<Cause, u64>,
}

/// The result of a member's last probe of its buckets, by name.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Reachability {
    pub(super) reached: BTreeSet<String>,
    pub(super) unreachable: BTreeSet<String>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Relayed {
    kind: String,
    object: String,
    message: String,
    command: String,
    /// Older members send none.
    cause: Option<Cause>,
}

impl Report {
    pub(super) fn of(member: &MemberReport) -> Self {
        serde_json::from_slice(&member.health).unwrap_or_default()
    }
}

impl HealthChecker {
    pub(super) fn publish_report(&self) {
        let anonymous =
            Self { proposer: self.proposer.acting_for(Identity::nobody()), ..self.clone() };
        let report = Report {
            detailed: self.to_relay(),
            redacted: anonymous.to_relay(),
            resources: self.resources(),
            unreachable_leader: self.membership.unreachable_leader(),
            polled: self.members_where(|_| true),
            connected: self.members_where(|it| it.polled.contains(&self.cx.node_id())),
            buckets: self.probes.reachability(),
            ages_ms: self.ages_ms(),
        };
        self.membership
            .health
            .send_replace(serde_json::to_vec(&report).expect("it is plain data").into());
    }

    fn to_relay(&self) -> Vec<Relayed> {
        let alarms = self.local_alarms();
        let first = AlarmKind::ALL
            .iter()
            .flat_map(|kind| alarms.iter().filter(|it| it.kind == *kind).take(ALARMS_MAX));
        first
            .cloned()
            .map(|Alarm { kind, object, message, command, cause, .. }| Relayed {
                kind: kind.name().to_owned(),
                object,
                message,
                command,
                cause: Some(cause),
            })
            .collect()
    }

    /// Returns the alarms that the other members have raised.
    pub(super) fn relayed_alarms(&self) -> Vec<Alarm> {
        let mut alarms = Vec::new();
        for (node, member) in self.peer_status.reports() {
            let (Report { detailed, redacted, .. }, origin) =
                (Report::of(&member), format!("node {node}"));
            if member.refuses_writes && member.health.is_empty() {
                alarms.push(Alarm::new(
                    AlarmKind::WritesRefused,
                    &origin,
                    "it refuses writes",
                    self.command_at(node, "alluvium status"),
                ));
            }
            for Relayed { kind, mut object, message, mut command, cause } in
                if self.may_see_details() { detailed } else { redacted }
            {
                // A newer member may have more kinds.
                let kind = AlarmKind::ALL
                    .iter()
                    .copied()
                    .find(|it| it.name() == kind)
                    .unwrap_or(AlarmKind::JobFailing);
                let cause = cause.unwrap_or_else(|| cause_of(kind, &object));
                if object != origin {
                    object = format!("{object} on {origin}");
                }
                if command.starts_with("alluvium ") && !command.contains(" --") {
                    command = self.command_at(node, &command);
                }
                alarms.push(Alarm {
                    cause,
                    ..Alarm::new(kind, object, message, command).on_member(node)
                });
            }
        }
        alarms
    }
}
