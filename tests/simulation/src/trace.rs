//! The events of a run, in order: always as a hash, and as text on request.
//!
//! Equal runs have equal traces, so it holds no addresses or paths.

use std::collections::BTreeMap;
use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64_with_seed;

/// How often each thing happened.
pub type Counts = BTreeMap<&'static str, u64>;

/// The trace of a run.
#[derive(Debug, Default)]
pub(crate) struct Trace {
    hash: u64,
    lines: Option<String>,
    pub(crate) counts: Counts,
    /// Faults that were made, by their kinds.
    pub(crate) injected: Counts,
}

impl Trace {
    pub(crate) fn new(has_text: bool) -> Self {
        Self { lines: has_text.then(String::new), ..Self::default() }
    }

    /// Notes that something happened, with the numbers that tell it from others.
    pub(crate) fn note(&mut self, now: Duration, what: &'static str, numbers: [u64; 3]) {
        let nanos = u64::try_from(now.as_nanos()).unwrap_or(u64::MAX);
        let mut bytes = [0; 32];
        for (place, number) in
            bytes.as_chunks_mut().0.iter_mut().zip([nanos].into_iter().chain(numbers))
        {
            *place = number.to_le_bytes();
        }
        self.hash = xxh3_64_with_seed(&bytes, xxh3_64_with_seed(what.as_bytes(), self.hash));
        if let Some(lines) = &mut self.lines {
            let [a, b, c] = numbers;
            lines.push_str(&format!("{nanos:>12} {what} {a} {b} {c}\n"));
        }
    }

    /// Notes something that is counted, too.
    pub(crate) fn count(&mut self, now: Duration, what: &'static str, numbers: [u64; 3]) {
        *self.counts.entry(what).or_default() += 1;
        self.note(now, what, numbers);
    }

    /// Counts a fault that was made: not one that was drawn and found nothing to harm.
    pub(crate) fn inject(&mut self, kind: &'static str) {
        *self.injected.entry(kind).or_default() += 1;
    }

    pub(crate) fn hash(&self) -> u64 {
        self.hash
    }

    pub(crate) fn into_lines(self) -> String {
        self.lines.unwrap_or_default()
    }
}
