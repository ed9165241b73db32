//! The interface to the index files of a Lance table.
//!
//! An index has one segment for each twin. A segment covers every row of its twin, deleted ones
//! too, so it serves a query at any log index: the caller decides which positions are visible.

use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use alluvium_state_machine::record::IndexRecord;
use alluvium_types::{DataType, Field, FileId, IndexMethod, Schema, SearchParams, TextFormat};
use arrow::array::{ArrayRef, RecordBatch};
use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use roaring::RoaringBitmap;

use super::backend::{LanceError, TableVersion, TwinReader};

/// Builds and drops the segments of one table.
#[async_trait]
pub trait IndexFiles: Send + Sync {
    /// Returns the newest version that this node has seen, without I/O.
    fn newest(&self) -> Option<Arc<dyn IndexedVersion>>;

    /// Builds a segment on the newest version, and commits it in place of `replaced`. Returns
    /// `false`, and changes nothing, if the twin has no value to index.
    ///
    /// # Errors
    /// The twin is gone or corrupt, or Lance or the bucket failed.
    async fn build(
        &self,
        segment: &NewSegment,
        replaced: &[Segment],
        now_ms: u64,
    ) -> Result<bool, LanceError>;

    /// Commits the [`Segment::effort`] of a measured segment, which then serves in place of
    /// `replaced`.
    ///
    /// # Errors
    /// The bucket failed.
    async fn accept(
        &self,
        segment: &Segment,
        replaced: &[Segment],
        now_ms: u64,
    ) -> Result<(), LanceError>;

    /// Commits a version without these segments.
    ///
    /// # Errors
    /// The bucket failed.
    async fn remove(&self, segments: &[Segment], now_ms: u64) -> Result<(), LanceError>;
}

/// One version of a table, for searches. Its objects are kept while it lives.
///
/// Every method fails if what it reads is missing or corrupt.
#[async_trait]
pub trait IndexedVersion: fmt::Debug + Send + Sync {
    /// Returns its twins.
    fn version(&self) -> &TableVersion;

    /// Returns its segments, without those that are known to be corrupt.
    fn segments(&self) -> Vec<Segment>;

    /// Returns up to `count` of `rows` that are probably nearest. Rows whose distance is NULL or
    /// NaN are never among them.
    async fn nearest(
        &self,
        segment: &Segment,
        query: &[f32],
        count: usize,
        params: SearchParams,
        rows: &Arc<RoaringBitmap>,
    ) -> Result<RoaringBitmap, LanceError>;

    /// Returns at least the rows of a B-tree or GIN segment whose value matches.
    async fn look_up(
        &self,
        segment: &Segment,
        lookup: &Lookup,
    ) -> Result<RoaringBitmap, LanceError>;

    /// Returns the statistics of a full-text segment for distinct `terms`.
    async fn text_statistics(
        &self,
        segment: &Segment,
        terms: &[String],
    ) -> Result<TextStatistics, LanceError>;

    /// Returns those of `rows` that have one of the terms, with their scores; with a `limit`, the
    /// best ones.
    async fn text_search(
        &self,
        segment: &Segment,
        terms: (&[String], &TextStatistics),
        limit: Option<usize>,
        rows: &Arc<RoaringBitmap>,
    ) -> Result<Vec<(u32, f32)>, LanceError>;

    /// Reads some columns of a twin at ascending positions. Neither may be empty.
    async fn take(
        &self,
        file: FileId,
        positions: &[u32],
        columns: &SchemaRef,
    ) -> Result<RecordBatch, LanceError>;

    /// Reads some columns of all rows of a twin, in order.
    async fn read(
        &self,
        file: FileId,
        columns: &SchemaRef,
    ) -> Result<Box<dyn TwinReader>, LanceError>;
}

/// Splits text into normalized words.
pub trait Tokenizer: Send {
    /// Calls `each` with every word of `text` and its position. Ignored words have positions too.
    /// A second stem of a word has none.
    fn words(&mut self, text: &str, each: &mut dyn FnMut(&str, Option<usize>));
}

/// The files of one index for one twin.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Segment {
    /// Its UUID in the table.
    pub id: u128,
    /// See [`label`].
    pub label: String,
    /// The data file of the twin.
    pub file: FileId,
    /// The size of its files.
    pub bytes: u64,
    /// The factor for the search parameters with which it reaches the recall floor. It is `None`
    /// until an approximate segment has been measured, and no query uses it until then.
    pub effort: Option<u32>,
}

/// How a vector segment stores its vectors, from the fastest form to the most accurate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum VectorForm {
    /// The method's graph or clusters, over quantized vectors.
    Quantized,
    /// The same, over the vectors themselves.
    Unquantized,
    /// A list, which a search reads in full.
    Exact,
}

/// A segment to build.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewSegment {
    /// See [`label`] and [`export_label`].
    pub label: String,
    /// The data file of the twin.
    pub file: FileId,
    /// The column's name.
    pub column: String,
    /// How to build it.
    pub method: IndexMethod,
    /// Applies only to a vector index.
    pub form: VectorForm,
}

/// Returns the name for the segments of an index that were built with `method`. It has a version,
/// so that the segments of an earlier release are built again.
#[must_use]
pub fn label(index: &IndexRecord, method: &IndexMethod) -> String {
    let params = match method {
        IndexMethod::Hnsw { m, ef_construction, .. } => format!("-{m}-{ef_construction}-v2"),
        IndexMethod::IvfPq { lists, sub_vectors, .. } => format!("-{lists}-{sub_vectors}-v2"),
        // With a slash, an earlier release does not search the segment with its own tokenizer.
        IndexMethod::Fts { .. } => "/v2".to_owned(),
        IndexMethod::BTree | IndexMethod::Gin { .. } | IndexMethod::Unused { .. } => String::new(),
    };
    base_label(index, method) + &params
}

fn base_label(index: &IndexRecord, method: &IndexMethod) -> String {
    format!("{}@{}/{}", index.name, index.created_at, method.name())
}

/// Returns the name for the export segments of a full-text index. Other Lance readers search
/// these, because they lack Alluvium's text analyzer (ADR 0085).
#[must_use]
pub fn export_label(index: &IndexRecord) -> Option<String> {
    matches!(index.method(), IndexMethod::Fts { .. }).then(|| base_label(index, index.method()))
}

/// Returns whether a name is an [`export_label`].
#[must_use]
pub fn is_export_label(label: &str) -> bool {
    label.ends_with("/fts")
}

/// Returns whether a [`label`] names a segment that is hidden from other Lance readers.
#[must_use]
pub fn is_private_label(label: &str) -> bool {
    label.ends_with("/fts/v2") || label.ends_with("/gin")
}

/// Returns the column of an index that gets segments while its table has Lance on.
///
/// [`IndexRecord::stored_column`] lacks UUIDs, and cannot change: it decides how released log
/// entries apply.
#[must_use]
pub fn segment_column<'a>(index: &IndexRecord, schema: &'a Schema) -> Option<&'a Field> {
    let is_uuid = |it: &&Field| {
        *index.method() == IndexMethod::BTree
            && it.data_type == DataType::Formatted(TextFormat::Uuid)
    };
    index.stored_column(schema).or_else(|| index.column(schema).filter(is_uuid))
}

impl Segment {
    /// Returns whether it can serve the queries of an index, whichever parameters it has.
    #[must_use]
    pub fn is_of(&self, index: &IndexRecord) -> bool {
        if let IndexMethod::Fts { .. } = index.method() {
            // An export segment was built with a different analyzer.
            return self.label == label(index, index.method());
        }
        let owner = self.label.rsplit_once('/').and_then(|(owner, _)| owner.rsplit_once('@'));
        owner.is_some_and(|(name, at)| name == index.name && at.parse() == Ok(index.created_at.0))
    }

    /// Returns the segment of an index to search a file with. One with other parameters serves
    /// until it has been rebuilt.
    #[must_use]
    pub fn find<'a>(segments: &'a [Self], index: &IndexRecord, file: FileId) -> Option<&'a Self> {
        let current = label(index, index.method());
        let usable = segments.iter().filter(|segment| segment.file == file && segment.is_of(index));
        usable.filter(|it| it.effort.is_some()).min_by_key(|it| it.label != current)
    }

    /// Returns the export segment of an index for a file.
    #[must_use]
    pub fn find_export<'a>(
        segments: &'a [Self],
        index: &IndexRecord,
        file: FileId,
    ) -> Option<&'a Self> {
        let label = export_label(index)?;
        segments.iter().find(|segment| segment.file == file && segment.label == label)
    }

    /// Returns the parameters to search it with, given those of its index.
    #[must_use]
    pub fn params(&self, SearchParams { ef_search, probes, refine }: SearchParams) -> SearchParams {
        let scaled = |value: u32| value.saturating_mul(self.effort.unwrap_or(1));
        SearchParams {
            ef_search: scaled(ef_search),
            probes: scaled(probes),
            refine: scaled(refine),
        }
    }
}

/// What to find in a B-tree or a GIN index. Values have the column's type, and none is NULL.
#[derive(Debug, Clone)]
pub enum Lookup {
    /// Any of these.
    Values(ArrayRef),
    /// Those between two bounds of one value each.
    Range(Bound<ArrayRef>, Bound<ArrayRef>),
    /// The documents that have a lexeme from each of these lists.
    Lexemes(Vec<Vec<String>>),
}

/// What BM25 needs to know about a collection of texts, for one list of terms.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TextStatistics {
    /// Texts with at least one word.
    pub documents: u64,
    /// Words in all of them.
    pub words: u64,
    /// For each term, the texts that have it.
    pub documents_with: Vec<u64>,
}

impl TextStatistics {
    /// The constants of BM25, which must be Lance's.
    const K1: f64 = 1.2;
    const B: f64 = 0.75;

    /// Adds another collection.
    pub fn add(&mut self, other: &Self) {
        self.documents += other.documents;
        self.words += other.words;
        self.documents_with.resize(self.documents_with.len().max(other.documents_with.len()), 0);
        self.documents_with.iter_mut().zip(&other.documents_with).for_each(|(sum, n)| *sum += n);
    }

    /// Returns the BM25 score of a text with `words` words, given how often it has each term.
    #[must_use]
    pub fn score(&self, frequencies: &[u32], words: u32) -> f64 {
        let documents = self.documents.max(1) as f64;
        let relative_length = f64::from(words) * documents / self.words.max(1) as f64;
        let norm = Self::K1 * (1.0 - Self::B + Self::B * relative_length);
        let of_term = |(frequency, with): (&u32, &u64)| {
            let (frequency, with) = (f64::from(*frequency), *with as f64);
            let rarity = ((documents - with + 0.5) / (with + 0.5)).ln_1p();
            rarity * frequency * (Self::K1 + 1.0) / (frequency + norm)
        };
        frequencies.iter().zip(&self.documents_with).map(of_term).sum()
    }
}
