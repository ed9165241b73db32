//! How long a store that others serve is waited for.
//!
//! Must not: blame a store for a call that had no time left. Invariant: a request that hangs ends before the call that made it.

use std::time::Duration;

use tokio::time::Instant;

use crate::limits::{ANSWER_MAX, BYTES_PER_SECOND_MIN};

/// What a call needs to tell that its store did not answer.
const TELLING: Duration = Duration::from_millis(250);
/// A store that has had less time does not hang.
const ANSWER_MIN: Duration = Duration::from_secs(1);

tokio::task_local! {
    static DEADLINE: Instant;
    static RETRY_TIME: Duration;
}

/// Runs a call that has so much time: a store that keeps it waiting is given up a moment before that is over.
pub fn with_deadline<F: Future>(limit: Duration, call: F) -> impl Future<Output = F::Output> {
    DEADLINE.scope(Instant::now() + limit, call)
}

/// Runs work whose requests wait for `time` for a store that is down, in place of the default.
pub fn with_retry_time<F: Future>(time: Duration, work: F) -> impl Future<Output = F::Output> {
    RETRY_TIME.scope(time, work)
}

/// Returns how long a request that starts now is retried.
#[cfg(not(simulation))]
pub(crate) fn retry_time() -> Duration {
    RETRY_TIME.try_get().unwrap_or(crate::limits::S3_RETRY_TIME).min(time_left())
}

/// Returns how long a request about so many bytes may take.
pub(crate) fn for_bytes(len_bytes: u64) -> Duration {
    let limit = ANSWER_MAX + Duration::from_secs(len_bytes / BYTES_PER_SECOND_MIN);
    (limit + RETRY_TIME.try_get().unwrap_or_default()).min(time_left())
}

fn time_left() -> Duration {
    let left = DEADLINE.try_with(|at| at.duration_since(Instant::now()).saturating_sub(TELLING));
    left.ok().filter(|left| ANSWER_MIN <= *left).unwrap_or(Duration::MAX)
}
