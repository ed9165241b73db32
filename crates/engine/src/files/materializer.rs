//! The materializer: writes planned data files, and proposes their attestation.
//!
//! A job that runs twice writes the same bytes. A file is attested only after it was read back.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use alluvium_materialize::{FileContext, SortCache};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::{FileContent, FileRecord, FileState, Slice};
use alluvium_storage::{BucketKind, DataFileName};
use alluvium_types::{
    Attest, AttestIn, AttestOutcome, Command, DatasetKey, ErrorKind, FileId, LogIndex,
};
use tokio::sync::Notify;

use crate::api::Caller;
use crate::context::Context;
use crate::error::{Error, error_chain};
use crate::files::inventory::FileInventory;
use crate::files::quorum_wait::PlannedFiles;
use crate::log::proposer::Proposer;
use crate::store::bucket_registry::is_shared;

/// Files of datasets.
pub(super) type Planned = Vec<(DatasetKey, FileId)>;

/// The planned files. The log waits for seals and loads, and nothing waits for compactions.
#[derive(Debug, Default)]
pub(super) struct Due {
    pub(super) seals: Planned,
    pub(super) loads: Planned,
    pub(super) compactions: Planned,
}

/// Writes planned files, and rebuilds or fetches attested ones that this node lacks.
#[derive(Debug)]
pub(crate) struct Materializer {
    pub(crate) planned: PlannedFiles,
    /// When each assigned compaction was first seen, in nanoseconds.
    pub(crate) assignments: Mutex<BTreeMap<(DatasetKey, FileId), u64>>,
    pub(crate) sorted: SortCache,
    pub(crate) proposer: Proposer,
    pub(crate) inventory: Arc<FileInventory>,
    pub(crate) cx: Arc<Context>,
}

impl Materializer {
    /// Makes planned files; says whether one failed.
    pub(super) async fn make_files(&self, planned: Vec<(DatasetKey, FileId)>) -> bool {
        let mut failed = false;
        for (dataset, file) in planned {
            if self.cx.is_stopping() {
                return false;
            }
            match self.make_file(dataset, file).await {
                Ok(()) => self.inventory.jobs.succeeded(dataset, file),
                // The next start makes it.
                Err(_) if self.cx.is_stopping() => return false,
                Err(_)
                    if catalog::file(self.cx.view(), dataset, file, LogIndex::MAX)
                        .is_ok_and(|record| record.is_none_or(|it| it.attested().is_some())) =>
                {
                    // Its table was dropped or its upload aborted meanwhile. Or it was attested, so
                    // its log entries may be purged, and backfill supplies it if it is missing.
                    self.inventory.jobs.succeeded(dataset, file);
                }
                Err(error) => {
                    self.note_failure(dataset, file, &error);
                    failed = true;
                }
            }
        }
        failed
    }

    /// Returns the planned files by kind.
    pub(super) fn due(&self) -> Result<Due, Error> {
        let (view, mut due) = (self.cx.view(), Due::default());
        for (dataset, file) in catalog::planned(view)? {
            let plan = catalog::file(view, dataset, file, LogIndex::MAX);
            match plan.ok().flatten().map(|plan| plan.content) {
                Some(FileContent::Seal { .. }) => due.seals.push((dataset, file)),
                Some(FileContent::Load { .. }) => due.loads.push((dataset, file)),
                // A plan that cannot be read fails when its file is written, and is reported there.
                Some(
                    FileContent::Compaction { .. }
                    | FileContent::Slice(_)
                    | FileContent::Shared { .. }
                    | FileContent::Erasure { .. },
                )
                | None => due.compactions.push((dataset, file)),
            }
        }
        Ok(due)
    }

    /// Like [`Self::make_files`], for files that take long: seals that are planned meanwhile are
    /// written in between. Otherwise unsealed writes would pile up, and every read pays for each.
    pub(super) async fn make_beside_seals(&self, planned: Planned) -> bool {
        if planned.is_empty() {
            return false;
        }
        let (jobs, done) = (&self.inventory.jobs, Notify::new());
        let long = async {
            let failed = self.make_files(planned).await;
            done.notify_one();
            failed
        };
        let seals = async {
            let mut was_woken = false;
            loop {
                tokio::select! {
                    biased;
                    () = done.notified() => return was_woken,
                    () = jobs.woken() => was_woken = true,
                }
                // The next round meets the same error, and reports it.
                if self.make_new_seals().await.is_ok_and(|has_advanced| has_advanced) {
                    jobs.round_ended();
                }
            }
        };
        let (failed, was_woken) = futures::future::join(Box::pin(long), Box::pin(seals)).await;
        if was_woken {
            // The next round does the rest of what was asked for, and retries what failed here.
            jobs.wake();
        }
        failed
    }

    /// Writes the planned seals, and makes the attested ones ready, since queries wait for those.
    /// Files that have failed are left to the next round. Returns whether a waiter may continue.
    async fn make_new_seals(&self) -> Result<bool, Error> {
        if self.cx.raft.is_quarantined() {
            return Ok(false);
        }
        let failing =
            BTreeSet::from_iter(self.inventory.jobs.failures().into_iter().map(|it| it.0));
        let mut seals = self.due()?.seals;
        seals.retain(|key| !failing.contains(key));
        self.make_seals(seals.clone()).await;
        let has_backfilled = self.backfill_seals(&failing).await?;
        let planned = self.due()?.seals;
        Ok(has_backfilled || seals.iter().any(|key| !planned.contains(key)))
    }

    /// Returns one compaction that did not fail before, or else all that did; and whether there are no others. Seals that are planned
    /// meanwhile go before the next one.
    pub(super) fn next_of(&self, planned: Planned) -> (Planned, bool) {
        let failures: BTreeSet<_> =
            self.inventory.jobs.failures().into_iter().map(|(key, _)| key).collect();
        let (failing, mut fresh): (Planned, Planned) =
            planned.into_iter().partition(|key| failures.contains(key));
        if fresh.is_empty() {
            return (failing, true);
        }
        let is_only = fresh.len() == 1 && failing.is_empty();
        fresh.truncate(1);
        (fresh, is_only)
    }

    /// Returns whether a compaction was aborted or is complete. `first` is its first file.
    pub(super) fn has_ended(&self, dataset: DatasetKey, first: FileId) -> bool {
        let is_final =
            |it: FileRecord| !matches!(it.state, FileState::Planned | FileState::Staged(_));
        catalog::file(self.cx.view(), dataset, first, LogIndex::MAX)
            .is_ok_and(|it| it.is_none_or(is_final))
    }

    /// Returns whether a plan is a slice of such a compaction. Writing it would delay other files.
    pub(super) fn is_of_ended_sort(&self, dataset: DatasetKey, plan: &FileRecord) -> bool {
        matches!(plan.content, FileContent::Slice(_))
            && self.has_ended(dataset, plan.first_output())
    }

    /// Makes a planned file. In a cluster every node does, and the leader says what it should have become.
    async fn make_file(&self, dataset: DatasetKey, file: FileId) -> Result<(), Error> {
        let Some(plan) = catalog::file(self.cx.view(), dataset, file, LogIndex::MAX)? else {
            // Its dataset was dropped since the list was made.
            self.inventory.jobs.succeeded(dataset, file);
            return Ok(());
        };
        let location = self.inventory.location_of(dataset)?;
        let is_in_shared = is_shared(self.cx.view(), &location);
        let key = (dataset, file);
        let is_assigned = is_in_shared
            && self.assignee(key)?.is_some_and(|(member, ..)| member.node == self.cx.node_id());
        let decides = || is_assigned || self.cx.leads();
        if is_in_shared && !decides() {
            return Ok(());
        }
        let made = match self.still_made(dataset, &location, &plan).await? {
            Some(outcome) => Ok(outcome),
            None if is_in_shared => self.cx.unless_stopping(self.write_file(dataset, &plan)).await,
            None => self.write_file(dataset, &plan).await,
        };
        // A stopped sort is not a failure: if the slice is live, the backfill copies it.
        if made.as_ref().is_err_and(|it| it.kind() == ErrorKind::Unavailable)
            && self.is_of_ended_sort(dataset, &plan)
        {
            return Ok(());
        }
        let mut outcome = made?;
        if self.cx.is_clustered() {
            let is_written = matches!(outcome, AttestOutcome::Written(_));
            if is_written {
                self.inventory.local.note_made(key, plan.generation, &location, outcome.clone());
            }
            let copies =
                |made| Box::pin(self.cx.unless_stopping(self.await_copies(dataset, &plan, made)));
            if !decides() || (!is_in_shared && !copies(&mut outcome).await?) {
                return Ok(());
            }
        }
        let attest = Attest { dataset, file, outcome };
        let command = match catalog::kept(self.cx.view(), dataset)?.bucket {
            // It may be moved again before this is applied.
            Some(_) => Command::AttestIn(AttestIn { bucket: location, attest }),
            None => Command::Attest(attest),
        };
        if is_assigned {
            let caller = Caller::system();
            return Box::pin(self.cx.unless_stopping(self.proposer.propose(&caller, command, &[])))
                .await
                .map(drop);
        }
        self.proposer.propose_leading(command).await.map(drop)
    }

    async fn write_file(
        &self,
        dataset: DatasetKey,
        plan: &FileRecord,
    ) -> Result<AttestOutcome, Error> {
        let context = self.inventory.file_context(dataset)?;
        self.inventory.buckets.bucket_to_fill(context.bucket.name()).await?;
        let made = self.make_planned(&context, plan).await;
        let damaged =
            made.as_ref().err().and_then(|error| self.damaged_input(&context, plan, error));
        if let Some(input) = damaged {
            // Before the next try.
            self.inventory.schedule_repair(input);
        }
        match (made, &plan.content) {
            (Ok(outcome), _) => Ok(outcome),
            // Only the one who decides gives it up: another node may be able to make it.
            (
                Err(error),
                FileContent::Compaction { .. }
                | FileContent::Slice(_)
                | FileContent::Erasure { .. },
            ) if damaged.is_none()
                && !error.is_transient()
                && (self.cx.is_single_node() || self.cx.leads()) =>
            {
                // Inputs that do not add up must not stay reserved: the compaction is given up, loudly.
                let error = Error::from(error);
                self.inventory.jobs.abandon(dataset, plan.first_output(), &error);
                Ok(AttestOutcome::Abandoned { reason: error_chain(&error) })
            }
            (Err(error), _) => Err(error.into()),
        }
    }

    /// Returns the input of a compaction whose bytes are damaged, if another member may have them.
    fn damaged_input(
        &self,
        context: &FileContext,
        plan: &FileRecord,
        error: &alluvium_materialize::Error,
    ) -> Option<FileId> {
        let inputs = match &plan.content {
            FileContent::Compaction { inputs, .. } | FileContent::Slice(Slice { inputs, .. }) => {
                inputs.as_slice()
            }
            FileContent::Erasure { input, .. } => std::slice::from_ref(input),
            FileContent::Seal { .. } | FileContent::Load { .. } | FileContent::Shared { .. } => &[],
        };
        if self.cx.is_single_node() || context.bucket.kind() == BucketKind::Shared {
            return None;
        }
        let key = error.of_bucket()?.damaged_key()?;
        let file = FileId(DataFileName::parse(&key.into()).ok()?.file);
        inputs.contains(&file).then_some(file)
    }

    pub(super) fn note_failure(&self, dataset: DatasetKey, file: FileId, error: &Error) {
        self.inventory.jobs.record_failure(&self.cx.name_of(dataset), (dataset, file), error);
    }
}
