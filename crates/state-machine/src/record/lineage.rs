//! The records of lineage, personal data and connectors.

use bincode::{Decode, Encode};

use alluvium_types::{Connector, FieldId, LogIndex, OriginKind, PersonalKind, SourceShape};

/// The columns of a table that look like personal data. Some may have been dropped since.
pub type PersonalColumns = Vec<(FieldId, PersonalKind)>;

/// One load or import, or the changes that a connector has applied since one.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct LineageRecord {
    /// The entry that committed it, or the last of them.
    pub index: LogIndex,
    /// The log time of that entry.
    pub at_ms: u64,
    /// The user who requested it.
    pub actor: String,
    /// How the rows were read.
    pub kind: OriginKind,
    /// The files, or the database with the table or query.
    pub source: String,
    /// The position in the database's log.
    pub position: Option<String>,
    /// The rows that were loaded or changed.
    pub rows: u64,
}

/// A connector and its progress.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ConnectorRecord {
    /// The table that it follows.
    pub connector: Connector,
    /// The user who created it.
    pub actor: String,
    /// The entry that created it.
    pub since: LogIndex,
    /// The entry that last changed this record.
    pub changed_at: LogIndex,
    /// The source position that the table reflects; `None` until it is copied.
    pub position: Option<String>,
    /// The definition of the source table at the last copy.
    pub shape: Option<SourceShape>,
    /// Why it is paused, if it is.
    pub pause: Option<String>,
    /// The changes since the last copy, if there were any.
    pub changes: Option<LineageRecord>,
}
