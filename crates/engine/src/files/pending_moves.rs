//! The copies that unfinished table moves have made, so that a retry can continue with them.
//!
//! A move into a shared bucket commits only if its last copy is less than a day old, and younger
//! copies are never deleted.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use alluvium_types::{DatasetKey, FileId, location_in};
use object_store::path::Path;
use tokio::sync::Notify;

use crate::api::DEFAULT_BUCKET;
use crate::store::bucket_registry::is_added;

/// How long an object stays at least: the entry that names it may be on its way.
pub(crate) const UNNAMED_MS: u64 = 24 * 60 * 60 * 1_000;

/// How long after its last copy a move that failed is gone on with.
pub const RESUMED_MS_MAX: u64 = UNNAMED_MS / 2;
/// How often objects are looked for that nothing names.
pub(crate) const SWEEP_EVERY_NS: u64 = 60 * 60 * 1_000_000_000;

/// The copies that a move has made.
#[derive(Debug, Clone)]
pub struct Copied {
    /// Tells them from those of every other try.
    pub number: u64,
    /// Where they are, as the state will call it.
    pub location: String,
    /// The files that are there, and the key of each.
    pub files: BTreeMap<FileId, Path>,
    /// The address that the bucket had when they were begun.
    address: Option<String>,
    newest_ms: u64,
    /// Whether an entry may be on its way that names the location: nobody else goes on with them then.
    is_proposed: bool,
}

/// The moves that this node has begun and not ended.
#[derive(Debug, Default)]
pub struct PendingMoves {
    // Read and written by moves and by the job task; held for a map operation only.
    known: Mutex<State>,
    emptying_ended: Notify,
}

#[derive(Debug, Default)]
struct State {
    copied: BTreeMap<(DatasetKey, String), Copied>,
    /// What is left of it here is deleted at this moment.
    emptied: Option<DatasetKey>,
    /// When this node's own bucket is looked through again, by the monotonic clock.
    next_scan_ns: u64,
}

impl PendingMoves {
    fn known(&self) -> MutexGuard<'_, State> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until this node is not deleting leftovers of the dataset.
    pub async fn await_not_emptying(&self, dataset: DatasetKey) {
        loop {
            let ended = self.emptying_ended.notified();
            if self.known().emptied != Some(dataset) {
                return;
            }
            ended.await;
        }
    }

    /// Returns what a move goes on with: the copies of an earlier try, or none, in a location that nobody ever had. Nothing while the
    /// dataset's leftovers are deleted. `number` is random, and names the location of new copies.
    pub fn begin(
        &self,
        dataset: DatasetKey,
        bucket: &str,
        now_ms: u64,
        number: u64,
    ) -> Option<Copied> {
        let mut known = self.known();
        if known.emptied == Some(dataset) {
            return None;
        }
        let place = (dataset, bucket.to_owned());
        let goes_on = |copied: &&Copied| copied.is_wanted(now_ms) && !copied.is_proposed;
        if let Some(copied) = known.copied.get(&place).filter(goes_on) {
            return Some(copied.clone());
        }

        let location = match is_added(bucket) {
            true => location_in(bucket, number),
            false => bucket.to_owned(),
        };
        let (files, newest_ms, is_proposed) = (BTreeMap::new(), now_ms, false);
        let copied = Copied { number, location, files, address: None, newest_ms, is_proposed };
        known.copied.insert(place, copied.clone());
        Some(copied)
    }

    /// Returns whether the copies are at the bucket's present address. Otherwise they are forgotten:
    /// they are in another bucket, which had the same name.
    pub fn confirm_address(&self, dataset: DatasetKey, bucket: &str, address: &str) -> bool {
        let (mut known, place) = (self.known(), (dataset, bucket.to_owned()));
        let Some(copied) = known.copied.get_mut(&place) else { return false };
        let is_same = copied.address.get_or_insert_with(|| address.to_owned()) == address;
        if !is_same {
            known.copied.remove(&place);
        }
        is_same
    }

    /// Takes note of a copy that was made.
    pub fn record_copy(
        &self,
        dataset: DatasetKey,
        bucket: &str,
        file: FileId,
        key: &Path,
        now_ms: u64,
    ) {
        if let Some(copied) = self.known().copied.get_mut(&(dataset, bucket.to_owned())) {
            copied.files.insert(file, key.clone());
            copied.newest_ms = now_ms;
        }
    }

    /// Takes note that an entry is proposed which names the location of the copies, or that it was refused.
    pub fn propose(&self, dataset: DatasetKey, bucket: &str, number: u64, is_proposed: bool) {
        let place = (dataset, bucket.to_owned());
        let mut known = self.known();
        if let Some(copied) = known.copied.get_mut(&place).filter(|copied| copied.number == number)
        {
            copied.is_proposed = is_proposed;
        }
    }

    /// Forgets a move that has ended: the state knows where the files are.
    pub fn end(&self, dataset: DatasetKey, bucket: &str) {
        self.known().copied.remove(&(dataset, bucket.to_owned()));
    }

    /// Says whether it is time to look for leftovers here, which is once an hour, and after every start.
    pub(super) fn is_due(&self, now_ns: u64) -> bool {
        let mut known = self.known();
        let is_due = known.next_scan_ns <= now_ns;
        if is_due {
            known.next_scan_ns = now_ns.saturating_add(SWEEP_EVERY_NS);
        }
        is_due
    }

    /// Keeps moves of a dataset away from this node's own bucket, unless one is under way.
    pub fn begin_emptying(&self, dataset: DatasetKey, now_ms: u64) -> bool {
        let mut known = self.known();
        let place = (dataset, DEFAULT_BUCKET.to_owned());
        if known.copied.get(&place).is_some_and(|copied| copied.is_wanted(now_ms)) {
            return false;
        }
        known.copied.remove(&place);
        known.emptied = Some(dataset);
        true
    }

    /// Ends the deletion of leftovers, and wakes the moves that wait for it.
    pub fn end_emptying(&self) {
        self.known().emptied = None;
        self.emptying_ended.notify_waiters();
    }
}

impl Copied {
    fn is_wanted(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.newest_ms) < RESUMED_MS_MAX
    }
}
