//! Runs the checkers on the recorded histories.
//!
//! Each book is checked twice: as a black box, and by the order of the log. A disagreement of the
//! two, an exhausted budget and a malformed book are inconclusive, never passes. `verdict` combines
//! the findings of a run.

use alluvium_checker::bank::Bank;
use alluvium_checker::configs::{self, Config};
use alluvium_checker::linear::{Budget, Datasets, Model, Registers, Rows};
use alluvium_checker::oracle::{self, Agreement};
use alluvium_checker::{
    Action, Anomaly, Doubt, Event, Evidence, History, Outcome, Reply, Verdict, append, bank,
    linear, sessions, sets, streams,
};
use alluvium_stdx::{Clock, SystemClock, spawn};

use crate::limits::{JUDGE_TIME, SEARCH_STEPS_MAX};
use crate::model;
use crate::outcome::{TORN, WRONG};
use crate::troupe::{Record, nanos};
use crate::verdict::{Finding, Findings};
use crate::witness::{self, Witness};
use crate::workloads::{
    Workload, bank as bank_books, kind_of, lists, registers, sessions as numbered,
    streams as stream_books,
};

/// Judges everything.
pub(crate) fn judge(record: &Record, clock: &SystemClock) -> Findings {
    let end = clock.monotonic_ns().saturating_add(nanos(JUDGE_TIME));
    let budget = Budget { steps_max: SEARCH_STEPS_MAX, deadline: Some((clock, end)) };
    let is_whole = record.witness.as_ref().is_some_and(Witness::is_whole);
    let books = record.histories.iter().collect();
    let judged =
        spawn::side_by_side("judges", spawn::workers(), books, |(book, history)| match history {
            Ok(history) if !history.operations().is_empty() => {
                match unjudged(book, record, is_whole) {
                    Some(doubt) => Findings::from([doubt]),
                    None => judge_book(book, history, &budget),
                }
            }
            Ok(_nobody_called) => Findings::default(),
            Err(error) => Findings::from([Finding::doubt("history", format!("{book}: {error}"))]),
        });
    let mut findings: Findings = judged.concat();
    findings.extend(order(record));
    findings.extend(answers(record));
    findings.extend(numbers(record));
    findings.extend(questions(record));
    findings.extend(testimony(record));
    findings.extend(members(record));
    findings
}

/// Says why a book cannot be judged though it is well formed: its answers were to be completed after the run.
fn unjudged(book: &str, record: &Record, is_whole: bool) -> Option<Finding> {
    // Only the log tells the order of what was appended blindly.
    if kind_of(book) == lists::BLIND && !is_whole {
        let detail = format!("{book}: the log has a gap, so no order is known");
        return Some(Finding::doubt("append", detail));
    }
    let unread = record.unresolved.get(book)?;
    let detail = format!("{book}: the counter at {unread} indexes cannot be read");
    Some(Finding::doubt("sessions", detail))
}

fn judge_book(book: &str, history: &History, budget: &Budget<'_>) -> Findings {
    let (checker, black_box, oracle) = opinions(book, history, budget);
    let agreement = match oracle {
        Some(oracle) => Agreement::of(black_box, oracle),
        None => Agreement::Agreed(black_box),
    };
    match agreement {
        Agreement::Agreed(verdict) => findings(book, checker, &verdict, history),
        Agreement::Undecided { black_box, oracle } => {
            findings(book, checker, &Verdict::merge([black_box, oracle]), history)
        }
        Agreement::Disagreed { black_box, oracle } => {
            disagreement(book, checker, history, &black_box, &oracle)
        }
    }
}

/// The log's indexes may say why an answer that is wrong from outside is right at its index: then it was served at
/// an index that is too old, and the order of indexes is what is broken.
fn disagreement(
    book: &str,
    checker: &'static str,
    history: &History,
    black_box: &Verdict,
    oracle: &Verdict,
) -> Findings {
    if oracle.is_valid() && matches!(oracle::order(history), Verdict::Invalid(_)) {
        return findings(book, checker, black_box, history);
    }
    let detail = format!("{book}: from outside {black_box}; by the log {oracle}");
    [Finding::doubt("checkers disagree", detail)].into_iter().collect()
}

/// Returns the checker's name, what is seen from outside, and what the log's order says.
fn opinions(
    book: &str,
    history: &History,
    budget: &Budget<'_>,
) -> (&'static str, Verdict, Option<Verdict>) {
    let bank = Bank { initial: bank_books::initial() };
    match kind_of(book) {
        "w1" => {
            let (checker, black_box, _) = keyed("datasets", &Datasets, history, budget);
            let oracle = oracle::keyed(&Datasets, &without_absences(history), budget);
            (checker, black_box, Some(oracle))
        }
        lists::TRANSACTIONS | lists::BLIND => {
            ("append", append::check(history), Some(oracle::lists(history)))
        }
        "w3" => ("sets", sets::check(history).verdict, Some(oracle::sets(history))),
        bank_books::PREFIX => {
            let (_, linear, oracle) = keyed("bank", &bank, history, budget);
            ("bank", Verdict::merge([bank::check(&bank, history), linear]), oracle)
        }
        bank_books::TRAVEL => ("bank", bank::check(&bank, history), None),
        registers::REGISTERS => keyed("registers", &Registers, history, budget),
        registers::ROWS => keyed("rows", &Rows, history, budget),
        "w6" => ("sessions", sessions::check(history), Some(oracle::sessions(history))),
        // The indexes show only some of the anomalies, so the two checks cannot be compared.
        stream_books::PREFIX => {
            let parts = [streams::check(history), streams::check_indexes(history)];
            ("streams", Verdict::merge(parts), None)
        }
        _other => ("none", Verdict::Unknown(Doubt::Empty), None),
    }
}

/// A name that was dropped is gone from every index, so that a list of an index before the drop may lack it: the
/// answer is of a later index than it says, and right from outside alone.
fn without_absences(history: &History) -> History {
    let mut events = history.events().to_vec();
    for event in &mut events {
        if let Action::Complete { outcome } = &mut event.action
            && matches!(outcome, Outcome::Ok { reply: Reply::Described { dataset: None }, .. })
        {
            *outcome = Outcome::Fail;
        }
    }
    History::new(events).expect("another outcome keeps the order")
}

fn keyed<M: Model>(
    checker: &'static str,
    model: &M,
    history: &History,
    budget: &Budget<'_>,
) -> (&'static str, Verdict, Option<Verdict>) {
    let black_box = linear::check(model, history, budget);
    (checker, black_box, Some(oracle::keyed(model, history, budget)))
}

/// Turns a verdict into findings. A book without a single answer says nothing, and is no doubt: how many calls
/// must succeed is asked of the whole workload.
fn findings(book: &str, checker: &str, verdict: &Verdict, history: &History) -> Findings {
    match verdict {
        Verdict::Valid | Verdict::Unknown(Doubt::Empty | Doubt::NothingObserved) => {
            Findings::default()
        }
        Verdict::Unknown(doubt) => {
            [Finding::doubt(checker, format!("{book}: {doubt:?}"))].into_iter().collect()
        }
        Verdict::Invalid(evidence) => evidence
            .iter()
            .map(|one| Finding::anomaly(checker, format!("{book}: {one}"), shown_at(one, history)))
            .collect(),
    }
}

/// When the evidence was complete: with the last of the operations that contradict each other, or with the first
/// that has no place.
fn shown_at(evidence: &Evidence, history: &History) -> Option<u64> {
    let ends = evidence.operations.iter().filter_map(|id| history.operations().get(id.0));
    let ends = ends.filter_map(|operation| operation.completed_ns);
    match matches!(evidence.anomaly, Anomaly::NotLinearizable | Anomaly::WrongAtIndex) {
        true => ends.min(),
        false => ends.max(),
    }
}

/// The order of all indexes of all workloads: what began after another call ended is not before it.
fn order(record: &Record) -> Findings {
    let mut events: Vec<Event> = Vec::new();
    for (book, history) in &record.histories {
        if let (Ok(history), false) = (history, book.starts_with(bank_books::TRAVEL)) {
            events.extend(history.events().iter().cloned());
        }
    }
    events.sort_by_key(|event| event.time_ns);
    match History::new(events) {
        Ok(history) => findings("all books", "index order", &oracle::order(&history), &history),
        Err(error) => [Finding::doubt("index order", error.to_string())].into_iter().collect(),
    }
}

/// Answers that no right store gives, such as two rows of one key.
fn answers(record: &Record) -> Findings {
    let mut found = Findings::new();
    for trace in &record.traces {
        let (source, what) = match trace.reason.as_deref() {
            Some(WRONG) => ("answers", "gave an impossible answer"),
            Some(TORN) => ("torn-description", "said of an index what came later"),
            Some(_) | None => continue,
        };
        let message = trace.message.as_deref().unwrap_or_default();
        let detail = format!("{}: node {} {what}: {message}", trace.book, trace.node);
        found.push(Finding::anomaly(source, detail, Some(trace.end_ns)));
    }
    found
}

/// Numbers of sessions that were accepted a second time for something else.
fn numbers(record: &Record) -> Findings {
    record
        .accepted
        .iter()
        .map(|misuse| {
            let detail = format!(
                "node {} took number {} of session {} a second time for another row, at index {}",
                misuse.node, misuse.sequence, misuse.session, misuse.index
            );
            Finding::anomaly("session numbers", detail, Some(misuse.at_ns))
        })
        .collect()
}

/// Questions as of an index, against each other and the log.
fn questions(record: &Record) -> Findings {
    if record.asked.is_empty() {
        return Findings::default();
    }
    let Some(witness) = &record.witness else {
        let detail = "no log can be read, so no answer can be compared".to_owned();
        return [Finding::doubt("questions", detail)].into_iter().collect();
    };
    if !witness.is_whole() {
        let detail = format!("nobody showed the log at {:?}", witness.gaps());
        return [Finding::doubt("questions", detail)].into_iter().collect();
    }
    let model = model::Model::of(&record.changes, &witness.places());
    let differences = model::compare(&model, &record.asked);
    let name = |workload: Workload| workload.title();
    differences
        .into_iter()
        .map(|difference| {
            let asked = &record.asked[difference.asked];
            Finding::anomaly(name(asked.workload), difference.detail, Some(asked.end_ns))
        })
        .collect()
}

/// Acknowledged writes that are not where the log has them, and entries that nodes have in two ways.
fn testimony(record: &Record) -> Findings {
    let Some(witness) = &record.witness else { return Findings::default() };
    let gaps = witness.gaps().into_iter().map(|(first, last)| {
        let detail =
            format!("nobody showed the log from {first} to {last}: what was there is not known");
        Finding::doubt("log", detail)
    });
    let changed = witness.changed.iter().cloned();
    let changed = changed.map(|detail| Finding::anomaly("committed entries", detail, None));
    let books = record.histories.iter().filter_map(|(book, history)| {
        Some((book.as_str(), history.as_ref().ok().filter(|_| kind_of(book) == numbered::PREFIX)?))
    });
    let numbers = books.flat_map(|book| witness::strange_numbers(witness, book));
    let contradictions =
        witness::contradictions(witness, &record.traces).into_iter().chain(numbers);
    let contradictions =
        contradictions.map(|(at_ns, detail)| Finding::anomaly("log", detail, Some(at_ns)));
    changed.chain(contradictions).chain(gaps).collect()
}

/// Members that were changed in steps whose majorities can be apart.
fn members(record: &Record) -> Findings {
    // Behind a gap two of them need not follow each other; the gap is told beside this.
    let Some(witness) = record.witness.as_ref().filter(|witness| witness.is_whole()) else {
        return Findings::default();
    };
    let (configs, unread) = witness.configs();
    let unread = unread.into_iter().map(|detail| Finding::doubt("members", detail));
    let apart = configs::apart(&configs).into_iter().map(|(one, next)| {
        let (Config { index, sets }, Config { index: later, sets: then }) = (one, next);
        let detail = format!("voters {sets:?} of index {index} and {then:?} of {later}");
        Finding::anomaly("members", detail, None)
    });
    apart.chain(unread).collect()
}

#[cfg(test)]
mod tests;
