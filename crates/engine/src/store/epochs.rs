//! The fence between a data directory and its copies, in each shared bucket (ADR 0106).
//!
//! The directory and the bucket both have an epoch, which is raised in the directory first. So a
//! bucket that shows a higher one, or another of the same number, was used by another copy. A
//! lower one is a put of this directory that failed or arrived late.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use alluvium_state_machine::MetaStore as _;
use alluvium_stdx::Clock;
use alluvium_storage::{Bucket, BucketKind, Epoch, Error as StorageError};
use alluvium_types::{LogIndex, bucket_of};
use futures::TryFutureExt as _;
use futures::future::{BoxFuture, join_all};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use uuid::Uuid;

use crate::config::Config;
use crate::error::{Error, error_chain};
use crate::runtime::blocking::blocking;
use crate::runtime::machine::Machine;
use crate::store::bucket_registry::{BucketRegistry, identity};
use crate::store::data_dir::{DataDir, read_identity};
use crate::store::state_file::{self, Stored};

/// How long a check of the epoch holds, and the least time between two raises.
const CHECK_NS: u64 = 1_000_000_000;
/// How old an epoch gets while nothing is written, which bounds the age of a copy that can start.
const RAISE_NS: u64 = 60_000_000_000;
/// How long a start waits for a bucket.
const START_MAX: Duration = Duration::from_secs(2);
/// How long a check waits for another of the same bucket.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// The content of the file.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Saved {
    /// The data directory that wrote it.
    directory: String,
    /// The number and the token, by the name of a bucket or the URL of a backup location.
    epochs: BTreeMap<String, (u64, u64)>,
}

/// What this process has done in one bucket. The times are monotonic.
#[derive(Debug, Default)]
struct Progress {
    checked_ns: Option<u64>,
    /// The last attempt to raise the epoch.
    raised_ns: Option<u64>,
    /// The applied index at the last write, and whether the epoch was raised since.
    written: (LogIndex, bool),
}

/// The epochs of this node.
#[derive(Debug)]
pub(super) struct Epochs {
    cluster: Uuid,
    node: u64,
    path: PathBuf,
    /// Whether the file was corrupt, so that a bucket's epoch must be taken for this directory's.
    is_lost: bool,
    /// The buckets of the original, if the directory was copied from one that runs on this machine.
    /// The epochs would show that only after the original has raised its own.
    of_original: Mutex<BTreeSet<String>>,
    saved: Mutex<Saved>,
    /// Held while the file is written.
    writing: Mutex<()>,
    // Each is held across the requests for one bucket, so that a hung store delays no other.
    buckets: Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<Progress>>>>,
    clock: Arc<dyn Clock>,
    machine: Arc<dyn Machine>,
}

impl Epochs {
    pub(super) fn open(config: &Config, dir: &DataDir) -> Arc<Self> {
        let (path, own) = (dir.bucket_epochs(), &config.data_dir);
        let (saved, is_lost) = match state_file::read::<Saved>(&path) {
            Stored::Value(saved) => (saved, false),
            Stored::Absent => (Saved::default(), false),
            Stored::Unusable => (Saved::default(), true),
        };
        let directory = own.canonicalize().unwrap_or_else(|_unresolved| own.clone());
        let original = Path::new(&saved.directory);
        let is_copy =
            !saved.epochs.is_empty() && !is_same_directory(original, own) && runs(original, dir);
        let saved = Saved { directory: directory.to_string_lossy().into_owned(), ..saved };
        Arc::new(Self {
            cluster: Uuid::from_u128(dir.identity().cluster_id),
            node: dir.identity().node_id,
            path,
            is_lost,
            of_original: Mutex::new(saved.epochs.keys().filter(|_| is_copy).cloned().collect()),
            saved: Mutex::new(saved),
            writing: Mutex::default(),
            buckets: Mutex::default(),
            clock: config.machine.clock(),
            machine: Arc::clone(&config.machine),
        })
    }

    /// Returns a bucket that is checked before every change, if it is shared.
    pub(super) fn guard(self: &Arc<Self>, bucket: Bucket) -> Bucket {
        if bucket.kind() != BucketKind::Shared {
            return bucket;
        }
        let parts = (Arc::clone(self), bucket.clone());
        bucket.guarded_by(Arc::new(move || {
            let (epochs, bucket) = parts.clone();
            Box::pin(async move { epochs.check(bucket.name(), &bucket, None).await })
        }))
    }

    /// Fails if another copy of the directory has used a bucket, whose marker must have been
    /// checked. Otherwise it raises the epoch if that is old, or if the caller will write what it
    /// has `applied` since the last time.
    async fn check(
        self: &Arc<Self>,
        key: &str,
        bucket: &Bucket,
        applied: Option<LogIndex>,
    ) -> Result<(), StorageError> {
        let progress = {
            let mut all = self.buckets.lock().unwrap_or_else(PoisonError::into_inner);
            Arc::clone(all.entry(key.to_owned()).or_default())
        };
        let Ok(mut progress) = timeout(WAIT_MAX, progress.lock()).await else {
            // A request hangs. Without a turn, the epoch can still be compared.
            let shown = bucket.epoch(self.node).await?;
            return self.own(key, bucket, shown).map(drop);
        };
        let now_ns = self.clock.monotonic_ns();
        if let Some(applied) = applied.filter(|it| *it != progress.written.0) {
            progress.written = (applied, false);
        }
        let pause_ns = if progress.written.1 { RAISE_NS } else { CHECK_NS };
        let must_raise = progress.raised_ns.is_none_or(|it| it + pause_ns <= now_ns);
        if !must_raise && progress.checked_ns.is_some_and(|it| now_ns < it + CHECK_NS) {
            return Ok(());
        }
        progress.checked_ns = None;
        let shown = bucket.epoch(self.node).await?;
        let own = self.own(key, bucket, shown);
        if key == bucket.name() && !matches!(own, Ok(own) if shown == Some(own)) {
            // The location may have been emptied, and claimed by another cluster.
            bucket.is_marked(&identity(self.cluster, key)).await?;
        }
        let own = own?;
        progress.checked_ns = Some(now_ns);
        if must_raise {
            (progress.raised_ns, progress.written.1) = (Some(now_ns), true);
            // While puts fail the number stays, so that it cannot pass that of another copy.
            let epoch = match shown.unwrap_or_default() == own {
                true => Epoch { number: own.number + 1, token: self.machine.prng().next_u64() },
                false => own,
            };
            // On a full disk, or with keys that only read, the node must go on.
            if let Err(error) = self.publish(key, bucket, epoch).await {
                let (bucket, error) = (bucket.name(), error_chain(&error));
                tracing::debug!(bucket, error, "could not raise the epoch");
            }
        }
        Ok(())
    }

    /// Returns the epoch of this directory, unless the bucket has shown another directory's.
    fn own(&self, key: &str, bucket: &Bucket, shown: Option<Epoch>) -> Result<Epoch, StorageError> {
        let saved = self.saved().epochs.get(key).copied();
        let own = saved.map(|(number, token)| Epoch { number, token });
        let own = own.or(shown.filter(|_| self.is_lost)).unwrap_or_default();
        // An operator ends the fence by deleting the object.
        let mut of_original = self.of_original.lock().unwrap_or_else(PoisonError::into_inner);
        of_original.retain(|it| it != key || shown.is_some());
        let is_copy = of_original.contains(key);
        match is_copy || shown.is_some_and(|shown| own.number <= shown.number && own != shown) {
            true => Err(bucket.superseded(self.node)),
            false => Ok(own),
        }
    }

    /// Saves an epoch, and then puts it.
    async fn publish(
        self: &Arc<Self>,
        key: &str,
        bucket: &Bucket,
        epoch: Epoch,
    ) -> Result<(), Error> {
        self.saved().epochs.insert(key.to_owned(), (epoch.number, epoch.token));
        let this = Arc::clone(self);
        let save = move || {
            // A write whose caller was cancelled must not replace a later one.
            let _turn = this.writing.lock().unwrap_or_else(PoisonError::into_inner);
            let saved = this.saved().clone();
            state_file::write(&this.path, &saved)
        };
        blocking(save).await?;
        Ok(bucket.put_epoch(self.node, epoch).await?)
    }

    fn saved(&self) -> MutexGuard<'_, Saved> {
        self.saved.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl BucketRegistry {
    pub(super) fn check_epoch<'a>(
        &'a self,
        name: &'a str,
        writes: bool,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let bucket = self.get(bucket_of(name))?;
            if bucket.kind() != BucketKind::Shared {
                return Ok(());
            }
            let applied = self.store.raft().applied.filter(|_| writes).map(|it| it.index);
            Ok(self.epochs.check(bucket.name(), &bucket, applied).await?)
        })
    }

    /// Fails if another copy of the directory has used a backup location.
    pub(crate) async fn check_backup_epoch(&self, url: &str, bucket: &Bucket) -> Result<(), Error> {
        let applied = self.store.raft().applied.map(|it| it.index);
        Ok(self.epochs.check(url, bucket, applied).await?)
    }

    /// Fails if the directory is an outdated copy, and otherwise outdates all copies of it. A
    /// bucket that does not respond now is checked before its first change.
    pub(crate) async fn check_epochs(&self) -> Result<(), Error> {
        let check = |name: String| async move {
            let checked = self.bucket_in_use(&name).and_then(|_| self.check_epoch(&name, false));
            timeout(START_MAX, checked).await.ok()?.err()
        };
        let is_superseded = |error: &Error| matches!(error, Error::Storage(it) if matches!(**it, StorageError::Superseded { .. }));
        let errors = join_all(self.names()?.into_iter().map(check)).await;
        errors.into_iter().flatten().find(is_superseded).map_or(Ok(()), Err)
    }
}

fn is_same_directory(one: &Path, other: &Path) -> bool {
    let id = |path: &Path| path.metadata().ok().map(|it| (it.dev(), it.ino()));
    id(one) == id(other)
}

/// Returns whether a process has `directory` open as the same node.
fn runs(directory: &Path, own: &DataDir) -> bool {
    matches!(read_identity(directory), Ok(Some(identity)) if identity == own.identity())
        && matches!(DataDir::look(directory, None), Err(Error::DirectoryLocked { .. }))
}
