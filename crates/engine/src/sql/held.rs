//! Results that a client reads later: cursors and suspended portals.
//!
//! They need no read lease and have no deadline, so an erasure revokes them instead of waiting.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll, Waker};

use alluvium_query::QueryStats;
use alluvium_types::{DatasetKey, LogIndex};
use arrow::array::RecordBatch;
use futures::stream::{self, BoxStream, StreamExt as _};

use crate::error::Error;

type Batches = BoxStream<'static, Result<RecordBatch, Error>>;
/// Buffered rows with the waker of their last poll, until they are revoked. Locked for one poll.
type Buffer = Mutex<Option<(Batches, Waker)>>;

/// The held results of a node.
#[derive(Debug, Default)]
pub(crate) struct HeldResults(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The last erasure of each table, and the index before which its results are revoked.
    revoked: BTreeMap<DatasetKey, (LogIndex, LogIndex)>,
    buffers: Vec<(Origin, Weak<Buffer>)>,
}

/// Where the rows of a result come from.
#[derive(Debug, Clone)]
struct Origin {
    /// The applied index when the statement ran.
    at: LogIndex,
    /// `None` if it may have values of any table.
    read: Option<Arc<QueryStats>>,
}

/// A client's claim on a result, which an erasure in one of its tables revokes.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct Hold {
    origin: Origin,
    results: Arc<HeldResults>,
}

impl State {
    fn revoker(&self, origin: &Origin) -> Option<LogIndex> {
        let tables = origin.read.as_ref().map(|read| read.datasets());
        let has_read = |table: &DatasetKey| tables.as_ref().is_none_or(|all| all.contains(table));
        let mut revoked = self.revoked.iter();
        let found = revoked.find(|(table, (_, before))| origin.at < *before && has_read(table));
        found.map(|(_, (erasure, _))| *erasure)
    }
}

impl HeldResults {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn hold(self: &Arc<Self>, at: LogIndex, read: Option<Arc<QueryStats>>) -> Hold {
        Hold { origin: Origin { at, read }, results: Arc::clone(self) }
    }

    /// Revokes the results that were read from some tables before an index, and deletes their
    /// buffered rows.
    pub(crate) fn revoke(&self, erasure: LogIndex, tables: &[DatasetKey], before: LogIndex) {
        let mut state = self.state();
        for table in tables {
            let last = state.revoked.entry(*table).or_insert((erasure, before));
            if last.1 < before {
                *last = (erasure, before);
            }
        }
        let revoked = state.buffers.iter().filter(|(origin, _)| state.revoker(origin).is_some());
        let buffers: Vec<_> = revoked.filter_map(|(_, buffer)| buffer.upgrade()).collect();
        drop(state);
        for buffer in buffers {
            let taken = buffer.lock().unwrap_or_else(PoisonError::into_inner).take();
            if let Some((_, reader)) = taken {
                reader.wake();
            }
        }
    }
}

impl Hold {
    /// Returns the erasure that has revoked the result, if any. No more rows may be sent then.
    #[must_use]
    pub fn revoked_by(&self) -> Option<LogIndex> {
        self.results.state().revoker(&self.origin)
    }

    /// Returns a stream that drops `rows` when the result is revoked, and fails from then on.
    pub fn guard(&self, rows: Batches) -> Batches {
        let mut state = self.results.state();
        let kept = state.revoker(&self.origin).is_none().then(|| (rows, Waker::noop().clone()));
        let buffer = Arc::new(Buffer::new(kept));
        state.buffers.retain(|(_, buffer)| 0 < buffer.strong_count());
        state.buffers.push((self.origin.clone(), Arc::downgrade(&buffer)));
        let poll = move |cx: &mut Context<'_>| {
            let mut kept = buffer.lock().unwrap_or_else(PoisonError::into_inner);
            let Some((rows, reader)) = kept.as_mut() else {
                return Poll::Ready(Some(Err(alluvium_query::Error::Cancelled.into())));
            };
            reader.clone_from(cx.waker());
            rows.poll_next_unpin(cx)
        };
        stream::poll_fn(poll).boxed()
    }
}
