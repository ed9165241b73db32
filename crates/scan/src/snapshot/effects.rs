//! What a query can change besides rows: sequences and advisory locks.

use std::fmt::Debug;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use alluvium_semantics::error::Error;
use alluvium_types::{AdvisoryKey, LockMode, SequenceId, SequencePosition};

use super::uncommitted::Pending;

/// The node's part in the functions that have an effect. Its methods block until the log has that.
pub trait Effects: Debug + Send + Sync {
    /// Returns the next values of a sequence.
    ///
    /// # Errors
    /// If it is exhausted or gone, or the log is unavailable.
    fn next_values(&self, seen: &Pending, id: SequenceId, count: usize) -> Result<Vec<i64>, Error>;

    /// Sets the position of a sequence.
    ///
    /// # Errors
    /// If that is out of its bounds, or the log is unavailable.
    fn set_value(&self, seen: &Pending, id: SequenceId, to: SequencePosition) -> Result<(), Error>;

    /// Returns the value that the connection last got from a sequence, or from any.
    fn last_value(&self, id: Option<SequenceId>) -> Option<i64>;

    /// Takes or releases advisory locks. Returns whether it did.
    ///
    /// # Errors
    /// Without a connection; and if it would have to wait, after which the node runs the query again.
    fn lock(&self, call: LockCall) -> Result<bool, Error>;
}

/// A call of an advisory lock function.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockCall {
    /// Takes a lock.
    Take {
        /// The lock.
        lock: (AdvisoryKey, LockMode),
        /// Whether it ends with the transaction.
        is_for_transaction: bool,
        /// Whether it waits for another holder.
        waits: bool,
    },
    /// Releases a lock of the session once.
    Release((AdvisoryKey, LockMode)),
    /// Releases all locks of the session.
    ReleaseAll,
}

/// The position of a sequence that a transaction has created or restarted.
#[derive(Debug, Clone)]
pub struct Counter(
    // Clones share it, because a rollback to a savepoint does not take values back.
    Arc<Mutex<SequencePosition>>,
);

impl Counter {
    /// Returns one at a position.
    #[must_use]
    pub fn new(position: SequencePosition) -> Self {
        Self(Arc::new(Mutex::new(position)))
    }

    /// Returns the position.
    pub fn position(&self) -> MutexGuard<'_, SequencePosition> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
