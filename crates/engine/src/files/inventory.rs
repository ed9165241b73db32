//! The file inventory: which data files this node has, and waiting for those that it lacks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};

use alluvium_materialize::{FileContext, file_key};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::{FileContent, FileRecord, FileState};
use alluvium_storage::DiskCache;
use alluvium_types::{AttestOutcome, DatasetKey, ErrorKind, FileId, LogIndex, Rejection};

use crate::context::Context;
use crate::error::{Error, error_chain};
use crate::files::jobs::{FileJobs, FileKey, wait_round};
use crate::files::leases::Leases;
use crate::files::local_files::LocalFiles;
use crate::files::missing::MissingFiles;
use crate::log::reader::NodeLog;
use crate::runtime::blocking::blocking;
use crate::store::bucket_registry::BucketRegistry;
use crate::store::data_dir::unusable;

/// How long a member that does not lead waits for a file that the leader makes in a shared bucket, in nanoseconds.
const MADE_MAX_NS: u64 = 120_000_000_000;

/// Knows where the data files are, and which of them this node can read.
#[derive(Debug)]
pub(crate) struct FileInventory {
    pub(crate) local: LocalFiles,
    // Held while the files of changed tables are checked.
    pub(super) missing: Mutex<MissingFiles>,
    pub(crate) jobs: Arc<FileJobs>,
    pub(crate) leases: Leases,
    pub(crate) buckets: BucketRegistry,
    /// Whether this node's large writes to shared buckets bypass the log.
    pub(crate) writes_by_reference: AtomicBool,
    pub(crate) cx: Arc<Context>,
}

impl FileInventory {
    pub(crate) fn new(cx: Arc<Context>, buckets: BucketRegistry) -> Self {
        let jobs = Arc::default();
        let leases = Leases::new(Arc::clone(&jobs));
        Self {
            local: LocalFiles::default(),
            missing: Mutex::default(),
            jobs,
            leases,
            buckets,
            writes_by_reference: AtomicBool::new(true),
            cx,
        }
    }

    /// Waits until every file that a read at an index may need is in this node's buckets, but for those that cannot be
    /// had at present: a query that needs one of these fails by its name. A node that has not caught up makes no file: a
    /// local read does not wait for it.
    ///
    /// # Errors
    /// When the metadata cannot be read, or the task that makes files has died.
    pub(crate) async fn await_files(&self, at: LogIndex, is_local: bool) -> Result<(), Error> {
        self.await_some(at, is_local, |it| {
            !(it.is_compacted() && matches!(it.state, FileState::Staged(_)))
        })
        .await
    }

    /// As [`Self::await_files`], and also for the slices of unfinished sorts, which no query reads.
    pub(crate) async fn await_all_files(&self, at: LogIndex, is_local: bool) -> Result<(), Error> {
        self.await_some(at, is_local, |_| true).await
    }

    async fn await_some(
        &self,
        at: LogIndex,
        is_local: bool,
        is_needed: fn(&FileRecord) -> bool,
    ) -> Result<(), Error> {
        if self.cx.is_single_node() {
            return Ok(());
        }
        let needed = || {
            self.missing(at)
                .map(|all| Vec::from_iter(all.into_iter().filter(|it| is_needed(&it.1))))
        };
        // What lies here needs nobody: a member that has lost the others answers local reads from it.
        for (dataset, record) in needed()? {
            if let Err(error) = self.find(dataset, &record).await {
                // The task that makes files meets it too, and a query that needs the file says so.
                tracing::debug!(error = error_chain(&error), "could not check for a data file");
            }
        }
        if needed()?.is_empty() || (is_local && !self.cx.lifecycle.has_caught_up()) {
            return Ok(());
        }
        self.cx.lifecycle.until_caught_up().await;
        let mut rounds = self.jobs.rounds();
        while !self.cx.is_stopping() {
            let failed: BTreeSet<FileKey> =
                self.jobs.failures().into_iter().map(|(key, _)| key).collect();
            let mut missing = needed()?.into_iter();
            if missing.all(|(dataset, record)| failed.contains(&(dataset, record.file))) {
                return Ok(());
            }
            self.jobs.wake();
            self.cx.lifecycle.check_tasks()?;
            wait_round(&mut rounds).await?;
        }
        Ok(())
    }

    /// Counts the attested files that this node does not have yet.
    pub(crate) fn files_missing(&self) -> Result<u64, Error> {
        match self.cx.peers.as_ref() {
            Some(_) => Ok(self.missing(LogIndex::MAX)?.len() as u64),
            None => Ok(0),
        }
    }

    /// Says whether this node has applied what there is, and has every file but those that nobody can give it: these are told
    /// as errors of jobs. Of a bucket that all members see it needs no copy.
    pub(crate) fn has_all_files(&self) -> bool {
        let failed: BTreeSet<FileKey> =
            self.jobs.failures().into_iter().map(|(key, _)| key).collect();
        let now = self.cx.clock.monotonic_ns();
        let is_excused = |(dataset, record): &(DatasetKey, FileRecord)| {
            let key = (*dataset, record.file);
            failed.contains(&key) && self.local.is_given_up(key, now)
        };
        let missing = self.missing(LogIndex::MAX);
        self.cx.lifecycle.has_caught_up()
            && missing.is_ok_and(|missing| missing.iter().all(is_excused))
    }

    /// Looks for a file in its bucket, and takes it as ready when it has the attested length: it was written and read
    /// back before a restart, and every read verifies its blocks. Returns the length of another one.
    pub(crate) async fn find(
        &self,
        dataset: DatasetKey,
        record: &FileRecord,
    ) -> Result<Option<u64>, Error> {
        let attested = record.attested().expect("only attested files are missing");
        if self.local.is_suspect(record.file) {
            return Ok(None);
        }
        let bucket = self.file_context(dataset)?.bucket;
        if let Some(AttestOutcome::Written(made)) =
            self.local.made((dataset, record.file), record.generation, bucket.name())
            && made.digest != attested.digest
        {
            // Different bytes can have the same length. The job task replaces them.
            return Ok(None);
        }
        let object = file_key(dataset, record);
        let found = bucket.head(&object).await?.map(|found| found.size);
        if found == Some(attested.digest.len_bytes) {
            self.local.note_ready((dataset, record.file), record.generation, bucket.name());
            return Ok(None);
        }
        Ok(found)
    }

    /// Returns the first index whose rows this node still needs from its log, for a file that it has not made yet.
    pub(crate) fn unmade_from(&self) -> Result<Option<LogIndex>, Error> {
        if self.cx.is_single_node() {
            return Ok(None);
        }
        let missing = self.missing(LogIndex::MAX)?.into_iter();
        let firsts = missing.filter_map(|(_, record)| match record.content {
            FileContent::Seal { first, .. } => Some(first),
            FileContent::Load { entries, .. } => entries.first().map(|entry| entry.index),
            FileContent::Compaction { .. }
            | FileContent::Slice(_)
            | FileContent::Shared { .. }
            | FileContent::Erasure { .. } => None,
        });
        Ok(firsts.min())
    }

    /// Changes the disk cache, off the async threads.
    pub(crate) async fn on_cache(
        &self,
        change: impl FnOnce(&DiskCache) -> std::io::Result<()> + Send + 'static,
    ) -> Result<(), Error> {
        let cache = Arc::clone(&self.buckets.cache);
        blocking(move || change(&cache))
            .await
            .map_err(|error| unusable(&self.cx.dir.cache(), error))
    }

    /// Returns what a job needs to know of a dataset.
    pub(crate) fn file_context(&self, dataset: DatasetKey) -> Result<FileContext, Error> {
        let record = catalog::dataset(self.cx.view(), dataset, LogIndex::MAX)?;
        let record =
            record.ok_or(Rejection::DatasetNotFound { dataset }).map_err(Error::Rejected)?;
        let bucket = self.buckets.get(&record.bucket)?;
        Ok(FileContext {
            dataset: record,
            bucket,
            view: Arc::clone(&self.cx.store) as _,
            log: Arc::new(NodeLog::new(self.cx.raft.clone())),
        })
    }

    /// Returns the bucket that the files of a dataset are in now.
    pub(crate) fn location_of(&self, dataset: DatasetKey) -> Result<String, Error> {
        let record = catalog::dataset(self.cx.view(), dataset, LogIndex::MAX)?;
        let record = record.ok_or(Error::Rejected(Rejection::DatasetNotFound { dataset }))?;
        self.local.settle(dataset, &record.bucket);
        Ok(record.bucket)
    }

    /// Lets a file of this node's own bucket be read again, and replaced if its bytes are not the attested ones.
    pub(crate) fn schedule_repair(&self, file: FileId) {
        self.local.suspect(file);
        self.jobs.wake();
    }

    /// Has a file that a read did not find looked up again, and fetched if it is missing.
    pub(crate) fn schedule_lookup(&self, file: FileId) {
        self.local.forget(file);
        self.jobs.wake();
    }

    /// Waits until a planned file is live, or gone with its inputs; returns the index and the file.
    pub(crate) async fn await_file(
        &self,
        dataset: DatasetKey,
        file: FileId,
    ) -> Result<(LogIndex, Option<FileRecord>), Error> {
        let mut rounds = self.jobs.rounds();
        self.jobs.wake();
        let until = self.cx.clock.monotonic_ns().saturating_add(MADE_MAX_NS);
        loop {
            let index = self.cx.applied();
            let record = catalog::file(self.cx.view(), dataset, file, index)?;
            match record {
                Some(FileRecord { state: FileState::Planned, .. }) => {}
                made => return Ok((index, made)),
            }
            let failures: BTreeMap<_, _> = self.jobs.failures().into_iter().collect();
            if let Some(failure) = failures.get(&(dataset, file)) {
                let (reason, kind) = (failure.reason.clone(), failure.kind);
                return Err(Error::JobFailed { file, reason, kind });
            }
            let is_late = until <= self.cx.clock.monotonic_ns() && !self.cx.leads();
            if is_late && self.cx.is_shared(dataset)? {
                // Into a shared bucket the leader writes, and only that one knows why it does not.
                let reason =
                    "the leader has not written it; see the job errors in the leader's status"
                        .to_owned();
                return Err(Error::JobFailed { file, reason, kind: ErrorKind::Unavailable });
            }
            self.cx.lifecycle.check_tasks()?;
            wait_round(&mut rounds).await?;
        }
    }

    /// Waits until a compaction has ended. Returns the index and its files.
    pub(crate) async fn await_outputs(
        &self,
        dataset: DatasetKey,
        first: FileId,
    ) -> Result<(LogIndex, Vec<FileRecord>), Error> {
        loop {
            let index = self.cx.applied();
            let outputs = catalog::compaction_outputs(self.cx.view(), dataset, first, index)?;
            match outputs.last().filter(|last| last.state == FileState::Planned) {
                Some(last) => self.await_file(dataset, last.file).await?,
                None => return Ok((index, outputs)),
            };
        }
    }

    /// Waits for the planned files of a dataset, and for the slices that follow them.
    pub(crate) async fn await_planned(&self, dataset: DatasetKey) -> Result<(), Error> {
        for (key, file) in catalog::planned(self.cx.view())? {
            if key == dataset
                && let (_, Some(made)) = self.await_file(dataset, file).await?
            {
                self.await_outputs(dataset, made.first_output()).await?;
            }
        }
        Ok(())
    }
}
