//! A least-recently-used cache of the blocks of shared files, on the local disk.
//!
//! Each block is a file, named after the hash of its object's key and its number. Nothing is synced
//! or trusted: a block is verified whenever it is read, and one that fails is fetched again.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use alluvium_stdx::durable;
use bytes::Bytes;
use object_store::path::Path;

use crate::blocks::FileDigest;
use crate::durable_local::blocking;
use crate::error::Result;

/// A block counts with the pages that it takes on the disk.
const PAGE_BYTES: u64 = 4_096;

/// The hash of an object's key, and the number of a block.
type Block = (u128, u64);

/// The cache of one node. It is off until it gets a [limit](Self::set_limit).
#[derive(Debug)]
pub struct DiskCache {
    directory: PathBuf,
    /// The free space that it leaves on its disk.
    reserve_bytes: u64,
    /// How often it was emptied. Shared while blocks are written, exclusive while it is emptied.
    epoch: RwLock<u64>,
    index: Mutex<Index>,
}

/// The size of a [`DiskCache`], and how many blocks it has and has not served.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CacheUsage {
    /// The size of the cached blocks.
    pub bytes: u64,
    /// Blocks that were read from the cache.
    pub hits: u64,
    /// Blocks that were fetched.
    pub misses: u64,
}

#[derive(Debug, Default)]
struct Index {
    limit_bytes: u64,
    usage: CacheUsage,
    ticks: u64,
    /// The last use and the size of each block.
    blocks: BTreeMap<Block, (u64, u64)>,
    by_use: BTreeMap<u64, Block>,
}

/// Consecutive blocks, with zeros in place of the missing ones.
struct Run {
    start: u64,
    bytes: Vec<u8>,
    missing: Vec<Range<u64>>,
}

impl Index {
    fn touch(&mut self, block: Block, len_bytes: u64) {
        self.forget(block);
        let bytes = len_bytes.next_multiple_of(PAGE_BYTES);
        (self.ticks, self.usage.bytes) = (self.ticks + 1, self.usage.bytes + bytes);
        self.blocks.insert(block, (self.ticks, bytes));
        self.by_use.insert(self.ticks, block);
    }

    fn forget(&mut self, block: Block) {
        if let Some((used_at, bytes)) = self.blocks.remove(&block) {
            self.by_use.remove(&used_at);
            self.usage.bytes -= bytes;
        }
    }
}

fn object_of(key: &Path) -> u128 {
    xxhash_rust::xxh3::xxh3_128(key.as_ref().as_bytes())
}

fn block_named(name: &str) -> Option<Block> {
    let (object, number) = name.split_once('-')?;
    Some((u128::from_str_radix(object, 16).ok()?, number.parse().ok()?))
}

fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

fn size(bytes: u64) -> usize {
    usize::try_from(bytes).expect("a read fits in memory")
}

impl DiskCache {
    /// Returns a cache in `directory`, which its first block creates.
    #[must_use]
    pub fn new(directory: PathBuf, reserve_bytes: u64) -> Self {
        Self { directory, reserve_bytes, epoch: RwLock::default(), index: Mutex::default() }
    }

    /// Sets the size, and adopts the newest blocks that the directory has.
    ///
    /// # Errors
    /// If the directory cannot be read, or a block cannot be deleted.
    pub fn set_limit(&self, limit_bytes: u64) -> io::Result<()> {
        let mut found = Vec::new();
        for entry in unless_missing(fs::read_dir(&self.directory))?.into_iter().flatten() {
            let entry = entry?;
            let block = entry.file_name().to_str().and_then(block_named);
            let file = block.zip(unless_missing(entry.metadata())?);
            found.extend(file.map(|(block, file)| (file.mtime(), block, file.len())));
        }
        found.sort_unstable();
        let mut index = self.index();
        index.limit_bytes = limit_bytes;
        found.into_iter().for_each(|(_, block, bytes)| index.touch(block, bytes));
        self.shrink(&mut index, limit_bytes)
    }

    /// Returns its size and its counters.
    pub fn usage(&self) -> CacheUsage {
        self.index().usage
    }

    /// Evicts blocks if other files have taken the disk's free space.
    ///
    /// # Errors
    /// If a block cannot be deleted.
    pub fn trim(&self) -> io::Result<()> {
        if self.usage().bytes == 0 {
            return Ok(());
        }
        let capacity = self.capacity()?;
        self.shrink(&mut self.index(), capacity)
    }

    /// Deletes the blocks of an object.
    ///
    /// # Errors
    /// If a block cannot be deleted.
    pub fn remove(&self, key: &Path) -> io::Result<()> {
        let (object, mut index) = (object_of(key), self.index());
        let blocks =
            Vec::from_iter(index.blocks.range((object, 0)..=(object, u64::MAX)).map(|it| *it.0));
        blocks.into_iter().try_for_each(|block| self.evict(&mut index, block))
    }

    /// Deletes all blocks durably, also if it is off. A read that has begun adds none.
    ///
    /// # Errors
    /// If a block cannot be deleted.
    pub fn clear(&self) -> io::Result<()> {
        let mut epoch = self.epoch.write().unwrap_or_else(PoisonError::into_inner);
        *epoch += 1;
        let mut index = self.index();
        (index.blocks, index.by_use, index.usage.bytes) = Default::default();
        drop(index);
        let entries = match unless_missing(fs::read_dir(&self.directory)) {
            Ok(Some(entries)) => entries,
            Ok(None) => return Ok(()),
            Err(error) if error.kind() == io::ErrorKind::NotADirectory => return Ok(()),
            Err(error) => return Err(error),
        };
        for entry in entries {
            let entry = entry?;
            if entry.file_name().to_str().and_then(block_named).is_some() {
                unless_missing(fs::remove_file(entry.path()))?;
            }
        }
        durable::sync_dir(&self.directory)
    }

    pub(crate) fn is_on(&self) -> bool {
        0 < self.index().limit_bytes
    }

    /// Returns ascending ranges of whole blocks. `fetch` returns the missing ones, verified.
    pub(crate) async fn read<F: Future<Output = Result<Vec<Bytes>>>>(
        self: &Arc<Self>,
        (key, digest): (&Path, &Arc<FileDigest>),
        ranges: &[Range<u64>],
        fetch: impl FnOnce(Vec<Range<u64>>) -> F,
    ) -> Result<Vec<Bytes>> {
        let (object, block_bytes) = (object_of(key), u64::from(digest.block_bytes));
        let (cache, digest, wanted) = (Arc::clone(self), Arc::clone(digest), ranges.to_vec());
        let read = move || {
            let epoch = *cache.epoch.read().unwrap_or_else(PoisonError::into_inner);
            Ok((epoch, Vec::from_iter(wanted.iter().map(|it| cache.read_run(object, &digest, it)))))
        };
        let Ok((epoch, mut runs)) = blocking(read).await else {
            return fetch(ranges.to_vec()).await;
        };
        let missing = Vec::from_iter(runs.iter().flat_map(|run| run.missing.iter().cloned()));
        if !missing.is_empty() {
            let (mut fetched, mut blocks) = (fetch(missing).await?.into_iter(), Vec::new());
            for run in &mut runs {
                for (range, bytes) in run.missing.iter().zip(&mut fetched) {
                    run.bytes[size(range.start - run.start)..size(range.end - run.start)]
                        .copy_from_slice(&bytes);
                    let chunks = bytes.chunks(size(block_bytes)).zip(range.start / block_bytes..);
                    blocks.extend(
                        chunks.map(|(chunk, number)| ((object, number), bytes.slice_ref(chunk))),
                    );
                }
            }
            let cache = Arc::clone(self);
            // A block that cannot be written is only a later miss.
            drop(blocking(move || Ok(cache.write(epoch, &blocks))).await);
        }
        Ok(runs.into_iter().map(|run| run.bytes.into()).collect())
    }

    fn read_run(&self, object: u128, digest: &FileDigest, range: &Range<u64>) -> Run {
        let bytes = Vec::with_capacity(size(range.end - range.start));
        let mut run = Run { start: range.start, bytes, missing: Vec::new() };
        let block_bytes = u64::from(digest.block_bytes);
        for number in range.start / block_bytes..range.end.div_ceil(block_bytes) {
            let (block, place, offset) =
                ((object, number), digest.block_range(number), run.bytes.len());
            let len_bytes = place.end - place.start;
            let read = File::open(self.path(block))
                .and_then(|file| file.take(len_bytes).read_to_end(&mut run.bytes));
            run.bytes.resize(offset + size(len_bytes), 0);
            let is_hit = read.is_ok() && digest.block_matches(number, &run.bytes[offset..]);
            let mut index = self.index();
            if is_hit && index.blocks.contains_key(&block) {
                index.touch(block, len_bytes);
            }
            *if is_hit { &mut index.usage.hits } else { &mut index.usage.misses } += 1;
            match run.missing.last_mut() {
                _ if is_hit => {}
                Some(last) if last.end == place.start => last.end = place.end,
                Some(_) | None => run.missing.push(place),
            }
        }
        run
    }

    fn write(&self, read_in: u64, blocks: &[(Block, Bytes)]) -> io::Result<()> {
        let epoch = self.epoch.read().unwrap_or_else(PoisonError::into_inner);
        if *epoch != read_in {
            return Ok(());
        }
        let capacity = self.capacity()?;
        for (block, bytes) in blocks {
            let len_bytes = (bytes.len() as u64).next_multiple_of(PAGE_BYTES);
            let Some(for_others) = capacity.checked_sub(len_bytes) else { continue };
            // Files are created and deleted under the lock, so that the index has each of them.
            let mut index = self.index();
            self.shrink(&mut index, for_others)?;
            let mut file =
                File::options().write(true).create(true).truncate(false).open(self.path(*block))?;
            index.touch(*block, len_bytes);
            drop(index);
            file.write_all(bytes)?;
        }
        Ok(())
    }

    /// Returns the size that it may have now.
    fn capacity(&self) -> io::Result<u64> {
        fs::create_dir_all(&self.directory)?;
        let (free, index) = (durable::bytes_free(&self.directory)?, self.index());
        Ok(index
            .limit_bytes
            .min(index.usage.bytes.saturating_add(free).saturating_sub(self.reserve_bytes)))
    }

    fn shrink(&self, index: &mut Index, bytes: u64) -> io::Result<()> {
        while bytes < index.usage.bytes
            && let Some((_, &oldest)) = index.by_use.first_key_value()
        {
            self.evict(index, oldest)?;
        }
        Ok(())
    }

    fn evict(&self, index: &mut Index, block: Block) -> io::Result<()> {
        unless_missing(fs::remove_file(self.path(block)))?;
        index.forget(block);
        Ok(())
    }

    fn path(&self, (object, number): Block) -> PathBuf {
        self.directory.join(format!("{object:032x}-{number}"))
    }

    fn index(&self) -> MutexGuard<'_, Index> {
        self.index.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests;
