//! The rows and queries that a node holds for its subscribers. It can drop them at any time: a
//! subscriber then reads again from its cursor.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use alluvium_stdx::Spawner as _;
use alluvium_types::DatasetKey;
use futures::FutureExt as _;
use tokio::sync::oneshot;

use super::page::Page;
use super::tail::Tail;
use crate::error::Error;
use crate::sql::query::SqlExecutor;

/// How long a page waits for its subscriber. Its query holds a read lease meanwhile.
const PARKED_NS_MAX: u64 = 10_000_000_000;

/// The feeds of a node. The lock is never held across an await.
#[derive(Debug, Default)]
pub(crate) struct Feeds(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    tails: BTreeMap<DatasetKey, Arc<Tail>>,
    /// The pages that are partly received, each with the time of its last use.
    parked: BTreeMap<u64, (Page, u64)>,
    last_id: u64,
}

/// A subscriber's claim on a page. Dropping it drops the page.
#[derive(Debug)]
pub(super) struct Parked {
    id: u64,
    feeds: Weak<Feeds>,
}

impl Parked {
    pub(super) fn take(&self) -> Option<Page> {
        let (page, _) = self.feeds.upgrade()?.state().parked.remove(&self.id)?;
        Some(page)
    }
}

impl Drop for Parked {
    fn drop(&mut self) {
        drop(self.take());
    }
}

impl Feeds {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the tail of a table, and starts it if there is none.
    pub(super) fn tail(
        self: &Arc<Self>,
        table: DatasetKey,
        system: &SqlExecutor,
    ) -> Result<Arc<Tail>, Error> {
        if system.cx.is_stopping() {
            return Err(alluvium_raft::Error::Shutdown.into());
        }
        let (now_ns, mut state) = (system.cx.clock.monotonic_ns(), self.state());
        if let Some(tail) = state.tails.get(&table) {
            tail.mark_used(now_ns);
            return Ok(Arc::clone(tail));
        }
        let tail = Arc::new(Tail::new(system.cx.applied(), now_ns));
        state.tails.insert(table, Arc::clone(&tail));
        drop(state);
        let (feeds, filled, reader) = (Arc::clone(self), Arc::clone(&tail), system.clone());
        let fill = async move {
            reader.cx.lifecycle.until_stopped(filled.fill(table, &reader)).await;
            feeds.state().tails.remove(&table);
            filled.close();
        };
        system.tables.tasks.task("feed-reader", fill.boxed());
        Ok(tail)
    }

    /// Reads ahead in a task, so that a call that is not polled any more holds no query. Returns the
    /// page, unless it was dropped before the caller came back for it.
    pub(super) async fn read_ahead(
        self: &Arc<Self>,
        mut page: Page,
        system: &SqlExecutor,
    ) -> Result<Option<Page>, Error> {
        let (feeds, reader) = (Arc::clone(self), system.clone());
        let (mut reply, replied) = oneshot::channel();
        let read = async move {
            let read = tokio::select! {
                read = reader.cx.unless_stopping(page.read_ahead(&reader)) => read,
                () = reply.closed() => return,
            };
            // An error means that the caller has gone.
            drop(reply.send(read.map(|()| feeds.park(page, reader.cx.clock.monotonic_ns()))));
        };
        system.tables.tasks.task("feed-page", read.boxed());
        let parked = replied.await.map_err(|_gone| alluvium_raft::Error::Shutdown)??;
        Ok(parked.take())
    }

    pub(super) fn park(self: &Arc<Self>, page: Page, now_ns: u64) -> Parked {
        let mut state = self.state();
        state.last_id += 1;
        let id = state.last_id;
        state.parked.insert(id, (page, now_ns));
        Parked { id, feeds: Arc::downgrade(self) }
    }

    /// Drops the pages of stalled subscribers.
    pub(crate) fn evict_unused(&self, now_ns: u64) {
        self.state().parked.retain(|_, (_, used_at_ns)| now_ns < *used_at_ns + PARKED_NS_MAX);
    }

    /// Drops the pages whose queries began by some time, and with them their read leases.
    pub(crate) fn end_queries(&self, begun_by_ns: u64) {
        self.state().parked.retain(|_, (page, _)| begun_by_ns < page.opened_at_ns);
    }

    /// Drops all rows.
    pub(crate) fn clear(&self) {
        let mut state = self.state();
        state.parked.clear();
        state.tails.values().for_each(|tail| tail.clear());
    }
}
