//! The consumer of W11. Each client is an instance of it: it polls the feed, and copies the events
//! in the transaction that advances the consumer.
//!
//! The table of copies has no key, and the transaction reads nothing, so only `ADVANCE` can keep
//! two instances from committing the same event.

use alluvium_checker::{Call, CopiedEvent, Reply};

use super::{Shared, commit_index, event, numbers};
use crate::client::{Lake, Reading, Write};
use crate::outcome::Fault;
use crate::recorder::{Ending, Told};
use crate::stage::{Client, done, pick};
use crate::transaction::Transaction;

/// The polls that a final read may need, while other instances catch up too.
const CATCH_UP_POLLS: usize = 4;

/// Unprocessed events: their values, and the cursors before and after them.
#[derive(Debug, Clone)]
struct Batch {
    from: String,
    to: String,
    values: Vec<u64>,
}

fn consumer_of(book: &str) -> String {
    book.replace('-', "_")
}

fn copies_of(book: &str) -> String {
    format!("{}_copies", consumer_of(book))
}

/// Creates the table of copies, and with `is_eager` the consumer.
pub(super) async fn create(lake: &Lake, write: &Write<'_>, is_eager: bool) -> Result<(), Fault> {
    let columns = "attempt BIGINT, ordinal BIGINT, value BIGINT";
    let sql = format!("CREATE TABLE IF NOT EXISTS {} ({columns})", copies_of(write.name));
    lake.execute(write, sql).await?;
    if is_eager {
        lake.execute(write, create_consumer(write.name, "off")).await?;
    }
    Ok(())
}

fn create_consumer(book: &str, snapshot: &str) -> String {
    let name = consumer_of(book);
    format!("CREATE CONSUMER IF NOT EXISTS {name} FOR \"{book}\" WITH (snapshot = '{snapshot}')")
}

/// Processes the first few writes in the feed.
pub(super) async fn step(client: &mut Client<'_>, shared: &Shared, book: &str) -> Ending {
    let Some(batches) = poll(client, book).await else { return Ending::Fail };
    if batches.is_empty() {
        return Ending::Ok;
    }
    let shorter = pick(&mut client.prng, batches.len());
    let batch = &batches[if client.prng.one_in(3) { shorter } else { batches.len() - 1 }];
    let ending = consume(client, shared, book, batch).await;
    if client.prng.one_in(4) {
        // An instance that was suspended after its poll, or that retries an unknown outcome.
        client.move_on();
        return ending.max(consume(client, shared, book, &batches[shorter]).await);
    }
    ending
}

/// Processes events until the feed is empty. Without a PostgreSQL listener it only polls.
pub(super) async fn catch_up(client: &mut Client<'_>, shared: &Shared, book: &str) -> Ending {
    for _ in 0..CATCH_UP_POLLS {
        let Some(batches) = poll(client, book).await else { break };
        match batches.last().filter(|_| client.lake().postgres().is_some()) {
            Some(all) => consume(client, shared, book, all).await,
            None => return Ending::Ok,
        };
    }
    Ending::Fail
}

/// Reads the feed from the consumer's position to now. Returns a batch up to the end of each write.
async fn poll(client: &mut Client<'_>, book: &str) -> Option<Vec<Batch>> {
    let (lake, write, mut batches) = (client.lake(), client.write(book), Vec::new());
    let work = Box::pin(read_feed(&lake, &write, &mut batches));
    client.call(book, Call::Poll, None, work).await.1.ok()?;
    Some(batches)
}

async fn read_feed(lake: &Lake, write: &Write<'_>, batches: &mut Vec<Batch>) -> Told {
    let name = consumer_of(write.name);
    let (from, newest) = position(lake, write).await?;
    let (mut cursor, mut events) = (from.clone(), Vec::new());
    loop {
        let (next, changes) = lake.next_of_consumer(&name, &cursor).await?;
        for change in changes {
            match change.kind.as_str() {
                "insert" => events.push(event(&change.row)?),
                "truncate" if from.starts_with("snapshot-") => events.clear(),
                kind => return Err(Fault::wrong(format!("unexpected {kind} after {cursor}"))),
            }
            if let Some(to) = change.cursor.filter(|_| !events.is_empty()) {
                let values = events.iter().map(|event| event.value).collect();
                batches.push(Batch { from: from.clone(), to, values });
            }
        }
        cursor = next;
        // After the snapshot, a cursor is an index, `@` and the stamp of its consumer.
        let index = cursor.split_once('@').and_then(|(index, _)| index.parse().ok());
        if let Some(index) = index.filter(|index| newest <= *index) {
            return Ok((Reply::Events { events }, index));
        }
    }
}

/// Returns the consumer's cursor, and the index that it was read at. Creates a missing consumer.
async fn position(lake: &Lake, write: &Write<'_>) -> Result<(String, u64), Fault> {
    let name = consumer_of(write.name);
    let sql = format!("SELECT \"position\" FROM system.consumers WHERE name = '{name}'");
    if let (Some(cursor), index) = lake.query_text(&sql).await? {
        return Ok((cursor, index));
    }
    lake.execute(write, create_consumer(write.name, "on")).await?;
    let (cursor, index) = lake.query_text(&sql).await?;
    Ok((cursor.ok_or_else(|| Fault::wrong(format!("the new consumer {name} is missing")))?, index))
}

async fn consume(client: &mut Client<'_>, shared: &Shared, book: &str, batch: &Batch) -> Ending {
    let (lake, attempt, before) = (client.lake(), shared.unique_number(), client.stage.seen.get());
    let (name, copies, Batch { from, to, values }) = (consumer_of(book), copies_of(book), batch);
    let rows = values.iter().enumerate().map(|(nth, value)| format!("({attempt}, {nth}, {value})"));
    let mut statements = [
        format!("INSERT INTO {copies} VALUES {}", Vec::from_iter(rows).join(", ")),
        format!("ALTER CONSUMER {name} ADVANCE FROM '{from}' TO '{to}'"),
    ];
    if client.prng.one_in(2) {
        statements.reverse();
    }
    let work = Box::pin(async {
        let address = lake.postgres().ok_or_else(|| Fault::unsent("no PostgreSQL listener"))?;
        let transaction = Transaction::begin(address).await?;
        for statement in &statements {
            transaction.run(statement).await?;
        }
        transaction.commit().await?;
        done(commit_index(&lake, &copies, &format!("attempt = {attempt}"), before).await)
    });
    client.call(book, Call::Consume { attempt, values: values.clone() }, None, work).await.0
}

/// Reads the copies in the order in which they were made, which only the table's history has.
pub(super) async fn read_copies(client: &mut Client<'_>, book: &str) -> Ending {
    let (lake, copies) = (client.lake(), copies_of(book));
    let sql = format!(
        "SELECT attempt, value FROM changes('{copies}', 0) WHERE _change <> 'create' \
         ORDER BY _index, ordinal"
    );
    let work = async {
        let answer = lake.query(&sql, Reading::default()).await?;
        let mut copies = Vec::new();
        for row in &answer.rows {
            let [attempt, value] = numbers::<2>(row)?;
            copies.push(CopiedEvent { attempt, value });
        }
        Ok((Reply::Copies { copies }, answer.index))
    };
    client.call(book, Call::ReadCopies, None, work).await.0
}
