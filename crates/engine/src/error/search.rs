//! Reasons for refusing a search or an embedding, and failures of the Ollama server.

use std::time::Duration;

use alluvium_types::ErrorKind;

/// Why a search, an embedding or the activation of a profile failed. Nothing was written.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum SearchFault {
    #[error("invalid search: {reason}")]
    Request { reason: &'static str },
    #[error("{name} must be from 1 to {limit}, not {value}")]
    Range { name: &'static str, value: u32, limit: u32 },
    #[error("column {column:?} does not exist")]
    UnknownColumn { column: String },
    #[error("column {column:?} is not a {kind} column")]
    ColumnType { column: String, kind: &'static str },
    #[error("the table has no {kind} column")]
    NoColumn { kind: &'static str },
    #[error("the table has several {kind} columns ({}); specify one", .columns.join(", "))]
    SeveralColumns { kind: &'static str, columns: Vec<String> },
    #[error("column {column:?} has indexes with different metrics; specify the metric")]
    SeveralMetrics { column: String },
    #[error("hybrid search on column {column:?} uses the metric {used}, not {requested}")]
    HybridMetric { column: String, used: &'static str, requested: &'static str },
    #[error("invalid vector for column {column:?}: {reason}")]
    Vector { column: String, reason: String },
    #[error("column {column:?} is filled with embeddings, so the input must not have it")]
    VectorsGiven { column: String },
    #[error("{vectors} vectors were given for {texts} texts")]
    VectorCount { vectors: usize, texts: usize },
    #[error("table {table:?} is not in profile {profile:?}")]
    OutsideProfile { table: String, profile: String },
    #[error(
        "table {table:?} is in bucket {bucket:?}, but profile {profile:?} allows only bucket {allowed:?}"
    )]
    OutsideBucket { table: String, bucket: String, profile: String, allowed: String },
    #[error("profile {profile:?} embeds with model {allowed:?}, not {model:?}")]
    OtherModel { model: String, profile: String, allowed: String },
    #[error("no embedding model; specify one, or activate a profile")]
    NoModel,
    #[error("model {model:?} returns {found} dimensions, but column {column:?} has {expected}")]
    ModelDimensions { model: String, found: usize, column: String, expected: u16 },
    #[error(
        "the text of {characters} characters that begins with {start:?} exceeds the context length of model {model:?}; split it"
    )]
    TextTooLong { model: String, start: String, characters: usize },
    #[error("no Ollama server is configured; start the node with --ollama URL")]
    NoOllama,
    #[error("invalid Ollama setting: {reason}")]
    OllamaSetting { reason: String },
    #[error("cannot reach Ollama at {url}: {reason}")]
    OllamaDown { url: String, reason: String },
    #[error("Ollama at {url} did not respond within {} ms (--ollama-timeout)", .timeout.as_millis())]
    OllamaSlow { url: String, timeout: Duration },
    #[error("Ollama at {url} has no model {model:?}; pull or import it there")]
    UnknownModel { url: String, model: String },
    #[error("Ollama at {url} returned status {status} for {subject}: {message}")]
    OllamaRefused { url: String, status: u16, subject: String, message: String },
    #[error("invalid response from Ollama at {url}: {reason}")]
    OllamaResponse { url: String, reason: String },
}

impl SearchFault {
    pub(crate) fn kind(&self) -> ErrorKind {
        match self {
            Self::OutsideProfile { .. } | Self::OutsideBucket { .. } | Self::OtherModel { .. } => {
                ErrorKind::PermissionDenied
            }
            Self::UnknownModel { .. } => ErrorKind::NotFound,
            // A timeout is not `DeadlineExceeded`, which means that a write may have taken effect.
            Self::OllamaDown { .. }
            | Self::OllamaSlow { .. }
            | Self::OllamaResponse { .. }
            | Self::OllamaRefused { status: 429 | 500.., .. } => ErrorKind::Unavailable,
            Self::OllamaRefused { .. }
            | Self::Request { .. }
            | Self::Range { .. }
            | Self::UnknownColumn { .. }
            | Self::ColumnType { .. }
            | Self::NoColumn { .. }
            | Self::SeveralColumns { .. }
            | Self::SeveralMetrics { .. }
            | Self::HybridMetric { .. }
            | Self::Vector { .. }
            | Self::VectorsGiven { .. }
            | Self::VectorCount { .. }
            | Self::NoModel
            | Self::ModelDimensions { .. }
            | Self::TextTooLong { .. }
            | Self::NoOllama
            | Self::OllamaSetting { .. } => ErrorKind::InvalidArgument,
        }
    }
}
