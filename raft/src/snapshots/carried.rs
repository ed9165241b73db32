//! The log entries that a snapshot carries: unsealed rows, which every log may have purged.
//!
//! The state determines which entries these are. The whole file is verified before any entry is
//! read, and each entry is verified again on every read.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use alluvium_types::LogIndex;
use alluvium_wal::Record;
use bytes::Bytes;

use crate::error::{EntryFault, Error};

use super::format::EntryHead;

/// The carried entries of a snapshot. It keeps the file open, so existing readers can continue
/// after the snapshot is replaced and its file removed.
#[derive(Debug)]
pub(crate) struct Carried {
    path: PathBuf,
    file: File,
    /// The location of each entry, by ascending index.
    places: Vec<EntryLocation>,
    /// The entries that are lost. Every write checks this list.
    lost: Vec<LogIndex>,
}

/// The location of an entry in the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EntryLocation {
    pub(super) head: EntryHead,
    /// The offset of its bytes.
    pub(super) at: u64,
    /// Whether it is a blank entry in place of one that no member had intact. A state never refers
    /// to an entry that was originally blank.
    pub(super) is_lost: bool,
}

impl EntryLocation {
    /// Returns the entry's term and leader, as the log's tag.
    pub(crate) fn tag(&self) -> u128 {
        self.head.tag
    }
}

impl Carried {
    /// Wraps a file whose entries were verified at these locations. `path` is only for messages.
    pub(super) fn new(path: &Path, file: File, places: Vec<EntryLocation>) -> Self {
        let ascend = places.is_sorted_by(|one, next| one.head.index < next.head.index);
        assert!(ascend, "the verification of a snapshot lets entries of any order through");
        let lost = places.iter().filter(|place| place.is_lost).map(|place| place.head.index);
        Self { path: path.to_path_buf(), file, lost: lost.collect(), places }
    }

    /// Records the file's new name.
    pub(super) fn renamed(self, path: &Path) -> Self {
        Self { path: path.to_path_buf(), ..self }
    }

    /// Returns an entry's location, if the snapshot carries it.
    pub(crate) fn find(&self, index: LogIndex) -> Option<EntryLocation> {
        let found = self.places.binary_search_by_key(&index, |place| place.head.index);
        found.ok().map(|found| self.places[found])
    }

    /// Returns the entries that are lost, ascending.
    pub(crate) fn lost(&self) -> &[LogIndex] {
        &self.lost
    }

    /// Returns an entry's bytes, aligned to 64 bytes in memory like those from the log.
    ///
    /// # Errors
    /// [`Error::ReadSnapshot`]; [`Error::ReadEntry`] if they changed since they were verified.
    pub(crate) fn read(&self, place: EntryLocation) -> Result<Record, Error> {
        let EntryHead { index, tag, length, checksum } = place.head;
        let length = usize::try_from(length).expect("an entry fits memory");
        let mut buffer = vec![0; length.saturating_add(alluvium_types::codec::ALIGNMENT)];
        let skip = buffer.as_ptr().align_offset(alluvium_types::codec::ALIGNMENT);
        let end = skip.saturating_add(length);
        let read = self.file.read_exact_at(&mut buffer[skip..end], place.at);
        read.map_err(|source| {
            let (path, source) = (self.path.clone(), Arc::new(source));
            Error::ReadSnapshot { index, path, source }
        })?;
        let payload = Bytes::from(buffer).slice(skip..end);
        if crc32c::crc32c(&payload) != checksum {
            return Err(Error::ReadEntry { index, source: EntryFault::Checksum });
        }
        Ok(Record { index: index.0, tag, payload })
    }
}
