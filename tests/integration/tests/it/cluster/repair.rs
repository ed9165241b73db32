//! A member whose log was damaged while it was off: it has everything again when it starts, and the others serve meanwhile.

use std::ops::Range;
use std::path::{Path, PathBuf};

use alluvium_engine::{Node, verify_directory};
use alluvium_types::LogIndex;

use super::{Three, caller, check_same, register, rows, until};

/// Kinds of records, as `docs/formats/wal.md` numbers them.
const ENTRY: u8 = 1;
const SLOT: u8 = 4;
const HEADER_BYTES: usize = 128;

/// Returns kind, slot and payload of each record of a segment.
fn records(bytes: &[u8]) -> Vec<(u8, u8, Range<usize>)> {
    let mut found = Vec::new();
    let mut at = 4_096;
    while let Some(header) = bytes.get(at..at + HEADER_BYTES)
        && header.starts_with(b"ALVR")
    {
        let length = u32::from_le_bytes(header[12..16].try_into().expect("four bytes"));
        let payload = at + HEADER_BYTES..at + HEADER_BYTES + length as usize;
        at = payload.end.next_multiple_of(64);
        found.push((header[6], header[56], payload));
    }
    found
}

fn newest_segment(dir: &Path) -> PathBuf {
    let entries = std::fs::read_dir(dir.join("wal")).expect("lists");
    let paths = entries.map(|entry| entry.expect("lists").path());
    let is_segment = |path: &PathBuf| {
        path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("segment-"))
    };
    { paths }.filter(is_segment).max().expect("a log has a segment")
}

/// Flips a bit in the payload of one of the records of a kind: of the one in the middle, or of the last.
fn damage(dir: &Path, kind: u8, is_last: bool) {
    let path = newest_segment(dir);
    let mut bytes = std::fs::read(&path).expect("reads");
    let mut payloads = records(&bytes);
    // Slot zero is the vote.
    payloads.retain(|(found, slot, payload)| (*found, *slot) == (kind, 0) && !payload.is_empty());
    let chosen = if is_last { payloads.len() - 1 } else { payloads.len() / 2 };
    bytes[payloads[chosen].2.start] ^= 4;
    alluvium_stdx::durable::write(&path, &bytes).expect("writes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_with_a_damaged_log_repairs_it_from_the_others_which_serve_meanwhile() {
    let mut three = Three::start().await;
    register(&three.nodes[0]).await;
    let (mut count, mut sum) = (0, 0);
    for (kind, is_last) in [(ENTRY, false), (ENTRY, true), (SLOT, true)] {
        for place in [0, 1, 2, 0] {
            let rows = vec![rows(count..count + 10)];
            three.nodes[place].append(&caller(), "t", rows).await.expect("acknowledged");
            (count, sum) = (count + 10, sum + (count..count + 10).sum::<i64>());
        }
        three.close(2).await;
        let dir = three.path(2);
        damage(&dir, kind, is_last);
        let written = three.nodes[0].append(&caller(), "t", vec![rows(count..count + 10)]).await;
        written.expect("two of three are a majority");
        (count, sum) = (count + 10, sum + (count..count + 10).sum::<i64>());
        three.open(2).await;
        check_same(&three.nodes, count, sum).await;
    }
    // Of three damaged ones the newest two.
    let kept = |number: u32| three.path(2).join(format!("damaged-log.{number}")).exists();
    assert_eq!([1, 2, 3].map(kept), [false, true, true]);
    three.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_members_with_damaged_logs_complete_each_other_while_the_third_is_away() {
    let mut three = Three::start().await;
    register(&three.nodes[0]).await;
    for batch in 0..6 {
        let rows = vec![rows(batch * 10..batch * 10 + 10)];
        three.nodes[0].append(&caller(), "t", rows).await.expect("acknowledged");
    }
    check_same(&three.nodes, 60, (0..60).sum()).await;
    for place in [2, 1, 0] {
        three.close(place).await;
    }
    damage(&three.path(1), ENTRY, false);
    damage(&three.path(2), ENTRY, true);
    let open = |place: usize| Box::pin(Node::open(three.tuned[place].clone()));
    let (second, third) = tokio::join!(open(1), open(2));
    three.nodes.extend([second.expect("is repaired"), third.expect("is repaired")]);
    check_same(&three.nodes, 60, (0..60).sum()).await;
    three.open(0).await;
    check_same(&three.nodes, 60, (0..60).sum()).await;
    three.stop().await;
}

/// Flips a bit in the payload of an entry.
fn damage_entry(dir: &Path, index: LogIndex) {
    let path = newest_segment(dir);
    let mut bytes = std::fs::read(&path).expect("reads");
    let is_it = |(kind, _, payload): &(u8, u8, Range<usize>)| {
        *kind == ENTRY && bytes[payload.start - HEADER_BYTES + 48..][..8] == index.0.to_le_bytes()
    };
    let (_, _, payload) = records(&bytes).into_iter().rfind(is_it).expect("it was written");
    bytes[payload.start] ^= 4;
    alluvium_stdx::durable::write(&path, &bytes).expect("writes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_entry_that_no_member_has_intact_is_named_with_its_dataset_and_rows() {
    let mut three = Three::start().await;
    register(&three.nodes[0]).await;
    let mut written = Vec::new();
    for numbers in [0..10, 10..17, 17..30] {
        let appended = three.nodes[0].append(&caller(), "t", vec![rows(numbers)]).await;
        written.push(appended.expect("acknowledged").index);
    }
    check_same(&three.nodes, 30, (0..30).sum()).await;
    for place in [2, 1, 0] {
        three.close(place).await;
        damage_entry(&three.path(place), written[1]);
    }
    let lost = format!("t: 7 rows that entry {} wrote are in no data file", written[1]);
    let report = verify_directory(&three.tuned[0]).await.expect("looks");
    let of_rows: Vec<&String> = report.damage.iter().filter(|it| it.starts_with("t: ")).collect();
    assert_eq!(of_rows, [&lost], "{:?}", report.damage);
    let opened = three.tuned.iter().map(|config| Box::pin(Node::open(config.clone())));
    let said = format!("no member that answers has entries {} ({lost})", written[1]);
    let all_say_it = until("each says what is lost", || async {
        three.tuned.iter().all(|config| config.opening.stage().contains(&said))
    });
    tokio::select! {
        (opened, ..) = futures::future::select_all(opened) => panic!("{:?}", opened.map(drop)),
        () = all_say_it => {}
    }
}
