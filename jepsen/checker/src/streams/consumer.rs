//! The rules of a transactional consumer: its copies are a prefix of the table's events, and end
//! where its feed begins.

use std::collections::{BTreeMap, BTreeSet};

use super::log::{Log, Read, subject};
use crate::call::{Call, CopiedEvent, Reply};
use crate::history::{History, Operation};
use crate::verdict::{Anomaly, Evidence};

/// The transactions of the consumer's instances, by their numbers, with the events of each.
type Attempts<'a> = BTreeMap<u64, (&'a Operation, &'a [u64])>;

pub(super) fn evidence(log: &Log<'_>, history: &History) -> Vec<Evidence> {
    let mut attempts = Attempts::new();
    for operation in history.operations() {
        if let Call::Consume { attempt, values } = &operation.call {
            attempts.insert(*attempt, (operation, values.as_slice()));
        }
    }
    let mut found = repeats(log, &attempts);
    for operation in history.operations() {
        if let Some((Reply::Copies { copies }, _)) = operation.answer() {
            found.extend(transactions(&attempts, operation, copies));
            found.extend(order(log, operation, copies));
            found.extend(skipped(log, operation, copies));
        }
    }
    found
}

/// Finds an event that was committed or delivered again after an acknowledged transaction had it.
fn repeats(log: &Log<'_>, attempts: &Attempts<'_>) -> Vec<Evidence> {
    let (mut owners, mut found) = (BTreeMap::<u64, &Operation>::new(), Vec::new());
    for &(operation, values) in attempts.values().filter(|(it, _)| it.answer().is_some()) {
        for value in values {
            let Some(other) = owners.insert(*value, operation) else { continue };
            let (operations, detail) = ([other.id, operation.id], "two transactions committed it");
            found.push(Evidence::new(Anomaly::ProcessedTwice, subject(*value), operations, detail));
        }
    }
    for poll in log.reads.iter().filter(|read| read.after.is_none()) {
        for event in poll.events {
            let owner = owners.get(&event.value).filter(|it| it.precedes(poll.operation));
            let Some(owner) = owner else { continue };
            let operations = [owner.id, poll.operation.id];
            let detail = "the feed delivered it after the consumer had advanced past it";
            found.push(Evidence::new(Anomaly::Stale, subject(event.value), operations, detail));
        }
    }
    found
}

/// Checks that the copies are those of whole transactions, including all acknowledged ones.
fn transactions(
    attempts: &Attempts<'_>,
    reader: &Operation,
    copies: &[CopiedEvent],
) -> Vec<Evidence> {
    let mut stored: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
    for copy in copies {
        stored.entry(copy.attempt).or_default().push(copy.value);
    }
    let name = |attempt: &u64| format!("transaction {attempt}");
    let mut found = Vec::new();
    for (attempt, &(operation, values)) in attempts {
        let (anomaly, detail) = match stored.remove(attempt) {
            None if operation.answer().is_some() && operation.precedes(reader) => {
                (Anomaly::Lost, "it was acknowledged, but its copies are missing".to_owned())
            }
            Some(own) if operation.is_failed() => {
                (Anomaly::AbortedRead, format!("it failed, but has copied {own:?}"))
            }
            Some(own) if own != values => {
                (Anomaly::IntermediateRead, format!("it has copied {own:?} instead of {values:?}"))
            }
            Some(_) | None => continue,
        };
        found.push(Evidence::new(anomaly, name(attempt), [operation.id, reader.id], detail));
    }
    let detail = "it has copies, but no client ran it";
    let unknown = stored.keys().map(name);
    found.extend(unknown.map(|name| Evidence::new(Anomaly::Phantom, name, [reader.id], detail)));
    found
}

/// Checks that no event was copied twice, or after one with a higher position.
fn order(log: &Log<'_>, reader: &Operation, copies: &[CopiedEvent]) -> Vec<Evidence> {
    let (mut seen, mut highest, mut found) = (BTreeSet::new(), 0, Vec::new());
    for CopiedEvent { value, .. } in copies {
        let mut add = |anomaly, detail: String| {
            found.push(Evidence::new(anomaly, subject(*value), [reader.id], detail));
        };
        match (seen.insert(*value), log.positions.get(value).copied()) {
            (false, _) => add(Anomaly::ProcessedTwice, "it was copied twice".to_owned()),
            (true, None) => add(Anomaly::Phantom, "it was copied, but never read".to_owned()),
            (true, Some(position)) if position < highest => {
                let detail = format!("position {position} was copied after position {highest}");
                add(Anomaly::ProcessedOutOfOrder, detail);
            }
            (true, Some(position)) => highest = position,
        }
    }
    found
}

/// Finds the events without a copy that a later copy or an earlier poll shows the consumer is past.
fn skipped(log: &Log<'_>, reader: &Operation, copies: &[CopiedEvent]) -> Vec<Evidence> {
    let copied: BTreeSet<u64> = copies.iter().map(|copy| copy.value).collect();
    let highest = copied.iter().filter_map(|value| log.positions.get(value)).max();
    let is_earlier_poll = |it: &&Read<'_>| it.after.is_none() && it.operation.precedes(reader);
    let polls: Vec<&Read<'_>> = log.reads.iter().filter(is_earlier_poll).collect();
    let mut found = Vec::new();
    for (value, append) in log.appends.iter().filter(|(value, _)| !copied.contains(*value)) {
        let Some(position) = log.positions.get(value) else { continue };
        let poll = polls.iter().find(|poll| match poll.events.iter().map(|it| it.position).min() {
            Some(first) => *position < first,
            None => append.proof_before(poll.operation).is_some(),
        });
        if poll.is_some() || Some(position) < highest {
            let operations = poll.map(|poll| poll.operation.id).into_iter().chain([reader.id]);
            let detail = format!("the consumer is past position {position}, which has no copy");
            let (event, operations) = (subject(*value), Vec::from_iter(operations));
            found.push(Evidence::new(Anomaly::NeverProcessed, event, operations, detail));
        }
    }
    found
}
