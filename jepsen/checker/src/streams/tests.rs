//! A bad history for each anomaly, and valid ones that come close to them.

use std::ops::Range;

use super::*;
use crate::tests::script::{Line, fail, history, info, ok};
use crate::{Anomaly, CopiedEvent, NewEvent, Reply, StoredEvent};

/// An event has its stream in the tens of its value: 12 is an event of stream 1.
fn new(value: u64, version: Option<u64>) -> NewEvent {
    NewEvent { stream: value / 10, version, value }
}

fn expecting(value: u64, version: u64) -> Call {
    Call::AppendEvents { events: vec![new(value, Some(version))] }
}

fn unversioned(values: &[u64]) -> Call {
    Call::AppendEvents { events: values.iter().map(|value| new(*value, None)).collect() }
}

/// An acknowledged write, whose process and index are its start time.
fn done(time: Range<u64>, call: Call) -> Line {
    ok(time.start, time.clone(), call, Reply::Done, time.start)
}

/// A row is a position, a version and a value.
fn events(time: Range<u64>, call: Call, rows: &[[u64; 3]]) -> Line {
    let event = |&[position, version, value]: &[u64; 3]| StoredEvent {
        position,
        stream: value / 10,
        version,
        value,
    };
    let reply = Reply::Events { events: rows.iter().map(event).collect() };
    ok(time.start, time.clone(), call, reply, time.start)
}

fn read(time: Range<u64>, rows: &[[u64; 3]]) -> Line {
    events(time, Call::ReadEvents { after: 0 }, rows)
}

fn poll(time: Range<u64>, rows: &[[u64; 3]]) -> Line {
    events(time, Call::Poll, rows)
}

fn head(time: Range<u64>, version: u64) -> Line {
    ok(time.start, time.clone(), Call::ReadHead { stream: 1 }, Reply::Head { version }, time.start)
}

fn consume(attempt: u64, values: &[u64]) -> Call {
    Call::Consume { attempt, values: values.to_vec() }
}

/// A row is an attempt and a value.
fn copies(time: Range<u64>, rows: &[[u64; 2]]) -> Line {
    let copies = rows.iter().map(|&[attempt, value]| CopiedEvent { attempt, value }).collect();
    ok(time.start, time.clone(), Call::ReadCopies, Reply::Copies { copies }, time.start)
}

const THREE: [[u64; 3]; 3] = [[1, 1, 11], [2, 2, 12], [3, 3, 13]];

/// The events of [`THREE`], appended and read by time 10, and then `lines`.
fn after_three(lines: impl IntoIterator<Item = Line>) -> Vec<Line> {
    let appends = (1..=3).map(|nth| done(2 * nth..2 * nth + 1, expecting(10 + nth, nth)));
    appends.chain([read(8..9, &THREE)]).chain(lines).collect()
}

#[track_caller]
fn invalid(lines: impl IntoIterator<Item = Line>, expected: &[Anomaly]) {
    let verdict = check(&history(lines));
    assert_eq!(verdict.anomalies(), expected, "{verdict}");
}

#[test]
fn races_refusals_and_unknown_outcomes_are_valid() {
    let all = [[1, 1, 11], [2, 1, 21], [3, 2, 13], [4, 3, 14]];
    let history = history([
        done(1..5, expecting(11, 1)),
        fail(2, 2..4, expecting(12, 1)),
        head(3..4, 0),
        ok(6, 6..9, unversioned(&[21, 13]), Reply::Appended { versions: vec![1, 2] }, 8),
        info(7, 7.., unversioned(&[14])),
        info(8, 8.., expecting(15, 2)),
        poll(10..11, &all[..3]),
        info(12, 12.., consume(1, &[11, 21])),
        fail(13, 13..15, consume(2, &[11, 21, 13])),
        info(14, 14.., consume(3, &[11])),
        copies(16..17, &[]),
        poll(18..19, &all[2..]),
        done(20..21, consume(4, &[13])),
        head(22..23, 3),
        events(24..25, Call::ReadEvents { after: 2 }, &all[2..]),
        events(26..27, Call::ReadEvents { after: 9 }, &[]),
        poll(28..29, &all[3..]),
        copies(30..31, &[[1, 11], [1, 21], [4, 13]]),
        read(32..33, &all),
    ]);
    assert_eq!((check(&history), check_indexes(&history)), (Verdict::Valid, Verdict::Valid));
}

#[test]
fn a_history_without_all_final_reads_is_not_a_pass() {
    let verdict = |lines: &[Line]| check(&history(after_three(lines.to_vec())));
    let (feed, unknown) = (poll(12..13, &THREE), Verdict::Unknown(Doubt::NoFinalRead));
    assert_eq!(verdict(&[feed.clone(), copies(14..15, &[])]), Verdict::Valid);
    assert_eq!(verdict(&[copies(10..11, &[]), feed.clone()]), unknown);
    assert_eq!(verdict(&[copies(14..15, &[])]), unknown);
    assert_eq!(verdict(&[done(10..13, unversioned(&[14])), feed, copies(14..15, &[])]), unknown);
    let unread = history([done(1..2, expecting(11, 1))]);
    assert_eq!(check(&unread), Verdict::Unknown(Doubt::NothingObserved));
}

#[test]
fn a_value_that_two_appends_have_cannot_be_traced() {
    let verdict = check(&history(after_three([done(10..11, expecting(11, 4))])));
    assert_eq!(verdict, Verdict::Unknown(Doubt::Untraceable { subject: "event 11".to_owned() }));
}

#[test]
fn a_gap_in_versions() {
    let rows = [[1, 1, 11], [2, 3, 12]];
    invalid([done(1..2, unversioned(&[11, 12])), read(3..4, &rows)], &[Anomaly::Gap]);
    invalid([done(1..2, expecting(11, 2)), read(3..4, &[[1, 2, 11]])], &[Anomaly::Gap]);
}

#[test]
fn a_repeated_version() {
    let rows = [[1, 1, 11], [2, 1, 12]];
    invalid([done(1..2, unversioned(&[11, 12])), read(3..4, &rows)], &[Anomaly::Duplicate]);
}

#[test]
fn a_gap_in_positions() {
    let append = || done(1..2, unversioned(&[11, 12]));
    invalid([append(), read(3..4, &[[1, 1, 11], [3, 2, 12]])], &[Anomaly::Gap]);
    invalid([append(), read(3..4, &[[2, 1, 11], [3, 2, 12]])], &[Anomaly::Gap]);
    let tail = events(10..11, Call::ReadEvents { after: 1 }, &THREE[2..]);
    invalid(after_three([tail]), &[Anomaly::Gap]);
}

#[test]
fn a_repeated_position() {
    let lines = [done(1..2, unversioned(&[11, 21])), read(3..4, &[[1, 1, 11], [1, 1, 21]])];
    invalid(lines, &[Anomaly::Duplicate, Anomaly::IncompatibleOrder]);
}

#[test]
fn an_append_that_took_effect_twice() {
    let lines = [done(1..2, unversioned(&[11])), read(3..4, &[[1, 1, 11], [2, 2, 11]])];
    invalid(lines, &[Anomaly::Duplicate]);
}

#[test]
fn two_reads_that_disagree_about_a_position() {
    let appends = [info(1, 1.., unversioned(&[11])), info(2, 2.., unversioned(&[21]))];
    let reads = [read(3..4, &[[1, 1, 11]]), read(5..6, &[[1, 1, 21]])];
    invalid(appends.into_iter().chain(reads), &[Anomaly::IncompatibleOrder]);
}

#[test]
fn two_acknowledged_appends_of_one_version() {
    let chosen = ok(2, 2..4, unversioned(&[12]), Reply::Appended { versions: vec![1] }, 2);
    for second in [done(2..4, expecting(12, 1)), chosen] {
        invalid([read(0..1, &[]), done(1..3, expecting(11, 1)), second], &[Anomaly::SharedVersion]);
    }
}

#[test]
fn an_acknowledged_event_that_is_lost() {
    invalid([done(1..2, expecting(11, 1)), read(3..4, &[])], &[Anomaly::Lost]);
    invalid(after_three([read(10..11, &THREE[..2])]), &[Anomaly::Lost]);
}

#[test]
fn an_unacknowledged_event_that_is_read_and_then_lost() {
    let lines = [info(1, 1.., expecting(11, 1)), read(2..3, &THREE[..1]), read(4..5, &[])];
    invalid(lines, &[Anomaly::Lost]);
}

#[test]
fn a_stale_read() {
    invalid(after_three([read(10..11, &THREE[..2]), read(12..13, &THREE)]), &[Anomaly::Stale]);
}

#[test]
fn a_refused_event_that_appears() {
    invalid([fail(1, 1..2, expecting(11, 1)), read(3..4, &THREE[..1])], &[Anomaly::AbortedRead]);
}

#[test]
fn an_event_that_was_not_appended_like_that() {
    let stored = || read(3..4, &THREE[..1]);
    invalid([stored()], &[Anomaly::Phantom]);
    invalid([stored(), done(5..6, expecting(11, 1))], &[Anomaly::Phantom]);
    invalid([done(1..2, expecting(11, 5)), stored()], &[Anomaly::Phantom]);
    let chosen = ok(1, 1..2, unversioned(&[11]), Reply::Appended { versions: vec![2] }, 1);
    invalid([chosen, stored()], &[Anomaly::Phantom]);
}

#[test]
fn a_part_of_an_append() {
    let lines = [info(1, 1.., unversioned(&[11, 21])), read(3..4, &THREE[..1])];
    invalid(lines, &[Anomaly::IntermediateRead]);
}

#[test]
fn positions_that_contradict_versions() {
    let appends = [done(1..4, expecting(11, 1)), done(2..4, expecting(12, 2))];
    let lines = appends.into_iter().chain([read(5..6, &[[1, 2, 12], [2, 1, 11]])]);
    invalid(lines, &[Anomaly::OutOfOrder]);
}

#[test]
fn positions_that_contradict_real_time() {
    let lines = |first: Range<u64>| {
        let swapped = read(6..7, &[[1, 1, 21], [2, 1, 11]]);
        [done(first, expecting(11, 1)), done(3..4, expecting(21, 1)), swapped]
    };
    invalid(lines(1..2), &[Anomaly::RealTimeOrder]);
    invalid(lines(1..5), &[]);
}

#[test]
fn a_head_that_is_behind_or_ahead() {
    invalid(after_three([head(10..11, 2)]), &[Anomaly::Stale]);
    invalid(after_three([head(10..11, 4), read(12..13, &THREE)]), &[Anomaly::Phantom]);
    invalid(after_three([head(0..1, 1)]), &[Anomaly::Phantom]);
}

#[test]
fn positions_and_reads_that_contradict_the_indexes() {
    let append = |value, index| ok(value, 1..9, expecting(value, 1), Reply::Done, index);
    let both = || read(10..11, &[[1, 1, 11], [2, 1, 21]]);
    for lines in [
        vec![append(11, 4), append(21, 3), both()],
        vec![append(11, 3), append(21, 4), read(5..6, &THREE[..1]), both()],
        vec![append(11, 6), append(21, 7), read(5..6, &THREE[..1]), both()],
    ] {
        let history = history(lines);
        assert_eq!(check(&history).anomalies(), []);
        assert_eq!(check_indexes(&history).anomalies(), [Anomaly::WrongAtIndex]);
    }
}

#[test]
fn an_event_that_was_processed_twice() {
    let first = || done(10..13, consume(1, &[11]));
    invalid(after_three([first(), done(11..12, consume(2, &[11]))]), &[Anomaly::ProcessedTwice]);
    let lines = [first(), info(11, 11.., consume(2, &[11])), copies(14..15, &[[1, 11], [2, 11]])];
    invalid(after_three(lines), &[Anomaly::ProcessedTwice]);
}

#[test]
fn an_event_that_was_processed_out_of_order() {
    let (first, second) = (done(10..11, consume(1, &[12])), done(12..13, consume(2, &[11])));
    let lines = [first, second, copies(14..15, &[[1, 12], [2, 11]])];
    invalid(after_three(lines), &[Anomaly::ProcessedOutOfOrder]);
}

#[test]
fn an_event_that_was_skipped() {
    let lines = [done(10..11, consume(1, &[11, 13])), copies(12..13, &[[1, 11], [1, 13]])];
    invalid(after_three(lines), &[Anomaly::NeverProcessed]);
}

#[test]
fn a_consumer_that_advanced_without_its_copies() {
    for rest in [&THREE[2..], &[]] {
        let lines =
            [info(10, 10.., consume(1, &[11, 12])), poll(12..13, rest), copies(14..15, &[])];
        invalid(after_three(lines), &[Anomaly::NeverProcessed]);
    }
}

#[test]
fn a_commit_that_did_not_advance_the_consumer() {
    let lines = [done(10..11, consume(1, &[11])), poll(12..13, &THREE)];
    invalid(after_three(lines), &[Anomaly::Stale]);
}

#[test]
fn a_feed_that_skips_or_reorders_events() {
    invalid(after_three([poll(10..11, &[THREE[0], THREE[2]])]), &[Anomaly::Gap]);
    invalid(after_three([poll(10..11, &[THREE[0], THREE[2], THREE[1]])]), &[Anomaly::OutOfOrder]);
}

#[test]
fn copies_that_contradict_their_transaction() {
    let (call, one) = (|| consume(1, &[11, 12]), || copies(12..13, &[[1, 11]]));
    invalid(after_three([done(10..11, call()), copies(12..13, &[])]), &[Anomaly::Lost]);
    invalid(after_three([fail(10, 10..11, call()), one()]), &[Anomaly::AbortedRead]);
    invalid(after_three([done(10..11, call()), one()]), &[Anomaly::IntermediateRead]);
    invalid(after_three([one()]), &[Anomaly::Phantom]);
}
