//! Bulk ingestion: `adbc_ingest`.
//!
//! A table that is created or replaced appears with all of its rows at one index.

use alluvium_engine::{Caller, CopyTable, Error, Fragment, Isolation, Node, Statement, compose};
use arrow_flight::sql::server::PeekableFlightDataStream;
use arrow_flight::sql::{CommandStatementIngest, TableExistsOption, TableNotExistOption};
use futures::StreamExt as _;
use tonic::Status;

use super::catalog::{CATALOG, PUBLIC};
use super::rows::Incoming;
use super::{ACTOR, misuse, refuse_transaction};
use crate::failures::engine_status;

/// Adds the rows that a client sends to a table; makes the table, if that was asked for.
pub(super) async fn take(
    node: &Node,
    asked: CommandStatementIngest,
    messages: PeekableFlightDataStream,
) -> Result<u64, Status> {
    refuse_transaction(asked.transaction_id.as_ref())?;
    if asked.temporary {
        return Err(misuse("temporary tables are not supported"));
    }
    for (kind, name, only) in
        [("catalog", &asked.catalog, CATALOG), ("schema", &asked.schema, PUBLIC)]
    {
        if let Some(name) = name.as_deref().filter(|name| !name.is_empty() && *name != only) {
            let message =
                format!("cannot ingest into {kind} {name:?}: all tables are in {kind} {only:?}");
            return Err(misuse(message));
        }
    }
    let options = asked.table_definition_options.unwrap_or_default();
    let (absent, exists) = (options.if_not_exist(), options.if_exists());
    let failed = |error: Error| engine_status(node, &error);
    let missing = match node.dataset(&asked.table, None).await {
        Ok(_) => None,
        Err(error @ Error::DatasetNotFound { .. }) => Some(error),
        Err(error) => return Err(failed(error)),
    };
    let mut incoming = Incoming::new(messages);
    match (missing, absent, exists) {
        (None, _, TableExistsOption::Append) => {
            let name = &asked.table;
            append(node, name, &mut incoming).await
        }
        (None, _, TableExistsOption::Replace) => {
            make(node, &asked.table, &mut incoming, true).await
        }
        (Some(_), TableNotExistOption::Create, _) => {
            make(node, &asked.table, &mut incoming, false).await
        }
        (Some(error), TableNotExistOption::Fail | TableNotExistOption::Unspecified, _) => {
            Err(failed(error))
        }
        (None, _, TableExistsOption::Fail | TableExistsOption::Unspecified) => {
            let name = asked.table;
            Err(failed(alluvium_engine::StatementFault::TableExists { name }.into()))
        }
    }
}

/// Returns the statement that would add rows with these columns.
fn insert(name: &str, columns: &arrow::datatypes::Schema) -> Statement {
    CopyTable::exact(name, columns.fields().iter().map(|it| it.name().as_str())).insert().into()
}

async fn append(node: &Node, name: &str, incoming: &mut Incoming) -> Result<u64, Status> {
    let failed = |error: Error| engine_status(node, &error);
    let mut appender = node.appender(Caller::named(ACTOR), name, false);
    let (mut intake, mut count) = (None, 0);
    while let Some(batches) = incoming.next().await? {
        for batch in batches {
            let intake = match &mut intake {
                Some(intake) => intake,
                None => {
                    let found = node.intake(&insert(name, &batch.schema())).await;
                    intake.insert(found.map_err(failed)?)
                }
            };
            count += batch.num_rows() as u64;
            let mut slices = node.copied_batches(intake, batch);
            while let Some(rows) = slices.next().await {
                appender.push(rows.map_err(failed)?).await.map_err(failed)?;
            }
        }
    }
    if 0 < count {
        appender.finish().await.map_err(failed)?;
    }
    Ok(count)
}

/// Makes a table with all its rows, in the place of another one if there is one.
async fn make(
    node: &Node,
    name: &str,
    incoming: &mut Incoming,
    replaces: bool,
) -> Result<u64, Status> {
    let failed = |error: Error| engine_status(node, &error);
    let begun = node.begin(Caller::named(ACTOR), Isolation::Snapshot).await;
    let mut transaction = begun.map_err(failed)?.implicit(true);
    if replaces {
        let drop = Statement::from(compose("DROP TABLE {}", [Fragment::name(name)]));
        transaction.execute_prepared(&drop).await.map_err(failed)?;
    }
    let first = incoming.next().await?;
    transaction.create_table(name, &incoming.columns()?).map_err(failed)?;
    let (mut next, mut count) = (first, 0);
    while let Some(batches) = next {
        for batch in batches {
            count += batch.num_rows() as u64;
            transaction.append(name, &batch).map_err(failed)?;
        }
        next = incoming.next().await?;
    }
    transaction.commit().await.map_err(failed)?;
    Ok(count)
}
