//! Manual seals and compactions. The caller waits until the files are written.

use alluvium_state_machine::catalog;
use alluvium_state_machine::record::FileRecord;
use alluvium_stdx::memory::scaled;
use alluvium_types::limits::{COMPACT_INPUTS_MAX, COMPACT_ROWS_MAX};
use alluvium_types::{
    Command, Compact, DatasetKey, ErrorKind, FileFault, FileId, LogIndex, Outcome, Rejection,
    Response, Seal,
};

use crate::api::{Caller, CompactReport, SealReport};
use crate::error::Error;
use crate::files::jobs::Failure;
use crate::log::replay::Operation;
use crate::maintenance::clustering::Clustered;
use crate::maintenance::tiers::{Candidate, bytes_of};
use crate::tables::ddl::Tables;

/// How often a manual compaction chooses its inputs.
const COMPACT_TRIES_MAX: u32 = 8;
/// Bytes of the inputs of one compaction, so that its output stays below the limit of a file.
const COMPACT_BYTES_MAX: usize = 1024 * 1024 * 1024;

impl Tables {
    pub(crate) async fn seal(&self, caller: &Caller, name: &str) -> Result<SealReport, Error> {
        let dataset = self.proposer.target(name).await?.record.dataset;
        self.proposer.check_none_lost(dataset)?;
        let response = self.proposer.propose(caller, Command::Seal(Seal { dataset }), &[]).await?;
        let Outcome::Sealed { file, rows } = response.outcome else {
            unreachable!("seal returned {:?}", response.outcome)
        };
        let index = match file {
            Some(file) => {
                self.inventory.await_file(dataset, file).await.map_err(Error::after_an_entry)?.0
            }
            None => response.index,
        };
        Ok(SealReport { index, files: file.into_iter().collect(), rows })
    }

    pub(crate) async fn compact(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<CompactReport, Error> {
        // The condition is of the whole call, so its first entry has it. It held for a call that was answered.
        let first = self.proposer.replay_response(caller, Operation::Compact).await?;
        let expected_index = caller.expected_index.filter(|_| first.is_none());
        self.seal(&Caller { session: None, expected_index, ..caller.clone() }, name).await?;
        // The seal is in the log, so whatever comes now is no call that left nothing.
        let mut compacted = self.compact_sealed(caller, name, first).await;
        for _ in 1..COMPACT_TRIES_MAX {
            // An automatic compaction took an input first. That refusal has used the sequence number.
            let Err(Error::Rejected(Rejection::File {
                reason: FileFault::Reserved | FileFault::NotLive,
                ..
            })) = compacted
            else {
                break;
            };
            compacted = self.compact_sealed(&Caller::named(&caller.actor), name, None).await;
        }
        compacted.map_err(Error::after_an_entry)
    }

    /// Returns whether a compaction of a table would neither seal, wait for nor rewrite anything.
    pub(crate) fn is_compact(&self, dataset: DatasetKey, at: LogIndex) -> Result<bool, Error> {
        Ok(catalog::counters(self.cx.view(), dataset)?.unsealed_deltas == 0
            && catalog::current_files(self.cx.view(), dataset, at)?.iter().all(FileRecord::is_live)
            && self.compaction_groups(dataset, at)?.is_empty())
    }

    /// Compacts what is sealed, behind what `first` says that an earlier try of the same call planned.
    async fn compact_sealed(
        &self,
        caller: &Caller,
        name: &str,
        first: Option<Response>,
    ) -> Result<CompactReport, Error> {
        let dataset = self.proposer.target(name).await?.record.dataset;
        self.inventory.await_planned(dataset).await?;
        let at = self.proposer.linearizable().await?;
        let groups = self.compaction_groups(dataset, at)?;
        let mut report = CompactReport {
            index: at,
            files_in: 0,
            files_out: 0,
            rows_in: 0,
            rows_hidden: 0,
            rows_out: 0,
            bytes_in: 0,
            bytes_out: 0,
        };
        let mut caller = caller.clone();
        if let Some(Outcome::CompactionPlanned { file }) = first.map(|first| first.outcome) {
            // The number was answered with the plan of the first group; this call goes on behind it.
            self.add_planned(dataset, file, &mut report)?;
            caller.session = None;
            caller.expected_index = None;
        }
        for inputs in groups {
            self.compact_group(&caller, dataset, &inputs, &mut report).await?;
            caller.session = None;
            caller.expected_index = None;
        }
        Ok(report)
    }

    /// Counts a compaction that an earlier try of the same call planned; it is made by now, or replaced itself.
    fn add_planned(
        &self,
        dataset: DatasetKey,
        file: FileId,
        report: &mut CompactReport,
    ) -> Result<(), Error> {
        let outputs = catalog::compaction_outputs(self.cx.view(), dataset, file, LogIndex::MAX)?;
        let first = outputs.first().filter(|it| it.attested().is_some());
        let Some(inputs) = first.and_then(FileRecord::compaction_inputs) else { return Ok(()) };
        report.files_in += inputs.len() as u64;
        let rows_out = add_outputs(&outputs, report);
        let hidden = first.and_then(FileRecord::attested).map_or(0, |it| it.rows_hidden);
        report.rows_in += rows_out + hidden;
        report.rows_hidden += hidden;
        for input in inputs {
            let input = catalog::file(self.cx.view(), dataset, *input, LogIndex::MAX)?;
            let attested = input.as_ref().and_then(FileRecord::attested);
            report.bytes_in += attested.map_or(0, |attested| attested.digest.len_bytes);
        }
        Ok(())
    }

    async fn compact_group(
        &self,
        caller: &Caller,
        dataset: DatasetKey,
        inputs: &[Candidate],
        report: &mut CompactReport,
    ) -> Result<(), Error> {
        let cutoff = self.proposer.linearizable().await?;
        let files = inputs.iter().map(|input| input.file).collect();
        let command = Command::Compact(Compact { dataset, inputs: files, cutoff });
        let response = self.proposer.propose(caller, command, &[]).await?;
        let Outcome::CompactionPlanned { file } = response.outcome else {
            unreachable!("compact returned {:?}", response.outcome)
        };
        let (index, outputs) = self.inventory.await_outputs(dataset, file).await?;
        if outputs.is_empty() {
            self.check_replaced(dataset, file, inputs)?;
        }
        let rows_in: u64 = inputs.iter().map(|input| input.rows).sum();
        let rows_out = add_outputs(&outputs, report);
        report.index = index;
        report.files_in += inputs.len() as u64;
        report.rows_in += rows_in;
        report.rows_hidden += rows_in - rows_out;
        report.bytes_in += bytes_of(inputs);
        Ok(())
    }

    /// Tells a compaction that left no row, and so no file, from one that was given up.
    fn check_replaced(
        &self,
        dataset: DatasetKey,
        file: FileId,
        inputs: &[Candidate],
    ) -> Result<(), Error> {
        if let Some(Failure { reason, kind, .. }) = self.inventory.jobs.abandoned(dataset, file) {
            return Err(Error::CompactionAbandoned { file, reason, kind });
        }
        for input in inputs {
            let record = catalog::file(self.cx.view(), dataset, input.file, LogIndex::MAX)?;
            if record.is_some_and(|record| record.is_live()) {
                let reason = "a concurrent write or erasure needed its files, or the leader could not write it; compact again".to_owned();
                let kind = ErrorKind::Unavailable;
                return Err(Error::CompactionAbandoned { file, reason, kind });
            }
        }
        Ok(())
    }

    /// Groups live files, in order, into compactions that stay within the limits; leaves out a file that
    /// would be rewritten as it is.
    fn compaction_groups(
        &self,
        dataset: DatasetKey,
        at: LogIndex,
    ) -> Result<Vec<Vec<Candidate>>, Error> {
        let newest =
            catalog::tombstones(self.cx.view(), dataset, at)?.last().map(|(index, _)| *index);
        let mut groups: Vec<Vec<Candidate>> = Vec::new();
        let mut room = (0_u64, 0_u64);
        let mut files = catalog::current_files(self.cx.view(), dataset, at)?;
        files.retain(|file| file.is_live() && file.reserved_by.is_none());
        // Here it matters only whether a file has any tombstone above it.
        let candidate =
            |file: &FileRecord| Candidate::of(file, u64::from(Some(file.folded_to) < newest));
        let candidates = Vec::from_iter(files.iter().filter_map(candidate));
        if let Some(clustered) = Clustered::read(self.cx.view(), dataset, &files, &candidates)? {
            return Ok(clustered.complete());
        }
        for file @ Candidate { rows, bytes, .. } in candidates {
            match groups.last_mut() {
                Some(group)
                    if rows <= room.0 && bytes <= room.1 && group.len() < COMPACT_INPUTS_MAX =>
                {
                    room = (room.0 - rows, room.1 - bytes);
                    group.push(file);
                }
                _ => {
                    room = (
                        COMPACT_ROWS_MAX.saturating_sub(rows),
                        (scaled(COMPACT_BYTES_MAX) as u64).saturating_sub(bytes),
                    );
                    groups.push(vec![file]);
                }
            }
        }
        groups.retain(|group| match group.as_slice() {
            [only] => 0 < only.keys_above,
            _ => true,
        });
        Ok(groups)
    }
}

/// Counts the files of one compaction, and returns their rows.
fn add_outputs(outputs: &[FileRecord], report: &mut CompactReport) -> u64 {
    let before = report.rows_out;
    for attested in outputs.iter().filter_map(FileRecord::attested) {
        report.files_out += 1;
        report.rows_out += attested.rows;
        report.bytes_out += attested.digest.len_bytes;
    }
    report.rows_out - before
}
