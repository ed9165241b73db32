//! Index definitions, and the commands that create, tune and drop them.
//!
//! The log holds only definitions and measurements. Index files are derived on each node. All of
//! this is entry format 9 unless it is marked, including the order of variants and fields.

use bincode::{Decode, Encode};

use crate::{DatasetKey, ErrorKind, FileId};

mod options;

pub use options::{
    Autotune, IndexMethod, IndexOptions, IndexParams, IndexSetting, Metric, POSTGRESQL_METHODS,
    Recall, SearchParams, TEXT_LANGUAGES,
};

/// The definition in a `CREATE INDEX`.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct NewIndex {
    /// Unique among all indexes. With `None`, apply derives one from the table and the columns.
    pub name: Option<String>,
    /// Only a B-tree may have several, and it finds rows by the first.
    pub columns: Vec<String>,
    /// The method and its parameters.
    pub options: IndexOptions,
    /// Do nothing if an index has the name.
    pub if_absent: bool,
}

impl NewIndex {
    /// Returns the first entry format that has it.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are those of format 9")]
    pub(crate) fn format(&self) -> u16 {
        let is_revised = |sql: &String| crate::rules::needs_dependency_format(sql);
        match &self.options.params.method {
            IndexMethod::Unused { keys, .. } if keys.iter().any(|it| is_revised(&it.0)) => {
                crate::codec::DEPENDENCY_FORMAT
            }
            IndexMethod::Gin { .. } | IndexMethod::Unused { .. } => crate::codec::IDENTITY_FORMAT,
            _ => 9,
        }
    }
}

/// A change of an existing index.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum IndexChange {
    /// Drops it.
    Drop,
    /// Changes options, in order.
    Set(Vec<IndexSetting>),
    /// Records the recall of its current parameters.
    Measured(Measurement),
    /// Records a trial.
    Trial(Box<Trial>),
    /// Adopts the parameters of a trial, unless its recall is below the floor.
    Promote {
        /// The trial's number.
        trial: u32,
        /// Refuse if the parameters are no longer those that the trial was compared with.
        if_unchanged: bool,
    },
    /// Restores the parameters from before the last promotion.
    Rollback,
    /// Changes what is tried, or how it is judged. It needs entry format 14.
    Tuning(TuningChange),
}

/// The parameters that a requested trial changes. With none, autotune chooses.
pub type TrialRequest = Vec<IndexSetting>;

/// A change of the requested trials or the evaluation set of a vector index.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum TuningChange {
    /// Requests trials, after those that wait.
    Enqueue(Vec<TrialRequest>),
    /// Removes the first request, if it is this one.
    Dequeue(TrialRequest),
    /// Removes all requests.
    Cancel,
    /// Sets the table of queries that measurements use; `None` compares with exact search.
    Evaluation(Option<DatasetKey>),
}

/// How a set of parameters performed on one data file.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Measurement {
    /// The parameters.
    pub params: IndexParams,
    /// The data file that was searched.
    pub file: FileId,
    /// Recall against exact search.
    pub recall: Recall,
    /// The median time of a search.
    pub latency_us: u64,
}

/// A comparison of proposed parameters with the current ones, on the same queries.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Trial {
    /// One more than the number of earlier trials of the index.
    pub number: u32,
    /// The proposed parameters.
    pub challenger: Measurement,
    /// The current ones.
    pub champion: Measurement,
}

/// Why a command on an index is refused.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each message says what its variant and fields are")]
pub enum IndexFault {
    #[error("already exists")]
    Exists,
    #[error("does not exist")]
    NotFound,
    #[error("needs a name of 1 to 256 bytes without control characters")]
    Name,
    #[error("would exceed the limit of {limit} indexes on a table")]
    TooMany { limit: u32 },
    #[error("must have one column, or up to 16 for a btree")]
    Columns,
    #[error("cannot use {method} on column {column:?}: {}", column_hint(.method))]
    ColumnType { column: String, method: String },
    #[error("uses {method}, which has no option {option}")]
    UnknownOption { method: String, option: String },
    #[error("needs {option} to be from {low} to {high}")]
    OutOfRange { option: String, low: u32, high: u32 },
    #[error("needs sub_vectors to divide the {dimensions} dimensions of its column")]
    SubVectors { dimensions: u16 },
    #[error("needs one of these languages: {}", TEXT_LANGUAGES.join(", "))]
    Language,
    #[error("is stored in the Lance table; drop the index first")]
    NeedsLance,
    #[error("has no trial {trial}")]
    TrialNotFound { trial: u32 },
    #[error("cannot adopt trial {trial}: its recall of {recall} is below the floor of {floor}")]
    BelowFloor { trial: u32, recall: Recall, floor: Recall },
    #[error("has no promotion to roll back")]
    NoPromotion,
    #[error("was changed while it was being measured")]
    Changed,
}

fn column_hint(method: &str) -> &'static str {
    match method {
        "btree" => "index a vector with hnsw or ivfpq",
        "fts" | "gin" => "it needs a text column",
        _ => "it needs a vector column",
    }
}

impl IndexFault {
    pub(crate) fn kind(&self) -> ErrorKind {
        match self {
            Self::Exists | Self::NeedsLance => ErrorKind::Conflict,
            Self::NotFound | Self::TrialNotFound { .. } => ErrorKind::NotFound,
            Self::Changed => ErrorKind::Precondition,
            Self::Name
            | Self::TooMany { .. }
            | Self::Columns
            | Self::ColumnType { .. }
            | Self::UnknownOption { .. }
            | Self::OutOfRange { .. }
            | Self::SubVectors { .. }
            | Self::Language
            | Self::BelowFloor { .. }
            | Self::NoPromotion => ErrorKind::InvalidArgument,
        }
    }
}
