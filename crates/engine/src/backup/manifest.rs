//! The stored form of a backup: its manifest, and the chunks of its log.
//!
//! See docs/internals/formats/backup.md.

use alluvium_types::LogIndex;
use alluvium_wal::Record;
use bytes::{Buf as _, Bytes};
use object_store::path::Path;
use serde::{Deserialize, Serialize};

use super::Backup;
use crate::backup::files::DataFile;

pub(super) const FORMAT_VERSION: u32 = 1;
pub(super) const MANIFESTS: &str = "manifests";
pub(super) const CONTENT: &str = "content";

/// The object that completes a backup. The data files are listed by the snapshot itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Manifest {
    pub(super) format: u32,
    pub(super) cluster_id: String,
    pub(super) index: u64,
    pub(super) time_ms: u64,
    /// The log time of the last entry; at most `time_ms`.
    pub(super) clock_ms: u64,
    pub(super) digest: String,
    pub(super) tables: u64,
    pub(super) files: u64,
    pub(super) bytes: u64,
    /// The chunks of the snapshot file, in order.
    pub(super) snapshot: Vec<Object>,
    pub(super) log: Option<Log>,
}

/// The log entries from an earlier backup to this one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Log {
    /// The index of the earlier backup.
    pub(super) after: u64,
    pub(super) chunks: Vec<Object>,
}

/// An object, which is named by its hash.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Object {
    /// The hash of the bytes, in hexadecimal.
    pub blake3: String,
    pub(super) bytes: u64,
}

/// The name of a manifest. Backups of an idle cluster differ only in their time.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ManifestName {
    /// The log index of the backup.
    pub index: LogIndex,
    /// The timestamp of the backup.
    pub time_ms: u64,
    /// The hash of the bytes, in hexadecimal.
    pub blake3: String,
}

impl Manifest {
    pub(super) fn summary(&self) -> Backup {
        Backup {
            index: LogIndex(self.index),
            time_ms: self.time_ms,
            restorable_from: LogIndex(self.log.as_ref().map_or(self.index, |log| log.after)),
            digest: self.digest.clone(),
            tables: self.tables,
            files: self.files,
            bytes: self.bytes,
        }
    }

    /// Returns the objects that it needs, given the data files of its snapshot.
    pub(super) fn objects(&self, files: &[DataFile]) -> Vec<Object> {
        let chunks = self.snapshot.iter().chain(self.log.iter().flat_map(|it| &it.chunks));
        chunks.cloned().chain(files.iter().map(DataFile::object)).collect()
    }
}

impl Object {
    /// Describes an object with these bytes.
    pub fn of(bytes: &[u8]) -> Self {
        Self { blake3: blake3::hash(bytes).to_string(), bytes: bytes.len() as u64 }
    }

    pub(super) fn key(&self) -> Path {
        Path::from(format!("{CONTENT}/{}", self.blake3))
    }
}

impl ManifestName {
    /// Returns the manifest's key in the repository.
    pub fn key(&self) -> Path {
        let Self { index, time_ms, blake3 } = self;
        Path::from(format!("{MANIFESTS}/{:020}-{time_ms}-{blake3}.json", index.0))
    }

    /// Returns `None` for any other object, such as one that a file manager has left.
    pub fn parse(key: &Path) -> Option<Self> {
        let (index, rest) = key.filename()?.strip_suffix(".json")?.split_once('-')?;
        let (time_ms, hash) = rest.split_once('-')?;
        let blake3 = blake3::Hash::from_hex(hash).ok()?.to_string();
        let name =
            Self { index: LogIndex(index.parse().ok()?), time_ms: time_ms.parse().ok()?, blake3 };
        (name.key() == *key).then_some(name)
    }
}

/// Encodes log records as one chunk.
pub fn encode_records(records: &[Record]) -> Bytes {
    let mut chunk = Vec::new();
    for Record { index, tag, payload } in records {
        chunk.extend_from_slice(&index.to_le_bytes());
        chunk.extend_from_slice(&tag.to_le_bytes());
        chunk.extend_from_slice(&(payload.len() as u64).to_le_bytes());
        chunk.extend_from_slice(payload);
    }
    chunk.into()
}

/// Decodes a log chunk. Returns `None` if it is truncated.
pub fn decode_records(mut chunk: Bytes) -> Option<Vec<Record>> {
    let mut records = Vec::new();
    while !chunk.is_empty() {
        let (index, tag) = (chunk.try_get_u64_le().ok()?, chunk.try_get_u128_le().ok()?);
        let length = usize::try_from(chunk.try_get_u64_le().ok()?).ok()?;
        let payload = (length <= chunk.len()).then(|| chunk.split_to(length))?;
        records.push(Record { index, tag, payload });
    }
    Some(records)
}
