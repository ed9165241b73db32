//! Adapts the world to openraft's runtime interface.
//!
//! Channels are tokio's, which need no runtime.

use std::time::Duration;

use openraft::AsyncRuntime;
use openraft::async_runtime::Instant as _;

use crate::chance::Chance;
use crate::clock::{Elapsed, Moment, Sleep, Timeout};
use crate::tasks::{self, Failure, Handle};
use crate::world::{Process, World};

type Tokio = openraft::impls::TokioRuntime;

/// openraft's runtime in the world of this thread.
#[derive(Debug)]
pub struct Runtime(World);

impl AsyncRuntime for Runtime {
    type JoinError = Failure;
    type JoinHandle<T: Send + 'static> = Handle<T>;
    type Sleep = Sleep;
    type Instant = Moment;
    type TimeoutError = Elapsed;
    type Timeout<R, T: Future<Output = R> + Send> = Timeout<T>;
    type ThreadLocalRng = Chance;
    type Mpsc = <Tokio as AsyncRuntime>::Mpsc;
    type Watch = <Tokio as AsyncRuntime>::Watch;
    type Oneshot = <Tokio as AsyncRuntime>::Oneshot;
    type Mutex<T: Send + 'static> = <Tokio as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(future: T) -> Handle<T::Output>
    where
        T: Future + Send + 'static,
        T::Output: Send + 'static,
    {
        tasks::spawn(future)
    }

    fn sleep(duration: Duration) -> Sleep {
        Sleep::lasting(duration)
    }

    fn sleep_until(deadline: Moment) -> Sleep {
        Sleep::until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + Send>(duration: Duration, future: F) -> Timeout<F> {
        Self::timeout_at(Moment::now() + duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + Send>(deadline: Moment, future: F) -> Timeout<F> {
        Timeout::new(future, Sleep::until(deadline))
    }

    fn is_panic(_failure: &Failure) -> bool {
        true
    }

    fn thread_rng() -> Chance {
        Chance
    }

    fn new(_threads: usize) -> Self {
        Self(World::from_seed(0))
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.0.block_on(Process::HARNESS, future)
    }
}

#[cfg(test)]
mod tests {
    use super::Runtime;

    #[test]
    fn it_is_a_runtime_as_openraft_wants_one() {
        openraft_rt::testing::Suite::<Runtime>::test_all();
    }
}
