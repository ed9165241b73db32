//! The journal of requests to buckets: each failure, and the counts of each minute.
//!
//! It never delays a request, and holds no secrets. It keeps at most [`FAILURES_MAX`] failures and
//! [`MINUTES_MAX`] minutes of a bucket. A response that states a fact about an object, such as "not
//! found", is no failure.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use alluvium_stdx::Clock;

use crate::bucket::tells_token;
use crate::error::Operation;

/// Failures that are kept; the oldest go first.
pub const FAILURES_MAX: usize = 4_096;
/// Minutes of each bucket that are counted.
pub const MINUTES_MAX: usize = 60;
/// A request that is given up sooner says nothing of its bucket: whoever asked wanted no answer any more.
const SILENT_US: u64 = 5_000_000;
/// Bytes of a failure's text that are kept.
const TEXT_BYTES_MAX: usize = 1_024;
const MS_PER_MINUTE: u64 = 60_000;
const NS_PER_US: u64 = 1_000;

/// A request that a bucket did not do, or not in time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// When it failed, in milliseconds since 1970.
    pub at_ms: u64,
    /// The bucket.
    pub bucket: String,
    /// What was asked, as [`Operation`] says it.
    pub operation: String,
    /// Of which object; empty for a list.
    pub key: String,
    /// What the store answered.
    pub error: String,
    /// After how many microseconds.
    pub took_us: u64,
}

/// The requests of a bucket that ended within some time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Health {
    /// All of them.
    pub requests: u64,
    /// Those that failed.
    pub failures: u64,
    /// Microseconds that the slowest took.
    pub slowest_us: u64,
}

/// Takes note of requests. Clones share it.
#[derive(Debug, Clone)]
pub struct Journal {
    clock: Arc<dyn Clock>,
    // Held for an operation on a list or map only.
    history: Arc<Mutex<History>>,
}

#[derive(Debug, Default)]
struct History {
    failures: VecDeque<Failure>,
    /// By bucket, the oldest minute first.
    minutes: BTreeMap<Arc<str>, VecDeque<(u64, Health)>>,
    /// By bucket, since the journal was made.
    totals: BTreeMap<Arc<str>, Health>,
    /// How many failures there were, those included that it knew at first.
    seen: u64,
}

/// A request that goes on. One that is dropped before it was answered was given up, which is a failure when it took long.
#[derive(Debug)]
pub(crate) struct Request {
    journal: Journal,
    bucket: Arc<str>,
    operation: Operation,
    key: String,
    begun_ns: u64,
    state: State,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Asked,
    /// The answer has begun, and whoever asked may take as much of it as they like.
    Answered,
    Noted,
}

impl Journal {
    /// Returns one that knows of failures already.
    #[must_use]
    pub fn new(clock: Arc<dyn Clock>, failures: Vec<Failure>) -> Self {
        let mut failures = VecDeque::from(failures);
        failures.drain(..failures.len().saturating_sub(FAILURES_MAX));
        let history = History { seen: failures.len() as u64, failures, ..History::default() };
        Self { clock, history: Arc::new(Mutex::new(history)) }
    }

    /// Returns the failures, the newest first.
    #[must_use]
    pub fn failures(&self) -> Vec<Failure> {
        self.history().failures.iter().rev().cloned().collect()
    }

    /// Returns the failures behind the first `seen` that are still kept, the oldest first, and how many there were by now.
    #[must_use]
    pub fn since(&self, seen: u64) -> (Vec<Failure>, u64) {
        let history = self.history();
        let new = usize::try_from(history.seen.saturating_sub(seen)).unwrap_or(usize::MAX);
        let known = history.failures.len().saturating_sub(new);
        (history.failures.iter().skip(known).cloned().collect(), history.seen)
    }

    /// Returns how each bucket did since the journal was made.
    #[must_use]
    pub fn totals(&self) -> BTreeMap<String, Health> {
        self.history().totals.iter().map(|(bucket, health)| (bucket.to_string(), *health)).collect()
    }

    /// Returns how each bucket did in each minute that is kept: its name, when the minute began in milliseconds since 1970, and its
    /// requests.
    #[must_use]
    pub fn minutes(&self) -> Vec<(String, u64, Health)> {
        let history = self.history();
        let all = history.minutes.iter().flat_map(|(bucket, minutes)| {
            minutes.iter().map(|(at, health)| (bucket.to_string(), at * MS_PER_MINUTE, *health))
        });
        all.collect()
    }

    /// Returns how the buckets did in the last `minutes`, this one included. One without a request is not among them.
    #[must_use]
    pub fn health(&self, minutes: u64) -> BTreeMap<String, Health> {
        let first = (self.clock.wall_ms() / MS_PER_MINUTE + 1).saturating_sub(minutes);
        let mut found = BTreeMap::new();
        for (bucket, by_minute) in &self.history().minutes {
            let recent = by_minute.iter().filter(|(minute, _)| first <= *minute);
            let sum = recent.fold(Health::default(), |sum, (_, health)| sum.and(*health));
            if 0 < sum.requests {
                found.insert(bucket.to_string(), sum);
            }
        }
        found
    }

    pub(crate) fn begin(&self, bucket: &Arc<str>, operation: Operation, key: String) -> Request {
        let (journal, bucket) = (self.clone(), Arc::clone(bucket));
        let (begun_ns, state) = (journal.clock.monotonic_ns(), State::Asked);
        Request { journal, bucket, operation, key, begun_ns, state }
    }

    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Health {
    fn and(self, other: Self) -> Self {
        Self {
            requests: self.requests + other.requests,
            failures: self.failures + other.failures,
            slowest_us: self.slowest_us.max(other.slowest_us),
        }
    }
}

impl Request {
    /// Takes note of how it ended, and gives the answer back.
    pub(crate) fn end<T>(mut self, answer: object_store::Result<T>) -> object_store::Result<T> {
        match &answer {
            Ok(_) => self.note(None),
            Err(error) => self.broke(error),
        }
        answer
    }

    /// Takes note that the answer has begun.
    pub(crate) fn answered(&mut self) {
        self.state = State::Answered;
    }

    /// Takes note of an error, unless one was noted before.
    pub(crate) fn broke(&mut self, error: &object_store::Error) {
        self.note(is_failure(error).then(|| text_of(error)));
    }

    fn took_us(&self) -> u64 {
        self.journal.clock.monotonic_ns().saturating_sub(self.begun_ns) / NS_PER_US
    }

    fn note(&mut self, error: Option<String>) {
        if self.state == State::Noted {
            return;
        }
        self.state = State::Noted;
        let (took_us, at_ms) = (self.took_us(), self.journal.clock.wall_ms());
        let failure = error.map(|error| Failure {
            at_ms,
            bucket: self.bucket.to_string(),
            operation: self.operation.to_string(),
            key: self.key.clone(),
            error,
            took_us,
        });
        self.journal.history().note(&self.bucket, at_ms / MS_PER_MINUTE, took_us, failure);
    }
}

impl Drop for Request {
    fn drop(&mut self) {
        let is_silent = self.state == State::Asked && SILENT_US <= self.took_us();
        self.note(is_silent.then(|| "cancelled before the store responded".to_owned()));
    }
}

impl History {
    fn note(&mut self, bucket: &Arc<str>, minute: u64, took_us: u64, failure: Option<Failure>) {
        let by_minute = self.minutes.entry(Arc::clone(bucket)).or_default();
        // Those of a clock that was ahead until now.
        while by_minute.back().is_some_and(|(newest, _)| minute < *newest) {
            by_minute.pop_back();
        }
        if by_minute.back().is_none_or(|(newest, _)| *newest < minute) {
            by_minute.push_back((minute, Health::default()));
        }
        while MINUTES_MAX < by_minute.len() {
            by_minute.pop_front();
        }
        let (requests, failures) = (1, u64::from(failure.is_some()));
        let one = Health { requests, failures, slowest_us: took_us };
        let (_, health) = by_minute.back_mut().expect("it has this minute");
        *health = health.and(one);
        assert!(by_minute.len() <= MINUTES_MAX);
        let total = self.totals.entry(Arc::clone(bucket)).or_default();
        *total = total.and(one);
        self.seen += u64::from(failure.is_some());
        self.failures.extend(failure);
        while FAILURES_MAX < self.failures.len() {
            self.failures.pop_front();
        }
        assert!(self.failures.len() <= FAILURES_MAX);
    }
}

/// An object that is there or not, or as it was, is an answer.
fn is_failure(error: &object_store::Error) -> bool {
    use object_store::Error as Said;
    !matches!(
        error,
        Said::NotFound { .. }
            | Said::AlreadyExists { .. }
            | Said::Precondition { .. }
            | Said::NotModified { .. }
    )
}

fn text_of(error: &object_store::Error) -> String {
    let mut text = match tells_token(error) {
        true => "the store rejected the request signature; check the credentials".to_owned(),
        false => error.to_string(),
    };
    let end = (0..=TEXT_BYTES_MAX.min(text.len())).rev().find(|end| text.is_char_boundary(*end));
    text.truncate(end.unwrap_or(0));
    text
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use alluvium_stdx::ManualClock;

    use super::*;

    fn broken(text: &str) -> object_store::Error {
        object_store::Error::Generic { store: "test", source: text.to_owned().into() }
    }

    fn ask(journal: &Journal, answer: object_store::Result<()>) {
        let request = journal.begin(&Arc::from("lake"), Operation::Get, "a/b".to_owned());
        drop(request.end(answer));
    }

    #[test]
    fn failures_are_kept_with_what_was_asked_and_the_oldest_go_first() {
        let clock = Arc::new(ManualClock::default());
        let journal = Journal::new(Arc::<ManualClock>::clone(&clock), Vec::new());
        let request = journal.begin(&Arc::from("lake"), Operation::Put, "a/b".to_owned());
        clock.advance(Duration::from_millis(7));
        drop(request.end::<()>(Err(broken("it is on fire"))));
        let failures = journal.failures();
        assert_eq!((failures[0].at_ms, failures[0].took_us), (7, 7_000));
        assert_eq!((failures[0].operation.as_str(), failures[0].key.as_str()), ("put", "a/b"));
        assert!(failures[0].error.contains("on fire"), "{failures:?}");
        for number in 0..FAILURES_MAX {
            ask(&journal, Err(broken(&format!("number {number}"))));
        }
        let failures = journal.failures();
        assert_eq!((failures.len(), journal.since(0).1), (FAILURES_MAX, FAILURES_MAX as u64 + 1));
        let (newest, seen) = journal.since(FAILURES_MAX as u64);
        assert_eq!((newest.as_slice(), seen), (&failures[..1], FAILURES_MAX as u64 + 1));
        assert!(failures.last().is_some_and(|oldest| oldest.error.contains("number 0")));
        // Those that were written down come back.
        let again = Journal::new(clock, journal.failures().into_iter().rev().collect());
        assert_eq!(again.failures(), failures);
    }

    #[test]
    fn who_gives_up_after_long_has_met_a_failure_and_who_has_read_enough_has_not() {
        let clock = Arc::new(ManualClock::default());
        let journal = Journal::new(Arc::<ManualClock>::clone(&clock), Vec::new());
        let begin = || journal.begin(&Arc::from("lake"), Operation::Get, "a/b".to_owned());
        let mut request = begin();
        request.answered();
        drop(request);
        assert_eq!(journal.failures(), []);
        drop(begin());
        assert_eq!(journal.failures(), [], "it was asked for nothing");
        let request = begin();
        clock.advance(Duration::from_secs(5));
        drop(request);
        assert!(journal.failures()[0].error.contains("cancelled"));
        let mut request = begin();
        request.answered();
        request.broke(&broken("in the middle"));
        request.broke(&broken("and again"));
        drop(request);
        let health = Health { requests: 4, failures: 2, slowest_us: 5_000_000 };
        assert_eq!((journal.failures().len(), journal.totals()["lake"]), (2, health));
        assert_eq!(journal.minutes(), [("lake".to_owned(), 0, health)]);
    }

    #[test]
    fn health_counts_the_last_minutes_and_no_answer_as_a_failure() {
        let clock = Arc::new(ManualClock::default());
        let journal = Journal::new(Arc::<ManualClock>::clone(&clock), Vec::new());
        let missing = || object_store::Error::NotFound { path: "a".into(), source: "no".into() };
        ask(&journal, Ok(()));
        ask(&journal, Err(broken("x")));
        clock.set_wall_ms(3 * MS_PER_MINUTE);
        ask(&journal, Err(missing()));
        let of = |minutes| journal.health(minutes).get("lake").map(|h| (h.requests, h.failures));
        assert_eq!((of(1), of(3), of(4)), (Some((1, 0)), Some((1, 0)), Some((3, 1))));
        clock.set_wall_ms(200 * MS_PER_MINUTE);
        assert_eq!((of(5), journal.failures().len()), (None, 1));
        clock.set_wall_ms(500 * MS_PER_MINUTE);
        ask(&journal, Ok(()));
        for minute in 0..2 * MINUTES_MAX as u64 {
            clock.set_wall_ms((200 + minute) * MS_PER_MINUTE);
            ask(&journal, Ok(()));
        }
        assert_eq!(of(u64::MAX), Some((MINUTES_MAX as u64, 0)));
    }
}
