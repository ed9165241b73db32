//! Why a database cannot be read.

use alluvium_types::ErrorKind;

/// A failure to read a database. No message repeats a URL that was not valid.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each message names its fields")]
pub enum Error {
    #[error("invalid database URL: {reason}")]
    Url { reason: &'static str },
    #[error("a database URL must not contain a password")]
    PasswordInUrl,
    #[error("cannot read the password: {reason}")]
    Password { reason: String },
    #[error("cannot use the CA file {path}: {reason}")]
    Authority { path: String, reason: String },
    /// The network or TLS failed, or the server sent something unexpected.
    #[error("connection to the source database failed: {reason}")]
    Connection { reason: String },
    /// The server reported an error.
    #[error("the source database reports: {message}")]
    Server { message: String, is_transient: bool, is_of_password: bool },
    #[error("the source database has no table {table:?} that the user can see")]
    NoTable { table: String },
    #[error("the source database has no schema {schema:?}")]
    NoSchema { schema: String },
    /// A setting of the server, or the definition of the table, rules out following it.
    #[error("cannot follow the source table: {reason}")]
    CannotFollow { reason: String },
    /// The columns of the source do not fit those of the table.
    #[error("{reason}")]
    Columns { reason: String },
    /// A value does not fit its column.
    #[error("{source}")]
    Value { source: Box<alluvium_ingest::Error> },
    #[error(transparent)]
    Rows(#[from] alluvium_rows::Error),
}

impl Error {
    /// Returns the kind by which every protocol reports it.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Connection { .. } | Self::Server { is_transient: true, .. } => {
                ErrorKind::Unavailable
            }
            Self::Url { .. }
            | Self::PasswordInUrl
            | Self::Password { .. }
            | Self::Authority { .. }
            | Self::Server { .. }
            | Self::NoTable { .. }
            | Self::NoSchema { .. }
            | Self::CannotFollow { .. }
            | Self::Columns { .. }
            | Self::Value { .. }
            | Self::Rows(_) => ErrorKind::InvalidArgument,
        }
    }

    /// Returns whether the definition or the values of the table are the cause, so that another
    /// attempt would fail too.
    #[must_use]
    pub fn is_of_table(&self) -> bool {
        matches!(
            self,
            Self::NoTable { .. }
                | Self::CannotFollow { .. }
                | Self::Columns { .. }
                | Self::Value { .. }
                | Self::Rows(_)
        )
    }

    /// Returns what the user can do, if the message does not say it.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "most messages need no hint")]
    pub fn hint(&self) -> Option<&'static str> {
        Some(match self {
            Self::Url { .. } => {
                "write postgresql://USER@HOST:PORT/DATABASE or mysql://USER@HOST:PORT/DATABASE"
            }
            Self::PasswordInUrl | Self::Server { is_of_password: true, .. } => {
                "put the password in a variable or file of the node, and name it with --password-env or --password-file"
            }
            Self::Value { .. } => {
                "import into a new table with another type, such as --column NAME:text"
            }
            _ => return None,
        })
    }

    pub(crate) fn connection(reason: impl ToString) -> Self {
        Self::Connection { reason: reason.to_string() }
    }

    /// Returns an error that a later attempt may not meet.
    #[must_use]
    pub fn busy(message: String) -> Self {
        Self::Server { message, is_transient: true, is_of_password: false }
    }

    pub(crate) fn cannot_follow(reason: impl Into<String>) -> Self {
        Self::CannotFollow { reason: reason.into() }
    }
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Self {
        Self::connection(error)
    }
}

impl From<alluvium_ingest::Error> for Error {
    fn from(error: alluvium_ingest::Error) -> Self {
        Self::Value { source: Box::new(error) }
    }
}
