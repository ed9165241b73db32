//! Tables of Delta Lake beside the data files: when they are written, and by whom.
//!
//! Must not: hold anything up, or decide anything; a table that is late shows an earlier index, and one that fails is
//! tried again. Invariant: a data file that the newest table lists is deleted only when no other one could be written for
//! [`HELD_MAX`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use alluvium_materialize::{
    DeletedRows, DeltaLakeTable, HiddenRows, delete_delta_lake, delta_lake_versions,
    write_delta_lake,
};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::{DatasetRecord, FileContent, FileRecord, FileState};
use alluvium_storage::layout::outside::{listed_manifest, manifest_key, manifests};
use alluvium_types::{Command, Compact, DatasetKey, FileId, LogIndex, SchemaVersion, Seal};
use futures::FutureExt as _;
use tokio::sync::{Notify, watch};

use crate::buckets::is_shared;
use crate::jobs::error_chain;
use crate::node::Node;
use crate::{Caller, Error};

/// The shortest and the longest pause between two looks at all datasets.
const LOOK_EVERY: Duration = Duration::from_secs(1);
const LOOK_REST_MAX: Duration = Duration::from_secs(10);
/// How long what is left of dropped datasets stays when a bucket did not let it go.
const TIDY_AGAIN: Duration = Duration::from_secs(300);
/// How many times longer than a look the pause behind it is, and behind a table the rest of its dataset.
const REST: u32 = 20;
/// How long the deletion of objects waits for a table that does not list them.
const HELD_MAX: Duration = Duration::from_secs(60);
/// Between two seals that a table asks for.
const SEAL_AGAIN: Duration = Duration::from_secs(2);
/// How long a compaction that came to nothing rests, and how often that doubles.
const COMPACT_AGAIN: Duration = Duration::from_secs(30);
const COMPACT_DOUBLINGS: u32 = 7;
/// Actor of commands that a table needs.
const ACTOR: &str = "alluvium";

/// Whether other programs find the datasets in the buckets, as tables of Delta Lake.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum DeltaLake {
    /// They do not.
    #[default]
    Off,
    /// With deletion vectors, where tombstones hide rows of a file.
    Vectors,
    /// Without: such files are compacted first, for programs that know no deletion vectors.
    Compacted,
}

impl DeltaLake {
    fn deleted_rows(self) -> DeletedRows {
        match self {
            Self::Compacted => DeletedRows::Rewritten,
            Self::Off | Self::Vectors => DeletedRows::Vectors,
        }
    }
}

/// What whoever deletes data files must know of the tables.
#[derive(Debug, Default)]
pub(crate) struct DeltaLakeTables {
    // Written by the task of the tables, read by that of the jobs; held for a map operation only.
    listed: Mutex<Listed>,
    look: Notify,
}

#[derive(Debug, Default)]
struct Listed {
    /// The files of each newest table; of a dataset that is not here nothing is known yet.
    files: BTreeMap<DatasetKey, BTreeSet<FileId>>,
    /// Datasets with objects that wait, since when, and in which bucket.
    held: BTreeMap<DatasetKey, (u64, String)>,
}

impl DeltaLakeTables {
    fn with<T>(&self, f: impl FnOnce(&mut Listed) -> T) -> T {
        f(&mut self.listed.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn forget(&self, key: DatasetKey) {
        self.with(|listed| {
            listed.files.remove(&key);
            listed.held.remove(&key);
        });
    }

    /// Takes note of what a table lists now; says whether somebody waits for that.
    fn note(&self, key: DatasetKey, files: BTreeSet<FileId>) -> bool {
        self.with(|listed| {
            listed.files.insert(key, files);
            listed.held.remove(&key).is_some()
        })
    }
}

/// What a table shows.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Shows {
    schema_version: SchemaVersion,
    files: BTreeSet<FileId>,
    /// Keys ever hidden, when the rows were last all in files: a deletion alone makes no file.
    keys_hidden: u64,
}

/// What is known of a table.
#[derive(Debug, Default)]
struct Written {
    bucket: String,
    shows: Option<Shows>,
    hidden: HiddenRows,
    /// When it may be looked at again, by the monotonic clock.
    rests_until_ns: u64,
    /// When the log may be asked for a seal again.
    seals_from_ns: u64,
    /// When it may be asked again for a compaction, and for which files it was how often.
    compacts_from_ns: u64,
    asked: (BTreeSet<FileId>, u32),
    /// The last failure, so that it is told once.
    failure: String,
}

impl Written {
    /// Says whether the table was written to another bucket.
    fn is_elsewhere(&self, bucket: &str) -> bool {
        !self.bucket.is_empty() && self.bucket != bucket
    }
}

/// Begins to write tables, if the node is to.
pub(crate) fn start(node: &Node) {
    if node.config().delta_lake != DeltaLake::Off {
        let running = run(node.clone(), node.stopping());
        node.tasks().background("delta-lake", running.boxed());
    }
}

/// Writes tables until the node shuts down.
async fn run(node: Node, mut shutdown: watch::Receiver<bool>) {
    // What a member applies before it has caught up may be long past.
    node.until_caught_up().await;
    let mut writer = Writer::default();
    while !*shutdown.borrow() {
        let began = node.clock().monotonic_ns();
        let wrote_ns = match catalog::list(node.view(), LogIndex::MAX) {
            Ok(datasets) => writer.look(&node, &datasets).await,
            Err(error) => {
                tracing::error!(error = error_chain(&error), "list datasets");
                0
            }
        };
        // Tables have rests of their own.
        let looked = node.clock().monotonic_ns().saturating_sub(began).saturating_sub(wrote_ns);
        let rest = Duration::from_nanos(looked).saturating_mul(REST);
        let pause = rest.clamp(LOOK_EVERY, LOOK_REST_MAX);
        let asked = node.jobs().delta_lake().look.notified();
        tokio::select! {
            _ = tokio::time::timeout(pause, asked) => {}
            changed = shutdown.changed() => if changed.is_err() { return },
        }
    }
}

/// The tables that this node writes.
#[derive(Debug, Default)]
struct Writer {
    tables: BTreeMap<DatasetKey, Written>,
    is_tidy: bool,
    /// Buckets that datasets were dropped from.
    dropped_in: BTreeSet<String>,
    /// When buckets may be tidied again, by the monotonic clock.
    tidies_from_ns: u64,
}

impl Writer {
    /// Looks at all datasets; returns how long the writing of tables took.
    async fn look(&mut self, node: &Node, datasets: &[DatasetRecord]) -> u64 {
        let mut wrote_ns = 0_u64;
        for dataset in datasets {
            if node.is_stopping() {
                return wrote_ns;
            }
            if node.shows(&dataset.bucket) {
                let took = self.show(node, dataset).await;
                wrote_ns = wrote_ns.saturating_add(took);
            } else {
                // Another node writes it now, and what was known of it is of the past.
                node.jobs().delta_lake().forget(dataset.dataset);
                self.tables.remove(&dataset.dataset);
            }
        }
        let now = node.clock().monotonic_ns();
        if self.tidies_from_ns <= now && !self.tidy(node, datasets).await {
            self.tidies_from_ns = now.saturating_add(nanos(TIDY_AGAIN));
        }
        let now = node.clock().monotonic_ns();
        let is_over = |(since, _): &(u64, String)| since.saturating_add(nanos(HELD_MAX)) <= now;
        if node.jobs().delta_lake().with(|listed| listed.held.values().any(is_over)) {
            node.jobs().wake();
        }
        wrote_ns
    }

    async fn show(&mut self, node: &Node, dataset: &DatasetRecord) -> u64 {
        let key = dataset.dataset;
        if self.tables.get(&key).is_some_and(|table| table.is_elsewhere(&dataset.bucket)) {
            // It was moved: the table before goes with the files before, and its manifest is tidied.
            let before = self.tables.remove(&key).map(|table| table.bucket);
            self.dropped_in.extend(before);
            self.is_tidy = false;
        }
        let table = self.tables.entry(key).or_default();
        let began = node.clock().monotonic_ns();
        // One that cannot be written holds nothing up after a while, and has its rests again.
        let is_new = |(since, _): &(u64, String)| began < since.saturating_add(nanos(HELD_MAX));
        let held = |listed: &mut Listed| listed.held.get(&key).is_some_and(is_new);
        let is_due = node.jobs().delta_lake().with(held);
        if began < table.rests_until_ns && !is_due {
            return 0;
        }
        table.bucket.clone_from(&dataset.bucket);
        let tried = node.show(dataset, table).await;
        let took = node.clock().monotonic_ns().saturating_sub(began);
        let wrote = match &tried {
            Ok(false) => return 0,
            Ok(true) => took,
            Err(_) => took.max(nanos(LOOK_EVERY)),
        };
        table.rests_until_ns = began.saturating_add(wrote.saturating_mul(u64::from(REST)));
        let failure = tried.err().map_or_else(String::new, |error| error_chain(&error));
        if !failure.is_empty() && failure != table.failure && !node.is_stopping() {
            tracing::info!(dataset = %key, failure, "other programs see an earlier state, will try again");
        }
        table.failure = failure;
        took
    }

    /// Deletes what is left of datasets that are no more; says whether all buckets let it go.
    async fn tidy(&mut self, node: &Node, datasets: &[DatasetRecord]) -> bool {
        let are_hidden = self.hide_dropped(node, datasets).await;
        if !self.is_tidy {
            self.is_tidy = node.tidy_manifests(datasets, &self.dropped_in).await;
        }
        if self.is_tidy {
            self.dropped_in.clear();
        }
        are_hidden && self.is_tidy
    }

    async fn hide_dropped(&mut self, node: &Node, datasets: &[DatasetRecord]) -> bool {
        let mut are_all = true;
        let live: BTreeSet<DatasetKey> = datasets.iter().map(|dataset| dataset.dataset).collect();
        let written = self.tables.iter().map(|(key, table)| (*key, table.bucket.clone()));
        let mut gone: BTreeMap<DatasetKey, String> = written.collect();
        let held = |listed: &mut Listed| listed.held.clone();
        let held = node.jobs().delta_lake().with(held).into_iter();
        gone.extend(held.map(|(key, (_, bucket))| (key, bucket)));
        gone.retain(|key, bucket| !live.contains(key) && node.shows(bucket));
        for (key, bucket) in gone {
            self.dropped_in.insert(bucket.clone());
            let hidden = async {
                match node.bucket_in_use(&bucket).await {
                    Err(error) if is_without_tables(&error) => Ok(()),
                    Err(error) => Err(error),
                    Ok(bucket) => node.unless_stopping(delete_delta_lake(&bucket, key)).await,
                }
            };
            if let Err(error) = hidden.await {
                tracing::info!(dataset = %key, error = error_chain(&error), "its table stays");
                are_all = false;
                continue;
            }
            self.tables.remove(&key);
            self.is_tidy = false;
            if node.jobs().delta_lake().note(key, BTreeSet::new()) {
                node.jobs().wake();
            }
        }
        are_all
    }
}

impl Node {
    /// Says whether this node writes what other programs read of a bucket.
    fn shows(&self, bucket: &str) -> bool {
        let is_on = self.config().delta_lake != DeltaLake::Off && !self.raft().is_quarantined();
        is_on && (!is_shared(self.view(), bucket) || self.cluster().is_none() || self.leads())
    }

    /// Says whether a data file may be deleted as far as other programs go; if not, a table without it is asked for.
    pub(crate) fn is_unlisted(&self, key: DatasetKey, file: FileId, bucket: &str) -> bool {
        if !self.shows(bucket) {
            return true;
        }
        let now = self.clock().monotonic_ns();
        let tables = self.jobs().delta_lake();
        tables.with(|listed| {
            if listed.files.get(&key).is_some_and(|files| !files.contains(&file)) {
                return true;
            }
            let held = listed.held.entry(key).or_insert_with(|| {
                tables.look.notify_one();
                (now, bucket.to_owned())
            });
            held.0.saturating_add(nanos(HELD_MAX)) <= now
        })
    }

    /// Writes the table of a dataset if it changed since; says whether that was tried.
    async fn show(&self, dataset: &DatasetRecord, table: &mut Written) -> Result<bool, Error> {
        let key = dataset.dataset;
        let counters = catalog::counters(self.view(), key)?;
        if self.applied() < counters.changed_at {
            // The metadata is ahead of what is published, so a table now would lack what its counters have.
            return Ok(false);
        }
        let files = catalog::files(self.view(), key, LogIndex::MAX)?;
        let live = files.iter().filter(|file| file.is_live()).map(|file| file.file);
        let shown_keys = table.shows.as_ref().map_or(0, |shows| shows.keys_hidden);
        let is_sealed = counters.unsealed_deltas == 0;
        let keys_hidden = if is_sealed { counters.keys_hidden } else { shown_keys };
        let (schema_version, files_live) = (dataset.schema_version, live.collect());
        let shows = Shows { schema_version, files: files_live, keys_hidden };
        let is_own = self.cluster().is_some() && !is_shared(self.view(), &dataset.bucket);
        let is_here = |file: &FileId| !is_own || self.replica().is_ready((key, *file));
        if table.shows.as_ref() == Some(&shows) || !shows.files.iter().all(is_here) {
            return Ok(false);
        }
        let has_files = files.iter().any(|file| file.attested().is_some());
        let bucket = match self.bucket_in_use(&dataset.bucket).await {
            // A bucket that nothing was ever put into is nobody's yet.
            Err(_) if !has_files => return Ok(false),
            bucket => bucket?,
        };
        let versions = self.unless_stopping(delta_lake_versions(&bucket, key)).await?;
        if versions.is_empty() && !has_files {
            if self.jobs().delta_lake().note(key, BTreeSet::new()) {
                self.jobs().wake();
            }
            table.shows = Some(shows);
            return Ok(false);
        }
        if is_shared(self.view(), &dataset.bucket) && self.cluster().is_some() {
            // Whoever wrote those versions led then; what it had applied is applied here behind this, if this node leads.
            self.linearizable().await?;
        }
        let deleted = self.config().delta_lake.deleted_rows();
        let (context, applied) = (self.file_context(key)?, || self.applied());
        let written = write_delta_lake(&context, deleted, &mut table.hidden, (versions, &applied));
        match self.unless_stopping(written).await? {
            DeltaLakeTable::At { index, schema_version, files } => {
                tracing::debug!(dataset = %key, %index, "other programs see the files");
                if self.jobs().delta_lake().note(key, files.clone()) {
                    self.jobs().wake();
                }
                table.shows = Some(Shows { schema_version, files, ..shows });
                table.asked = Default::default();
                Ok(true)
            }
            DeltaLakeTable::NeedsSeal => {
                if 0 < counters.unsealed_deltas {
                    self.ask_to_seal(key, table).await?;
                }
                Ok(false)
            }
            DeltaLakeTable::NeedsCompaction { file, cutoff } => {
                let is_rewriting = |file: &FileRecord| {
                    matches!(file.state, FileState::Planned)
                        && matches!(file.content, FileContent::Compaction { .. })
                };
                if !files.iter().any(is_rewriting) {
                    let compact = Compact { dataset: key, inputs: vec![file], cutoff };
                    self.ask_to_compact(compact, table, shows.files).await?;
                }
                Ok(false)
            }
        }
    }

    async fn ask_to_seal(&self, dataset: DatasetKey, table: &mut Written) -> Result<(), Error> {
        let now = self.clock().monotonic_ns();
        if now < table.seals_from_ns || self.first_lost(dataset)?.is_some() {
            return Ok(());
        }
        table.seals_from_ns = now.saturating_add(nanos(SEAL_AGAIN));
        self.ask(Command::Seal(Seal { dataset })).await
    }

    /// Asks for one rewrite at a time; one that came to nothing is asked for ever more rarely.
    async fn ask_to_compact(
        &self,
        compact: Compact,
        table: &mut Written,
        live: BTreeSet<FileId>,
    ) -> Result<(), Error> {
        let now = self.clock().monotonic_ns();
        let times = if table.asked.0 == live { table.asked.1.saturating_add(1) } else { 0 };
        if 0 < times && now < table.compacts_from_ns {
            return Ok(());
        }
        let rest = COMPACT_AGAIN.saturating_mul(1 << times.min(COMPACT_DOUBLINGS));
        table.compacts_from_ns = now.saturating_add(nanos(rest));
        table.asked = (live, times);
        self.ask(Command::Compact(compact)).await
    }

    async fn ask(&self, command: Command) -> Result<(), Error> {
        match self.propose_leading(&Caller::named(ACTOR), command).await {
            // Somebody else does it, or the dataset is gone.
            Ok(_) | Err(Error::Rejected(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Deletes manifests of datasets that are no more; says whether all buckets could be looked at.
    async fn tidy_manifests(
        &self,
        datasets: &[DatasetRecord],
        dropped_in: &BTreeSet<String>,
    ) -> bool {
        let mut buckets: Vec<&str> = datasets.iter().map(|one| one.bucket.as_str()).collect();
        buckets.push(crate::DEFAULT_BUCKET);
        buckets.extend(dropped_in.iter().map(String::as_str));
        buckets.sort_unstable();
        buckets.dedup();
        let mut is_done = true;
        for name in buckets.into_iter().filter(|name| self.shows(name)) {
            let its = datasets.iter().filter(|dataset| dataset.bucket == name);
            let tidied = self.tidy_manifests_in(name, its).await;
            is_done &= tidied.is_ok();
            if let Err(error) = tidied {
                tracing::info!(bucket = name, error = error_chain(&error), "old manifests stay");
            }
        }
        is_done
    }

    async fn tidy_manifests_in(
        &self,
        name: &str,
        datasets: impl Iterator<Item = &DatasetRecord>,
    ) -> Result<(), Error> {
        let key = |one: &DatasetRecord| manifest_key(one.name.as_str(), one.dataset.id.uuid());
        let live: BTreeSet<_> = datasets.map(key).collect();
        // By its marker: what another cluster has there is none of ours.
        let bucket = match self.bucket_in_use(name).await {
            Err(error) if is_without_tables(&error) => return Ok(()),
            bucket => bucket?,
        };
        let listed = self.unless_stopping(bucket.list_outside(&manifests())).await?;
        for old in listed.iter().filter_map(listed_manifest).filter(|key| !live.contains(key)) {
            self.unless_stopping(bucket.delete(old.path())).await?;
        }
        Ok(())
    }
}

/// Says of a bucket that was removed, or never had a file, that there is nothing to delete: others must not wait for it.
fn is_without_tables(error: &Error) -> bool {
    matches!(error, Error::BucketNotFound { .. }) || error.is_marker_missing()
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
