//! The stream steps: appends at an expected version, a materialized view, and a consumer that
//! advances with its effects.

use alluvium_engine::{Caller, ConsumerCursor, ConsumerFeed, Error, Isolation, Node};
use arrow::array::AsArray as _;
use arrow::datatypes::{DataType, Int64Type};

use super::story::Story;
use crate::backend::{Backend, ReadPoint};
use crate::commands::rows::count;
use crate::failure::Failure;

const STATEMENTS: [&str; 6] = [
    "CREATE TABLE bookings (flight TEXT, version BIGINT, seats BIGINT, \
     PRIMARY KEY (flight, version)) WITH (stream = 'on')",
    "CREATE MATERIALIZED VIEW booked WITH (refresh = '1 second') AS \
     SELECT flight, sum(seats) AS seats FROM bookings GROUP BY flight",
    "CREATE TABLE invoices (seats BIGINT)",
    "CREATE CONSUMER billing FOR bookings",
    "INSERT INTO bookings VALUES ('AL1', 1, 2)",
    "INSERT INTO bookings VALUES ('AL1', 2, 3)",
];
/// The append of a writer that has seen only version 1.
const STALE: &str = "INSERT INTO bookings VALUES ('AL1', 2, 4)";
const EVENTS: usize = 2;
const SEATS: u64 = 5;

pub(super) async fn append_and_consume(
    story: &mut Story,
    backend: &Backend,
) -> Result<(), Failure> {
    let Backend::Embedded(node) = backend else { unreachable!("the demonstration opens a node") };
    let caller = Caller::named("demo");
    for statement in STATEMENTS {
        Box::pin(node.execute(&caller, statement)).await?;
    }
    story.step("stream", "appended versions 1 and 2 to stream AL1 of the stream table bookings")?;
    let stale = Box::pin(node.execute(&caller, STALE)).await.err();
    check_refused(story, "a stale append", stale, "23505")?;
    let head = count(backend, "SELECT stream_head('bookings', 'AL1')").await?;
    story.check(head == 2, &format!("the stream's head is still at version {head}"))?;
    Box::pin(project(story, backend)).await?;
    Box::pin(consume(story, backend, node)).await
}

async fn project(story: &mut Story, backend: &Backend) -> Result<(), Failure> {
    let wait = "SELECT wait_for_view('booked', log_index())";
    backend.sql(wait, ReadPoint::default()).await?.collect().await?;
    story.step("view", "the materialized view booked has followed the bookings")?;
    let seats = count(backend, "SELECT seats FROM booked WHERE flight = 'AL1'").await?;
    story.check(seats == SEATS, &format!("it has {seats} seats for AL1"))
}

async fn consume(story: &mut Story, backend: &Backend, node: &Node) -> Result<(), Failure> {
    let from = position(backend).await?;
    let (seats, to) = read_bookings(node).await?;
    Box::pin(bill(node, seats, &from, to)).await?;
    let text = format!("billing invoiced {seats} seats and advanced, in one transaction");
    story.step("consumer", &text)?;
    let has_advanced = position(backend).await? == to.to_string();
    story.check(has_advanced, "its position is after the last booking")?;
    let repeated = Box::pin(bill(node, seats, &from, to)).await.err();
    check_refused(story, "a second instance", repeated, "40001")?;
    let billed = count(backend, "SELECT sum(seats) FROM invoices").await?;
    story.check(billed == SEATS, &format!("the invoices have {billed} seats: each booking once"))
}

async fn position(backend: &Backend) -> Result<String, Failure> {
    let query = "SELECT \"position\" FROM system.consumers WHERE name = 'billing'";
    let batches = backend.sql(query, ReadPoint::default()).await?.collect().await?;
    let batch = batches.iter().find(|batch| 0 < batch.num_rows());
    let batch = batch.ok_or_else(|| Failure::check("consumer billing does not exist"))?;
    let texts = arrow::compute::cast(batch.column(0), &DataType::Utf8)?;
    Ok(texts.as_string::<i32>().value(0).to_owned())
}

/// Returns the seats of the bookings that the consumer has not processed, and the cursor after them.
async fn read_bookings(node: &Node) -> Result<(i64, ConsumerCursor), Failure> {
    let mut feed = ConsumerFeed::new("billing", None);
    let (mut seats, mut events) = (0_i64, 0_usize);
    loop {
        let changes = node.next_consumer_changes(&mut feed).await?;
        let Some(rows) = &changes.rows else { return Ok((seats, changes.cursor)) };
        let column = rows.column_by_name("seats").and_then(|it| it.as_primitive_opt::<Int64Type>());
        let column = column.ok_or_else(|| Failure::check("the feed has no column seats"))?;
        seats += column.iter().flatten().sum::<i64>();
        events += rows.num_rows();
        if EVENTS <= events {
            return Ok((seats, changes.cursor));
        }
    }
}

/// Writes an invoice and advances the consumer: both commit, or neither does.
async fn bill(node: &Node, seats: i64, from: &str, to: ConsumerCursor) -> Result<(), Error> {
    let mut transaction = Box::pin(node.begin(Caller::named("demo"), Isolation::Snapshot)).await?;
    let invoice = format!("INSERT INTO invoices VALUES ({seats})");
    let advance = format!("ALTER CONSUMER billing ADVANCE FROM '{from}' TO '{to}'");
    for statement in [invoice, advance] {
        Box::pin(transaction.execute(&statement)).await?;
    }
    Box::pin(transaction.commit()).await?;
    Ok(())
}

fn check_refused(
    story: &mut Story,
    what: &str,
    error: Option<Error>,
    sqlstate: &str,
) -> Result<(), Failure> {
    let Some(error) = error else { return story.check(false, &format!("{what} is refused")) };
    story.check(error.sqlstate() == Some(sqlstate), &format!("{what} is refused: {error}"))
}
