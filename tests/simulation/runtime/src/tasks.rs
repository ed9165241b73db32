//! How tasks are started from inside a process, and what is known of them afterwards.
//!
//! Invariant: a task belongs to the process that started it, and ends with it.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::FutureExt as _;
use futures::channel::oneshot;

use crate::clock::Sleep;
use crate::world;

/// The longest time that work away from the tasks takes.
const WORK_NS_MAX: u64 = 3_000_000;

/// Waits for a task's end. The task goes on when nobody waits.
#[derive(Debug)]
pub struct Handle<T>(oneshot::Receiver<T>);

/// A task that has no result: it panicked.
#[derive(Debug, PartialEq, Eq)]
pub struct Failure;

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the task panicked")
    }
}

impl<T> Future for Handle<T> {
    type Output = Result<T, Failure>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.0.poll_unpin(context).map(|done| done.map_err(|_canceled| Failure))
    }
}

pub(crate) fn spawn<F: Future + 'static>(future: F) -> Handle<F::Output> {
    let (sender, receiver) = oneshot::channel();
    let task = async move {
        // Nobody may wait for it.
        drop(sender.send(future.await));
    };
    world::spawn_here(std::any::type_name::<F>(), Box::pin(task));
    Handle(receiver)
}

/// Work that was started.
#[derive(Debug)]
pub struct Started;

/// Does what production does on a thread of its own: the work happens at once, some time later.
///
/// # Errors
/// None: the system's version has them.
pub fn thread(
    name: &'static str,
    work: impl FnOnce() + Send + 'static,
) -> std::io::Result<Started> {
    let took = Duration::from_nanos(world::with(|state| state.prng.below(WORK_NS_MAX)));
    let task = async move {
        Sleep::lasting(took).await;
        work();
    };
    world::spawn_here(name, Box::pin(task));
    Ok(Started)
}
