//! What each open erasure does on this node, and what holds it up.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use alluvium_state_machine::record::{ErasureRecord, ErasureStage};
use alluvium_types::LogIndex;
use tokio::sync::Semaphore;

/// The data files that all erasures together hold in memory.
const READS_MAX: usize = 2;
/// How long an erasure may wait for one thing before that raises an alarm.
const STALLED_AFTER_NS: u64 = 5 * 60 * 1_000_000_000;

/// The state that the `erase` job shares with the calls that report on it.
#[derive(Debug)]
pub(crate) struct Progress {
    reports: Mutex<BTreeMap<LogIndex, Report>>,
    pub(super) reads: Semaphore,
    /// A purge replaces the log and the metadata files, which all erasures share.
    pub(super) purges: Semaphore,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Report {
    pub(super) activity: Option<String>,
    /// When the activity was first and last noted.
    noted_ns: (u64, u64),
    /// The error of the last step, if that failed.
    pub(super) failure: Option<String>,
}

impl Default for Progress {
    fn default() -> Self {
        let (reads, purges) = (Semaphore::new(READS_MAX), Semaphore::new(1));
        Self { reports: Mutex::default(), reads, purges }
    }
}

impl Progress {
    fn reports(&self) -> MutexGuard<'_, BTreeMap<LogIndex, Report>> {
        self.reports.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn of(&self, id: LogIndex) -> Report {
        self.reports().get(&id).cloned().unwrap_or_default()
    }

    pub(super) fn note(&self, id: LogIndex, activity: String, now_ns: u64) {
        let mut reports = self.reports();
        let report = reports.entry(id).or_default();
        let is_same = report.activity.as_ref() == Some(&activity);
        report.noted_ns = (if is_same { report.noted_ns.0 } else { now_ns }, now_ns);
        report.activity = Some(activity);
    }

    /// Notes an activity of any length, whose obstacles another node reports.
    pub(super) fn note_idle(&self, id: LogIndex, activity: &str) {
        let mut reports = self.reports();
        let report = reports.entry(id).or_default();
        (report.activity, report.noted_ns) = (Some(activity.to_owned()), (u64::MAX, 0));
    }

    pub(super) fn set_failure(&self, id: LogIndex, failure: Option<String>) {
        self.reports().entry(id).or_default().failure = failure;
    }

    pub(super) fn forget(&self, id: LogIndex) {
        self.reports().remove(&id);
    }

    /// Returns the erasure that another one must wait for before it rewrites a file.
    ///
    /// One that deletes would take the other's new files for leftovers. Otherwise those that share
    /// a table go in order, except that a failing one is overtaken.
    pub(super) fn blocker(
        &self,
        queue: &[(LogIndex, ErasureRecord)],
        id: LogIndex,
        own: &ErasureRecord,
    ) -> Option<LogIndex> {
        let blocks = |(other, record): &&(LogIndex, ErasureRecord)| match record.stage {
            ErasureStage::Rewriting => *other < id && self.of(*other).failure.is_none(),
            ErasureStage::Rebuilding
            | ErasureStage::Deleting
            | ErasureStage::Redacting { .. }
            | ErasureStage::Purging => true,
            ErasureStage::Complete | ErasureStage::Checking => false,
        };
        let mut others = queue.iter().filter(|(_, other)| overlap(own, other));
        others.find(blocks).filter(|_| own.stage == ErasureStage::Rewriting).map(|it| it.0)
    }
}

impl Report {
    /// Returns the failure, or what the erasure has waited too long for.
    pub(super) fn obstacle(&self) -> Option<&String> {
        let is_stalled = STALLED_AFTER_NS <= self.noted_ns.1.saturating_sub(self.noted_ns.0);
        self.failure.as_ref().or(self.activity.as_ref().filter(|_| is_stalled))
    }
}

/// Returns whether two erasures cover a common table.
pub(super) fn overlap(one: &ErasureRecord, other: &ErasureRecord) -> bool {
    one.roots.iter().any(|root| other.roots.contains(root))
}
