//! The interface to the Lance library, which only `alluvium-lance` links.
//!
//! A twin is a Lance file with the rows of one data file, in the same order. A table version lists
//! twins and their hidden positions. Every async method needs a Tokio runtime, may be cancelled at
//! any point, and returns a panic inside Lance as an error.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use alluvium_state_machine::record::FileRecord;
use alluvium_storage::Bucket;
use alluvium_storage::layout::lance::LanceTableName;
use alluvium_types::{ErrorKind, FileId, LogIndex, SchemaVersion};
use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use roaring::RoaringBitmap;

use super::index::{IndexFiles, Tokenizer};

/// The Lance library, with the caches that all tables share.
pub trait LanceBackend: fmt::Debug + Send + Sync {
    /// Returns a handle to a table, which need not exist. This does no I/O.
    ///
    /// Keep one handle for each table and bucket: it remembers the corruption that reads have
    /// found, and protects the versions that are being read from garbage collection.
    fn table(&self, bucket: Bucket, name: LanceTableName) -> Arc<dyn LanceTable>;

    /// Returns the tokenizer that full-text indexes of this language use.
    ///
    /// # Errors
    /// The language is unknown.
    fn tokenizer(&self, language: &str) -> Result<Box<dyn Tokenizer>, LanceError>;
}

/// One Lance table in one bucket.
#[async_trait]
pub trait LanceTable: fmt::Debug + Send + Sync {
    /// Describes the newest version. It finds missing objects, but does not read twins.
    ///
    /// # Errors
    /// The bucket failed, or `NewerManifest`. A missing or corrupt table is not an error.
    async fn state(&self) -> Result<TableState, LanceError>;

    /// As [`LanceTable::state`], after reading every object of the newest version and comparing it
    /// with its digest.
    ///
    /// # Errors
    /// The bucket failed.
    async fn check(&self) -> Result<TableState, LanceError>;

    /// As [`LanceTable::check`], but reads no twin.
    ///
    /// # Errors
    /// The bucket failed.
    async fn check_except_twins(&self) -> Result<TableState, LanceError>;

    /// Starts a twin under a name that was never used. `schema` has only the user's columns.
    ///
    /// # Errors
    /// Lance cannot hold a column, or the bucket failed.
    async fn create_twin(
        &self,
        file: FileId,
        schema_version: SchemaVersion,
        schema: SchemaRef,
    ) -> Result<Box<dyn TwinWriter>, LanceError>;

    /// Reads all rows of a twin in order, hidden ones too, as batches of exactly `schema`. The twin
    /// need not be committed.
    ///
    /// # Errors
    /// The twin is missing or corrupt, or the bucket failed.
    async fn read_twin(
        &self,
        twin: &Twin,
        schema: SchemaRef,
    ) -> Result<Box<dyn TwinReader>, LanceError>;

    /// Makes the newest version show `content`, and returns that version.
    ///
    /// If an intact newest version has the same log index, schema, twins and hidden positions,
    /// nothing is written. Index segments of the twins that stay are kept.
    ///
    /// # Errors
    /// `Conflict`, `StaleIndex`, `Corrupt` for a twin that must be written again, or the bucket's.
    /// After a failure of the bucket the version may exist; the same call again is safe.
    async fn commit(&self, content: TableContent) -> Result<Arc<TableVersion>, LanceError>;

    /// Deletes the versions that `retention` does not keep, and the objects that no kept one needs.
    ///
    /// # Errors
    /// The bucket failed; the same call again is safe.
    async fn collect_garbage(&self, retention: &Retention) -> Result<Collected, LanceError>;

    /// Deletes the whole table, manifests first. A later commit starts again at version 1.
    ///
    /// # Errors
    /// The bucket failed; the same call again is safe.
    async fn delete(&self) -> Result<(), LanceError>;

    /// Returns the table's index files, if it can have any.
    fn indexes(&self) -> Option<&dyn IndexFiles> {
        None
    }
}

/// Writes one twin with bounded memory. Dropping it discards the twin.
#[async_trait]
pub trait TwinWriter: Send {
    /// Appends rows. The twin's bytes do not depend on how the rows are split into batches.
    ///
    /// # Errors
    /// Lance or the bucket failed; the writer must then be dropped.
    async fn write(&mut self, rows: RecordBatch) -> Result<(), LanceError>;

    /// Completes the twin, which is durable when this returns. It must have at least one row.
    ///
    /// # Errors
    /// Lance or the bucket failed.
    async fn finish(self: Box<Self>) -> Result<Twin, LanceError>;
}

/// Reads one twin, verifying each block.
#[async_trait]
pub trait TwinReader: Send {
    /// Returns the next rows, or `None` at the end.
    ///
    /// # Errors
    /// The twin is corrupt, or the bucket failed.
    async fn next(&mut self) -> Result<Option<RecordBatch>, LanceError>;
}

/// A twin that was written completely.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Twin {
    /// The data file whose rows it has.
    pub file: FileId,
    /// The schema in which it has them.
    pub schema_version: SchemaVersion,
    /// A random part of its name, so that no two writes share an object.
    pub nonce: u64,
    /// The number of rows, hidden ones included.
    pub rows: u64,
    /// The size of the object.
    pub bytes: u64,
}

/// A twin as part of a version.
#[derive(Debug, Clone, PartialEq)]
pub struct TableFile {
    /// The twin.
    pub twin: Twin,
    /// The positions of the rows that readers skip.
    pub hidden: RoaringBitmap,
}

/// What a version is to show.
#[derive(Debug, Clone)]
pub struct TableContent {
    /// The log index whose rows these are.
    pub log_index: LogIndex,
    /// The schema version, which every twin must have.
    pub schema_version: SchemaVersion,
    /// The user's columns.
    pub schema: SchemaRef,
    /// At most one twin for each data file. New ones are appended to the table in this order.
    pub files: Vec<TableFile>,
    /// The version's timestamp, in milliseconds since 1970.
    pub timestamp_ms: u64,
}

/// A version whose manifest is intact.
#[derive(Debug, Clone, PartialEq)]
pub struct TableVersion {
    /// Lance's version number, from 1.
    pub version: u64,
    /// The log index whose rows it has.
    pub log_index: LogIndex,
    /// The schema version.
    pub schema_version: SchemaVersion,
    /// Its twins, without those that are known to be missing or corrupt: these can be committed
    /// again. `hidden` is empty where the deletion file is unreadable.
    pub files: BTreeMap<FileId, TableFile>,
}

impl TableVersion {
    /// Returns the twin of a data file, unless an erasure has removed rows from the file since.
    #[must_use]
    pub fn twin_of(&self, record: &FileRecord) -> Option<&TableFile> {
        let rows = record.attested()?.rows;
        self.files.get(&record.file).filter(|file| file.twin.rows == rows)
    }
}

/// What a bucket has of a table.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct TableState {
    /// The newest version with an intact manifest; `None` if there is none.
    pub version: Option<Arc<TableVersion>>,
    /// What is wrong with that version, and the corrupt manifests above it. The next commit
    /// repairs all of it.
    pub corrupt: Vec<CorruptObject>,
}

/// An object that is missing, or does not match its digest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CorruptObject {
    /// Its key in the bucket.
    pub key: String,
    /// The data file, for a twin or a deletion file.
    pub file: Option<FileId>,
}

/// What garbage collection keeps besides the newest version.
#[derive(Debug, Clone, Default)]
pub struct Retention {
    /// The wall clock in milliseconds since 1970. It is compared with the store's timestamps.
    pub now_ms: u64,
    /// How long a version stays readable after the next one was committed. With zero, the clock
    /// is ignored.
    pub grace_ms: u64,
    /// Twins that this node has finished and still intends to commit.
    pub uncommitted: BTreeSet<Twin>,
}

/// The result of a garbage collection.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Collected {
    /// The number of objects deleted.
    pub deleted: u64,
    /// The number of objects that stay although the newest version does not need them. While it is
    /// not zero, a later collection has work to do.
    pub deferred: u64,
    /// The data files that still have a twin in the bucket.
    pub files: BTreeSet<FileId>,
}

/// A failure of a Lance table.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each message names its fields")]
pub enum LanceError {
    /// The bucket failed.
    #[error(transparent)]
    Storage(Box<alluvium_storage::Error>),
    /// An object is missing or does not match its digest.
    #[error("Lance object {key} is missing or corrupt")]
    Corrupt { key: String },
    /// Another writer created the next version first.
    #[error("another node committed Lance version {version} first")]
    Conflict { version: u64 },
    /// A commit would lower the table's log index.
    #[error("cannot commit log index {index}: the Lance table is already at log index {newest}")]
    StaleIndex { index: LogIndex, newest: LogIndex },
    /// A newer release wrote the manifest. Unlike a corrupt one, it is never replaced.
    #[error(
        "Lance manifest {key} has format {found}, but this binary supports formats up to {supported}; upgrade it"
    )]
    NewerManifest { key: String, found: u32, supported: u32 },
    /// Lance failed, panicked or refused its input.
    #[error("Lance operation failed")]
    Library {
        kind: ErrorKind,
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}

impl LanceError {
    /// Returns the kind by which protocols report it. `Unavailable` and `StorageFull` are transient.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Storage(error) => Self::kind_of_storage(error),
            Self::Corrupt { .. } => ErrorKind::Corrupt,
            Self::Conflict { .. } | Self::StaleIndex { .. } => ErrorKind::Unavailable,
            Self::NewerManifest { .. } => ErrorKind::InvalidArgument,
            Self::Library { kind, .. } => *kind,
        }
    }

    /// Returns the kind of a bucket's error.
    #[must_use]
    pub fn kind_of_storage(error: &alluvium_storage::Error) -> ErrorKind {
        use alluvium_storage::Error as Storage;
        let cause = std::error::Error::source(error).and_then(Storage::find_in).unwrap_or(error);
        if matches!(cause, Storage::Full { .. }) {
            ErrorKind::StorageFull
        } else if cause.is_corruption() {
            ErrorKind::Corrupt
        } else {
            ErrorKind::Unavailable
        }
    }
}

impl From<alluvium_storage::Error> for LanceError {
    fn from(error: alluvium_storage::Error) -> Self {
        Self::Storage(Box::new(error))
    }
}
