//! The check that a binlog is still the one in which a position was reached.
//!
//! After a reset or a restore, a server uses file names, offsets and even GTIDs again. A witness
//! therefore has the creation time of the file, and a hash of the last GTID event with its time.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use alluvium_types::LogWitness;
use futures::StreamExt as _;
use mysql_async::binlog::EventType;
use mysql_async::binlog::events::Event;
use mysql_async::prelude::Queryable as _;
use mysql_async::{BinlogStream, BinlogStreamRequest};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::binlog::Binlog;
use super::{connect_for, server_of, survey};
use crate::limits::EVENT_BYTES_MAX;
use crate::{Checkpoint, Error, Opened, Position, Source, StreamRequest};

/// The server cannot send its log from the position.
const CANNOT_READ_LOG: u16 = 1236;
/// The events that begin a transaction: MySQL's plain, anonymous and tagged GTID, and MariaDB's.
const GTID_EVENTS: [u8; 4] = [33, 34, 42, 162];

/// Returns the offset and the hash of a GTID event.
pub(super) fn transaction_of(event: &Event) -> Option<(u64, u64)> {
    let header = Some(event.header()).filter(|it| GTID_EVENTS.contains(&it.event_type_raw()))?;
    let start = header.log_pos().checked_sub(header.event_size())?;
    Some((start.into(), xxh3_64_with_seed(event.data(), header.timestamp().into())))
}

/// Requests the binlog. A probe ends where the log does. `serial` becomes the id of the replica, and
/// a server disconnects an earlier one with the same id.
async fn dump(
    source: &Source,
    from: &Position,
    serial: u32,
    is_probe: bool,
) -> Result<BinlogStream, Error> {
    let mut connection = connect_for(source, EVENT_BYTES_MAX).await?;
    if server_of(&mut connection).await? != from.origin {
        return Err(Error::connection("another server has responded"));
    }
    let settings = "SET @master_heartbeat_period = 1000000000, \
        @source_heartbeat_period = 1000000000, @mariadb_slave_capability = 4";
    connection.query_drop(settings).await?;
    let request = BinlogStreamRequest::new(serial | 1 << 31)
        .with_filename(from.file.as_bytes())
        .with_pos(from.byte);
    Ok(connection
        .get_binlog_stream(if is_probe { request.with_non_blocking() } else { request })
        .await?)
}

pub(super) fn is_unreadable(error: &mysql_async::Error) -> bool {
    matches!(error, mysql_async::Error::Server(error) if error.code == CANNOT_READ_LOG)
}

/// Returns `None` where the log ends, or cannot be read.
async fn next(probe: &mut BinlogStream) -> Result<Option<Event>, Error> {
    Ok(probe.next().await.filter(|it| !it.as_ref().is_err_and(is_unreadable)).transpose()?)
}

/// Returns the creation time of the file that a probe starts in.
async fn created_at(probe: &mut BinlogStream) -> Result<Option<u64>, Error> {
    while let Some(event) = next(probe).await? {
        if event.header().event_type_raw() == EventType::FORMAT_DESCRIPTION_EVENT as u8 {
            return Ok(Some(event.header().timestamp().into()));
        }
    }
    Ok(None)
}

pub(crate) async fn witness(
    source: &Source,
    position: &Position,
    serial: u32,
) -> Result<LogWitness, Error> {
    let log = created_at(&mut dump(source, position, serial, true).await?).await?;
    let log = log.ok_or_else(|| Error::busy(format!("cannot read the binlog at {position}")))?;
    Ok(LogWitness { log, ..LogWitness::default() })
}

pub(crate) async fn check_privileges(source: &Source, serial: u32) -> Result<(), Error> {
    let mut connection = super::connect(source).await?;
    let end = survey::end(&mut connection).await?;
    connection.disconnect().await?;
    witness(source, &end, serial).await.map(drop)
}

async fn is_kept(
    source: &Source,
    Checkpoint { position, witness }: &Checkpoint,
    serial: u32,
) -> Result<bool, Error> {
    // A server refuses an offset beyond the end of the file.
    if created_at(&mut dump(source, position, serial, true).await?).await? != Some(witness.log) {
        return Ok(false);
    }
    let Some((byte, _)) = witness.transaction else { return Ok(true) };
    let mut probe =
        dump(source, &Position { byte, ..position.clone() }, serial.wrapping_add(1), true).await?;
    created_at(&mut probe).await?;
    while let Some(event) = next(&mut probe).await? {
        // Events that are not in the file have no position.
        if 0 < event.header().log_pos() {
            return Ok(transaction_of(&event) == witness.transaction);
        }
    }
    Ok(false)
}

pub(crate) async fn changes(source: &Source, request: StreamRequest) -> Result<Opened, Error> {
    let mut newest_first: Vec<_> = request.tables.iter().map(|(_, it)| it).enumerate().collect();
    newest_first.sort_by_key(|(_, it)| Reverse(it.position.offset()));
    // The newest checkpoint in a file stands for the earlier ones.
    let (mut files, mut lost, mut serial) = (BTreeMap::new(), Vec::new(), request.serial);
    for (table, checkpoint) in &newest_first {
        let file = (&checkpoint.position.file, checkpoint.witness.log);
        serial = serial.wrapping_add(2);
        let is_kept = match files.get(&file) {
            Some(known) => *known,
            None => is_kept(source, checkpoint, serial).await?,
        };
        files.insert(file, is_kept);
        lost.extend((!is_kept).then_some(*table));
    }
    let Some((_, oldest)) = newest_first.pop().filter(|_| lost.is_empty()) else {
        return Ok(Opened::Lost(lost));
    };
    let (stream, start) =
        (dump(source, &oldest.position, request.serial, false).await?, oldest.clone());
    Ok(Opened::Stream(Box::new(Binlog::new(stream, request, start))))
}
