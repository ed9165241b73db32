//! Copies and repairs tables, while the stream applies the changes of the others.
//!
//! A copy commits with the position of its snapshot. The stream then starts again from there.

use alluvium_import::{Checkpoint, Layout, Position, Snapshot};
use alluvium_state_machine::record::FollowPhase;
use alluvium_types::TableProgress;

use super::definitions::evolution_of;
use super::pace::Pace;
use super::{Failure, Follower, POLL_EVERY, SNAPSHOT_AGE_MAX, in_time, step};
use crate::import::connectors::check_key;
use crate::import::snapshot::fill;
use crate::import::sources::{FollowedTable, source_tables};
use crate::import::status::Subject;
use crate::tables::appender::loader::LoadMode;

impl Follower {
    pub(super) async fn copy_tables(&self) {
        let mut pace = Pace::default();
        loop {
            // Metadata that cannot be read has an alarm of its own.
            let running = self.tables(FollowedTable::is_running).unwrap_or_default();
            let (streamed, waiting): (Vec<_>, Vec<_>) =
                running.into_iter().partition(FollowedTable::is_streamed);
            let joined =
                streamed.iter().map(|it| it.checkpoint().position).min_by_key(Position::offset);
            let batch = pace.batch(waiting, self.now());
            // Only a stream that works can be joined: its source may have been restored.
            if !batch.is_empty() && (joined.is_none() || self.status.borrow().lag.is_some()) {
                self.hold
                    .send_replace(Some(joined.as_ref().map(Position::offset).unwrap_or_default()));
                Box::pin(self.copy_batch(&batch, joined.as_ref(), &mut pace)).await;
                self.hold.send_replace(None);
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    /// Copies tables from one snapshot, until one fails or the snapshot is old.
    async fn copy_batch(
        &self,
        batch: &[FollowedTable],
        joined: Option<&Position>,
        pace: &mut Pace,
    ) {
        let begun = self.now();
        let (mut snapshot, checkpoint) =
            match self.while_current(batch, Box::pin(self.begin_copy(batch, joined))).await {
                Ok(opened) => opened,
                Err(failure) => {
                    let has_failed = failure.message().is_some();
                    batch.iter().for_each(|it| pace.end(it.dataset, begun, self.now(), has_failed));
                    // Of several tables, each tries alone next, which shows whose failure it is.
                    if let [table] = batch {
                        self.copy_failed(table, &failure).await;
                    }
                    return;
                }
            };
        let until = self.now() + SNAPSHOT_AGE_MAX;
        for table in batch.iter().take_while(|_| self.now() < until) {
            self.status.send_modify(|it| it.copying = Some(table.dataset));
            let copy = Box::pin(self.copy(table, &mut snapshot, &checkpoint));
            let copied = self.while_current(std::slice::from_ref(table), copy).await;
            self.status.send_modify(|it| it.copying = None);
            pace.end(table.dataset, begun, self.now(), copied.is_err());
            match copied {
                Ok(()) => self.report(Subject::Copy(table.dataset), None),
                Err(failure) => return self.copy_failed(table, &failure).await,
            }
        }
    }

    async fn copy_failed(&self, table: &FollowedTable, failure: &Failure) {
        let has_paused = match failure.pause_of(table) {
            Some(pause) => self.mark(&[table], &pause).await.is_ok(),
            None => false,
        };
        self.report(Subject::Copy(table.dataset), failure.message().filter(|_| !has_paused));
    }

    async fn begin_copy(
        &self,
        batch: &[FollowedTable],
        joined: Option<&Position>,
    ) -> Result<(Snapshot, Checkpoint), Failure> {
        self.synchronize().await?;
        let (names, serial) = (source_tables(batch), self.importer.serial());
        let stream = {
            let mut cleaned = self.publication.lock().await;
            // A new slot replaces the one that a former leader's last copy may need.
            if joined.is_some() == self.tables(FollowedTable::is_streamed)?.is_empty() {
                return Err(Failure::Outdated);
            }
            *cleaned = None;
            in_time(self.importer.drop_own_slots(&self.source, batch)).await?;
            in_time(self.source.publish(&names, (&self.owner, serial), joined)).await?
        };
        let (snapshot, position) = self.snapshot(batch, &stream, Subject::Copy).await?;
        let witness = in_time(self.source.witness(&position, serial)).await?;
        Ok((snapshot, Checkpoint { position, witness }))
    }

    /// Gives a table the columns and the rows that its source has in a snapshot.
    async fn copy(
        &self,
        table: &FollowedTable,
        snapshot: &mut Snapshot,
        at: &Checkpoint,
    ) -> Result<(), Failure> {
        snapshot.select(table.source_table(), &self.owner).await?;
        let source = snapshot.description.clone();
        if let Some(evolve) =
            self.evolve_step(table, &source, evolution_of(table, &source)?.widened)?
        {
            self.importer.propose(&table.caller(), vec![evolve]).await?;
        }
        let progress = |rows| {
            let advanced = TableProgress::Advanced {
                position: at.position.to_string(),
                witness: at.witness,
                rows,
            };
            vec![(
                table,
                vec![
                    TableProgress::Defined(source.shape(), source.revision()),
                    TableProgress::Copied,
                    advanced,
                ],
            )]
        };
        if table.state.phase == FollowPhase::Repairing
            && let Some(write) = Box::pin(self.repair(table, snapshot)).await?
        {
            let rows = write.changes().rows.len().max(write.changes().hidden.len()) as u64;
            self.commit(write.into(), progress(rows)).await?;
            return Ok(());
        }
        let (name, origin) = (self.cx().name_of(table.dataset), table.record.connector.source());
        let mut loader =
            self.importer.executor.tables.loader(table.caller(), &name, LoadMode::Replace, &origin);
        // Another table may have the name by now.
        let target = Some(loader.target().await?)
            .filter(|it| it.record.dataset == table.dataset)
            .ok_or(Failure::Outdated)?;
        let layout = Layout::new(&source, &target.schema)?;
        check_key(&layout, &target.schema)?;
        let loader = fill::<Failure>(loader, snapshot, &layout).await?;
        Box::pin(loader.commit(Some(step(&progress(0))))).await?;
        Ok(())
    }
}
