//! What this node knows about its own copies of data files: which are ready, suspect or
//! unavailable.
//!
//! A file is ready only if its object was found with the attested length, and no read has found
//! other bytes since. All of this is rediscovered after a restart.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use alluvium_types::{AttestOutcome, DatasetKey, FileId};

use crate::error::Error;
use crate::files::jobs::FileKey;

/// How long a file is waited for that no member gave while one of them did not answer, in nanoseconds.
const SILENT_MAX_NS: u64 = 60_000_000_000;

/// The states of this node's data files.
#[derive(Debug, Default)]
pub struct LocalFiles(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    ready: BTreeSet<FileKey>,
    /// Files that were written here before they were attested, with their generation and bucket.
    made: BTreeMap<FileKey, (u32, String, AttestOutcome)>,
    /// Files that a query or scrub found corrupt.
    suspects: BTreeSet<FileId>,
    /// Files that no member provides: since when, or `None` if each member reported having none.
    unavailable: BTreeMap<FileKey, Option<u64>>,
    /// The bucket in which each table's files were last looked up.
    locations: BTreeMap<DatasetKey, String>,
    /// The generation in which each file that an erasure rewrote was last looked up.
    generations: BTreeMap<FileKey, u32>,
    /// Tables with files that were ready and no longer are.
    forgotten: BTreeSet<DatasetKey>,
}

impl State {
    fn forget(&mut self, is_forgotten: impl Fn(&FileKey) -> bool) {
        self.forgotten.extend(self.ready.extract_if(.., is_forgotten).map(|(dataset, _)| dataset));
    }
}

impl LocalFiles {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the tables that have lost a ready file since the last call.
    pub(super) fn forgotten(&self) -> BTreeSet<DatasetKey> {
        std::mem::take(&mut self.state().forgotten)
    }

    /// Returns the outcome of writing one generation of a file to `bucket`. A write may have ended
    /// after a move of its table, or after an erasure replaced that generation.
    pub fn made(&self, key: FileKey, generation: u32, bucket: &str) -> Option<AttestOutcome> {
        let state = self.state();
        let (written, location, outcome) = state.made.get(&key)?;
        (*written == generation && location == bucket).then(|| outcome.clone())
    }

    /// Records the outcome of writing one generation of a file to `bucket`.
    pub fn note_made(&self, key: FileKey, generation: u32, bucket: &str, outcome: AttestOutcome) {
        self.state().made.insert(key, (generation, bucket.to_owned(), outcome));
    }

    /// Records the bucket of a table. After a move, its files are looked up again.
    pub fn settle(&self, dataset: DatasetKey, bucket: &str) {
        let mut state = self.state();
        if state.locations.get(&dataset).is_some_and(|location| location == bucket) {
            return;
        }
        state.locations.insert(dataset, bucket.to_owned());
        state.made.retain(|(key, _), _| *key != dataset);
        state.forget(|(key, _)| *key == dataset);
    }

    /// Records the generation of a file that an erasure rewrote. A new one is looked up again.
    pub(super) fn settle_generation(&self, key: FileKey, generation: u32) {
        let mut state = self.state();
        if state.generations.insert(key, generation) != Some(generation) {
            state.ready.remove(&key);
        }
    }

    /// Returns whether the file is known to be in its table's bucket.
    pub fn is_ready(&self, key: FileKey) -> bool {
        self.state().ready.contains(&key)
    }

    /// Marks a file as ready, unless its table has left the bucket in which it was found, or an
    /// erasure has replaced that generation.
    pub fn note_ready(&self, key: FileKey, generation: u32, bucket: &str) {
        let mut state = self.state();
        if state.locations.get(&key.0).is_some_and(|location| location != bucket)
            || state.generations.get(&key).is_some_and(|newest| generation < *newest)
        {
            return;
        }
        state.suspects.remove(&key.1);
        state.unavailable.remove(&key);
        state.made.remove(&key);
        state.ready.insert(key);
    }

    /// Makes a file not ready, so that it is looked up again.
    pub(super) fn forget(&self, file: FileId) {
        self.state().forget(|(_, ready)| *ready == file);
    }

    /// Treats a file as corrupt until it is read again, even if it has the right length.
    pub(super) fn suspect(&self, file: FileId) {
        let mut state = self.state();
        state.suspects.insert(file);
        state.forget(|(_, ready)| *ready == file);
    }

    pub(crate) fn is_suspect(&self, file: FileId) -> bool {
        self.state().suspects.contains(&file)
    }

    /// Records whether a fetch failed because no member provides the file.
    pub(super) fn note_not_had(&self, key: FileKey, error: &Error, now_ns: u64) {
        let unavailable = &mut self.state().unavailable;
        let Error::NotHad { is_nowhere, .. } = error else {
            unavailable.remove(&key);
            return;
        };
        let since = unavailable.entry(key).or_insert(Some(now_ns));
        *since = if *is_nowhere { None } else { since.or(Some(now_ns)) };
    }

    /// Returns whether waiting for a file is pointless: no member has it, or those that may have it
    /// have been silent for long.
    pub(super) fn is_given_up(&self, key: FileKey, now_ns: u64) -> bool {
        let is_long = |since: u64| SILENT_MAX_NS <= now_ns.saturating_sub(since);
        self.state().unavailable.get(&key).is_some_and(|since| since.is_none_or(is_long))
    }

    /// Drops the state of files that the catalog no longer has.
    pub(super) fn keep(&self, known: &BTreeSet<FileKey>, planned: &BTreeSet<FileKey>) {
        let files: BTreeSet<FileId> = known.iter().map(|(_, file)| *file).collect();
        let mut state = self.state();
        state.suspects.retain(|file| files.contains(file));
        state.generations.retain(|key, _| known.contains(key));
        state.unavailable.retain(|key, _| known.contains(key));
        state.made.retain(|key, _| known.contains(key) || planned.contains(key));
        state.forget(|key| !known.contains(key));
    }
}
