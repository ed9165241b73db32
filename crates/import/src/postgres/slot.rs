//! The replication slot and the publication that all tables of a stream share.
//!
//! Both have one name, which is new whenever the slot is. A position includes it, and so can never
//! be continued from another slot. The publication's comment is the LSN of the last snapshot that
//! was copied: a server that was restored to an earlier state has an earlier one.

use std::collections::BTreeSet;
use std::time::Duration;

use alluvium_types::LogWitness;
use xxhash_rust::xxh3::xxh3_64;

use super::catalog::regclass;
use super::connection::{Connection, Mode};
use super::copy::CopyReader;
use super::replication::Replication;
use super::survey::{IS_UNFILTERED, read_consistently};
use crate::position::{lsn_text, parse_lsn};
use crate::source::RowReader;
use crate::{Checkpoint, Error, Opened, Position, Source, StreamRequest};

/// A statement that waits for a lock makes others wait behind it. Autovacuum yields after a second.
const LOCK_TIMEOUT: &str = "SET lock_timeout = '2s'";
/// Whether the server has the bug that loses changes of a table which is published while a
/// transaction writes to it. The releases of May 2025 fixed it.
const NEEDS_LOCK: &str = "SELECT FROM unnest('{130021,140018,150013,160009,170005}'::int[]) fixed \
    WHERE current_setting('server_version_num')::int BETWEEN fixed / 100 * 100 AND fixed - 1";
/// How often a slot in use is checked, and after how many checks its connection is ended.
const IN_USE: (Duration, u32) = (Duration::from_millis(50), 20);

pub(crate) async fn check_privileges(source: &Source) -> Result<(), Error> {
    Connection::open(source, Mode::Replication).await.map(drop)
}

pub(crate) async fn publish(
    source: &Source,
    names: &[String],
    owner: &str,
    serial: u32,
    joined: Option<&Position>,
) -> Result<Position, Error> {
    let mut connection = Connection::open(source, Mode::Replication).await?;
    // Publishing a table without a replica identity would make its updates fail.
    let tables = read_consistently(&mut connection, names, owner).await?.into_iter();
    let tables = tables
        .map(|it| it.map(|it| (it.encoding.oid, it.encoding.name)))
        .collect::<Result<BTreeSet<_>, _>>()?;
    let stream =
        joined.cloned().unwrap_or_else(|| Position::in_slot(0, &format!("{owner}_{serial:08x}")));
    let slot = &stream.origin;
    if joined.is_none() {
        drop_all(&mut connection, owner).await?;
        connection
            .query(&format!("CREATE PUBLICATION {slot} WITH (publish_via_partition_root = true)"))
            .await?;
    }
    connection.query(LOCK_TIMEOUT).await?;
    let needs_lock = joined.is_some() && !connection.query(NEEDS_LOCK).await?.rows.is_empty();
    for (oid, name) in tables {
        let member = format!(
            "SELECT {IS_UNFILTERED} FROM pg_publication p, pg_publication_rel r \
             WHERE pubname = '{slot}' AND prpubid = p.oid AND prrelid = {oid}"
        );
        let remove = match connection.value(&member).await?.as_deref() {
            Some("t") => continue,
            Some(_) => format!("ALTER PUBLICATION {slot} DROP TABLE ONLY {name};"),
            None => String::new(),
        };
        let lock = if needs_lock { format!("LOCK {name} IN SHARE MODE;") } else { String::new() };
        let add = format!("ALTER PUBLICATION {slot} ADD TABLE ONLY {name}");
        connection.query(&format!("BEGIN; {lock} {remove} {add}; COMMIT")).await?;
    }
    Ok(stream)
}

/// Only the creation of a slot yields a snapshot with an exact position, so a stream that has its
/// slot already takes a temporary one. Either waits for the transactions that are running.
pub(crate) async fn snapshot_in(
    source: &Source,
    stream: &Position,
    serial: u32,
) -> Result<(Box<dyn RowReader>, Position), Error> {
    let mut connection = Connection::open(source, Mode::Replication).await?;
    // Otherwise a server that waits would keep the slot after a cancellation. Not every one can.
    drop(connection.query("SET client_connection_check_interval = '2s'").await);
    // The stream ignores row security, so a copy that it would restrict must fail.
    connection.query("SET row_security = off").await?;
    connection.query("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ").await?;
    let temporary = (0 < stream.byte).then(|| format!("{}_{serial:08x}", stream.origin));
    let slot = temporary.as_ref().map_or(stream.origin.clone(), |it| format!("{it} TEMPORARY"));
    let create = format!("CREATE_REPLICATION_SLOT {slot} LOGICAL pgoutput USE_SNAPSHOT");
    let lsn = connection.texts(&create).await?.pop().and_then(|[_, lsn]| parse_lsn(&lsn));
    let lsn = lsn.ok_or_else(|| Error::connection("the new slot has no position"))?;
    if let Some(slot) = temporary {
        connection.query(&format!("SELECT pg_drop_replication_slot('{slot}')")).await?;
    }
    connection.query(&format!("{LOCK_TIMEOUT}; SAVEPOINT unlocked")).await?;
    Ok((
        Box::new(CopyReader { connection, query: String::new() }),
        Position::in_slot(lsn, &stream.origin),
    ))
}

/// Returns a hash of the system identifier and the timeline, and the end of the log.
async fn identify(connection: &mut Connection) -> Result<(u64, u64), Error> {
    let [system, timeline, end] =
        connection.texts("IDENTIFY_SYSTEM").await?.pop().unwrap_or_default();
    let end = parse_lsn(&end).ok_or_else(|| Error::connection("the server has no position"))?;
    Ok((xxh3_64(format!("{system} {timeline}").as_bytes()), end))
}

pub(crate) async fn witness(source: &Source, position: &Position) -> Result<LogWitness, Error> {
    let mut connection = Connection::open(source, Mode::Replication).await?;
    let (slot, lsn) = (&position.origin, lsn_text(position.byte));
    connection.query(&format!("COMMENT ON PUBLICATION {slot} IS '{lsn}'")).await?;
    Ok(LogWitness {
        log: identify(&mut connection).await?.0,
        snapshot: position.byte,
        transaction: None,
    })
}

pub(crate) async fn changes(source: &Source, request: StreamRequest) -> Result<Opened, Error> {
    let mut connection = Connection::open(source, Mode::Replication).await?;
    let (log, end) = identify(&mut connection).await?;
    let newest = request.tables.iter().map(|(_, it)| it).max_by_key(|it| it.witness.snapshot);
    let slot = newest.map(|it| it.position.origin.clone()).unwrap_or_default();
    await_unused(&mut connection, &slot).await?;
    let state = format!(
        "SELECT confirmed_flush_lsn, obj_description(p.oid, 'pg_publication') \
         FROM pg_replication_slots, pg_publication p \
         WHERE slot_name = '{slot}' AND pubname = slot_name AND wal_status <> 'lost'"
    );
    let [confirmed, copied] =
        connection.texts(&state).await?.pop().unwrap_or_default().map(|it| parse_lsn(&it));
    let confirmed = confirmed.unwrap_or(u64::MAX);
    // The server would silently start after a position that is below the confirmed one.
    let is_kept = |Checkpoint { position, witness }: &Checkpoint| {
        position.origin == slot
            && witness.log == log
            && (confirmed..=end).contains(&position.byte)
            && Some(witness.snapshot) <= copied
    };
    let lost: Vec<_> =
        (0..request.tables.len()).filter(|at| !is_kept(&request.tables[*at].1)).collect();
    if !lost.is_empty() {
        return Ok(Opened::Lost(lost));
    }
    let start = Position::in_slot(confirmed, &slot);
    Ok(Opened::Stream(Box::new(Replication::start(connection, request, start).await?)))
}

/// Waits for the end of an earlier stream, which could still advance the slot.
async fn await_unused(connection: &mut Connection, slot: &str) -> Result<(), Error> {
    let user = format!("FROM pg_replication_slots WHERE slot_name = '{slot}' AND active");
    for checks in 0..10 * IN_USE.1 {
        let select = if checks == IN_USE.1 { "pg_terminate_backend(active_pid)" } else { "1" };
        if connection.value(&format!("SELECT {select} {user}")).await?.is_none() {
            return Ok(());
        }
        tokio::time::sleep(IN_USE.0).await;
    }
    Err(Error::busy(format!("replication slot {slot} is in use")))
}

pub(crate) async fn retain(source: &Source, names: &[String], owner: &str) -> Result<(), Error> {
    if names.is_empty() {
        return drop_all(&mut Connection::open(source, Mode::Replication).await?, owner).await;
    }
    let mut connection = Connection::open(source, Mode::Queries).await?;
    let kept = names.iter().map(|name| regclass(name)).collect::<Vec<_>>().join(", ");
    let removals = format!(
        "SELECT format('ALTER PUBLICATION %I DROP TABLE ONLY %s', pubname, prrelid::regclass) \
         FROM pg_publication p, pg_publication_rel WHERE starts_with(pubname, '{owner}_') \
         AND prpubid = p.oid AND (prrelid = ANY (ARRAY[{kept}]::oid[])) IS NOT TRUE"
    );
    connection.query(LOCK_TIMEOUT).await?;
    run_each(&mut connection, &removals).await
}

async fn drop_all(connection: &mut Connection, owner: &str) -> Result<(), Error> {
    let slots = format!(
        "SELECT format('DROP_REPLICATION_SLOT %s WAIT', slot_name), pg_terminate_backend(active_pid) \
         FROM pg_replication_slots WHERE starts_with(slot_name, '{owner}_')"
    );
    run_each(connection, &slots).await?;
    let publications = format!(
        "SELECT format('DROP PUBLICATION %I', pubname) FROM pg_publication \
         WHERE starts_with(pubname, '{owner}_')"
    );
    run_each(connection, &publications).await
}

/// Runs the statements that a query returns. Another node may be running them too.
async fn run_each(connection: &mut Connection, query: &str) -> Result<(), Error> {
    for statement in connection.values(query).await? {
        match connection.query(&statement).await {
            Err(error) if connection.values(query).await?.contains(&statement) => {
                return Err(error);
            }
            Ok(_) | Err(_) => {}
        }
    }
    Ok(())
}
