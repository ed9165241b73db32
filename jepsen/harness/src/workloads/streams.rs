//! W11: appenders that race for the next versions of a few streams in one stream table, and
//! competing instances of a consumer of that table.

use std::cell::Cell;

use alluvium_checker::{Call, Reply, StoredEvent};

use super::sessions::IdleSessions;
use super::{Rotation, book, number};
use crate::client::{Lake, Reading, Write};
use crate::limits::{STREAM_BOOKS_MAX, STREAM_OPERATIONS_MAX};
use crate::outcome::Fault;
use crate::recorder::Ending;
use crate::stage::Client;

mod appends;
mod consumer;

pub(crate) const PREFIX: &str = "w11";

#[derive(Debug, Default)]
pub(crate) struct Shared {
    pub(crate) rotation: Rotation,
    /// The last number that was given to an event or to a transaction of a consumer.
    last_number: Cell<u64>,
    /// The last position in the latest read.
    last_position: Cell<u64>,
    sessions: IdleSessions,
}

impl Shared {
    fn unique_number(&self) -> u64 {
        self.last_number.set(self.last_number.get() + 1);
        self.last_number.get()
    }
}

pub(crate) async fn step(client: &mut Client<'_>, shared: &Shared) {
    let (part, is_ready) = shared.rotation.current(STREAM_OPERATIONS_MAX);
    let name = book(PREFIX, part.min(STREAM_BOOKS_MAX));
    if !is_ready {
        match create(&client.lake(), &client.write(&name)).await {
            Ok(()) => shared.rotation.ready(part),
            Err(_retried_by_the_next_step) => client.move_on(),
        }
        return;
    }
    let ending = match client.prng.below(20) {
        0..=11 => Box::pin(appends::step(client, shared, &name)).await,
        12..=15 => Box::pin(consumer::step(client, shared, &name)).await,
        16..=17 => {
            let after = shared.last_position.get().saturating_sub(client.prng.below(8));
            read(client, shared, &name, after).await
        }
        18 => read(client, shared, &name, 0).await,
        _ => consumer::read_copies(client, &name).await,
    };
    shared.rotation.count(part, ending);
}

/// Creates what a book needs. It is safe to repeat.
async fn create(lake: &Lake, write: &Write<'_>) -> Result<(), Fault> {
    let name = write.name;
    let bucket = write.bucket.map(|bucket| format!(", bucket = '{bucket}'")).unwrap_or_default();
    let sql = format!(
        "CREATE TABLE IF NOT EXISTS \"{name}\" (stream BIGINT, version BIGINT, value BIGINT, \
         PRIMARY KEY (stream, version)) WITH (stream = 'on'{bucket})"
    );
    lake.execute(write, sql).await?;
    // Every second consumer is created by its first poll instead, and starts with a snapshot.
    consumer::create(lake, write, number(name) % 2 == 1).await
}

/// Lets the consumer catch up, and then reads its copies and all events.
pub(crate) async fn read_all(client: &mut Client<'_>, shared: &Shared, book: &str) -> Ending {
    let caught_up = Box::pin(consumer::catch_up(client, shared, book)).await;
    let copies = consumer::read_copies(client, book).await;
    caught_up.max(copies).max(read(client, shared, book, 0).await)
}

async fn read(client: &mut Client<'_>, shared: &Shared, book: &str, after: u64) -> Ending {
    let lake = client.lake();
    let sql = format!(
        "SELECT stream, version, value, _position FROM \"{book}\" WHERE _position > {after} \
         ORDER BY _position"
    );
    // Only a read without a filter would return an event that has no position.
    let whole = format!("SELECT *, _position FROM \"{book}\" ORDER BY _position");
    let work = async {
        let answer = lake.query(if after == 0 { &whole } else { &sql }, Reading::default()).await?;
        let events = answer.rows.iter().map(|row| event(row)).collect::<Result<Vec<_>, _>>()?;
        shared.last_position.set(events.last().map_or(0, |event| event.position));
        Ok((Reply::Events { events }, answer.index))
    };
    client.call(book, Call::ReadEvents { after }, None, work).await.0
}

fn event(row: &[Option<i64>]) -> Result<StoredEvent, Fault> {
    let [stream, version, value, position] = numbers::<4>(row)?;
    Ok(StoredEvent { position, stream, version, value })
}

/// Returns the values of a row that must have `N` of them, none NULL or negative.
fn numbers<const N: usize>(row: &[Option<i64>]) -> Result<[u64; N], Fault> {
    let numbers: Option<Vec<u64>> = row.iter().map(|cell| u64::try_from((*cell)?).ok()).collect();
    let numbers = numbers.and_then(|numbers| numbers.try_into().ok());
    numbers.ok_or_else(|| Fault::wrong(format!("expected {N} natural numbers, found {row:?}")))
}

/// Finds the index of a committed transaction, which `COMMIT` does not report. `condition` selects
/// the rows that it inserted, and `after` is an index before it.
async fn commit_index(lake: &Lake, table: &str, condition: &str, after: u64) -> Result<u64, Fault> {
    let sql = format!("SELECT _index FROM changes('\"{table}\"', {after}) WHERE {condition}");
    let answer = lake.query(&sql, Reading::default()).await;
    let rows = answer.map_err(|fault| Fault::unusable(fault.message))?.rows;
    match rows.split_first() {
        Some((first, rest)) if rest.iter().all(|row| row == first) => Ok(numbers::<1>(first)?[0]),
        Some(_) | None => {
            Err(Fault::wrong(format!("the rows with {condition} committed at indexes {rows:?}")))
        }
    }
}
