//! W11: appends to one stream table, and a consumer that copies its events into another table.
//!
//! Every event has a unique value, which names its append, and a position, which gives the order.
//! So there is no search: all reads are merged into one log, and everything is compared with that.

mod consumer;
mod indexes;
mod log;
mod table;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use crate::call::Call;
use crate::history::{History, Operation};
use crate::verdict::{Doubt, Evidence, Verdict};

use log::Log;

/// Checks the stream table and the consumer of `history`, without the indexes in the responses.
#[must_use]
pub fn check(history: &History) -> Verdict {
    let log = match Log::of(history) {
        Ok(log) => log,
        Err(doubt) => return Verdict::Unknown(doubt),
    };
    let evidence = [table::evidence(&log, history), consumer::evidence(&log, history)].concat();
    if evidence.is_empty() && !has_final_reads(history) {
        return Verdict::Unknown(Doubt::NoFinalRead);
    }
    Verdict::of(distinct(evidence))
}

/// Checks that positions and reads agree with the log indexes of the acknowledged appends.
#[must_use]
pub fn check_indexes(history: &History) -> Verdict {
    match Log::of(history) {
        Ok(log) => Verdict::of(distinct(indexes::evidence(&log))),
        Err(doubt) => Verdict::Unknown(doubt),
    }
}

/// Keeps one proof of each anomaly for each subject, because every later read shows it again.
fn distinct(mut evidence: Vec<Evidence>) -> Vec<Evidence> {
    let mut seen = BTreeSet::new();
    evidence.retain(|one| seen.insert((one.anomaly, one.subject.clone())));
    evidence
}

/// Whether the table, the consumer's feed and then the copies were read after the last write.
fn has_final_reads(history: &History) -> bool {
    let acknowledged = || history.operations().iter().filter(|it| it.answer().is_some());
    let writes = acknowledged().filter(|it| !it.call.is_read());
    let last = writes.max_by_key(|it| it.completed_ns);
    let first_after = |earlier: Option<&Operation>, call: &Call| {
        let reads = acknowledged().filter(|it| it.call == *call);
        let reads = reads.filter(|read| earlier.is_none_or(|it| it.precedes(read)));
        reads.min_by_key(|it| it.completed_ns)
    };
    let poll = first_after(last, &Call::Poll);
    first_after(last, &Call::ReadEvents { after: 0 }).is_some()
        && poll.is_some()
        && first_after(poll, &Call::ReadCopies).is_some()
}
