//! The order in which planned seals are written.
//!
//! A seal mostly waits: for its bucket, for the copies of other members, and for its attestation.
//! So several tables are sealed at once, each in the order of its plans. Seals that a client
//! requested have slots of their own, and do not wait for the backlog of automatic ones.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_state_machine::catalog;
use alluvium_state_machine::record::FileContent;
use alluvium_types::{DatasetKey, FileId, LogIndex};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;

use crate::api::Caller;
use crate::error::Error;
use crate::files::backfill::{AT_ONCE, AT_ONCE_BYTES};
use crate::files::jobs::FileKey;
use crate::files::materializer::{Materializer, Planned};

/// What decides when a seal may begin.
#[derive(Debug, Clone, Copy, Default)]
pub struct Seal {
    /// The size of its rows in the log.
    bytes: u64,
    /// Whether a client waits for it.
    is_requested: bool,
}

impl Seal {
    /// Describes a seal.
    #[must_use]
    pub fn new(bytes: u64, is_requested: bool) -> Self {
        Self { bytes, is_requested }
    }
}

/// The seals of one round of the file task.
#[derive(Debug, Default)]
pub struct SealQueue {
    /// Oldest first.
    waiting: BTreeMap<(FileId, DatasetKey), Seal>,
    running: BTreeMap<DatasetKey, (FileId, Seal)>,
    /// The seals that the round began with, until they end.
    initial: BTreeSet<FileKey>,
    /// The running seals that began beside an initial one. Any of them may hang, so further seals
    /// begin until these have ended too. Then the other file jobs get their turn.
    beside_initial: BTreeSet<FileKey>,
}

impl SealQueue {
    /// Returns a queue with the initial seals.
    pub fn new(seals: impl IntoIterator<Item = (FileKey, Seal)>) -> Self {
        let mut queue = Self::default();
        for (key, seal) in seals {
            queue.initial.insert(key);
            queue.push(key, seal);
        }
        queue
    }

    /// Adds a seal.
    pub fn push(&mut self, (dataset, file): FileKey, seal: Seal) {
        if seal.is_requested {
            // It must wait for the earlier seals of its table.
            let earlier = self.waiting.iter_mut().filter(|((_, table), _)| *table == dataset);
            earlier.for_each(|(_, earlier)| earlier.is_requested = true);
        }
        self.waiting.insert((file, dataset), seal);
    }

    /// Takes the next seal that may begin now.
    pub fn begin(&mut self) -> Option<FileKey> {
        let is_open = !self.initial.is_empty() || !self.beside_initial.is_empty();
        // A client does not wait for the last automatic seals of a round, which may hang.
        if !is_open && self.running.values().all(|(_, seal)| seal.is_requested) {
            return None;
        }
        let (file, dataset) = self.next(true).or_else(|| self.next(false).filter(|_| is_open))?;
        let seal = self.waiting.remove(&(file, dataset))?;
        self.running.insert(dataset, (file, seal));
        if !self.initial.is_empty() {
            self.beside_initial.insert((dataset, file));
        }
        Some((dataset, file))
    }

    /// Returns the oldest requested or automatic seal of an idle table, if there is room for it.
    fn next(&self, is_requested: bool) -> Option<(FileId, DatasetKey)> {
        let is_of_kind = |seal: &Seal| seal.is_requested == is_requested;
        let mut busy = BTreeSet::from_iter(self.running.keys());
        let mut waiting = self.waiting.iter();
        let (key, seal) =
            waiting.find(|((_, table), seal)| busy.insert(table) && is_of_kind(seal))?;
        let running = || self.running.values().map(|(_, seal)| seal);
        let sizes = || running().filter(|it| is_of_kind(it)).map(|it| it.bytes);
        let (slots, bytes) = (sizes().count(), sizes().fold(seal.bytes, u64::saturating_add));
        // Neither kind starves the other, but two oversized seals never run together.
        let is_oversized = |seal: &Seal| AT_ONCE_BYTES < seal.bytes;
        let is_first = slots == 0 && !(is_oversized(seal) && running().any(is_oversized));
        (is_first || (slots < AT_ONCE && bytes <= AT_ONCE_BYTES)).then_some(*key)
    }

    /// Removes and returns the running seal of a table.
    pub fn end(&mut self, dataset: DatasetKey) -> Option<Seal> {
        let (file, seal) = self.running.remove(&dataset)?;
        self.initial.remove(&(dataset, file));
        self.beside_initial.remove(&(dataset, file));
        Some(seal)
    }
}

impl Materializer {
    /// Writes planned seals, and some that are planned meanwhile. Returns whether one failed.
    pub(super) async fn make_seals(&self, seals: Planned) -> bool {
        let jobs = &self.inventory.jobs;
        // A file that has failed is retried by the next round.
        let mut seen = BTreeSet::from_iter(jobs.failures().into_iter().map(|(key, _)| key));
        seen.extend(&seals);
        // A plan that cannot be read fails when its file is written.
        let described = |key| (key, self.seal_of(key).ok().flatten().unwrap_or_default());
        let mut queue = SealQueue::new(seals.into_iter().map(described));
        let (mut running, mut failed, mut was_woken) = (FuturesUnordered::new(), false, false);
        loop {
            while !self.cx.raft.is_quarantined()
                && let Some(key) = queue.begin()
            {
                running.push(async move { (key, self.make_files(vec![key]).await) });
            }
            tokio::select! {
                biased;
                ended = running.next() => {
                    let Some((key, has_failed)) = ended else { break };
                    failed |= has_failed;
                    if queue.end(key.0).is_some_and(|it| it.is_requested) && !running.is_empty() {
                        jobs.round_ended();
                    }
                }
                () = jobs.woken() => {
                    was_woken = true;
                    // The next round meets the same error, and reports it.
                    drop(self.queue_new_seals(&mut queue, &mut seen));
                }
            }
        }
        if was_woken {
            jobs.wake();
        }
        failed
    }

    fn queue_new_seals(
        &self,
        queue: &mut SealQueue,
        seen: &mut BTreeSet<FileKey>,
    ) -> Result<(), Error> {
        for key in catalog::planned(self.cx.view())? {
            if seen.insert(key)
                && let Some(seal) = self.seal_of(key)?
            {
                queue.push(key, seal);
            }
        }
        Ok(())
    }

    /// Returns `None` if the file is not a seal.
    fn seal_of(&self, (dataset, file): FileKey) -> Result<Option<Seal>, Error> {
        let (view, planned_at) = (self.cx.view(), LogIndex(file.0));
        let content = catalog::file(view, dataset, file, LogIndex::MAX)?.map(|it| it.content);
        let Some(FileContent::Seal { first, last }) = content else { return Ok(None) };
        let deltas = catalog::deltas_in(view, dataset, first, last, planned_at)?;
        // A write that fills its table's buffer plans a seal too, but does not wait for it.
        let is_requested = last < planned_at && self.is_of_client(planned_at);
        Ok(Some(Seal::new(deltas.iter().map(|(_, it)| it.bytes).sum(), is_requested)))
    }

    fn is_of_client(&self, index: LogIndex) -> bool {
        let envelope = self.cx.raft.log_entry(index).ok().and_then(|it| it.envelope().ok());
        envelope.is_some_and(|it| it.actor != Caller::system().actor)
    }
}
