//! Log entries that no member has intact: which rows they held, and which writes are refused
//! because of them.
//!
//! Only rows that are in no data file count as lost.

use alluvium_raft::Gap;
use alluvium_state_machine::record::UploadRecord;
use alluvium_state_machine::{Key, MetaStore, Table, catalog, record_at};
use alluvium_types::{Command, DatasetKey, LogIndex, RowSource, StageContent};

use crate::api::Caller;
use crate::error::Error;
use crate::log::proposer::Proposer;

impl Proposer {
    /// Refuses rows that nobody could read: those of a dataset that has lost some, and of an upload that may have.
    pub(crate) fn check_readable(&self, caller: &Caller, command: &Command) -> Result<(), Error> {
        let Some(&last) = self.cx.raft.lost_entries().last() else { return Ok(()) };
        // A retry gets its first result, and adds no rows.
        if self.is_recorded(caller)? {
            return Ok(());
        }
        // At once: the parts of an upload that is refused at its end would keep the log long until they expire.
        if let Command::Stage(stage) = command
            && stage.content != StageContent::Keys
        {
            return self.check_none_lost(stage.dataset);
        }
        for (dataset, source) in command.added_rows() {
            self.check_none_lost(dataset)?;
            let RowSource::Staged { upload, .. } = source else { continue };
            let upload: Option<UploadRecord> =
                record_at(self.cx.view(), Table::Upload, &Key::upload(upload), LogIndex::MAX)?;
            if upload.is_some_and(|upload| upload.first_index <= last) {
                return Err(Error::PartLost { index: last });
            }
        }
        Ok(())
    }

    /// Fails when a dataset has lost rows.
    pub(crate) fn check_none_lost(&self, dataset: DatasetKey) -> Result<(), Error> {
        let Some(index) = self.first_lost(dataset)? else { return Ok(()) };
        let record = catalog::dataset(self.cx.view(), dataset, LogIndex::MAX)?;
        // One that is gone by now refuses the command itself.
        record.map_or(Ok(()), |it| Err(Error::RowsLost { dataset: it.name.to_string(), index }))
    }

    /// Returns an entry with rows of a dataset that no member had intact, if there is one.
    pub(crate) fn first_lost(&self, dataset: DatasetKey) -> Result<Option<LogIndex>, Error> {
        let lost = self.cx.raft.lost_entries();
        let entries = if lost.is_empty() { Vec::new() } else { self.unsealed_entries(dataset)? };
        Ok(entries.into_iter().find(|index| lost.binary_search(index).is_ok()))
    }

    /// Returns the entries that have those rows of a dataset which no attested file has.
    pub(crate) fn unsealed_entries(&self, dataset: DatasetKey) -> Result<Vec<LogIndex>, Error> {
        let deltas = catalog::deltas(self.cx.view(), dataset, LogIndex::MAX)?.into_iter();
        Ok(deltas.flat_map(|(_, delta)| delta.entries).map(|entry| entry.index).collect())
    }
}

/// Says what the entries of `gaps`, which ascend, held, by a state: a line for each write whose rows were there alone.
pub(crate) fn rows_in_gaps(state: &dyn MetaStore, gaps: &[Gap]) -> Result<Vec<String>, Error> {
    let is_gone = |index| {
        let before = gaps.partition_point(|(_, last)| *last < index);
        gaps.get(before).is_some_and(|(first, _)| *first <= index)
    };
    let mut lines = Vec::new();
    for dataset in catalog::stored(state)? {
        for (index, delta) in catalog::deltas(state, dataset.dataset, LogIndex::MAX)? {
            let gone = delta.entries.iter().filter(|entry| is_gone(entry.index));
            let rows: u64 = gone.map(|entry| u64::from(entry.rows)).sum();
            if 0 < rows {
                let name = &dataset.name;
                lines.push(format!(
                    "{name}: {rows} rows written by log entry {index} are in no data file"
                ));
            }
        }
    }
    let applied = state.raft().applied.map_or(LogIndex(0), |applied| applied.index);
    if gaps.iter().any(|(_, last)| applied < *last) {
        lines.push(format!(
            "the contents of the missing entries after index {applied} are unknown on this node"
        ));
    }
    Ok(lines)
}
