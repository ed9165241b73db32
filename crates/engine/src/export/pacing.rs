//! When the Delta Lake and Lance exporters work on a table, and how they request a seal.

use std::time::Duration;

use alluvium_types::{Command, DatasetKey, Seal};

use crate::api::Caller;
use crate::context::Context;
use crate::error::{Error, error_chain};
use crate::log::proposer::Proposer;

/// The shortest and the longest pause between two polls of all tables.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// The pause between two polls is this many times as long as a poll.
const PAUSE_FACTOR: u32 = 20;
/// The time between two seals that a table proposes.
const SEAL_AGAIN: Duration = Duration::from_secs(2);

/// Returns the pause after a poll of all tables that took `polled_ns`, not counting writes.
pub(crate) fn pause_after(polled_ns: u64) -> Duration {
    Duration::from_nanos(polled_ns).saturating_mul(PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX)
}

pub(crate) fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

/// The share of the time that an exporter may spend on one table.
#[derive(Debug, Clone, Copy)]
pub(super) struct Budget {
    /// The table format, for the log.
    pub(super) format: &'static str,
    /// A write and the rest after it take this many times as long as the write.
    pub(super) factor: u64,
    /// The longest rest: one write that stalled must not leave readers behind for minutes.
    pub(super) rest_max: Duration,
}

/// One table's rests and failures.
#[derive(Debug, Default)]
pub(super) struct Pacing {
    /// When the table may be polled again, by the monotonic clock.
    pub(super) rests_until_ns: u64,
    /// The last failure, so that it is logged once.
    failure: String,
    /// Failures since the last success.
    failures: u32,
}

impl Pacing {
    /// Records an attempt that began at `began_ns`; `Ok(true)` if it wrote a version. Returns how
    /// long it took, or zero if there was nothing to do.
    pub(super) fn record(
        &mut self,
        cx: &Context,
        key: DatasetKey,
        budget: Budget,
        began_ns: u64,
        outcome: Result<bool, &Error>,
    ) -> u64 {
        let took = cx.clock.monotonic_ns().saturating_sub(began_ns);
        self.failures = if outcome.is_err() { self.failures.saturating_add(1) } else { 0 };
        let charged = match outcome {
            Ok(false) => return 0,
            Ok(true) => took,
            Err(_) => took.max(nanos(PAUSE_MIN)),
        };
        let longest = took.saturating_add(nanos(budget.rest_max));
        let period = charged.saturating_mul(budget.factor).min(longest);
        self.rests_until_ns = began_ns.saturating_add(period);
        let failure = outcome.err().map_or_else(String::new, |error| error_chain(error));
        if !failure.is_empty() && failure != self.failure && !cx.is_stopping() {
            let (table, format) = (cx.name_of(key), budget.format);
            tracing::info!(dataset = %key, table, failure, "the {format} export is behind, will try again");
        }
        self.failure = failure;
        took
    }

    /// Returns the failure of the last attempt, if it failed.
    pub(super) fn last_failure(&self) -> Option<&str> {
        (0 < self.failures).then_some(&self.failure)
    }

    /// Returns the last failure if the table failed twice in a row: a single failure is normal
    /// during a leader change.
    pub(super) fn repeated_failure(&self) -> Option<&str> {
        (1 < self.failures).then_some(&self.failure)
    }
}

/// A table's requests for the seal that its next version needs.
#[derive(Debug, Default)]
pub(super) struct SealRequests {
    /// When it may propose a seal again, by the monotonic clock.
    next_ns: u64,
    /// Whether it has needed a seal since its last version.
    is_waiting: bool,
}

impl SealRequests {
    /// Records that a version was published.
    pub(super) fn satisfied(&mut self) {
        self.is_waiting = false;
    }

    /// Proposes a seal, unless it did so recently.
    pub(super) async fn request(
        &mut self,
        cx: &Context,
        proposer: &Proposer,
        dataset: DatasetKey,
    ) -> Result<(), Error> {
        let now = cx.clock.monotonic_ns();
        if now < self.next_ns || proposer.first_lost(dataset)?.is_some() {
            return Ok(());
        }
        self.next_ns = now.saturating_add(nanos(SEAL_AGAIN));
        let seal = Command::Seal(Seal { dataset });
        if !std::mem::replace(&mut self.is_waiting, true) {
            return propose_if_leading(proposer, seal).await;
        }
        // A follower's own table may need a seal that the leader's does not, so it forwards one.
        let caller = Caller::system();
        match cx.unless_stopping(Box::pin(proposer.propose(&caller, seal, &[]))).await {
            Ok(_) | Err(Error::Rejected(_) | Error::DatasetNotFound { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

pub(super) async fn propose_if_leading(proposer: &Proposer, command: Command) -> Result<(), Error> {
    match proposer.propose_leading(command).await {
        // Another node proposes it, or the table was dropped.
        Ok(_) | Err(Error::Rejected(_)) => Ok(()),
        Err(error) => Err(error),
    }
}
