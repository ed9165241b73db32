//! The runtime of consensus: the single-threaded tokio of its simulated host, with seeded
//! randomness.
//!
//! openraft's own wrapper keeps its seed with the tasks that it starts, and tonic starts others.
//! Here every random value follows from [`seed`].

use std::cell::RefCell;
use std::time::Duration;

use alluvium_stdx::Prng;
use openraft::AsyncRuntime;
use openraft::impls::TokioRuntime as Tokio;
use rand::SeedableRng as _;
use rand::rngs::SmallRng;

/// How long the work of a thread takes at most, in milliseconds.
const WORK_MS: u64 = 10;

thread_local! {
    static CHANCE: RefCell<Prng> = RefCell::new(Prng::from_seed(0));
}

/// Begins the draws of a run.
pub fn seed(seed: u64) {
    CHANCE.set(Prng::from_seed(seed));
}

/// Does the work of a thread in a task, a while later.
#[expect(clippy::disallowed_methods, reason = "turmoil schedules the task")]
pub fn thread(
    _name: &'static str,
    work: impl FnOnce() + Send + 'static,
) -> std::io::Result<tokio::task::JoinHandle<()>> {
    let takes = Duration::from_millis(CHANCE.with_borrow_mut(|chance| chance.below(WORK_MS)));
    Ok(tokio::spawn(async move {
        tokio::time::sleep(takes).await;
        work();
    }))
}

/// openraft's runtime.
#[derive(Debug)]
pub struct Runtime(Tokio);

impl AsyncRuntime for Runtime {
    type JoinError = <Tokio as AsyncRuntime>::JoinError;
    type JoinHandle<T: Send + 'static> = <Tokio as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <Tokio as AsyncRuntime>::Sleep;
    type Instant = <Tokio as AsyncRuntime>::Instant;
    type TimeoutError = <Tokio as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + Send> = <Tokio as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = SmallRng;
    type Mpsc = <Tokio as AsyncRuntime>::Mpsc;
    type Watch = <Tokio as AsyncRuntime>::Watch;
    type Oneshot = <Tokio as AsyncRuntime>::Oneshot;
    type Mutex<T: Send + 'static> = <Tokio as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + Send + 'static,
        T::Output: Send + 'static,
    {
        Tokio::spawn(future)
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        Tokio::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        Tokio::sleep_until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + Send>(limit: Duration, future: F) -> Self::Timeout<R, F> {
        Tokio::timeout(limit, future)
    }

    fn timeout_at<R, F: Future<Output = R> + Send>(
        at: Self::Instant,
        future: F,
    ) -> Self::Timeout<R, F> {
        Tokio::timeout_at(at, future)
    }

    fn is_panic(failure: &Self::JoinError) -> bool {
        Tokio::is_panic(failure)
    }

    fn thread_rng() -> SmallRng {
        SmallRng::seed_from_u64(CHANCE.with_borrow_mut(Prng::next_u64))
    }

    fn new(threads: usize) -> Self {
        Self(Tokio::new(threads))
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.0.block_on(future)
    }
}
