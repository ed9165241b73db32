//! Verification of a snapshot file.
//!
//! It changes nothing. INV-C2: a file passes only if it carries exactly the entries that the rows
//! of its state refer to.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::Path;

use alluvium_state_machine::{SnapshotMeta, references};
use alluvium_types::{EntryKind, LogIndex};

use crate::error::{Fault, SnapshotFault};
use crate::frame::Frame;

use super::carried::{Carried, EntryLocation};
use super::file_fault;
use super::format::{EntryHead, HEAD_BYTES, HEADER_BYTES, Head, Header};

/// A verified file.
pub(super) struct Checked {
    pub(super) meta: SnapshotMeta,
    pub(super) carried: Carried,
}

/// Verifies the file at `path`, and keeps it open for its entries.
pub(super) fn open(path: &Path) -> Result<Checked, Fault> {
    let file = File::open(path).map_err(|source| file_fault(path, source))?;
    let (meta, places) = read_to_end(&mut BufReader::new(&file))?;
    Ok(Checked { meta, carried: Carried::new(path, file, places) })
}

/// Reads a whole file, verifying its rows against their digest and its entries against its rows.
pub(crate) fn read_to_end(
    source: &mut dyn Read,
) -> Result<(SnapshotMeta, Vec<EntryLocation>), Fault> {
    let Header { state_bytes } = read_header(source)?;
    let (meta, wanted) = references(&mut source.take(state_bytes)).map_err(Fault::Store)?;
    let places = read_entries(source, entries_at(state_bytes), &wanted)?;
    Ok((meta, places))
}

/// Returns the state stream of the file at `path`. Only the file's header is verified.
pub(crate) fn open_state(path: &Path) -> Result<impl Read, Fault> {
    let file = File::open(path).map_err(|source| file_fault(path, source))?;
    let mut source = BufReader::new(file);
    let Header { state_bytes } = read_header(&mut source)?;
    Ok(source.take(state_bytes))
}

/// Returns the length of the state in the file at `path`, according to its header.
pub(super) fn state_bytes(path: &Path) -> Result<u64, Fault> {
    let mut file = File::open(path).map_err(|source| file_fault(path, source))?;
    Ok(read_header(&mut file)?.state_bytes)
}

/// Returns the offset of the entries in a file whose state has this length.
pub(super) fn entries_at(state_bytes: u64) -> u64 {
    (HEADER_BYTES as u64).saturating_add(state_bytes)
}

fn read_header(source: &mut dyn Read) -> Result<Header, Fault> {
    let mut bytes = [0; HEADER_BYTES];
    let read = source.read_exact(&mut bytes);
    read.map_err(|source| SnapshotFault::Read { offset: 0, source })?;
    Ok(Header::decode(&bytes)?)
}

/// Reads the carried entries from offset `at`, one at a time. They must be exactly `wanted`.
pub(super) fn read_entries(
    source: &mut dyn Read,
    at: u64,
    wanted: &BTreeSet<LogIndex>,
) -> Result<Vec<EntryLocation>, Fault> {
    let mut entries = Entries { source, at };
    let mut places = Vec::new();
    for &index in wanted {
        match entries.head()? {
            Head::Entry(head) if head.index == index => places.push(entries.entry(head)?),
            Head::Entry(head) if head.index < index => {
                return Err(SnapshotFault::Surplus { index: head.index }.into());
            }
            Head::Entry(_) | Head::End { .. } => return Err(SnapshotFault::Lacks { index }.into()),
        }
    }
    match entries.head()? {
        Head::End { entries: claimed } if claimed == places.len() as u64 => {}
        Head::End { .. } => return Err(entries.damaged("entry count mismatch").into()),
        Head::Entry(head) => return Err(SnapshotFault::Surplus { index: head.index }.into()),
    }
    entries.end()?;
    Ok(places)
}

/// A reader of a file's carried entries.
struct Entries<'a> {
    source: &'a mut dyn Read,
    /// The offset of the next byte.
    at: u64,
}

impl Entries<'_> {
    fn head(&mut self) -> Result<Head, SnapshotFault> {
        let mut bytes = [0; HEAD_BYTES];
        self.read_exact(&mut bytes)?;
        Head::decode(&bytes).ok_or_else(|| self.damaged("invalid entry header"))
    }

    fn entry(&mut self, head: EntryHead) -> Result<EntryLocation, SnapshotFault> {
        let at = self.at;
        let mut payload = vec![0; usize::try_from(head.length).expect("an entry fits memory")];
        self.read_exact(&mut payload)?;
        if crc32c::crc32c(&payload) != head.checksum {
            return Err(self.damaged("checksum mismatch"));
        }
        let parsed = Frame::parse(payload.into());
        let frame = parsed.map_err(|source| SnapshotFault::Entry { index: head.index, source })?;
        Ok(EntryLocation { head, at, is_lost: frame.entry().kind() == EntryKind::Blank })
    }

    fn end(&mut self) -> Result<(), SnapshotFault> {
        let read = self.source.read(&mut [0]);
        let read = read.map_err(|source| SnapshotFault::Read { offset: self.at, source })?;
        match read {
            0 => Ok(()),
            _ => Err(self.damaged("trailing bytes after the end of the snapshot")),
        }
    }

    fn read_exact(&mut self, buffer: &mut [u8]) -> Result<(), SnapshotFault> {
        let read: io::Result<()> = self.source.read_exact(buffer);
        read.map_err(|source| SnapshotFault::Read { offset: self.at, source })?;
        self.at = self.at.saturating_add(buffer.len() as u64);
        Ok(())
    }

    /// Reports corruption in the bytes before the current offset.
    fn damaged(&self, reason: &'static str) -> SnapshotFault {
        SnapshotFault::Damaged { offset: self.at, reason }
    }
}
