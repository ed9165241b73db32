//! The world of a thread: processes, their tasks, one time and one seed.
//!
//! A harness holds the [`World`] and drives it; everything else reaches the state through the
//! thread. Invariant: nothing is polled, woken or dropped while the state is borrowed.

use std::any::{Any, type_name_of_val};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use alluvium_stdx::Prng;
use futures::future::LocalBoxFuture;

/// What a poll costs at most.
const POLL_NS_MAX: u64 = 8_000;
/// How late a timer may be that was set while its clock was slow.
const LATE_NS_MAX: u64 = 10_000_000_000;
/// The rate of a clock that is right.
const RIGHT_RATE: u64 = 1_000;

thread_local! {
    static STATE: RefCell<State> = RefCell::new(State::new(0));
}

/// One life of a simulated process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Process(pub u32);

impl Process {
    /// The harness itself, which is never ended.
    pub const HARNESS: Self = Self(0);
}

/// A panic of a task, which ended it alone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Panic {
    /// Whose task it was.
    pub process: Process,
    /// What it said.
    pub message: String,
}

/// When a timer is due, and its number among those of that time.
pub(crate) type TimerKey = (u64, u64);

/// Tasks that were woken. Wakers must be `Send`; here the lock is never contended.
type Woken = Arc<Mutex<Vec<(usize, u64)>>>;

struct TaskWaker {
    task: (usize, u64),
    is_woken: AtomicBool,
    woken: Woken,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.is_woken.swap(true, Ordering::Relaxed) {
            self.woken.lock().unwrap_or_else(PoisonError::into_inner).push(self.task);
        }
    }
}

struct Task {
    process: Process,
    /// The type of its future, which tells where it was started.
    name: &'static str,
    life: u64,
    /// Nothing while it is polled.
    future: Option<LocalBoxFuture<'static, ()>>,
    waker: Arc<TaskWaker>,
}

/// How a clock runs since a moment.
#[derive(Debug, Clone, Copy)]
struct Pace {
    /// In thousandths.
    rate: u64,
    /// The time of the world then, and what the clock showed.
    since: (u64, u64),
}

impl Pace {
    const RIGHT: Self = Self { rate: RIGHT_RATE, since: (0, 0) };

    fn shown(&self, now_ns: u64) -> u64 {
        let (began, shown) = self.since;
        let passed = u128::from(now_ns.saturating_sub(began)) * u128::from(self.rate);
        let passed = u64::try_from(passed / u128::from(RIGHT_RATE)).unwrap_or(u64::MAX);
        shown.saturating_add(passed)
    }

    fn time_of(&self, shown_ns: u64) -> u64 {
        let (began, shown) = self.since;
        let left = u128::from(shown_ns.saturating_sub(shown)) * u128::from(RIGHT_RATE);
        let left = u64::try_from(left.div_ceil(u128::from(self.rate))).unwrap_or(u64::MAX);
        began.saturating_add(left)
    }
}

#[derive(Default)]
struct Condition {
    pace: Option<Pace>,
    /// The tasks that were woken while it is paused.
    paused: Option<Vec<(usize, u64)>>,
}

pub(crate) struct State {
    pub(crate) prng: Prng,
    now_ns: u64,
    current: Process,
    tasks: Vec<Option<Task>>,
    free: Vec<usize>,
    lives: u64,
    ready: Vec<(usize, u64)>,
    woken: Woken,
    pub(crate) timers: BTreeMap<TimerKey, Waker>,
    timer_number: u64,
    conditions: BTreeMap<Process, Condition>,
    polls: u64,
}

impl State {
    fn new(seed: u64) -> Self {
        Self {
            prng: Prng::from_seed(seed),
            now_ns: 0,
            current: Process::HARNESS,
            tasks: Vec::new(),
            free: Vec::new(),
            lives: 0,
            ready: Vec::new(),
            woken: Woken::default(),
            timers: BTreeMap::new(),
            timer_number: 0,
            conditions: BTreeMap::new(),
            polls: 0,
        }
    }

    fn pace_of(&self, process: Process) -> Pace {
        let condition = self.conditions.get(&process);
        condition.and_then(|condition| condition.pace).unwrap_or(Pace::RIGHT)
    }

    /// Returns what the clock of the current process shows.
    pub(crate) fn local_now(&self) -> u64 {
        self.pace_of(self.current).shown(self.now_ns)
    }

    /// Returns when the clock of the current process shows a time, as it runs now.
    pub(crate) fn world_time_of(&self, local_ns: u64) -> u64 {
        self.pace_of(self.current).time_of(local_ns)
    }

    /// Has a task woken at a time; nothing when that is over.
    pub(crate) fn wake_at(&mut self, until_ns: u64, waker: &Waker) -> Option<TimerKey> {
        if until_ns <= self.now_ns {
            return None;
        }
        self.timer_number += 1;
        let key = (until_ns, self.timer_number);
        self.timers.insert(key, waker.clone());
        Some(key)
    }

    /// Takes out the timers that are due. At most steps none is, and dividing a map costs even then.
    fn take_due(&mut self) -> BTreeMap<TimerKey, Waker> {
        let first = self.timers.first_key_value();
        if first.is_none_or(|((at, _), _)| self.now_ns < *at) {
            return BTreeMap::new();
        }
        let later = self.timers.split_off(&(self.now_ns + 1, 0));
        std::mem::replace(&mut self.timers, later)
    }

    fn spawn(&mut self, process: Process, name: &'static str, future: LocalBoxFuture<'static, ()>) {
        let place = self.free.pop().unwrap_or(self.tasks.len());
        self.lives += 1;
        let id = (place, self.lives);
        let woken = Arc::clone(&self.woken);
        let waker = Arc::new(TaskWaker { task: id, is_woken: AtomicBool::new(true), woken });
        let task = Task { process, name, life: self.lives, future: Some(future), waker };
        match self.tasks.get_mut(place) {
            Some(free) => *free = Some(task),
            None => self.tasks.push(Some(task)),
        }
        self.ready.push(id);
    }

    fn task(&mut self, (place, life): (usize, u64)) -> Option<&mut Task> {
        self.tasks.get_mut(place)?.as_mut().filter(|task| task.life == life)
    }

    fn take_woken(&mut self) {
        let mut woken = self.woken.lock().unwrap_or_else(PoisonError::into_inner);
        self.ready.append(&mut woken);
    }

    /// Draws one of the ready tasks of processes that are not paused.
    fn take_ready(&mut self) -> Option<Polled> {
        self.take_woken();
        while !self.ready.is_empty() {
            let bound = u64::try_from(self.ready.len()).unwrap_or(u64::MAX);
            let drawn = if bound == 1 { 0 } else { self.prng.below(bound) };
            let id = self.ready.swap_remove(usize::try_from(drawn).unwrap_or(0));
            let Some(process) = self.task(id).map(|task| task.process) else { continue };
            let paused = self.conditions.get_mut(&process).and_then(|of| of.paused.as_mut());
            if let Some(held) = paused {
                held.push(id);
                continue;
            }
            let task = self.task(id).expect("it was there above");
            task.waker.is_woken.store(false, Ordering::Relaxed);
            let waker = Waker::from(Arc::clone(&task.waker));
            let future = task.future.take().expect("a task is polled by one");
            self.current = process;
            self.polls += 1;
            return Some(Polled { id, process, waker, future });
        }
        None
    }

    fn remove(&mut self, (place, life): (usize, u64)) {
        if let Some(slot) = self.tasks.get_mut(place)
            && slot.as_ref().is_some_and(|task| task.life == life)
        {
            *slot = None;
            self.free.push(place);
        }
    }
}

/// A task that was taken out to be polled.
struct Polled {
    id: (usize, u64),
    process: Process,
    waker: Waker,
    future: LocalBoxFuture<'static, ()>,
}

/// Runs a short look at the state. Nothing may be polled, woken or dropped in it that comes back here.
pub(crate) fn with<T>(look: impl FnOnce(&mut State) -> T) -> T {
    STATE.with_borrow_mut(look)
}

/// Returns the time of the world, and whose task runs now.
#[must_use]
pub fn here_and_now() -> (Duration, Process) {
    with(|state| (Duration::from_nanos(state.now_ns), state.current))
}

/// Starts a task of the current process.
pub(crate) fn spawn_here(name: &'static str, future: LocalBoxFuture<'static, ()>) {
    with(|state| state.spawn(state.current, name, future));
}

/// Drops a timer. A thread that ends has none any more.
pub(crate) fn forget_timer(timer: TimerKey) {
    let forgotten = STATE.try_with(|state| state.borrow_mut().timers.remove(&timer));
    drop(forgotten);
}

/// The world of this thread, as its harness drives it. There is one at a time.
#[derive(Debug)]
pub struct World(());

impl World {
    /// Begins a world anew.
    #[must_use]
    pub fn from_seed(seed: u64) -> Self {
        end_world(seed);
        Self(())
    }

    /// Returns the time since the world began.
    #[must_use]
    pub fn now(&self) -> Duration {
        Duration::from_nanos(with(|state| state.now_ns))
    }

    /// Returns how often a task was polled.
    #[must_use]
    pub fn polls(&self) -> u64 {
        with(|state| state.polls)
    }

    /// Starts a task of a process.
    pub fn spawn(&self, process: Process, future: impl Future<Output = ()> + 'static) {
        with(|state| state.spawn(process, type_name_of_val(&future), Box::pin(future)));
    }

    /// Has the clock of a process run at another rate, in thousandths. Before its first task is polled: a clock does not
    /// jump.
    pub fn set_rate(&self, process: Process, thousandths: u64) {
        assert!(thousandths > 0, "a clock does not stand still");
        let pace = Pace { rate: thousandths, since: (0, 0) };
        with(|state| state.conditions.entry(process).or_default().pace = Some(pace));
    }

    /// Has the clock of a process run at another rate from now on. Who sleeps may wake later than that clock says, as on a busy
    /// machine, up to ten seconds, and never earlier.
    pub fn change_rate(&self, process: Process, thousandths: u64) {
        assert!(thousandths > 0, "a clock does not stand still");
        let far = with(|state| {
            let since = (state.now_ns, state.pace_of(process).shown(state.now_ns));
            let pace = Pace { rate: thousandths, since };
            state.conditions.entry(process).or_default().pace = Some(pace);
            state.timers.split_off(&(state.now_ns + LATE_NS_MAX, 0))
        });
        // They look at their clocks, and sleep on.
        far.into_values().for_each(Waker::wake);
    }

    /// Returns the names of a process's tasks.
    #[must_use]
    pub fn tasks_of(&self, process: Process) -> Vec<&'static str> {
        let name = |task: &Task| (task.process == process).then_some(task.name);
        with(|state| state.tasks.iter().flatten().filter_map(name).collect())
    }

    /// Holds all tasks of a process.
    pub fn pause(&self, process: Process) {
        with(|state| {
            state.conditions.entry(process).or_default().paused.get_or_insert_default();
        });
    }

    /// Lets the tasks of a process go on.
    pub fn resume(&self, process: Process) {
        with(|state| {
            let held = state.conditions.get_mut(&process).and_then(|of| of.paused.take());
            state.ready.extend(held.unwrap_or_default());
        });
    }

    /// Ends a process: none of its tasks runs on.
    pub fn kill(&self, process: Process) {
        // What is dropped may start tasks that clean up behind it: they end as well.
        loop {
            let ended = with(|state| {
                let places = state.tasks.iter_mut().enumerate();
                let of = |(place, slot): (usize, &mut Option<Task>)| {
                    let task = slot.take_if(|task| task.process == process)?;
                    Some((place, task))
                };
                let (places, ended): (Vec<_>, Vec<_>) = places.filter_map(of).unzip();
                state.free.extend(places);
                state.current = process;
                ended
            });
            if ended.is_empty() {
                break;
            }
            drop(ended);
        }
        with(|state| {
            state.conditions.remove(&process);
            state.current = Process::HARNESS;
        });
    }

    /// Polls one ready task; says whose, or nothing when none is ready.
    ///
    /// # Errors
    /// Its panic, which ended the task.
    pub fn step(&mut self) -> Result<Option<Process>, Panic> {
        with(State::take_due).into_values().for_each(Waker::wake);
        let Some(Polled { id, process, waker, mut future }) = with(State::take_ready) else {
            return Ok(None);
        };
        let mut context = Context::from_waker(&waker);
        let polled = catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(&mut context)));
        let ended = with(|state| {
            state.now_ns += state.prng.below(POLL_NS_MAX);
            match (&polled, state.task(id)) {
                (Ok(Poll::Pending), Some(task)) => {
                    task.future = Some(future);
                    None
                }
                _ => {
                    state.remove(id);
                    Some(future)
                }
            }
        });
        drop(ended);
        with(|state| state.current = Process::HARNESS);
        match polled {
            Ok(_) => Ok(Some(process)),
            Err(panic) => Err(Panic { process, message: message_of(panic.as_ref()) }),
        }
    }

    /// Returns when the next timer is due.
    #[must_use]
    pub fn next_timer(&self) -> Option<Duration> {
        with(|state| state.timers.first_key_value().map(|((at, _), _)| Duration::from_nanos(*at)))
    }

    /// Jumps ahead, if that is ahead.
    pub fn jump_to(&mut self, time: Duration) {
        let time_ns = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        with(|state| state.now_ns = state.now_ns.max(time_ns));
    }

    /// Runs the world until a future of one process is done.
    ///
    /// # Panics
    /// When a task does, or when nothing will ever happen again.
    pub fn block_on<F: Future>(&mut self, process: Process, future: F) -> F::Output {
        let mut future = std::pin::pin!(future);
        let is_woken = Arc::new(Flag(AtomicBool::new(true)));
        let waker = Waker::from(Arc::clone(&is_woken));
        let mut context = Context::from_waker(&waker);
        loop {
            if is_woken.0.swap(false, Ordering::Relaxed) {
                with(|state| state.current = process);
                let polled = future.as_mut().poll(&mut context);
                with(|state| state.current = Process::HARNESS);
                if let Poll::Ready(output) = polled {
                    return output;
                }
            }
            match self.step() {
                Ok(Some(_)) => {}
                Ok(None) if is_woken.0.load(Ordering::Relaxed) => {}
                Ok(None) => {
                    let next = self.next_timer();
                    self.jump_to(next.expect("something must happen some time"));
                }
                // It is told by whoever waits for the task.
                Err(panic) => drop(panic),
            }
        }
    }
}

impl Drop for World {
    fn drop(&mut self) {
        end_world(0);
    }
}

/// Ends all tasks, outside of the state that they look at, and begins anew.
fn end_world(seed: u64) {
    loop {
        let tasks = with(|state| std::mem::take(&mut state.tasks));
        if tasks.is_empty() {
            break;
        }
        with(|state| state.free.clear());
        drop(tasks);
    }
    let old = with(|state| std::mem::replace(state, State::new(seed)));
    drop(old);
}

struct Flag(AtomicBool);

impl Wake for Flag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn message_of(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_default()
}
