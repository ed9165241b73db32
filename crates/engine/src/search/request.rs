//! The search request: its defaults, its validation, and its translation to SQL.

use std::collections::BTreeMap;

use alluvium_query::{Fragment, SearchTarget, Statement, compose};
use alluvium_types::{IndexMethod, Metric};

use super::columns::{self, VectorColumn};
use crate::error::{Error, SearchFault};

const K_DEFAULT: u32 = 10;
const K_MAX: u32 = 10_000;
/// The fewest candidates that each half of a hybrid search contributes.
const CANDIDATES_MIN: u32 = 100;

/// How a search ranks rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// By distance to a vector, which is given or embedded from the text. Adds `_distance`.
    Vector,
    /// By BM25. Adds `_score`.
    Text,
    /// By reciprocal rank fusion of both. Adds `_score`.
    Hybrid,
}

/// A search for the best `k` rows of a table or view.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Search {
    /// The exact name of the table or view.
    pub table: String,
    /// The query vector.
    pub vector: Option<Vec<f32>>,
    /// The query text.
    pub text: Option<String>,
    /// By default `Vector` for a vector, and `Hybrid` for a vector with a text. For a text alone,
    /// `Vector` if a model is named, or if a profile is active and the table has a vector column;
    /// otherwise `Text`.
    pub mode: Option<Mode>,
    /// The number of rows: 10 by default, and at most 10,000.
    pub k: Option<u32>,
    /// A SQL condition without subqueries, which applies before ranking.
    pub filter: Option<String>,
    /// The columns to return; if empty, all except vectors.
    pub columns: Vec<String>,
    /// By default the only vector column, or the only indexed one.
    pub vector_column: Option<String>,
    /// By default the only text column, or the only one with an `fts` index.
    pub text_column: Option<String>,
    /// By default that of the column's index, else cosine.
    pub metric: Option<Metric>,
    /// The model that embeds the text; by default that of the active profile.
    pub model: Option<String>,
    /// Overrides `ef_search` of an `hnsw` index.
    pub ef_search: Option<u32>,
    /// Overrides `probes` of an `ivfpq` index.
    pub probes: Option<u32>,
    /// Scans every row instead of using an index.
    pub exact: bool,
}

/// A valid search, which may still need its text embedded.
#[derive(Debug)]
pub(super) struct Plan<'a> {
    search: &'a Search,
    k: u32,
    ranking: Ranking<'a>,
    columns: Vec<String>,
    filter: Option<Fragment>,
}

#[derive(Debug)]
enum Ranking<'a> {
    Vector(VectorColumn, Metric),
    Text(&'a str),
    Hybrid(&'a str, VectorColumn),
}

impl Search {
    pub(super) fn plan<'a>(
        &'a self,
        target: &'a SearchTarget,
        has_profile: bool,
    ) -> Result<Plan<'a>, Error> {
        let k = self.k.unwrap_or(K_DEFAULT);
        if !(1..=K_MAX).contains(&k) {
            return Err(SearchFault::Range { name: "k", value: k, limit: K_MAX }.into());
        }
        if [self.ef_search, self.probes].contains(&Some(0)) {
            return Err(invalid("ef_search and probes must be at least 1").into());
        }
        let filter = self.filter.as_deref().map(Fragment::row_condition).transpose();
        let filter = filter.map_err(alluvium_query::Error::from)?;
        let mode = self.mode(target, has_profile)?;
        let columns = self.projection(target, mode)?;
        Ok(Plan { search: self, k, ranking: self.ranking(target, mode)?, columns, filter })
    }

    /// Adds the settings that the request implies.
    pub(super) fn set(&self, settings: &mut BTreeMap<String, String>) {
        let own = [
            ("hnsw.ef_search", self.ef_search.map(|value| value.to_string())),
            ("ivfpq.probes", self.probes.map(|value| value.to_string())),
            ("enable_indexscan", self.exact.then(|| "off".to_owned())),
        ];
        settings
            .extend(own.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))));
    }

    fn mode(&self, target: &SearchTarget, has_profile: bool) -> Result<Mode, SearchFault> {
        if self.text.as_ref().is_some_and(|text| text.trim().is_empty()) {
            return Err(invalid("the text is empty"));
        }
        let has_vectors =
            target.schema.fields().iter().any(|it| columns::is_vector(it.data_type()));
        let embeds = self.model.is_some() || (has_profile && has_vectors);
        match (self.mode, self.vector.is_some(), self.text.is_some()) {
            (_, false, false) => Err(invalid("specify a vector or a text")),
            (Some(Mode::Vector), true, true) => {
                Err(invalid("mode vector takes a vector or a text, not both"))
            }
            (Some(Mode::Text), true, _) => Err(invalid("mode text takes no vector")),
            (Some(Mode::Hybrid), _, false) => Err(invalid("mode hybrid needs a text")),
            (Some(mode), ..) => Ok(mode),
            (None, true, true) => Ok(Mode::Hybrid),
            (None, false, true) if !embeds => Ok(Mode::Text),
            (None, ..) => Ok(Mode::Vector),
        }
    }

    fn ranking<'a>(
        &self,
        target: &'a SearchTarget,
        mode: Mode,
    ) -> Result<Ranking<'a>, SearchFault> {
        let text = || {
            let is_fts = |method: &IndexMethod| matches!(method, IndexMethod::Fts { .. });
            let is_indexed = |name: &str| indexes_on(target, name).any(is_fts);
            columns::text_column(&target.schema, self.text_column.as_deref(), is_indexed)
        };
        let vector = || {
            let is_indexed = |name: &str| indexes_on(target, name).any(|it| it.metric().is_some());
            let named = self.vector_column.as_deref();
            let column = VectorColumn::choose(&target.schema, named, is_indexed)?;
            self.vector.as_ref().map_or(Ok(()), |values| column.check(values)).map(|()| column)
        };
        // Also a column that this mode does not use must exist.
        for name in self.text_column.iter().chain(&self.vector_column) {
            columns::field(&target.schema, name)?;
        }
        match mode {
            Mode::Text => Ok(Ranking::Text(text()?)),
            Mode::Vector => {
                let column = vector()?;
                let metric = self.metric.map_or_else(|| only_metric(target, &column.name), Ok)?;
                Ok(Ranking::Vector(column, metric))
            }
            Mode::Hybrid => {
                let column = vector()?;
                let used = first_metric(target, &column.name);
                match self.metric.filter(|requested| *requested != used) {
                    Some(requested) => Err(SearchFault::HybridMetric {
                        column: column.name,
                        used: used.name(),
                        requested: requested.name(),
                    }),
                    None => Ok(Ranking::Hybrid(text()?, column)),
                }
            }
        }
    }

    /// Returns the columns of the result, without the one that the mode adds.
    fn projection(&self, target: &SearchTarget, mode: Mode) -> Result<Vec<String>, SearchFault> {
        let added = if mode == Mode::Vector { "_distance" } else { "_score" };
        let mut names: Vec<&String> = self.columns.iter().collect();
        if names.is_empty() {
            let fields = target.schema.fields().iter();
            names.extend(
                fields.filter(|it| !columns::is_vector(it.data_type())).map(|it| it.name()),
            );
        }
        let mut projection = Vec::new();
        for name in names.into_iter().filter(|name| *name != added) {
            let name = columns::field(&target.schema, name)?.name().clone();
            if !projection.contains(&name) {
                projection.push(name);
            }
        }
        Ok(projection)
    }
}

impl Plan<'_> {
    /// Returns the column that the query vector is compared with, if the mode uses one.
    pub(super) fn vector_column(&self) -> Option<&VectorColumn> {
        match &self.ranking {
            Ranking::Vector(column, _) | Ranking::Hybrid(_, column) => Some(column),
            Ranking::Text(_) => None,
        }
    }

    /// Returns the statement. A text search ignores `vector`.
    pub(super) fn sql(&self, vector: &[f32]) -> Statement {
        let Self { search, k, .. } = self;
        let (name, string, limit) = (Fragment::name, Fragment::string, Fragment::number(*k));
        let columns = Fragment::join("", self.columns.iter().map(|it| compose("{}, ", [name(it)])));
        let filter = self.filter.clone().map(|it| compose(" WHERE ({})", [it])).unwrap_or_default();
        // Without its schema, the name of a catalog table would mean that table.
        let table = compose("public.{}", [name(&search.table)]);
        let vector = string(&alluvium_rows::vector::format(vector));
        let words = |column: &str| {
            let text = search.text.as_deref().unwrap_or_default();
            Fragment::list([table.as_string(), string(column), string(text)])
        };
        let source = match &self.ranking {
            Ranking::Vector(column, metric) => {
                let operator = compose(metric.operator(), []);
                // Rows without a vector sort last. Dropping them after the limit spares the index
                // a filter.
                let nearest = compose(
                    "SELECT * FROM (SELECT {}{} {} {} AS _distance FROM {}{} \
                     ORDER BY _distance LIMIT {}) AS nearest \
                     WHERE _distance IS NOT NULL ORDER BY _distance",
                    [columns, name(&column.name), operator, vector, table, filter, limit],
                );
                return nearest.into();
            }
            Ranking::Text(column) => compose("text_search({})", [words(column)]),
            Ranking::Hybrid(text, column) => {
                let candidates = Fragment::number(CANDIDATES_MIN.max(*k));
                let arguments = [words(text), string(&column.name), vector, candidates];
                compose("hybrid_search({}, {}, {}, {})", arguments)
            }
        };
        let parts = [columns, source, name(&search.table), filter, limit];
        compose("SELECT {}_score FROM {} AS {}{} ORDER BY _score DESC LIMIT {}", parts).into()
    }
}

fn invalid(reason: &'static str) -> SearchFault {
    SearchFault::Request { reason }
}

fn indexes_on<'a>(target: &'a SearchTarget, name: &str) -> impl Iterator<Item = &'a IndexMethod> {
    target.indexes.iter().filter(move |(column, _)| column == name).map(|(_, method)| method)
}

fn first_metric(target: &SearchTarget, column: &str) -> Metric {
    indexes_on(target, column).find_map(IndexMethod::metric).unwrap_or(Metric::Cosine)
}

fn only_metric(target: &SearchTarget, column: &str) -> Result<Metric, SearchFault> {
    let first = first_metric(target, column);
    match indexes_on(target, column).filter_map(IndexMethod::metric).all(|metric| metric == first) {
        true => Ok(first),
        false => Err(SearchFault::SeveralMetrics { column: column.to_owned() }),
    }
}
