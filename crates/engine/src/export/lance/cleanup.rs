//! Deletes the Lance tables of tables that were dropped or moved, or have Lance off.
//!
//! One that the job saw go is deleted at once. A scan of the buckets finds those that went while no
//! node could delete them. Neither needs a Lance backend.

use std::collections::BTreeMap;
use std::time::Duration;

use alluvium_state_machine::record::DatasetRecord;
use alluvium_storage::Bucket;
use alluvium_storage::layout::lance::{lance_directory, lance_directory_of, lance_root};
use alluvium_types::{ErrorKind, LogIndex, bucket_of};
use object_store::path::Path;

use crate::api::DEFAULT_BUCKET;
use crate::error::{Error, error_chain};
use crate::export::delta_lake::is_without_tables;
use crate::export::lance::exporter::LanceExporter;
use crate::export::pacing::nanos;
use crate::store::bucket_registry::{address_of, is_shared};

/// How long a node leads before it scans the shared buckets: a short command does not wait for it.
const FIRST_SHARED_SCAN: Duration = Duration::from_secs(5);
const SCAN_EVERY: Duration = Duration::from_secs(60 * 60);
const SCAN_RETRY: Duration = Duration::from_secs(5 * 60);
const DELETE_RETRY: Duration = Duration::from_secs(5);
/// How long one bucket may hold up the job. What is not deleted by then is in the next attempt.
const BUCKET_TIMEOUT: Duration = Duration::from_secs(10);

/// A bucket's name, and a directory in it that holds the Lance table of one table.
type Location = (String, Path);

/// An open bucket with its address, which another bucket of the same name does not have.
type Opened = Option<(Bucket, String)>;

fn location_of(dataset: &DatasetRecord) -> Location {
    let key = dataset.dataset;
    (dataset.bucket.clone(), lance_directory(key.id.uuid(), key.incarnation.0))
}

/// What is left to delete, and when the buckets are scanned. Times are of the monotonic clock.
#[derive(Debug, Default)]
pub(super) struct Cleanup {
    /// The locations that were in use at the last run, each with its bucket if that could be opened.
    /// A bucket may be removed right after its last table is dropped.
    known: BTreeMap<Location, Opened>,
    obsolete: BTreeMap<Location, Opened>,
    next_delete_ns: u64,
    /// Why the last deletion failed.
    pub(super) failure: Option<String>,
    next_own_scan_ns: u64,
    /// `None` while this node does not lead.
    next_shared_scan_ns: Option<u64>,
}

impl Cleanup {
    /// Records the tables that have Lance on now.
    pub(super) fn observe(
        &mut self,
        exporter: &LanceExporter,
        enabled: &[(DatasetRecord, LogIndex)],
    ) {
        let entry = |(dataset, _): &(DatasetRecord, LogIndex)| {
            let address = address_of(exporter.cx.view(), &dataset.bucket);
            let bucket = exporter.inventory.buckets.get(&dataset.bucket).ok();
            (location_of(dataset), bucket.map(|bucket| (bucket, address)))
        };
        let before = std::mem::replace(&mut self.known, enabled.iter().map(entry).collect());
        self.obsolete.extend(before);
        // The leader deletes a shared table. A new leader finds it with its first scan.
        self.obsolete.retain(|location, _| {
            !self.known.contains_key(location) && exporter.cx.writes_to(&location.0)
        });
    }

    pub(super) async fn run(&mut self, exporter: &LanceExporter) {
        let now_ns = exporter.cx.clock.monotonic_ns();
        let after = |pause: Duration| now_ns.saturating_add(nanos(pause));
        if self.next_own_scan_ns <= now_ns {
            self.next_own_scan_ns = after(self.scan(exporter, [DEFAULT_BUCKET.to_owned()]).await);
        }
        self.next_shared_scan_ns = match self.next_shared_scan_ns {
            _ if !exporter.cx.leads() => None,
            None => Some(after(FIRST_SHARED_SCAN)),
            Some(due_ns) if now_ns < due_ns => Some(due_ns),
            Some(_) => match exporter.inventory.buckets.locations() {
                Ok(mut buckets) => {
                    buckets.retain(|name| is_shared(exporter.cx.view(), name));
                    Some(after(self.scan(exporter, buckets).await))
                }
                // Unreadable metadata fails the job itself, which reports it.
                Err(_) => Some(after(SCAN_RETRY)),
            },
        };
        if self.obsolete.is_empty() || self.next_delete_ns <= now_ns {
            self.delete(exporter).await;
        }
    }

    /// Lists the Lance tables in some buckets, and returns the pause before the next scan.
    async fn scan(
        &mut self,
        exporter: &LanceExporter,
        buckets: impl IntoIterator<Item = String>,
    ) -> Duration {
        let mut pause = SCAN_EVERY;
        for name in buckets.into_iter().filter(|name| exporter.cx.writes_to(name)) {
            let listed = async {
                let bucket = exporter.inventory.buckets.bucket_in_use(&name).await?;
                Ok::<_, Error>(bucket.list_outside(&lance_root()).await?)
            };
            match in_time(listed).await {
                Ok(keys) => {
                    let found = keys.iter().filter_map(lance_directory_of);
                    let found = found.map(|directory| (name.clone(), directory));
                    let unused = found.filter(|location| !self.known.contains_key(location));
                    self.obsolete.extend(unused.map(|location| (location, None)));
                }
                Err(error) if is_without_tables(&error) => {}
                Err(error) => {
                    let (bucket, error) = (bucket_of(&name), error_chain(&error));
                    tracing::debug!(bucket, error, "could not list the Lance tables of a bucket");
                    pause = SCAN_RETRY;
                }
            }
        }
        pause
    }

    async fn delete(&mut self, exporter: &LanceExporter) {
        let was_failing = self.failure.take().is_some();
        for (location, opened) in self.obsolete.clone() {
            match in_time(delete_unused(exporter, &location, opened)).await {
                Ok(()) => drop(self.obsolete.remove(&location)),
                Err(error) => {
                    let (bucket, error) = (bucket_of(&location.0), error_chain(&error));
                    if !was_failing {
                        tracing::warn!(
                            bucket,
                            error,
                            "could not delete an unused Lance table, will try again"
                        );
                    }
                    self.failure = Some(format!(
                        "cannot delete an unused Lance table from bucket \"{bucket}\": {error}"
                    ));
                    let now_ns = exporter.cx.clock.monotonic_ns();
                    self.next_delete_ns = now_ns.saturating_add(nanos(DELETE_RETRY));
                }
            }
        }
    }
}

async fn delete_unused(
    exporter: &LanceExporter,
    location: &Location,
    opened: Opened,
) -> Result<(), Error> {
    let (name, directory) = location;
    if is_shared(exporter.cx.view(), name) {
        // A deposed leader must not delete a table that it has not heard of.
        exporter.proposer.linearizable().await?;
    }
    let enabled = exporter.directory.enabled()?;
    let is_used = enabled.iter().any(|(dataset, _)| location_of(dataset) == *location);
    if is_used || !exporter.cx.writes_to(name) {
        return Ok(());
    }
    if let Some((removed, _)) = opened.filter(|it| it.1 != address_of(exporter.cx.view(), name)) {
        // One attempt only: the bucket may have been removed because it is lost.
        let cleared = async { Ok::<_, Error>(removed.clear(directory).await?) };
        if let Ok(Err(error)) = tokio::time::timeout(BUCKET_TIMEOUT / 2, cleared).await {
            let error = error_chain(&error);
            tracing::info!(error, "could not delete a Lance table from a removed bucket");
        }
        return Ok(());
    }
    match exporter.inventory.buckets.bucket_in_use(name).await {
        Ok(bucket) => Ok(bucket.clear(directory).await?),
        Err(error) if is_without_tables(&error) => Ok(()),
        Err(error) => Err(error),
    }
}

async fn in_time<T>(work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    tokio::time::timeout(BUCKET_TIMEOUT, work).await.unwrap_or_else(|_elapsed| {
        let reason = format!("timed out after {} s", BUCKET_TIMEOUT.as_secs());
        Err(Error::SweepFailed { reason, kind: ErrorKind::Unavailable })
    })
}
