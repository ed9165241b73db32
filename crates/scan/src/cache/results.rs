//! The result cache.
//!
//! A result is stored with its user, the user's privileges and the version of every table and view
//! that it read. It is returned only if a fresh lookup of the names finds the same versions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::error::Result as PlanResult;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::{StreamExt, stream};

use alluvium_semantics::error::Error;
use alluvium_state_machine::{View, catalog};
use alluvium_types::{DatasetKey, DatasetName, Grant, LogIndex, Object, Rights, UserName};

use super::lru::Cache;
use crate::metrics::{CacheReads, Lookups};
use crate::snapshot::DatasetAt;
use crate::stats::{QueryStats, ReadNames};

/// Bytes of the largest answer that is kept, with all that is kept beside its rows.
pub const RESULT_BYTES_MAX: usize = 1024 * 1024;
/// Bytes that each answer counts for what has the same size in all: its places in the cache, the first nodes of its maps.
pub const RESULT_BYTES_MIN: usize = 4 * 1024;
/// The most answers that are kept, whatever they may take: all are looked through again and again.
pub const RESULTS_MAX: usize = 8 * 1024;

/// The answers of an engine.
pub struct ResultCache {
    limit_bytes: usize,
    // Held for look-ups alone. A question may be long, and the cache has each key twice.
    kept: Mutex<Cache<Arc<ResultKey>, CachedResult>>,
    lookups: Lookups,
}

/// Who asks what. The values of parameters are in the text.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct ResultKey {
    user: Option<UserName>,
    text: String,
}

struct CachedResult {
    rights: Rights,
    state: Versions,
    schema: SchemaRef,
    batches: Vec<RecordBatch>,
    read: ReadNames,
}

/// A question, and the state that it is asked about.
pub struct ResultLookup {
    key: Arc<ResultKey>,
    rights: Rights,
    state: Versions,
}

/// What an answer is made of: each part with the index of the last command that changed it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Versions {
    datasets: BTreeMap<DatasetKey, LogIndex>,
    views: BTreeMap<DatasetName, LogIndex>,
    /// Whether a dataset is read as it was before its last change: nothing names that state.
    is_past: bool,
}

/// What a query is about, as it was found twice: by its names, and by what it was planned over.
#[derive(Default)]
pub struct Dependencies {
    /// Whether anybody asks for them.
    is_wanted: bool,
    // Written while the query is planned, which nothing else does at the time.
    named: Mutex<Versions>,
    planned: Mutex<Versions>,
}

impl Versions {
    /// Adds a dataset as it is at its index.
    ///
    /// Its counters are those of now, not of that index: with a last change that is not above the index, nothing changed it between
    /// the index and now, whenever they are read. Writing changes them together with the rows.
    pub fn add_dataset(&mut self, view: &dyn View, dataset: &DatasetAt) -> Result<(), Error> {
        let key = dataset.key();
        let changed_at = catalog::counters(view, key)?.changed_at;
        // One that was dropped meanwhile has no counters any more.
        let is_there = key.incarnation.0 <= changed_at.0;
        self.is_past |= !is_there || dataset.at < changed_at;
        self.datasets.insert(key, changed_at);
        Ok(())
    }

    /// Adds a view, whose definition, filter and key of hashes change together.
    pub fn add_view(&mut self, name: &DatasetName, changed_at: LogIndex) {
        self.views.insert(name.clone(), changed_at);
    }

    /// Keeps the result out of the cache.
    pub fn add_uncacheable(&mut self) {
        self.is_past = true;
    }

    /// Returns about how many bytes it takes: nodes of its maps may be half empty.
    fn len_bytes(&self) -> usize {
        let datasets = self.datasets.len() * 2 * size_of::<(DatasetKey, LogIndex)>();
        let of_view =
            |name: &DatasetName| 2 * size_of::<(DatasetName, LogIndex)>() + name.as_str().len();
        datasets + self.views.keys().map(of_view).sum::<usize>()
    }

    /// Says whether everything in it is the same in `other`.
    fn is_within(&self, other: &Self) -> bool {
        self.datasets.iter().all(|(key, at)| other.datasets.get(key) == Some(at))
            && self.views.iter().all(|(name, at)| other.views.get(name) == Some(at))
    }
}

impl Dependencies {
    /// Records the version of an object that a name was resolved to.
    pub fn name(&self, add: impl FnOnce(&mut Versions) -> Result<(), Error>) -> Result<(), Error> {
        if self.is_wanted { add(&mut lock(&self.named)) } else { Ok(()) }
    }

    /// Records the version of an object that the plan reads.
    pub fn plan(&self, add: impl FnOnce(&mut Versions) -> Result<(), Error>) -> Result<(), Error> {
        if self.is_wanted { add(&mut lock(&self.planned)) } else { Ok(()) }
    }
}

fn lock(state: &Mutex<Versions>) -> MutexGuard<'_, Versions> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

impl ResultLookup {
    /// Returns the lookup for a query whose names are resolved, unless it cannot be cached.
    pub fn of(
        text: &str,
        dependencies: &Dependencies,
        user: Option<&UserName>,
        rights: &Rights,
    ) -> Option<Self> {
        let state = lock(&dependencies.named).clone();
        if state.is_past || state.datasets.is_empty() {
            return None;
        }
        let key = ResultKey { user: user.cloned(), text: text.to_owned() };
        Some(Self { key: Arc::new(key), rights: rights.clone(), state })
    }

    /// Returns the lookup for an anonymous query that reads no table.
    pub fn without_tables(text: String) -> Self {
        let key = Arc::new(ResultKey { user: None, text });
        Self { key, rights: Rights::default(), state: Versions::default() }
    }

    /// Returns whether the plan reads the versions that the names were resolved to. A table may
    /// change in between.
    pub fn matches_plan(&self, dependencies: &Dependencies) -> bool {
        *lock(&dependencies.planned) == self.state
    }
}

impl ResultCache {
    /// Returns an empty cache.
    pub fn new(limit_bytes: usize, reads: &CacheReads) -> Self {
        let kept = Mutex::new(Cache::new(limit_bytes).of_at_most(RESULTS_MAX));
        Self { limit_bytes, kept, lookups: Lookups::of(reads, "answers") }
    }

    fn kept(&self) -> MutexGuard<'_, Cache<Arc<ResultKey>, CachedResult>> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn clear(&self) {
        self.kept().clear();
    }

    /// Returns how many results are in memory.
    pub fn held_results(&self) -> usize {
        self.kept().all().len()
    }

    /// Returns how many bytes are in memory.
    pub fn held_bytes(&self) -> usize {
        self.kept().used_bytes()
    }

    /// Returns where a query notes what it is about. What a transaction has changed is in no state of the log.
    pub fn dependencies(&self, has_changes: bool) -> Dependencies {
        Dependencies { is_wanted: 0 < self.limit_bytes && !has_changes, ..Dependencies::default() }
    }

    /// Returns the answer to a question that was asked before.
    pub fn get(
        &self,
        lookup: &ResultLookup,
        stats: &QueryStats,
    ) -> Option<SendableRecordBatchStream> {
        let found = self.kept().get(&lookup.key);
        let is_same = |found: &Arc<CachedResult>| {
            found.rights == lookup.rights && found.state == lookup.state
        };
        let found = found.filter(is_same);
        self.lookups.note(found.is_some());
        let found = found?;
        stats.note_repeated(&found.read);
        let batches: Vec<PlanResult<RecordBatch>> = found.batches.iter().cloned().map(Ok).collect();
        let schema = Arc::clone(&found.schema);
        Some(Box::pin(RecordBatchStreamAdapter::new(schema, stream::iter(batches))))
    }

    /// Returns an answer that is kept when it was read to its end, and is small.
    pub fn keep(
        self: &Arc<Self>,
        lookup: ResultLookup,
        mut batches: SendableRecordBatchStream,
        stats: &QueryStats,
    ) -> SendableRecordBatchStream {
        let schema = batches.schema();
        let ResultLookup { key, rights, state } = lookup;
        let answer = CachedResult {
            rights,
            state,
            schema: Arc::clone(&schema),
            batches: Vec::new(),
            read: stats.read_names(),
        };
        let (mut growing, results) = (PartialResult::begin(key, answer), Arc::clone(self));
        let copied = stream::poll_fn(move |context| {
            let polled = batches.poll_next_unpin(context);
            match &polled {
                Poll::Pending => {}
                Poll::Ready(Some(Ok(batch))) => {
                    growing = growing.take().and_then(|growing| growing.with(batch));
                }
                Poll::Ready(Some(Err(_))) => growing = None,
                Poll::Ready(None) => {
                    if let Some(PartialResult { key, answer, bytes }) = growing.take() {
                        results.kept().put(key, Arc::new(answer), bytes);
                    }
                }
            }
            polled
        });
        Box::pin(RecordBatchStreamAdapter::new(schema, copied))
    }

    /// Lets go of answers about what has changed since: nobody gets them any more, and they may have rows that were deleted.
    pub fn release(&self, view: &dyn View) -> Result<(), Error> {
        // Looked through without the lock, which queries wait for.
        let kept = self.kept().all();
        let (mut datasets, mut views) = (BTreeSet::new(), BTreeSet::new());
        for (_, answer) in &kept {
            datasets.extend(answer.state.datasets.keys().copied());
            views.extend(answer.state.views.keys());
        }
        let mut newest = Versions::default();
        for dataset in datasets {
            newest.datasets.insert(dataset, catalog::counters(view, dataset)?.changed_at);
        }
        for name in views {
            if let Some(record) = catalog::view_named(view, name)? {
                newest.views.insert(name.clone(), record.changed_at);
            }
        }
        for (key, answer) in &kept {
            if !answer.state.is_within(&newest) {
                self.kept().forget(key, answer);
            }
        }
        Ok(())
    }
}

impl CachedResult {
    /// Returns about how many bytes are kept with it beside its rows.
    fn fixed_bytes(&self, key: &ResultKey) -> usize {
        let of_grant = |grant: &Grant| {
            let name_bytes = match &grant.object {
                Object::Dataset(_) => 0,
                Object::View(name) => name.as_str().len(),
            };
            size_of::<Grant>() + name_bytes
        };
        let rights = self.rights.grants().iter().map(of_grant).sum::<usize>();
        let names = self.state.len_bytes() + self.read.len_bytes();
        RESULT_BYTES_MIN + key.text.len() + self.schema.fields().size() + rights + names
    }
}

/// An answer that is being read.
struct PartialResult {
    key: Arc<ResultKey>,
    answer: CachedResult,
    bytes: usize,
}

impl PartialResult {
    /// Returns an answer without rows yet, if there is room for some.
    fn begin(key: Arc<ResultKey>, answer: CachedResult) -> Option<Self> {
        let bytes = answer.fixed_bytes(&key);
        Self { key, answer, bytes }.if_small()
    }

    /// Adds rows; nothing is left of an answer that becomes too large.
    fn with(mut self, batch: &RecordBatch) -> Option<Self> {
        // The batches of a plan share a schema, which need not be that of the answer.
        let known = self.answer.batches.last().map_or(&self.answer.schema, RecordBatch::schema_ref);
        let is_known = Arc::ptr_eq(known, batch.schema_ref());
        let schema_bytes = if is_known { 0 } else { batch.schema_ref().fields().size() };
        let bytes = size_of::<RecordBatch>() + schema_bytes + batch.get_array_memory_size();
        self.bytes = self.bytes.saturating_add(bytes);
        self.answer.batches.push(batch.clone());
        self.if_small()
    }

    fn if_small(self) -> Option<Self> {
        (self.bytes <= RESULT_BYTES_MAX).then_some(self)
    }
}
