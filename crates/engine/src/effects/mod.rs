//! What a query can change besides rows: sequences and advisory locks.
//!
//! SQL functions are synchronous. One that needs the log waits on its query thread for a task of the
//! node's runtime.

pub(crate) mod advisory_locks;
pub(crate) mod lease_watch;
pub(crate) mod sequences;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use alluvium_query::{Effects, LockCall, Pending};
use alluvium_stdx::Spawner as _;
use alluvium_types::{SequenceId, SequencePosition};
use futures::FutureExt as _;
use tokio::runtime::Handle;

use crate::context::Context;
use crate::error::Error;
use crate::log::proposer::Proposer;
use crate::runtime::tasks::Tasks;
use advisory_locks::SessionLocks;
use lease_watch::LeaseWatch;
use sequences::Blocks;

/// What all clients of a node share.
#[derive(Debug)]
pub(crate) struct SharedEffects {
    blocks: Blocks,
    pub(crate) leases: LeaseWatch,
    runtime: Handle,
    tasks: Tasks,
}

impl SharedEffects {
    /// Must be called on the node's runtime.
    pub(crate) fn new(cx: &Context, tasks: &Tasks) -> Result<Self, Error> {
        let (blocks, leases) = (Blocks::default(), LeaseWatch::new(cx)?);
        Ok(Self { blocks, leases, runtime: Handle::current(), tasks: tasks.clone() })
    }
}

/// The most notices, and the most warnings, that are kept for a statement.
pub(crate) const NOTICES_MAX: usize = 16;

/// What belongs to one connection.
#[derive(Debug, Default)]
pub(crate) struct Connection {
    /// The last value of each sequence, and under `None` that of any.
    last_values: Mutex<BTreeMap<Option<SequenceId>, i64>>,
    pub(crate) locks: SessionLocks,
    warnings: Mutex<Vec<String>>,
}

impl Connection {
    /// Keeps a warning for the client, unless it repeats one.
    pub(crate) fn warn(&self, warning: String) {
        let mut all = self.warnings.lock().unwrap_or_else(PoisonError::into_inner);
        if all.len() < NOTICES_MAX && !all.contains(&warning) {
            all.push(warning);
        }
    }

    pub(crate) fn take_warnings(&self) -> Vec<String> {
        std::mem::take(&mut self.warnings.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn last_values(&self) -> MutexGuard<'_, BTreeMap<Option<SequenceId>, i64>> {
        self.last_values.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The effects of one client's statements.
#[derive(Debug, Clone)]
pub(crate) struct ClientEffects {
    pub(crate) shared: Arc<SharedEffects>,
    pub(crate) connection: Option<Arc<Connection>>,
    pub(crate) proposer: Proposer,
}

impl ClientEffects {
    /// Runs work to its end in a task of the node.
    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        let _entered = self.shared.runtime.enter();
        self.shared.tasks.task("query-effect", work.boxed());
    }

    fn wait_for<T: Send + 'static, F: Future<Output = Result<T, Error>> + Send + 'static>(
        &self,
        work: impl FnOnce(Self) -> F,
    ) -> Result<T, alluvium_query::Error> {
        let (work, (sender, result)) = (work(self.clone()), std::sync::mpsc::sync_channel(1));
        let lifecycle = self.proposer.cx.lifecycle.clone();
        self.spawn(async move { drop(sender.send(lifecycle.unless_stopping(work).await)) });
        let result = tokio::task::block_in_place(|| result.recv());
        result
            .unwrap_or_else(|_stopped| Err(alluvium_raft::Error::Shutdown.into()))
            .map_err(in_query)
    }
}

fn in_query(error: Error) -> alluvium_query::Error {
    if let Error::Query(error) = error {
        return error;
    }
    let (kind, sqlstate) = (error.kind(), error.sqlstate());
    alluvium_query::Error::Refused { kind, sqlstate, message: error.to_string() }
}

impl Effects for ClientEffects {
    fn next_values(
        &self,
        seen: &Pending,
        id: SequenceId,
        count: usize,
    ) -> Result<Vec<i64>, alluvium_query::Error> {
        match self.values_at_hand(seen, id, count).map_err(in_query)? {
            Some(values) => Ok(values),
            None => self.wait_for(move |this| async move { this.allocate(id, count).await }),
        }
    }

    fn set_value(
        &self,
        seen: &Pending,
        id: SequenceId,
        to: SequencePosition,
    ) -> Result<(), alluvium_query::Error> {
        if !self.set_counter(seen, id, to).map_err(in_query)? {
            self.wait_for(move |this| async move { this.set_position(id, to).await })?;
        }
        self.remember(id, to.is_called.then_some(&to.value));
        Ok(())
    }

    fn last_value(&self, id: Option<SequenceId>) -> Option<i64> {
        self.connection.as_ref()?.last_values().get(&id).copied()
    }

    fn lock(&self, call: LockCall) -> Result<bool, alluvium_query::Error> {
        let locks = match &self.connection {
            Some(connection) => Arc::clone(&connection.locks.0),
            None if call == LockCall::ReleaseAll => return Ok(true),
            None => {
                let what = "an advisory lock without a connection; use the PostgreSQL protocol";
                return Err(alluvium_query::Error::NotSupported { what: what.to_owned() });
            }
        };
        self.wait_for(move |this| async move { locks.call(&this, call).await })
    }
}
