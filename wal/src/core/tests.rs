//! The log in one thread: what a commit costs and accepts.

use super::*;
use crate::error::IoOperation;
use crate::ids::Position;
use crate::recovery::tests::{Built, append, build};
use crate::sim::{Faults, SimDisk};

const STREAM: StreamId = StreamId(1);

#[test]
fn a_commit_is_one_write_and_one_sync_however_many_operations_it_has() {
    let built = build(&[]);
    let (mut wal, _) = built.open().expect("opens");
    let before = built.disk.operations();
    wal.commit((1..=20).map(append).collect()).expect("writes");
    assert_eq!(built.disk.operations() - before, 2);
}

#[test]
fn what_can_never_fit_a_segment_is_refused_and_harms_nothing() {
    let (mut wal, _) = build(&[]).open().expect("opens");
    let error = wal.commit((1..=80).map(append).collect()).expect_err("too much at once");
    assert!(matches!(error, Error::TooLarge { limit: "segment_bytes", .. }), "{error}");
    wal.commit(vec![append(1)]).expect("works on");
}

#[test]
fn slots_that_would_not_leave_room_in_a_segment_are_refused() {
    let (mut wal, _) = build(&[]).open().expect("opens");
    let slot = |slot| {
        let value = Bytes::from(vec![1; 3_000]);
        vec![Operation::Slot { stream: STREAM, slot, value }]
    };
    wal.commit(slot(0)).expect("fits");
    let error = wal.commit(slot(1)).expect_err("half a segment is the limit");
    assert!(matches!(error, Error::TooLarge { .. }), "{error}");
    for _ in 0..20 {
        wal.commit(slot(0)).expect("replaces, over several segments");
    }
    assert_eq!(wal.slot(STREAM, 0).expect("reads").map(|value| value.len()), Some(3_000));
    assert_eq!(wal.slot(STREAM, 1).expect("reads"), None);
}

#[test]
fn a_log_of_slots_alone_does_not_grow() {
    let built = build(&[]);
    let (mut wal, _) = built.open().expect("opens");
    for round in 0..500_u32 {
        let value = Bytes::copy_from_slice(&round.to_le_bytes());
        wal.commit(vec![Operation::Slot { stream: STREAM, slot: 2, value }]).expect("writes");
    }
    let files = built.disk.files().len();
    assert!(files <= 6, "old segments go: {files} files");
    drop(wal);
    let (wal, _) = built.open().expect("opens");
    let value = wal.slot(STREAM, 2).expect("reads");
    assert_eq!(value.as_deref(), Some(499_u32.to_le_bytes().as_slice()));
}

#[test]
fn one_slow_stream_keeps_the_segments_it_needs_and_no_others() {
    let built = build(&[]);
    let (mut wal, _) = built.open().expect("opens");
    let slow = StreamId(2);
    let (payload, tag) = (Bytes::from_static(b"slow"), 0);
    wal.commit(vec![Operation::Append { stream: slow, index: 1, tag, payload }]).expect("writes");
    for index in 1..=200 {
        wal.commit(vec![append(index)]).expect("writes");
    }
    let upto = Position { index: 200, tag: 200 };
    wal.commit(vec![Operation::Purge { stream: STREAM, upto }]).expect("purges");
    let segments = || built.disk.files().iter().filter(|(name, _)| name.starts_with("seg")).count();
    assert!(segments() > 3, "the first segment is needed, and the chain to it");
    assert_eq!(wal.read(slow, 0..9).expect("reads").len(), 1);
    let upto = Position { index: 1, tag: 0 };
    wal.commit(vec![Operation::Purge { stream: slow, upto }]).expect("purges");
    assert_eq!(segments(), 1);
}

/// The service marks its log as closed and then lets it turn idle: that must not look like a fault.
#[test]
fn a_closed_log_still_writes_the_watermark_of_what_it_accepted() {
    let (mut wal, _) = build(&[]).open().expect("opens");
    wal.commit(vec![append(1)]).expect("writes");
    assert!(wal.watermark_trails(), "else this shows nothing");
    wal.gate.lock().closed = true;
    wal.write_watermark().expect("a close is no fault");
    assert!(!wal.watermark_trails());
}

#[test]
fn a_second_opening_while_the_first_lives_is_refused() {
    let disk = SimDisk::new(1);
    let first = Wal::open(Arc::new(disk.clone()), Built::options()).expect("opens");
    let second = Wal::open(Arc::new(disk), Built::options()).map(|_| ()).expect_err("taken");
    assert!(matches!(second, Error::Io { operation: IoOperation::Lock, .. }), "{second}");
    drop(first);
}

#[test]
fn entries_behind_a_truncation_are_gone_and_others_take_their_places() {
    let (mut wal, _) = build(&[vec![append(1), append(2), append(3)]]).open().expect("opens");
    let found = |wal: &Wal| {
        let records = wal.read(STREAM, 0..u64::MAX).expect("reads");
        records.into_iter().map(|record| (record.index, record.tag)).collect::<Vec<_>>()
    };
    let other = Operation::Append { stream: STREAM, index: 2, tag: 77, payload: Bytes::new() };
    let truncate = |after| Operation::Truncate { stream: STREAM, after };
    wal.commit(vec![truncate(Some(1)), other]).expect("writes");
    assert_eq!(found(&wal), [(1, 1), (2, 77)]);
    wal.commit(vec![truncate(None)]).expect("writes");
    assert_eq!(found(&wal), []);
}

#[test]
fn an_entry_that_is_on_the_disk_leaves_memory_when_nothing_is_to_be_kept_there() {
    let built = build(&[]);
    let (mut wal, _) = built.open().expect("opens");
    wal.commit(vec![append(1)]).expect("writes");
    let before = built.disk.reads();
    assert_eq!(wal.read(STREAM, 1..2).expect("reads").len(), 1);
    assert_eq!(built.disk.reads() - before, 1);
}

#[test]
fn a_truncation_leaves_the_tag_of_the_entry_that_is_last_now() {
    let built = build(&[]);
    let (mut wal, _) = built.open().expect("opens");
    let last = |wal: &Wal| wal.state(STREAM).expect("reads").last;
    let at = |index| Some(Position { index, tag: u128::from(index) });
    let truncate = |after| Operation::Truncate { stream: STREAM, after: Some(after) };
    let other = Operation::Append { stream: StreamId(2), index: 6, tag: 99, payload: Bytes::new() };
    // The entry waits in the same commit, beside one of another stream.
    let together = vec![append(5), append(6), other, append(7), truncate(6)];
    wal.commit(together).expect("writes");
    assert_eq!(last(&wal), at(6));
    for (after, expect) in [(9, at(6)), (5, at(5)), (4, None)] {
        wal.commit(vec![truncate(after)]).expect("writes");
        assert_eq!(last(&wal), expect);
    }
    drop(wal);
    assert_eq!(last(&built.open().expect("opens").0), None);
}

#[test]
fn a_purge_up_to_the_same_index_with_another_tag_is_refused() {
    let (mut wal, _) = build(&[vec![append(1), append(2)]]).open().expect("opens");
    let purge = |tag| vec![Operation::Purge { stream: STREAM, upto: Position { index: 1, tag } }];
    wal.commit(purge(1)).expect("purges");
    wal.commit(purge(1)).expect("changes nothing");
    let other = wal.commit(purge(7)).expect_err("no entry had that tag");
    assert!(matches!(other, Error::BelowPurged { purged: 1, .. }), "{other}");
}

#[test]
fn after_a_failed_sync_nothing_is_written_any_more() {
    let built = build(&[]);
    let (mut wal, _) = built.open().expect("opens");
    built.disk.set_faults(Faults { fail_sync_from: Some(0), ..Faults::default() });
    let failed = wal.commit(vec![append(1)]).map(|_| ());
    let before = built.disk.operations();
    for told in [failed, wal.write_watermark(), wal.rotate().map(|_| ()), wal.close()] {
        assert!(matches!(told, Err(Error::Poisoned { .. })), "{told:?}");
    }
    assert_eq!(built.disk.operations(), before);
}

#[test]
fn a_disk_that_fails_while_a_spare_is_made_is_not_taken_for_a_full_one() {
    let built = build(&[]);
    let (mut wal, _) = built.open().expect("opens");
    built.disk.set_faults(Faults { fail_write_from: Some(0), ..Faults::default() });
    let error = wal.rotate().expect_err("there is no spare yet");
    let operation = IoOperation::PrepareSpare;
    assert!(matches!(error, Error::Poisoned { operation: at, .. } if at == operation), "{error}");
}

#[test]
fn streams_that_would_not_leave_room_in_a_segment_are_refused() {
    let (mut wal, _) = build(&[]).open().expect("opens");
    let mut begin = |stream| {
        let (stream, payload) = (StreamId(stream), Bytes::new());
        wal.commit(vec![Operation::Append { stream, index: 1, tag: 0, payload }])
    };
    let refused = (0..99).find_map(|stream| begin(stream).err().map(|error| (stream, error)));
    let (streams, error) = refused.expect("a segment has no room for so many");
    assert!(matches!(error, Error::TooLarge { max: 6_144, .. }), "{error}");
    // Half of a segment, without the head of the summary: each stream takes 192 bytes there.
    assert_eq!(streams, (6_144 - 128) / 192);
}
