//! Sketches of the distinct values in columns of data files, and their cache.

use std::sync::{Mutex, MutexGuard, PoisonError};

use alluvium_stdx::memory::scaled;
use alluvium_types::{DatasetKey, FieldId, FileId};

use super::lru::Cache;

/// The hashes that a sketch keeps. Its standard error is then 3%.
pub const HASHES: usize = 1_024;
const CACHE_BYTES: usize = 16 * 1024 * 1024;

/// A k-minimum-values sketch: the smallest hashes of a set, ascending.
#[derive(Debug, Clone, Default)]
pub struct Sketch {
    pub hashes: Vec<u64>,
    pub rows: usize,
}

impl Sketch {
    pub fn add(&mut self, hashes: impl Iterator<Item = u64>, rows: usize) {
        let limit = self.hashes.get(HASHES - 1).copied().unwrap_or(u64::MAX);
        let new = hashes.filter(|it| *it < limit && self.hashes.binary_search(it).is_err());
        self.hashes.append(&mut new.collect());
        self.hashes.sort();
        self.hashes.dedup();
        self.hashes.truncate(HASHES);
        self.rows += rows;
    }

    pub fn distinct(&self) -> f64 {
        match self.hashes.get(HASHES - 1) {
            Some(last) => (HASHES - 1) as f64 * u64::MAX as f64 / *last as f64,
            None => self.hashes.len() as f64,
        }
    }
}

/// Of the first half of the sampled rows, and of all.
pub type Sample = [Sketch; 2];
/// With the file's generation, which an erasure changes.
pub(crate) type SampleKey = (DatasetKey, FileId, u32, FieldId);

pub struct Sketches(Mutex<Cache<SampleKey, Sample>>);

impl Default for Sketches {
    fn default() -> Self {
        Self(Mutex::new(Cache::new(scaled(CACHE_BYTES))))
    }
}

impl Sketches {
    pub fn clear(&self) {
        self.lock().clear();
    }

    pub fn lock(&self) -> MutexGuard<'_, Cache<SampleKey, Sample>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
