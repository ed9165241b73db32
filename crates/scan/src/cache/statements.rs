//! The statement cache: what was made of a statement, for all that differ from it only in some
//! constants (ADR 0096).
//!
//! An entry never becomes wrong: its key has all that it depends on, such as the last change of a
//! definition and the user's privileges.

use std::any::{Any, TypeId};
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use alluvium_semantics::mode::SqlMode;
use alluvium_stdx::memory::scaled;

use super::lru::{Cache, FILE_PASSES};
use crate::snapshot::DatasetAt;

const CACHE_BYTES: usize = 48 * 1024 * 1024;
/// What a value is taken to need for each byte of its key.
const BYTES_FACTOR: usize = 32;

/// The key of an entry of type `T`: all the bytes that `Hash` writes for what that depends on, so
/// two keys cannot collide.
pub struct Key<T> {
    bytes: Vec<u8>,
    value: PhantomData<fn() -> T>,
}

impl<T: Any> Default for Key<T> {
    fn default() -> Self {
        Self { bytes: Vec::with_capacity(512), value: PhantomData }.and(&TypeId::of::<T>())
    }
}

impl<T: Any> Key<T> {
    /// Begins the key of something that was bound to a table.
    pub fn over(table: &DatasetAt, mode: &SqlMode) -> Self {
        Self::default().and(&(table.key(), table.record.schema_version.0, table.name(), mode))
    }

    /// Makes it depend on something further.
    pub fn and(mut self, further: &impl Hash) -> Self {
        further.hash(&mut self);
        self
    }
}

impl<T> Key<T> {
    /// Begins the key of something else that depends on all that this one has.
    #[must_use]
    pub fn derived<U: Any>(&self) -> Key<U> {
        let mut key = Key::<U>::default();
        key.bytes.extend_from_slice(&self.bytes);
        key
    }
}

impl<T> Clone for Key<T> {
    fn clone(&self) -> Self {
        Self { bytes: self.bytes.clone(), value: PhantomData }
    }
}

impl<T> Hasher for Key<T> {
    fn write(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    fn finish(&self) -> u64 {
        xxhash_rust::xxh3::xxh3_64(&self.bytes)
    }
}

type Entries = Cache<Vec<u8>, Arc<dyn Any + Send + Sync>>;

/// The patterns of templates, kept plans, descriptions and generic plans.
pub struct StatementCache {
    // Held for one operation of the cache.
    entries: Mutex<Entries>,
}

impl Default for StatementCache {
    fn default() -> Self {
        Self { entries: Mutex::new(Cache::new(scaled(CACHE_BYTES))) }
    }
}

impl StatementCache {
    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn get<T: Any + Send + Sync>(&self, key: &Key<T>) -> Option<Arc<T>> {
        let entry = self.entries().get(&key.bytes)?;
        Arc::clone(&*entry).downcast().ok()
    }

    /// `extra_bytes` is the part of the value's size that the length of its key does not show.
    pub fn put<T: Any + Send + Sync>(&self, key: Key<T>, value: T, extra_bytes: usize) {
        let bytes = BYTES_FACTOR * key.bytes.len() + extra_bytes;
        self.entries().put(key.bytes, Arc::new(Arc::new(value)), bytes);
    }

    pub fn evict_unused(&self) {
        self.entries().evict_unused(FILE_PASSES);
    }

    pub fn clear(&self) {
        self.entries().clear();
    }
}
