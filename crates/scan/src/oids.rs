//! The OIDs of tables and views.
//!
//! One is derived from the log index of the creation, so it is the same on every node, and a table
//! that is recreated gets a new one. Tables that one transaction has created get theirs from their
//! names.

use std::sync::{Arc, Mutex, PoisonError};

use xxhash_rust::xxh3::xxh3_64;

use alluvium_semantics::error::Error;
use alluvium_state_machine::{View, catalog};
use alluvium_types::{DatasetKey, Incarnation, LogIndex};

use crate::cache::lru::Cache;
use crate::snapshot::DatasetAt;

/// Those below it are PostgreSQL's own.
const FIRST_FREE: u64 = 16_384;
/// A table has its own OID and that of its key. A view has that of its rule.
const OIDS_EACH: u64 = 2;
/// The first OID of the secondary indexes and schemas, which come from their names.
const FIRST_NAMED: i32 = 1 << 30;
const TABLES_MAX: u64 = (FIRST_NAMED as u64 - FIRST_FREE) / OIDS_EACH;
const CACHED_BYTES_MAX: usize = 1024 * 1024;

/// Returns the OID of a table.
pub fn oid_of(incarnation: Incarnation) -> i32 {
    let oid = FIRST_FREE + incarnation.0 % TABLES_MAX * OIDS_EACH;
    i32::try_from(oid).expect("it is below the named ones")
}

pub fn oid_of_name(name: &str) -> i32 {
    FIRST_NAMED + i32::try_from(xxh3_64(name.as_bytes()) >> 35).expect("29 bits")
}

/// Returns the OIDs to try for an object that shares its log index with another.
pub fn candidates(stored_name: &str) -> impl Iterator<Item = i32> {
    (xxh3_64(stored_name.as_bytes()) % TABLES_MAX..).map(|it| oid_of(Incarnation(it)))
}

/// Finds the OID of one table without a listing of all.
pub struct TableOids {
    /// For each table, the others that were created with it. Those never change.
    siblings: Mutex<Cache<DatasetKey, Vec<DatasetKey>>>,
}

impl Default for TableOids {
    fn default() -> Self {
        Self { siblings: Mutex::new(Cache::new(CACHED_BYTES_MAX)) }
    }
}

impl TableOids {
    /// Returns the OID of a committed table, for a user who can read some others.
    pub(crate) fn of(
        &self,
        table: &DatasetAt,
        view: &dyn View,
        at: LogIndex,
        can_read: &dyn Fn(DatasetKey) -> bool,
    ) -> Result<i32, Error> {
        for sibling in self.siblings(table.key(), view)?.iter().filter(|it| can_read(**it)) {
            if catalog::dataset(view, *sibling, at)?.is_some_and(|it| !it.dropped) {
                return Ok(candidates(table.name()).next().expect("they never end"));
            }
        }
        Ok(oid_of(table.key().incarnation))
    }

    fn siblings(&self, key: DatasetKey, view: &dyn View) -> Result<Arc<Vec<DatasetKey>>, Error> {
        let cache = || self.siblings.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(found) = cache().get(&key) {
            return Ok(found);
        }
        let names = catalog::names(view, LogIndex(key.incarnation.0))?;
        let keys = names.into_iter().map(|(_, other)| other);
        let others =
            Vec::from_iter(keys.filter(|it| it.incarnation == key.incarnation && *it != key));
        let (bytes, others) = ((others.len() + 4) * size_of::<DatasetKey>(), Arc::new(others));
        cache().put(key, Arc::clone(&others), bytes);
        Ok(others)
    }
}
