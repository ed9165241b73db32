//! Timers on the simulated clock of the calling process.
//!
//! Sources that use tokio's timers find these where this crate has the name `tokio`. Only the world
//! wakes a sleeping task.

use std::time::Duration;

use openraft::async_runtime::Instant as _;

use crate::clock::{Moment, Sleep, Timeout};

/// Ends after a time.
#[must_use]
pub fn sleep(duration: Duration) -> Sleep {
    Sleep::lasting(duration)
}

/// Gives a future some time.
pub fn timeout<F: IntoFuture>(duration: Duration, future: F) -> Timeout<F::IntoFuture> {
    Timeout::new(future.into_future(), Sleep::lasting(duration))
}

/// Returns what the clock of this process shows: it began with the world.
#[must_use]
pub fn shown() -> Duration {
    Moment::now() - Moment::START
}
