//! An event store inside a program: accounts as streams, and their balances as a projection that
//! commits together with its position.
//!
//! ```sh
//! cargo run -p alluvium-engine --example event_store -- DIRECTORY
//! ```
//!
//! Each run deposits into two accounts, and goes on where the projection had stopped.

use std::io::Write as _;
use std::sync::Arc;

use alluvium_engine::{
    CURSOR_COLUMN, Caller, Config, ConsumerFeed, Expected, Isolation, Node, SqlOptions, Transaction,
};
use arrow::array::{ArrayRef, AsArray as _, Int64Array, RecordBatch};
use arrow::datatypes::Int64Type;

type Failure = Box<dyn std::error::Error>;

const DEFINITIONS: [&str; 3] = [
    "CREATE TABLE IF NOT EXISTS deposits (account TEXT, version BIGINT, amount BIGINT, \
     PRIMARY KEY (account, version)) WITH (stream = 'on')",
    "CREATE TABLE IF NOT EXISTS balances (account TEXT PRIMARY KEY ENFORCED, balance BIGINT)",
    "CREATE CONSUMER IF NOT EXISTS balances FOR deposits",
];

/// Appends at the version that it has read, and reads again if another writer was faster.
async fn deposit(node: &Node, account: &str, amount: i64) -> Result<(), Failure> {
    let stream = node.event_stream("deposits", &[account]).await?;
    let amounts: ArrayRef = Arc::new(Int64Array::from(vec![amount]));
    let events = RecordBatch::try_from_iter([("amount", amounts)])?;
    loop {
        let expected =
            node.stream_head(&stream).await?.map_or(Expected::NoStream, Expected::Version);
        match node.append_events(&Caller::named("bank"), &stream, expected, &events).await {
            Err(error) if error.wrong_version().is_some() => {}
            appended => return Ok(appended.map(drop)?),
        }
    }
}

async fn add_to_balances(
    transaction: &mut Transaction,
    changes: &RecordBatch,
) -> Result<(), Failure> {
    let column = |name| changes.column_by_name(name).ok_or("the feed lacks a column");
    let accounts = column("account")?.as_string::<i32>();
    let amounts = column("amount")?.as_primitive::<Int64Type>();
    for (row, kind) in column("_change")?.as_string::<i32>().iter().enumerate() {
        if kind == Some("insert") {
            let (account, amount) = (accounts.value(row).replace('\'', "''"), amounts.value(row));
            let statement = format!(
                "INSERT INTO balances VALUES ('{account}', {amount}) \
                 ON CONFLICT (account) DO UPDATE SET balance = balances.balance + excluded.balance"
            );
            transaction.execute(&statement).await?;
        }
    }
    Ok(())
}

/// Processes each event exactly once, until there are no more.
async fn project(node: &Node) -> Result<(), Failure> {
    let begin = || node.begin(Caller::named("projection"), Isolation::Snapshot);
    let mut position = node.consumer_position("balances").await?;
    let (mut feed, mut transaction) =
        (ConsumerFeed::new("balances", Some(position)), begin().await?);
    loop {
        let changes = node.next_consumer_changes(&mut feed).await?;
        let Some(rows) = changes.rows else { return Ok(()) };
        add_to_balances(&mut transaction, &rows).await?;
        // A position is always at the end of a write.
        if rows.column_by_name(CURSOR_COLUMN).is_some_and(|it| it.is_valid(rows.num_rows() - 1)) {
            transaction.advance_consumer("balances", position, changes.cursor).await?;
            transaction.commit().await?;
            (position, transaction) = (changes.cursor, begin().await?);
        }
    }
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let directory = std::env::args().nth(1).ok_or("usage: event_store DIRECTORY")?;
    let node = Node::open(Config::single(directory)).await?;
    for statement in DEFINITIONS {
        node.execute(&Caller::named("bank"), statement).await?;
    }
    for (account, amount) in [("ada", 100), ("bob", 20), ("ada", 5)] {
        deposit(&node, account, amount).await?;
    }
    project(&node).await?;
    let query = "SELECT account || ' ' || CAST(balance AS TEXT) FROM balances ORDER BY account";
    for rows in node.sql(query, SqlOptions::default()).await?.collect().await? {
        for line in rows.column(0).as_string::<i32>().iter().flatten() {
            writeln!(std::io::stdout(), "{line}")?;
        }
    }
    Ok(node.shutdown().await?)
}
