//! The node's recent activity, kept in memory so that the charts of a console that has just been
//! opened show what led up to an incident.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use alluvium_engine::{Counters, Node, Timings};
use alluvium_proto::v1;

const SAMPLE_EVERY: Duration = Duration::from_secs(2);
/// Fifteen minutes.
const SAMPLES_MAX: usize = 450;

/// The newest samples, each with a sequence number that starts at 1.
#[derive(Debug, Default)]
pub(crate) struct Samples(Mutex<VecDeque<(u64, v1::Sample)>>);

impl Samples {
    /// Takes samples for as long as it is awaited.
    pub(crate) async fn record(&self, node: Node) -> Infallible {
        let mut before = node.counters();
        loop {
            tokio::time::sleep(SAMPLE_EVERY).await;
            let now = node.counters();
            self.push(between(&before, &now));
            before = now;
        }
    }

    fn push(&self, sample: v1::Sample) {
        let mut samples = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let number = samples.back().map_or(1, |(last, _)| last + 1);
        if samples.len() == SAMPLES_MAX {
            samples.pop_front();
        }
        samples.push_back((number, sample));
    }

    /// Returns the samples after sequence number `seen`, and advances it.
    pub(super) fn after(&self, seen: &mut u64) -> Vec<v1::Sample> {
        let samples = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let new = samples.iter().filter(|(number, _)| number > seen).map(|(_, it)| *it).collect();
        *seen = samples.back().map_or(0, |(last, _)| *last);
        new
    }
}

fn between(before: &Counters, now: &Counters) -> v1::Sample {
    let elapsed = Duration::from_nanos(now.monotonic_ns.saturating_sub(before.monotonic_ns).max(1));
    let rate = |from: u64, to: u64| to.saturating_sub(from) as f64 / elapsed.as_secs_f64();
    v1::Sample {
        at_ms: now.wall_ms,
        entries_per_second: rate(before.applied.0, now.applied.0),
        checkpoints_per_second: rate(before.checkpoints, now.checkpoints),
        queries_per_second: rate(before.queries.count, now.queries.count),
        command_ms: mean_ms(before.commands, now.commands),
        query_ms: mean_ms(before.queries, now.queries),
        log_bytes: now.log_bytes,
    }
}

fn mean_ms(before: Timings, now: Timings) -> Option<f64> {
    let count = now.count.checked_sub(before.count).filter(|count| 0 < *count)?;
    Some(now.total.saturating_sub(before.total).as_secs_f64() * 1e3 / count as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_gets_each_sample_once_and_old_ones_are_dropped() {
        let (samples, mut seen) = (Samples::default(), 0);
        let times = |found: Vec<v1::Sample>| found.iter().map(|it| it.at_ms).collect::<Vec<_>>();
        assert_eq!(times(samples.after(&mut seen)), [0; 0]);
        (0..500).for_each(|at_ms| samples.push(v1::Sample { at_ms, ..Default::default() }));
        assert_eq!(times(samples.after(&mut seen)), Vec::from_iter(50..500));
        // The wall clock may step back.
        samples.push(v1::Sample { at_ms: 7, ..Default::default() });
        assert_eq!(times(samples.after(&mut seen)), [7]);
        assert_eq!(times(samples.after(&mut seen)), [0; 0]);
    }

    #[test]
    fn a_mean_covers_only_its_interval() {
        let timings = |count, ms| Timings { count, total: Duration::from_millis(ms) };
        assert_eq!(mean_ms(timings(10, 1_000), timings(14, 1_020)), Some(5.0));
        assert_eq!(mean_ms(timings(10, 1_000), timings(10, 1_000)), None);
    }
}
