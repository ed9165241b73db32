//! The methods of indexes and their options, with defaults and valid ranges.

use std::fmt;

use bincode::{Decode, Encode};

use super::IndexFault;
use crate::{DataType, Field};

/// The languages of a full-text index. `simple` neither stems nor removes stop words.
pub const TEXT_LANGUAGES: [&str; 17] = [
    "simple",
    "arabic",
    "danish",
    "dutch",
    "english",
    "finnish",
    "french",
    "german",
    "greek",
    "hungarian",
    "italian",
    "norwegian",
    "portuguese",
    "romanian",
    "russian",
    "spanish",
    "swedish",
];

/// The index methods of PostgreSQL and pgvector.
pub const POSTGRESQL_METHODS: [&str; 8] =
    ["brin", "btree", "gin", "gist", "hash", "hnsw", "ivfflat", "spgist"];

/// The distance that a vector index orders by.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Metric {
    /// Euclidean distance.
    L2,
    /// One minus the cosine.
    Cosine,
    /// The negated inner product.
    InnerProduct,
}

impl Metric {
    /// Every metric.
    pub const ALL: [Self; 3] = [Self::L2, Self::Cosine, Self::InnerProduct];

    /// Returns its name in requests and system tables.
    #[must_use]
    pub fn name(self) -> &'static str {
        ["l2", "cosine", "inner_product"][self as usize]
    }

    /// Returns its SQL operator.
    #[must_use]
    pub fn operator(self) -> &'static str {
        ["<->", "<=>", "<#>"][self as usize]
    }

    /// Returns pgvector's operator class for it.
    #[must_use]
    pub fn operator_class(self) -> &'static str {
        ["vector_l2_ops", "vector_cosine_ops", "vector_ip_ops"][self as usize]
    }
}

/// The kind of an index, with the parameters that its files depend on.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum IndexMethod {
    /// Finds rows by value or range.
    BTree,
    /// A navigable graph over vectors quantized to 8 bits.
    Hnsw {
        /// The distance.
        metric: Metric,
        /// Edges of a node.
        m: u32,
        /// Candidates considered for each node while building.
        ef_construction: u32,
    },
    /// Clusters of product-quantized vectors.
    IvfPq {
        /// The distance.
        metric: Metric,
        /// Clusters in each data file; zero chooses by its rows.
        lists: u32,
        /// Bytes of a quantized vector; zero chooses by the dimensions.
        sub_vectors: u32,
    },
    /// An inverted index of words.
    Fts {
        /// One of [`TEXT_LANGUAGES`].
        language: String,
    },
    /// An inverted index of PostgreSQL's lexemes, for `@@`. It needs entry format 14.
    Gin {
        /// The configuration of `to_tsvector`; `None` if the column is a `tsvector`.
        language: Option<String>,
    },
    /// A definition that is only recorded, and has no files. It needs entry format 14.
    Unused {
        /// One of [`POSTGRESQL_METHODS`].
        method: String,
        /// The SQL of each key, stored as that of a `CHECK` is, with its operator class.
        keys: Vec<(String, Option<String>)>,
        /// The condition of a partial index.
        predicate: Option<String>,
    },
}

impl IndexMethod {
    /// Returns the method that `USING name` means, with its default parameters.
    #[must_use]
    pub fn named(name: &str, metric: Metric) -> Option<Self> {
        let all = [
            Self::BTree,
            Self::Hnsw { metric, m: 16, ef_construction: 64 },
            Self::IvfPq { metric, lists: 0, sub_vectors: 0 },
            Self::Fts { language: "english".to_owned() },
        ];
        all.into_iter().find(|method| method.name() == name)
    }

    /// Returns its name in `USING`.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::BTree => "btree",
            Self::Hnsw { .. } => "hnsw",
            Self::IvfPq { .. } => "ivfpq",
            Self::Fts { .. } => "fts",
            Self::Gin { .. } => "gin",
            Self::Unused { method, .. } => {
                POSTGRESQL_METHODS.into_iter().find(|it| it == method).unwrap_or("btree")
            }
        }
    }

    /// Returns whether it only makes queries faster, so that it is accepted on any table.
    #[must_use]
    pub fn is_transparent(&self) -> bool {
        matches!(self, Self::BTree | Self::Gin { .. } | Self::Unused { .. })
    }

    /// Returns whether both find the same rows, whatever the parameters of their builds.
    #[must_use]
    pub fn is_like(&self, other: &Self) -> bool {
        self == other
            || (self.metric().is_some()
                && (self.name(), self.metric()) == (other.name(), other.metric()))
    }

    /// Returns the metric of a vector index.
    #[must_use]
    pub fn metric(&self) -> Option<Metric> {
        match self {
            Self::Hnsw { metric, .. } | Self::IvfPq { metric, .. } => Some(*metric),
            Self::BTree | Self::Fts { .. } | Self::Gin { .. } | Self::Unused { .. } => None,
        }
    }

    /// Returns whether an index on a column of this type has files. A B-tree has none where Lance
    /// orders values differently from SQL, or not at all; queries then scan.
    #[must_use]
    pub fn has_files(&self, column: &DataType) -> bool {
        use DataType as T;
        if let Self::Unused { .. } = self {
            return false;
        }
        let is_integer = matches!(column, T::Int8 | T::Int16 | T::Int32 | T::Int64)
            || matches!(column, T::UInt8 | T::UInt16 | T::UInt32 | T::UInt64);
        *self != Self::BTree
            || is_integer
            || matches!(
                column,
                T::Boolean | T::Utf8 | T::Date32 | T::Timestamp(..) | T::Decimal128(..)
            )
    }
}

/// The effort of a vector search. Changing it rebuilds nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct SearchParams {
    /// HNSW: the width of the search.
    pub ef_search: u32,
    /// IVF-PQ: the clusters that are searched at least.
    pub probes: u32,
    /// For `k` rows, `k * refine` candidates are ranked by their exact distance.
    pub refine: u32,
}

/// Everything that autotune varies.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct IndexParams {
    /// How the index is built.
    pub method: IndexMethod,
    /// How it is searched.
    pub search: SearchParams,
}

/// A share of the true nearest neighbors, in ten-thousandths.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Recall(pub u16);

impl Recall {
    /// All of them.
    pub const FULL: Self = Self(10_000);

    /// Returns it as a number from 0 to 1.
    #[must_use]
    pub fn fraction(self) -> f64 {
        f64::from(self.0) / f64::from(Self::FULL.0)
    }
}

impl fmt::Display for Recall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.fraction().fmt(f)
    }
}

/// Whether and how often the leader tries other parameters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Autotune {
    /// Off by default.
    pub is_on: bool,
    /// No trial with a lower recall is promoted.
    pub recall_floor: Recall,
    /// The most trials in any hour.
    pub trials_per_hour: u32,
    /// The least time between two trials.
    pub cooldown_ms: u64,
}

/// All options of an index.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct IndexOptions {
    /// Its parameters.
    pub params: IndexParams,
    /// Its tuning policy.
    pub autotune: Autotune,
}

/// One option with its value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[expect(missing_docs, reason = "each sets the field of the same name")]
pub enum IndexSetting {
    M(u32),
    EfConstruction(u32),
    Lists(u32),
    SubVectors(u32),
    EfSearch(u32),
    Probes(u32),
    Refine(u32),
    Autotune(bool),
    RecallFloor(Recall),
    TrialsPerHour(u32),
    Cooldown(u64),
}

impl IndexSetting {
    /// Returns its name in SQL.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::M(_) => "m",
            Self::EfConstruction(_) => "ef_construction",
            Self::Lists(_) => "lists",
            Self::SubVectors(_) => "sub_vectors",
            Self::EfSearch(_) => "ef_search",
            Self::Probes(_) => "probes",
            Self::Refine(_) => "refine",
            Self::Autotune(_) => "autotune",
            Self::RecallFloor(_) => "recall_floor",
            Self::TrialsPerHour(_) => "trials_per_hour",
            Self::Cooldown(_) => "cooldown",
        }
    }
}

/// As in a `WITH` clause.
impl fmt::Display for IndexSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} = ", self.name())?;
        match *self {
            Self::M(value)
            | Self::EfConstruction(value)
            | Self::Lists(value)
            | Self::SubVectors(value)
            | Self::EfSearch(value)
            | Self::Probes(value)
            | Self::Refine(value)
            | Self::TrialsPerHour(value) => value.fmt(f),
            Self::Autotune(is_on) => f.write_str(if is_on { "on" } else { "off" }),
            Self::RecallFloor(floor) => floor.fmt(f),
            Self::Cooldown(ms) => write!(f, "'{} seconds'", ms / 1_000),
        }
    }
}

impl IndexParams {
    /// Returns the numeric parameters that apply to its method.
    #[must_use]
    pub fn settings(&self) -> Vec<IndexSetting> {
        use IndexSetting as S;
        let SearchParams { ef_search, probes, refine } = self.search;
        match self.method {
            IndexMethod::Hnsw { m, ef_construction, .. } => {
                vec![
                    S::M(m),
                    S::EfConstruction(ef_construction),
                    S::EfSearch(ef_search),
                    S::Refine(refine),
                ]
            }
            IndexMethod::IvfPq { lists, sub_vectors, .. } => {
                vec![
                    S::Lists(lists),
                    S::SubVectors(sub_vectors),
                    S::Probes(probes),
                    S::Refine(refine),
                ]
            }
            IndexMethod::BTree
            | IndexMethod::Fts { .. }
            | IndexMethod::Gin { .. }
            | IndexMethod::Unused { .. } => Vec::new(),
        }
    }
}

/// As in a `WITH` clause; empty for a B-tree.
impl fmt::Display for IndexParams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let IndexMethod::Fts { language } = &self.method {
            return write!(f, "language = '{language}'");
        }
        f.write_str(&self.settings().iter().map(ToString::to_string).collect::<Vec<_>>().join(", "))
    }
}

impl IndexOptions {
    /// Returns the defaults for a method.
    #[must_use]
    pub fn of(method: IndexMethod) -> Self {
        let refine = if matches!(method, IndexMethod::IvfPq { .. }) { 10 } else { 2 };
        let search = SearchParams { ef_search: 64, probes: 16, refine };
        let (recall_floor, cooldown_ms) = (Recall(9_500), 60_000);
        let autotune = Autotune { is_on: false, recall_floor, trials_per_hour: 12, cooldown_ms };
        Self { params: IndexParams { method, search }, autotune }
    }

    /// Changes one option.
    ///
    /// # Errors
    /// If the method has no such option.
    pub fn set(&mut self, setting: IndexSetting) -> Result<(), IndexFault> {
        use {IndexMethod as M, IndexSetting as S};
        let Self { params: IndexParams { method, search }, autotune } = self;
        let (name, is_vector) = (method.name(), method.metric().is_some());
        match (setting, method) {
            (S::M(value), M::Hnsw { m: field, .. })
            | (S::EfConstruction(value), M::Hnsw { ef_construction: field, .. })
            | (S::Lists(value), M::IvfPq { lists: field, .. })
            | (S::SubVectors(value), M::IvfPq { sub_vectors: field, .. }) => *field = value,
            (S::EfSearch(value), M::Hnsw { .. }) => search.ef_search = value,
            (S::Probes(value), M::IvfPq { .. }) => search.probes = value,
            (S::Refine(value), _) if is_vector => search.refine = value,
            (S::Autotune(value), _) if is_vector => autotune.is_on = value,
            (S::RecallFloor(value), _) if is_vector => autotune.recall_floor = value,
            (S::TrialsPerHour(value), _) if is_vector => autotune.trials_per_hour = value,
            (S::Cooldown(value), _) if is_vector => autotune.cooldown_ms = value,
            _ => {
                let (method, option) = (name.to_owned(), setting.name().to_owned());
                return Err(IndexFault::UnknownOption { method, option });
            }
        }
        Ok(())
    }

    /// Returns the options with some of them changed, if those are valid for a column.
    ///
    /// # Errors
    /// The first fault.
    pub fn with(&self, settings: &[IndexSetting], column: &Field) -> Result<Self, IndexFault> {
        let mut changed = self.clone();
        settings.iter().try_for_each(|setting| changed.set(*setting))?;
        changed.check(&column.name, &column.data_type).map(|()| changed)
    }

    /// Checks the options for an index on a column.
    ///
    /// # Errors
    /// The first fault.
    pub fn check(&self, column: &str, data_type: &DataType) -> Result<(), IndexFault> {
        let Self { params: IndexParams { method, search }, autotune } = self;
        let within = |option: &str, value: u32, low: u32, high: u32| {
            let fault = || IndexFault::OutOfRange { option: option.to_owned(), low, high };
            (low..=high).contains(&value).then_some(()).ok_or_else(fault)
        };
        match (method, data_type) {
            (IndexMethod::Hnsw { m, ef_construction, .. }, DataType::Vector(_)) => {
                within("m", *m, 4, 100)?;
                within("ef_construction", *ef_construction, *m, 1_000)?;
            }
            (IndexMethod::IvfPq { lists, sub_vectors, .. }, &DataType::Vector(dimensions)) => {
                within("lists", *lists, 0, 32_768)?;
                if *sub_vectors != 0 && !u32::from(dimensions).is_multiple_of(*sub_vectors) {
                    return Err(IndexFault::SubVectors { dimensions });
                }
            }
            (IndexMethod::Gin { language: None }, DataType::Utf8)
            | (IndexMethod::Unused { .. }, _) => {}
            (
                IndexMethod::Fts { language } | IndexMethod::Gin { language: Some(language) },
                DataType::Utf8,
            ) => {
                TEXT_LANGUAGES
                    .contains(&language.as_str())
                    .then_some(())
                    .ok_or(IndexFault::Language)?;
            }
            (IndexMethod::BTree, _) if !data_type.holds_vectors() => {}
            _ => {
                let (column, method) = (column.to_owned(), method.name().to_owned());
                return Err(IndexFault::ColumnType { column, method });
            }
        }
        within("ef_search", search.ef_search, 1, 10_000)?;
        within("probes", search.probes, 1, 32_768)?;
        within("refine", search.refine, 1, 100)?;
        within("trials_per_hour", autotune.trials_per_hour, 1, 240)?;
        within("recall_floor", u32::from(autotune.recall_floor.0.div_ceil(Recall::FULL.0)), 0, 1)
    }
}
