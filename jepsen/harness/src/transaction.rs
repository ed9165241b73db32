//! A `SERIALIZABLE` transaction over the PostgreSQL protocol, on a connection of its own.
//!
//! Only `COMMIT` can have an effect, so every earlier failure is definite.

use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

use crate::limits::CALL_DEADLINE;
use crate::outcome::{Certainty, Fault};
use crate::stage::harmless;

/// An open transaction. Dropping it closes the connection, which rolls it back.
pub(crate) struct Transaction {
    client: Client,
    connection: JoinHandle<Result<(), tokio_postgres::Error>>,
}

impl Transaction {
    #[expect(clippy::disallowed_methods, reason = "the task is aborted with the transaction")]
    pub(crate) async fn begin(address: &str) -> Result<Self, Fault> {
        let url = format!("postgresql://jepsen@{address}/alluvium");
        let connecting = Box::pin(tokio_postgres::connect(&url, NoTls));
        let (client, connection) = bounded(connecting).await.map_err(harmless)?;
        let transaction = Self { client, connection: tokio::spawn(connection) };
        transaction.run("BEGIN ISOLATION LEVEL SERIALIZABLE").await?;
        Ok(transaction)
    }

    /// Runs a statement, and returns its rows of whole numbers.
    pub(crate) async fn run(&self, sql: &str) -> Result<Vec<Vec<u64>>, Fault> {
        let mut rows = Vec::new();
        for message in bounded(self.client.simple_query(sql)).await.map_err(harmless)? {
            let SimpleQueryMessage::Row(row) = message else { continue };
            let values = (0..row.len()).map(|column| row.get(column)?.parse().ok());
            let values = values.collect::<Option<_>>();
            rows.push(values.ok_or_else(|| Fault::wrong("a value is not a whole number"))?);
        }
        Ok(rows)
    }

    pub(crate) async fn commit(self) -> Result<(), Fault> {
        bounded(self.client.batch_execute("COMMIT")).await
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        self.connection.abort();
    }
}

async fn bounded<T>(
    call: impl Future<Output = Result<T, tokio_postgres::Error>>,
) -> Result<T, Fault> {
    let result = timeout(CALL_DEADLINE, call).await.map_err(|_elapsed| Fault::silence())?;
    result.map_err(|error| {
        let conflicts = [SqlState::T_R_SERIALIZATION_FAILURE, SqlState::UNIQUE_VIOLATION];
        let is_conflict = error.code().is_some_and(|code| conflicts.contains(code));
        let server = error.as_db_error();
        Fault {
            certainty: if is_conflict { Certainty::Definite } else { Certainty::Ambiguous },
            reason: format!("POSTGRES_{}", server.map_or("TRANSPORT", |it| it.code().code())),
            message: server.map_or_else(|| error.to_string(), |it| it.message().to_owned()),
        }
    })
}
