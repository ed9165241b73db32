//! PostgreSQL: snapshots with `COPY`, and changes through logical replication with `pgoutput`.
//!
//! A followed position is `LSN in slot NAME`. Each snapshot has a slot and a publication of a new
//! name, so a position can never be continued from the slot of another snapshot.

use catalog::Relation;
use connection::{Connection, Mode};
use copy::CopyReader;
use replication::Replication;

use crate::{ChangeStream, Description, Error, Selection, Snapshot, Source};

mod array;
mod catalog;
mod connection;
mod copy;
mod replication;
mod standby;
mod tls;

pub(crate) use array::parse_array;

const IN_SLOT: &str = " in slot ";

fn identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Every connection sets `standard_conforming_strings`.
fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// Returns the LSN and the slot of a position.
fn parts_of(position: &str) -> (&str, &str) {
    position.split_once(IN_SLOT).unwrap_or(("0/0", ""))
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

pub(crate) async fn describe_followed(source: &Source, table: &str) -> Result<Description, Error> {
    let mut connection = Connection::open(source, Mode::Replication).await?;
    Ok(Relation::find(&mut connection, table).await?.followed(&mut connection).await?.description)
}

pub(crate) async fn snapshot_to_follow(
    source: &Source,
    table: &str,
    (owner, serial): (&str, u32),
) -> Result<Snapshot, Error> {
    let mut connection = Connection::open(source, Mode::Replication).await?;
    drop_all(&mut connection, owner).await?;
    let relation = Relation::find(&mut connection, table).await?;
    // Publishing a table without a replica identity would make its updates fail.
    relation.followed(&mut connection).await?;
    let (slot, name) = (format!("{owner}_{serial:08x}"), &relation.name);
    let options = "publish_via_partition_root = true";
    connection
        .query(&format!("CREATE PUBLICATION {slot} FOR TABLE ONLY {name} WITH ({options})"))
        .await?;
    // The stream ignores row security, so a copy that it would restrict must fail.
    connection.query("SET row_security = off").await?;
    connection.query("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ").await?;
    let create = format!("CREATE_REPLICATION_SLOT {slot} LOGICAL pgoutput USE_SNAPSHOT");
    let created = connection.query(&create).await?.rows;
    let lsn = created.first().and_then(|row| row.get(1)?.as_ref());
    let lsn = lsn.ok_or_else(|| Error::connection("the new slot has no position"))?;
    let description = relation.followed(&mut connection).await?.description;
    let columns: Vec<_> = description.columns.iter().map(|it| identifier(&it.name)).collect();
    let query = format!("SELECT {} FROM {name}", columns.join(", "));
    let position = Some(format!("{lsn}{IN_SLOT}{slot}"));
    Ok(Snapshot { description, position, rows: Box::new(CopyReader { connection, query }) })
}

pub(crate) async fn check(
    source: &Source,
    table: &str,
    position: &str,
) -> Result<Option<Description>, Error> {
    let mut connection = Connection::open(source, Mode::Queries).await?;
    let relation = Relation::find(&mut connection, table).await?;
    let (lsn, slot) = parts_of(position);
    let (lsn, slot, oid) = (literal(lsn), literal(slot), relation.oid);
    // The server would silently start after a position that is below the confirmed one. A row filter
    // or column list, which older versions lack, hides changes and can make the source's fail.
    let has_changes = format!(
        "SELECT 1 FROM pg_replication_slots, pg_publication p, pg_publication_rel r \
         WHERE slot_name = {slot} AND wal_status <> 'lost' AND confirmed_flush_lsn <= {lsn} \
         AND p.pubname = {slot} AND r.prpubid = p.oid AND r.prrelid = {oid} \
         AND pubinsert AND pubupdate AND pubdelete AND pubtruncate \
         AND coalesce(to_jsonb(r) ->> 'prqual', to_jsonb(r) ->> 'prattrs') IS NULL"
    );
    match connection.value(&has_changes).await? {
        Some(_) => Ok(Some(relation.followed(&mut connection).await?.description)),
        None => Ok(None),
    }
}

pub(crate) async fn changes(
    source: &Source,
    table: &str,
    position: &str,
) -> Result<(Description, Box<dyn ChangeStream>), Error> {
    let mut connection = Connection::open(source, Mode::Replication).await?;
    let followed = Relation::find(&mut connection, table).await?.followed(&mut connection).await?;
    let description = followed.description.clone();
    Ok((description, Box::new(Replication::start(connection, followed, position).await?)))
}

pub(crate) async fn release(source: &Source, owner: &str) -> Result<(), Error> {
    drop_all(&mut Connection::open(source, Mode::Replication).await?, owner).await
}

async fn drop_all(connection: &mut Connection, owner: &str) -> Result<(), Error> {
    let prefix = literal(&format!("{owner}_"));
    let slots = format!(
        "SELECT slot_name, pg_terminate_backend(active_pid) FROM pg_replication_slots \
         WHERE starts_with(slot_name, {prefix})"
    );
    for slot in connection.values(&slots).await? {
        match connection.query(&format!("DROP_REPLICATION_SLOT {slot} WAIT")).await {
            // Another node may be dropping it too.
            Err(error) if connection.values(&slots).await?.contains(&slot) => return Err(error),
            Ok(_) | Err(_) => {}
        }
    }
    let publications =
        format!("SELECT pubname FROM pg_publication WHERE starts_with(pubname, {prefix})");
    for name in connection.values(&publications).await? {
        match connection.query(&format!("DROP PUBLICATION {}", identifier(&name))).await {
            Err(error) if connection.values(&publications).await?.contains(&name) => {
                return Err(error);
            }
            Ok(_) | Err(_) => {}
        }
    }
    Ok(())
}
