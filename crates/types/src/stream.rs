//! Stream tables (ADR 0101). A stream is the rows with one key prefix; the last key column numbers
//! them. All of this needs entry format 15.

use std::fmt;

use bincode::{Decode, Encode};

use crate::{SchemaVersion, UploadId};

/// The column that numbers the events of a stream table in commit order.
pub const POSITION_COLUMN: &str = "_position";

/// What a step does to a stream table.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum StreamChange {
    /// Makes an ordinary table a stream table, and truncates it. An earlier step has added its
    /// [`POSITION_COLUMN`], and a later one appends its rows again.
    Enable {
        /// The key of the hash that identifies its streams.
        hash_key: [u8; 32],
        /// Whether a stream can start at any version, and not only at 1.
        is_start_free: bool,
    },
    /// Makes it an ordinary table, which keeps its positions.
    Disable,
    /// Sets whether a stream can start at any version.
    FreeStart(bool),
    /// Checks and moves heads. A later step must append exactly their events.
    Append(StreamHeads),
    /// Lets the later steps remove rows, and copy others with their positions. It is for the TTL.
    Expire,
}

/// The versions that a write adds to the streams of one table.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct StreamHeads {
    /// The schema of the write's rows.
    pub schema_version: SchemaVersion,
    /// The versions, by ascending stream.
    pub runs: RunSource,
    /// Whether the proposer has chosen some of them. It chooses again after a conflict, which
    /// therefore does not use up a sequence number.
    pub is_numbered: bool,
}

/// Where the [`VersionRun`]s of a write are.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum RunSource {
    /// In the entry's header.
    Inline(Vec<VersionRun>),
    /// In an upload of keys; see [`VersionRun::to_key`].
    Staged {
        /// The upload.
        upload: UploadId,
        /// The number of its parts.
        parts: u32,
    },
}

/// Consecutive versions of one stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct VersionRun {
    /// The keyed hash of the stream's encoded key prefix.
    pub stream: u128,
    /// The first version.
    pub first: i64,
    /// The last version.
    pub last: i64,
}

impl VersionRun {
    /// Returns its three fields in big-endian order.
    #[must_use]
    pub fn to_key(self) -> Vec<u8> {
        [&self.stream.to_be_bytes()[..], &self.first.to_be_bytes(), &self.last.to_be_bytes()]
            .concat()
    }

    /// The reverse of [`Self::to_key`].
    #[must_use]
    pub fn of_key(key: &[u8]) -> Option<Self> {
        let (stream, rest) = key.split_first_chunk()?;
        let (first, last) = rest.split_first_chunk()?;
        Some(Self {
            stream: u128::from_be_bytes(*stream),
            first: i64::from_be_bytes(*first),
            last: i64::from_be_bytes(last.try_into().ok()?),
        })
    }
}

/// An event whose version is not the next one of its stream.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct WrongVersion {
    /// The table.
    pub table: String,
    /// The stream, as `(columns)=(values)`.
    pub stream: String,
    /// The version of the event.
    pub version: i64,
    /// The last version of the stream, unless it has never had an event.
    pub head: Option<i64>,
}

impl fmt::Display for WrongVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { table, stream, version, head } = self;
        write!(f, "cannot append version {version} to stream {stream} of table {table:?}: ")?;
        match head {
            Some(head) => write!(f, "its head is at version {head}"),
            None => f.write_str("it has no events, and must start at version 1"),
        }
    }
}
