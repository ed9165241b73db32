//! Full-text search with BM25, in two passes: the statistics of the column, then the scores.
//!
//! Rows that no segment covers are tokenized in both. A segment's statistics count the deleted rows
//! of its file, until compaction.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray as _, BooleanArray, Float64Array, RecordBatch};
use datafusion::arrow::compute::filter_record_batch;
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::catalog::Session;
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::TaskContext;
use datafusion::logical_expr::Expr;
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::execute_stream;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use alluvium_materialize::lance::index::{TextStatistics, Tokenizer};
use alluvium_scan::scope::QueryScope;
use alluvium_scan::table::index::{IndexSearch, Ranking, TextQuery};
use alluvium_scan::table::search_exec::{Batches, Plan, Search, SearchExec};
use alluvium_semantics::error::{Error, unsupported};
use alluvium_state_machine::record::IndexRecord;
use alluvium_types::IndexMethod;

use super::functions::SCORE;
use super::text_pattern::TextPattern;
use super::{Provider, filtered, indexes_on, searching};

/// The language of a column without an index.
const LANGUAGE: &str = "english";

/// The words to find in a column.
pub(super) struct TextSide<'a> {
    pub(super) table: &'a Provider,
    pub(super) scope: &'a Arc<QueryScope>,
    pub(super) column: usize,
    pub(super) query: &'a str,
}

fn tokenizer(scope: &QueryScope, language: &str) -> Result<Box<dyn Tokenizer>, Error> {
    let found = scope.sources.system.tokenizer(language);
    found.ok_or_else(|| unsupported("full-text search on a node without the Lance backend"))
}

fn language_of(index: &IndexRecord) -> Option<&str> {
    let IndexMethod::Fts { language } = index.method() else { return None };
    Some(language)
}

impl TextSide<'_> {
    /// Plans the matching rows: the columns `read`, which include the text, and the score. With a
    /// `count`, rows that score below the best so many may be missing.
    pub(super) async fn plan(
        &self,
        state: &dyn Session,
        read: &[usize],
        filters: &[Expr],
        count: Option<usize>,
    ) -> PlanResult<Plan> {
        let all = self.table.schema();
        let index = indexes_on(self.table, all.field(self.column).name())?
            .into_iter()
            .find(|it| language_of(it).is_some());
        let language = index.as_ref().and_then(language_of).unwrap_or(LANGUAGE).to_owned();
        let mut fields = all.project(read)?.fields().to_vec();
        fields.push(Arc::new(Field::new(SCORE, DataType::Float64, false)));
        let pattern = TextPattern::parse(self.query, tokenizer(self.scope, &language)?.as_mut())?;
        let (schema, terms) = (Arc::new(Schema::new(fields)), pattern.terms.clone());
        // The rows that a segment ranks first may all fail the conditions.
        let count = count.filter(|_| !pattern.has_conditions());
        if terms.is_empty() {
            return Ok(Arc::new(EmptyExec::new(schema)));
        }
        let query = Arc::new(TextQuery { terms, ..TextQuery::default() });
        let table = |ranking| {
            let indexed = index
                .clone()
                .and_then(|index| searching(self.table, IndexSearch { index, ranking }));
            indexed.unwrap_or_else(|| Arc::clone(self.table))
        };
        let uncounted = filtered(
            &table(Ranking::TextStatistics(Arc::clone(&query))),
            state,
            &[self.column],
            &[],
        )
        .await?;
        let candidates = filtered(
            &table(Ranking::Text { query: Arc::clone(&query), count }),
            state,
            read,
            filters,
        )
        .await?;
        let (scope, column) =
            (Arc::clone(self.scope), read.partition_point(|it| *it < self.column));
        let search =
            TextSearch { scope, language, query, pattern, column, schema: Arc::clone(&schema) };
        Ok(SearchExec::plan(search, schema, vec![uncounted, candidates]))
    }
}

struct TextSearch {
    scope: Arc<QueryScope>,
    language: String,
    query: Arc<TextQuery>,
    pattern: TextPattern,
    /// The position of the text in the candidates.
    column: usize,
    schema: SchemaRef,
}

impl TextSearch {
    /// Calls `each` for every text, with how often it has each term and with its number of words.
    fn count(
        &self,
        tokenizer: &mut dyn Tokenizer,
        texts: &ArrayRef,
        mut each: impl FnMut(&[u32], u32),
    ) {
        let terms = &self.query.terms;
        let mut frequencies = vec![0; terms.len()];
        for text in texts.as_string::<i32>() {
            let mut words = 0;
            frequencies.fill(0);
            tokenizer.words(text.unwrap_or_default(), &mut |word, _| {
                words += 1;
                if let Ok(term) = terms.binary_search_by(|term| term.as_str().cmp(word)) {
                    frequencies[term] += 1;
                }
            });
            each(&frequencies, words);
        }
    }

    async fn start(
        self: Arc<Self>,
        inputs: Vec<Plan>,
        context: Arc<TaskContext>,
    ) -> PlanResult<Batches> {
        let [uncounted, candidates] = <[Plan; 2]>::try_from(inputs).expect("it has two inputs");
        let mut tokenizer = tokenizer(&self.scope, &self.language)?;
        let mut statistics = TextStatistics {
            documents_with: vec![0; self.query.terms.len()],
            ..Default::default()
        };
        self.query.statistics().clone_from(&statistics);
        let mut uncounted = execute_stream(uncounted, Arc::clone(&context))?;
        while let Some(batch) = uncounted.try_next().await? {
            self.count(tokenizer.as_mut(), batch.column(0), |frequencies, words| {
                statistics.documents += u64::from(0 < words);
                statistics.words += u64::from(words);
                let terms = statistics.documents_with.iter_mut().zip(frequencies);
                terms.for_each(|(with, frequency)| *with += u64::from(0 < *frequency));
            });
        }
        self.query.statistics().add(&statistics);
        let statistics = self.query.statistics().clone();
        let scored = move |batch: PlanResult<RecordBatch>| {
            self.scored(tokenizer.as_mut(), &statistics, &batch?)
        };
        Ok(execute_stream(candidates, context)?.map(scored).boxed())
    }

    fn scored(
        &self,
        tokenizer: &mut dyn Tokenizer,
        statistics: &TextStatistics,
        batch: &RecordBatch,
    ) -> PlanResult<RecordBatch> {
        let mut scores = Vec::with_capacity(batch.num_rows());
        self.count(tokenizer, batch.column(self.column), |frequencies, words| {
            scores.push(statistics.score(frequencies, words));
        });
        let texts = batch.column(self.column).as_string::<i32>().iter().zip(&scores);
        let matches: BooleanArray = texts
            .map(|(text, score)| Some(0.0 < *score && self.pattern.allows(text?, tokenizer)))
            .collect();
        let mut columns = batch.columns()[..self.schema.fields().len() - 1].to_vec();
        columns.push(Arc::new(Float64Array::from(scores)));
        let batch = RecordBatch::try_new(Arc::clone(&self.schema), columns)?;
        filter_record_batch(&batch, &matches).map_err(DataFusionError::from)
    }
}

impl Search for TextSearch {
    fn name(&self) -> &'static str {
        "TextSearchExec"
    }

    fn run(self: Arc<Self>, inputs: Vec<Plan>, context: Arc<TaskContext>) -> Batches {
        stream::once(self.start(inputs, context)).try_flatten().boxed()
    }
}

impl fmt::Display for TextSearch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "language={}, terms=[{}]", self.language, self.query.terms.join(", "))
    }
}
