//! A logical replication stream, with the messages of `pgoutput` version 1.
//!
//! PostgreSQL takes a stream for a synchronous standby only while it reports a flush position. That
//! is also what advances the slot, so a position is reported once, and withdrawn in the same write.
//!
//! A stream starts at the slot's confirmed position, and so repeats transactions that tables have
//! already. A server that was restored with its slot is recognized by them: it lacks a table's last
//! transaction, or has a later one that the table lacks.

use alluvium_types::LogWitness;
use bytes::{Buf as _, BufMut as _, Bytes, BytesMut, TryGetError};
use postgres_protocol::message::backend::Message;
use postgres_protocol::message::frontend;

use super::Encoding;
use super::connection::Connection;
use crate::changes::Cell;
use crate::position::lsn_text;
use crate::source::Pending;
use crate::{
    ChangeStream, Checkpoint, Commit, Description, Error, Event, Followed, LogOffset, Position,
    StreamRequest, Verdict,
};

/// From 1970 to 2000, where PostgreSQL's clock starts.
const EPOCH_MS: u64 = 946_684_800_000;

const REDEFINED: Verdict = Verdict::Stale("the definition of the table has changed");
const RESTORED: Verdict = Verdict::Stale("the source was restored to an earlier state");

pub(super) struct Replication {
    connection: Connection,
    tables: Vec<Table>,
    described_at: u64,
    /// Every transaction that commits below this has been reported.
    position: Position,
    /// The last position that was acknowledged, or else the first.
    acknowledged: u64,
    /// The transaction that is being received.
    open: Option<Commit>,
    /// Whether it does not fit a description.
    is_redefined: bool,
    /// The last relation that was announced. It is the partition of the next change, if that names
    /// another one.
    announced: Option<Relation>,
}

struct Table {
    description: Description,
    encoding: Encoding,
    key_positions: Vec<usize>,
    start: Checkpoint,
    /// The transaction of its witness, until the stream has repeated it.
    expected: Option<(u64, u64)>,
    /// Whether its changes have the described columns.
    is_readable: bool,
}

/// The columns of the following changes: whether each identifies a row, its name and its type.
struct Relation {
    oid: u32,
    columns: Vec<(bool, String, (u32, i32))>,
}

impl Relation {
    fn parse(data: &mut Bytes) -> Result<Self, Malformed> {
        let (oid, _schema, _name, _identity) =
            (data.try_get_u32()?, string(data)?, string(data)?, data.try_get_u8()?);
        let columns = (0..data.try_get_u16()?).map(|_| {
            Ok((
                data.try_get_u8()? & 1 == 1,
                string(data)?,
                (data.try_get_u32()?, data.try_get_i32()?),
            ))
        });
        Ok(Self { oid, columns: columns.collect::<Result<_, Malformed>>()? })
    }

    fn has_key_of(&self, table: &Description) -> bool {
        table
            .key
            .iter()
            .all(|key| self.columns.iter().any(|(identifies, name, _)| *identifies && name == key))
    }
}

struct Malformed;

impl From<TryGetError> for Malformed {
    fn from(_: TryGetError) -> Self {
        Self
    }
}

impl Replication {
    pub(super) async fn start(
        mut connection: Connection,
        request: StreamRequest,
        position: Position,
    ) -> Result<Self, Error> {
        let (lsn, slot) = (position.byte, &position.origin);
        let options = format!("proto_version '1', publication_names '{slot}'");
        let start = format!("START_REPLICATION SLOT {slot} LOGICAL {} ({options})", lsn_text(lsn));
        connection.send(|out| frontend::query(&start, out)).await?;
        let table = |(Followed { description, encoding, .. }, start): (Followed, Checkpoint)| {
            let crate::source::Encoding::Postgres(encoding) = encoding else {
                unreachable!("a source has described its own table")
            };
            let (key_positions, expected) = (
                description.key_positions(),
                start.witness.transaction.filter(|(end, _)| lsn < *end),
            );
            Table { description, encoding, key_positions, start, expected, is_readable: false }
        };
        Ok(Self {
            connection,
            tables: request.tables.into_iter().map(table).collect(),
            described_at: request.described_at.1,
            position,
            acknowledged: lsn,
            open: None,
            is_redefined: false,
            announced: None,
        })
    }

    /// Takes a message, or only the start of one that is too large.
    fn take(&mut self, mut data: Bytes, is_whole: bool) -> Result<Option<Event>, Malformed> {
        let (tag, lsn) = (data.try_get_u8()?, data.try_get_u64()?);
        if tag == b'k' {
            // A keepalive. Within a transaction its position may be past the commit.
            return Ok(Some(self.end(
                Commit::default(),
                if self.open.is_none() { lsn } else { 0 },
                None,
            )));
        }
        // The end of the server's log, and its time.
        data.try_get_u128()?;
        match data.try_get_u8()? {
            b'B' => self.open = Some(Commit::default()),
            b'C' => {
                let (_flags, _start) = (data.try_get_u8()?, data.try_get_u64()?);
                let (end, at_us) = (data.try_get_u64()?, data.try_get_u64()?);
                let commit = self.open.take().ok_or(Malformed)?;
                if std::mem::take(&mut self.is_redefined) && self.described_at < end {
                    return Ok(Some(Event::Redefined));
                }
                return Ok(Some(self.end(commit, end, Some(at_us))));
            }
            b'R' => self.announce(Relation::parse(&mut data)?),
            b'T' => self.truncate(data)?,
            kind @ (b'I' | b'U' | b'D') => {
                let oid = data.try_get_u32()?;
                self.change(oid, is_whole.then_some((kind, data)))?;
            }
            // Origins and the names of types.
            _ => {}
        }
        Ok(None)
    }

    /// Completes a transaction, without the tables that have it already.
    fn end(&mut self, mut commit: Commit, lsn: u64, at_us: Option<u64>) -> Event {
        let transaction = at_us.map(|at_us| (lsn, at_us));
        for (at, table) in self.tables.iter_mut().enumerate() {
            let Checkpoint { position, witness } = &table.start;
            let mut is_restored = table
                .expected
                .take_if(|(end, _)| *end <= lsn)
                .is_some_and(|it| Some(it) != transaction);
            if lsn <= position.byte {
                let last = witness.transaction.map_or(witness.snapshot, |(end, _)| end);
                is_restored |= commit.tables.remove(&at).is_some() && last < lsn;
            } else if let Some(own) = commit.tables.get_mut(&at) {
                own.witness = Some(LogWitness { transaction, ..*witness });
            }
            if is_restored {
                commit.table(at).verdict = RESTORED;
            }
        }
        self.position.byte = self.position.byte.max(lsn);
        Event::Commit(Commit {
            position: self.position.clone(),
            at_ms: at_us.map(|it| EPOCH_MS + it / 1_000),
            ..commit
        })
    }

    fn announce(&mut self, relation: Relation) {
        for table in self.tables.iter_mut().filter(|it| it.encoding.oid == relation.oid) {
            let names = table.description.columns.iter().map(|it| &it.name);
            table.is_readable = names.eq(relation.columns.iter().map(|it| &it.1))
                && relation.has_key_of(&table.description);
            // The text of a value from before a widening is also one of the wider type.
            self.is_redefined |= !table.is_readable
                || !table.encoding.types.iter().eq(relation.columns.iter().map(|it| &it.2));
        }
        self.announced = Some(relation);
    }

    fn truncate(&mut self, mut data: Bytes) -> Result<(), Malformed> {
        let (commit, count, _options) =
            (self.open.as_mut().ok_or(Malformed)?, data.try_get_u32()?, data.try_get_u8()?);
        self.announced = None;
        for _ in 0..count {
            let oid = data.try_get_u32()?;
            (0..self.tables.len())
                .filter(|at| self.tables[*at].encoding.oid == oid)
                .for_each(|at| commit.truncate(at));
        }
        Ok(())
    }

    /// Takes a changed row, or `None` for one that is too large.
    fn change(&mut self, oid: u32, row: Option<(u8, Bytes)>) -> Result<(), Malformed> {
        let commit = self.open.as_mut().ok_or(Malformed)?;
        let partition = self.announced.take().filter(|it| it.oid != oid);
        for at in (0..self.tables.len()).filter(|at| {
            partition.as_ref().is_some_and(|it| it.oid == self.tables[*at].encoding.oid)
        }) {
            commit.table(at).verdict =
                Verdict::Stale("its changes were sent as those of its parent");
        }
        for (at, table) in self.tables.iter().enumerate().filter(|(_, it)| it.encoding.oid == oid) {
            // A partition may have come and gone, or had another replica identity, between surveys.
            if partition.as_ref().is_some_and(|it| {
                !table.encoding.partitions.contains(&it.oid) || !it.has_key_of(&table.description)
            }) {
                self.is_redefined = true;
                commit
                    .table(at)
                    .verdict
                    .raise(Verdict::Suspect("a partition was removed or altered"));
            }
            match row.clone() {
                None => commit.table(at).verdict = Verdict::Stale("a row is too large"),
                Some(_) if !table.is_readable => commit.table(at).verdict = REDEFINED,
                Some((kind, data)) => {
                    let [before, after] = images(kind, data, table.encoding.types.len())?;
                    commit.add(at, &table.key_positions, before.as_deref(), after);
                }
            }
        }
        Ok(())
    }
}

/// Returns a row before and after its change.
fn images(kind: u8, mut data: Bytes, width: usize) -> Result<[Option<Vec<Cell>>; 2], Malformed> {
    let (mut before, mut after) = (None, None);
    while data.has_remaining() {
        let image = if data.try_get_u8()? == b'N' { &mut after } else { &mut before };
        *image = Some(tuple(&mut data)?).filter(|row| row.len() == width);
    }
    if (kind == b'D' && before.is_none()) || (kind != b'D' && after.is_none()) {
        return Err(Malformed);
    }
    for (new, old) in after.iter_mut().flatten().zip(before.iter().flatten()) {
        if let (Cell::Unchanged(_), Cell::Text(_)) = (&new, old) {
            new.clone_from(old);
        }
    }
    Ok([before, after])
}

fn string(data: &mut Bytes) -> Result<String, Malformed> {
    let length = data.iter().position(|byte| *byte == 0).ok_or(Malformed)?;
    Ok(String::from_utf8_lossy(&data.split_to(length + 1)[..length]).into_owned())
}

fn tuple(data: &mut Bytes) -> Result<Vec<Cell>, Malformed> {
    let count = data.try_get_u16()?;
    let cell = |_| match data.try_get_u8()? {
        b'n' => Ok(Cell::Null),
        b'u' => Ok(Cell::Unchanged(Vec::new())),
        b't' => {
            let length = data.try_get_u32()? as usize;
            let text = data.get(..length).and_then(|text| std::str::from_utf8(text).ok());
            let text = text.ok_or(Malformed)?.to_owned();
            data.advance(length);
            Ok(Cell::Text(text))
        }
        _ => Err(Malformed),
    };
    (0..count).map(cell).collect()
}

impl ChangeStream for Replication {
    fn next(&mut self) -> Pending<'_, Event> {
        Box::pin(async move {
            loop {
                let taken = match self.connection.receive().await {
                    Ok(Message::CopyData(body)) => self.take(body.into_bytes(), true),
                    Ok(_) => {
                        return Err(Error::connection("the server ended the replication stream"));
                    }
                    Err(error) => {
                        let head = self.connection.oversized.take().ok_or(error)?;
                        self.take(head, false)
                    }
                };
                match taken {
                    Ok(None) => {}
                    Ok(Some(event)) => return Ok(event),
                    Err(Malformed) => {
                        return Err(Error::connection("the server sent a malformed change"));
                    }
                }
            }
        })
    }

    fn acknowledge(&mut self, offset: LogOffset) -> Pending<'_, ()> {
        let (received, flushed) = (self.position.byte, offset.1);
        let is_new = self.acknowledged < flushed;
        self.acknowledged = self.acknowledged.max(flushed);
        Box::pin(self.connection.send(move |out| {
            if is_new {
                put_status(out, 0, flushed, false)?;
            }
            // A server that shuts down waits until all that it has sent is received.
            put_status(out, received, 0, true)
        }))
    }
}

/// Writes a standby status update, in which zero stands for no position.
fn put_status(
    out: &mut BytesMut,
    received: u64,
    flushed: u64,
    wants_keepalive: bool,
) -> std::io::Result<()> {
    let mut status = vec![b'r'];
    // Nothing is applied, and there is no time.
    [received, flushed, 0, 0].into_iter().for_each(|field| status.put_u64(field));
    status.put_u8(wants_keepalive.into());
    frontend::CopyData::new(status.as_slice()).map(|message| message.write(out))
}
