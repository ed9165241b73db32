//! A least-recently-used cache, bounded in bytes and in entries.

use std::collections::VecDeque;
use std::hash::Hash;
use std::sync::Arc;

use lru::LruCache;

/// For [`Cache::evict_unused`]: how many passes, which a node makes two seconds apart, a value
/// that belongs to unsealed rows may stay unused. Rows are sealed after a minute by default.
pub(crate) const UNSEALED_PASSES: usize = 30;
/// The same for a value that belongs to a data file: ten minutes.
pub(crate) const FILE_PASSES: usize = 300;

/// A bounded cache. Invariant: `used_bytes` is the sum over `entries` and at most `limit_bytes`.
pub struct Cache<K, V> {
    limit_bytes: usize,
    entries_max: usize,
    used_bytes: usize,
    ticks: u64,
    entries: LruCache<K, Slot<V>>,
    /// The value of `ticks` at the last calls of `evict_unused`, oldest first.
    marks: VecDeque<u64>,
}

struct Slot<V> {
    value: Arc<V>,
    bytes: usize,
    used_at: u64,
}

impl<K: Hash + Eq + Clone, V> Cache<K, V> {
    /// Returns an empty cache.
    pub fn new(limit_bytes: usize) -> Self {
        let (entries, marks) = (LruCache::unbounded(), VecDeque::new());
        let entries_max = usize::MAX;
        Self { limit_bytes, entries_max, used_bytes: 0, ticks: 0, entries, marks }
    }

    /// Holds no more values than that, however small they are.
    pub fn of_at_most(self, entries_max: usize) -> Self {
        Self { entries_max, ..self }
    }

    /// Returns a value, and marks it as recently used.
    pub fn get(&mut self, key: &K) -> Option<Arc<V>> {
        let slot = self.entries.get_mut(key)?;
        self.ticks += 1;
        slot.used_at = self.ticks;
        Some(Arc::clone(&slot.value))
    }

    /// Returns a value without counting it as a use.
    pub(crate) fn peek(&self, key: &K) -> Option<&Arc<V>> {
        self.entries.peek(key).map(|slot| &slot.value)
    }

    /// Inserts a value, evicting the least recently used. One larger than the limit is not cached.
    pub fn put(&mut self, key: K, value: Arc<V>, bytes: usize) {
        self.remove(&key);
        if self.limit_bytes < bytes {
            return;
        }
        self.ticks += 1;
        self.used_bytes += bytes;
        self.entries.put(key, Slot { value, bytes, used_at: self.ticks });
        while self.limit_bytes < self.used_bytes || self.entries_max < self.entries.len() {
            self.evict_oldest();
        }
    }

    /// Evicts the values that were not used during the last `passes` intervals between calls.
    ///
    /// Without it, values that no query needs again, such as those of sealed rows and replaced
    /// files, would stay until the cache is full.
    pub fn evict_unused(&mut self, passes: usize) {
        self.marks.push_back(self.ticks);
        if self.marks.len() <= passes {
            return;
        }
        let mark = self.marks.pop_front().expect("one was just added");
        while self.entries.peek_lru().is_some_and(|(_, slot)| slot.used_at <= mark) {
            self.evict_oldest();
        }
    }

    fn evict_oldest(&mut self) {
        let (_, slot) = self.entries.pop_lru().expect("the cache is not empty");
        self.used_bytes -= slot.bytes;
    }

    pub fn clear(&mut self) {
        (self.entries, self.used_bytes) = (LruCache::unbounded(), 0);
    }

    /// Returns all values with their keys, least recently used first; none counts as used.
    pub fn all(&self) -> Vec<(K, Arc<V>)> {
        self.entries
            .iter()
            .rev()
            .map(|(key, slot)| (key.clone(), Arc::clone(&slot.value)))
            .collect()
    }

    /// Forgets a value, unless its key has another one by now.
    pub fn forget(&mut self, key: &K, value: &Arc<V>) {
        if self.peek(key).is_some_and(|held| Arc::ptr_eq(held, value)) {
            self.remove(key);
        }
    }

    /// Returns how many bytes the values take.
    pub fn used_bytes(&self) -> usize {
        self.used_bytes
    }

    fn remove(&mut self, key: &K) {
        if let Some(slot) = self.entries.pop(key) {
            self.used_bytes -= slot.bytes;
        }
    }
}
