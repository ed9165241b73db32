//! Runs long, blocking disk work outside the runtime's workers.
//!
//! Not for work that takes microseconds. The work completes even if its caller is cancelled.

use futures::channel::oneshot;

#[cfg(simulation)]
use alluvium_simulated_runtime::thread;
#[cfg(not(simulation))]
use alluvium_stdx::spawn::thread;

use crate::error::Fault;

/// Runs `work` on its own thread and waits for it without blocking this one.
pub(crate) async fn on_thread<T: Send + 'static>(
    name: &'static str,
    work: impl FnOnce() -> Result<T, Fault> + Send + 'static,
) -> Result<T, Fault> {
    let (sender, receiver) = oneshot::channel();
    let tell = move || {
        // The receiver is gone if the node was shut down meanwhile. The work still took effect.
        drop(sender.send(work()));
    };
    let _running = thread(name, tell).map_err(|source| Fault::Thread { name, source })?;
    receiver.await.unwrap_or(Err(Fault::ThreadPanicked { name }))
}
