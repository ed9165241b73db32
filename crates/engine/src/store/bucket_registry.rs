//! The buckets of a node: its own directory, in-memory buckets, and shared buckets.
//!
//! A bucket's marker and epoch are checked before anything is written to it or deleted from it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use alluvium_metastore::RocksStore;
use alluvium_state_machine::record::FileRecord;
use alluvium_state_machine::{View, catalog};
use alluvium_stdx::durable;
use alluvium_storage::{
    Bucket, BucketIdentity, BucketKind, Copies, DiskCache, Journal, Opening, Outages, Rescue,
};
use alluvium_types::{BucketName, BucketPlace, ErrorKind, LogIndex, bucket_of};
use object_store::path::Path;
use uuid::Uuid;

use crate::api::DEFAULT_BUCKET;
use crate::config::Config;
use crate::error::{Error, error_chain};
use crate::runtime::lifecycle::Lifecycle;
use crate::runtime::machine::Machine;
use crate::store::data_dir::DataDir;
use crate::store::epochs::Epochs;

/// How long the start of a node waits for a bucket that others serve.
const REACH_MAX: Duration = Duration::from_secs(5);
/// The free space that the disk cache leaves, beside the limit of the log.
const CACHE_RESERVE_BYTES: u64 = 1024 * 1024 * 1024;

/// The buckets of this node by name.
#[derive(Debug, Clone)]
pub(crate) struct BucketRegistry {
    cluster: Uuid,
    /// The node's own, and those of its settings, which go before the log's.
    given: Arc<BTreeMap<String, Bucket>>,
    pub(super) store: Arc<RocksStore>,
    machine: Arc<dyn Machine>,
    // Buckets of the log that were used, with the entry that put each there; held for a map operation only.
    opened: Arc<Mutex<BTreeMap<String, OpenBucket>>>,
    // Shared buckets whose marker was seen since the node was opened; held for a set operation only.
    marked: Arc<Mutex<BTreeSet<(String, LogIndex)>>>,
    pub(super) epochs: Arc<Epochs>,
    /// What became of requests to them.
    journal: Journal,
    pub(crate) cache: Arc<DiskCache>,
    lifecycle: Lifecycle,
    /// Which of them are away, and how often their copies were read.
    outages: Outages,
    // How far the copies are; written by the task that makes them, held for a copy only.
    copies: Arc<Mutex<Option<Copies>>>,
    // Written by the same task, and read to count the backlog; never held across a request.
    listing: Arc<Mutex<Option<Listing>>>,
}

/// The copies in the rescue bucket as they were listed, and those that this node has made since.
#[derive(Debug)]
pub(crate) struct Listing {
    pub(crate) bucket: String,
    /// The entry that gave the bucket its location.
    pub(crate) changed_at: LogIndex,
    pub(crate) lengths: BTreeMap<Path, u64>,
    pub(crate) listed_at_ns: u64,
}

impl Listing {
    pub(crate) fn is_of(&self, bucket: &str, changed_at: LogIndex) -> bool {
        self.bucket == bucket && self.changed_at == changed_at
    }
}

/// A bucket, and the entry that put it there; zero when it is not of the log.
type OpenBucket = (LogIndex, Bucket);

impl BucketRegistry {
    /// Opens the node's own bucket and those that are shared. One of these that cannot be reached now is no reason not to
    /// start: its marker is looked for again before anything is written to it. None is claimed here: what is applied may
    /// be older than what the bucket holds.
    pub(crate) async fn open(
        config: &Config,
        dir: &DataDir,
        store: &Arc<RocksStore>,
        journal: Journal,
        lifecycle: Lifecycle,
        fresh: bool,
    ) -> Result<Self, Error> {
        let root = dir.local_bucket();
        let opening = if fresh { Opening::Claim } else { Opening::Existing };
        if fresh {
            let unusable = |source| Error::DirectoryUnusable { path: root.clone(), source };
            durable::create_dir_all(&root).map_err(unusable)?;
        }

        let own = config.machine.bucket(DEFAULT_BUCKET, &root)?;
        own.check_identity(&identity_of(dir, DEFAULT_BUCKET), opening).await?;
        let mut given = shared(config)?;
        let names: Vec<String> = given.keys().cloned().collect();
        given.insert(DEFAULT_BUCKET.to_owned(), own);
        let epochs = Epochs::open(config, dir);
        let watched = |(name, it): (String, Bucket)| (name, epochs.guard(it.watched_by(&journal)));
        let given: BTreeMap<_, _> = given.into_iter().map(watched).collect();
        let buckets = Self {
            cluster: Uuid::from_u128(dir.identity().cluster_id),
            given: Arc::new(given),
            store: Arc::clone(store),
            machine: Arc::clone(&config.machine),
            opened: Arc::default(),
            marked: Arc::default(),
            epochs,
            journal,
            cache: Arc::new(DiskCache::new(
                dir.cache(),
                config.log_bytes_max.saturating_add(CACHE_RESERVE_BYTES),
            )),
            lifecycle,
            outages: Outages::new(config.machine.clock()),
            copies: Arc::default(),
            listing: Arc::default(),
        };
        // One of the log that is wrong stops no start: whoever needs it is told.
        for name in names {
            let is_used = opening_of(store.as_ref(), &name)? == Opening::Existing;
            let marked = buckets.marked(&name, Opening::Existing);
            let why = match tokio::time::timeout(REACH_MAX, marked).await {
                Ok(Ok(_)) => continue,
                Ok(Err(error)) if !is_used && error.is_marker_missing() => continue,
                Ok(Err(error)) if error.kind() != ErrorKind::Unavailable => return Err(error),
                Ok(Err(error)) => error_chain(&error),
                Err(_elapsed) => format!("no response within {REACH_MAX:?}"),
            };
            tracing::warn!(bucket = name, why, "bucket is unreachable, will try again");
        }
        Ok(buckets)
    }

    pub(crate) fn get(&self, name: &str) -> Result<Bucket, Error> {
        self.find(name).map(|(_, bucket)| bucket)
    }

    pub(crate) fn journal(&self) -> &Journal {
        &self.journal
    }

    /// Returns the bucket that has copies of what is in the others, with the entry that put it there.
    pub(crate) fn rescue(&self) -> Result<Option<(LogIndex, Rescue)>, Error> {
        let Some(name) = catalog::rescue(self.store.as_ref())? else { return Ok(None) };
        let (changed_at, bucket) = self.find(name.as_str())?;
        Ok(Some((changed_at, Rescue::new(bucket, self.outages.clone()))))
    }

    pub(crate) fn outages(&self) -> &Outages {
        &self.outages
    }

    /// Returns the mirror's last report on the current rescue bucket, if there is such a bucket.
    pub(crate) fn copies(&self) -> Option<Copies> {
        let bucket = catalog::rescue(self.store.as_ref()).ok().flatten()?.to_string();
        let known = self.noted_copies().filter(|known| known.bucket == bucket);
        Some(known.unwrap_or_else(|| {
            let problem = Some("the copies have not been checked yet".to_owned());
            Copies { bucket, problem, ..Copies::default() }
        }))
    }

    pub(crate) fn listing(&self) -> MutexGuard<'_, Option<Listing>> {
        self.listing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn view(&self) -> &dyn View {
        self.store.as_ref()
    }

    /// Returns what was noted last.
    pub(crate) fn noted_copies(&self) -> Option<Copies> {
        self.copies.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn note_copies(&self, copies: Option<Copies>) {
        *self.copies.lock().unwrap_or_else(PoisonError::into_inner) = copies;
    }

    /// Returns the names of the buckets that are not of the log.
    pub(crate) fn given(&self) -> impl Iterator<Item = &str> {
        self.given.keys().map(String::as_str)
    }

    /// Returns the names of all buckets that exist now.
    pub(crate) fn names(&self) -> Result<BTreeSet<String>, Error> {
        let known = catalog::buckets(self.store.as_ref())?.into_iter();
        let added = known.filter(|(_, it)| it.place.is_some()).map(|(name, _)| name.to_string());
        Ok(added.chain(self.given.keys().cloned()).collect())
    }

    /// Returns all buckets, and the directories in them that tables were moved to.
    pub(crate) fn locations(&self) -> Result<BTreeSet<String>, Error> {
        Ok(self.names()?.into_iter().chain(catalog::locations(self.store.as_ref())?).collect())
    }

    /// Returns the bucket, or the location within one, that a name stands for.
    fn find(&self, name: &str) -> Result<OpenBucket, Error> {
        let (changed_at, bucket) = self.find_whole(bucket_of(name))?;
        Ok((changed_at, within(bucket, name)?))
    }

    fn find_whole(&self, name: &str) -> Result<OpenBucket, Error> {
        // A store of the settings must not be taken for this member's own: it would delete there what others read.
        let is_given = |_: &&Bucket| !is_added(name) || is_shared(self.store.as_ref(), name);
        if let Some(bucket) = self.given.get(name).filter(is_given) {
            return Ok((LogIndex(0), bucket.clone()));
        }
        let (place, changed_at) = place_of(self.store.as_ref(), name)?;
        let opened = || self.opened.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(found) = opened().get(name).filter(|(at, _)| *at == changed_at) {
            return Ok(found.clone());
        }
        let bucket = match place.is_memory() {
            true => Bucket::in_memory(name),
            false => self.machine.shared_bucket(name, &place)?,
        };
        let new = (changed_at, self.epochs.guard(bucket.watched_by(&self.journal)));
        // Of two that are opened at once the first stays: a file may be in its memory already.
        let mut opened = opened();
        let found = opened.entry(name.to_owned()).or_insert_with(|| new.clone());
        if found.0 < changed_at {
            *found = new;
        }
        Ok(found.clone())
    }

    /// Lets go of buckets that the log has removed or replaced, and so of what is left in those in memory.
    pub(crate) fn close_former(&self) {
        let mut opened = self.opened.lock().unwrap_or_else(PoisonError::into_inner);
        opened.retain(|name, (at, _)| {
            let now = catalog::bucket(self.store.as_ref(), name);
            !matches!(now, Ok(Some(record)) if *at < record.changed_at)
        });
    }

    /// Checks that a bucket is this cluster's, or nobody's as long as nothing is in it.
    pub(crate) async fn check_marker(
        &self,
        bucket: &Bucket,
        opening: Opening,
    ) -> Result<(), Error> {
        let is_marked = bucket.is_marked(&identity(self.cluster, bucket.name())).await?;
        match is_marked || opening == Opening::Claim {
            true => Ok(()),
            false => {
                let bucket = bucket.name().to_owned();
                Err(alluvium_storage::Error::MarkerMissing { bucket }.into())
            }
        }
    }

    /// Checks that a shared bucket responds, and still has its marker if it is in use.
    pub(crate) async fn probe(&self, name: &str) -> Result<(), Error> {
        match self.get(name) {
            Ok(bucket) if bucket.kind() == BucketKind::Shared => {
                let opening = opening_of(self.store.as_ref(), name)?;
                self.check_marker(&bucket, opening).await?;
                if opening == Opening::Existing {
                    self.check_epoch(name, false).await
                } else {
                    Ok(())
                }
            }
            Ok(_) | Err(Error::BucketNotFound { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Returns a bucket whose marker was seen.
    async fn marked(&self, name: &str, opening: Opening) -> Result<Bucket, Error> {
        let whole = bucket_of(name);
        let (changed_at, bucket) = self.find_whole(whole)?;
        // That of the node's own bucket was seen when it was opened.
        if bucket.kind() == BucketKind::Shared && !self.was_seen(whole, changed_at) {
            bucket.check_identity(&identity(self.cluster, whole), opening).await?;
            let mut marked = self.marked.lock().unwrap_or_else(PoisonError::into_inner);
            marked.insert((whole.to_owned(), changed_at));
        }
        within(bucket, name)
    }

    fn is_marked(&self, name: &str) -> bool {
        self.find(name).is_ok_and(|(changed_at, _)| self.was_seen(bucket_of(name), changed_at))
    }

    fn was_seen(&self, name: &str, changed_at: LogIndex) -> bool {
        let marked = self.marked.lock().unwrap_or_else(PoisonError::into_inner);
        marked.contains(&(name.to_owned(), changed_at))
    }
}

impl BucketRegistry {
    /// Returns a bucket to put a file into. One that the state has no file in is claimed by this: its caller decides.
    pub(crate) async fn bucket_to_fill(&self, name: &str) -> Result<Bucket, Error> {
        // `opening_of` lists the files of tables, and only the first check of a marker needs it.
        let opening = match self.get(name)?.kind() != BucketKind::Shared || self.is_marked(name) {
            true => Opening::Existing,
            false => opening_of(self.store.as_ref(), name)?,
        };
        let bucket = self.lifecycle.unless_stopping(self.marked(name, opening)).await?;
        self.lifecycle.unless_stopping(self.check_epoch(name, true)).await.map(|()| bucket)
    }

    /// Returns a bucket to read or delete in: it was claimed before.
    pub(crate) async fn bucket_in_use(&self, name: &str) -> Result<Bucket, Error> {
        self.lifecycle.unless_stopping(self.marked(name, Opening::Existing)).await
    }

    /// Returns a bucket to delete in what was perhaps given up before it was made; nothing when nobody has put anything into it.
    pub(crate) async fn bucket_to_empty(&self, name: &str) -> Result<Option<Bucket>, Error> {
        match self.bucket_in_use(name).await {
            Err(error) if error.is_marker_missing() => match opening_of(self.store.as_ref(), name)?
            {
                Opening::Claim => Ok(None),
                Opening::Existing => Err(error),
            },
            Err(error) => Err(error),
            Ok(bucket) => {
                let checked = self.lifecycle.unless_stopping(self.check_epoch(name, false));
                checked.await.map(|()| Some(bucket))
            }
        }
    }

    /// Looks for the markers of shared buckets that hold files and were not reached before.
    pub(crate) async fn find_buckets(&self) -> Result<(), Error> {
        for dataset in catalog::stored(self.store.as_ref())? {
            let name = &dataset.bucket;
            let is_unseen = is_shared(self.store.as_ref(), name) && !self.is_marked(name);
            if is_unseen && opening_of(self.store.as_ref(), name)? == Opening::Existing {
                self.bucket_in_use(name).await?;
            }
        }
        Ok(())
    }

    /// Says whether this node has seen the marker of every shared bucket that the state has files in.
    pub(crate) fn has_all_buckets(&self) -> Result<bool, Error> {
        for dataset in catalog::stored(self.store.as_ref())? {
            let name = &dataset.bucket;
            let is_seen = !is_shared(self.store.as_ref(), name) || self.is_marked(name);
            if !is_seen && opening_of(self.store.as_ref(), name)? == Opening::Existing {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the copies that reads of a bucket may use.
    pub(crate) fn rescue_of(&self, bucket: &str) -> Result<Option<Rescue>, Error> {
        let found = self.rescue()?.map(|(_, rescue)| rescue);
        Ok(found.filter(|rescue| rescue.bucket().name() != bucket_of(bucket)))
    }
}

/// Returns a bucket, or the location within it that a name stands for.
pub(crate) fn within(bucket: Bucket, name: &str) -> Result<Bucket, Error> {
    let Some((_, drawn)) = name.split_once('/') else { return Ok(bucket) };
    let location = bucket.location(drawn).filter(|_| is_added(bucket.name()));
    location.ok_or_else(|| Error::BucketNotFound { name: name.to_owned() })
}

/// Refuses a name that only datasets have which were moved: whoever asks names a bucket.
pub(crate) fn check_whole(name: &str) -> Result<(), Error> {
    match bucket_of(name) == name {
        true => Ok(()),
        false => Err(Error::BucketNotFound { name: name.to_owned() }),
    }
}

/// Says whether a bucket is another one than the directory that each node has.
pub(crate) fn is_added(bucket: &str) -> bool {
    bucket != DEFAULT_BUCKET
}

/// Says whether all members see a bucket: `local` and those in memory are each one's own. Every other one is shared, also where a
/// member was not told of it or cannot look it up: there it writes and deletes nothing by itself.
pub(crate) fn is_shared(view: &dyn View, bucket: &str) -> bool {
    is_added(bucket) && !is_in_memory(view, bucket)
}

/// Says whether the log has a bucket, or the one that a location is in, in the memory of each member.
pub(crate) fn is_in_memory(view: &dyn View, bucket: &str) -> bool {
    place_of(view, bucket_of(bucket)).is_ok_and(|(place, _)| place.is_memory())
}

/// Makes the shared buckets of a configuration, none of which is touched.
pub(crate) fn shared(config: &Config) -> Result<BTreeMap<String, Bucket>, Error> {
    let mut by_name = BTreeMap::new();
    for (name, store) in &config.shared_buckets {
        name.parse::<BucketName>()?;
        let bucket = Bucket::over(name, Arc::clone(store), BucketKind::Shared);
        by_name.insert(name.clone(), bucket);
    }
    Ok(by_name)
}

/// Returns where the log says that a bucket is, and since which entry.
pub(crate) fn place_of(view: &dyn View, name: &str) -> Result<(BucketPlace, LogIndex), Error> {
    let found = catalog::bucket(view, name)?;
    let found = found.and_then(|record| Some((record.place?, record.changed_at)));
    found.ok_or_else(|| Error::BucketNotFound { name: name.to_owned() })
}

/// Returns what tells a bucket from another one that had or gets its name. It is empty for a bucket
/// that the log does not have.
pub(crate) fn address_of(view: &dyn View, name: &str) -> String {
    place_of(view, bucket_of(name)).map_or(
        String::new(),
        |(BucketPlace { url, endpoint, .. }, _)| {
            format!("{} {}", url.trim_end_matches('/'), endpoint.as_deref().unwrap_or(""))
        },
    )
}

/// A bucket that holds files has a marker: one without was emptied, or is another one.
pub(crate) fn opening_of(view: &dyn View, name: &str) -> Result<Opening, Error> {
    let name = bucket_of(name);
    if !catalog::blobs(view, name, "", 1)?.is_empty() {
        return Ok(Opening::Existing);
    }
    for dataset in catalog::stored(view)? {
        if bucket_of(&dataset.bucket) != name {
            continue;
        }
        let (key, at) = (dataset.dataset, LogIndex::MAX);
        let current = catalog::file_list(view, key, at)?;
        if current.live.iter().chain(&current.pending).any(|file| file.attested().is_some())
            || catalog::files(view, key, at)?.iter().any(|file| file.attested().is_some())
        {
            return Ok(Opening::Existing);
        }
    }
    let has_copies = catalog::rescue(view)?.is_some_and(|rescue| rescue.as_str() == name);
    Ok(if has_copies || has_given_up(view, name)? { Opening::Existing } else { Opening::Claim })
}

/// Says whether a bucket has files that were attested, and are still to be deleted: to forget them would leave deleted rows in it.
fn has_given_up(view: &dyn View, name: &str) -> Result<bool, Error> {
    let before = |since: LogIndex| LogIndex(since.0.saturating_sub(1));
    let is_attested = |file: &FileRecord| file.attested().is_some();
    for (dataset, file, sweep) in catalog::sweepable(view)? {
        if bucket_of(&sweep.bucket) == name
            && catalog::file(view, dataset, file, before(sweep.since))?.iter().any(is_attested)
        {
            return Ok(true);
        }
    }
    for (dataset, leaves) in catalog::leaving(view)? {
        if bucket_of(&leaves.bucket) == name
            && catalog::files(view, dataset, before(leaves.since))?.iter().any(is_attested)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns what the marker of a node's bucket says.
pub(crate) fn identity_of(dir: &DataDir, name: &str) -> BucketIdentity {
    identity(Uuid::from_u128(dir.identity().cluster_id), name)
}

pub(super) fn identity(cluster: Uuid, name: &str) -> BucketIdentity {
    BucketIdentity { cluster, bucket: Uuid::new_v5(&cluster, name.as_bytes()) }
}
