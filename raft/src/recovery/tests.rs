//! Startup with a log that conflicts with another member's snapshot.

use std::fs;

use super::*;
use crate::encoding::{encode_vote, log_id_of};
use crate::frame::Frame;
use crate::log_store::{VOTE_SLOT, append_operation, committed_operation};
use crate::support::{Machine, command, open_wal, propose};
use crate::type_config::{LogId, RaftEntry, Vote};
use crate::{Error, replace_snapshots};

/// Returns a log ID from a leader other than the test node.
fn id(index: u64) -> LogId {
    log_id_of(index, 1_u128 << 64 | 9)
}

/// Returns a source machine; a target machine with the source's snapshot, no state and its own log;
/// and the last entry of that snapshot.
async fn reinstalled(committed: Option<u64>) -> (Machine, Machine, AppliedEntry) {
    let source = Machine::new(41);
    let running = source.start().await;
    let node = &running.node;
    propose(node, 10).await;
    node.trigger_snapshot().await.expect("built");
    let sent = node.snapshots.current().expect("built");
    let applied = sent.meta.applied.expect("ten commands");

    let target = Machine::new(42);
    let (wal, service) = open_wal(&target.disk);
    let entry = |index| {
        append_operation(RaftEntry { log_id: id(index), payload: Frame::command(command("loser")) })
    };
    let mut operations: Vec<Operation> = (0..=applied.index.0 + 5).map(entry).collect();
    let value = encode_vote(&Vote::new(1, 9)).into();
    operations.push(Operation::Slot { stream: STREAM, slot: VOTE_SLOT, value });
    operations.extend(committed.map(|index| committed_operation(&id(index))));
    wal.append_durable(operations).await.expect("written");
    drop((wal, service));

    let received = target.dir.path().join("received");
    fs::copy(&sent.file.path, &received).expect("copied");
    fs::create_dir_all(target.snapshots_dir()).expect("made");
    replace_snapshots(&target.snapshots_dir(), &received, &target.dir.path().join("aside"))
        .expect("replaced");
    node.shutdown().await.expect("stops");
    drop(running);
    (source, target, applied)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entries_that_were_never_committed_give_way_to_a_snapshot_that_was_put_in_place() {
    let (source, target, applied) = reinstalled(None).await;
    assert_eq!(target.store.raft().applied, None);
    let (wal, service) = open_wal(&target.disk);
    let store: Arc<dyn MetaStore> = Arc::clone(&target.store) as _;
    let snapshots =
        prepare(&target.snapshots_dir(), &wal, &store).await.expect("the log gives way");
    assert_eq!(target.store.raft().applied, Some(applied));
    assert_eq!(target.store.digest(), source.store.digest());
    let log = wal.state(STREAM).expect("readable");
    let behind_snapshot = Some(position_of(&log_id_of_applied(&applied)));
    assert_eq!((log.purged, log.end()), (behind_snapshot, behind_snapshot));
    drop((wal, service, snapshots));

    let running = target.start().await;
    let written = propose(&running.node, 1).await.pop().expect("one");
    // A new leader's blank entry lies in between.
    assert!(applied.index.0 + 2 <= written.index.0, "{written:?} follows {applied:?}");
    running.node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_entry_that_was_committed_never_gives_way_to_a_snapshot() {
    let (_source, target, applied) = reinstalled(Some(12)).await;
    assert!(applied.index.0 <= 12, "the snapshot ends at {applied:?}");
    let refused = target.start_unready().await.err().expect("does not start");
    let Error::Poisoned { fault } = refused else { panic!("unexpected {refused:?}") };
    assert!(matches!(fault.as_ref(), Fault::HistoryConflict { .. }), "{fault:?}");
    assert_eq!(target.store.raft().applied, None);
    let (wal, _service) = open_wal(&target.disk);
    let last = wal.state(STREAM).expect("readable").last.map(|last| last.index);
    assert_eq!(last, Some(applied.index.0 + 5));
}
