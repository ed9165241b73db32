//! The invariants of data files, each of which has its own file.
//!
//! Each committed entry and each recorded operation of a store is checked once. Buckets are not
//! read directly.

use alluvium_simulated_raft::RaftNode;
use alluvium_state_machine::MemoryStore;
use alluvium_types::LogIndex;
use alluvium_wal::WalHandle;

use std::collections::BTreeMap;

use super::alike::Alike;
use super::model::Model;
use super::{STREAM, Violation, conflicts, conserved, readable, swept};
use crate::objects::{Deed, split_location};

/// Judges data files.
#[derive(Debug, Default)]
pub(crate) struct Files {
    pub(crate) model: Model,
    alike: Alike,
    /// How far each log was purged at the last look.
    purged: BTreeMap<u64, u64>,
    /// Objects that were deleted.
    pub(crate) deleted: u64,
}

impl Files {
    /// Looks at a node after each step of it.
    pub(crate) fn look(
        &mut self,
        node: u64,
        log: &WalHandle,
        (raft, store): (Option<&RaftNode>, &MemoryStore),
    ) -> Result<(), Violation> {
        let applied = store.applied().map_or(0, |applied| applied.index.0);
        let next = self.model.applied() + 1;
        if next <= applied {
            // What came with a snapshot was applied by another node, and is known.
            for record in log.read(STREAM, next..applied + 1).unwrap_or_default() {
                if record.index != self.model.applied() + 1 {
                    break;
                }
                let id = (record.index, record.tag);
                self.model.apply(id, &record.payload, |taken| {
                    conserved::check(taken).and_then(|()| conflicts::check(taken))
                })?;
            }
        }
        let Ok(state) = log.state(STREAM) else { return Ok(()) };
        let purged = state.purged.map_or(0, |purged| purged.index);
        let before = self.purged.insert(node, purged);
        match (raft, before) {
            (Some(raft), Some(before)) if before < purged => {
                readable::check(node, raft, store, before, purged)
            }
            (Some(_) | None, _) => Ok(()),
        }
    }

    /// Judges what a node did with an object of a bucket that `readers` read, the oldest of them as of an index.
    pub(crate) fn judge<'a>(
        &mut self,
        node: u64,
        bucket: &str,
        deed: &Deed,
        readers: impl IntoIterator<Item = (u64, &'a MemoryStore)>,
        oldest: Option<LogIndex>,
    ) -> Result<(), Violation> {
        match deed {
            Deed::Put(key, hash) => self.alike.put(node, &split_location(key).1, *hash),
            Deed::Deleted(key) => {
                self.deleted += 1;
                let (drawn, key) = split_location(key);
                let location =
                    drawn.map_or_else(|| bucket.to_owned(), |drawn| format!("{bucket}/{drawn}"));
                swept::check(node, &location, &key, readers)?;
                swept::check_reads(node, &location, &key, &self.model, oldest)
            }
        }
    }
}
