//! The twin of one slot: a second copy of its value, outside the log.
//!
//! Slot 0 of stream 0 holds what must never be lost. Corruption of the log may destroy its latest
//! record, which is not repeated before the next segment. Opening an intact log ignores the twin's
//! value. Invariant: when a change of the slot is acknowledged, the twin's newest generation has
//! it.

use std::io::{self, ErrorKind, IoSlice};
use std::sync::Arc;

use bytes::Bytes;

use crate::bases::Draft;
use crate::fields::{FieldReader, FieldWriter};
use crate::ids::{Owner, StreamId};
use crate::number::{sum, u64_of, usize_of};
use crate::record::Kind;
use crate::storage::{Access, Storage, StorageFile};

/// The name of the twin's file.
pub const TWIN_NAME: &str = "slot-twin";
/// The first eight bytes of a place.
pub const TWIN_MAGIC: [u8; 8] = *b"ALVSLOT2";
/// The version of a place.
pub const TWIN_VERSION: u16 = 1;

/// Bytes of one place; the file holds two, written in turn, so that a torn write of one leaves the other.
const PLACE_LEN: usize = 4096;
const HEAD_LEN: usize = 56;
const CRC_LEN: usize = 4;
const VALUE_LEN_MAX: usize = PLACE_LEN - HEAD_LEN - CRC_LEN;
/// Says that the value is too long to be kept here.
const NOT_KEPT: u16 = u16::MAX;
const _: () = assert!(VALUE_LEN_MAX < NOT_KEPT as usize);

/// What the file says of the slot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Twin {
    /// Whose log.
    pub owner: Owner,
    /// Counts the writes: generation `g` is in place `g % 2`.
    pub generation: u64,
    /// How many times the log had been opened. A program that knows nothing of the file opens it and leaves this behind.
    pub opens: u64,
    /// The value; nothing when it is too long.
    pub value: Option<Bytes>,
}

impl Twin {
    /// Returns the bytes of a place.
    #[must_use]
    pub fn encode(&self) -> [u8; PLACE_LEN] {
        let value = self.value.as_deref().filter(|value| value.len() <= VALUE_LEN_MAX);
        let len = value.and_then(|value| u16::try_from(value.len()).ok()).unwrap_or(NOT_KEPT);
        let mut bytes = [0; PLACE_LEN];
        let mut fields = FieldWriter::new(&mut bytes);
        fields.bytes(&TWIN_MAGIC);
        fields.u16(TWIN_VERSION);
        fields.u16(len);
        fields.u32(0);
        fields.u128(self.owner.cluster);
        fields.u64(self.owner.node);
        fields.u64(self.generation);
        fields.u64(self.opens);
        if let Some(value) = value {
            fields.bytes(value);
        }
        fields.zeros_until_last(CRC_LEN);
        let crc = place_crc(&bytes);
        let (_, end) = bytes.split_last_chunk_mut::<CRC_LEN>().expect("the place is longer");
        *end = crc.to_le_bytes();
        bytes
    }

    /// Reads a place; nothing when any byte of it is not as it was written, or a newer version wrote it.
    #[must_use]
    pub fn decode(bytes: &[u8; PLACE_LEN]) -> Option<Self> {
        let mut fields = FieldReader::new(bytes);
        let magic: [u8; 8] = fields.array();
        let (_, crc) = bytes.split_last_chunk::<CRC_LEN>().expect("the place is longer");
        let (version, len, reserved) = (fields.u16(), fields.u16(), fields.u32());
        let is_whole = magic == TWIN_MAGIC && place_crc(bytes) == u32::from_le_bytes(*crc);
        if !is_whole || version != TWIN_VERSION || reserved != 0 {
            return None;
        }
        let owner = Owner { cluster: fields.u128(), node: fields.u64() };
        let (generation, opens) = (fields.u64(), fields.u64());
        let end = HEAD_LEN.saturating_add(usize::from(len));
        let value = match len {
            NOT_KEPT => None,
            _ => Some(Bytes::copy_from_slice(bytes.get(HEAD_LEN..end)?)),
        };
        let twin = Self { owner, generation, opens, value };
        // Whatever we would not have written is none.
        (twin.encode() == *bytes).then_some(twin)
    }
}

/// Says whether a record changes the slot that has a twin.
pub(crate) fn is_of(draft: &Draft) -> bool {
    draft.kind == Kind::Slot && draft.stream == StreamId(0) && draft.slot == 0
}

/// Reads the file; nothing unless both places are whole. With one of them the last word may be gone.
pub(crate) fn read(storage: &dyn Storage, owner: Owner) -> Option<Twin> {
    let file = storage.open(TWIN_NAME, Access::Read).ok()?;
    let read = |place: usize| {
        let mut bytes = [0; PLACE_LEN];
        let offset = u64_of(place.saturating_mul(PLACE_LEN));
        file.read_at(offset, &mut bytes).ok()?;
        let twin = Twin::decode(&bytes).filter(|twin| twin.owner == owner)?;
        // A write that went astray may have put an old one here.
        (usize_of(twin.generation & 1) == place).then_some(twin)
    };
    let (even, odd) = (read(0)?, read(1)?);
    let (older, newer) = if even.generation < odd.generation { (even, odd) } else { (odd, even) };
    // The write between them is lost when they do not follow each other.
    let is_next = sum(older.generation, 1) == newer.generation && older.opens == newer.opens;
    is_next.then_some(newer)
}

/// The file, as the writer of the log keeps it.
#[derive(Debug)]
pub(crate) struct TwinFile {
    owner: Owner,
    opens: u64,
    /// Nothing before the slot has a value.
    file: Option<(Arc<dyn StorageFile>, u64)>,
}

impl TwinFile {
    /// Returns what keeps the twin during one opening of the log. It touches no file.
    pub(crate) fn new(owner: Owner, opens: u64) -> Self {
        Self { owner, opens, file: None }
    }

    /// Writes a value; when this returns, it is durable.
    pub(crate) fn keep(&mut self, storage: &dyn Storage, value: &Bytes) -> io::Result<()> {
        let Some((file, last)) = &mut self.file else { return self.begin(storage, value) };
        let generation = sum(*last, 1);
        let twin =
            Twin { owner: self.owner, generation, opens: self.opens, value: Some(value.clone()) };
        let offset = (generation & 1).saturating_mul(u64_of(PLACE_LEN));
        file.write_at(offset, &mut [IoSlice::new(&twin.encode())])?;
        *last = generation;
        Ok(())
    }

    /// Writes both places, whatever they held: the log is open, so it says what the slot holds.
    fn begin(&mut self, storage: &dyn Storage, value: &Bytes) -> io::Result<()> {
        let file = match storage.open(TWIN_NAME, Access::WriteThrough) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                storage.create(TWIN_NAME, Access::WriteThrough)?
            }
            opened => opened?,
        };
        let place = |generation| {
            let (owner, opens, value) = (self.owner, self.opens, Some(value.clone()));
            Twin { owner, generation, opens, value }.encode()
        };
        let (even, odd) = (place(0), place(1));
        file.write_at(0, &mut [IoSlice::new(&even), IoSlice::new(&odd)])?;
        // Its length and its name may be new.
        file.sync_data()?;
        storage.sync_dir()?;
        self.file = Some((file, 1));
        Ok(())
    }
}

fn place_crc(bytes: &[u8; PLACE_LEN]) -> u32 {
    let (covered, _) = bytes.split_last_chunk::<CRC_LEN>().expect("the place is longer");
    crc32c::crc32c(covered)
}

#[cfg(test)]
mod tests;
