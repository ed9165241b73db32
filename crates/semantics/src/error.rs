//! The errors of a query. They are `Clone`, because one failure may reach several operators.

use std::sync::Arc;

use datafusion::error::DataFusionError;

use alluvium_sql::parser;
use alluvium_state_machine::ViewError;
use alluvium_types::{ErrorKind, LogIndex, Role};

mod cause;
mod classification;
mod message;

pub use cause::{find, is_full};
pub use message::nearest;

/// A failure on its way through DataFusion.
pub type SharedError = Arc<dyn std::error::Error + Send + Sync>;

/// A query that could not be answered.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The text is not SQL.
    #[error("syntax error at line {line}, column {column}: {message}")]
    Syntax {
        /// What the parser expected.
        message: String,
        /// The line, from one.
        line: u64,
        /// The column, from one.
        column: u64,
    },
    /// The statement does more than read.
    #[error("{}", message::not_a_query(statement))]
    NotAQuery {
        /// The statement's first word.
        statement: String,
    },
    /// A feature that is not supported.
    #[error("{}", message::not_supported(what))]
    NotSupported {
        /// The feature, as the subject of "is not supported". A hint may follow after `"; "`.
        what: String,
    },
    /// A statement that contradicts itself or the catalog. It has the kind and SQLSTATE of
    /// [`Self::NotSupported`].
    #[error("{message}")]
    InvalidStatement {
        /// What is wrong.
        message: String,
    },
    /// A constraint, a sequence or a lock refuses the statement.
    #[error("{message}")]
    Refused {
        /// The kind by which protocols report it.
        kind: ErrorKind,
        /// PostgreSQL's SQLSTATE for it, unless the kind says as much.
        sqlstate: Option<&'static str>,
        /// What is wrong.
        message: String,
    },
    /// A parameter without a value.
    #[error("no value supplied for parameter ${number}")]
    ParameterMissing {
        /// Its number, from one.
        number: usize,
    },
    /// More or less than one statement.
    #[error("expected exactly one statement, got {count}")]
    StatementCount {
        /// How many there are.
        count: usize,
    },
    /// Longer or deeper than planning takes.
    #[error("statement has {value} {what}; the limit is {limit}")]
    TooComplex {
        /// What was counted. Counting levels stops at the first one too many.
        what: &'static str,
        /// How many there are.
        value: usize,
        /// The most there may be.
        limit: usize,
    },
    /// No such table at that index.
    #[error(
        "table {name:?} does not exist at index {at}{}",
        message::did_you_mean(.suggestion.as_deref())
    )]
    TableNotFound {
        /// The name asked for.
        name: String,
        /// The index asked for.
        at: LogIndex,
        /// The nearest name.
        suggestion: Option<String>,
    },
    /// No such schema.
    #[error("schema {name:?} does not exist")]
    SchemaNotFound {
        /// The name asked for.
        name: String,
    },
    /// An object that the user may not read. The message does not reveal whether it exists.
    #[error("permission denied for {what}, or it does not exist")]
    NotPermitted {
        /// The object, such as `table "t"`.
        what: String,
    },
    /// An action that needs a role on all tables.
    #[error("permission denied: {action} needs the global {} role", role.name())]
    RoleRequired {
        /// The action.
        action: String,
        /// The role.
        role: Role,
    },
    /// A name that fits several datasets.
    #[error("table {name:?} is ambiguous; quote one of \"{}\"", candidates.join("\", \""))]
    TableAmbiguous {
        /// The name asked for.
        name: String,
        /// What it may mean.
        candidates: Vec<String>,
    },
    /// No such column.
    #[error("column {name:?} does not exist{}", message::did_you_mean(.suggestion.as_deref()))]
    ColumnNotFound {
        /// The name asked for.
        name: String,
        /// The nearest name.
        suggestion: Option<String>,
    },
    /// The statement parses but means nothing.
    #[error("{}", message::of_datafusion(source))]
    Plan {
        /// The cause. The message includes it, so the raw name keeps it out of the error chain.
        r#source: Arc<DataFusionError>,
    },
    /// AS OF something other than an index, a timestamp or a tag.
    #[error(
        "AS OF requires a log index, TIMESTAMP 'literal' or TAG name (line {line}, column {column})"
    )]
    AsOfNotAnIndex {
        /// The line, from one.
        line: u64,
        /// The column, from one.
        column: u64,
    },
    /// AS OF an index that is not applied here.
    #[error("AS OF {asked} is ahead of this query's index {at}")]
    AsOfAhead {
        /// The index asked for.
        asked: LogIndex,
        /// The query's own.
        at: LogIndex,
    },
    /// AS OF a time before the recorded history of a table.
    #[error("cannot read table {table:?} at that time: {reason}")]
    BeforeHistory {
        /// The table or view.
        table: String,
        /// Where its history begins.
        reason: String,
    },
    /// A cursor of the change feed that belongs to another table than the one that has the name.
    #[error(
        "the cursor at index {at} may be of another table than the present {table:?}; copy the \
         table again, and follow it from there"
    )]
    OtherTable {
        /// The name.
        table: String,
        /// The index of the cursor.
        at: LogIndex,
    },
    /// A cursor of the change feed whose consumer has other rows than this feed had at its index.
    #[error(
        "the cursor at index {at} is of another cluster, or of an earlier definition of {table:?}; \
         copy its rows again, and follow it from there"
    )]
    OtherFeed {
        /// The table or view.
        table: String,
        /// The index of the cursor.
        at: LogIndex,
    },
    /// AS OF a tag that does not exist.
    #[error("tag {name:?} does not exist")]
    TagNotFound {
        /// The tag.
        name: String,
    },
    /// Below the retention floor.
    #[error("cannot read table {dataset:?} at index {asked}: its retention floor is index {floor}")]
    BelowFloor {
        /// The dataset.
        dataset: String,
        /// The index asked for.
        asked: LogIndex,
        /// The lowest index that is kept.
        floor: LogIndex,
    },
    /// A data file is missing or its bytes are not those that were attested.
    #[error(
        "data file {file} of table {dataset:?} is missing or corrupt ({key} in bucket {bucket})"
    )]
    DataFile {
        /// The dataset's name, or its id when the name is not known.
        dataset: String,
        /// The file.
        file: u64,
        /// The object's key.
        key: String,
        /// The bucket.
        bucket: String,
        /// What was found.
        #[source]
        source: SharedError,
    },
    /// A bucket failed; the file in it may be sound.
    #[error("could not read from a bucket")]
    Storage {
        /// Why.
        #[source]
        source: SharedError,
    },
    /// A member failed while it ran a part of a distributed query.
    #[error("node {node} failed during a distributed query: {reason}; run the query again")]
    Worker {
        /// The member.
        node: u64,
        /// Why.
        reason: String,
    },
    /// A dataset names a bucket that this node does not have.
    #[error("bucket {bucket:?} is not configured on this node")]
    BucketUnknown {
        /// The bucket.
        bucket: String,
    },
    /// A delta cannot be read from the log.
    #[error("could not read the rows of table {dataset:?} at log index {index}")]
    Delta {
        /// The dataset's name.
        dataset: String,
        /// The delta's index.
        index: LogIndex,
        /// Why.
        #[source]
        source: SharedError,
    },
    /// Rows left the log and no file that covers them is known.
    #[error(
        "rows of table {dataset:?} at log index {index} are in neither the log nor a data file"
    )]
    DeltaGone {
        /// The dataset's name.
        dataset: String,
        /// The delta's index.
        index: LogIndex,
    },
    /// A tombstone cannot be read: what is deleted cannot be proven, so nothing is answered.
    #[error("could not read the tombstones of table {dataset:?}")]
    Tombstones {
        /// The dataset's name.
        dataset: String,
        /// Why.
        #[source]
        source: SharedError,
    },
    /// The metadata cannot be read.
    #[error("could not read the metadata")]
    Metadata {
        /// Why.
        #[source]
        source: Arc<ViewError>,
    },
    /// An object of the catalog lacks a part that it must have.
    #[error("schema version {version} of table {dataset:?} is missing from the metadata")]
    SchemaMissing {
        /// The dataset's name.
        dataset: String,
        /// The schema.
        version: u32,
    },
    /// The memory limit was met.
    #[error("{}", message::memory(*limit_bytes, source))]
    Memory {
        /// The limit.
        limit_bytes: usize,
        /// The cause, which the message includes.
        r#source: Arc<DataFusionError>,
    },
    /// The answer is longer than its caller wants to have it. What came of it is not the answer.
    #[error("result exceeds the limit of {limit} rows")]
    TooManyRows {
        /// The limit.
        limit: u64,
    },
    /// Nothing of the statement was done; the same one is as good later.
    #[error("query queue is full ({limit} waiting); retry later")]
    QueueFull {
        /// The limit.
        limit: usize,
    },
    /// The time limit was met.
    #[error("query exceeded its timeout of {timeout_ms} ms")]
    Deadline {
        /// The limit.
        timeout_ms: u64,
    },
    /// The caller gave up.
    #[error("query was cancelled")]
    Cancelled,
    /// A view needs what is not there at the index.
    #[error("cannot read view {view:?}: {reason}")]
    ViewBroken {
        /// The view.
        view: String,
        /// What is missing.
        reason: String,
    },
    /// A predicate that two evaluations could answer differently, or that is no predicate.
    #[error("cannot apply the WHERE condition: {reason}")]
    Predicate {
        /// What is wrong with it.
        reason: PredicateFault,
    },
    /// Hiding these keys would hide rows that do not match.
    #[error(
        "cannot delete from table {dataset:?}: a matching row shares its key with a row that \
         does not match"
    )]
    KeyNotUnique {
        /// The dataset's name.
        dataset: String,
        /// The key, encoded.
        key: Vec<u8>,
    },
    /// A text has more characters than its column allows.
    #[error("value too long for type {declared} in column {column:?}")]
    TooLong {
        /// The column.
        column: String,
        /// Its type.
        declared: String,
    },
    /// Rows of a type or shape that cannot be converted.
    #[error("could not convert rows")]
    Rows {
        /// Why.
        #[source]
        source: SharedError,
    },
    /// The disk is full, or has failed, under the spill directory.
    #[error("could not use a spill file")]
    Spill {
        /// Why.
        #[source]
        source: Arc<std::io::Error>,
    },
    /// The engine could not be set up.
    #[error("could not initialize the query engine")]
    Setup {
        /// Why.
        #[source]
        source: Arc<DataFusionError>,
    },
    /// A value in the rows made the statement fail: a division by zero, a cast that does not fit.
    #[error("{}", message::of_datafusion(source))]
    Evaluation {
        /// The cause. The message includes it, so the raw name keeps it out of the error chain.
        r#source: Arc<DataFusionError>,
    },
    /// A bug, here or in DataFusion.
    #[error("{}", message::internal(source))]
    Internal {
        /// The cause, which the message includes.
        r#source: Arc<DataFusionError>,
    },
}

/// What is wrong with a predicate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PredicateFault {
    /// A function whose value depends on more than its arguments.
    #[error("function {function} is not immutable")]
    Volatile {
        /// The function.
        function: String,
    },
    /// A subquery.
    #[error("subqueries are not allowed")]
    Subquery,
    /// An aggregate or a window function.
    #[error("aggregates and window functions are not allowed")]
    Aggregate,
    /// A parameter without a value.
    #[error("parameters are not allowed")]
    Parameter,
    /// Not true or false.
    #[error("it must be type boolean, not type {data_type}")]
    NotBoolean {
        /// Its type.
        data_type: String,
    },
    /// The dataset has no key.
    #[error("the table has no key columns")]
    Keyless,
}

pub fn unsupported(what: impl Into<String>) -> Error {
    Error::NotSupported { what: what.into() }
}

pub fn invalid(message: impl Into<String>) -> Error {
    Error::InvalidStatement { message: message.into() }
}

impl Error {
    /// Returns an [`Error::Refused`] of the kind that goes with a SQLSTATE.
    #[must_use]
    pub fn refused(sqlstate: &'static str, message: String) -> Self {
        let kind = match sqlstate {
            "23505" | "42P07" => ErrorKind::Conflict,
            "42704" | "42P01" => ErrorKind::NotFound,
            "2BP01" | "2200H" | "55000" | "55P03" => ErrorKind::Precondition,
            _ => ErrorKind::InvalidArgument,
        };
        Self::Refused { kind, sqlstate: Some(sqlstate), message }
    }

    pub fn rows(source: impl std::error::Error + Send + Sync + 'static) -> Self {
        Self::Rows { source: Arc::new(source) }
    }

    pub fn setup(source: DataFusionError) -> Self {
        Self::Setup { source: Arc::new(source) }
    }

    pub fn tombstones(dataset: &str, source: alluvium_rows::Error) -> Self {
        Self::Tombstones { dataset: dataset.to_owned(), source: Arc::new(source) }
    }
}

impl From<parser::Error> for Error {
    fn from(error: parser::Error) -> Self {
        use parser::Error as Own;
        match error {
            Own::Syntax { message, line, column } => Self::Syntax { message, line, column },
            Own::InvalidVersion { line, column } => Self::AsOfNotAnIndex { line, column },
            Own::NotAQuery { statement } => Self::NotAQuery { statement },
            Own::NotSupported { what } => Self::NotSupported { what },
            Own::InvalidStatement { message } => Self::InvalidStatement { message },
            Own::ParameterMissing { number } => Self::ParameterMissing { number },
            Own::StatementCount { count } => Self::StatementCount { count },
            Own::TooComplex { what, value, limit } => Self::TooComplex { what, value, limit },
        }
    }
}

impl From<ViewError> for Error {
    fn from(source: ViewError) -> Self {
        match source {
            ViewError::BelowFloor { dataset, asked, floor } => {
                Self::BelowFloor { dataset, asked, floor }
            }
            ViewError::Read { .. } | ViewError::Decode { .. } | ViewError::Dangling { .. } => {
                Self::Metadata { source: Arc::new(source) }
            }
        }
    }
}

impl From<Error> for DataFusionError {
    fn from(error: Error) -> Self {
        Self::External(Box::new(error))
    }
}
