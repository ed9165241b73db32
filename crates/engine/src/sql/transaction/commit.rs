//! The commit of a transaction: its changes as a write set.

use std::sync::Arc;

use alluvium_query::Pending;
use alluvium_state_machine::{Preview, catalog};
use alluvium_types::codec::DEFINITION_FORMAT;
use alluvium_types::{LogIndex, Register, Reservation, Step};
use futures::future::BoxFuture;

use super::define::table_of;
use crate::error::Error;
use crate::log::targets::Target;
use crate::sql::session::Temporary;
use crate::sql::transaction::Transaction;
use crate::sql::transaction::define::{dropped_table, registered};
use crate::tables::write::table_write::TableWrite;
use crate::tables::write::{WriteSet, is_new};

impl Transaction {
    /// Commits the transaction and returns its commit index, or its read index if it wrote nothing.
    ///
    /// # Errors
    /// [`Rejection::ExpectedIndex`](alluvium_types::Rejection::ExpectedIndex) on a conflict with a
    /// concurrent write: nothing changed, and the whole transaction can be retried. After an
    /// ambiguous error, either all or none of it took effect.
    pub async fn commit(mut self) -> Result<LogIndex, Error> {
        self.activity.start("COMMIT".into());
        match self.finish(WriteSet::default()).await {
            Err(error) => Err(Box::pin(self.explain_conflict(error)).await),
            committed => committed,
        }
    }

    /// Adds the changes to a write set, and commits that.
    pub(super) fn finish(&mut self, mut write: WriteSet) -> BoxFuture<'_, Result<LogIndex, Error>> {
        Box::pin(async move {
            self.check_appended().await?;
            Box::pin(self.drop_ended()).await?;
            self.depend_on_changes().await?;
            Box::pin(self.check_positions()).await?;
            self.note_counters()?;
            // A backfill of concurrent rows could take values beyond the noted positions.
            if !self.pending.counters.is_empty() {
                for dataset in std::mem::take(&mut self.backfills).into_keys() {
                    self.depend_on(dataset)?;
                }
            }
            write.first_steps = self.catalog_steps();
            write.may_be_combined = self.caller.session.is_none() && self.backfills.is_empty();
            let mut staged = self.alone.as_mut().and_then(|it| it.staged.take());
            for (dataset, changed) in self.pending.changes() {
                let mut table = match staged.take_if(|it| it.dataset() == dataset) {
                    Some(table) => table,
                    None if changed.is_empty() || self.is_temporary(dataset) => continue,
                    None => self.table_write(self.table(dataset)?),
                };
                table.take_changes(&self.pending);
                table.events.numbering = self.numbering.is_used().then(|| self.numbering.clone());
                // An older format has no such default.
                if is_new(dataset) && DEFINITION_FORMAT <= catalog::format(self.executor.cx.view())?
                {
                    write.first_steps.extend(table.target.keep_unenforced(&self.catalog())?);
                }
                write.tables.push(table);
            }
            let is_read_only = write.first_steps.is_empty() && write.tables.is_empty();
            if !(self.locking.is_empty() || (is_read_only && self.usage.is_implicit)) {
                write.last_steps = Box::pin(self.depend_on_locks()).await?;
            }
            let index = match is_read_only && write.last_steps.is_empty() {
                true => self.at,
                false => self
                    .propose_with_backfills(&mut write)
                    .await
                    .map_err(|error| self.name_conflict(error))?,
            };
            self.keep_temporary().map_err(Error::after_an_entry)?;
            Ok(index)
        })
    }

    pub(super) async fn propose(&mut self, write: &mut WriteSet) -> Result<LogIndex, Error> {
        let dropped = Vec::from_iter(
            write.first_steps.iter().chain(&write.last_steps).filter_map(dropped_table),
        );
        let tables = &self.executor.tables;
        let index = tables.commit(&self.caller, write, &mut self.reads, &mut self.activity).await?;
        self.reads.priority.clear();
        tables.prune_purged(&self.caller, &dropped).await?;
        Ok(index)
    }

    /// Returns a write of a table as the transaction has defined it, without changes.
    pub(super) fn table_write(&self, target: Target) -> TableWrite {
        let (dataset, mut write) =
            (target.record.dataset, TableWrite::new(&self.executor.tables, &self.caller, target));
        (write.is_altered, write.catalog) =
            (self.is_evolved(dataset), Arc::clone(&self.pending.catalog));
        write.events.is_expiry =
            self.is_expiry && write.target.check_mutable(&self.catalog()).is_err();
        let created = self
            .steps
            .iter()
            .filter(|it| table_of(&it.step) == Some(dataset))
            .find_map(|it| registered(&it.step));
        write.reservation = match created.cloned() {
            Some(Register { name, bucket, options, .. }) => {
                Some(Reservation::New { name, bucket, options })
            }
            None => write.is_altered.then_some(Reservation::Existing(dataset)),
        };
        write
    }

    /// Gives the session its temporary tables as the transaction has left them.
    pub(super) fn keep_temporary(&self) -> Result<(), Error> {
        let Some(session) = &self.executor.session else { return Ok(()) };
        let (mut kept, mut pending) = (Temporary::default(), Pending::default());
        let mut preview = Preview::new(self.at);
        for step in self.steps.iter().filter(|it| it.is_temporary).map(|it| &it.step) {
            // A view is rejected when another session has dropped its table.
            if preview.apply(self.executor.proposer.names(), step)?.is_none() {
                kept.steps.push(step.clone());
            }
        }
        preview.move_to(LogIndex(0));
        pending.catalog = Arc::new(preview);
        pending.counters.clone_from(&self.pending.counters);
        pending.counters.retain(|id, _| self.is_temporary_sequence(*id));
        for (dataset, changed) in self.pending.changes().filter(|it| self.is_temporary(it.0)) {
            pending.of_mut(dataset).rows = changed.rows.clone();
        }
        session.set_temporary(Temporary { pending: Arc::new(pending), ..kept });
        Ok(())
    }

    /// Returns the DDL.
    pub(super) fn catalog_steps(&self) -> Vec<Step> {
        let stored = self.steps.iter().filter(|step| !step.is_temporary);
        stored.map(|it| it.step.clone()).collect()
    }
}
