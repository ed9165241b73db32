//! What a query can do besides reading rows: use sequences, take advisory locks, and wait for views.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use alluvium_semantics::error::Error;
use alluvium_types::{AdvisoryKey, DatasetKey, LockMode, LogIndex, SequenceId, SequencePosition};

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

/// The index that a query waits for in each materialized view.
#[derive(Debug)]
pub struct ViewWaits(Mutex<Option<BTreeMap<DatasetKey, LogIndex>>>);

impl Default for ViewWaits {
    fn default() -> Self {
        Self(Mutex::new(Some(BTreeMap::new())))
    }
}

impl ViewWaits {
    /// Adds a wait. Returns `false` if it is too late for that.
    pub fn add(&self, view: DatasetKey, index: LogIndex) -> bool {
        let mut waits = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(all) = waits.as_mut() else { return false };
        all.entry(view).and_modify(|it| *it = index.max(*it)).or_insert(index);
        true
    }

    /// Returns them, and refuses more.
    pub fn close(&self) -> BTreeMap<DatasetKey, LogIndex> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take().unwrap_or_default()
    }
}
