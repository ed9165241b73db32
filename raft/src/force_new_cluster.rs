//! Forces a new single-node cluster from the data of one member, after the majority is lost.
//!
//! The old log is not modified. The new log continues after everything that the old node had, in a
//! term that the old node never reached.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use alluvium_state_machine::record::RaftRecord;
use alluvium_state_machine::{CommitBatch, MetaStore, SnapshotMeta};
use alluvium_stdx::durable;
use alluvium_types::LogIndex;
use alluvium_wal::Operation;
use bytes::Bytes;

use crate::encoding::{
    decode_kept_membership, encode_kept_membership, encode_vote, log_id_of_applied,
};
use crate::error::Fault;
use crate::log_store::{STREAM, VOTE_SLOT, position_of};
use crate::offline::OfflineLog;
use crate::snapshots::{file_fault, name_of, write_snapshot};
use crate::type_config::{Address, Membership, StoredMembership, Vote};

/// The initial data of the new cluster.
#[derive(Debug, Clone)]
pub struct Refounded {
    /// The snapshot that was written.
    pub snapshot: SnapshotMeta,
    /// The first operations of its log.
    pub operations: Vec<Operation>,
}

/// Makes `node` the only member in `store`, a copy of the state at the end of `log`, and writes a
/// snapshot of it into `dir`, the new node's snapshot directory.
///
/// # Errors
/// If the old state or log cannot be read, or the new snapshot cannot be written.
pub fn refound(
    store: &dyn MetaStore,
    log: &OfflineLog,
    node: u64,
    dir: &Path,
) -> Result<Refounded, Fault> {
    let before = store.raft();
    let applied = before
        .applied
        .ok_or(Fault::HistoryMissing { applied: LogIndex(0), purged: LogIndex(0) })?;
    let last = log_id_of_applied(&applied);
    let mut kept = decode_kept_membership(&before.membership)
        .map_err(|source| Fault::StoredMembership { source })?;
    let nodes = BTreeMap::from([(node, Address::default())]);
    let alone = Membership::new(vec![BTreeSet::from([node])], nodes);
    let alone = alone.expect("a node that votes is one of the nodes");
    kept.advance(StoredMembership::new(Some(last), alone));
    let membership = encode_kept_membership(&kept);
    let raft = RaftRecord { applied: Some(applied), membership };
    store.commit(CommitBatch::without_mutations(raft)).map_err(Fault::Store)?;
    durable::create_dir_all(dir).map_err(|source| file_fault(dir, source))?;
    let temporary = dir.join("refound.tmp");
    let snapshot = write_snapshot(&temporary, store, &|index| log.record(index))?;
    let path = dir.join(name_of(&snapshot));
    durable::rename(&temporary, &path).map_err(|source| file_fault(&path, source))?;
    // A vote for itself in the last leader's term, so that the next election has a later term.
    let vote = Bytes::from(encode_vote(&Vote::new(last.leader_id.term, node)));
    let operations = vec![
        Operation::Slot { stream: STREAM, slot: VOTE_SLOT, value: vote },
        Operation::Purge { stream: STREAM, upto: position_of(&last) },
    ];
    Ok(Refounded { snapshot, operations })
}
