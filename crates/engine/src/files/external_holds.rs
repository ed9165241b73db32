//! Holds that keep garbage collection from deleting files under Delta Lake readers.
//!
//! A file that the newest Delta version lists is deleted only after a version without it is
//! published, or after [`HELD_MAX`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use alluvium_types::{DatasetKey, FileId};
use tokio::sync::Notify;

use crate::config::DeltaLake;
use crate::context::Context;
use crate::files::jobs::FileJobs;

/// How long a deletion waits for a Delta version that does not list the file.
const HELD_MAX: Duration = Duration::from_secs(60);

/// What the Delta exporter has published, as far as garbage collection needs to know.
#[derive(Debug)]
pub(crate) struct ExternalHolds {
    // Written by the exporter, read by the file task; held for a map operation only.
    state: Mutex<State>,
    /// Asks the exporter to run now.
    pub(crate) export_wanted: Notify,
    jobs: Arc<FileJobs>,
    cx: Arc<Context>,
}

#[derive(Debug, Default)]
struct State {
    /// The files of each table's newest version. Nothing is known yet of a table that is absent.
    listed: BTreeMap<DatasetKey, BTreeSet<FileId>>,
    /// Tables with files that wait to be deleted: since when, and in which bucket.
    held: BTreeMap<DatasetKey, (u64, String)>,
}

impl ExternalHolds {
    pub(crate) fn new(cx: Arc<Context>, jobs: Arc<FileJobs>) -> Self {
        Self { state: Mutex::default(), export_wanted: Notify::new(), jobs, cx }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_over(&self, since_ns: u64) -> bool {
        HELD_MAX <= Duration::from_nanos(self.cx.clock.monotonic_ns().saturating_sub(since_ns))
    }

    /// Returns whether this node writes the Delta logs of a bucket.
    pub(crate) fn is_exported(&self, bucket: &str) -> bool {
        self.cx.config.delta_lake != DeltaLake::Off && self.cx.writes_to(bucket)
    }

    /// Returns whether a file may be deleted. If not, requests a Delta version without it.
    pub(crate) fn is_unlisted(&self, key: DatasetKey, file: FileId, bucket: &str) -> bool {
        if !self.is_exported(bucket) {
            return true;
        }
        let mut state = self.state();
        if state.listed.get(&key).is_some_and(|files| !files.contains(&file)) {
            return true;
        }
        let (since_ns, _) = state.held.entry(key).or_insert_with(|| {
            self.export_wanted.notify_one();
            (self.cx.clock.monotonic_ns(), bucket.to_owned())
        });
        self.is_over(*since_ns)
    }

    /// Records the files of a table's newest version, and releases its hold.
    pub(crate) fn note_listed(&self, key: DatasetKey, files: BTreeSet<FileId>) {
        let mut state = self.state();
        state.listed.insert(key, files);
        if state.held.remove(&key).is_some() {
            self.jobs.wake();
        }
    }

    /// Forgets a table that another node exports now.
    pub(crate) fn forget(&self, key: DatasetKey) {
        let mut state = self.state();
        state.listed.remove(&key);
        state.held.remove(&key);
    }

    /// Returns whether a deletion is still waiting for the table's next version.
    pub(crate) fn is_awaited(&self, key: DatasetKey) -> bool {
        self.state().held.get(&key).is_some_and(|(since_ns, _)| !self.is_over(*since_ns))
    }

    /// Returns the tables that have a hold, each with its bucket.
    pub(crate) fn held(&self) -> Vec<(DatasetKey, String)> {
        self.state().held.iter().map(|(key, (_, bucket))| (*key, bucket.clone())).collect()
    }

    /// Wakes garbage collection if a hold has run out.
    pub(crate) fn wake_if_over(&self) {
        if self.state().held.values().any(|(since_ns, _)| self.is_over(*since_ns)) {
            self.jobs.wake();
        }
    }
}
