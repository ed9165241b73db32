//! W3: elements that are added once and deleted at most once, in a keyed dataset whose files are cut, rewritten and
//! expired meanwhile.
//!
//! An element is half of the time upserted, which must be the same as an append. Must not add an element twice.

use std::cell::RefCell;
use std::collections::BTreeMap;

use alluvium_checker::{Call, Reply};

use super::sessions::{IdleSessions, session};
use super::{Rotation, book, ensure, number};
use crate::client::{Lake, Reading, Write};
use crate::limits::SET_ELEMENTS_MAX;
use crate::outcome::Fault;
use crate::recorder::Ending;
use crate::stage::{Client, done, pick};

mod history;

pub(crate) const PREFIX: &str = "w3";
const COLUMNS: [&str; 2] = ["element", "payload"];

#[derive(Debug, Default)]
pub(crate) struct Shared {
    pub(crate) rotation: Rotation,
    /// For each set, elements that may be there and that nobody deletes yet.
    candidates: RefCell<BTreeMap<u64, Vec<u64>>>,
    next: RefCell<u64>,
    sessions: IdleSessions,
    replicas: history::Replicas,
}

pub(crate) async fn step(client: &mut Client<'_>, shared: &Shared) {
    // Three operations for an element: it is added, seen, and perhaps deleted.
    let (set, is_ready) = shared.rotation.current(SET_ELEMENTS_MAX * 2);
    let name = book(PREFIX, set);
    if !is_ready {
        if ensure(client, &name, &COLUMNS, &COLUMNS[..1]).await.is_some() {
            shared.rotation.ready(set);
        }
        return;
    }
    let ending = match client.prng.below(10) {
        0..=4 => add(client, shared, set, &name).await,
        5..=6 => delete(client, shared, set, &name).await,
        7 => {
            let any = shared.rotation.some(client).unwrap_or(set);
            scan(client, &book(PREFIX, any)).await
        }
        8 if client.prng.one_in(4) => history::scan_clone(client, &name).await,
        8 => history::scan_feed(client, &shared.replicas, &name).await,
        _ => scan(client, &name).await,
    };
    shared.rotation.count(set, ending);
}

async fn add(client: &mut Client<'_>, shared: &Shared, set: u64, name: &str) -> Ending {
    let element = {
        let mut next = shared.next.borrow_mut();
        *next += 1;
        *next
    };
    let (lake, write, upsert) = (client.lake(), client.write(name), client.prng.one_in(2));
    let row = vec![signed(element), signed(element * 7)];
    let call = Call::Add { set, element };
    let rows = [row];
    let ending = if client.prng.one_in(3) {
        let work = async { done(lake.append(&write, &COLUMNS, &rows, upsert).await) };
        client.call(name, call, Some(write.tag.clone()), work).await.0
    } else {
        // Only the writes of one actor are combined, so the log cannot name this operation.
        let write = Write { tag: "pipelined".to_owned(), ..write };
        add_pipelined(client, shared, call, write, &rows, upsert).await
    };
    if ending != Ending::Fail {
        shared.candidates.borrow_mut().entry(set).or_default().push(element);
    }
    ending
}

/// Half of these adds have a sequence number, and are sent twice.
async fn add_pipelined(
    client: &mut Client<'_>,
    shared: &Shared,
    call: Call,
    write: Write<'_>,
    rows: &[Vec<i64>],
    upsert: bool,
) -> Ending {
    let idle = if client.prng.one_in(2) { session(client, &shared.sessions).await } else { None };
    let write = Write { session: idle.map(|(id, last)| (id, last + 1)), ..write };
    let other = client.lakes().len();
    let other = pick(&mut client.prng, other);
    let (lake, other) = (client.lake(), client.lakes()[other].clone());
    let work = async {
        let first = lake.append_pipelined(&write, &COLUMNS, rows, upsert).await;
        if write.session.is_none() {
            return done(first);
        }
        done(one_outcome(first, other.append_pipelined(&write, &COLUMNS, rows, upsert).await))
    };
    let ending = client.call(write.name, call, None, work).await.0;
    shared.sessions.borrow_mut().extend(write.session.filter(|_| ending == Ending::Ok));
    ending
}

/// Returns the outcome of a write that was sent twice with one sequence number.
pub(super) fn one_outcome(
    first: Result<u64, Fault>,
    retry: Result<u64, Fault>,
) -> Result<u64, Fault> {
    match (first, retry) {
        (Ok(first), Ok(retry)) if first != retry => {
            Err(Fault::wrong(format!("a write at index {first} was repeated at index {retry}")))
        }
        (Ok(index), _) | (_, Ok(index)) => Ok(index),
        (Err(first), Err(retry)) => Err(if first.is_ambiguous() { first } else { retry }),
    }
}

async fn delete(client: &mut Client<'_>, shared: &Shared, set: u64, name: &str) -> Ending {
    let element = {
        let mut candidates = shared.candidates.borrow_mut();
        let candidates = candidates.entry(set).or_default();
        match candidates.len() {
            0 => None,
            length => Some(candidates.swap_remove(pick(&mut client.prng, length))),
        }
    };
    let Some(element) = element else { return scan(client, name).await };
    let (lake, write) = (client.lake(), client.write(name));
    let keys = [vec![signed(element)]];
    let call = Call::Delete { set, element };
    let work = async { done(lake.tombstone(&write, &COLUMNS[..1], &keys).await) };
    client.call(name, call, Some(write.tag.clone()), work).await.0
}

/// Scans the set of a book.
pub(crate) async fn scan(client: &mut Client<'_>, book: &str) -> Ending {
    let (lake, set) = (client.lake(), number(book));
    let work = async {
        let (elements, index) = elements(&lake, book).await?;
        Ok((Reply::Elements { elements }, index))
    };
    client.call(book, Call::Scan { set }, None, work).await.0
}

/// Returns the elements in a table, and the index that they were read at.
async fn elements(lake: &Lake, table: &str) -> Result<(Vec<u64>, u64), Fault> {
    let sql = format!("SELECT element, payload FROM \"{table}\"");
    let answer = lake.query(&sql, Reading::default()).await?;
    let elements = answer.rows.iter().map(|row| element(row)).collect::<Option<Vec<u64>>>();
    Ok((elements.ok_or_else(|| Fault::wrong("a row is not one that was added"))?, answer.index))
}

fn element(row: &[Option<i64>]) -> Option<u64> {
    let [Some(element), Some(payload)] = row else { return None };
    (*payload == element.wrapping_mul(7)).then(|| u64::try_from(*element).ok())?
}

pub(crate) fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
