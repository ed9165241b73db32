//! The one place that starts tasks and threads. Each has a name, is supervised, and is joined at
//! shutdown.

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use alluvium_stdx::spawn::StandBack;
use alluvium_stdx::{Clock, Spawner, spawn};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};
use tokio::task::JoinSet;

use crate::runtime::lifecycle::Lifecycle;

/// Starts tasks on the tokio runtime that opened the node, and waits for them at shutdown.
///
/// A task that panics marks the node as failed: a silent half-dead node is worse than a dead one.
#[derive(Debug, Clone)]
pub(crate) struct Tasks {
    // Shared between whoever spawns and shutdown; held for an insert only, never across an await.
    running: Arc<Mutex<JoinSet<()>>>,
    lifecycle: Lifecycle,
    request_panics: Arc<RequestPanics>,
    writers: Arc<OnceLock<QueryThreads>>,
}

/// Panics that ended a single request. They raise an alarm but do not fail the node: a client must
/// not be able to stop it with one statement.
#[derive(Debug)]
pub(crate) struct RequestPanics {
    clock: Arc<dyn Clock>,
    /// For each origin, the number of panics and the monotonic time of the last one.
    seen: Mutex<BTreeMap<&'static str, (u64, u64)>>,
}

impl RequestPanics {
    pub(crate) fn record(&self, origin: &'static str) {
        tracing::error!(origin, "a request panicked");
        let now_ns = self.clock.monotonic_ns();
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let (count, last_ns) = seen.entry(origin).or_default();
        (*count, *last_ns) = (*count + 1, now_ns);
    }

    pub(crate) fn total(&self) -> u64 {
        let seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        seen.values().map(|(count, _)| count).sum()
    }

    /// Returns the origins that had a panic within the last `period`.
    pub(crate) fn within(&self, period: Duration) -> Vec<&'static str> {
        let now_ns = self.clock.monotonic_ns();
        let is_recent = |at_ns: u64| Duration::from_nanos(now_ns.saturating_sub(at_ns)) < period;
        let seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        seen.iter().filter(|(_, (_, at_ns))| is_recent(*at_ns)).map(|(name, _)| *name).collect()
    }
}

impl Tasks {
    pub(crate) fn new(clock: &Arc<dyn Clock>, lifecycle: &Lifecycle) -> Self {
        let request_panics = RequestPanics { clock: Arc::clone(clock), seen: Mutex::default() };
        Self {
            running: Arc::new(Mutex::new(JoinSet::new())),
            lifecycle: lifecycle.clone(),
            request_panics: Arc::new(request_panics),
            writers: Arc::default(),
        }
    }

    pub(crate) fn request_panics(&self) -> &Arc<RequestPanics> {
        &self.request_panics
    }

    /// Waits until every task has ended.
    pub(crate) async fn join(&self) {
        let mut running = {
            let mut shared = self.running.lock().unwrap_or_else(PoisonError::into_inner);
            std::mem::take(&mut *shared)
        };
        while running.join_next().await.is_some() {}
    }
}

impl Spawner for Tasks {
    fn task(&self, name: &'static str, future: BoxFuture<'static, ()>) {
        let lifecycle = self.lifecycle.clone();
        let watched = async move {
            if AssertUnwindSafe(future).catch_unwind().await.is_err() {
                lifecycle.fail(name);
            }
        };
        let mut running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        // Those that have ended are let go: the set would keep them for ever.
        while running.try_join_next().is_some() {}
        #[expect(clippy::disallowed_methods, reason = "this module is the seam")]
        running.spawn(watched);
    }
}

impl Tasks {
    /// Runs file work that writers or readers wait for on a thread of its own, at the priority of
    /// queries.
    pub(crate) fn background(&self, name: &'static str, future: BoxFuture<'static, ()>) {
        self.thread(name, StandBack::Some, Builder::new_current_thread(), future);
    }

    /// Runs a future on a thread of its own at the lowest priority: for checks that nothing waits
    /// for.
    pub(crate) fn when_idle(&self, name: &'static str, future: BoxFuture<'static, ()>) {
        self.thread(name, StandBack::Most, Builder::new_current_thread(), future);
    }

    /// As [`Tasks::background`], for work that spawns CPU-bound tasks. They get a pool of threads.
    pub(crate) fn on_all_cores(&self, name: &'static str, future: BoxFuture<'static, ()>) {
        let mut pool = Builder::new_multi_thread();
        pool.thread_name(name).on_thread_start(|| stand_back(StandBack::Some));
        self.thread(name, StandBack::Some, pool, future);
    }

    /// Runs a task on the threads that write the files of clients, which start with the first one.
    pub(crate) fn on_writers(&self, name: &'static str, future: BoxFuture<'static, ()>) {
        let writers = self.writers.get_or_init(|| {
            let threads = std::thread::available_parallelism().map_or(1, usize::from);
            // One more, so that a transfer continues while each core encodes a file.
            QueryThreads::start(threads + 1, self)
                .expect("a node that cannot start a thread cannot serve")
        });
        let (running, end) = tokio::sync::oneshot::channel::<()>();
        writers.task(name, future.map(move |()| drop(running)).boxed());
        self.task(name, end.map(drop).boxed());
    }

    fn thread(
        &self,
        name: &'static str,
        priority: StandBack,
        mut runtime: Builder,
        future: BoxFuture<'static, ()>,
    ) {
        let (ended, end) = tokio::sync::oneshot::channel::<()>();
        let started = spawn::thread(name, move || {
            stand_back(priority);
            let runtime =
                runtime.enable_all().build().expect("a runtime needs a few file descriptors");
            runtime.block_on(future);
            match runtime.handle().runtime_flavor() == RuntimeFlavor::MultiThread {
                // A worker may be busy for minutes. Its task ends at its next await.
                true => runtime.shutdown_background(),
                false => drop(runtime),
            }
            // An error means that the node's runtime has ended already.
            ended.send(()).unwrap_or(());
        });
        started.expect("a node that cannot start a thread cannot serve");
        let lifecycle = self.lifecycle.clone();
        let wait = async move {
            // A thread that panics drops the sender without sending.
            if end.await.is_err() {
                lifecycle.fail(name);
            }
        };
        self.task(name, wait.boxed());
    }
}

/// Runs a future as a task of the current runtime, so that the caller can be cancelled while the
/// future keeps a thread busy. The task is then aborted.
pub(crate) async fn detachable<T: Send + 'static>(
    future: impl Future<Output = T> + Send + 'static,
) -> T {
    spawned_on(&Handle::current(), future).await
}

fn spawned_on<F>(runtime: &Handle, future: F) -> impl Future<Output = F::Output> + use<F>
where
    F: Future<Output: Send> + Send + 'static,
{
    let mut task = JoinSet::new();
    task.spawn_on(future, runtime);
    async move {
        let joined = task.join_next().await.expect("it has one task");
        joined.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
    }
}

/// The threads of queries: others than those of consensus and of callers, and behind them, so that no statement,
/// however busy, keeps a write or another caller waiting.
#[derive(Debug)]
pub(crate) struct QueryThreads {
    /// There until it is dropped.
    runtime: Option<Runtime>,
    panics: Arc<RequestPanics>,
}

impl QueryThreads {
    /// Starts `threads` threads.
    ///
    /// # Errors
    /// When the system has no thread or file descriptor left.
    pub(crate) fn start(threads: usize, tasks: &Tasks) -> std::io::Result<Self> {
        let runtime = Builder::new_multi_thread()
            .thread_name("query")
            .worker_threads(threads)
            .on_thread_start(|| stand_back(StandBack::Some))
            .enable_all()
            .build()?;
        Ok(Self { runtime: Some(runtime), panics: Arc::clone(tasks.request_panics()) })
    }
}

impl Drop for QueryThreads {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            // Not waited for: whoever drops it may be a task, and what still runs there has no reader.
            runtime.shutdown_background();
        }
    }
}

impl Spawner for QueryThreads {
    fn task(&self, name: &'static str, future: BoxFuture<'static, ()>) {
        let runtime = self.runtime.as_ref().expect("it is there until it is dropped");
        let panics = Arc::clone(&self.panics);
        let watched = async move {
            if AssertUnwindSafe(future).catch_unwind().await.is_err() {
                panics.record(name);
            }
        };
        #[expect(clippy::disallowed_methods, reason = "this module is the seam")]
        // Its reader hears of a panic: the channel between them closes without an end.
        drop(runtime.spawn(watched));
    }
}

/// The threads of a member's Raft tasks and its peer port (ADR 0103). They are few, because tasks
/// that wake each other on one thread need no context switch.
#[derive(Debug)]
pub(crate) struct ConsensusThreads {
    /// There until it is dropped.
    runtime: Option<Runtime>,
}

impl ConsensusThreads {
    const CORES_PER_THREAD: usize = 4;
    /// As on the threads of the binary: apply is not limited by a smaller stack here.
    const STACK_BYTES: usize = 16 * 1024 * 1024;

    pub(crate) fn start() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let runtime = Builder::new_multi_thread()
            .thread_name("consensus")
            .worker_threads(cores.div_ceil(Self::CORES_PER_THREAD))
            .thread_stack_size(Self::STACK_BYTES)
            .enable_all()
            .build();
        Self { runtime: Some(runtime.expect("a node that cannot start a thread cannot serve")) }
    }

    /// Runs a future there, and so all tasks that it spawns. Dropping the result cancels it.
    pub(crate) fn run<T: Send + 'static>(
        &self,
        future: BoxFuture<'static, T>,
    ) -> BoxFuture<'static, T> {
        let runtime = self.runtime.as_ref().expect("it is there until it is dropped");
        spawned_on(runtime.handle(), future).boxed()
    }
}

impl Drop for ConsensusThreads {
    fn drop(&mut self) {
        // The caller may be one of its tasks.
        self.runtime.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

fn stand_back(by: StandBack) {
    if let Err(error) = spawn::stand_back(by) {
        tracing::warn!(%error, ?by, "could not lower the thread priority; running at normal priority");
    }
}
