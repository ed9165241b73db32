//! The data files of pinned tables, held in memory.
//!
//! A file is verified once, as it is loaded. No query waits for a load: until it is done, the file
//! is read from its bucket. Loaded and loading files together stay within the limit.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};

use bytes::{Bytes, BytesMut};
use futures::FutureExt as _;
use object_store::path::Path;
use tokio::sync::{Semaphore, oneshot};

use alluvium_materialize::file_key;
use alluvium_semantics::error::Error;
use alluvium_state_machine::record::FileRecord;
use alluvium_state_machine::{View, catalog};
use alluvium_stdx::Spawner;
use alluvium_storage::VerifiedStore;
use alluvium_types::{DatasetKey, LogIndex};

use crate::metrics::{CacheReads, Lookups};
use crate::request::unless_abandoned;

pub mod store;

pub use store::PinnedStore;

/// Bytes of a file that are read and verified at once: whole blocks.
const CHUNK_BYTES: u64 = 8 * 1024 * 1024;
/// Files that are read at once; queries need their stores, too.
pub const LOADS_MAX: usize = 2;

/// The pinned datasets that this node has read.
pub struct Pins {
    /// The memory and the slots for loads.
    pub loads: Arc<Loads>,
    // Held for look-ups alone, never while a file is read.
    datasets: Mutex<BTreeMap<DatasetKey, PinnedDataset>>,
    lookups: Lookups,
}

/// What was read of a pinned dataset.
#[derive(Default)]
struct PinnedDataset {
    files: BTreeMap<Path, Slot>,
    lookups: Lookups,
}

/// A file that reads of the newest index may need.
struct Slot {
    file: Arc<PinnedFile>,
    /// Dropping it ends the file's load.
    _wants: oneshot::Receiver<()>,
}

/// What the loads of all files share.
pub struct Loads {
    limit_bytes: u64,
    /// What all files take that are in memory or on their way there, also those that only a running query still reads.
    pub held_bytes: AtomicU64,
    /// One permit for each file that may be read at once.
    pub turns: Semaphore,
    /// Weak, because queries hold this and run there: its threads end with the engine.
    spawner: Weak<dyn Spawner>,
}

/// A file that its first read has loaded into memory, if there is room for it.
pub struct PinnedFile {
    len_bytes: u64,
    loads: Arc<Loads>,
    /// Of its dataset, and of all.
    lookups: [Lookups; 2],
    /// Closed when nobody wants the file any more; its load takes it.
    wanted: Mutex<Option<oneshot::Sender<()>>>,
    /// Empty until the load has ended. Nothing is in it when there was no room, or the file could not be read.
    content: OnceLock<Option<Content>>,
}

struct Content {
    bytes: Bytes,
    _room: Reservation,
}

/// A part of the memory for pinned files, until it is dropped.
pub struct Reservation {
    loads: Arc<Loads>,
    bytes: u64,
}

/// How much of a pinned dataset is in memory.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PinStats {
    /// Its live files.
    pub files: u64,
    /// Their bytes.
    pub bytes: u64,
    /// The bytes of those in memory.
    pub held_bytes: u64,
    /// Reads that were answered from memory.
    pub hits: u64,
    /// Reads for which the store was asked.
    pub misses: u64,
}

impl Pins {
    /// Returns a place for files that tasks of `spawner` load.
    pub fn new(limit_bytes: usize, reads: &CacheReads, spawner: &Arc<dyn Spawner>) -> Self {
        let loads = Loads {
            limit_bytes: limit_bytes as u64,
            held_bytes: AtomicU64::new(0),
            turns: Semaphore::new(LOADS_MAX),
            spawner: Arc::downgrade(spawner),
        };
        let lookups = Lookups::of(reads, "pins");
        Self { loads: Arc::new(loads), datasets: Mutex::default(), lookups }
    }

    fn datasets(&self) -> MutexGuard<'_, BTreeMap<DatasetKey, PinnedDataset>> {
        self.datasets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns how many bytes are in memory, or have their room there already.
    pub fn held_bytes(&self) -> u64 {
        self.loads.held_bytes.load(Ordering::Relaxed)
    }

    /// Says whether files of a dataset are to be in memory.
    pub fn wants(&self, view: &dyn View, dataset: DatasetKey) -> Result<bool, Error> {
        Ok(0 < self.loads.limit_bytes && catalog::is_pinned(view, dataset)?)
    }

    /// Returns a file of a pinned dataset; nothing for one that was replaced, which only reads of the past need.
    pub fn file(
        &self,
        view: &dyn View,
        dataset: DatasetKey,
        (key, file): (&Path, &FileRecord),
    ) -> Result<Option<Arc<PinnedFile>>, Error> {
        let newest = catalog::file(view, dataset, file.file, LogIndex::MAX)?;
        let live = newest.as_ref().filter(|file| file.is_live());
        let attested = live.and_then(FileRecord::attested);
        Ok(attested.map(|attested| self.place(dataset, key, attested.digest.len_bytes)))
    }

    /// Returns the place of a file in memory, which may be empty yet.
    pub fn place(&self, dataset: DatasetKey, key: &Path, len_bytes: u64) -> Arc<PinnedFile> {
        let mut datasets = self.datasets();
        let pinned = datasets.entry(dataset).or_default();
        // There may be room by now, or another copy of the file.
        if let Some(known) = pinned.files.get(key).filter(|place| !place.file.is_given_up()) {
            return Arc::clone(&known.file);
        }
        let (wanted, wants) = oneshot::channel();
        let file = Arc::new(PinnedFile {
            len_bytes,
            loads: Arc::clone(&self.loads),
            lookups: [pinned.lookups.clone(), self.lookups.clone()],
            wanted: Mutex::new(Some(wanted)),
            content: OnceLock::new(),
        });
        pinned.files.insert(key.clone(), Slot { file: Arc::clone(&file), _wants: wants });
        file
    }

    /// Lets go of what no read of the newest index needs: files that were replaced, and datasets that are pinned no more.
    pub fn release(&self, view: &dyn View) -> Result<(), Error> {
        let known: Vec<DatasetKey> = self.datasets().keys().copied().collect();
        for dataset in known {
            if !catalog::is_pinned(view, dataset)? {
                self.datasets().remove(&dataset);
                continue;
            }
            let live = live_files(view, dataset)?;
            if let Some(pinned) = self.datasets().get_mut(&dataset) {
                pinned.files.retain(|key, _| live.contains_key(key));
            }
        }
        Ok(())
    }

    /// Says how much of a dataset is in memory.
    pub fn held(&self, view: &dyn View, dataset: DatasetKey) -> Result<PinStats, Error> {
        let live = live_files(view, dataset)?;
        let (files, bytes) = (live.len() as u64, live.values().sum::<u64>());
        let datasets = self.datasets();
        let Some(pinned) = datasets.get(&dataset) else {
            return Ok(PinStats { files, bytes, ..PinStats::default() });
        };
        let there = pinned.files.values().filter(|place| place.file.is_held());
        let held_bytes = there.map(|place| place.file.len_bytes).sum::<u64>();
        let (hits, misses) = pinned.lookups.counts();
        Ok(PinStats { files, bytes, held_bytes, hits, misses })
    }
}

/// Returns the files that reads of the newest index use, with their lengths.
fn live_files(view: &dyn View, dataset: DatasetKey) -> Result<BTreeMap<Path, u64>, Error> {
    let files = catalog::current_files(view, dataset, LogIndex::MAX)?;
    let live = files.iter().filter(|file| file.is_live()).filter_map(|file| {
        let key = file_key(dataset, file);
        file.attested().map(|attested| (key, attested.digest.len_bytes))
    });
    Ok(live.collect())
}

impl PinnedFile {
    /// Returns whether the file is in memory.
    pub fn is_held(&self) -> bool {
        self.content.get().is_some_and(Option::is_some)
    }

    fn is_given_up(&self) -> bool {
        self.content.get().is_some_and(Option::is_none)
    }

    /// Returns the whole file; nothing when it is not in memory, and has to be read where it is. The first to ask has it loaded.
    fn bytes(self: &Arc<Self>, store: &VerifiedStore, key: &Path) -> Option<Bytes> {
        let content = self.content.get().and_then(Option::as_ref);
        self.lookups.iter().for_each(|lookups| lookups.note(content.is_some()));
        if content.is_none() {
            self.load(store, key);
        }
        content.map(|content| content.bytes.clone())
    }

    /// Loads the file in a task of its own, unless that was begun: the time of a query may be shorter than a load.
    fn load(self: &Arc<Self>, store: &VerifiedStore, key: &Path) {
        let wanted = self.wanted.lock().unwrap_or_else(PoisonError::into_inner).take();
        let Some((mut wanted, spawner)) = wanted.zip(self.loads.spawner.upgrade()) else { return };
        let Some(room) = Reservation::take(&self.loads, self.len_bytes) else {
            self.settle(None);
            return;
        };
        let (file, store, key) = (Arc::clone(self), store.clone(), key.clone());
        let load = async move {
            if let Some(content) =
                unless_abandoned(file.read(&store, &key, room), &mut wanted).await
            {
                file.settle(content);
            }
        };
        spawner.task("pin", load.boxed());
    }

    fn settle(&self, content: Option<Content>) {
        let is_first = self.content.set(content).is_ok();
        assert!(is_first, "a file is loaded once");
    }

    async fn read(&self, store: &VerifiedStore, key: &Path, room: Reservation) -> Option<Content> {
        let _turn = self.loads.turns.acquire().await.expect("the semaphore is never closed");
        match whole(store, key).await {
            Ok(bytes) => Some(Content { bytes, _room: room }),
            Err(error) => {
                // Queries read the parts that they need, and meet the fault if it is there.
                tracing::debug!(target: "alluvium_query", %key, %error, "could not load a pinned file into memory");
                None
            }
        }
    }
}

/// Reads and verifies a file.
async fn whole(store: &VerifiedStore, key: &Path) -> Result<Bytes, alluvium_storage::Error> {
    let file = store.file(key)?;
    let len_bytes = file.len_bytes();
    let capacity = usize::try_from(len_bytes).expect("there is room for it in memory");
    let mut bytes = BytesMut::with_capacity(capacity);
    let mut at = 0;
    while at < len_bytes {
        let end = len_bytes.min(at + CHUNK_BYTES);
        bytes.extend_from_slice(&file.read(at..end).await?);
        at = end;
    }
    Ok(bytes.freeze())
}

impl Reservation {
    /// Reserves `bytes`, unless that would exceed the limit.
    pub fn take(loads: &Arc<Loads>, bytes: u64) -> Option<Self> {
        let with = |held: u64| held.checked_add(bytes).filter(|all| *all <= loads.limit_bytes);
        let taken = loads.held_bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, with);
        taken.ok().map(|_before| Self { loads: Arc::clone(loads), bytes })
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.loads.held_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
