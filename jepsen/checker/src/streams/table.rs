//! The rules of a stream table: dense positions and versions, in an order that agrees with real
//! time, for exactly the appends that committed.

use std::collections::{BTreeMap, BTreeSet};

use super::log::{Entry, Log, Read, subject};
use crate::call::{Call, Reply, StoredEvent};
use crate::history::{History, Operation};
use crate::verdict::{Anomaly, Evidence};

pub(super) fn evidence(log: &Log<'_>, history: &History) -> Vec<Evidence> {
    let mut found = shared_versions(log);
    for read in &log.reads {
        found.extend(positions(read));
        found.extend(read.events.iter().filter_map(|event| conflict(log, read, event)));
        found.extend(read.events.iter().filter_map(|event| origin(log, read, event)));
        found.extend(read.events.iter().filter_map(|event| partial_append(log, read, event)));
        found.extend(missing(log, read));
    }
    found.extend(versions(log));
    found.extend(real_time(log));
    found.extend(history.operations().iter().filter_map(|operation| head(log, operation)));
    found
}

/// Finds two acknowledged appends of one version.
fn shared_versions(log: &Log<'_>) -> Vec<Evidence> {
    let (mut owners, mut found) = (BTreeMap::new(), Vec::new());
    for append in log.appends.values().filter(|it| it.operation.answer().is_some()) {
        let Some(version) = append.version else { continue };
        if let Some(other) = owners.insert((append.stream, version), append.operation.id) {
            let stream = format!("stream {}", append.stream);
            let detail = format!("two appends of version {version} were acknowledged");
            let operations = [other, append.operation.id];
            found.push(Evidence::new(Anomaly::SharedVersion, stream, operations, detail));
        }
    }
    found
}

/// Returns the first number that keeps a sequence from counting up from `first`, and why.
fn irregularity(numbers: &[u64], first: u64) -> Option<(Anomaly, String)> {
    let mut sorted = numbers.to_vec();
    sorted.sort_unstable();
    if let Some(pair) = sorted.windows(2).find(|pair| pair[0] == pair[1]) {
        return Some((Anomaly::Duplicate, format!("{} occurs twice", pair[0])));
    }
    if let Some((number, expected)) = sorted.iter().zip(first..).find(|(it, next)| *it != next) {
        return Some((Anomaly::Gap, format!("{number} is in the place of {expected}")));
    }
    let pair = numbers.windows(2).find(|pair| pair[1] < pair[0])?;
    Some((Anomaly::OutOfOrder, format!("{} comes before {}", pair[0], pair[1])))
}

fn positions(read: &Read<'_>) -> Option<Evidence> {
    let positions: Vec<u64> = read.events.iter().map(|event| event.position).collect();
    let first = read.after.map(|after| after + 1).or(positions.iter().min().copied())?;
    let (anomaly, detail) = irregularity(&positions, first)?;
    Some(Evidence::new(anomaly, "positions", [read.operation.id], format!("position {detail}")))
}

/// Checks each stream's versions, in the order of their positions.
fn versions(log: &Log<'_>) -> Vec<Evidence> {
    let mut streams: BTreeMap<u64, Vec<&Entry<'_>>> = BTreeMap::new();
    for (_, entry) in log.entries.range(..=log.complete) {
        streams.entry(entry.event.stream).or_default().push(entry);
    }
    let mut found = Vec::new();
    for (stream, entries) in streams {
        let versions: Vec<u64> = entries.iter().map(|entry| entry.event.version).collect();
        let Some((anomaly, detail)) = irregularity(&versions, 1) else { continue };
        let readers = Vec::from_iter(entries.last().map(|entry| entry.reader.id));
        let (stream, detail) = (format!("stream {stream}"), format!("version {detail}"));
        found.push(Evidence::new(anomaly, stream, readers, detail));
    }
    found
}

/// Finds a position that has two events, or an event that has two positions.
fn conflict(log: &Log<'_>, read: &Read<'_>, event: &StoredEvent) -> Option<Evidence> {
    let StoredEvent { position, value, .. } = *event;
    let known = log.entries.get(&position)?;
    let (anomaly, other, detail) = if known.event == *event {
        let first = *log.positions.get(&value).filter(|first| **first != position)?;
        let detail = format!("it has the positions {first} and {position}");
        (Anomaly::Duplicate, log.entries.get(&first)?, detail)
    } else {
        let detail = format!("position {position} has both {event:?} and {:?}", known.event);
        (Anomaly::IncompatibleOrder, known, detail)
    };
    Some(Evidence::new(anomaly, subject(value), [other.reader.id, read.operation.id], detail))
}

/// Checks an event against the append that wrote it.
fn origin(log: &Log<'_>, read: &Read<'_>, event: &StoredEvent) -> Option<Evidence> {
    let reader = read.operation;
    let Some(append) = log.appends.get(&event.value).filter(|it| !reader.precedes(it.operation))
    else {
        let detail = "it was read before any client appended it";
        return Some(Evidence::new(Anomaly::Phantom, subject(event.value), [reader.id], detail));
    };
    let (stream, version) = (append.stream, append.version.unwrap_or(event.version));
    let (anomaly, detail) = if append.operation.is_failed() {
        (Anomaly::AbortedRead, format!("its append was refused, but it is stored as {event:?}"))
    } else if (stream, version) != (event.stream, event.version) {
        (Anomaly::Phantom, format!("version {version} of stream {stream} is stored as {event:?}"))
    } else {
        return None;
    };
    Some(Evidence::new(anomaly, subject(event.value), [append.operation.id, reader.id], detail))
}

/// Finds a read that has one event of an append, but not all of them.
fn partial_append(log: &Log<'_>, read: &Read<'_>, event: &StoredEvent) -> Option<Evidence> {
    let append = log.appends.get(&event.value)?.operation;
    let Call::AppendEvents { events } = &append.call else { return None };
    let absent =
        events.iter().find(|it| it.value != event.value && log.is_absent(it.value, read))?;
    let detail = format!("a read misses it, but has event {} of the same append", event.value);
    let operations = [append.id, read.operation.id];
    Some(Evidence::new(Anomaly::IntermediateRead, subject(absent.value), operations, detail))
}

/// Finds the events that a read misses, though they had committed before it began.
fn missing(log: &Log<'_>, read: &Read<'_>) -> Vec<Evidence> {
    let mut found = Vec::new();
    for (value, append) in &log.appends {
        let Some(proof) = append.proof_before(read.operation) else { continue };
        if !log.is_absent(*value, read) {
            continue;
        }
        let is_lost = log.last_full_read().is_none_or(|last| log.is_absent(*value, last));
        let anomaly = if is_lost { Anomaly::Lost } else { Anomaly::Stale };
        let detail = "a read that began after its commit misses it";
        found.push(Evidence::new(anomaly, subject(*value), [proof.id, read.operation.id], detail));
    }
    found
}

/// Finds an event that had committed before the append of one with a lower position began.
fn real_time(log: &Log<'_>) -> Vec<Evidence> {
    let mut found = Vec::new();
    let mut latest: Option<(&Operation, u64)> = None;
    for (position, entry) in &log.entries {
        let Some(append) = log.appends.get(&entry.event.value) else { continue };
        if let Some((later, lower)) = latest
            && let Some(proof) = append.proof_before(later)
        {
            let detail =
                format!("it has position {position}, and an append that began later has {lower}");
            let (event, operations) = (subject(entry.event.value), [proof.id, later.id]);
            found.push(Evidence::new(Anomaly::RealTimeOrder, event, operations, detail));
        }
        if latest.is_none_or(|(later, _)| later.invoked_ns < append.operation.invoked_ns) {
            latest = Some((append.operation, *position));
        }
    }
    found
}

/// Checks that a head is at least every version committed before, and is the version of an event.
fn head(log: &Log<'_>, operation: &Operation) -> Option<Evidence> {
    let (Call::ReadHead { stream }, Some((Reply::Head { version: head }, _))) =
        (&operation.call, operation.answer())
    else {
        return None;
    };
    let name = format!("head of stream {stream}");
    let mut possible = BTreeSet::from([0]);
    for (value, append) in log.appends.iter().filter(|(_, it)| it.stream == *stream) {
        let entry = log.positions.get(value).and_then(|position| log.entries.get(position));
        let stored = entry.map(|entry| entry.event.version);
        possible.extend(stored.filter(|_| !operation.precedes(append.operation)));
        if let Some(version) = stored.or(append.version).filter(|version| head < version)
            && let Some(proof) = append.proof_before(operation)
        {
            let detail = format!("it is {head} after the commit of version {version}");
            return Some(Evidence::new(Anomaly::Stale, name, [proof.id, operation.id], detail));
        }
    }
    let later = log.last_full_read().filter(|read| operation.precedes(read.operation))?;
    let detail = format!("it is {head}, but no event had that version");
    let operations = [operation.id, later.operation.id];
    (!possible.contains(head)).then(|| Evidence::new(Anomaly::Phantom, name, operations, detail))
}
