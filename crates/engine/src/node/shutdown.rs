//! How a node stops: on request, or by itself after a fault.

use std::sync::PoisonError;
use std::time::Duration;

use futures::future::OptionFuture;

use crate::config::DeltaLake;
use crate::error::{Error, error_chain};
use crate::integrity::reopen::RAFT_TASK;
use crate::maintenance::sealing::SealJob;
use crate::node::Node;
use crate::runtime::blocking::blocking;
use crate::store::metadata::is_metadata_damage;
use crate::tables::appender::seal_wait::await_seals;

/// How long a stop waits for the Delta Lake and Lance tables. The next start continues their work.
const PUBLISH_MAX: Duration = Duration::from_secs(5);

impl Node {
    /// Stops the node: publishes the sealed rows, ends running jobs, flushes the metadata and closes
    /// the log.
    ///
    /// # Errors
    /// If the final flush fails, except for corruption that the next startup repairs. The log still
    /// has every write.
    pub async fn shutdown(self) -> Result<(), Error> {
        let published = tokio::select! {
            published = tokio::time::timeout(PUBLISH_MAX, Box::pin(self.publish())) => published,
            _fault = self.stopped() => Ok(Ok(())),
        };
        if let Err(error) =
            published.map_or(Err("timed out".to_owned()), |it| it.map_err(|it| error_chain(&it)))
        {
            tracing::info!(error, "stopping before all sealed rows are published");
        }
        self.replica().membership.step_down().await;
        self.cx().lifecycle.stop();
        self.parts.tasks.join().await;
        let was_damaged = self.cx().store.damage().is_some();
        let stopped = self.cx().raft.shutdown().await;
        if let Some(peers) = &self.cx().peers {
            peers.close();
        }
        let log = self.cx().wal.lock().unwrap_or_else(PoisonError::into_inner).take();
        let closed = match log {
            Some(log) => blocking(move || log.shutdown()).await,
            None => Ok(()),
        };
        let fault = self.cx().raft.status().fault;
        if was_damaged || fault.as_deref().is_some_and(is_metadata_damage) {
            // It may have been met too late for the task that watches.
            self.cx().dir.suspect_metadata()?;
        }
        if !fault
            .is_some_and(|fault| self.health_checker().integrity.is_repaired_by_reopening(&fault))
        {
            stopped?;
        }
        Ok(closed?)
    }

    /// Seals what is due, and waits until the readers of files see all sealed rows.
    async fn publish(&self) -> Result<(), Error> {
        let (cx, replica, exports) = (self.cx(), self.replica(), &self.parts.integrity);
        let has_delta_lake = cx.config.delta_lake != DeltaLake::Off;
        let has_lance = !exports.lance.directory.enabled()?.is_empty();
        let can_write = cx.lifecycle.has_caught_up()
            && !cx.is_stopping()
            && !cx.raft.is_quarantined()
            && (cx.is_single_node() || replica.membership.live_leader().is_some());
        if !(can_write && (has_delta_lake || has_lance)) {
            return Ok(());
        }
        // A short run may end before the job's first.
        replica.runner.run_once(&replica.scheduler(), &mut SealJob::default()).await;
        await_seals(&self.tables()).await?;
        let delta_lake = OptionFuture::from(has_delta_lake.then(|| exports.exporter.sync()));
        let lance = OptionFuture::from(has_lance.then(|| exports.lance.sync(None)));
        tokio::join!(delta_lake, lance).1.unwrap_or(Ok(()))
    }

    /// Waits until the node stops by itself and returns the cause, or `None` after
    /// [`Node::shutdown`].
    ///
    /// A node whose log or metadata failed acknowledges no more writes: exit the process and
    /// restart it. After [`Error::Reopen`], the same process may shut the node down and reopen it,
    /// which repairs the corruption that was found.
    pub async fn stopped(&self) -> Option<Error> {
        tokio::select! {
            fault = self.cx().raft.stopped() => {
                let Some(fault) = fault else {
                    // openraft's core task leaves no fault behind when it panics.
                    return (!self.cx().lifecycle.is_stopping()).then_some(Error::TaskFailed { task: RAFT_TASK });
                };
                match self.health_checker().integrity.is_repaired_by_reopening(&fault) {
                    true => Some(Error::Reopen),
                    false => Some(Error::Raft(alluvium_raft::Error::Poisoned { fault })),
                }
            }
            task = self.cx().lifecycle.task_failure() => Some(Error::TaskFailed { task }),
            () = self.cx().lifecycle.reopen_requested() => Some(Error::Reopen),
        }
    }
}
