//! INV-R33: no node lets go of a row that is in no attested file, and each such row can be read, also where it came with a snapshot.

use alluvium_simulated_raft::RaftNode;
use alluvium_state_machine::record::DeltaRecord;
use alluvium_state_machine::{MemoryStore, catalog};
use alluvium_types::LogIndex;

use super::{Violation, hold};

/// Entries that a node which shortens its own log leaves behind its snapshot. One that is given a snapshot leaves none.
const MARGIN: u64 = 4;

/// Judges a node whose log has let go of entries behind `before`, up to `purged`.
pub(super) fn check(
    node: u64,
    raft: &RaftNode,
    store: &MemoryStore,
    before: u64,
    purged: u64,
) -> Result<(), Violation> {
    let snapshot = raft.status().snapshot.map_or(0, |last| last.0);
    let is_by_itself = purged + MARGIN <= snapshot;
    for dataset in catalog::stored(store).expect("a store in memory has no faults") {
        let deltas = catalog::deltas(store, dataset.dataset, LogIndex::MAX);
        let deltas = deltas.expect("a store in memory has no faults").into_iter();
        for entry in deltas.flat_map(|(_, DeltaRecord { entries, .. })| entries) {
            let is_let_go = is_by_itself && (before + 1..=purged).contains(&entry.index.0);
            hold("INV-R33", !is_let_go, || {
                let index = entry.index;
                format!("node {node} purged the rows of {index}, which no attested file has")
            })?;
            let read = raft.log_entry(entry.index).err();
            hold("INV-R33", read.is_none(), || {
                let index = entry.index;
                format!("node {node} purged the rows of {index}, which cannot be read: {read:?}")
            })?;
        }
    }
    Ok(())
}
