//! Time as the tasks of a process see it.
//!
//! Each process has a simulated clock that runs at its own rate. After a sleep until a deadline,
//! its clock shows at least that time.

use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use openraft::async_runtime::Instant;

use crate::world::{self, TimerKey};

/// A moment on the clock of one process, in nanoseconds since the world began.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment(u64);

impl Moment {
    pub(crate) const START: Self = Self(0);
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

impl Add<Duration> for Moment {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(nanos(duration)))
    }
}

impl AddAssign<Duration> for Moment {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl Sub<Duration> for Moment {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(nanos(duration)))
    }
}

impl SubAssign<Duration> for Moment {
    fn sub_assign(&mut self, duration: Duration) {
        *self = *self - duration;
    }
}

impl Sub for Moment {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl Instant for Moment {
    fn now() -> Self {
        Self(world::with(|state| state.local_now()))
    }

    fn checked_add(&self, duration: Duration) -> Option<Self> {
        self.0.checked_add(u64::try_from(duration.as_nanos()).ok()?).map(Self)
    }

    fn checked_sub(&self, duration: Duration) -> Option<Self> {
        self.0.checked_sub(u64::try_from(duration.as_nanos()).ok()?).map(Self)
    }
}

/// Returns what the clock of the current process shows.
#[must_use]
pub fn local_time() -> Duration {
    Duration::from_nanos(world::with(|state| state.local_now()))
}

/// Ends at a moment.
#[derive(Debug)]
pub struct Sleep {
    /// On the clock of the process, which may run at another rate by then.
    until: Moment,
    timer: Option<TimerKey>,
}

impl Sleep {
    pub(crate) fn until(moment: Moment) -> Self {
        Self { until: moment, timer: None }
    }

    pub(crate) fn lasting(duration: Duration) -> Self {
        Self::until(Moment::now() + duration)
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let (until, old) = (self.until, self.timer.take());
        let timer = world::with(|state| {
            let until_ns = state.world_time_of(until.0);
            if let Some(old) = old {
                drop(state.timers.remove(&old));
            }
            state.wake_at(until_ns, context.waker())
        });
        self.timer = timer;
        if timer.is_some() { Poll::Pending } else { Poll::Ready(()) }
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        if let Some(timer) = self.timer.take() {
            world::forget_timer(timer);
        }
    }
}

/// Something took longer than it was given.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Elapsed;

impl std::fmt::Display for Elapsed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the time is over")
    }
}

/// A future that is given some time.
#[derive(Debug)]
pub struct Timeout<F> {
    future: Pin<Box<F>>,
    sleep: Sleep,
}

impl<F> Timeout<F> {
    pub(crate) fn new(future: F, sleep: Sleep) -> Self {
        Self { future: Box::pin(future), sleep }
    }
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, Elapsed>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        if let Poll::Ready(output) = self.future.as_mut().poll(context) {
            return Poll::Ready(Ok(output));
        }
        Pin::new(&mut self.sleep).poll(context).map(|()| Err(Elapsed))
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::rc::Rc;
    use std::time::Duration;

    use openraft::async_runtime::Instant as _;

    use super::{Moment, Sleep};
    use crate::world::{Process, World};

    #[test]
    fn who_sleeps_never_wakes_before_its_clock_says_so_whatever_its_rate_becomes() {
        for rate in [100, 3_000] {
            let (mut world, process) = (World::from_seed(1), Process(1));
            let woke = Rc::new(Cell::new(None));
            let told = Rc::clone(&woke);
            world.spawn(process, async move {
                let until = Moment::now() + Duration::from_secs(1);
                Sleep::until(until).await;
                told.set(Some(until <= Moment::now()));
            });
            assert_eq!(world.step(), Ok(Some(process)));
            world.change_rate(process, rate);
            while woke.get().is_none() {
                if world.step() == Ok(None) {
                    let next = world.next_timer().expect("it sleeps");
                    world.jump_to(next);
                }
            }
            assert_eq!(woke.get(), Some(true), "at {rate} thousandths");
        }
    }
}
