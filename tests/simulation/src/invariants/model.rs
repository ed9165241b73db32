//! The expected rows of datasets, from the log alone: each committed entry is applied once more,
//! independently of the nodes, and its rows are kept in a list.
//!
//! It reads no data file, and is never behind any node.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_simulated_rows::Row;
use alluvium_state_machine::record::{AppliedEntry, FileContent, FileRecord, FileState, Slice};
use alluvium_state_machine::{
    BatchEntry, EntryContent, MemoryStore, MetaStore as _, apply_batch, catalog, payload_hash,
};
use alluvium_types::{
    AttestIn, CatalogChange, Command, DatasetId, DatasetKey, DatasetName, Drop, Entry, EntryKind,
    Envelope, ErasureChange, FileId, Incarnation, IndexChange, Keep, KeepChange, KeyBlock, KeySet,
    LogIndex, Maintenance, NodeId, Outcome, ProfileChange, Response, RowSource, Stage, UploadId,
};
use bytes::Bytes;

use super::{Life, Violation};

mod erasure;
mod streams;
mod transaction;

/// A row with its index.
pub(crate) type Placed = (u64, Row);

/// The rows that a dataset ever had, and what hides them.
#[derive(Debug, Clone, Default)]
struct History {
    rows: Vec<(u64, Bytes)>,
    tombstones: Vec<(u64, Vec<u8>)>,
    /// The indexes whose rows a clone or a load got in files. They can be within the range of a seal.
    shared: BTreeSet<u64>,
    /// The indexes at which each row of a transaction is visible.
    spans: BTreeMap<Bytes, std::ops::Range<u64>>,
    /// Where it was dropped.
    ended: Option<u64>,
}

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct Model {
    store: MemoryStore,
    datasets: BTreeMap<DatasetKey, History>,
    /// The rows of appends that need several entries, by their parts.
    staged: BTreeMap<(DatasetKey, UploadId), BTreeMap<u32, Bytes>>,
    /// The rows of each file that was planned.
    files: BTreeMap<(DatasetKey, FileId), Vec<(u64, Bytes)>>,
    /// Rows that were written, files that were attested, and datasets that were moved.
    pub(crate) taken: [u64; 3],
    /// Keyed writes that were accepted.
    pub(crate) keyed: u64,
    /// The sequence numbers that have taken effect, and how many of them in a combined append.
    pub(super) sequences: BTreeSet<(u64, u64)>,
    pub(crate) shares: u64,
    /// Tables that were created as clones.
    pub(crate) clones: u64,
    /// Transactions that were accepted.
    pub(crate) transactions: u64,
    /// Slices that the attestation of another one planned.
    pub(crate) later_slices: u64,
    /// Files that were staged by reference.
    pub(crate) by_reference: u64,
    /// Files that an erasure has replaced.
    pub(crate) rewritten: u64,
    /// Accepted changes of requested trials and evaluation sets.
    pub(crate) tunings: u64,
    /// Accepted definitions of profiles with options.
    pub(crate) profiles: u64,
    /// The keys of each erasure.
    erasures: BTreeMap<LogIndex, KeyBlock>,
    pub(crate) streams: streams::Streams,
}

/// A command that was taken, with the state before it.
pub(crate) struct Taken<'a> {
    pub(crate) model: &'a Model,
    pub(crate) envelope: &'a Envelope,
}

/// Returns the row that is a part of a large write. The log may have only its hash.
pub(crate) fn part_of(upload: UploadId, part: u32) -> Vec<u8> {
    let [client, first] = [upload.0 >> 64, upload.0 & u128::from(u64::MAX)]
        .map(|it| u64::try_from(it).expect("a half"));
    let number = first + u64::from(part);
    Row { client, number, key: number }.to_bytes(64)
}

impl Model {
    /// Returns the last entry that is in it.
    pub(crate) fn applied(&self) -> u64 {
        self.store.applied().map_or(0, |applied| applied.index.0)
    }

    /// Applies the next entry; `look` sees a command that is taken before it has its effect.
    pub(crate) fn apply(
        &mut self,
        (index, tag): (u64, u128),
        payload: &Bytes,
        look: impl FnOnce(&Taken<'_>) -> Result<(), Violation>,
    ) -> Result<(), Violation> {
        let entry = Entry::parse(payload.clone()).expect("it is committed");
        let term = u64::try_from(tag >> 64).expect("the upper half");
        let leader = u64::try_from(tag & u128::from(u64::MAX)).expect("the lower half");
        let id = AppliedEntry { term, leader: NodeId(leader), index: LogIndex(index) };
        let command = (entry.kind() == EntryKind::Command)
            .then(|| (entry.envelope().expect("it is committed"), entry.body()));
        let content = match &command {
            Some((envelope, body)) => {
                let payload_hash = payload_hash(&envelope.command, body);
                EntryContent::Command { envelope, body, payload_hash }
            }
            None => EntryContent::Blank,
        };
        let result = apply_batch(&self.store, &[BatchEntry { id, content }]);
        let result = result.expect("a store in memory has no faults");
        let response = result.responses.into_iter().next().flatten();
        // One that was answered before has its first index, and no effect.
        let is_taken =
            |it: &Response| it.index.0 == index && !matches!(it.outcome, Outcome::Rejected(_));
        let answered = command.zip(response);
        let taken = answered.as_ref().filter(|(_, response)| is_taken(response));
        if let Some(((envelope, _), _)) = taken {
            look(&Taken { model: self, envelope })?;
        }
        let rewrite = taken.and_then(|((envelope, _), _)| self.rewrite_of(&envelope.command));
        self.store.commit(result.commit).expect("a store in memory has no faults");
        if let Some(((envelope, _), response)) = &answered {
            self.streams.apply(index, envelope, response, &self.store)?;
        }
        if let Some(((envelope, body), _)) = taken {
            self.sequences.extend(super::conflicts::sequences_of(envelope));
            let mut command = envelope.command.clone();
            if let Command::Keyed(keyed) = &command {
                self.keyed += 1;
                self.shares += keyed.shares.len() as u64;
                command = keyed.write.command();
            }
            self.count_search(&command);
            self.take(index, &command, body);
            self.number_events(index, &command)?;
            self.plan(index, &command);
            rewrite.iter().for_each(|(dataset, plan)| self.replace(*dataset, plan));
        }
        Ok(())
    }

    fn count_search(&mut self, command: &Command) {
        let Command::Maintenance(command) = command else { return };
        self.tunings += u64::from(matches!(
            command,
            Maintenance::AlterIndex { change: IndexChange::Tuning(_), .. }
        ));
        self.profiles +=
            u64::from(matches!(command, Maintenance::Profile(ProfileChange::PutWith { .. })));
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others change no rows")]
    fn take(&mut self, index: u64, command: &Command, body: &Bytes) {
        let [rows, files, moves] = &mut self.taken;
        *moves += u64::from(matches!(
            command,
            Command::Keep(Keep { change: KeepChange::Move { .. }, .. })
        ));
        *rows += u64::from(matches!(command, Command::Append(_) | Command::Upsert(_)));
        *files += u64::from(matches!(command, Command::Attest(_) | Command::AttestIn(_)));
        match command {
            Command::Append(append) => {
                let history = self.datasets.entry(append.dataset).or_default();
                match append.source {
                    RowSource::Inline { .. } => history.rows.push((index, body.clone())),
                    RowSource::Staged { upload, .. } => {
                        let parts = self.staged.remove(&(append.dataset, upload));
                        let parts = parts.expect("its parts come before it").into_values();
                        history.rows.extend(parts.map(|rows| (index, rows)));
                    }
                }
            }
            Command::Stage(Stage { dataset, upload, part, .. }) => {
                let parts = self.staged.entry((*dataset, *upload)).or_default();
                parts.insert(*part, body.clone());
            }
            Command::Maintenance(Maintenance::PlanFile(plan)) => {
                let parts = (plan.first_part..).take(usize::try_from(plan.rows).expect("few"));
                let rows = Vec::from_iter(
                    parts.map(|part| (part, Bytes::from(part_of(plan.upload, part)))),
                );
                self.files.insert(
                    (plan.dataset, FileId(index)),
                    rows.iter().map(|it| (index, it.1.clone())).collect(),
                );
                self.staged.entry((plan.dataset, plan.upload)).or_default().extend(rows);
            }
            Command::Maintenance(Maintenance::StageFile { .. }) => self.by_reference += 1,
            Command::Drop(Drop { dataset }) => {
                self.datasets.entry(*dataset).or_default().ended = Some(index);
            }
            Command::Upsert(upsert) => {
                let history = self.datasets.entry(upsert.dataset).or_default();
                let rows = match upsert.source {
                    RowSource::Inline { rows_bytes, .. } => {
                        body.slice(..usize::try_from(rows_bytes).expect("short"))
                    }
                    RowSource::Staged { .. } => return,
                };
                let row = Row::parse(&rows).expect("it was written as one");
                history.tombstones.push((index, row.encoded_key()));
                history.rows.push((index, rows));
            }
            Command::Tombstone(tombstone) => {
                let keys = KeyBlock::parse(body.clone()).expect("it is committed");
                let history = self.datasets.entry(tombstone.dataset).or_default();
                history.tombstones.extend(keys.iter().map(|key| (index, key.to_vec())));
            }
            Command::Transaction(transaction) => self.commit(index, &transaction.steps),
            Command::Erasure(change) if change.is_begin() => self.begin_erasure(index, body),
            Command::Catalog(CatalogChange::Clone { source, name, .. }) => {
                self.copy(*source, name, index);
            }
            Command::Catalog(CatalogChange::CreateBranch { .. }) => {
                let tables = catalog::list(&self.store, LogIndex::MAX);
                for table in tables.expect("a store in memory has no faults") {
                    self.copy(table.dataset, &table.name, index);
                }
            }
            _ => {}
        }
    }

    /// Gives a clone the rows of its source, and those of its files.
    fn copy(&mut self, source: DatasetKey, name: &DatasetName, index: u64) {
        let clone = DatasetKey { id: DatasetId::of(name), incarnation: Incarnation(index) };
        let mut history = self.datasets.get(&source).cloned().unwrap_or_default();
        let files = self.files.range((source, FileId(0))..=(source, FileId(u64::MAX)));
        let is_written =
            |file| self.file(source, file).is_none_or(|it| it.state != FileState::Planned);
        let files = files.filter(|((_, file), _)| is_written(*file));
        let files: Vec<_> = files.map(|((_, file), rows)| ((clone, *file), rows.clone())).collect();
        history.shared.extend(files.iter().flat_map(|(_, rows)| rows).map(|(index, _)| *index));
        self.datasets.insert(clone, history);
        self.files.extend(files);
        self.clones += 1;
    }

    /// Keeps which rows a file must have that an entry has just planned.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others plan nothing")]
    fn plan(&mut self, index: u64, command: &Command) {
        let dataset = match command {
            Command::Append(append) => append.dataset,
            Command::Upsert(upsert) => upsert.dataset,
            Command::Seal(seal) => seal.dataset,
            Command::Transaction(_) => match command.added_rows().first() {
                Some((dataset, _)) => *dataset,
                None => return,
            },
            Command::Maintenance(
                Maintenance::SealUpload { dataset, .. } | Maintenance::Hold { dataset, .. },
            ) => *dataset,
            Command::Compact(compact) => compact.dataset,
            Command::Attest(attest) | Command::AttestIn(AttestIn { attest, .. }) => attest.dataset,
            Command::Catalog(CatalogChange::Trash { dataset, .. })
            | Command::Erasure(ErasureChange::Rewrite { dataset, .. }) => *dataset,
            _ => return,
        };
        let file = FileId(index);
        let Some(record) = self.file(dataset, file) else { return };
        let rows = match &record.content {
            FileContent::Seal { first, last } => {
                let all =
                    self.datasets.get(&dataset).into_iter().flat_map(|of| {
                        of.rows.iter().filter(|(index, _)| !of.shared.contains(index))
                    });
                all.filter(|(index, _)| (first.0..=last.0).contains(index)).cloned().collect()
            }
            FileContent::Erasure { erasure, input, .. } => {
                let rows = self.rows_of(dataset, *input).unwrap_or_default().iter();
                rows.filter(|row| !self.is_erased_by(*erasure, row)).cloned().collect()
            }
            FileContent::Shared { .. } => unreachable!("no entry plans a shared file"),
            FileContent::Load { upload, first_part, entries } => {
                let parts =
                    self.staged[&(dataset, *upload)].range(first_part..).take(entries.len());
                parts.map(|(_, row)| (index, row.clone())).collect()
            }
            FileContent::Compaction { inputs, cutoff }
            | FileContent::Slice(Slice { inputs, cutoff, .. }) => {
                let inputs = inputs.iter().filter_map(|input| self.files.get(&(dataset, *input)));
                let rows = inputs.flatten().filter(|row| !self.is_hidden(dataset, row, cutoff.0));
                let mut rows: Vec<(u64, Bytes)> = rows.cloned().collect();
                rows.sort();
                if let FileContent::Slice(slice) = &record.content {
                    self.later_slices += u64::from(!slice.earlier.is_empty());
                    rows.drain(
                        ..slice
                            .earlier
                            .iter()
                            .map(|it| self.files[&(dataset, *it)].len())
                            .sum::<usize>(),
                    );
                    rows.truncate(usize::try_from(slice.rows_of(rows.len() as u64)).expect("few"));
                }
                rows
            }
        };
        self.files.insert((dataset, file), rows);
    }

    fn is_hidden(&self, dataset: DatasetKey, (index, row): &(u64, Bytes), at: u64) -> bool {
        let Some(row) = Row::parse(row) else { return false };
        let key = row.encoded_key();
        let history = self.datasets.get(&dataset);
        let hides =
            |(since, named): &(u64, Vec<u8>)| *index < *since && *since <= at && *named == key;
        history.is_some_and(|history| history.tombstones.iter().any(hides))
    }

    /// Returns the index of the last upsert or tombstone of one of the keys, or zero.
    pub(crate) fn last_change_of(&self, keys: &KeySet) -> u64 {
        let changes = self.datasets.get(&keys.dataset).into_iter().flat_map(|it| &it.tombstones);
        let own = changes.filter(|(_, key)| keys.overlaps(&KeySet::of(keys.dataset, [key])));
        own.map(|(index, _)| *index).max().unwrap_or(0)
    }

    pub(crate) fn file(&self, dataset: DatasetKey, file: FileId) -> Option<FileRecord> {
        let found = catalog::file(&self.store, dataset, file, LogIndex::MAX);
        found.expect("a store in memory has no faults")
    }

    /// Returns since when nothing refers to the object of a file in a location, if it is to be deleted there.
    pub(crate) fn given_up_at(
        &self,
        wanted: (DatasetKey, FileId),
        location: &str,
    ) -> Option<LogIndex> {
        let all = catalog::sweepable(&self.store).expect("a store in memory has no faults");
        let found = all.into_iter().find(|(dataset, file, _)| (*dataset, *file) == wanted);
        let swept = found.filter(|(_, _, record)| record.bucket == location);
        swept.map(|(_, _, record)| record.since).or_else(|| {
            let kept =
                catalog::kept(&self.store, wanted.0).expect("a store in memory has no faults");
            kept.leaves.filter(|leaves| leaves.bucket == location).map(|leaves| leaves.since)
        })
    }

    /// Says whether a file is to be in a location.
    pub(crate) fn refers(&self, key: &object_store::path::Path, location: &str) -> bool {
        super::swept::refers(&self.store, key, location)
    }

    /// Returns the rows that a planned file must have.
    pub(crate) fn rows_of(&self, dataset: DatasetKey, file: FileId) -> Option<&[(u64, Bytes)]> {
        self.files.get(&(dataset, file)).map(Vec::as_slice)
    }

    /// Returns what became of a dataset.
    pub(crate) fn life_of(&self, dataset: DatasetKey) -> Life {
        let mut life = Life::default();
        if let Some(history) = self.datasets.get(&dataset) {
            life.ended = history.ended;
            for (index, _) in &history.rows {
                *life.rows.entry(*index).or_default() += 1;
            }
        }
        life
    }

    /// Returns what a read of a dataset as of an index must show.
    pub(crate) fn visible(&self, dataset: DatasetKey, at: u64) -> BTreeSet<Placed> {
        let rows = self.datasets.get(&dataset).into_iter().flat_map(|history| history.rows.iter());
        let seen = rows.filter(|row| row.0 <= at && !self.is_hidden(dataset, row, at));
        let seen = seen.filter(|(_, row)| {
            self.datasets[&dataset].spans.get(row).is_none_or(|span| span.contains(&at))
        });
        seen.filter_map(|(index, row)| Some((*index, Row::parse(row)?))).collect()
    }
}
