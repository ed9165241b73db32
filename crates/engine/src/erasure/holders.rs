//! What an erasure does with each holder of row values, and how it records those it cannot reach.

use alluvium_state_machine::{RowValues, catalog};
use alluvium_storage::DiskCache;
use alluvium_types::{Command, ConnectorChange, ErasureChange, Progress, Step, Transaction};

use super::Eraser;
use super::job::Open;
use super::objects::Buckets;
use crate::api::Caller;
use crate::error::Error;
use crate::holders::Holder;

/// Replaces an error message that may have quoted an erased value.
const REDACTED: &str = "an erasure has removed the message, which could quote a row";

/// One of the passes of an erasure over all holders.
#[derive(Debug, Clone, Copy)]
enum Pass {
    Delete(Buckets),
    /// After the metadata is redacted.
    Purge,
}

impl Eraser {
    /// Removes the rows from this node's memory and from some of the buckets.
    pub(super) async fn delete_objects(&self, open: &Open, buckets: Buckets) -> Result<(), Error> {
        Box::pin(self.clear_all(open, Pass::Delete(buckets))).await
    }

    /// Removes the rows and their keys from this node's log and state.
    pub(super) async fn purge(&self, open: &Open) -> Result<(), Error> {
        Box::pin(self.clear_all(open, Pass::Purge)).await
    }

    async fn clear_all(&self, open: &Open, pass: Pass) -> Result<(), Error> {
        use {Holder as H, Pass as P, RowValues as R};
        let mut purged = open.record.stage_since;
        for holder in Holder::all() {
            match (holder, pass) {
                (H::Log, P::Purge) => purged = self.purge_log(open).await?,
                (H::Snapshots, P::Purge) => self.purge_snapshots(purged).await?,
                (H::SetAside, P::Purge) => self.purge_set_aside().await?,
                (H::MetadataFiles, P::Purge) => self.purge_metadata().await?,
                (H::Log | H::Snapshots | H::SetAside | H::MetadataFiles, P::Delete(_)) => {}

                (H::DataFiles, P::Delete(_)) => self.await_rewritten_files().await?,
                (H::Readers, P::Delete(_)) => self.await_readers().await,
                (H::DeltaLogs, P::Delete(of)) => self.refresh_delta_logs(open, of).await?,
                (H::LanceTables, P::Delete(of)) => self.purge_lance_tables(open, of).await?,
                (H::StrayObjects, P::Delete(of)) => self.delete_strays(open, of).await?,
                (H::DataFiles | H::Readers | H::DeltaLogs | H::LanceTables, P::Purge) => {}
                (H::StrayObjects, P::Purge) => {}

                (H::HeldResults, _) => {
                    let tables = Vec::from_iter(open.tables.iter().map(|table| table.dataset));
                    self.held.revoke(open.id, &tables, open.record.stage_since);
                }
                (H::Caches, _) => {
                    self.feeds.clear();
                    self.query.clear_caches()?;
                    self.inventory.on_cache(DiskCache::clear).await?;
                }
                (H::JobErrors, _) => self.runner.board.redact_errors(REDACTED),

                (H::UnfinishedObjects, P::Delete(Buckets::Shared)) => {
                    self.delete_unfinished(open).await?;
                }
                (H::HiddenObjects, P::Delete(Buckets::Shared)) => self.delete_hidden(open).await?,
                (H::Records(R::PauseReasons), P::Delete(Buckets::Shared)) => {
                    self.redact_pause_reasons(open).await?;
                }
                (
                    H::UnfinishedObjects | H::HiddenObjects | H::Records(R::PauseReasons),
                    P::Delete(Buckets::Own) | P::Purge,
                ) => {}

                // Apply removes these.
                (H::Records(R::Tombstones | R::FileStatistics), _) => {}
                (H::Records(R::StagedKeys | R::ErasureKeys), _) => {}
                // The receipt names these.
                (H::RemovedBuckets | H::Sources | H::Backups, _) => {}
                // These are not rows of a table.
                (H::UserObjects | H::Records(R::KeyHashes | R::UserText), _) => {}
            }
        }
        Ok(())
    }

    async fn await_readers(&self) {
        let have_ended = self.inventory.leases.barrier();
        let now_ns = self.cx.clock.monotonic_ns();
        while !have_ended() {
            self.feeds.end_queries(now_ns);
            self.wait_for("the queries, transactions and backups that began earlier").await;
        }
    }

    /// Pauses each paused connector again, with another reason.
    async fn redact_pause_reasons(&self, open: &Open) -> Result<(), Error> {
        for table in &open.tables {
            let Some(record) = catalog::connector(self.cx.view(), table.dataset)? else { continue };
            if record.pause.is_some_and(|reason| reason != REDACTED) {
                let paused = Progress::Paused { reason: REDACTED.to_owned() };
                let change = ConnectorChange::Progress(record.changed_at, paused);
                let steps = vec![Step::Connector(table.dataset, change)];
                let command = Command::Transaction(Transaction { steps });
                self.proposer.propose(&Caller::system(), command, &[]).await?;
            }
        }
        Ok(())
    }

    pub(super) fn check_pause_reasons(&self, open: &Open) -> Result<Vec<String>, Error> {
        let mut problems = Vec::new();
        for table in &open.tables {
            let Some(record) = catalog::connector(self.cx.view(), table.dataset)? else { continue };
            if record.changed_at < open.id && record.pause.is_some_and(|it| it != REDACTED) {
                let name = &table.name;
                problems.push(format!("the pause reason of connector {name} may quote a row"));
            }
        }
        Ok(problems)
    }

    /// Adds a place to the receipt. Its description must be the same at every attempt.
    pub(super) async fn note_unreached(
        &self,
        open: &Open,
        place: String,
        error: &str,
    ) -> Result<(), Error> {
        tracing::warn!(erasure = %open.id, place, error, "an erasure could not reach a place");
        if catalog::unreached(self.cx.view(), open.id)?.contains(&place) {
            return Ok(());
        }
        let note = ErasureChange::NoteUnreached { erasure: open.id, places: vec![place] };
        match self.propose(note).await {
            // The receipt then refers to the members' logs.
            Ok(_) | Err(Error::FormatTooOld { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }
}
