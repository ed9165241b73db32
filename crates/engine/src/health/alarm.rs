//! The types of a health report: alarms, notices and the verdict.

use std::fmt;

use alluvium_types::LogIndex;

use super::incidents::{Cause, cause_of, member_in};

/// The class of problem that an [`Alarm`] reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum AlarmKind {
    /// A task or thread of the node has stopped. The node must be restarted.
    TaskFailed,
    /// The state of a member differs from that of the majority.
    Quarantine,
    /// No leader with a majority is known.
    NoQuorum,
    /// The node refuses writes.
    WritesRefused,
    /// Stored data is corrupt or lost.
    Corruption,
    /// Background work fails and is being retried.
    JobFailing,
    /// A member does not respond, or is far behind the leader.
    LaggingMember,
    /// The disk of the data directory is nearly full.
    LowDisk,
    /// A member runs a version that supports only an older format.
    FormatMismatch,
    /// A request panicked recently. Other requests are not affected.
    RequestPanicked,
    /// A shared bucket cannot be reached.
    BucketUnreachable,
    /// The newest scheduled backup is too old.
    BackupOverdue,
    /// A TLS certificate expires soon, or has expired.
    CertificateExpiring,
    /// A consumer is behind by more than half of its hold, or has lost history.
    ConsumerLagging,
    /// A clock differs from those of the other members, or has jumped.
    ClockSkew,
    /// The automatic refresh of a materialized view fails.
    RefreshFailing,
}

impl AlarmKind {
    /// Every kind, the most severe first.
    pub const ALL: &[Self] = &[
        Self::TaskFailed,
        Self::Quarantine,
        Self::NoQuorum,
        Self::WritesRefused,
        Self::Corruption,
        Self::BucketUnreachable,
        Self::ClockSkew,
        Self::JobFailing,
        Self::RefreshFailing,
        Self::LaggingMember,
        Self::LowDisk,
        Self::BackupOverdue,
        Self::CertificateExpiring,
        Self::ConsumerLagging,
        Self::FormatMismatch,
        Self::RequestPanicked,
    ];

    /// Returns the stable name that the status and the metrics use.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::TaskFailed => "task_failed",
            Self::Quarantine => "quarantine",
            Self::NoQuorum => "no_quorum",
            Self::WritesRefused => "writes_refused",
            Self::Corruption => "corruption",
            Self::JobFailing => "job_failing",
            Self::RefreshFailing => "refresh_failing",
            Self::LaggingMember => "lagging_member",
            Self::LowDisk => "low_disk",
            Self::FormatMismatch => "format_mismatch",
            Self::RequestPanicked => "request_panicked",
            Self::BucketUnreachable => "bucket_unreachable",
            Self::ClockSkew => "clock_skew",
            Self::BackupOverdue => "backup_overdue",
            Self::ConsumerLagging => "consumer_lagging",
            Self::CertificateExpiring => "certificate_expiring",
        }
    }
}

/// A problem that needs an operator's attention.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Alarm {
    /// The class of the problem.
    pub kind: AlarmKind,
    /// What it affects, such as `node 3` or `table flights`.
    pub object: String,
    /// What is wrong. An error text follows after the first colon.
    pub message: String,
    /// The shell command to run next.
    pub command: String,
    /// Whether this node reports itself as not ready because of it.
    pub blocks_readiness: bool,
    /// By default its kind and object.
    pub(super) cause: Cause,
    /// The member that it affects, unless that is the whole cluster.
    pub(super) member: Option<u64>,
}

impl Alarm {
    pub(super) fn new(
        kind: AlarmKind,
        object: impl Into<String>,
        message: impl Into<String>,
        command: impl Into<String>,
    ) -> Self {
        let (object, message, command) = (object.into(), message.into(), command.into());
        let (cause, member) = (cause_of(kind, &object), member_in(&object));
        Self { kind, object, message, command, blocks_readiness: false, cause, member }
    }

    /// Attributes it to a cause that other alarms may share, if one is known.
    pub(super) fn caused_by(self, cause: Option<Cause>) -> Self {
        Self { cause: cause.unwrap_or(self.cause), ..self }
    }

    pub(super) fn on_member(self, node: u64) -> Self {
        Self { member: Some(node), ..self }
    }

    pub(super) fn blocking(self) -> Self {
        Self { blocks_readiness: true, ..self }
    }
}

impl fmt::Display for Alarm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, object, message, command, .. } = self;
        write!(f, "{message} ({}, {object}); next: {command}", kind.name())
    }
}

/// Advice that does not make a node unhealthy.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Notice {
    /// What it is about, such as `table flights`.
    pub object: String,
    /// What was observed.
    pub message: String,
    /// The SQL statement that acts on it.
    pub command: String,
}

/// The health of a node, and of its cluster as far as the node can see it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Health {
    /// A one-line summary, such as `healthy: 3 of 3 voters, digests equal at 81,204`.
    pub verdict: String,
    /// The active alarms, the most severe first. The node is healthy if there are none.
    pub alarms: Vec<Alarm>,
    /// Advice that needs no immediate action.
    pub notices: Vec<Notice>,
    /// The format version of the cluster, unless the metadata cannot be read.
    pub cluster_format: Option<u16>,
}

/// How many voters there are, and how many respond to the leader, if that is known.
#[derive(Debug, Clone, Copy)]
pub(super) struct Voters {
    pub(super) total: usize,
    pub(super) responding: Option<usize>,
}

pub(super) fn verdict(alarms: &[Alarm], voters: Voters, agreed_at: Option<LogIndex>) -> String {
    let voters = match voters {
        Voters { total, responding: Some(responding) } => format!("{responding} of {total} voters"),
        Voters { total, responding: None } => format!("{total} voters, state unknown"),
    };
    if alarms.is_empty() {
        let digests = agreed_at.map(|index| format!(", digests equal at {}", grouped(index.0)));
        return format!("healthy: {voters}{}", digests.unwrap_or_default());
    }
    let mut kinds: Vec<&str> = alarms.iter().map(|alarm| alarm.kind.name()).collect();
    kinds.dedup();
    let noun = if alarms.len() == 1 { "alarm" } else { "alarms" };
    format!("unhealthy: {} {noun} ({}), {voters}", alarms.len(), kinds.join(", "))
}

/// Formats a number with thousands separators.
pub(super) fn grouped(number: u64) -> String {
    match number {
        0..1_000 => number.to_string(),
        _ => format!("{},{:03}", grouped(number / 1_000), number % 1_000),
    }
}

/// Formats a size in whole mebibytes.
pub(super) fn mebibytes(bytes: u64) -> String {
    format!("{} MiB", grouped(bytes / (1024 * 1024)))
}
