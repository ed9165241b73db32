//! Pinned files over stores that lose or change them.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{GetOptions, GetRange, ObjectStore, ObjectStoreExt};

use alluvium_materialize::object_key;
use alluvium_query::CacheReads;
use alluvium_query::internals::{LOADS_MAX, PinnedStore, Pins, Reservation};
use alluvium_state_machine::MemoryStore;
use alluvium_stdx::Spawner;
use alluvium_stdx::spawn::SeededSpawner;
use alluvium_storage::{Bucket, BucketKind, FileDigest, Registry, VerifiedStore};
use alluvium_types::{DatasetId, DatasetKey, FileId, Incarnation};

const LEN_BYTES: usize = 700_000;

struct Fixture {
    objects: Arc<InMemory>,
    verified: VerifiedStore,
    dataset: DatasetKey,
    key: Path,
    content: Bytes,
    reads: CacheReads,
    /// Nothing is loaded before it runs.
    tasks: Arc<SeededSpawner>,
}

/// A file of some blocks in a store.
async fn fixture() -> Fixture {
    let objects = Arc::new(InMemory::new());
    let id = DatasetId::of(&"t".parse().expect("a legal name"));
    let dataset = DatasetKey { id, incarnation: Incarnation(1) };
    let key = object_key(dataset, FileId(2), 0);
    let content: Bytes = (0..LEN_BYTES).map(|at| (at % 251).to_le_bytes()[0]).collect();
    objects.put(&key, content.clone().into()).await.expect("put");
    let dynamic: Arc<dyn ObjectStore> = Arc::clone(&objects) as Arc<dyn ObjectStore>;
    let registry = Registry::default();
    registry.register(key.clone(), Arc::new(FileDigest::of(&content))).expect("register");
    let verified = VerifiedStore::new(Bucket::over("b", dynamic, BucketKind::PerNode), registry);
    let tasks = Arc::new(SeededSpawner::new(0));
    Fixture { objects, verified, dataset, key, content, reads: CacheReads::default(), tasks }
}

impl Fixture {
    /// Returns pins with room for the file.
    fn pins(&self) -> Pins {
        let spawner: Arc<dyn Spawner> = Arc::clone(&self.tasks) as Arc<dyn Spawner>;
        Pins::new(LEN_BYTES, &self.reads, &spawner)
    }

    /// Returns the store of a query that reads the file, pinned.
    fn query(&self, pins: &Pins) -> PinnedStore {
        let store = PinnedStore::new(self.verified.clone());
        store.pin(self.key.clone(), pins.place(self.dataset, &self.key, LEN_BYTES as u64));
        store
    }
}

/// Returns hits and misses.
fn counts(reads: &CacheReads) -> (u64, u64) {
    let count = |outcome| reads.get_or_create(&[("cache", "pins"), ("outcome", outcome)]).get();
    (count("hit"), count("miss"))
}

#[tokio::test]
async fn a_read_does_not_wait_for_its_file_to_be_in_memory_and_the_load_goes_on_without_it() {
    let f = fixture().await;
    let pins = f.pins();
    let is_held = || pins.place(f.dataset, &f.key, LEN_BYTES as u64).is_held();
    for _ in 0..2 {
        let read = f.query(&pins).get_range(&f.key, 10..20).await.expect("reads");
        assert_eq!((read, is_held()), (f.content.slice(10..20), false));
    }
    assert_eq!((f.tasks.unfinished(), counts(&f.reads)), (1, (0, 2)));
    f.tasks.run_until_idle();
    assert!(is_held(), "no query is there any more that asked for it");
}

#[tokio::test]
async fn a_load_waits_for_its_turn_and_ends_when_its_dataset_is_unpinned_or_the_engine_is_gone() {
    let f = fixture().await;
    for is_unpinned in [true, false] {
        let pins = f.pins();
        let loads = Arc::clone(&pins.loads);
        let turns = u32::try_from(LOADS_MAX).expect("small");
        let others = loads.turns.try_acquire_many(turns).expect("nothing is loaded");
        let query = f.query(&pins);
        query.get_range(&f.key, 0..9).await.expect("reads");
        f.tasks.run_until_idle();
        assert_eq!((f.tasks.unfinished(), pins.held_bytes()), (1, LEN_BYTES as u64));
        if is_unpinned {
            pins.release(&MemoryStore::new()).expect("looks");
        } else {
            drop(pins);
        }
        f.tasks.run_until_idle();
        let held_bytes = loads.held_bytes.load(Ordering::Relaxed);
        assert_eq!((f.tasks.unfinished(), held_bytes), (0, 0));
        // The query that began it goes on.
        query.get_range(&f.key, 0..9).await.expect("reads");
        drop(others);
    }
}

#[tokio::test]
async fn a_pinned_file_is_read_once_and_needs_no_store_any_more() {
    let f = fixture().await;
    let pins = f.pins();
    let read = f.query(&pins).get_range(&f.key, 10..20).await.expect("reads");
    assert_eq!((read, counts(&f.reads)), (f.content.slice(10..20), (0, 1)));
    f.tasks.run_until_idle();
    assert_eq!(pins.held_bytes(), LEN_BYTES as u64);
    f.objects.delete(&f.key).await.expect("deletes");
    let store = f.query(&pins);
    let end = LEN_BYTES as u64;
    let ranges = [0..0, 5..300_000, end - 7..end];
    let read = store.get_ranges(&f.key, &ranges).await.expect("reads");
    let expected = [0..0, 5..300_000, LEN_BYTES - 7..LEN_BYTES].map(|part| f.content.slice(part));
    assert_eq!(read, expected);
    let suffix = GetOptions::new().with_range(Some(GetRange::Suffix(9)));
    let read = store.get_opts(&f.key, suffix).await.expect("reads").bytes().await.expect("reads");
    assert_eq!(read, f.content.slice(LEN_BYTES - 9..));
    assert_eq!(counts(&f.reads), (2, 1));
    // What the file does not have is refused as the store below refuses it.
    let (first, beyond) = (0..1, 0..end + 1);
    let ranges = [first, beyond];
    let refused = store.get_ranges(&f.key, &ranges).await.expect_err("it has no such part");
    let below = f.verified.get_ranges(&f.key, &ranges).await.expect_err("nor has it below");
    assert_eq!(refused.to_string(), below.to_string());
}

#[tokio::test]
async fn a_file_without_room_is_read_from_its_store_until_there_is_room() {
    let f = fixture().await;
    let pins = f.pins();
    let room = Reservation::take(&pins.loads, 1).expect("there is room for one");
    for _ in 0..2 {
        let read = f.query(&pins).get_range(&f.key, 0..9).await.expect("reads");
        assert_eq!(read, f.content.slice(0..9));
    }
    assert_eq!((pins.held_bytes(), counts(&f.reads)), (1, (0, 2)));
    drop(room);
    f.query(&pins).get_range(&f.key, 0..9).await.expect("reads");
    f.tasks.run_until_idle();
    assert_eq!(pins.held_bytes(), LEN_BYTES as u64);
    // A query that still reads a file keeps it in memory, and the last one lets go of it.
    let store = f.query(&pins);
    pins.release(&MemoryStore::new()).expect("unpins the table");
    assert_eq!(pins.held_bytes(), LEN_BYTES as u64);
    drop(store);
    assert_eq!(pins.held_bytes(), 0);
}

#[tokio::test]
async fn museum_m07_a_damaged_file_is_never_in_memory_and_its_fault_is_told() {
    let f = fixture().await;
    let pins = f.pins();
    let mut damaged = f.content.to_vec();
    damaged[LEN_BYTES - 1] ^= 1;
    f.objects.put(&f.key, damaged.into()).await.expect("damages");
    let store = f.query(&pins);
    let end = LEN_BYTES as u64;
    for _ in 0..2 {
        // The other blocks are what they were.
        assert_eq!(store.get_range(&f.key, 0..9).await.expect("reads"), f.content.slice(0..9));
        let error = store.get_range(&f.key, end - 1..end).await.expect_err("it is damaged");
        let found = alluvium_storage::Error::find_in(&error).expect("it is one of ours");
        assert!(found.is_corruption(), "{found}");
        f.tasks.run_until_idle();
    }
    assert_eq!(pins.held_bytes(), 0);
    f.objects.put(&f.key, f.content.clone().into()).await.expect("mends");
    for held_bytes in [0, end] {
        assert_eq!(pins.held_bytes(), held_bytes);
        let read = f.query(&pins).get_range(&f.key, end - 1..end).await.expect("reads");
        assert_eq!(read, f.content.slice(LEN_BYTES - 1..));
        f.tasks.run_until_idle();
    }
    assert_eq!(counts(&f.reads).0, 1, "the second was answered from memory");
}
