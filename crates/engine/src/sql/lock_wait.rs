//! Waits for advisory locks between the runs of a query, so that a waiting one takes no query slot.

use std::sync::Arc;
use std::time::Duration;

use alluvium_query::Statement;
use tokio::time::Instant;

use crate::api::SqlOptions;
use crate::effects::SharedEffects;
use crate::effects::advisory_locks::{Held, Locks};
use crate::error::Error;
use crate::log::proposer::Proposer;
use crate::sql::query::SqlExecutor;
use crate::sql::stream::QueryStream;

/// Stands for no timeout, and does not overflow an instant.
const FAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// The wait of one query.
pub(crate) struct LockWait {
    locks: Arc<Locks>,
    effects: Arc<SharedEffects>,
    proposer: Proposer,
    before: Held,
    releases: u64,
    deadline: Instant,
}

impl LockWait {
    /// Returns `None` for a query that takes no advisory lock.
    pub(crate) async fn of(
        executor: &SqlExecutor,
        sql: &Statement,
        options: &SqlOptions,
    ) -> Option<Self> {
        let session = executor.session.as_ref().filter(|_| sql.takes_advisory_lock())?;
        let (locks, own) =
            (Arc::clone(&session.connection.locks.0), executor.cx.config.statement_timeout);
        let timeout =
            session.lock_timeout().into_iter().fold(options.timeout.unwrap_or(own), Ord::min);
        let (before, proposer) = (locks.held().await, executor.proposer.clone());
        locks.take_awaited();
        let releases = locks.releases().await;
        Some(Self {
            locks,
            effects: Arc::clone(&executor.tables.effects),
            proposer,
            before,
            releases,
            deadline: Instant::now() + timeout.min(FAR),
        })
    }

    /// Returns the result of a run, or `None` once the lock that it has failed for looks free.
    pub(crate) async fn unless_blocked(
        &mut self,
        output: Result<QueryStream, Error>,
    ) -> Result<Option<QueryStream>, Error> {
        let output = match output {
            Ok(output) => output.started().await,
            failed => failed,
        };
        let Some(lock) = self.locks.take_awaited() else { return output.map(Some) };
        // Another run would release the lock again.
        if self.locks.releases().await != self.releases {
            return output.map(Some);
        }
        drop(output);
        let wait = self.locks.wait(&self.proposer, &self.effects.leases, self.before.clone(), lock);
        let message = "timed out waiting for an advisory lock that another connection holds";
        let waited =
            tokio::time::timeout_at(self.deadline, self.proposer.cx.unless_stopping(wait)).await;
        waited
            .map_err(|_elapsed| alluvium_query::Error::refused("55P03", message.to_owned()))?
            .map(|()| None)
    }
}
