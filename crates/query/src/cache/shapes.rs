//! What was derived from queries of one table, by all that they have besides their key (ADR 0052).
//!
//! An entry never becomes wrong: it belongs to one version of the table's columns. Each use
//! resolves the table's name and checks the privileges first.

use std::hash::{Hash, Hasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use alluvium_sql::parser::Sql;
use alluvium_sql::parser::keyed::Omitted;
use alluvium_stdx::memory::scaled;

use super::lru::{Cache, FILE_PASSES};
use crate::mode::SqlMode;
use crate::snapshot::DatasetAt;

const CACHE_BYTES: usize = 16 * 1024 * 1024;
/// What a value is taken to need for each byte of its shape.
const BYTES_FACTOR: usize = 32;

/// A query without some conditions, with its parameter values, its table and its mode.
///
/// These are all the bytes that `Hash` writes for them, so two shapes cannot collide.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Shape(Arc<[u8]>);

struct Recorder(Vec<u8>);

impl Hasher for Recorder {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    fn finish(&self) -> u64 {
        xxhash_rust::xxh3::xxh3_64(&self.0)
    }
}

impl Shape {
    pub(crate) fn new(sql: &Sql, omitted: Omitted<'_>, table: &DatasetAt, mode: &SqlMode) -> Self {
        let mut bytes = Recorder(Vec::with_capacity(512));
        (table.key(), table.record.schema_version.0, table.name(), mode).hash(&mut bytes);
        sql.hash_shape(omitted, &mut bytes);
        Self(bytes.0.into())
    }

    /// Makes it depend on something further.
    pub(crate) fn and(self, further: &impl Hash) -> Self {
        let mut bytes = Recorder(self.0.to_vec());
        further.hash(&mut bytes);
        Self(bytes.0.into())
    }
}

/// Values by shape.
pub(crate) struct ByShape<T> {
    // Held for one operation of the cache.
    entries: Mutex<Cache<Shape, T>>,
}

impl<T> Default for ByShape<T> {
    fn default() -> Self {
        Self { entries: Mutex::new(Cache::new(scaled(CACHE_BYTES))) }
    }
}

impl<T> ByShape<T> {
    fn entries(&self) -> MutexGuard<'_, Cache<Shape, T>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn get(&self, shape: &Shape) -> Option<Arc<T>> {
        self.entries().get(shape)
    }

    /// `extra_bytes` is the part of the value's size that the length of the query does not show.
    pub(crate) fn put(&self, shape: Shape, value: Arc<T>, extra_bytes: usize) {
        let bytes = BYTES_FACTOR * shape.0.len() + extra_bytes;
        self.entries().put(shape, value, bytes);
    }

    pub(crate) fn evict_unused(&self) {
        self.entries().evict_unused(FILE_PASSES);
    }

    pub(crate) fn clear(&self) {
        self.entries().clear();
    }
}
