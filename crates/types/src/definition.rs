//! Changes of definitions: schemas, names, views over queries, defaults and comments (ADR 0061).
//! Each is a step of a transaction, and needs entry format 13.

use bincode::{Decode, Encode};

use crate::{
    DatasetKey, DatasetName, ErrorKind, Field, LogIndex, Object, PutView, SchemaVersion, UserName,
};

/// The schema of a session's temporary tables. It is never stored.
pub const TEMPORARY_SCHEMA: &str = "pg_temp";

/// A change of the catalog that touches no row. A table may be one of an earlier step, under
/// [`crate::Incarnation::UNMADE`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Definition {
    /// Holds if a table still has this name and these columns.
    ExpectTable {
        /// The table.
        dataset: DatasetKey,
        /// Its name.
        name: DatasetName,
        /// The version of its columns.
        schema_version: SchemaVersion,
    },
    /// Holds if a view still has the definition of this index.
    ExpectView {
        /// The view.
        name: DatasetName,
        /// The index.
        changed_at: LogIndex,
    },
    /// Creates a schema. It holds the tables and views whose names begin with its own and a dot.
    CreateSchema(String),
    /// Drops an empty schema.
    DropSchema(String),
    /// Renames a table or view. The views that read it, and its privileges, follow.
    Rename(Object, DatasetName),
    /// As [`crate::Command::PutView`].
    PutView(PutView),
    /// Defines a view over any query.
    PutQueryView {
        /// Its name.
        name: DatasetName,
        /// Its definition.
        view: QueryView,
        /// Whether it may replace a view of that name.
        replaces: bool,
    },
    /// As [`crate::Command::DropView`].
    DropView(DatasetName),
    /// Sets a property of a table or view.
    SetProperty(Object, Property),
    /// Sets or removes the comment of a schema.
    CommentSchema(String, Option<String>),
    /// Sets whether the keys of new tables are enforced.
    EnforceKeysByDefault(bool),
    /// Sets the dialect of SQL. It needs entry format 14.
    SetDialect(crate::Dialect),
    /// Holds if a schema exists. It needs entry format 14.
    ExpectSchema(String),
    /// Drops a view unless it is gone already. It needs entry format 14.
    DropViewIfExists(DatasetName),
    /// Drops an index of a table. It needs entry format 14.
    DropIndex(DatasetKey, String),
    /// Changes a sequence. It needs entry format 14.
    Sequence(crate::SequenceId, crate::SequenceChange),
}

impl Definition {
    /// Returns the schema that it changes, and how.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are not about a schema")]
    pub fn namespace_change(&self) -> Option<(&str, NamespaceChange)> {
        match self {
            Self::CreateSchema(name) => Some((name, NamespaceChange::Create)),
            Self::ExpectSchema(name) => Some((name, NamespaceChange::Expect)),
            Self::DropSchema(name) => Some((name, NamespaceChange::Drop)),
            Self::CommentSchema(name, text) => Some((name, NamespaceChange::Comment(text.clone()))),
            _ => None,
        }
    }
}

/// A change of a schema, in the sense of `CREATE SCHEMA`.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum NamespaceChange {
    /// Creates it.
    Create,
    /// Drops it. It must be empty.
    Drop,
    /// Sets or removes its comment.
    Comment(Option<String>),
    /// Changes nothing. It must exist.
    Expect,
}

/// A property of a table or view. `None` removes one.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Property {
    /// Its comment.
    Comment(Option<String>),
    /// The comment of a column.
    ColumnComment(String, Option<String>),
    /// The default of a column, as a SQL expression. The proposer of a row evaluates it.
    Default(String, Option<String>),
    /// Whether writes must keep its key unique. Only the entry that creates a table can set it.
    EnforcedKey(bool),
    /// The type of a column as PostgreSQL prints it, such as `character varying(30)`. The proposer of
    /// a row checks its values. See [`crate::declared_type_format`] for the entry format that it needs.
    DeclaredType(String, Option<String>),
    /// The columns by which compactions sort its rows. It needs entry format 14.
    ClusterBy(Vec<String>),
    /// The time to live of its rows. It needs entry format 14.
    Ttl(Option<crate::Ttl>),
    /// Adds a constraint. Unless the table is new, one that limits rows must follow a
    /// [`crate::Reshape`] in its entry. It needs entry format 14.
    AddConstraint(crate::Constraint),
    /// Removes the constraint of a name. It needs entry format 14.
    DropConstraint(String),
}

/// A view over any query.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct QueryView {
    /// The query. Its names are spelled exactly, and its tables are qualified.
    pub query: String,
    /// The columns of its result.
    pub columns: Vec<Field>,
    /// The tables and views that it reads.
    pub sources: Vec<ViewSource>,
    /// The user with whose privileges it reads; `None` has full access.
    pub owner: Option<UserName>,
}

/// A table or view that a [`QueryView`] reads.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ViewSource {
    /// Its name in the query.
    pub written: String,
    /// Its present name.
    pub name: DatasetName,
    /// Its columns when the view was defined. The view never sees a later one.
    pub columns: Vec<String>,
    /// Those of them that the query may use, which must keep their names and types.
    pub used: Vec<String>,
}

/// Returns whether a text can be the name of a user's schema.
#[must_use]
pub fn is_schema_name(name: &str) -> bool {
    let folded = name.to_lowercase();
    let is_reserved =
        folded.starts_with("pg_") || ["public", "main", "information_schema"].contains(&&*folded);
    !is_reserved && !name.contains('.') && name.parse::<DatasetName>().is_ok()
}

/// Why a [`Definition`] was rejected.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum DefinitionFault {
    #[error("schema {0:?} already exists")]
    SchemaExists(String),
    #[error("schema {0:?} does not exist")]
    SchemaNotFound(String),
    #[error("{0:?} is reserved or not a valid schema name")]
    SchemaName(String),
    #[error("cannot drop schema {0:?}, which contains {1:?}; use DROP SCHEMA .. CASCADE")]
    SchemaNotEmpty(String, String),
    #[error("cannot create schema {0:?} while schema public has {1:?}; rename that first")]
    SchemaShadows(String, String),
    #[error("constraint {0:?} of table {1:?} already exists")]
    ConstraintExists(String, String),
    #[error("constraint {0:?} of table {1:?} does not exist")]
    ConstraintNotFound(String, String),
    #[error("relation {0:?} already exists")]
    RelationExists(String),
    #[error("sequence {0:?} does not exist")]
    SequenceNotFound(String),
    #[error("sequence {0:?}: {1}")]
    SequenceRange(String, String),
    #[error("cannot drop {0}, because {1} depends on it")]
    Depended(String, String),
    #[error("the advisory lock is held by another connection")]
    LockHeld,
    #[error("the advisory locks of this connection have expired")]
    LocksExpired,
    #[error(
        "table {0:?} would come under the grants on schema {1:?}, which may not be the schema that it was in; revoke them first"
    )]
    OtherSchema(String, String),
    #[error("stream table {0:?} {1}")]
    StreamTable(String, String),
    #[error("table {0:?} is a stream table: its events cannot be updated, deleted or rewritten")]
    Immutable(String),
    #[error("table {0:?} is a stream table, which cannot be written on a branch")]
    FrozenOnBranch(String),
    /// What apply knows of a [`Self::WrongVersion`]. The proposer adds the rest.
    #[error("the version of an event does not follow the head of its stream")]
    HeadMoved { stream: u128, head: Option<i64>, is_numbered: bool },
    #[error("{0}")]
    WrongVersion(Box<crate::WrongVersion>),
    #[error("consumer {0:?} already exists")]
    ConsumerExists(String),
    #[error("consumer {0:?} does not exist")]
    ConsumerNotFound(String),
    #[error("could not advance consumer {0:?}: it is no longer at the FROM position")]
    ConsumerMoved(String),
    #[error("materialized view {0:?} {1}")]
    MaterializedView(String, String),
}

impl DefinitionFault {
    /// The reason of a [`Self::MaterializedView`] for a write.
    pub const ONLY_REFRESHED: &str = "cannot be written; change its sources, and refresh it";

    /// Returns the kind by which protocols report it.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::SchemaExists(_)
            | Self::SchemaShadows(..)
            | Self::ConstraintExists(..)
            | Self::RelationExists(_)
            | Self::HeadMoved { .. }
            | Self::WrongVersion(_)
            | Self::ConsumerExists(_) => ErrorKind::Conflict,
            Self::SchemaNotFound(_)
            | Self::ConstraintNotFound(..)
            | Self::SequenceNotFound(_)
            | Self::ConsumerNotFound(_) => ErrorKind::NotFound,
            Self::SchemaName(_)
            | Self::SequenceRange(..)
            | Self::StreamTable(..)
            | Self::Immutable(_)
            | Self::MaterializedView(..)
            | Self::FrozenOnBranch(_) => ErrorKind::InvalidArgument,
            Self::SchemaNotEmpty(..)
            | Self::Depended(..)
            | Self::LockHeld
            | Self::LocksExpired
            | Self::ConsumerMoved(_)
            | Self::OtherSchema(..) => ErrorKind::Precondition,
        }
    }
}
