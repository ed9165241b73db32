//! Imports from PostgreSQL and MySQL, and connectors that follow their tables (ADR 0055, 0071).
//!
//! `snapshot` runs an import for a client. `connectors` and `schemas` create and drop connectors,
//! and `job` runs a `follower` for each of their `sources` on the leader.

use alluvium_types::{ErrorKind, Field, LogIndex, PasswordRef, Schema, SchemaConnector};

pub use alluvium_import::{Address, Dialect, Selection};

use crate::error::Error;
use crate::sql::query::SqlExecutor;
use crate::tables::appender::loader::{LoadMode, Loaded};

mod connectors;
mod follower;
pub(crate) mod job;
mod schemas;
mod snapshot;
mod sources;
mod status;

/// What to import, and where to.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Import {
    /// The table here, which is created if it does not exist.
    pub table: String,
    /// The database.
    pub address: Address,
    /// What is read there.
    pub selection: Selection,
    /// Where this node, and with `follow` every node, finds the password.
    pub password: PasswordRef,
    /// The key of a new table; by default the primary key of the source.
    pub key: Vec<String>,
    /// Columns of a new table that get another type than the default one.
    pub columns: Vec<Field>,
    /// What happens to the rows of an existing table.
    pub mode: LoadMode,
    /// Create a connector, which copies the table in the background and then applies its changes.
    pub follow: bool,
    /// Only check the request and report the columns.
    pub dry_run: bool,
}

impl Import {
    /// Returns the request to append one snapshot, without a password.
    #[must_use]
    pub fn new(table: impl Into<String>, address: Address, selection: Selection) -> Self {
        Self {
            table: table.into(),
            address,
            selection,
            password: PasswordRef::None,
            key: Vec::new(),
            columns: Vec::new(),
            mode: LoadMode::Append,
            follow: false,
            dry_run: false,
        }
    }
}

/// The result of an import.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Imported {
    /// The write. A connector has no rows yet, and a dry run has no index either.
    pub loaded: Loaded,
    /// The position of the snapshot in the source's log.
    pub position: Option<String>,
    /// Whether the table is new.
    pub created: bool,
    /// The table's columns and key.
    pub schema: Schema,
    /// The name and the source's type of each column that is read.
    pub source_types: Vec<(String, String)>,
    /// What the table does not keep of the source.
    pub losses: Vec<String>,
}

/// A schema or database to follow.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct SchemaImport {
    /// The schema here, which is created if it does not exist.
    pub name: String,
    /// The source tables.
    pub connector: SchemaConnector,
    /// [`LoadMode::Replace`] lets it take over tables that exist here.
    pub mode: LoadMode,
    /// Only check the request and report the tables.
    pub dry_run: bool,
}

impl SchemaImport {
    /// Returns the request to follow tables that do not exist here.
    #[must_use]
    pub fn new(name: impl Into<String>, connector: SchemaConnector) -> Self {
        Self { name: name.into(), connector, mode: LoadMode::Append, dry_run: false }
    }
}

/// The result of a [`SchemaImport`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct FollowedSchema {
    /// The entry of the connector; zero in a dry run.
    pub index: LogIndex,
    /// The tables that it is about to add, by their names here.
    pub tables: Vec<(String, Imported)>,
}

/// Runs imports on behalf of one client, or of the node.
#[derive(Debug, Clone)]
pub(crate) struct Importer {
    pub(crate) executor: SqlExecutor,
}

impl From<alluvium_import::Error> for Error {
    fn from(error: alluvium_import::Error) -> Self {
        Self::Import { kind: error.kind(), message: error.to_string(), hint: error.hint() }
    }
}

fn invalid(message: impl Into<String>, hint: Option<&'static str>) -> Error {
    Error::Import { kind: ErrorKind::InvalidArgument, message: message.into(), hint }
}
