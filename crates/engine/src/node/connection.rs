//! The parts of a SQL session that only a server of the PostgreSQL protocol needs.

use std::time::Duration;

use crate::error::Error;
use crate::node::Node;

#[doc(hidden)]
impl Node {
    /// Sets how long a query waits for an advisory lock; by default, until its own timeout.
    pub fn set_sql_lock_timeout(&self, timeout: Option<Duration>) {
        self.session.iter().for_each(|session| session.set_lock_timeout(timeout));
    }

    /// Returns the warnings of the session's statements since the last call.
    #[must_use]
    pub fn take_warnings(&self) -> Vec<String> {
        self.session.as_ref().map(|session| session.connection.take_warnings()).unwrap_or_default()
    }

    /// Forgets what `currval` and `lastval` would return.
    pub fn forget_sequence_values(&self) {
        self.session.iter().for_each(|session| session.connection.last_values().clear());
    }

    /// Releases the advisory locks of a transaction that has ended, and with `all` the others too.
    pub async fn release_advisory_locks(&self, all: bool) {
        if let Some(locks) =
            self.session.as_ref().map(|it| &it.connection.locks.0).filter(|it| it.is_used())
        {
            Box::pin(locks.release(&self.handles().0, all)).await;
        }
    }

    /// Checks that the session still has its advisory locks.
    ///
    /// # Errors
    /// If they have expired, or may have.
    pub async fn confirm_advisory_locks(&self) -> Result<(), Error> {
        match self.session.as_ref().map(|it| &it.connection.locks.0).filter(|it| it.is_used()) {
            Some(locks) => Box::pin(locks.confirm(&self.handles().0)).await,
            None => Ok(()),
        }
    }
}
