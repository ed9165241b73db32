//! Salvaging a corrupt log, the repair decision, and crashes during the log swap.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use openraft::entry::RaftPayload as _;

use alluvium_state_machine::MemoryStore;
use alluvium_types::LogIndex;
use alluvium_wal::inspect::{Finding, inspect};
use alluvium_wal::record::{Header, Kind, payload_hash};
use alluvium_wal::sim::SimDisk;
use alluvium_wal::twin::TWIN_NAME;
use alluvium_wal::{Lsn, Operation, Position, Wal};

use super::bridge::{Bridge, to_give_up};
use super::decision::{Decision, Entries, PeerResponses, Plan, decide};
use super::irreparable::{Gap, Irreparable};
use super::log_swap::{DirectoryPlaces, LogPlaces as _};
use super::peer_status::Standing;
use super::salvage::{Run, Salvage};
use super::serve_salvaged::{Remains, Remnant, Told};
use super::step::{RepairStep, WayOut};
use super::{DamagedLog, Repair, RepairPeers, Unanswered};
use crate::applier::apply_again;
use crate::encoding::{encode_vote, log_id_of, tag_of};
use crate::error::LeaderHint;
use crate::frame::Frame;
use crate::log_store::{STREAM, VOTE_SLOT};
use crate::snapshots::Snapshots;
use crate::support::{OWNER, first_dataset, inline, options, register};
use crate::type_config::{Address, LogId, Membership, RaftEntry, StoredMembership, Vote};

fn id(term: u64, index: u64) -> LogId {
    log_id_of(index, u128::from(term) << 64 | 2)
}

fn position(term: u64, index: u64) -> Position {
    Position { index, tag: tag_of(&id(term, index)) }
}

fn entry(term: u64, index: u64) -> Operation {
    let tag = position(term, index).tag;
    Operation::Append { stream: STREAM, index, tag, payload: Bytes::from(vec![7; 100]) }
}

fn vote(term: u64) -> Operation {
    let value = Bytes::from(encode_vote(&Vote::new(term, 2)));
    Operation::Slot { stream: STREAM, slot: VOTE_SLOT, value }
}

/// Writes a log, syncing each operation separately, then kills its process.
fn log(operations: Vec<Operation>) -> SimDisk {
    let disk = SimDisk::new(1);
    let (mut wal, _) = Wal::open(Arc::new(disk.clone()), options()).expect("opens");
    for operation in operations {
        wal.commit(vec![operation]).expect("writes");
    }
    wal.close().expect("closes");
    disk.kill();
    disk
}

/// Flips a bit in the header or payload of the first record that matches `is_it`.
fn damage(disk: &SimDisk, at: u64, is_it: impl Fn(&Header) -> bool) {
    let findings = inspect(Arc::new(disk.clone()), OWNER).expect("readable");
    for finding in findings {
        if let Finding::Record { header, offset, .. } = finding.expect("readable")
            && is_it(&header)
        {
            let name = disk.files().into_iter().map(|(name, _)| name);
            let name = { name }.find(|name| name.contains(&format!("{:020}", header.segment.0)));
            return disk.flip_bit(&name.expect("its segment"), (offset + at) * 8);
        }
    }
    panic!("the test aims at nothing");
}

fn salvage(disk: &SimDisk, snapshot: Option<u64>) -> Salvage {
    Salvage::read(Arc::new(disk.clone()), OWNER, snapshot).expect("readable")
}

const HEADER: u64 = 20;
const PAYLOAD: u64 = 130;

#[test]
fn damage_before_a_known_end_leaves_end_and_vote_certain() {
    let is_entry =
        |index| move |header: &Header| header.kind == Kind::Entry && header.index == index;
    for (at, is_lost) in [(HEADER, is_entry(1)), (PAYLOAD, is_entry(1)), (PAYLOAD, is_entry(2))] {
        let operations = [vote(5), entry(5, 0), entry(5, 1), entry(5, 2), entry(5, 3)];
        let disk = log(operations.to_vec());
        damage(&disk, at, is_lost);
        let found = salvage(&disk, None);
        assert_eq!(found.end, Some(Some(position(5, 3))));
        assert_eq!(found.vote, Some(Some(Vote::new(5, 2))));
        assert_eq!(found.damage.len(), 1);
    }
}

#[test]
fn a_vote_that_may_be_in_the_damage_is_what_its_twin_says_and_not_guessed_without() {
    let is_vote = |header: &Header| header.kind == Kind::Slot;
    for at in [HEADER, PAYLOAD] {
        let disk = log(vec![entry(5, 0), vote(5), entry(5, 1), entry(5, 2)]);
        let older = disk.content(TWIN_NAME).expect("a vote has a twin");
        damage(&disk, at, is_vote);
        let found = salvage(&disk, None);
        assert_eq!(found.end, Some(Some(position(5, 2))));
        assert_eq!(found.vote, Some(Some(Vote::new(5, 2))));
        disk.erase(TWIN_NAME);
        let found = salvage(&disk, None);
        assert_eq!((found.end, found.vote), (Some(Some(position(5, 2))), None));
        // A twin with a lower term than the log's entries is stale.
        let disk = log(vec![entry(5, 0), vote(5), entry(6, 1), vote(7), entry(7, 2)]);
        disk.put(TWIN_NAME, &older);
        damage(&disk, at, |header| is_vote(header) && header.lsn == Lsn(5));
        assert_eq!(salvage(&disk, None).vote, None);
        // A later vote record makes the vote known again.
        let disk = log(vec![entry(5, 0), vote(5), entry(5, 1), vote(6), entry(5, 2)]);
        damage(&disk, at, is_vote);
        assert_eq!(salvage(&disk, None).vote, Some(Some(Vote::new(6, 2))));
    }
}

#[test]
fn a_record_that_the_one_behind_it_does_not_know_is_not_believed() {
    let disk = log(vec![vote(5), entry(5, 0), entry(5, 1), entry(5, 2), entry(5, 3)]);
    let (name, mut content) = { disk.files().into_iter() }
        .filter(|(name, _)| name.starts_with("segment-"))
        .find_map(|(name, _)| Some((name.clone(), disk.content(&name)?)))
        .expect("a log has a segment");
    let findings = inspect(Arc::new(disk.clone()), OWNER).expect("readable");
    let is_it = |header: &Header| header.kind == Kind::Entry && header.index == 1;
    let found = { findings }.find_map(|finding| match finding.expect("readable") {
        Finding::Record { offset, header, payload } if is_it(&header) => {
            Some((offset, header, payload))
        }
        Finding::Record { .. }
        | Finding::Segment(_)
        | Finding::Damage { .. }
        | Finding::End { .. } => None,
    });
    let (offset, mut header, payload) = found.expect("it was written");
    let other = vec![8; payload.len()];
    header.payload_hash = payload_hash(&other);
    let record = [header.encode().to_vec(), other].concat();
    let at = usize::try_from(offset).expect("segments are small");
    content[at..at + record.len()].copy_from_slice(&record);
    disk.put(&name, &content);
    let found = salvage(&disk, None);
    let holds = [0, 1, 2, 3].map(|index| found.holds(index, position(5, index).tag));
    assert_eq!(holds, [true, false, false, true], "either of the two may be the wrong one");
    assert_eq!(found.end, Some(Some(position(5, 3))));
    assert_eq!(found.vote, Some(Some(Vote::new(5, 2))));
}

#[test]
fn an_end_that_is_damaged_is_not_guessed() {
    let disk = log(vec![vote(5), entry(5, 0), entry(5, 1)]);
    damage(&disk, HEADER, |header| header.kind == Kind::Entry && header.index == 1);
    let found = salvage(&disk, None);
    assert_eq!((found.end, found.vote), (None, Some(Some(Vote::new(5, 2)))));
    assert!(found.forgets(), "the vote alone is no proof");
    let disk = log(vec![vote(5), entry(5, 0)]);
    disk.erase("watermark");
    let found = salvage(&disk, None);
    assert_eq!((found.end, found.vote), (None, None));
}

#[test]
fn a_last_entry_that_is_gone_is_named_by_the_next_opening() {
    let disk = log(vec![vote(5), entry(5, 0), entry(5, 1)]);
    let (wal, _) = Wal::open(Arc::new(disk.clone()), options()).expect("opens");
    wal.close().expect("closes");
    damage(&disk, HEADER, |header| header.kind == Kind::Entry && header.index == 1);
    let found = salvage(&disk, None);
    assert_eq!((found.forgets(), found.tag(1)), (false, Some(position(5, 1).tag)));
}

#[test]
fn the_end_of_a_write_in_the_wrong_place_is_not_taken_for_the_end_of_the_log() {
    let disk = log([vote(5)].into_iter().chain((0..6).map(|index| entry(5, index))).collect());
    let (mut wal, _) = Wal::open(Arc::new(disk.clone()), options()).expect("opens");
    for index in [6, 7] {
        wal.commit(vec![entry(5, index)]).expect("writes");
    }
    // Crash before the watermark covers the last entry, which is acknowledged.
    disk.kill();
    let place = |index| {
        let mut findings = inspect(Arc::new(disk.clone()), OWNER).expect("readable");
        let place = findings.find_map(|finding| {
            let Ok(Finding::Record { offset, header, .. }) = finding else { return None };
            (header.kind == Kind::Entry && header.index == index).then_some(offset)
        });
        usize::try_from(place.expect("it was written")).expect("segments are small")
    };
    let name = "segment-00000000000000000001.wal";
    let mut content = disk.content(name).expect("the log has one segment");
    content.copy_within(place(6)..place(7), place(1) + 64);
    disk.put(name, &content);
    assert_eq!(salvage(&disk, None).end, None, "entry 7 stands behind the copy of entry 6");
}

fn membership(at: LogId, configs: &[&[u64]], learners: &[u64]) -> StoredMembership {
    let ids = configs.iter().copied().flatten().chain(learners);
    let nodes: BTreeMap<u64, Address> = ids.map(|&id| (id, Address::default())).collect();
    let configs = configs.iter().map(|voters| voters.iter().copied().collect()).collect();
    StoredMembership::new(Some(at), Membership::new(configs, nodes).expect("has voters"))
}

fn standing(vote: Vote, last: LogId, newest: StoredMembership) -> Standing {
    let committed = newest.clone();
    let leaders = vec![log_id_of(0, tag_of(&last))];
    Standing { vote, purged: None, last: Some(last), leaders, committed, newest }
}

/// A log in which nothing is certain.
fn lost() -> Salvage {
    let mut salvage = salvage(&log(vec![vote(5), entry(5, 0), entry(5, 1)]), None);
    salvage.doubt();
    salvage
}

#[test]
fn who_may_have_forgotten_a_promise_waits_for_every_other_member() {
    let three = || membership(id(1, 0), &[&[1, 2, 3]], &[4]);
    let granted = Vote::new_committed(7, 2);
    let mut answers = BTreeMap::new();
    let decided = |standing: &BTreeMap<u64, Standing>| {
        // A member under repair does not count as a response, whatever it holds.
        let run = Run { first: 0, last: 9, tag: position(7, 0).tag };
        let (certain, held) = (vec![run], vec![run]);
        let remnant = Remnant { forgets: false, certain, held, snapshot: None, newest: three() };
        let answers =
            PeerResponses { standing: standing.clone(), repairing: [(3, remnant)].into() };
        decide(1, None, &lost(), &answers)
    };
    assert_eq!(decided(&answers), Decision::Ask(BTreeSet::new()));
    // A node that has just joined knows no members.
    let nobody = StoredMembership::default();
    let (purged, last, leaders) = (None, None, Vec::new());
    let (committed, newest) = (nobody.clone(), nobody);
    let newcomer = Standing { vote: Vote::new(0, 4), purged, last, leaders, committed, newest };
    answers.insert(4, newcomer);
    assert_eq!(decided(&answers), Decision::Ask(BTreeSet::new()));
    answers.remove(&4);
    answers.insert(2, standing(granted, id(7, 5), three()));
    assert_eq!(decided(&answers), Decision::Ask(BTreeSet::from([3, 4])));
    answers.insert(4, standing(granted, id(7, 3), three()));
    answers.insert(3, standing(Vote::new(8, 9), id(7, 6), three()));
    // A leader that was not asked may still count an acknowledgement that was lost here.
    assert_eq!(decided(&answers), Decision::Settle(BTreeSet::from([3])));
    answers.insert(3, standing(Vote::new(8, 3), id(7, 6), three()));
    let end = Some(position(7, 6));
    let plan = Plan { vote: Some(Vote::new(9, 1)), end, entries: Entries::Of(3) };
    assert_eq!(decided(&answers), Decision::Make(plan));
}

fn running(standing: BTreeMap<u64, Standing>) -> PeerResponses {
    PeerResponses { standing, repairing: BTreeMap::new() }
}

#[test]
fn who_knows_its_end_needs_one_member_that_has_an_entry_behind_the_damage() {
    let disk = log(vec![vote(5), entry(5, 0), entry(5, 1), entry(5, 2), entry(5, 3)]);
    damage(&disk, HEADER, |header| header.kind == Kind::Entry && header.index == 1);
    let known = salvage(&disk, None);
    let three = || membership(id(1, 0), &[&[1, 2, 3]], &[]);
    let other = standing(Vote::new_committed(6, 3), id(6, 9), three());
    let mut answers = BTreeMap::from([(3, other)]);
    let decided =
        |answers: &BTreeMap<u64, Standing>| decide(1, None, &known, &running(answers.clone()));
    assert_eq!(decided(&answers), Decision::Ask(BTreeSet::from([2])));
    let (vote, end) = (Some(Vote::new(5, 2)), Some(position(5, 3)));
    let plan = |entries| Decision::Make(Plan { vote, end, entries });
    // The missing entry's leader follows from its neighbors, without asking other members.
    let entries = Entries::Own { names: BTreeMap::new(), source: Some(2) };
    for last in [1, 2, 4] {
        answers.insert(2, standing(Vote::new_committed(6, 3), id(5, last), three()));
        assert_eq!(decided(&answers), plan(entries.clone()), "{last}");
    }
    answers.insert(2, standing(Vote::new_committed(6, 3), id(5, 0), three()));
    assert_eq!(
        decided(&answers),
        Decision::Make(Plan {
            vote: Some(Vote::new(7, 1)),
            end: Some(position(6, 9)),
            entries: Entries::Of(3),
        })
    );
    // A member that has purged the missing entry sends its snapshot, even if the rest of this log
    // was never committed.
    let mut ahead = standing(Vote::new_committed(6, 3), id(6, 9), three());
    ahead.purged = Some(id(6, 2));
    let entries = Entries::Own { names: BTreeMap::new(), source: Some(3) };
    assert_eq!(decided(&BTreeMap::from([(3, ahead)])), plan(entries));
    // A local snapshot covers the corrupt entry, so no member is needed.
    let decided = decide(1, Some(&id(5, 1)), &known, &PeerResponses::default());
    assert_eq!(decided, plan(Entries::Here));
    // The later entries here are from an older leader, or follow a different entry, and were never
    // committed.
    for term in [6, 4] {
        let decided = decide(1, Some(&id(term, 1)), &known, &PeerResponses::default());
        let end = Some(position(term, 1));
        assert_eq!(decided, Decision::Make(Plan { vote, end, entries: Entries::Here }));
    }
}

#[test]
fn members_under_repair_name_and_give_what_others_lack() {
    let operations = [vote(6), entry(5, 0), entry(5, 1), entry(6, 2), entry(6, 3)];
    let disk = |index| {
        let disk = log(operations.to_vec());
        damage(&disk, HEADER, |header| header.kind == Kind::Entry && header.index == index);
        disk
    };
    // At a leader change, the neighbors do not determine the entry's leader.
    let known = salvage(&disk(2), None);
    assert_eq!((known.tag(1), known.tag(2)), (Some(position(5, 1).tag), None));
    let other = Remains::look(Arc::new(disk(0)), OWNER).expect("readable");
    let told = Told::decode(&other.told().encode().expect("small")).expect("decodes");
    assert_eq!(told, other.told());
    let Told::Repairs(remnant) = told else { panic!("it runs not") };
    assert!(!remnant.forgets);
    let repairing = [(3, remnant)].into();
    let answers = PeerResponses { standing: BTreeMap::new(), repairing };
    let names = [(2, position(6, 2).tag)].into();
    let plan = Plan {
        vote: Some(Vote::new(6, 2)),
        end: Some(position(6, 3)),
        entries: Entries::Own { names, source: None },
    };
    assert_eq!(decide(1, None, &known, &answers), Decision::Make(plan));
    let held = |range| other.salvage.intact(range, u64::MAX).expect("readable");
    let indexes: Vec<u64> = held(1..9).into_iter().map(|((index, _), _)| index).collect();
    assert_eq!(indexes, [1, 2, 3]);
    assert_eq!(held(0..9), vec![], "the first is damaged");
    other.salvage.is_to_be_replaced();
    assert_eq!(held(1..9), vec![], "another log stands there");
}

/// Returns what is salvaged of entries 0 to 7 when these are corrupt.
fn damaged(indexes: &[u64]) -> Remains {
    // The vote after the last entry proves that no other entry follows.
    let disk = log((0..8).map(|at| entry(5, at)).chain([vote(5)]).collect());
    for index in indexes {
        damage(&disk, PAYLOAD, |header| header.kind == Kind::Entry && header.index == *index);
    }
    Remains::look(Arc::new(disk), OWNER).expect("readable")
}

fn remnant(remains: &Remains) -> Remnant {
    let Told::Repairs(remnant) = remains.told() else { panic!("it runs not") };
    remnant
}

fn gap(first: u64, last: u64) -> Gap {
    (LogIndex(first), LogIndex(last))
}

#[test]
fn entries_that_nobody_has_intact_are_named_and_no_others() {
    let here = damaged(&[1, 2, 3, 4, 7]);
    assert_eq!(here.gaps(None), [gap(1, 4), gap(7, 7)]);
    assert_eq!(here.gaps(Some(LogIndex(2))), [gap(3, 4), gap(7, 7)]);
    let other = remnant(&damaged(&[1, 3, 4, 7]));
    let mut answers =
        PeerResponses { standing: BTreeMap::new(), repairing: [(2, other.clone())].into() };
    assert_eq!(answers.lacking(None, &here.salvage), [gap(1, 1), gap(3, 4), gap(7, 7)]);
    // An entry in another member's snapshot is not lost.
    answers.repairing.insert(2, Remnant { snapshot: Some(1), ..other });
    assert_eq!(answers.lacking(None, &here.salvage), [gap(3, 4), gap(7, 7)]);
    // An entry from another leader at the same index does not count.
    let three = || membership(id(1, 0), &[&[1, 2, 3]], &[]);
    answers.standing.insert(3, standing(Vote::new(5, 2), id(4, 3), three()));
    assert_eq!(answers.lacking(None, &here.salvage), [gap(3, 4), gap(7, 7)]);
    answers.standing.insert(3, standing(Vote::new(5, 2), id(5, 3), three()));
    assert_eq!(answers.lacking(None, &here.salvage), [gap(4, 4), gap(7, 7)]);
}

#[test]
fn an_entry_is_given_up_only_by_one_that_applied_it_when_every_member_has_said_that_it_lacks_it() {
    let (here, other) = (damaged(&[2, 3]), remnant(&damaged(&[3])));
    let three = membership(id(2, 1), &[&[1, 2, 3]], &[]);
    let given_up = |applied, salvage: &Salvage, others: &[(u64, &Remnant)]| {
        let repairing = others.iter().map(|&(id, remnant)| (id, remnant.clone())).collect();
        let answers = PeerResponses { standing: BTreeMap::new(), repairing };
        to_give_up((1, &three), (None, applied), salvage, &answers)
    };
    let (applied, both) = (position(5, 3), [(2, &other), (3, &other)]);
    assert_eq!(given_up(applied, &here.salvage, &both), [gap(3, 3)]);
    assert_eq!(given_up(applied, &here.salvage, &both[..1]), [], "node 3 may have it");
    assert_eq!(given_up(position(5, 2), &here.salvage, &both), [], "nobody knows what it did");
    assert_eq!(given_up(position(4, 3), &here.salvage, &both), [], "a state of another log");
    assert_eq!(given_up(position(5, 8), &here.salvage, &both), [], "a state beyond its log");
    let mut forgetful = Arc::into_inner(damaged(&[3]).salvage).expect("nobody shares it");
    forgetful.vote = None;
    assert_eq!(given_up(applied, &forgetful, &both), [], "it could not start");
    let mut removing = Arc::into_inner(damaged(&[3]).salvage).expect("nobody shares it");
    removing.membership = Some(membership(id(5, 6), &[&[1, 2]], &[]));
    assert_eq!(given_up(applied, &removing, &both[..1]), [], "its removal may not be committed");
    for (at, expected) in [(id(1, 0), vec![gap(3, 3)]), (id(5, 6), vec![])] {
        let knowing = Remnant { newest: membership(at, &[&[1, 2, 3]], &[4]), ..other.clone() };
        let found = given_up(applied, &here.salvage, &[(2, &other), (3, &knowing)]);
        assert_eq!(found, expected, "node 4 was removed, or came later: {at}");
    }
}

/// Members under repair that report their salvaged entries, but send none of them.
struct Withholding(Remnant);

fn silence<T>() -> Result<T, Unanswered> {
    Err(Unanswered { reason: "its link breaks".into() })
}

impl RepairPeers for Withholding {
    async fn standing(&self, _: &LeaderHint) -> Result<Told, Unanswered> {
        Ok(Told::Repairs(self.0.clone()))
    }

    async fn entries(
        &self,
        _: &LeaderHint,
        _: Range<LogIndex>,
    ) -> Result<Vec<RaftEntry>, Unanswered> {
        silence()
    }

    async fn snapshot(&self, _: &LeaderHint, _: LogIndex, _: &Path) -> Result<(), Unanswered> {
        silence()
    }
}

/// Returns the state of one of three members after applying entries 0 to 3. The last two have rows.
fn state_with_rows() -> Arc<MemoryStore> {
    let three = membership(id(5, 0), &[&[1, 2, 3]], &[]).membership().clone();
    let commands = [register(), inline(first_dataset(), 1), inline(first_dataset(), 2)];
    let frames =
        [Frame::blank().with_membership(three)].into_iter().chain(commands.map(Frame::command));
    let store = Arc::new(MemoryStore::new());
    for (index, payload) in (0..).zip(frames) {
        apply_again(&*store, &[RaftEntry { log_id: id(5, index), payload }]).expect("applies");
    }
    store
}

#[tokio::test]
async fn a_repair_names_the_entry_that_its_state_must_carry_and_writes_that_state_once() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let salvage = damaged(&[2, 3]).salvage;
    let log = DamagedLog {
        damage: salvage.damage[0].clone(),
        options: options(),
        snapshots_dir: dir.path().to_owned(),
        members: (1..=3).map(|node| LeaderHint { node, address: String::new() }).collect(),
        state: Some(state_with_rows()),
    };
    let snapshots = Snapshots::open(dir.path()).expect("opens");
    let repair = Repair { log, snapshots, salvage, newest: None, lacked: None };
    let places = DirectoryPlaces::settle(&dir.path().join("wal")).expect("settles");
    let peers = Withholding(remnant(&damaged(&[3])));
    let (sender, mut steps) = tokio::sync::mpsc::channel(2);
    let tell = |step| {
        let was_written = std::fs::remove_file(dir.path().join("building.tmp")).is_ok();
        sender.try_send((step, was_written)).expect("each is taken before the next");
    };
    let told = tokio::select! {
        ended = repair.run(&places, &peers, &tell) => panic!("{ended:?}"),
        told = async { [steps.recv().await, steps.recv().await] } => told,
    };
    let waits = |was_written| Some((RepairStep::WaitsForEntry(LogIndex(2)), was_written));
    assert_eq!(told, [waits(true), waits(false)]);
}

#[tokio::test]
async fn an_entry_that_was_lacked_and_is_lost_or_intact_here_keeps_no_snapshot_from_being_made() {
    for (indexes, lost) in [(&[2, 3][..], gap(2, 3)), (&[3], gap(3, 3))] {
        let dir = tempfile::tempdir().expect("temporary directory");
        let snapshots = Snapshots::open(dir.path()).expect("opens");
        let rows = inline(first_dataset(), 1).as_bytes().clone();
        let intact =
            Operation::Append { stream: STREAM, index: 2, tag: position(5, 2).tag, payload: rows };
        let disk = log(vec![entry(5, 0), entry(5, 1), intact, entry(5, 3), vote(5)]);
        for index in indexes {
            damage(&disk, PAYLOAD, |header| header.kind == Kind::Entry && header.index == *index);
        }
        let (state, salvage) = (state_with_rows(), Arc::new(salvage(&disk, None)));
        let (applied, lost, lacked) = (position(5, 3), vec![lost], Some(LogIndex(2)));
        let bridge = Bridge { state, applied, lost, salvage, sources: Vec::new(), lacked };
        let peers = Withholding(remnant(&damaged(&[3])));
        assert_eq!(bridge.run(&peers, &snapshots).await.expect("the disk works"), None);
        assert_eq!(snapshots.current().and_then(|made| made.last_log_id()), Some(id(5, 3)));
    }
}

#[test]
fn what_a_member_under_repair_says_has_its_golden_bytes() {
    let newest = membership(id(1, 0), &[&[1]], &[]);
    let told = Told::Repairs(Remnant { snapshot: Some(1), newest, ..remnant(&damaged(&[7])) });
    let bytes = told.encode().expect("small");
    let numbers = |numbers: &[u64]| numbers.iter().flat_map(|it| it.to_le_bytes()).collect();
    let parts: [Vec<u8>; 6] = [
        // The version; `forgets` is false.
        vec![3, 0, 0],
        // One certain run and one intact run: term, leader, first and last index.
        numbers(&[1, 5, 2, 0, 7, 1, 5, 2, 0, 6]),
        // Its snapshot.
        vec![1],
        numbers(&[1]),
        // The membership's log ID, one set of one voter, and one node with an empty address.
        vec![1],
        numbers(&[1, 2, 0, 1, 1, 1, 1, 1, 0]),
    ];
    assert_eq!(bytes, parts.concat());
    assert_eq!(Told::decode(&bytes), Ok(told));
}

#[test]
fn members_that_wait_for_each_other_name_a_new_cluster_only_where_no_majority_runs() {
    let check = |configs: &[&[u64]], nodes: &[u64], expected: WayOut| {
        let told = membership(id(1, 0), configs, &[9]);
        let answer = |node: &u64| (*node, standing(Vote::new(7, 3), id(7, 5), told.clone()));
        let answers = running(nodes.iter().map(answer).collect());
        assert_eq!(answers.way_out(), expected, "{nodes:?} of {configs:?}");
    };
    check(&[&[1, 2, 3, 4, 5]], &[3, 4, 5], WayOut::Remove);
    check(&[&[1, 2, 3]], &[2, 3], WayOut::Remove);
    check(&[&[1, 2, 3, 4]], &[3, 4, 9], WayOut::Recover);
    check(&[&[3, 4, 5], &[1, 2, 3]], &[3, 4, 5], WayOut::Recover);
    check(&[&[1, 2, 3]], &[], WayOut::Restore);
}

#[test]
fn who_was_a_majority_alone_or_is_no_member_is_refused() {
    let check = |configs: &[&[u64]], expected: fn(&Decision) -> bool| {
        let told = membership(id(1, 0), configs, &[9]);
        let answer = |node| (node, standing(Vote::new(7, node), id(7, 5), told.clone()));
        let answers = [2, 3, 9].map(answer).into();
        let decided = decide(1, None, &lost(), &running(answers));
        assert!(expected(&decided), "{configs:?}: {decided:?}");
    };
    let alone =
        |decision: &Decision| matches!(decision, Decision::Refuse(Irreparable::Alone { .. }));
    check(&[&[1]], alone);
    check(&[&[1, 2, 3], &[1]], alone);
    check(&[&[1], &[1, 2]], |decision| matches!(decision, Decision::Make(_)));
    check(&[&[2, 3]], |decision| {
        matches!(decision, Decision::Refuse(Irreparable::Removed { node: 1 }))
    });
}

#[test]
fn a_standing_travels_whole_and_knows_the_tags_of_its_log() {
    let told = membership(id(1, 0), &[&[1, 2], &[2, 3]], &[4]);
    let mut sent = standing(Vote::new_committed(7, 2), id(7, 9), told);
    sent.purged = Some(id(3, 2));
    sent.leaders = vec![id(3, 3), id(6, 5), id(7, 8)];
    let found = Standing::decode(&sent.encode().expect("small")).expect("decodes");
    assert_eq!(found, sent);
    let terms: Vec<Option<u64>> = { 1..11 }
        .map(|index| found.tag(index).map(|tag| log_id_of(index, tag).leader_id.term))
        .collect();
    let three = [Some(3), Some(3), Some(3)];
    let expected = [&[None][..], &three, &[Some(6); 3], &[Some(7); 2], &[None]].concat();
    assert_eq!(terms, expected);
}

#[test]
fn a_crash_at_any_step_of_an_exchange_leaves_the_damaged_log_or_the_new_one() {
    let write = |path: &Path, what: &str| {
        alluvium_stdx::durable::create_dir_all(path).expect("made");
        alluvium_stdx::durable::write(&path.join("what"), what.as_bytes()).expect("written");
    };
    let steps: [(&[(&str, &str)], &str); 5] = [
        (&[("wal", "old")], "old"),
        (&[("wal", "old"), ("wal.repairing", "half")], "old"),
        (&[("wal", "old"), ("wal.repaired", "new")], "new"),
        (&[("damaged-log.1", "old"), ("wal.repaired", "new")], "new"),
        (&[("damaged-log.1", "old"), ("wal", "new")], "new"),
    ];
    for (there, expected) in steps {
        let dir = tempfile::tempdir().expect("temporary directory");
        there.iter().for_each(|(name, what)| write(&dir.path().join(name), what));
        let log = dir.path().join("wal");
        let places = DirectoryPlaces::settle(&log).expect("settles");
        let found = std::fs::read_to_string(log.join("what")).expect("there is a log");
        assert_eq!(found, expected, "{there:?}");
        let left = std::fs::read_dir(dir.path()).expect("lists").count();
        assert_eq!(left, if expected == "new" { 2 } else { 1 }, "{there:?}");
        // After three more swaps, the newest two corrupt logs are kept.
        for _ in 0..3 {
            places.begin().expect("begins");
            places.exchange().expect("exchanges");
        }
        assert_eq!(std::fs::read_dir(dir.path()).expect("lists").count(), 3);
    }
}
