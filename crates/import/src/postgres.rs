//! PostgreSQL: snapshots with `COPY`, and changes through logical replication with `pgoutput`.

mod array;
mod catalog;
mod connection;
mod copy;
mod replication;
mod slot;
mod standby;
mod survey;
mod tls;

use crate::postgres::catalog::Relation;
use crate::postgres::connection::{Connection, Mode};
use crate::postgres::copy::CopyReader;
use crate::source::{Selection, Snapshot};
use crate::{Description, Error, Source};

pub(crate) use array::parse_array;
pub(crate) use slot::{changes, check_privileges, publish, retain, snapshot_in, witness};
pub(crate) use survey::{Encoding, list, survey};

fn identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Every connection sets `standard_conforming_strings`.
fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

pub(crate) async fn snapshot(source: &Source, selection: &Selection) -> Result<Snapshot, Error> {
    let mut connection = Connection::open(source, Mode::Queries).await?;
    // `COPY` is one statement, so it has one snapshot. It takes that after the description has
    // locked the tables, and so cannot miss the rows of a table that was rewritten meanwhile.
    connection.query("BEGIN READ ONLY ISOLATION LEVEL READ COMMITTED").await?;
    let (description, query) = match selection {
        Selection::Table(table) => {
            let relation = Relation::find(&mut connection, table).await?;
            let query = format!("SELECT * FROM {}", relation.name);
            let description = catalog::describe(&mut connection, &query).await?;
            (Description { key: relation.key(&mut connection).await?, ..description }, query)
        }
        Selection::Query(query) => {
            // The line break ends a comment.
            let query = format!("{}\n", query.trim_end().trim_end_matches(';'));
            (catalog::describe(&mut connection, &query).await?, query)
        }
    };
    let lsn = "SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() \
               ELSE pg_current_wal_lsn() END";
    let position = connection.value(lsn).await?;
    Ok(Snapshot { description, position, rows: Box::new(CopyReader { connection, query }) })
}
