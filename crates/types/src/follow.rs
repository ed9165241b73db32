//! Connectors that share a stream, follow a schema and verify their tables (ADR 0071). Entry
//! format 14.

use bincode::{Decode, Encode};

use crate::{DataType, DatasetKey, DatasetName, LogIndex, PasswordRef, SourceShape};

/// A change of connectors.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[expect(missing_docs, reason = "the variants describe their fields")]
pub enum FollowChange {
    /// Records the progress of tables. It is rejected unless each connector last changed at its
    /// index, so a repeated step or one of a former leader has no effect.
    Progress(Vec<(DatasetKey, LogIndex, Vec<TableProgress>)>),
    /// Creates the connector of a schema, or changes its exclusions.
    PutSchema(DatasetName, SchemaConnector),
    /// Creates the connector of a table that a schema connector has found at its source.
    AddTable { schema: DatasetName, dataset: DatasetKey, source_table: String },
    /// Keeps a schema connector from adding tables, for a reason.
    PauseSchema(DatasetName, String),
    /// Resumes a schema connector and its paused tables.
    ResumeSchema(DatasetName),
    /// Drops a schema connector and the connectors of its tables.
    DropSchema(DatasetName),
    /// Requests a verification.
    Verify { connector: ConnectorName, repairs: bool },
    /// Sets or removes the schedule of verifications.
    Schedule(ConnectorName, Option<VerifySchedule>),
    /// Records the result of a verification, and whether to repair a difference.
    Verified { dataset: DatasetKey, result: Verification, repairs: bool },
}

/// The connector of a table, or that of a schema with all its tables.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum ConnectorName {
    /// A table.
    Table(DatasetKey),
    /// A schema.
    Schema(DatasetName),
}

/// The source tables that a schema follows.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SchemaConnector {
    /// The URL of the database, without a password.
    pub url: String,
    /// Where each node finds the password.
    pub password: PasswordRef,
    /// The schema there; `None` for the whole database.
    pub schema: Option<String>,
    /// Patterns for the names of the tables that are not followed.
    pub excluded: Vec<String>,
}

impl SchemaConnector {
    /// Returns whether two differ in their exclusions at most.
    #[must_use]
    pub fn has_source_of(&self, other: &Self) -> bool {
        (&self.url, &self.password, &self.schema) == (&other.url, &other.password, &other.schema)
    }
}

/// What has happened to a followed table.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[expect(missing_docs, reason = "the variants describe their fields")]
pub enum TableProgress {
    /// Its source has this definition.
    Defined(SourceShape, SourceRevision),
    /// Its rows are now those of a snapshot.
    Copied,
    /// It reflects this position, after so many changed rows.
    Advanced { position: String, witness: LogWitness, rows: u64 },
    /// It has reached the position of the other tables of its stream.
    CaughtUp,
    /// The stream may have missed a change, so it must be verified.
    Suspect { reason: String },
    /// The stream cannot continue it, so it must be copied again.
    Stale { reason: String },
    /// It needs an operator.
    Paused { reason: String },
}

/// Evidence that a source's log is still the one in which a position was reached. A restored or
/// reset server uses the same positions for other transactions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct LogWitness {
    /// A hash of PostgreSQL's system identifier and timeline, or the creation time of a binlog file.
    pub log: u64,
    /// The LSN of the table's snapshot in PostgreSQL.
    pub snapshot: u64,
    /// The end and commit time of the table's last transaction in PostgreSQL, or the offset and
    /// hash of the last GTID event in the binlog file.
    pub transaction: Option<(u64, u64)>,
}

/// What tells a harmless change of a source table's definition from one that changed its rows.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct SourceRevision {
    /// Changes when the stream may lack any of its changes. Empty if it lacks them now.
    pub identity: String,
    /// Changes when it is rewritten.
    pub storage: String,
    /// Its partitions, oldest first.
    pub partitions: ListDigest,
    /// Its columns, in the order of the [`SourceShape`].
    pub columns: Vec<ColumnRevision>,
}

/// A column of a [`SourceRevision`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ColumnRevision {
    /// The type that a new table would store it in.
    pub data_type: DataType,
    /// Changes when the column is replaced, or logged in another encoding.
    pub identity: String,
    /// Changes whenever it is altered.
    pub version: String,
    /// The labels and attributes of the enums and composite types in its type.
    pub labels: ListDigest,
}

/// Enough of a list to tell whether a later one begins with it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct ListDigest {
    /// Its length.
    pub count: u64,
    /// The hash of its items.
    pub hash: u64,
}

/// When a connector verifies its tables by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct VerifySchedule {
    /// The time from one verification to the next.
    pub every_ms: u64,
    /// Whether a difference is repaired.
    pub repairs: bool,
}

/// A comparison of a table with its source. It has no keys, which an erasure would have to remove.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Verification {
    /// An index before the source's snapshot was taken. It settles the requests up to there.
    pub begun: LogIndex,
    /// The index at which the table had the position of the snapshot.
    pub index: LogIndex,
    /// The rows of the source.
    pub rows: u64,
    /// The key ranges whose checksums differ.
    pub differing_ranges: u64,
}
