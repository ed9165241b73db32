//! Every statement, and every error that one can meet, as the files in `statements` say it, through the protocol of Postgres.

use std::fmt;

use alluvium_engine::Node;
use async_trait::async_trait;
use sqllogictest::{AsyncDB, DBOutput, DefaultColumnType, Runner};
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

use crate::postgres::Served;
use crate::support::caller;

struct Session {
    client: Client,
    /// The node, where each write is followed by a seal.
    sealing: Option<Node>,
}

/// An error with the server's own message, which that of the client leaves out.
#[derive(Debug, thiserror::Error)]
struct Failed(tokio_postgres::Error);

impl fmt::Display for Failed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.as_db_error() {
            Some(error) => write!(f, "{} {}", error.code().code(), error.message()),
            None => self.0.fmt(f),
        }
    }
}

#[async_trait]
impl AsyncDB for Session {
    type Error = Failed;
    type ColumnType = DefaultColumnType;

    async fn run(&mut self, sql: &str) -> Result<DBOutput<DefaultColumnType>, Failed> {
        let (mut rows, mut count, mut columns) = (Vec::new(), 0, None);
        for message in self.client.simple_query(sql).await.map_err(Failed)? {
            match message {
                SimpleQueryMessage::RowDescription(told) => columns = Some(told.len()),
                SimpleQueryMessage::Row(row) => {
                    let text = |place| match row.get(place) {
                        None => "NULL".to_owned(),
                        Some("") => "(empty)".to_owned(),
                        Some(text) => text.to_owned(),
                    };
                    rows.push((0..row.len()).map(text).collect::<Vec<_>>());
                }
                SimpleQueryMessage::CommandComplete(changed) => count = changed,
                _ => {}
            }
        }
        let written = sql.strip_prefix("INSERT INTO ").or(sql.strip_prefix("UPDATE "));
        if let (Some(node), Some(written)) = (&self.sealing, written) {
            let table = written.split_whitespace().next().expect("a table");
            node.seal(&caller(), table).await.expect("seals");
        }
        Ok(match columns {
            Some(columns) if !rows.is_empty() => {
                DBOutput::Rows { types: vec![DefaultColumnType::Any; columns], rows }
            }
            Some(_) | None => DBOutput::StatementComplete(count),
        })
    }

    async fn shutdown(&mut self) {}

    fn engine_name(&self) -> &'static str {
        "postgres"
    }

    fn error_sql_state(error: &Failed) -> Option<String> {
        error.0.code().map(|state| state.code().to_owned())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_statement_does_what_its_file_says() {
    run_files(Served::start().await, "statements", 16, false).await;
}

/// The expected values in `results` are those of PostgreSQL.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn results_are_those_of_postgres_with_rows_in_the_log() {
    run_files(Served::start().await, "results", 4, false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn results_are_those_of_postgres_with_a_file_for_each_write() {
    run_files(Served::start().await, "results", 4, true).await;
}

mod slow {
    use super::{Served, run_files};
    use crate::cluster::Three;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn every_file_passes_with_distribution_forced() {
        for (directory, seals) in [("results", false), ("results", true), ("statements", false)] {
            let three = Three::start().await;
            three.force_distribution();
            run_files(Served::of(three.nodes[0].clone(), false), directory, 4, seals).await;
            assert!(100 < three.distributed("coordinated"));
            three.stop().await;
        }
    }
}

async fn run_files(served: Served, directory: &str, files_min: usize, seals: bool) {
    let port = served.port();
    let connect = async || {
        let to = format!("host=127.0.0.1 port={port} user=slt dbname=lake");
        let (client, connection) = tokio_postgres::connect(&to, NoTls).await.map_err(Failed)?;
        #[expect(clippy::disallowed_methods, reason = "it ends with the client")]
        tokio::spawn(connection);
        Ok::<_, Failed>(Session { client, sealing: seals.then(|| served.node().clone()) })
    };
    let directory = format!("{}/{directory}", env!("CARGO_MANIFEST_DIR"));
    let files = std::fs::read_dir(directory).expect("lists");
    let mut files: Vec<_> = files.map(|file| file.expect("an entry").path()).collect();
    files.sort();
    assert!(files.len() >= files_min, "{files:?}");
    let mut wrong = Vec::new();
    for file in files {
        let mut runner = Runner::new(connect);
        if let Err(error) = runner.run_file_async(&file).await {
            wrong.push(error.display(false).to_string());
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}
