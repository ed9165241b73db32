//! Threads with a large stack, for work that recurses as deep as a statement nests.
//!
//! Whatever the parser accepts fits in this stack, also in a debug build. Work never waits for
//! a thread: one is started if none is idle, and admission bounds how many are busy.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use datafusion::error::DataFusionError;
use futures::Future;
use futures::executor::block_on;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use alluvium_semantics::error::Error;
use alluvium_stdx::spawn::{StandBack, deep_thread, stand_back};

/// DataFusion's planner takes up to 130 KiB of stack for each level of a statement in a debug build. Pages
/// that no statement reaches are never made.
pub(crate) const STACK_BYTES: usize = 128 * 1024 * 1024;
/// A thread ends when it has been idle for this long.
const IDLE_MAX: Duration = Duration::from_secs(5);

/// Shared by all engines of the process: an idle thread holds nothing of any of them.
static POOL: Pool = Pool::new();

type Job = Box<dyn FnOnce() + Send>;

/// Threads with deep stacks, started on demand.
#[derive(Default)]
pub struct Pool {
    state: Mutex<State>,
    has_job: Condvar,
}

/// Invariant: there are at most as many jobs as idle threads.
#[derive(Default)]
struct State {
    jobs: VecDeque<Job>,
    idle: usize,
}

impl Pool {
    /// Returns a pool without threads.
    pub const fn new() -> Self {
        Self {
            state: Mutex::new(State { jobs: VecDeque::new(), idle: 0 }),
            has_job: Condvar::new(),
        }
    }

    /// Returns how many threads wait for a job.
    pub fn idle_threads(&self) -> usize {
        self.lock().idle
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs a job on an idle thread, or else on a new one.
    pub fn submit(&'static self, job: Job) -> std::io::Result<()> {
        let mut state = self.lock();
        if state.jobs.len() < state.idle {
            state.jobs.push_back(job);
            drop(state);
            self.has_job.notify_one();
            return Ok(());
        }
        drop(state);
        let work = move || {
            // As the query threads. If that is refused, planning only competes with more.
            drop(stand_back(StandBack::Some));
            job();
            while let Some(job) = self.next_job() {
                job();
            }
        };
        deep_thread("query-plan", STACK_BYTES, work).map(drop)
    }

    fn next_job(&self) -> Option<Job> {
        let mut state = self.lock();
        state.idle += 1;
        let waited = self.has_job.wait_timeout_while(state, IDLE_MAX, |it| it.jobs.is_empty());
        let (mut state, _timeout) = waited.unwrap_or_else(PoisonError::into_inner);
        state.idle -= 1;
        state.jobs.pop_front()
    }
}

/// Plans on a deep stack. Planning waits for nothing but the processor: when nobody awaits it any more it
/// still goes on to its end, and what it holds counts until then.
pub(crate) async fn on_planning_thread<T, F>(
    work: impl FnOnce() -> F + Send + 'static,
) -> Result<T, Error>
where
    T: Send + 'static,
    F: Future<Output = Result<T, Error>>,
{
    let (sender, receiver) = oneshot::channel();
    let runtime = Handle::current();
    let run = move || {
        // Operators start tasks when they are executed.
        let _entered = runtime.enter();
        // An error means that the caller has gone.
        drop(sender.send(block_on(work())));
    };
    POOL.submit(Box::new(run)).map_err(|source| Error::setup(DataFusionError::IoError(source)))?;
    // A thread that ends without an answer has panicked, and said why.
    let died =
        |_| DataFusionError::Internal("the planning thread ended without a result".to_owned());
    receiver.await.map_err(|error| Error::Internal { source: Arc::new(died(error)) })?
}
