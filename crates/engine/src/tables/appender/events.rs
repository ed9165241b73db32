//! An append that leaves the versions of its events to the proposer. After a conflict it numbers
//! them again, unless they were too many to keep.

use alluvium_types::LogIndex;
use arrow::record_batch::RecordBatch;

use super::Appender;
use crate::error::Error;
use crate::log::replay::sequence_conflict;
use crate::tables::write::numbering::Numbering;
use crate::tables::write::read_set::ReadSet;

/// The state of an append to a stream table.
#[derive(Debug)]
pub(super) struct Events {
    pub(super) numbering: Numbering,
    /// All its rows with their defaults, until some are staged.
    pub(super) unnumbered: Option<Vec<RecordBatch>>,
}

impl Default for Events {
    fn default() -> Self {
        Self { numbering: Numbering::default(), unnumbered: Some(Vec::new()) }
    }
}

impl Appender {
    /// Returns whether it has chosen a version.
    pub(super) fn is_numbered(&self) -> bool {
        self.events.as_ref().is_some_and(|it| it.numbering.is_used())
    }

    pub(super) fn can_renumber(&self) -> bool {
        self.is_numbered() && self.events.as_ref().is_some_and(|it| it.unnumbered.is_some())
    }

    /// The appends of this node to one stream take turns, so that only other nodes cause conflicts.
    pub(super) async fn commit_numbered(
        &mut self,
        may_be_combined: bool,
    ) -> Result<LogIndex, Error> {
        let (tables, caller) = (self.tables.clone(), self.caller.clone());
        let dataset = self.target().await?.record.dataset;
        let events = self.events.as_mut().expect("it is numbered");
        let (stream, rows) = (events.numbering.first_stream(), events.unnumbered.take());
        let _turn = tables.key_locks.streams.lock(dataset, stream).await;
        let state = (self, rows.unwrap_or_default(), may_be_combined);
        tables
            .retry(&caller, state, |(appender, rows, may_be_combined), reads| {
                Box::pin(appender.attempt(rows, reads, *may_be_combined))
            })
            .await
    }

    async fn attempt(
        &mut self,
        unnumbered: &[RecordBatch],
        reads: &mut ReadSet,
        may_be_combined: bool,
    ) -> Result<LogIndex, Error> {
        let streams = self.table.as_ref().map(|it| it.streams(&self.tables)).transpose()?.flatten();
        if !streams.is_some_and(|it| it.follows_heads(self.tables.cx.view(), &self.waiting)) {
            (self.table, self.varying, self.waiting) = (None, None, Default::default());
            self.checked_bytes = 0;
            self.target().await?;
            for rows in unnumbered {
                self.take_complete(rows.clone()).await?;
            }
        }
        match self.is_repeat() {
            true => Err(sequence_conflict(&self.caller)),
            false => self.commit_rows(reads, may_be_combined).await,
        }
    }
}
