//! Inspecting and scrubbing logs, whole and damaged.

use super::*;
use crate::ids::Position;
use crate::recovery::Notice;
use crate::recovery::tests::{Built, another_history, append, build, three_segments};
use crate::sim::{Faults, SimDisk};
use crate::storage::Access;

fn findings(disk: &SimDisk) -> Vec<Finding> {
    let inspection = inspect(Arc::new(disk.clone()), Built::OWNER).expect("readable");
    inspection.map(|finding| finding.expect("readable")).collect()
}

fn damage(findings: &[Finding]) -> Vec<(u64, Option<Lsn>, bool)> {
    let one = |finding: &Finding| match finding {
        Finding::Damage { error: Error::Corrupt { lsn, .. }, until, acknowledged, .. } => {
            Some((lsn.0, *until, *acknowledged))
        }
        Finding::Damage { .. }
        | Finding::Segment(_)
        | Finding::Record { .. }
        | Finding::End { .. } => None,
    };
    findings.iter().filter_map(one).collect()
}

#[test]
fn a_whole_log_is_shown_record_by_record_and_not_changed() {
    let built = build(&[vec![append(1), append(2)], vec![append(3)]]);
    let before = built.disk.content(&segment_name(SegmentSeq(1)));
    let found = findings(&built.disk);
    let mut indexes = Vec::new();
    for finding in &found {
        if let Finding::Record { header, .. } = finding
            && header.kind == crate::record::Kind::Entry
        {
            indexes.push(header.index);
        }
    }
    assert_eq!((indexes, damage(&found)), (vec![1, 2, 3], vec![]));
    assert!(matches!(found.last(), Some(Finding::End { segment: SegmentSeq(1), .. })));
    assert_eq!(built.disk.content(&segment_name(SegmentSeq(1))), before);
}

#[test]
fn damage_in_the_middle_is_reported_and_what_follows_is_shown() {
    let built = build(&[vec![append(1)], vec![append(2)], vec![append(3)], vec![append(4)]]);
    let place = built.places[2];
    built.disk.flip_bit(&segment_name(SegmentSeq(1)), (place.0 + 130) * 8);
    let found = findings(&built.disk);
    assert_eq!(damage(&found), [(3, Some(Lsn(4)), true)]);
    // The payload alone is damaged: what it was is known.
    let mut known = Vec::new();
    for finding in &found {
        if let Finding::Damage { header, .. } = finding {
            known.push(header.map(|header| (header.lsn, header.index)));
        }
    }
    assert_eq!(known, [Some((Lsn(3), 2))]);
    assert!(matches!(found.last(), Some(Finding::End { next: Lsn(6), .. })));
}

#[test]
fn a_scrub_finds_the_damaged_record_of_a_sealed_segment() {
    let built = build(&[vec![append(1)], vec![append(2)]]);
    let (mut wal, _) = built.open().expect("opens");
    wal.rotate().expect("rotates");
    let clean = scrub(&wal.reader(), &mut |_| ControlFlow::Continue(())).expect("reads");
    assert_eq!((clean.segments, clean.records > 2, clean.damage.len()), (1, true, 0));
    built.disk.flip_bit(&segment_name(SegmentSeq(1)), (built.places[1].0 + 130) * 8);
    let found = scrub(&wal.reader(), &mut |_| ControlFlow::Continue(())).expect("reads").damage;
    assert!(matches!(found[..], [Error::Corrupt { lsn: Lsn(2), .. }]), "{found:?}");
}

#[test]
fn a_torn_log_opens_in_memory_as_it_would_on_the_disk_and_stays_as_it_was() {
    let built = build(&[vec![append(1)], vec![append(2)]]);
    let (mut wal, _) = built.open().expect("opens");
    wal.commit(vec![append(3)]).expect("writes");
    drop(wal);
    built.disk.kill();
    let name = segment_name(SegmentSeq(1));
    let content = built.disk.content(&name).expect("exists");
    let (last, _) = *crate::model_records(&content).last().expect("has records");
    // The watermark does not cover it and nothing follows: a write that nobody was told of.
    built.disk.flip_bit(&name, (crate::number::u64_of(last) + 130) * 8);
    let contents = || {
        let names = built.disk.files().into_iter().map(|(name, _)| name);
        names.map(|name| (built.disk.content(&name), name)).collect::<Vec<_>>()
    };
    let before = contents();
    for _ in 0..2 {
        let opened = open_in_memory(Arc::new(built.disk.clone()), Built::options());
        let (wal, recovery) = opened.expect("opens");
        let records = wal.read(crate::ids::StreamId(1), 0..u64::MAX).expect("reads");
        assert_eq!(records.iter().map(|record| record.index).collect::<Vec<_>>(), [1, 2]);
        let torn =
            matches!(recovery.notices[..], [Notice::TornTail { segment: SegmentSeq(1), .. }]);
        assert!(torn, "{:?}", recovery.notices);
    }
    assert!(before == contents(), "a log that was opened in memory was changed");
    let (_, recovery) = built.open().expect("opens");
    assert_eq!(recovery.notices.len(), 1, "the disk still has the torn write");
}

/// A disk that may be read alone.
#[derive(Debug)]
struct ReadOnly(SimDisk);

impl ReadOnly {
    fn refused<T>() -> std::io::Result<T> {
        Err(std::io::ErrorKind::ReadOnlyFilesystem.into())
    }
}

impl Storage for ReadOnly {
    fn lock(&self) -> std::io::Result<Box<dyn Send + Sync>> {
        Self::refused()
    }

    fn list(&self) -> std::io::Result<Vec<String>> {
        self.0.list()
    }

    fn create(&self, _name: &str, _access: Access) -> std::io::Result<Arc<dyn StorageFile>> {
        Self::refused()
    }

    fn open(&self, name: &str, access: Access) -> std::io::Result<Arc<dyn StorageFile>> {
        match access {
            Access::Read => self.0.open(name, access),
            Access::Write | Access::WriteThrough => Self::refused(),
        }
    }

    fn rename(&self, _from: &str, _to: &str) -> std::io::Result<()> {
        Self::refused()
    }

    fn remove(&self, _name: &str) -> std::io::Result<()> {
        Self::refused()
    }

    fn sync_dir(&self) -> std::io::Result<()> {
        Self::refused()
    }
}

#[test]
fn a_log_that_may_be_read_alone_is_inspected_and_opened_in_memory() {
    let built = build(&[vec![append(1)], vec![append(2)]]);
    built.disk.kill();
    let disk = || Arc::new(ReadOnly(built.disk.clone()));
    let inspection = inspect(disk(), Built::OWNER).expect("readable");
    let found: Vec<_> = inspection.map(|finding| finding.expect("readable")).collect();
    assert_eq!((found.len() > 3, damage(&found)), (true, vec![]));
    let (wal, _) = open_in_memory(disk(), Built::options()).expect("opens");
    let records = wal.read(crate::ids::StreamId(1), 0..u64::MAX).expect("reads");
    assert_eq!(records.len(), 2);
}

#[test]
fn a_scrub_asks_for_each_byte_that_it_reads_and_stops_when_it_is_told_to() {
    let mut options = Built::options();
    options.segment_bytes = 4 * limits::MIB;
    let (mut wal, _) = Wal::open(Arc::new(SimDisk::new(1)), options).expect("opens");
    let payload = Bytes::from(vec![7; 700_000]);
    for index in 1..=12 {
        let (stream, payload) = (crate::ids::StreamId(1), payload.clone());
        let tag = u128::from(index);
        let entry = crate::operation::Operation::Append { stream, index, tag, payload };
        wal.commit(vec![entry]).expect("writes");
    }
    wal.rotate().expect("rotates");
    let mut asked = Vec::new();
    let all = scrub(&wal.reader(), &mut |bytes| {
        asked.push(bytes);
        ControlFlow::Continue(())
    });
    let all = all.expect("reads");
    // Five entries fit a segment: two full ones and the rest.
    assert_eq!((all.segments, all.damage.len()), (3, 0));
    let largest = limits::SCAN_BYTES + 700_000 + limits::SEGMENT_HEADER_BYTES;
    assert!(asked.iter().all(|&bytes| bytes <= largest), "{asked:?}");
    let entries = 12 * 700_000;
    let total = asked.iter().sum::<u64>();
    assert!(
        entries < total && total < entries + 3 * limits::SEGMENT_HEADER_BYTES + 12_000,
        "{total}"
    );
    let first = scrub(&wal.reader(), &mut |_| ControlFlow::Break(())).expect("reads");
    assert_eq!((first.segments, first.records < all.records), (0, true));
}

#[test]
fn a_whole_log_of_several_segments_has_no_damage_and_ends_once_in_each() {
    let found = findings(&three_segments().disk);
    let ends = found.iter().filter(|finding| matches!(finding, Finding::End { .. })).count();
    assert_eq!((ends, damage(&found)), (3, vec![]));
}

#[test]
fn a_summary_says_where_its_streams_begin_and_end_and_no_other_record_does() {
    let built = build(&[vec![append(1), append(2)]]);
    drop(built.open().expect("opens"));
    let mut told = Vec::new();
    for finding in findings(&built.disk) {
        if let Finding::Record { header, payload, .. } = finding {
            told.extend(stream_state(&header, &payload));
        }
    }
    let last = Some(Position { index: 2, tag: 2 });
    assert_eq!(told, [StreamState { first_index: Some(1), last, purged: None }]);
    assert_eq!(told[0].end(), last);
}

#[test]
fn a_payload_is_read_again_from_its_place_unless_it_was_damaged_since() {
    let built = build(&[vec![append(1)], vec![append(2)]]);
    let (offset, _) = built.places[2];
    let read = || read_payload(&built.disk, SegmentSeq(1), offset);
    assert_eq!(read().expect("intact"), vec![2; 200]);
    built.disk.flip_bit(&segment_name(SegmentSeq(1)), (offset + 130) * 8);
    let damaged = read().expect_err("damaged");
    assert!(damaged.is_corruption(), "{damaged}");
}

#[test]
fn a_segment_with_a_damaged_header_is_reported_and_the_next_one_is_shown() {
    let built = three_segments();
    built.disk.flip_bit(&segment_name(SegmentSeq(2)), 100 * 8);
    let found = findings(&built.disk);
    assert_eq!(damage(&found).last(), Some(&(0, None, true)));
    assert!(matches!(found.last(), Some(Finding::End { segment: SegmentSeq(3), .. })));
}

#[test]
fn a_disk_that_cannot_be_read_is_no_damage() {
    let built = three_segments();
    let mut inspection = inspect(Arc::new(built.disk.clone()), Built::OWNER).expect("readable");
    let next_read_fails = || {
        let fail_read_at = Some(built.disk.reads() + 1);
        built.disk.set_faults(Faults { fail_read_at, ..Faults::default() });
    };
    next_read_fails();
    let found = inspection.next().expect("a segment");
    assert!(matches!(found, Err(Error::Io { .. })), "{found:?}");
    built.disk.set_faults(Faults::default());
    let (wal, _) = built.open().expect("opens");
    next_read_fails();
    let scrubbed = scrub(&wal.reader(), &mut |_| ControlFlow::Continue(()));
    let scrubbed = scrubbed.expect("the log is open");
    assert!(matches!(scrubbed.unread[..], [Error::Io { .. }]), "{scrubbed:?}");
    assert_eq!((scrubbed.segments, scrubbed.damage.len()), (1, 0), "the other one is read");
}

#[test]
fn a_record_that_breaks_the_chain_is_not_taken_for_what_it_says() {
    let built = build(&[vec![append(1)], vec![append(2)]]);
    let (name, offset) = (segment_name(SegmentSeq(1)), usize_of(built.places[2].0));
    let mut content = built.disk.content(&name).expect("exists");
    let mut header = *content[offset..].first_chunk::<HEADER_LEN>().expect("whole");
    // In the hash of the record before it.
    header[80] ^= 1;
    content[offset..offset + HEADER_LEN].copy_from_slice(&Header::reseal(&header));
    built.disk.put(&name, &content);
    let found = findings(&built.disk);
    assert_eq!(damage(&found), [(3, None, true)]);
    let says = |finding: &Finding| matches!(finding, Finding::Damage { header: Some(_), .. });
    assert!(!found.iter().any(says), "{found:?}");
}

#[test]
fn without_a_watermark_the_next_segment_says_what_the_one_before_must_have() {
    let built = three_segments();
    built.disk.erase("watermark");
    let name = segment_name(SegmentSeq(1));
    let content = built.disk.content(&name).expect("exists");
    let (last, _) = *crate::model_records(&content).last().expect("has records");
    built.disk.flip_bit(&name, (crate::number::u64_of(last) + 20) * 8);
    assert_eq!(damage(&findings(&built.disk)), [(3, Some(Lsn(4)), true)]);
}

#[test]
fn without_a_watermark_a_bad_last_record_is_the_end_of_the_log() {
    let built = build(&[vec![append(1)], vec![append(2)]]);
    built.disk.erase("watermark");
    built.disk.flip_bit(&segment_name(SegmentSeq(1)), (built.places[2].0 + 130) * 8);
    let found = findings(&built.disk);
    assert_eq!(damage(&found), []);
    assert!(matches!(found.last(), Some(Finding::End { next: Lsn(3), .. })), "{found:?}");
}

#[test]
fn the_watermark_of_a_closed_log_covers_all_of_it() {
    let built = build(&[vec![append(1)], vec![append(2)]]);
    let inspection = inspect(Arc::new(built.disk), Built::OWNER).expect("readable");
    assert_eq!(inspection.watermark().map(|watermark| watermark.lsn), Some(Lsn(3)));
}

#[test]
fn a_scrub_asks_once_for_a_small_segment_and_sees_that_the_next_one_follows() {
    let built = three_segments();
    let (wal, _) = built.open().expect("opens");
    let mut asked = 0;
    let mut scrubbed = || {
        let pace = &mut |_: u64| {
            asked += 1;
            ControlFlow::Continue(())
        };
        scrub(&wal.reader(), pace).expect("reads").damage
    };
    assert_eq!(scrubbed().len(), 0);
    built.overwrite(1, &another_history().segment(1).1);
    let damage = scrubbed();
    let reason = Reason::ChainBroken;
    assert!(matches!(damage[..], [Error::Corrupt { reason: found, .. }] if found == reason));
    assert_eq!(asked, 2 * 2);
}
