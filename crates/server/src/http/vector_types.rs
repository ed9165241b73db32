//! JSON request and response types for Lance tables, indexes and search.

use std::collections::BTreeMap;

use alluvium_proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The result of turning a table's Lance option on or off.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct LanceSet {
    pub(crate) index: u64,
    /// Whether the option is on now.
    pub(crate) lance: bool,
}

/// A new index.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CreateIndex {
    column: String,
    /// `hnsw`, `ivfpq`, `btree` or `fts`.
    method: String,
    /// For a vector index: `l2` (the default), `cosine` or `inner_product`.
    metric: Option<String>,
    /// The name of the index. Default: `TABLE_COLUMN_idx`.
    name: Option<String>,
    /// The options of the `WITH` clause of `CREATE INDEX`.
    #[serde(default)]
    options: BTreeMap<String, OptionValue>,
}

/// Trials of a vector index.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct EnqueueTrials {
    /// The name of the index.
    pub(crate) index: String,
    /// The values to try for each option, in every combination. Default: autotune chooses one trial.
    #[serde(default)]
    pub(crate) grid: BTreeMap<String, Vec<u32>>,
}

/// The value of an index option.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(untagged, expecting = "an index option must be a string, a number or a boolean")]
pub(crate) enum OptionValue {
    Text(String),
    Number(f64),
    Switch(bool),
}

impl CreateIndex {
    pub(crate) fn into_message(
        self,
        caller: Option<v1::Caller>,
        name: String,
    ) -> v1::CreateIndexRequest {
        let Self { column, method, metric, name: index_name, options } = self;
        let option = |(name, value)| {
            let value = match value {
                OptionValue::Text(text) => text,
                OptionValue::Number(number) => number.to_string(),
                OptionValue::Switch(is_on) => is_on.to_string(),
            };
            v1::IndexOption { name, value }
        };
        let options = options.into_iter().map(option).collect();
        v1::CreateIndexRequest { caller, name, column, method, metric, index_name, options }
    }
}

/// The result of creating or dropping an index.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct IndexesChanged {
    /// The log index of the change.
    pub(crate) index: u64,
}

/// The result of optimizing a table. The counts are zero if there was nothing to do.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Optimized {
    pub(crate) index: u64,
    pub(crate) files_in: u64,
    pub(crate) files_out: u64,
    /// The number of deleted rows that compaction removed.
    pub(crate) rows_hidden: u64,
    /// The number of index segments built.
    pub(crate) segments_built: u64,
}

/// The row count, Lance table and indexes of a table.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct TableStats {
    index: u64,
    /// The number of live rows.
    rows: u64,
    /// Whether the Lance option is on.
    lance: bool,
    /// The path or URL of the Lance table. A path is local to the responding node.
    lance_location: Option<String>,
    /// The log index of the Lance table's newest version.
    lance_index: Option<u64>,
    indexes: Vec<IndexStats>,
}

/// An index, as in `system.indexes` on the responding node.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct IndexStats {
    name: String,
    method: String,
    columns: Vec<String>,
    /// Null unless it is a vector index.
    metric: Option<String>,
    options: String,
    /// The number of rows to index.
    rows: u64,
    rows_indexed: u64,
    /// The indexed fraction of the rows, 0 to 1. A search scans the others.
    coverage: f64,
    segments: u64,
    bytes: u64,
    /// The recall against exact search, 0 to 1; null until it is measured.
    recall: Option<f64>,
    autotune: bool,
    /// The `CREATE INDEX` statement.
    definition: String,
}

impl From<v1::GetStatsResponse> for TableStats {
    fn from(stats: v1::GetStatsResponse) -> Self {
        let v1::GetStatsResponse { index, rows, lance, lance_location, lance_index, indexes } =
            stats;
        let one = |index: v1::IndexStats| IndexStats {
            name: index.name,
            method: index.method,
            columns: index.columns,
            metric: index.metric,
            options: index.options,
            rows: index.rows,
            rows_indexed: index.rows_indexed,
            coverage: index.coverage,
            segments: index.segments,
            bytes: index.bytes,
            recall: index.recall,
            autotune: index.autotune,
            definition: index.definition,
        };
        let indexes = indexes.into_iter().map(one).collect();
        Self { index, rows, lance, lance_location, lance_index, indexes }
    }
}

/// A search. The result has the requested columns and `_distance` (vector) or `_score`.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Search {
    vector: Option<Vec<f32>>,
    /// The words of a full-text search. Embedded if the mode needs a vector and none is given.
    text: Option<String>,
    /// `vector`, `text` or `hybrid`. Default: `hybrid` for a vector with a text, `text` for a text
    /// without an embedding model, and otherwise `vector`.
    mode: Option<String>,
    /// The number of rows. Default 10, at most 10,000.
    k: Option<u32>,
    /// A SQL predicate without subqueries.
    filter: Option<String>,
    /// The columns to return. Default: all except vectors.
    #[serde(default)]
    columns: Vec<String>,
    /// The vector column to search, if the table has several.
    vector_column: Option<String>,
    /// The text column to search, if the table has several.
    text_column: Option<String>,
    /// `l2`, `cosine` or `inner_product`. Default: that of the column's index, otherwise `cosine`.
    metric: Option<String>,
    /// The embedding model. Default: that of the active profile.
    model: Option<String>,
    /// Overrides the option of an `hnsw` index.
    ef_search: Option<u32>,
    /// Overrides the option of an `ivfpq` index.
    probes: Option<u32>,
    /// Scan all rows instead of using a vector index.
    #[serde(default)]
    exact: bool,
    /// Read as of this log index. Default: the latest.
    as_of: Option<u64>,
    /// Wait until at least this index is applied.
    at_least: Option<u64>,
    /// Read this node's applied state without contacting the leader. The result may be stale.
    #[serde(default)]
    local: bool,
    /// The maximum staleness of the result. Cannot be combined with `local`.
    max_stale_ms: Option<u64>,
}

impl Search {
    pub(crate) fn into_message(self, name: String) -> v1::SearchRequest {
        let Self { as_of, at_least, local, max_stale_ms, .. } = self;
        v1::SearchRequest {
            name,
            vector: self.vector.map(|values| v1::Vector { values }),
            text: self.text,
            mode: self.mode,
            k: self.k,
            filter: self.filter,
            columns: self.columns,
            vector_column: self.vector_column,
            text_column: self.text_column,
            metric: self.metric,
            model: self.model,
            ef_search: self.ef_search,
            probes: self.probes,
            exact: self.exact,
            read: Some(v1::ReadOptions { as_of, at_least, local, max_stale_ms }),
        }
    }
}
