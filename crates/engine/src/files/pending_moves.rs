//! The copies that unfinished table moves have made, so that a retry can continue with them.
//!
//! A move into a shared bucket commits only if its last copy is less than a day old, and younger
//! copies are never deleted.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use alluvium_types::{DatasetKey, FileId, home_in};
use object_store::path::Path;
use tokio::sync::Notify;

use crate::api::DEFAULT_BUCKET;
use crate::store::bucket_registry::is_added;

/// How long an object stays at least: the entry that names it may be on its way.
pub(crate) const UNNAMED_MS: u64 = 24 * 60 * 60 * 1_000;

/// How long after its last copy a move that failed is gone on with.
const RESUMED_MS_MAX: u64 = UNNAMED_MS / 2;
/// How often objects are looked for that nothing names.
pub(crate) const SWEEP_EVERY_NS: u64 = 60 * 60 * 1_000_000_000;

/// The copies that a move has made.
#[derive(Debug, Clone)]
pub(crate) struct Copied {
    /// Tells them from those of every other try.
    pub(crate) number: u64,
    /// Where they are, as the state will call it.
    pub(crate) home: String,
    /// The files that are there, and the key of each.
    pub(crate) files: BTreeMap<FileId, Path>,
    /// The address that the bucket had when they were begun.
    address: Option<String>,
    newest_ms: u64,
    /// Whether an entry may be on its way that names the home: nobody else goes on with them then.
    is_proposed: bool,
}

/// The moves that this node has begun and not ended.
#[derive(Debug, Default)]
pub(crate) struct PendingMoves {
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
    pub(crate) async fn await_not_emptying(&self, dataset: DatasetKey) {
        loop {
            let ended = self.emptying_ended.notified();
            if self.known().emptied != Some(dataset) {
                return;
            }
            ended.await;
        }
    }

    /// Returns what a move goes on with: the copies of an earlier try, or none, in a home that nobody ever had. Nothing while the
    /// dataset's leftovers are deleted. `number` is random, and names the location of new copies.
    pub(crate) fn begin(
        &self,
        (dataset, bucket): (DatasetKey, &str),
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

        let home = match is_added(bucket) {
            true => home_in(bucket, number),
            false => bucket.to_owned(),
        };
        let (files, newest_ms, is_proposed) = (BTreeMap::new(), now_ms, false);
        let copied = Copied { number, home, files, address: None, newest_ms, is_proposed };
        known.copied.insert(place, copied.clone());
        Some(copied)
    }

    /// Returns whether the copies are at the bucket's present address. Otherwise they are forgotten:
    /// they are in another bucket, which had the same name.
    pub(crate) fn confirm_address(&self, place: (DatasetKey, &str), address: &str) -> bool {
        let (mut known, place) = (self.known(), (place.0, place.1.to_owned()));
        let Some(copied) = known.copied.get_mut(&place) else { return false };
        let is_same = copied.address.get_or_insert_with(|| address.to_owned()) == address;
        if !is_same {
            known.copied.remove(&place);
        }
        is_same
    }

    /// Takes note of a copy that was made.
    pub(crate) fn record_copy(
        &self,
        place: (DatasetKey, &str),
        file: (FileId, &Path),
        now_ms: u64,
    ) {
        let ((dataset, bucket), (file, key)) = (place, file);
        if let Some(copied) = self.known().copied.get_mut(&(dataset, bucket.to_owned())) {
            copied.files.insert(file, key.clone());
            copied.newest_ms = now_ms;
        }
    }

    /// Takes note that an entry is proposed which names the home of the copies, or that it was refused.
    pub(crate) fn propose(&self, place: (DatasetKey, &str), number: u64, is_proposed: bool) {
        let place = (place.0, place.1.to_owned());
        let mut known = self.known();
        if let Some(copied) = known.copied.get_mut(&place).filter(|copied| copied.number == number)
        {
            copied.is_proposed = is_proposed;
        }
    }

    /// Forgets a move that has ended: the state knows where the files are.
    pub(crate) fn end(&self, dataset: DatasetKey, bucket: &str) {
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
    pub(super) fn begin_emptying(&self, dataset: DatasetKey, now_ms: u64) -> bool {
        let mut known = self.known();
        let place = (dataset, DEFAULT_BUCKET.to_owned());
        if known.copied.get(&place).is_some_and(|copied| copied.is_wanted(now_ms)) {
            return false;
        }
        known.copied.remove(&place);
        known.emptied = Some(dataset);
        true
    }

    pub(super) fn end_emptying(&self) {
        self.known().emptied = None;
        self.emptying_ended.notify_waiters();
    }
}

impl Copied {
    fn is_wanted(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.newest_ms) < RESUMED_MS_MAX
    }
}

#[cfg(test)]
mod tests {
    use alluvium_types::{DatasetId, Incarnation};
    use futures::FutureExt as _;

    use super::*;

    const T: DatasetKey = DatasetKey { id: DatasetId([7; 16]), incarnation: Incarnation(3) };

    #[test]
    fn a_move_goes_on_with_its_copies_for_half_a_day_and_then_gets_another_home() {
        let (moves, key) = (PendingMoves::default(), Path::from("x"));
        let numbers = std::cell::RefCell::new(1..);
        let number = || numbers.borrow_mut().next().expect("endless");
        let begin =
            |now_ms| moves.begin((T, "lake"), now_ms, number()).expect("nothing is deleted");
        let first = begin(5);
        moves.record_copy((T, "lake"), (FileId(1), &key), 9);
        let again = begin(9 + RESUMED_MS_MAX - 1);
        assert_eq!((&again.home, again.files.len()), (&first.home, 1));
        let late = begin(9 + RESUMED_MS_MAX);
        assert_eq!((late.home == first.home, late.files.len()), (false, 0));
        moves.propose((T, "lake"), first.number, true);
        assert_eq!(begin(9).home, late.home, "it is of another try");
        moves.propose((T, "lake"), late.number, true);
        let last = begin(9);
        assert_ne!(last.home, late.home, "the dataset may be there by now");
        moves.propose((T, "lake"), last.number, true);
        moves.propose((T, "lake"), last.number, false);
        assert_eq!(begin(9).home, last.home, "it was refused");
        moves.end(T, "lake");
        assert_ne!(begin(9).home, last.home, "it moves there again");
    }

    #[test]
    fn copies_in_a_former_bucket_of_the_same_name_are_forgotten() {
        let (moves, place) = (PendingMoves::default(), (T, "lake"));
        moves.begin(place, 5, 1).expect("begins");
        assert!(moves.confirm_address(place, "file:///old"));
        moves.record_copy(place, (FileId(1), &Path::from("x")), 6);
        assert!(moves.confirm_address(place, "file:///old"));
        assert!(!moves.confirm_address(place, "file:///new"));
        assert_eq!(moves.begin(place, 7, 2).expect("begins").files.len(), 0);
    }

    #[test]
    fn leftovers_here_are_not_deleted_while_a_move_makes_them_and_no_move_begins_meanwhile() {
        let moves = PendingMoves::default();
        assert_eq!(moves.begin((T, DEFAULT_BUCKET), 5, 1).expect("begins").home, DEFAULT_BUCKET);
        assert!(!moves.begin_emptying(T, 6));
        let number = moves.begin((T, DEFAULT_BUCKET), 5, 1).expect("goes on").number;
        moves.propose((T, DEFAULT_BUCKET), number, true);
        assert!(!moves.begin_emptying(T, 6), "the entry may be on its way");
        assert!(moves.begin_emptying(T, 5 + RESUMED_MS_MAX));
        assert!(moves.begin((T, DEFAULT_BUCKET), 7, 2).is_none());
        let mut waiting = Box::pin(moves.await_not_emptying(T));
        assert!((&mut waiting).now_or_never().is_none());
        moves.end_emptying();
        assert!(waiting.now_or_never().is_some());
        assert!(moves.begin((T, DEFAULT_BUCKET), 7, 2).is_some());
    }
}
