//! The appenders of W11. They use gRPC, pipelined appends with retries, SQL and transactions.

use std::collections::BTreeMap;

use alluvium_checker::{Call, NewEvent, Reply};

use super::{Shared, commit_index, numbers};
use crate::client::{Lake, Reading, Write};
use crate::outcome::Fault;
use crate::recorder::{Ending, Told};
use crate::stage::{Client, done, pick};
use crate::transaction::Transaction;
use crate::workloads::sessions::session;
use crate::workloads::sets::{one_outcome, signed};

/// Few, so that appenders collide.
const STREAMS: u64 = 2;

pub(super) async fn step(client: &mut Client<'_>, shared: &Shared, book: &str) -> Ending {
    let Some(events) = generate(client, shared, book).await else { return Ending::Fail };
    let (lake, write, before) = (client.lake(), client.write(book), client.stage.seen.get());
    let call = Call::AppendEvents { events: events.clone() };
    // An append that chooses its versions again has a log entry for each attempt.
    let tag = has_versions(&events).then(|| write.tag.clone());
    match client.prng.below(6) {
        0 => {
            let (columns, rows) = batch(&events);
            let work = async { done(lake.append(&write, columns, &rows, false).await) };
            client.call(book, call, tag, work).await.0
        }
        1..=2 => Box::pin(pipelined(client, shared, book, &events)).await,
        3..=4 => client.call(book, call, tag, Box::pin(returning(&lake, &write, &events))).await.0,
        _ => {
            let work = Box::pin(transact(&lake, book, &events, before));
            client.call(book, call, None, work).await.0
        }
    }
}

/// Returns one to three events, of any streams. Two thirds of the appends specify their versions.
async fn generate(client: &mut Client<'_>, shared: &Shared, book: &str) -> Option<Vec<NewEvent>> {
    let is_expecting = !client.prng.one_in(3);
    let (mut heads, mut events) = (BTreeMap::new(), Vec::new());
    for _ in 0..=client.prng.below(3) {
        let stream = client.prng.below(STREAMS);
        if is_expecting && !heads.contains_key(&stream) {
            let head = read_head(client, book, stream).await?;
            // Some repeat a version or skip one, and must be refused unless the head has moved.
            let expected = match client.prng.below(16) {
                0 => head.saturating_sub(1),
                1 => head + 1,
                _ => head,
            };
            heads.insert(stream, expected);
        }
        let version = heads.get_mut(&stream).map(|head| {
            *head += 1;
            *head
        });
        events.push(NewEvent { stream, version, value: shared.unique_number() });
    }
    Some(events)
}

async fn read_head(client: &mut Client<'_>, book: &str, stream: u64) -> Option<u64> {
    let (lake, mut head) = (client.lake(), None);
    let sql = format!("SELECT coalesce(stream_head('\"{book}\"', {stream}), 0)");
    let work = async {
        let answer = lake.query(&sql, Reading::default()).await?;
        let [version] = numbers::<1>(&answer.rows.concat())?;
        head = Some(version);
        Ok((Reply::Head { version }, answer.index))
    };
    client.call(book, Call::ReadHead { stream }, None, work).await.1.ok()?;
    head
}

fn has_versions(events: &[NewEvent]) -> bool {
    events.iter().all(|event| event.version.is_some())
}

/// Returns the columns and rows of an append. Omitted versions have no column.
fn batch(events: &[NewEvent]) -> (&'static [&'static str], Vec<Vec<i64>>) {
    let row = |event: &NewEvent| {
        let values = [Some(event.stream), event.version, Some(event.value)];
        values.into_iter().flatten().map(signed).collect()
    };
    let columns: &[&str] = match has_versions(events) {
        true => &["stream", "version", "value"],
        false => &["stream", "value"],
    };
    (columns, events.iter().map(row).collect())
}

fn insert(book: &str, events: &[NewEvent]) -> String {
    let (columns, rows) = batch(events);
    let row = |row: Vec<i64>| Vec::from_iter(row.iter().map(i64::to_string)).join(", ");
    let rows = Vec::from_iter(rows.into_iter().map(row)).join("), (");
    format!("INSERT INTO \"{book}\" ({}) VALUES ({rows})", columns.join(", "))
}

/// Half of these appends have a sequence number, and are sent twice.
async fn pipelined(
    client: &mut Client<'_>,
    shared: &Shared,
    book: &str,
    events: &[NewEvent],
) -> Ending {
    let idle = if client.prng.one_in(2) { session(client, &shared.sessions).await } else { None };
    let session = idle.map(|(id, last)| (id, last + 1));
    // Only the writes of one actor are combined, so the log cannot name this operation.
    let write = Write { name: book, tag: "pipelined".to_owned(), session, ..Write::default() };
    let nodes = client.lakes().len();
    let other = pick(&mut client.prng, nodes);
    let (lake, other) = (client.lake(), client.lakes()[other].clone());
    let (columns, rows) = batch(events);
    let work = async {
        let first = lake.append_pipelined(&write, columns, &rows, false).await;
        if session.is_none() {
            return done(first);
        }
        let retry = other.append_pipelined(&write, columns, &rows, false).await;
        if let (Ok(index), Err(fault)) = (&first, &retry)
            && matches!(fault.reason.as_str(), "CONFLICT" | "PRECONDITION" | "INVALID_ARGUMENT")
        {
            let why = &fault.message;
            return Err(Fault::wrong(format!("the retry of index {index} was refused: {why}")));
        }
        done(one_outcome(first, retry))
    };
    let call = Call::AppendEvents { events: events.to_vec() };
    let ending = client.call(book, call, None, work).await.0;
    shared.sessions.borrow_mut().extend(session.filter(|_| ending == Ending::Ok));
    ending
}

/// Appends with one statement, which returns the versions that it has chosen.
async fn returning(lake: &Lake, write: &Write<'_>, events: &[NewEvent]) -> Told {
    let sql = insert(write.name, events);
    if has_versions(events) {
        return done(lake.execute(write, sql).await.map(|(_, index)| index));
    }
    let answer = lake.execute_returning(write, format!("{sql} RETURNING value, version")).await?;
    let rows = answer.rows.iter().map(|row| numbers::<2>(row)).collect::<Result<Vec<_>, _>>()?;
    let version = |event: &NewEvent| Some(rows.iter().find(|row| row[0] == event.value)?[1]);
    let versions = events.iter().map(version).collect::<Option<_>>();
    let versions = versions.ok_or_else(|| Fault::wrong(format!("{sql} returned {rows:?}")))?;
    Ok((Reply::Appended { versions }, answer.index))
}

/// Appends in a transaction, with a statement for each event.
async fn transact(lake: &Lake, book: &str, events: &[NewEvent], before: u64) -> Told {
    let address = lake.postgres().ok_or_else(|| Fault::unsent("no PostgreSQL listener"))?;
    let transaction = Transaction::begin(address).await?;
    for event in events.chunks(1) {
        transaction.run(&insert(book, event)).await?;
    }
    transaction.commit().await?;
    let values = Vec::from_iter(events.iter().map(|event| event.value.to_string())).join(", ");
    done(commit_index(lake, book, &format!("value IN ({values})"), before).await)
}
