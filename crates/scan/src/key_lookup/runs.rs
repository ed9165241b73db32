//! Opens the run of a data file, and has a missing one built in a task of its own.
//!
//! A lookup waits for runs that are built in a few seconds, because scans would only delay them.
//! The runs of a larger table are built in the background, and its lookups scan meanwhile.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use futures::FutureExt as _;
use futures::channel::oneshot;
use futures::future::{BoxFuture, Shared};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use alluvium_semantics::error::Error;
use alluvium_state_machine::View;
use alluvium_stdx::Spawner;
use alluvium_types::DatasetKey;

use super::files::OpenFile;
use super::merged::Cover;
use super::probe::Index;
use super::run::{FORMAT, Run, RunBuilder};
use super::run_directory::{RunDirectory, name_of};
use super::{FileKey, Lookup, MIB, Miss, lock};
use crate::cache::lru::{Cache, FILE_PASSES};
use crate::stats::QueryStats;
use crate::stores::QueryStores;

/// Each holds a file descriptor.
const OPEN_RUNS_MAX: usize = 256;
/// Each holds one for each of its merged runs. Most have none.
const COVERS_MAX: usize = 1_024;
/// The rows that are decoded at a time.
const DECODED_BYTES: usize = 4 * MIB;
/// What an entry takes beside its values.
const ENTRY_OVERHEAD_BYTES: usize = 32;
/// Every so many calls of [`Runs::evict_unused`] list the directory.
const TRIM_PASSES: usize = 5;

/// Whether lookups wait for a build.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Urgency {
    Awaited,
    Background,
}

#[derive(Clone)]
pub(super) struct Build {
    pub(super) urgency: Urgency,
    /// Completes when the build has ended, in any way.
    pub(super) ended: Shared<oneshot::Receiver<()>>,
}

pub(super) struct Runs {
    pub(super) directory: RunDirectory,
    spawner: Arc<dyn Spawner>,
    /// By index.
    open: Mutex<Cache<(FileKey, u128), Run>>,
    /// By index.
    pub(super) covers: Mutex<Cache<(DatasetKey, u128), Cover>>,
    /// By name.
    builds: Mutex<BTreeMap<String, Build>>,
    /// One run of each [`Urgency`] is built at a time, which bounds the memory.
    turns: [futures::lock::Mutex<()>; 2],
    passes: AtomicUsize,
}

impl Runs {
    pub(super) fn new(directory: PathBuf, spawner: Arc<dyn Spawner>) -> Self {
        Self {
            directory: RunDirectory::new(directory),
            spawner,
            open: Mutex::new(Cache::new(usize::MAX).of_at_most(OPEN_RUNS_MAX)),
            covers: Mutex::new(Cache::new(usize::MAX).of_at_most(COVERS_MAX)),
            builds: Mutex::default(),
            turns: Default::default(),
            passes: AtomicUsize::new(0),
        }
    }

    pub(super) fn clear(&self) -> Result<(), Error> {
        let cleared = self.directory.clear();
        self.close_all();
        cleared
    }

    /// Deletes runs that are corrupt, or that a merge has replaced.
    pub(super) fn replace(&self, names: &[String]) {
        // First, so that a lookup that misses one of them finds the new run when it tries again.
        self.directory.note_change();
        names.iter().for_each(|name| self.directory.remove(name));
        self.close_all();
    }

    /// Returns the build with a name. If that is new, also what ends it when it is dropped.
    fn list_build(&self, name: &str, urgency: Urgency) -> (Build, Option<oneshot::Sender<()>>) {
        let (end, ended) = oneshot::channel();
        let new = Build { urgency, ended: ended.shared() };
        let build =
            lock(&self.builds).entry(name.to_owned()).or_insert_with(|| new.clone()).clone();
        let is_new = build.ended.ptr_eq(&new.ended);
        (build, is_new.then_some(end))
    }

    /// An open file keeps its space.
    fn close_all(&self) {
        self.directory.note_change();
        lock(&self.open).clear();
        lock(&self.covers).clear();
    }

    pub(super) fn evict_unused(&self, view: &dyn View) -> Result<(), Error> {
        lock(&self.open).evict_unused(FILE_PASSES);
        lock(&self.covers).evict_unused(FILE_PASSES);
        let is_due = self.passes.fetch_add(1, Ordering::Relaxed).is_multiple_of(TRIM_PASSES);
        if is_due && self.directory.trim(view)? {
            self.close_all();
        }
        Ok(())
    }
}

impl Lookup<'_> {
    /// Runs `work` in a task of its own, unless a build with the name has begun.
    pub(super) fn start_build(
        &self,
        name: String,
        urgency: Urgency,
        work: impl for<'a> FnOnce(&'a Lookup<'a>) -> BoxFuture<'a, ()> + Send + 'static,
    ) -> Build {
        let (build, end) = self.caches.runs.list_build(&name, urgency);
        let Some(end) = end else { return build };
        let (caches, sources, dataset) =
            (Arc::clone(self.caches), self.sources.clone(), self.dataset.clone());
        let task = async move {
            let _ends = Ends { runs: &caches.runs, name: &name, _end: end };
            let _turn = caches.runs.turns[urgency as usize].lock().await;
            let (stores, stats) =
                (QueryStores::new(Arc::clone(&sources.buckets)), QueryStats::default());
            let lookup = Lookup {
                caches: &caches,
                sources: &sources,
                stores: &stores,
                stats: &stats,
                dataset: &dataset,
                columns: &[],
                may_block: true,
            };
            work(&lookup).await;
        };
        self.caches.runs.spawner.task("index run", task.boxed());
        build
    }
}

impl OpenFile<'_> {
    fn run_name(&self, index: &Index) -> Result<String, Miss> {
        let digest = &self.file.record.attested().ok_or(Miss::NeedsScan)?.digest;
        let inputs = (FORMAT, arrow::ARROW_VERSION, digest.blake3, index.id, &self.layout.narrow);
        let inputs = bincode::encode_to_vec(inputs, bincode::config::standard())?;
        Ok(name_of(self.key.0, self.key.1, xxh3_128(&inputs)))
    }

    /// Returns `None` if the run has yet to be built.
    pub(super) fn run(&self, index: &Index) -> Result<Option<Arc<Run>>, Miss> {
        let (runs, id) = (&self.lookup.caches.runs, (self.key, index.id));
        if let Some(run) = lock(&runs.open).get(&id) {
            return Ok(Some(run));
        }
        self.lookup.allow_blocking()?;
        let run = self.open_run(&self.run_name(index)?);
        run.iter().for_each(|run| lock(&runs.open).put(id, Arc::clone(run), 0));
        Ok(run)
    }

    pub(super) fn is_run_stored(&self, index: &Index) -> bool {
        self.run_name(index)
            .is_ok_and(|name| self.lookup.caches.runs.directory.open(&name).is_some())
    }

    fn open_run(&self, name: &str) -> Option<Arc<Run>> {
        let directory = &self.lookup.caches.runs.directory;
        let run = Run::open(directory.open(name)?, xxh3_64(name.as_bytes()));
        run.inspect_err(|_| directory.remove(name)).ok().map(Arc::new)
    }

    /// Returns its run with the name, for a task that has the turn to build one.
    pub(super) async fn stored_run(
        &self,
        index: &Index,
        epoch: u64,
    ) -> Result<(String, Arc<Run>), Miss> {
        let (runs, name) = (&self.lookup.caches.runs, self.run_name(index)?);
        if let Some(run) = self.open_run(&name) {
            return Ok((name, run));
        }
        // Two builds of one run would write the same file.
        let (_, ends) = runs.list_build(&name, Urgency::Background);
        let _ends = Ends { runs, name: &name, _end: ends.ok_or(Miss::NeedsScan)? };
        runs.directory.finish(&name, self.write_run(index, &name, epoch).await);
        Ok((name.clone(), self.open_run(&name).ok_or(Miss::NeedsScan)?))
    }

    /// Deletes a corrupt run, so that the next lookup builds it again.
    pub(super) fn discard_run(&self, index: &Index, run: &Arc<Run>) {
        let runs = &self.lookup.caches.runs;
        self.run_name(index).iter().for_each(|name| runs.directory.remove(name));
        lock(&runs.open).forget(&(self.key, index.id), run);
    }

    /// Starts to build the run, unless that has begun.
    pub(super) fn build_run(&self, index: &Index, urgency: Urgency) -> Result<Build, Miss> {
        let (lookup, name) = (self.lookup, self.run_name(index)?);
        let runs = &lookup.caches.runs;
        if let Some(build) = lock(&runs.builds).get(&name) {
            return Ok(build.clone());
        }
        runs.directory.check_space(self.run_bytes(index))?;
        let (index, epoch) = (index.clone(), runs.directory.epoch());
        let (file, layout) = (Arc::clone(&self.file), Arc::clone(&self.layout));
        Ok(lookup.start_build(name.clone(), urgency, move |lookup| {
            Box::pin(async move {
                let file = OpenFile::new(lookup, &file, layout);
                let is_stored = file.is_run_stored(&index)
                    || lookup
                        .caches
                        .runs
                        .directory
                        .finish(&name, file.write_run(&index, &name, epoch).await);
                file.layout.has_run.store(is_stored, Ordering::Relaxed);
            })
        }))
    }

    /// Returns the columns that a run is built from, ascending.
    fn run_columns(&self, index: &Index) -> Vec<usize> {
        let mut columns = index.columns_in(&self.layout.schema);
        columns.extend(self.layout.narrow.iter().chain([&self.layout.schema.fields.len()]));
        columns.sort_unstable();
        columns.dedup();
        columns
    }

    fn run_bytes(&self, index: &Index) -> u64 {
        let columns = [index.columns_in(&self.layout.schema), self.layout.narrow.clone()].concat();
        let groups = self.layout.groups.iter();
        groups.map(|it| (it.rows * (it.bytes_of(&columns) + ENTRY_OVERHEAD_BYTES)) as u64).sum()
    }

    /// It has no read lease, so it fills no cache, and stops once an erasure has cleared them.
    async fn write_run(&self, index: &Index, name: &str, epoch: u64) -> Result<(), Miss> {
        let (directory, columns) = (&self.lookup.caches.runs.directory, self.run_columns(index));
        directory.check_space(self.run_bytes(index))?;
        let mut builder = RunBuilder::new(&self.layout, directory.path().to_owned())?;
        for (number, group) in self.layout.groups.iter().enumerate() {
            let step = DECODED_BYTES.div_ceil(group.bytes_of(&columns));
            for first in (0..group.rows).step_by(step) {
                if directory.epoch() != epoch {
                    return Err(Miss::NeedsScan);
                }
                let rows = first..group.rows.min(first + step);
                let rows = self.decode(number, &columns, rows).boxed().await?;
                builder.add(&rows, &self.layout, index)?;
                tokio::task::yield_now().await;
            }
        }
        builder.write(directory.create(name, epoch)?, xxh3_64(name.as_bytes())).await
    }
}

/// Unlists a build and wakes those who wait for it, also if its task is dropped.
struct Ends<'a> {
    runs: &'a Runs,
    name: &'a str,
    _end: oneshot::Sender<()>,
}

impl Drop for Ends<'_> {
    fn drop(&mut self) {
        lock(&self.runs.builds).remove(self.name);
    }
}
