//! The apply loop in isolation: batches, responses and fatal errors.

use alluvium_state_machine::MemoryStore;
use alluvium_wal::StreamState;
use alluvium_wal::sim::SimDisk;
use tokio::sync::mpsc::Receiver;

use super::*;
use crate::encoding::log_id_of;
use crate::frame::Frame;
use crate::support::{command, open_wal};

struct Subject {
    applier: Applier,
    effects: Receiver<Vec<Effect>>,
    synced: DurableIndex,
    health: Health,
    _dir: tempfile::TempDir,
    _service: alluvium_wal::WalService,
}

/// An applier whose log counts every entry as synced.
fn subject() -> Subject {
    let subject = unsynced_subject();
    subject.synced.reached(u64::MAX);
    subject
}

fn unsynced_subject() -> Subject {
    let dir = tempfile::tempdir().expect("temporary directory");
    let snapshots = Snapshots::open(dir.path()).expect("opens");
    let (sender, effects) = mpsc::channel(1);
    let store = Arc::new(MemoryStore::new());
    let (wal, service) = open_wal(&SimDisk::new(1));
    let (health, synced) = (Health::new(), DurableIndex::opened(&StreamState::default()));
    let (log, watched) =
        ((wal.reader().clone(), synced.clone()), (health.clone(), Quarantine::default()));
    let (applier, _end) = Applier::new(store, snapshots, log, sender, watched);
    Subject { applier, effects, synced, health, _dir: dir, _service: service }
}

fn entry(index: u64) -> RaftEntry {
    let payload = Frame::command(command(&index.to_string()));
    RaftEntry { log_id: log_id_of(index, 1 << 64 | 1), payload }
}

async fn apply(applier: &mut Applier, entries: Vec<RaftEntry>) -> io::Result<()> {
    applier.apply(futures::stream::iter(entries.into_iter().map(|entry| Ok((entry, None))))).await
}

#[tokio::test]
async fn the_size_of_batches_does_not_change_the_state() {
    let count = u64::try_from(limits::APPLY_ENTRIES_MAX).expect("fits") * 2 + 3;
    let (mut one, mut many) = (subject(), subject());
    apply(&mut one.applier, (1..=count).map(entry).collect()).await.expect("applies");
    for index in 1..=count {
        apply(&mut many.applier, vec![entry(index)]).await.expect("applies");
    }
    let state = *one.applier.applied().borrow();
    assert_eq!(state, *many.applier.applied().borrow());
    assert_eq!(state.index, LogIndex(count));
    assert_eq!(state.digest, one.applier.store.recompute_digest().expect("computes"));
}

#[tokio::test]
async fn an_entry_that_is_applied_already_stops_the_node_and_changes_nothing() {
    let mut subject = subject();
    apply(&mut subject.applier, vec![entry(1), entry(2)]).await.expect("applies");
    let before = *subject.applier.applied().borrow();
    let error = apply(&mut subject.applier, vec![entry(2)]).await.expect_err("refuses");
    assert_eq!(error.to_string(), "panic while applying the batch starting at entry 2");
    assert_eq!(*subject.applier.applied().borrow(), before);
}

#[tokio::test]
async fn a_command_at_entry_zero_is_refused() {
    let mut subject = subject();
    let error = apply(&mut subject.applier, vec![entry(0)]).await.expect_err("refuses");
    let text = "entry 0 holds a command instead of the initial membership";
    assert_eq!(error.to_string(), text);
    assert_eq!(subject.applier.store.raft(), RaftRecord::default());
}

/// Returns an entry from a newer version, with an unknown command.
fn unknown(index: u64) -> RaftEntry {
    let known = command("later");
    let (mut bytes, header) = (known.as_bytes().to_vec(), known.header());
    let at = bytes.windows(header.len()).position(|part| part == header).expect("it has a header");
    // The command kind precedes the eight bytes of its TTL.
    let kind = at + header.len() - 12;
    bytes[kind..kind + 4].fill(0xff);
    let bytes = alluvium_types::fuzz::sealed(&bytes);
    let payload = Frame::parse(bytes.into()).expect("its frame is whole");
    RaftEntry { log_id: log_id_of(index, 1 << 64 | 1), payload }
}

#[tokio::test]
async fn a_command_that_this_program_does_not_know_stops_the_node_and_is_not_skipped() {
    let mut subject = subject();
    apply(&mut subject.applier, vec![entry(1)]).await.expect("applies");
    let error = apply(&mut subject.applier, vec![unknown(2), entry(3)]).await.expect_err("refuses");
    assert!(error.to_string().contains("entry 2"), "{error}");
    assert_eq!(subject.applier.applied().borrow().index, LogIndex(1));
}

#[tokio::test]
async fn an_entry_is_applied_when_the_own_log_has_synced_it() {
    let Subject { mut applier, synced, .. } = unsynced_subject();
    let applied = applier.applied();
    let mut apply = std::pin::pin!(apply(&mut applier, vec![entry(1), entry(2)]));
    synced.reached(1);
    assert!(futures::poll!(&mut apply).is_pending(), "the second is on other disks only");
    assert_eq!(applied.borrow().index, LogIndex(0));
    synced.reached(2);
    apply.await.expect("applies");
    assert_eq!(applied.borrow().index, LogIndex(2));
}

#[tokio::test]
async fn what_took_the_place_of_a_synced_entry_is_waited_for() {
    let Subject { mut applier, synced, .. } = unsynced_subject();
    synced.reached(2);
    synced.cut_after(Some(1));
    let mut apply = std::pin::pin!(apply(&mut applier, vec![entry(1), entry(2)]));
    assert!(futures::poll!(&mut apply).is_pending(), "another second entry was synced");
    synced.reached(2);
    apply.await.expect("applies");
}

#[tokio::test]
async fn a_log_that_fails_ends_the_wait_for_its_sync() {
    let Subject { mut applier, health, .. } = unsynced_subject();
    let mut apply = std::pin::pin!(apply(&mut applier, vec![entry(1)]));
    assert!(futures::poll!(&mut apply).is_pending());
    health.record(Fault::Log(alluvium_wal::Error::Closed));
    apply.await.expect_err("it is never synced here");
}

#[tokio::test]
async fn a_hint_that_finds_no_room_is_dropped_and_apply_goes_on() {
    let mut subject = subject();
    let hint = || vec![Effect::Sweep { dataset: dataset() }];
    subject.applier.hint(hint());
    subject.applier.hint(hint());
    apply(&mut subject.applier, vec![entry(1)]).await.expect("applies");
    assert_eq!(subject.effects.try_recv().expect("the first one"), hint());
    assert!(subject.effects.try_recv().is_err(), "the second found no room");
}

fn dataset() -> alluvium_types::DatasetKey {
    let name: alluvium_types::DatasetName = "flights".parse().expect("a legal name");
    let id = alluvium_types::DatasetId::of(&name);
    alluvium_types::DatasetKey { id, incarnation: alluvium_types::Incarnation(1) }
}
