//! Connectors, which keep a table equal to one in another database (ADR 0055). Entry format 11.

use bincode::{Decode, Encode};

use crate::{ErrorKind, LogIndex};

/// The table that a connector follows.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Connector {
    /// The URL of the database, without a password.
    pub url: String,
    /// Where each node finds the password.
    pub password: PasswordRef,
    /// The name of the table there.
    pub table: String,
}

impl Connector {
    /// Returns the text by which `system.lineage` names the source.
    #[must_use]
    pub fn source(&self) -> String {
        format!("{} table {}", self.url, self.table)
    }
}

/// Where a node finds the password of a database.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum PasswordRef {
    /// There is none.
    #[default]
    None,
    /// In this environment variable.
    Variable(String),
    /// In the file with this absolute path. It is read for each connection.
    File(String),
}

/// The definition of a source table, as far as a change of it matters.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SourceShape {
    /// The name of each column, and a text that changes with its type.
    pub columns: Vec<(String, String)>,
    /// The columns of the primary key.
    pub key: Vec<String>,
}

/// A change of a table's connector.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum ConnectorChange {
    /// Creates it, without a position.
    Create(Connector),
    /// Records what its job has done. It is rejected unless the connector last changed at this
    /// index, so a repeated step or one of a former leader has no effect.
    Progress(LogIndex, Progress),
    /// Ends a pause, and forgets the position and the shape.
    Resume,
    /// Drops it. The table stays.
    Drop,
}

/// What the job of a connector has done.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[expect(missing_docs, reason = "the variants describe their fields")]
pub enum Progress {
    /// It has copied the table, which had this shape at this position.
    Copied { position: String, shape: SourceShape },
    /// It has applied all changes up to this position, which changed this many rows.
    Advanced { position: String, rows: u64 },
    /// It cannot continue for this reason.
    Paused { reason: String },
}

/// Why a command on a connector, or on its table, is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each message says what its variant is")]
pub enum ConnectorFault {
    #[error("has no connector")]
    NotFound,
    #[error("has a connector; drop it first with `alluvium connector drop`")]
    Exists,
    #[error("has a connector that changed concurrently")]
    Changed,
    #[error("has a connector that is not paused")]
    NotPaused,
    #[error("would exceed the limit of 256 connectors")]
    TooMany,
    /// Only entries of format 14 are refused with this and the next.
    #[error("has no connector, and neither has a schema of that name")]
    SchemaNotFound,
    #[error("has a paused connector; resume it first with `alluvium connector resume`")]
    Paused,
}

impl ConnectorFault {
    pub(crate) fn kind(self) -> ErrorKind {
        match self {
            Self::NotFound | Self::SchemaNotFound => ErrorKind::NotFound,
            Self::Exists | Self::NotPaused | Self::Paused => ErrorKind::Conflict,
            Self::Changed => ErrorKind::Precondition,
            Self::TooMany => ErrorKind::InvalidArgument,
        }
    }
}
