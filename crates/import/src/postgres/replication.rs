//! A logical replication stream, with the messages of `pgoutput` version 1.
//!
//! PostgreSQL takes a stream for a synchronous standby only while it reports a flush position. That
//! is also what advances the slot, so a position is reported once, and withdrawn in the same write.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut, TryGetError};
use postgres_protocol::message::backend::Message;
use postgres_protocol::message::frontend;

use super::catalog::Followed;
use super::connection::Connection;
use super::{IN_SLOT, parts_of};
use crate::changes::Cell;
use crate::source::Pending;
use crate::{ChangeStream, Commit, Error, Event};

/// From 1970 to 2000, where PostgreSQL's clock starts.
const EPOCH_MS: u64 = 946_684_800_000;

pub(super) struct Replication {
    connection: Connection,
    table: Followed,
    key_positions: Vec<usize>,
    slot: String,
    /// Every transaction that commits below this has been reported.
    lsn: u64,
    /// The last position that was acknowledged, or else the first.
    acknowledged: u64,
    /// The transaction that is being received.
    open: Option<Commit>,
    /// Whether the next changes are of this table. Those of its partitions are announced too.
    is_announced: bool,
}

/// Why a message cannot be applied.
enum Stop {
    Reload(&'static str),
    Malformed,
}

impl From<TryGetError> for Stop {
    fn from(_: TryGetError) -> Self {
        Self::Malformed
    }
}

fn lsn_of(position: &str) -> u64 {
    let (high, low) = parts_of(position).0.split_once('/').unwrap_or_default();
    let half = |text| u64::from(u32::from_str_radix(text, 16).unwrap_or(0));
    half(high) << 32 | half(low)
}

impl Replication {
    pub(super) async fn start(
        mut connection: Connection,
        table: Followed,
        position: &str,
    ) -> Result<Self, Error> {
        let (lsn, slot) = parts_of(position);
        let options = format!("proto_version '1', publication_names '{slot}'");
        let start = format!("START_REPLICATION SLOT {slot} LOGICAL {lsn} ({options})");
        connection.send(|out| frontend::query(&start, out)).await?;
        let (key_positions, slot) = (table.description.key_positions(), slot.to_owned());
        let lsn = lsn_of(position);
        Ok(Self {
            connection,
            table,
            key_positions,
            slot,
            lsn,
            acknowledged: lsn,
            open: None,
            is_announced: false,
        })
    }

    fn advance(&mut self, lsn: u64) -> String {
        self.lsn = self.lsn.max(lsn);
        format!("{:X}/{:X}{IN_SLOT}{}", self.lsn >> 32, self.lsn & 0xffff_ffff, self.slot)
    }

    fn take(&mut self, mut data: Bytes) -> Result<Option<Event>, Stop> {
        let (tag, lsn) = (data.try_get_u8()?, data.try_get_u64()?);
        if tag == b'k' {
            // A keepalive. Within a transaction its position may be past the commit.
            let position = self.advance(if self.open.is_none() { lsn } else { 0 });
            return Ok(Some(Commit::default().end(position, None)));
        }
        // The end of the server's log, and its time.
        data.try_get_u128()?;
        match data.try_get_u8()? {
            b'B' => self.open = Some(Commit::default()),
            b'C' => {
                let (_flags, _start) = (data.try_get_u8()?, data.try_get_u64()?);
                let (end, at_us) = (data.try_get_u64()?, data.try_get_u64()?);
                let mut commit = self.open.take().ok_or(Stop::Malformed)?;
                return Ok(Some(commit.end(self.advance(end), Some(EPOCH_MS + at_us / 1_000))));
            }
            b'R' => self.check_relation(data)?,
            b'T' => self.open.as_mut().ok_or(Stop::Malformed)?.truncate(),
            kind @ (b'I' | b'U' | b'D') => self.change(kind, data)?,
            // Origins and the names of types.
            _ => {}
        }
        Ok(None)
    }

    /// Compares the columns that the following changes have with those that were described.
    fn check_relation(&mut self, mut data: Bytes) -> Result<(), Stop> {
        if data.try_get_u32()? != self.table.oid {
            return Ok(());
        }
        let (_schema, _name, _identity) =
            (string(&mut data)?, string(&mut data)?, data.try_get_u8()?);
        let Followed { description, types, .. } = &self.table;
        let mut is_same = usize::from(data.try_get_u16()?) == types.len();
        for (at, (column, declared)) in description.columns.iter().zip(types).enumerate() {
            is_same = is_same
                && (data.try_get_u8()? & 1 == 1 || !self.key_positions.contains(&at))
                && string(&mut data)? == column.name
                && (data.try_get_u32()?, data.try_get_i32()?) == *declared;
        }
        self.is_announced = true;
        is_same.then_some(()).ok_or(Stop::Reload("the definition of the table has changed"))
    }

    fn change(&mut self, kind: u8, mut data: Bytes) -> Result<(), Stop> {
        if data.try_get_u32()? != self.table.oid || !self.is_announced {
            return Err(Stop::Reload("the publication has another table"));
        }
        let (mut before, mut after) = (None, None);
        while data.has_remaining() {
            let image = if data.try_get_u8()? == b'N' { &mut after } else { &mut before };
            let row = tuple(&mut data)?;
            *image = Some(row).filter(|row| row.len() == self.table.types.len());
        }
        if (kind == b'D' && before.is_none()) || (kind != b'D' && after.is_none()) {
            return Err(Stop::Malformed);
        }
        for (new, old) in after.iter_mut().flatten().zip(before.iter().flatten()) {
            if let (Cell::Unchanged(_), Cell::Text(_)) = (&new, old) {
                new.clone_from(old);
            }
        }
        let commit = self.open.as_mut().ok_or(Stop::Malformed)?;
        commit.add(&self.key_positions, before.as_deref(), after).map_err(Stop::Reload)
    }
}

fn string(data: &mut Bytes) -> Result<String, Stop> {
    let length = data.iter().position(|byte| *byte == 0).ok_or(Stop::Malformed)?;
    Ok(String::from_utf8_lossy(&data.split_to(length + 1)[..length]).into_owned())
}

fn tuple(data: &mut Bytes) -> Result<Vec<Cell>, Stop> {
    let count = data.try_get_u16()?;
    let cell = |_| match data.try_get_u8()? {
        b'n' => Ok(Cell::Null),
        b'u' => Ok(Cell::Unchanged(Vec::new())),
        b't' => {
            let length = data.try_get_u32()? as usize;
            let text = data.get(..length).and_then(|text| std::str::from_utf8(text).ok());
            let text = text.ok_or(Stop::Malformed)?.to_owned();
            data.advance(length);
            Ok(Cell::Text(text))
        }
        _ => Err(Stop::Malformed),
    };
    (0..count).map(cell).collect()
}

impl ChangeStream for Replication {
    fn next(&mut self) -> Pending<'_, Event> {
        Box::pin(async move {
            loop {
                let Message::CopyData(body) = self.connection.receive().await? else {
                    return Err(Error::connection("the server ended the replication stream"));
                };
                match self.take(body.into_bytes()) {
                    Ok(None) => {}
                    Ok(Some(event)) => return Ok(event),
                    Err(Stop::Reload(reason)) => return Ok(Event::Reload(reason)),
                    Err(Stop::Malformed) => {
                        return Err(Error::connection("the server sent a malformed change"));
                    }
                }
            }
        })
    }

    fn acknowledge<'a>(&'a mut self, position: &'a str) -> Pending<'a, ()> {
        let (received, flushed) = (self.lsn, lsn_of(position));
        let is_new = std::mem::replace(&mut self.acknowledged, flushed) < flushed;
        Box::pin(self.connection.send(move |out| {
            if is_new {
                put_status(out, (0, flushed), false)?;
            }
            // A server that shuts down waits until all that it has sent is received.
            put_status(out, (received, 0), true)
        }))
    }
}

/// Writes a standby status update, in which zero stands for no position.
fn put_status(
    out: &mut BytesMut,
    (received, flushed): (u64, u64),
    wants_keepalive: bool,
) -> std::io::Result<()> {
    let mut status = vec![b'r'];
    // Nothing is applied, and there is no time.
    [received, flushed, 0, 0].into_iter().for_each(|field| status.put_u64(field));
    status.put_u8(wants_keepalive.into());
    frontend::CopyData::new(status.as_slice()).map(|message| message.write(out))
}
