//! The part of a table's write that moves the heads of its streams.

use alluvium_state_machine::Previewed;
use alluvium_types::{
    DefinitionFault, Rejection, RunSource, StageContent, StreamChange, StreamHeads, VersionRun,
};
use arrow::record_batch::RecordBatch;

use super::TableWrite;
use crate::error::Error;
use crate::tables::ddl::Tables;
use crate::tables::keys::blocks_of;
use crate::tables::upload::Upload;
use crate::tables::write::numbering::Numbering;
use crate::tables::write::read_set::ReadSet;
use crate::tables::write::streams::{Runs, StreamTable};
use crate::tables::write::{WriteSet, is_new};

/// The streams of one table that the header of an entry names. More are staged.
const INLINE_STREAMS_MAX: usize = 512;

/// What a write does to a stream table.
#[derive(Debug, Default)]
pub(crate) struct Events {
    /// Whether it is the work of the table's TTL, and adds no events.
    pub(crate) is_expiry: bool,
    /// What has chosen its omitted versions, if it had any.
    pub(crate) numbering: Option<Numbering>,
    /// Those of the staged rows.
    runs: Runs,
    /// The runs, once they are staged too.
    pub(in crate::tables::write) upload: Option<Box<Upload>>,
}

impl TableWrite {
    /// Returns its table, if its rows are new events.
    pub(crate) fn streams(&self, tables: &Tables) -> Result<Option<StreamTable>, Error> {
        if self.events.is_expiry || self.is_upsert {
            return Ok(None);
        }
        self.target.streams(&Previewed::new(tables.cx.view(), self.catalog.as_ref()))
    }

    /// Notes rows that are about to be staged. Returns whether they are events, which must stay in
    /// the log until the commit has given them their positions.
    pub(super) fn note_events(
        &mut self,
        tables: &Tables,
        rows: &RecordBatch,
    ) -> Result<bool, Error> {
        let Some(table) = self.streams(tables)? else { return Ok(false) };
        table.extend(&mut self.events.runs, rows, None)?;
        self.upload.stays_in_log = true;
        Ok(true)
    }

    /// Stages the runs of the staged rows, if they are many.
    pub(in crate::tables::write) async fn stage_runs(
        &mut self,
        tables: &Tables,
    ) -> Result<(), Error> {
        // A table that is not committed takes no staged keys.
        if self.events.runs.len() <= INLINE_STREAMS_MAX
            || self.events.upload.is_some()
            || is_new(self.dataset())
        {
            return Ok(());
        }
        let Some(table) = self.streams(tables)? else { return Ok(()) };
        let keys = table.hashed(&self.events.runs).into_iter().map(VersionRun::to_key).collect();
        let (dataset, upload) = (self.dataset(), Box::new(self.upload.companion(tables)));
        let upload = self.events.upload.insert(upload);
        for block in blocks_of(keys)? {
            Box::pin(upload.stage(dataset, StageContent::Keys, block.as_bytes())).await?;
        }
        Ok(())
    }

    fn heads(&self, runs: RunSource) -> StreamHeads {
        let (schema_version, is_numbered) =
            (self.target.record.schema_version, self.events.numbering.is_some());
        StreamHeads { schema_version, runs, is_numbered }
    }

    /// Returns the heads for rows that are in the entry itself, unless they are too many.
    pub(super) fn inline_heads(
        &self,
        table: &StreamTable,
        rows: &RecordBatch,
    ) -> Result<Option<StreamHeads>, Error> {
        let runs = table.runs(std::slice::from_ref(rows))?;
        let is_few = runs.len() <= INLINE_STREAMS_MAX;
        Ok(is_few.then(|| self.heads(RunSource::Inline(table.hashed(&runs)))))
    }

    /// Returns the step that must precede its others, if there is one. All must be staged.
    pub(super) fn stream_change(&self, tables: &Tables) -> Result<Option<StreamChange>, Error> {
        if self.events.is_expiry {
            return Ok(Some(StreamChange::Expire));
        }
        let Some(table) = self.streams(tables)?.filter(|_| !self.events.runs.is_empty()) else {
            return Ok(None);
        };
        let runs = match self.events.upload.as_deref().map(Upload::identity) {
            Some((upload, parts, _)) => RunSource::Staged { upload, parts },
            None => RunSource::Inline(table.hashed(&self.events.runs)),
        };
        Ok(Some(StreamChange::Append(self.heads(runs))))
    }
}

impl WriteSet {
    /// Names the stream of a rejected version. If the proposer had chosen that, it is a conflict.
    pub(in crate::tables::write) fn explain(
        &self,
        tables: &Tables,
        reads: &mut ReadSet,
        error: Error,
    ) -> Error {
        let Error::Rejected(Rejection::Definition(DefinitionFault::HeadMoved {
            stream, head, ..
        })) = error
        else {
            return error;
        };
        let explained = self.tables.iter().find_map(|write| {
            let table = write.streams(tables).ok()??;
            let unstaged = table.runs(write.changes.rows.in_memory()?).ok()?;
            let mut all = [&write.events.runs, &unstaged].into_iter();
            Some((write, all.find_map(|runs| table.explain(runs, stream, head))?))
        });
        match explained {
            Some((write, _)) if write.events.numbering.iter().any(|it| it.has_chosen(stream)) => {
                reads.overtaken = Some(write.dataset());
                reads.conflict_in(&tables.cx, write.dataset(), tables.cx.applied())
            }
            Some((_, explained)) => explained,
            None => error,
        }
    }
}
