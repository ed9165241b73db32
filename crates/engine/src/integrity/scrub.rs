//! The `scrub` job: slowly rereads every data file, closed log segment and snapshot, and the
//! metadata, so that corruption is found while another copy still exists.
//!
//! It changes nothing itself, and reads no faster than the configured rate. The findings of a pass
//! stay in the status until the next pass ends.

use std::ops::ControlFlow;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use alluvium_raft::{CheckedSnapshot, RaftNode, check_snapshots};
use alluvium_state_machine::{StoreError, catalog};
use alluvium_types::{ErrorKind, LogIndex, Rejection};
use alluvium_wal::Reader;
use alluvium_wal::inspect::Scrubbed;
use tokio::sync::mpsc;

use crate::config::Config;
use crate::error::{Error, error_chain};
use crate::files::backfill::describe_rows;
use crate::holders;
use crate::integrity::findings::{Corrupt, Integrity};
use crate::integrity::offline::fault_error;
use crate::job_runner::{Job, Periodic};
use crate::runtime::blocking::blocking;
use crate::store::bucket_registry::is_shared;

/// Findings that are kept; a disk that has more is replaced, not listed.
const FINDINGS_MAX: usize = 100;
/// How long after a start the first pass begins at the latest: a node that is started every day must be scrubbed, too.
const FIRST_PASS_MAX: Duration = Duration::from_secs(60 * 60);

/// What the last pass found.
#[derive(Debug, Default)]
pub(crate) struct Scrub {
    // Written by the scrub task, read by status; held for a copy only.
    state: Mutex<ScrubState>,
}

/// How often everything was read, and what was wrong the last time.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ScrubState {
    pub(crate) passes: u64,
    pub(crate) damage: Vec<String>,
}

impl Scrub {
    pub(crate) fn state(&self) -> ScrubState {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn ended(&self, mut damage: Vec<String>) {
        damage.truncate(FINDINGS_MAX);
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.passes += 1;
        state.damage = damage;
    }
}

/// The `scrub` job.
#[derive(Debug, Default)]
pub(crate) struct ScrubJob {
    has_waited: bool,
}

impl Periodic for ScrubJob {
    const JOB: Job = Job::Scrub;
    type Component = Integrity;

    fn pause(&mut self, config: &Config) -> Duration {
        let nth = usize::from(std::mem::replace(&mut self.has_waited, true));
        pauses(config.scrub_every).nth(nth).expect("the pauses have no end")
    }

    async fn run(&mut self, integrity: &Integrity) -> Result<(), Error> {
        let (rate, mut read) = (integrity.cx.config.scrub_bytes_per_second.max(1), 0_u64);
        let mut throttle = |bytes: u64| {
            read += bytes;
            integrity.runner.note_progress(Job::Scrub, format!("read {read} bytes"));
            tokio::time::sleep(Duration::from_micros(bytes.saturating_mul(1_000_000) / rate))
        };

        let damage = tokio::select! {
            damage = pass(integrity, &mut throttle) => damage?,
            () = integrity.cx.lifecycle.stopped() => return Ok(()),
        };
        for what in &damage {
            tracing::error!(what, "scrub found corruption");
        }
        integrity.scrub.ended(damage);
        Ok(())
    }
}

/// Is told how many bytes were read, waits until more may be, and says whether more shall be.
type Pace<'a> = dyn FnMut(u64) -> ControlFlow<()> + 'a;

/// Reads everything once; returns what is wrong. `throttle` is awaited with the number of bytes of each read.
pub(crate) async fn pass<F>(
    integrity: &Integrity,
    throttle: &mut (impl FnMut(u64) -> F + Send),
) -> Result<Vec<String>, Error>
where
    F: Future<Output = ()> + Send,
{
    let (snapshots, store) = (integrity.cx.dir.snapshots(), Arc::clone(&integrity.cx.store));
    let (raft, reader) = (integrity.cx.raft.clone(), integrity.log_reader.clone());
    let log = paced(throttle, move |pace| scrub_log(&raft, &reader, pace)).await?;
    // What the disk does not give back keeps nothing else from being read.
    let mut damage = log_findings(log.damage.iter().chain(&log.unread));
    damage.iter().for_each(|what| integrity.report_corruption(Corrupt::Log, what));
    let of_snapshots = paced(throttle, move |pace| snapshot_damage(&snapshots, pace)).await?;
    if let Some(what) = of_snapshots.first() {
        integrity.report_corruption(Corrupt::Snapshots, what);
        integrity.cx.raft.doubt_snapshots();
    }
    damage.extend(of_snapshots);
    let metadata = paced(throttle, move |pace| store.scrub(pace)).await;
    let files = file_damage(integrity, throttle, &mut damage).await;
    match metadata {
        // It may be why not all files were read.
        Err(error @ StoreError::Corrupt { .. }) => {
            damage.push(format!("metadata: {}", error_chain(&error)))
        }
        metadata => files.and(metadata.map_err(Error::from))?,
    }
    Ok(damage)
}

/// Reads the data files, has those replaced that are damaged, and adds them to `damage`.
async fn file_damage<F>(
    integrity: &Integrity,
    throttle: &mut (impl FnMut(u64) -> F + Send),
    damage: &mut Vec<String>,
) -> Result<(), Error>
where
    F: Future<Output = ()> + Send,
{
    for record in holders::tables(integrity.cx.view())? {
        if is_shared(integrity.cx.view(), &record.bucket) && !integrity.cx.leads() {
            // One reads it for all.
            continue;
        }
        let context = match integrity.inventory.file_context(record.dataset) {
            // Dropped since the list was made. Anything else is a failure to look, not a clean pass.
            Err(Error::Rejected(Rejection::DatasetNotFound { .. })) => continue,
            Err(error @ Error::BucketNotFound { .. }) => {
                integrity.report_corruption(Corrupt::Table(record.dataset), &error_chain(&error));
                damage.push(format!("{}: {}", holders::label(&record), error_chain(&error)));
                continue;
            }
            context => context?,
        };
        let at = integrity.cx.applied();
        if LogIndex(0) < catalog::rewritten_at(integrity.cx.view(), record.dataset)? {
            // This member may still be writing its copies of what an erasure has rewritten.
            integrity.await_files(if record.dropped { LogIndex::MAX } else { at }).await?;
        }
        for report in alluvium_materialize::scrub(&context, at, &mut *throttle).await? {
            let Some(fault) = report.fault else { continue };
            // A file that was replaced meanwhile may be deleted: that is no damage.
            let now =
                catalog::file(integrity.cx.view(), record.dataset, report.file, LogIndex::MAX)?;
            let is_moved = integrity
                .inventory
                .location_of(record.dataset)
                .is_ok_and(|location| location != record.bucket);
            let is_erased = at < catalog::rewritten_at(integrity.cx.view(), record.dataset)?;
            let live = now.filter(|file| file.is_live() && !is_moved && !is_erased);
            if let Some(rows) = live.and_then(|file| file.attested().map(describe_rows)) {
                let (name, file) = (holders::label(&record), report.file);
                if fault.kind() != ErrorKind::Corrupt {
                    let error = error_chain(&fault);
                    tracing::warn!(%name, %file, error, "scrub could not read a data file");
                    continue;
                }
                let what = format!("data file {file}: {}; it holds {rows}", error_chain(&fault));
                integrity.repair_file(record.dataset, file, &what).await;
                damage.push(format!("{name}: {what}"));
            }
        }
    }
    Ok(())
}

/// Returns the pause before each pass, without an end.
pub fn pauses(every: Duration) -> impl Iterator<Item = Duration> {
    std::iter::once(every.min(FIRST_PASS_MAX)).chain(std::iter::repeat(every))
}

/// Runs work that reads on a thread where it may wait, and lets it go on as `throttle` does. When the future is
/// dropped, the work is told to stop at its next read.
async fn paced<T, F>(
    throttle: &mut (impl FnMut(u64) -> F + Send),
    work: impl FnOnce(&mut Pace<'_>) -> T + Send + 'static,
) -> T
where
    T: Send + 'static,
    F: Future<Output = ()> + Send,
{
    // The replies have a channel of their own. A reply channel inside a request would stay open if
    // the request is sent while this future is dropped, and the work would wait for ever.
    let (asks, mut asked) = mpsc::channel::<u64>(1);
    let (go_on, mut may_go_on) = mpsc::channel::<()>(1);
    let mut pace = move |bytes| {
        let goes_on = asks.blocking_send(bytes).is_ok() && may_go_on.blocking_recv().is_some();
        if goes_on { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    let mut work = std::pin::pin!(blocking(move || work(&mut pace)));
    loop {
        tokio::select! {
            done = &mut work => return done,
            Some(bytes) = asked.recv() => {
                throttle(bytes).await;
                if go_on.try_send(()).is_err() {
                    tracing::debug!("the throttled scrub task panicked");
                }
            }
        }
    }
}

/// Lets work read as fast as it can.
pub(crate) fn unpaced(_bytes: u64) -> ControlFlow<()> {
    ControlFlow::Continue(())
}

/// Reads the log's closed segments from the disk; returns what is wrong. One that cannot be read is an error.
pub(crate) fn log_damage(raft: &RaftNode, reader: &Reader) -> Result<Vec<String>, Error> {
    let Scrubbed { damage, unread, .. } = scrub_log(raft, reader, &mut unpaced)?;
    unread.into_iter().next().map_or_else(|| Ok(log_findings(&damage)), |error| Err(error.into()))
}

fn scrub_log(raft: &RaftNode, reader: &Reader, pace: &mut Pace<'_>) -> Result<Scrubbed, Error> {
    let scrubbed = alluvium_wal::inspect::scrub(reader, pace)?;
    scrubbed.damage.iter().for_each(|damage| raft.note_log_damage(damage));
    Ok(scrubbed)
}

fn log_findings<'a>(errors: impl IntoIterator<Item = &'a alluvium_wal::Error>) -> Vec<String> {
    errors.into_iter().map(|error| format!("log: {}", error_chain(error))).collect()
}

/// Reads the snapshots from the disk; returns what is wrong.
fn snapshot_damage(dir: &Path, pace: &mut Pace<'_>) -> Result<Vec<String>, Error> {
    let checked = check_snapshots(dir, pace).map_err(fault_error)?;
    Ok(checked.iter().filter_map(snapshot_fault).collect())
}

/// Says what is wrong with a snapshot, if anything.
pub(crate) fn snapshot_fault(checked: &CheckedSnapshot) -> Option<String> {
    let fault = checked.found.as_ref().err()?;
    Some(format!("snapshot {}: {}", checked.path.display(), error_chain(fault)))
}
