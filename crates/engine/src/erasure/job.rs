//! One step of an erasure: what this member does at its present stage.

use std::time::Duration;

use alluvium_state_machine::catalog;
use alluvium_state_machine::record::{DatasetRecord, ErasureRecord, ErasureStage};
use alluvium_types::{
    CatalogFault, Command, ErasureChange, Expire, LogIndex, NodeId, Rejection, Response,
};

use super::Eraser;
use super::objects::Buckets;
use super::rewrite::CleanFiles;
use crate::api::Caller;
use crate::error::Error;
use crate::job_runner::Job;

/// The pause between two polls of what an erasure waits for.
pub(super) const POLL_EVERY: Duration = Duration::from_millis(50);

/// An erasure at one stage, with the tables that it covers.
pub(super) struct Open {
    pub(super) id: LogIndex,
    pub(super) record: ErasureRecord,
    pub(super) tables: Vec<DatasetRecord>,
    /// An index that was applied before the tables were listed.
    pub(super) seen: LogIndex,
}

impl Eraser {
    /// Reports what the job waits for, and pauses.
    pub(super) async fn wait_for(&self, what: &str) {
        self.note(format!("waiting for {what}"));
        tokio::time::sleep(POLL_EVERY).await;
    }

    pub(super) async fn propose(&self, change: ErasureChange) -> Result<Response, Error> {
        self.proposer.propose(&Caller::system(), Command::Erasure(change), &[]).await
    }

    pub(super) async fn step(&self, open: &Open, clean: &mut CleanFiles) -> Result<(), Error> {
        let (erasure, stage) = (open.id, open.record.stage_since);
        let (node, due) = (self.cx.node_id(), self.unconfirmed(&open.record));
        if due.contains(&node) {
            let problems = self.do_own_part(open).await?;
            let confirm = ErasureChange::Confirm { erasure, stage, node: NodeId(node), problems };
            return self.propose(confirm).await.map(drop);
        }
        if !due.is_empty() {
            self.wait_for("other members").await;
            return Ok(());
        }
        if !self.cx.leads() {
            self.progress.note_idle(erasure, "waiting for the leader");
            self.runner.note_progress(Job::Erase, "waiting for the leader".to_owned());
            tokio::time::sleep(POLL_EVERY).await;
            return Ok(());
        }
        let is_done = match open.record.stage {
            ErasureStage::Rewriting => self.rewrite(open, clean).await?,
            ErasureStage::Rebuilding => self.await_views(open).await?,
            ErasureStage::Deleting => self.finish_deleting(open).await?,
            ErasureStage::Redacting { .. }
            | ErasureStage::Purging
            | ErasureStage::Checking
            | ErasureStage::Complete => true,
        };
        // A member may have joined meanwhile.
        if is_done && self.unconfirmed(&open.record).is_empty() {
            self.propose(ErasureChange::Advance { erasure, stage, seen: open.seen }).await?;
        }
        Ok(())
    }

    /// Returns whether the `refresh` job has rebuilt the materialized views over the tables.
    async fn await_views(&self, open: &Open) -> Result<bool, Error> {
        let views =
            catalog::materialized_over(self.cx.view(), open.tables.iter().map(|it| it.dataset))?;
        let Some(view) = views.iter().find(|it| it.progress.rebuild.is_some()) else {
            return Ok(true);
        };
        self.wait_for(&format!("the rebuild of materialized view {}", view.table.name)).await;
        Ok(false)
    }

    /// Does this member's part of a stage. Returns the problems that a check has found.
    async fn do_own_part(&self, open: &Open) -> Result<Vec<String>, Error> {
        // After a restart, the stage may be long past.
        self.proposer.linearizable().await?;
        let now = catalog::erasure(self.cx.view(), open.id)?;
        if now.is_none_or(|now| now.stage_since != open.record.stage_since) {
            return Err(Error::Rejected(Rejection::Catalog(CatalogFault::ErasureStage(
                open.id.to_string(),
            ))));
        }
        if open.record.stage == ErasureStage::Checking {
            let _permit = self.progress.reads.acquire().await;
            return Box::pin(self.check(open)).await;
        }
        // Also before the purge, for a member that has joined or fetched an old file since.
        self.delete_objects(open, Buckets::Own).await?;
        if open.record.stage == ErasureStage::Purging {
            let _permit = self.progress.purges.acquire().await;
            self.purge(open).await?;
        }
        Ok(Vec::new())
    }

    /// Deletes what all members share, once none of them reads it.
    async fn finish_deleting(&self, open: &Open) -> Result<bool, Error> {
        let (view, since) = (self.cx.store.as_ref(), open.record.stage_since);
        // A file that expired before the scan was not rewritten, and a move leaves copies behind.
        let is_covered = |key| open.tables.iter().any(|table| table.dataset == key);
        let mut has_garbage = catalog::leaving(view)?.iter().any(|(key, _)| is_covered(*key));
        for (owner, ..) in catalog::sweepable(view)?.into_iter().filter(|it| it.2.since <= since) {
            // The state no longer tells whether a purged table had the name or was a relative.
            has_garbage |= is_covered(owner) || self.purged_at(owner)?.is_some();
        }
        if has_garbage {
            self.inventory.jobs.wake();
            self.wait_for("the garbage collection of earlier files").await;
            return Ok(false);
        }
        if let Some(table) = catalog::unpruned(view)?.first() {
            let prune = Command::Expire(Expire { dataset: table.dataset, floor: table.floor });
            self.proposer.propose(&Caller::system(), prune, &[]).await?;
            return Ok(false);
        }
        self.delete_objects(open, Buckets::Shared).await?;
        // Another leader does all of this again.
        Ok(self.cx.leads())
    }
}
