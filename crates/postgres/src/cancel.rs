//! Cancellation of a running statement through `CancelRequest`.
//!
//! A request needs the session's secret key. One that arrives between two statements cancels
//! neither.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::watch;

/// The sessions of one listener, which a `CancelRequest` can target.
#[derive(Debug, Clone, Default)]
pub(crate) struct Sessions {
    // Locked only for a single lookup or update.
    open: Arc<Mutex<Open>>,
}

#[derive(Debug, Default)]
struct Open {
    last: i32,
    sessions: BTreeMap<i32, (i32, watch::Sender<u64>)>,
}

/// A session's process ID and secret key, registered until dropped.
#[derive(Debug)]
pub(crate) struct CancelKey {
    sessions: Sessions,
    /// The process ID, which is not secret.
    pub(crate) number: i32,
    /// The secret key, which only the session's client knows.
    pub(crate) secret: i32,
    cancelled: watch::Receiver<u64>,
}

impl Sessions {
    /// Registers a session and assigns its process ID.
    pub(crate) fn enter(&self, secret: i32) -> CancelKey {
        let (sender, cancelled) = watch::channel(0);
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        open.last = open.last.checked_add(1).unwrap_or(1);
        let number = open.last;
        open.sessions.insert(number, (secret, sender));
        CancelKey { sessions: self.clone(), number, secret, cancelled }
    }

    /// Cancels the running statement of a session, if the secret key matches.
    pub(crate) fn cancel(&self, number: i32, secret: i32) {
        let open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((own, sender)) = open.sessions.get(&number)
            && *own == secret
        {
            sender.send_modify(|count| *count += 1);
        }
    }
}

impl CancelKey {
    /// Returns the cancellation signal for a statement that starts now.
    pub(crate) fn statement(&self) -> Cancelled {
        let mut cancelled = self.cancelled.clone();
        cancelled.mark_unchanged();
        Cancelled(cancelled)
    }
}

impl Drop for CancelKey {
    fn drop(&mut self) {
        let mut open = self.sessions.open.lock().unwrap_or_else(PoisonError::into_inner);
        open.sessions.remove(&self.number);
    }
}

/// The cancellation signal of one statement.
#[derive(Debug, Clone)]
pub(crate) struct Cancelled(watch::Receiver<u64>);

impl Cancelled {
    /// Returns a signal that never fires, for work that can no longer be cancelled.
    pub(crate) fn never() -> Self {
        Self(watch::channel(0).1)
    }

    /// Waits until the statement is cancelled.
    pub(crate) async fn wait(&mut self) {
        if self.0.changed().await.is_err() {
            // The sender is gone, as when the session has ended, so no cancellation can arrive.
            std::future::pending::<()>().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn only_who_knows_the_secret_cancels_and_only_what_runs() {
        let sessions = Sessions::default();
        let session = sessions.enter(7);
        sessions.cancel(session.number, 7);
        let mut later = session.statement();
        assert_eq!(later.wait().now_or_never(), None, "it came before the statement");
        sessions.cancel(session.number, 8);
        assert_eq!(later.wait().now_or_never(), None, "the secret is another one");
        sessions.cancel(session.number, 7);
        assert_eq!(later.wait().now_or_never(), Some(()));
        assert_eq!(Cancelled::never().wait().now_or_never(), None);
    }
}
