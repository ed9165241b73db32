//! INV-R17: a node lets go only of entries that a snapshot on its disk has; what it says of itself is in that order, and what it
//! says is committed never goes back in one life.

use std::path::Path;

use alluvium_simulated_raft::Status;

use super::{Violation, hold};

/// How far a node said that the cluster is.
#[derive(Debug, Default)]
pub(super) struct Order {
    committed: u64,
}

impl Order {
    /// Judges what a node says of itself.
    pub(super) fn check(&mut self, status: &Status) -> Result<(), Violation> {
        let (purged, snapshot) = (status.purged, status.snapshot);
        let (applied, committed, last) = (status.applied, status.committed, status.last);
        let pointers = [purged, snapshot, Some(applied), Some(committed), Some(last)];
        let is_in_order = pointers.is_sorted();
        hold("INV-R17", is_in_order, || {
            let node = status.node;
            format!(
                "node {node} has purged {purged:?}, {snapshot:?} in a snapshot, applied {applied}, committed {committed} of {last}"
            )
        })?;
        let before = std::mem::replace(&mut self.committed, committed.0);
        hold("INV-R17", before <= committed.0, || {
            format!("node {} said {before} is committed, and now {committed}", status.node)
        })
    }
}

/// Judges a log that was purged up to an index.
pub(super) fn check_purge(node: u64, purged: u64, snapshots: &Path) -> Result<(), Violation> {
    let files = std::fs::read_dir(snapshots).into_iter().flatten().flatten();
    // Their names are the index that they end at.
    let last = files.filter_map(|file| {
        let name = file.file_name();
        name.to_str()?.strip_suffix(".alvs")?.parse::<u64>().ok()
    });
    let newest = last.max();
    hold("INV-R17", Some(purged) <= newest, || {
        format!("node {node} let go of entries up to {purged}, and its snapshot ends at {newest:?}")
    })
}
