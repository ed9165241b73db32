//! The scan of data files through an index. The index proposes candidates, and the log decides
//! which of them are visible.
//!
//! The scan returns whole rows, in no order. The operators above it filter and rank them together
//! with the rows that no segment covers. A file whose segment fails, or proposes too few or too
//! many rows, is read from Parquet instead, so an index never makes a query fail or lose a row.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::Session;
use datafusion::common::DFSchema;
use datafusion::error::Result as PlanResult;
use datafusion::execution::TaskContext;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::create_physical_expr;
use datafusion::physical_expr::expressions::{BinaryExpr, col};
use datafusion::physical_plan::{PhysicalExpr, execute_stream};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use roaring::RoaringBitmap;

use alluvium_materialize::lance::index::{IndexedVersion, Lookup, Segment, TextStatistics};
use alluvium_semantics::vector::QueryVector;
use alluvium_state_machine::record::{FileRecord, IndexRecord};
use alluvium_types::SearchParams;

use super::parquet::FileScan;
use super::search_exec::{Batches, Plan, Search, SearchExec};
use crate::memory::batch_split::BATCH_ROWS;
use crate::scope::QueryScope;
use crate::snapshot::DatasetAt;
use crate::snapshot::not_hidden::NotHidden;
use crate::stores::OpenFile;
use crate::tombstones::FileTarget;

mod candidates;
mod nearest;
mod segments;

pub use nearest::Nearest;

/// A file with more candidates than fill this many batches is scanned.
const CANDIDATE_BATCHES_MAX: usize = 4;

/// What a scan needs from an index.
#[derive(Debug, Clone)]
pub struct IndexSearch {
    pub index: IndexRecord,
    pub ranking: Ranking,
}

/// Which rows a scan must return, of those that pass its filters.
#[derive(Debug, Clone)]
pub enum Ranking {
    /// The rows with these values.
    Lookup(Lookup),
    /// The nearest, approximately.
    Nearest(Nearest),
    /// Those that no segment's statistics count. The scan adds those statistics to the query.
    TextStatistics(Arc<TextQuery>),
    /// Those that match; with a `count`, the best ones and all that tie with them.
    Text { query: Arc<TextQuery>, count: Option<usize> },
}

/// The distinct terms of a full-text search, and the statistics of the column.
#[derive(Debug, Default)]
pub struct TextQuery {
    pub terms: Vec<String>,
    // Complete before the scan of the matches starts.
    pub statistics: Mutex<TextStatistics>,
}

impl TextQuery {
    pub fn statistics(&self) -> MutexGuard<'_, TextStatistics> {
        self.statistics.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A data file with its segment.
struct IndexedFile {
    record: FileRecord,
    segment: Segment,
    version: Arc<dyn IndexedVersion>,
    /// `None` if no row of it can be deleted.
    deleted: Option<(FileTarget, OpenFile)>,
}

struct IndexScan {
    dataset: Arc<DatasetAt>,
    scope: Arc<QueryScope>,
    search: Arc<IndexSearch>,
    params: SearchParams,
    /// The expression of a [`QueryVector::Computed`].
    computed_vector: Option<Arc<dyn PhysicalExpr>>,
    projection: Vec<usize>,
    columns: SchemaRef,
    /// The scan's filters, for pruning.
    predicate: Option<Arc<dyn PhysicalExpr>>,
    /// The same, and that the query's transaction has not deleted the row.
    filter: Option<Arc<dyn PhysicalExpr>>,
    files: Vec<IndexedFile>,
}

/// Plans the scan of those `files` that have a segment, and leaves the others.
pub(super) fn plan(
    state: &dyn Session,
    scan: &FileScan<'_>,
    search: &Arc<IndexSearch>,
    files: &mut Vec<FileRecord>,
) -> PlanResult<Vec<Plan>> {
    let (dataset, scope) = (scan.dataset, scan.scope);
    let mut computed_vector = None;
    if let Ranking::Nearest(Nearest { vector: QueryVector::Computed(expr), .. }) = &search.ranking {
        // This fails if the scan is planned apart from the query that has the subquery.
        match create_physical_expr(expr, &DFSchema::empty(), state.execution_props()) {
            Ok(planned) => computed_vector = Some(planned),
            Err(_) => return Ok(Vec::new()),
        }
    }
    let indexed = segments::take_indexed(scan, &search.index, files)?;
    let setting = |name| scope.setting(name)?.parse().ok().filter(|value| 0 < *value);
    let mut params = search.index.options.params.search;
    params.ef_search = setting("hnsw.ef_search").unwrap_or(params.ef_search);
    params.probes =
        setting("ivfpq.probes").or_else(|| setting("ivfflat.probes")).unwrap_or(params.probes);
    let (columns, filter) = (Arc::new(dataset.arrow.project(scan.projection)?), filter(scan)?);
    // One operator even without files, so that EXPLAIN names the index.
    let mut groups: Vec<Vec<IndexedFile>> = Vec::new();
    groups.resize_with(scan.partitions.min(indexed.len()).max(1), Vec::new);
    for (file, group) in indexed.into_iter().zip((0..groups.len()).cycle()) {
        groups[group].push(file);
    }
    let operator = |files| {
        let scan = IndexScan {
            dataset: Arc::clone(dataset),
            scope: Arc::clone(scope),
            search: Arc::clone(search),
            params,
            computed_vector: computed_vector.clone(),
            projection: scan.projection.to_vec(),
            columns: Arc::clone(&columns),
            predicate: scan.predicate.cloned(),
            filter: filter.clone(),
            files,
        };
        SearchExec::plan(scan, Arc::clone(&columns), Vec::new())
    };
    Ok(groups.into_iter().map(operator).collect())
}

fn filter(scan: &FileScan<'_>) -> PlanResult<Option<Arc<dyn PhysicalExpr>>> {
    let (dataset, predicate) = (scan.dataset, scan.predicate.cloned());
    let changed = scan.scope.pending.of(dataset.key()).filter(|_| dataset.at == scan.scope.at);
    let Some(changed) = changed.filter(|changed| !changed.hidden.is_empty()) else {
        return Ok(predicate);
    };
    let keys = dataset.schema.key_columns.iter().map(|name| col(name, &dataset.arrow));
    let is_left =
        Arc::new(NotHidden::new(dataset, &changed.hidden, keys.collect::<PlanResult<_>>()?)?);
    Ok(Some(match predicate {
        Some(predicate) => Arc::new(BinaryExpr::new(is_left, Operator::And, predicate)),
        None => is_left,
    }))
}

impl IndexScan {
    /// Returns the candidates of one file, or else all its visible rows.
    async fn read(&self, file: &IndexedFile, context: &Arc<TaskContext>) -> PlanResult<Batches> {
        let visible = self.visible(file).await?;
        match self.candidates(file, visible).await {
            Ok(Some(rows)) => {
                let step = context.session_config().batch_size();
                let starts = (0..rows.num_rows()).step_by(step);
                let slice = move |start| Ok(rows.slice(start, step.min(rows.num_rows() - start)));
                return Ok(stream::iter(starts.map(slice)).boxed());
            }
            Ok(None) => {}
            Err(error) if error.is::<candidates::FilterFailed>() => {}
            Err(error) => {
                let (index, file) = (&self.search.index.name, file.record.file);
                tracing::warn!(target: "alluvium_query", index, %file, ?error, "could not use an index segment, scanning its file");
            }
        }
        let scan = FileScan {
            dataset: &self.dataset,
            scope: &self.scope,
            projection: &self.projection,
            predicate: self.predicate.as_ref(),
            partitions: 1,
            is_pinned: false,
            views: None,
        };
        let plans = scan.plan(std::slice::from_ref(&file.record), 0)?.into_iter();
        let streams: Vec<_> = plans.map(|plan| execute_stream(plan, Arc::clone(context))).collect();
        Ok(stream::iter(streams).try_flatten().boxed())
    }

    async fn visible(&self, file: &IndexedFile) -> PlanResult<RoaringBitmap> {
        let rows = file.record.attested().map_or(0, |attested| attested.rows);
        let mut visible = RoaringBitmap::new();
        visible.insert_range(0..u32::try_from(rows).expect("a file has fewer than 2^32 rows"));
        if let Some((target, open)) = &file.deleted {
            let (store, path) = (Arc::clone(&open.store), open.path.clone());
            let hidden = self.scope.resolver.hidden(target, store, path, open.len_bytes).await?;
            visible -= hidden.positions.as_ref();
        }
        Ok(visible)
    }

    /// Returns the most candidates that are read from one file.
    fn rows_max(&self) -> u64 {
        (CANDIDATE_BATCHES_MAX * alluvium_rows::vector::batch_rows(&self.columns, BATCH_ROWS))
            as u64
    }

    async fn candidates(
        &self,
        file: &IndexedFile,
        visible: RoaringBitmap,
    ) -> Result<Option<RecordBatch>, candidates::Fault> {
        let Some(positions) = self.positions(file, visible).await? else { return Ok(None) };
        if self.rows_max() < positions.len() {
            return Ok(None);
        }
        let (positions, columns) = (Vec::from_iter(positions), Arc::clone(&self.columns));
        Ok(Some(match (positions.is_empty(), self.projection.is_empty()) {
            (true, _) => RecordBatch::new_empty(columns),
            (false, true) => {
                let rows = RecordBatchOptions::new().with_row_count(Some(positions.len()));
                RecordBatch::try_new_with_options(columns, Vec::new(), &rows)?
            }
            (false, false) => file.version.take(file.record.file, &positions, &columns).await?,
        }))
    }
}

impl Search for IndexScan {
    fn name(&self) -> &'static str {
        "IndexScanExec"
    }

    fn run(self: Arc<Self>, _inputs: Vec<Plan>, context: Arc<TaskContext>) -> Batches {
        let files = stream::iter(0..self.files.len());
        let read = move |nth: usize| {
            let (scan, context) = (Arc::clone(&self), Arc::clone(&context));
            async move { Box::pin(scan.read(&scan.files[nth], &context)).await }
        };
        files.then(read).try_flatten().boxed()
    }
}

impl fmt::Display for IndexScan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let IndexSearch { index, ranking } = self.search.as_ref();
        write!(f, "index={}, method={}, ", index.name, index.method().name())?;
        match ranking {
            Ranking::Lookup(Lookup::Values(values)) => write!(f, "values={}", values.len()),
            Ranking::Lookup(Lookup::Lexemes(_)) => f.write_str("lexemes"),
            Ranking::Lookup(Lookup::Range(..)) => f.write_str("range"),
            Ranking::Nearest(Nearest { count, .. }) | Ranking::Text { count: Some(count), .. } => {
                write!(f, "k={count}")
            }
            Ranking::TextStatistics(_) => f.write_str("statistics"),
            Ranking::Text { count: None, .. } => f.write_str("all matches"),
        }?;
        write!(f, ", files={}", self.files.len())
    }
}
