//! The disk cache: its bound, restarts and corruption.

use std::sync::Arc;

use bytes::Bytes;
use object_store::memory::InMemory;
use object_store::path::Path;
use tempfile::TempDir;

use super::DiskCache;
use crate::limits::BLOCK_BYTES;
use crate::{Bucket, BucketKind, FileDigest, Registry, VerifiedStore};

const BLOCK: u64 = BLOCK_BYTES as u64;
const LEN: u64 = 4 * BLOCK + 100;

struct Lake {
    directory: TempDir,
    bucket: Bucket,
    key: Path,
    bytes: Bytes,
}

impl Lake {
    async fn new() -> Self {
        let bucket = Bucket::over("lake", Arc::new(InMemory::new()), BucketKind::Shared);
        let (key, bytes) =
            (Path::from("file"), Bytes::from_iter((0..LEN).map(|it| (it % 251) as u8)));
        bucket.put_new(&key, bytes.clone()).await.unwrap();
        Self { directory: TempDir::new().unwrap(), bucket, key, bytes }
    }

    fn open(&self, limit: u64, reserve: u64) -> Arc<DiskCache> {
        let cache = DiskCache::new(self.directory.path().to_owned(), reserve);
        cache.set_limit(limit).unwrap();
        Arc::new(cache)
    }

    /// Returns how many blocks were fetched.
    async fn read(&self, cache: &Arc<DiskCache>, start: u64, end: u64) -> u64 {
        let (registry, before) = (Registry::default(), cache.usage().misses);
        registry.register(self.key.clone(), Arc::new(FileDigest::of(&self.bytes))).unwrap();
        let store =
            VerifiedStore::new(self.bucket.clone(), registry).cached_in(Some(Arc::clone(cache)));
        let read = store.file(&self.key).unwrap().read(start..end).await.unwrap();
        assert!(read == self.bytes[super::size(start)..super::size(end)]);
        cache.usage().misses - before
    }

    fn files(&self) -> Vec<std::path::PathBuf> {
        std::fs::read_dir(&self.directory).unwrap().map(|it| it.unwrap().path()).collect()
    }
}

#[tokio::test]
async fn only_missing_and_corrupt_blocks_are_fetched_also_after_a_restart() {
    let lake = Lake::new().await;
    let cache = lake.open(u64::MAX, 0);
    assert_eq!(lake.read(&cache, BLOCK + 1, BLOCK + 9).await, 1);
    assert_eq!(lake.read(&cache, 7, LEN).await, 4);
    let files = lake.files();
    alluvium_stdx::durable::write(&files[0], b"torn").unwrap();
    alluvium_stdx::durable::write(&files[1], &vec![7; 2 * BLOCK_BYTES as usize]).unwrap();
    std::fs::remove_file(&files[2]).unwrap();
    assert_eq!(lake.read(&cache, 0, LEN).await, 3);
    lake.bucket.delete(&lake.key).await.unwrap();
    assert_eq!(lake.read(&lake.open(u64::MAX, 0), 0, LEN).await, 0);
}

#[tokio::test]
async fn the_least_recently_used_block_is_evicted_and_the_reserve_stays_free() {
    let lake = Lake::new().await;
    let cache = lake.open(2 * BLOCK, 0);
    for (block, fetched) in [(0, 1), (1, 1), (0, 0), (2, 1), (0, 0), (1, 1)] {
        assert_eq!(lake.read(&cache, block * BLOCK, block * BLOCK + 1).await, fetched, "{block}");
    }
    assert_eq!(lake.files().len(), 2);
    let on_full_disk = lake.open(BLOCK, u64::MAX);
    assert_eq!(lake.files().len(), 1);
    on_full_disk.trim().unwrap();
    assert_eq!(lake.read(&on_full_disk, 0, LEN).await, 5);
    assert_eq!(lake.files().len(), 0);
}

#[tokio::test]
async fn no_block_is_left_by_a_removal_or_by_clearing_during_a_read() {
    let lake = Lake::new().await;
    let cache = lake.open(u64::MAX, 0);
    lake.read(&cache, 0, LEN).await;
    cache.remove(&lake.key).unwrap();
    assert_eq!((lake.files().len(), cache.usage().bytes), (0, 0));
    let fetch = |_| async {
        cache.clear().unwrap();
        Ok(vec![lake.bytes.clone()])
    };
    let digest = Arc::new(FileDigest::of(&lake.bytes));
    cache.read((&lake.key, &digest), std::slice::from_ref(&(0..LEN)), fetch).await.unwrap();
    assert_eq!(lake.files().len(), 0);
    lake.read(&cache, 0, LEN).await;
    DiskCache::new(lake.directory.path().to_owned(), 0).clear().unwrap();
    assert_eq!(lake.files().len(), 0);
}
