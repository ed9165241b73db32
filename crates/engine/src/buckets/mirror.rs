//! The mirror: keeps a copy of every attested file and user object in the rescue bucket.
//!
//! The copies follow the state. Only a leader deletes one, and only after it has applied everything
//! that was attested before it listed them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use alluvium_materialize::storage_digest;
use alluvium_state_machine::catalog;
use alluvium_storage::{Copies, Rescue};
use alluvium_types::LogIndex;
use bytes::Bytes;
use object_store::path::Path;

use crate::buckets::backlog::{self, Content, RequiredCopy, required_copies};
use crate::buckets::blob_chunks;
use crate::buckets::orphans::OrphanSweeper;
use crate::context::Context;
use crate::error::{Error, error_chain};
use crate::files::copies::read_file;
use crate::files::inventory::FileInventory;
use crate::job_runner::{Job, JobRunner};
use crate::log::proposer::Proposer;
use crate::store::bucket_registry::Listing;

/// How long copies rest at least between two looks at the state.
const REST_MIN: Duration = Duration::from_secs(1);
/// How often the state is looked at when no file was made.
const POLL_EVERY: Duration = Duration::from_secs(30);
/// How many times as long as a look the copies rest.
const REST: u32 = 20;
/// How often the copies are listed, and those deleted that nothing needs.
const LIST_EVERY_NS: u64 = 10 * 60 * 1_000_000_000;
const NS_PER_MS: u64 = 1_000_000;

#[derive(Default)]
struct Copier {
    /// What was applied when nothing lacked a copy.
    whole_at: Option<LogIndex>,
    /// Since when something has no copy.
    behind_since_ns: Option<u64>,
    problem: Option<String>,
}

impl Copier {
    /// Tells what keeps copies from being made, also when they could not even be listed.
    fn record_outcome(&mut self, mirror: &Mirror, error: Option<Error>) {
        if mirror.cx.is_stopping() {
            return;
        }
        let problem = error.map(|error| error_chain(&error));
        if problem.is_some() && problem != self.problem {
            tracing::warn!(problem, "the rescue bucket is behind, will try again");
        }
        let known = mirror.inventory.buckets.noted_copies();
        let unlisted = || {
            let name = catalog::rescue(mirror.cx.view()).ok().flatten();
            let bucket = name.map_or_else(String::new, |name| name.to_string());
            Copies { bucket, ..Copies::default() }
        };
        if problem.is_some() || known.is_some() {
            let copies = Copies { problem: problem.clone(), ..known.unwrap_or_else(unlisted) };
            mirror.inventory.buckets.note_copies(Some(copies));
        }
        self.problem = problem;
    }

    /// Compares the copies with the state; the leader makes those that are missing.
    async fn sync(&mut self, mirror: &Mirror) -> Result<(), Error> {
        let Some((changed_at, rescue)) = mirror.inventory.buckets.rescue()? else {
            (self.behind_since_ns, self.whole_at) = (None, None);
            *mirror.inventory.buckets.listing() = None;
            mirror.inventory.buckets.note_copies(None);
            return Ok(());
        };
        let (buckets, name) = (&mirror.inventory.buckets, rescue.bucket().name());
        let now = mirror.cx.clock.monotonic_ns();
        // A node that does not make the copies has to list those that others made.
        let is_known = mirror.cx.leads() || self.whole_at.is_some();
        let is_fresh = buckets.listing().as_ref().is_some_and(|it| {
            let is_recent = now.saturating_sub(it.listed_at_ns) < LIST_EVERY_NS;
            is_known && is_recent && it.is_of(name, changed_at)
        });
        if !is_fresh {
            let (bucket, lengths) = (name.to_owned(), mirror.list(&rescue).await?);
            *buckets.listing() = Some(Listing { bucket, changed_at, lengths, listed_at_ns: now });
        }
        let applied = mirror.cx.applied();
        if is_fresh && self.whole_at == Some(applied) {
            return Ok(());
        }
        let (mut copies, missing) = backlog::count(buckets, name)?;
        self.report(mirror, &copies);
        let mut failed = None;
        for (key, one) in missing {
            if !mirror.cx.leads() || mirror.cx.raft.is_quarantined() {
                break;
            }
            // One that cannot be read keeps no other from having a copy.
            let bytes = match mirror.cx.unless_stopping(mirror.read(&key, &one)).await {
                Ok(bytes) => bytes,
                Err(error) => {
                    failed = Some(error);
                    continue;
                }
            };
            if let Some(bytes) = bytes
                && let Err(error) = mirror.cx.unless_stopping(put(&rescue, &key, bytes)).await
            {
                failed = Some(error);
                break;
            }
            if let Some(listing) = buckets.listing().as_mut() {
                listing.lengths.insert(key, one.len_bytes);
            }
            copies.missing -= 1;
            copies.missing_bytes -= one.len_bytes;
            self.report(mirror, &copies);
        }
        self.whole_at = (copies.missing == 0).then_some(applied);
        failed.map_or(Ok(()), Err)
    }

    fn report(&mut self, mirror: &Mirror, copies: &Copies) {
        let now = mirror.cx.clock.monotonic_ns();
        self.behind_since_ns = match copies.missing {
            0 => None,
            _ => self.behind_since_ns.or(Some(now)),
        };
        let behind_ns = self.behind_since_ns.map_or(0, |since| now.saturating_sub(since));
        let (behind_ms, problem) = (behind_ns / NS_PER_MS, self.problem.clone());
        let progress = format!("{} of {} objects have no copy", copies.missing, copies.objects);
        mirror.runner.note_progress(Job::Rescue, progress);
        mirror.inventory.buckets.note_copies(Some(Copies { behind_ms, problem, ..copies.clone() }));
    }
}

/// Maintains the copies in the rescue bucket.
#[derive(Debug)]
pub(crate) struct Mirror {
    pub(crate) proposer: Proposer,
    pub(crate) runner: JobRunner,
    pub(crate) inventory: Arc<FileInventory>,
    pub(crate) cx: Arc<Context>,
}

impl Mirror {
    /// Makes copies until the node shuts down.
    pub(crate) async fn run(&self) {
        self.cx.lifecycle.until_caught_up().await;
        let (mut copier, mut rounds) = (Copier::default(), self.inventory.jobs.rounds());
        let mut sweeps = OrphanSweeper::after(self.cx.clock.monotonic_ns());
        while !self.cx.is_stopping() {
            rounds.mark_unchanged();
            let began = self.cx.clock.monotonic_ns();
            let work = async {
                let looked = self.cx.unless_stopping(Box::pin(copier.sync(self))).await;
                copier.record_outcome(self, looked.err());
                copier.problem.clone().map_or(Ok(()), Err)
            };
            self.runner.run(Job::Rescue, work).await;
            let now = self.cx.clock.monotonic_ns();
            Box::pin(sweeps.run(self)).await;
            // A state that takes long to compare is compared rarely.
            let took = Duration::from_nanos(now.saturating_sub(began));
            let pause = async {
                tokio::time::sleep(REST_MIN.max(took.saturating_mul(REST)).min(POLL_EVERY)).await;
                drop(tokio::time::timeout(POLL_EVERY, rounds.changed()).await);
            };
            self.cx.lifecycle.until_stopped(pause).await;
        }
    }

    /// Lists the copies. A leader deletes those that nothing needs any more.
    async fn list(&self, rescue: &Rescue) -> Result<BTreeMap<Path, u64>, Error> {
        let name = rescue.bucket().name();
        self.inventory.buckets.bucket_in_use(name).await?;
        let mut listed = rescue.list().await?;
        if !self.cx.leads() || self.cx.raft.is_quarantined() {
            return Ok(listed);
        }
        // What was copied before the list was attested before this index.
        self.proposer.linearizable().await?;
        let wanted = required_copies(self.cx.view(), name)?;
        let old: Vec<Path> =
            listed.keys().filter(|key| !wanted.contains_key(*key)).cloned().collect();
        for key in old {
            rescue.delete(&key).await?;
            listed.remove(&key);
        }
        Ok(listed)
    }

    /// Reads what there is to be a copy of; nothing when it went since it was listed.
    async fn read(&self, key: &Path, wanted: &RequiredCopy) -> Result<Option<Bytes>, Error> {
        let location = self.inventory.buckets.get(&wanted.bucket)?;
        match &wanted.content {
            Content::Blob(blob) => Ok(Some(blob_chunks::read_object(&location, blob, key).await?)),
            Content::File(dataset, file) => {
                let record = catalog::file(self.cx.view(), *dataset, *file, LogIndex::MAX)?;
                let Some(record) = record else { return Ok(None) };
                let attested = record.attested().expect("a file stays attested");
                let digest = storage_digest(&attested.digest);
                read_file(&location, key, digest, None).await.map(Some)
            }
        }
    }
}

async fn put(rescue: &Rescue, key: &Path, bytes: Bytes) -> Result<(), Error> {
    match rescue.put(key, bytes.clone()).await {
        // A copy with other bytes is damaged, and nobody's only one.
        Err(alluvium_storage::Error::Conflict { .. }) => {
            rescue.delete(key).await?;
            Ok(rescue.put(key, bytes).await?)
        }
        put => Ok(put?),
    }
}
