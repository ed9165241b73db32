//! Which lines of a node's log are no surprise, each with what must have been done, to whom, and the reason.
//!
//! Must not explain a line by a fault of another node or another time. Invariant: a panic is never explained.

use std::collections::{BTreeMap, BTreeSet};

mod libraries;

use self::libraries::THEIRS;
use super::troubles::{Trouble, Troubles, What};
use super::{NodeId, earlier_wording};
use crate::mode::Family;
use crate::wire;

/// To whom it must have been done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reach {
    /// To the node that says it, then or shortly before.
    Here,
    /// To the disk of the node that says it, however long before: damage is met when it is read.
    Disk,
    /// To the node that says it, to the one that it names, or to the link between them; to anybody, if it names nobody.
    Between,
    /// To anybody: when somebody is lost, another one leads, and everybody learns of it.
    Cluster,
    /// To nobody.
    Nobody,
}

/// A line that is no surprise.
struct Allowed {
    /// What it contains.
    sign: &'static str,
    /// What explains it, if it was done to those that `reach` says.
    by: &'static [What],
    reach: Reach,
    /// Why it is no surprise.
    reason: &'static str,
}

use Reach::{Between, Cluster, Disk, Here, Nobody};
use What::{Away, Did};

/// Whatever ends a process, cuts it off from others, or keeps it from answering in time.
const ANY_LOSS: &[What] = &[
    Away,
    Did(Family::Kill),
    Did(Family::Pause),
    Did(Family::Partition),
    Did(Family::Wire),
    Did(Family::Powercut),
    Did(Family::Bitflip),
    Did(Family::FsyncFail),
    Did(Family::FsyncLie),
    Did(Family::Eio),
    Did(Family::Strace),
    Did(Family::Device),
    Did(Family::Enospc),
    Did(Family::Slowdisk),
    Did(Family::Clock),
    Did(Family::Membership),
    Did(Family::Upgrade),
    Did(Family::Bucket),
    Did(Family::Resource),
];

/// Whatever ends a process without warning.
const CRASH: &[What] = &[
    Did(Family::Kill),
    Did(Family::Powercut),
    Did(Family::FsyncFail),
    Did(Family::FsyncLie),
    Did(Family::Eio),
    Did(Family::Strace),
    Did(Family::Device),
    Did(Family::Enospc),
    Did(Family::Resource),
];

/// Whatever lets a call on a file fail. A power cut does: calls fail between the cut and the end of the process.
const FAILED_CALL: &[What] = &[
    Did(Family::FsyncFail),
    Did(Family::Eio),
    Did(Family::Strace),
    Did(Family::Device),
    Did(Family::Enospc),
    Did(Family::Powercut),
];

/// Whatever makes a disk or an object store fail a request.
const FAILED_STORAGE: &[What] = &[
    Did(Family::Enospc),
    Did(Family::FsyncFail),
    Did(Family::Eio),
    Did(Family::Strace),
    Did(Family::Device),
    Did(Family::Powercut),
    Did(Family::Slowdisk),
    Did(Family::Objstore),
    Did(Family::Bucket),
];

const fn allowed(
    sign: &'static str,
    (reach, by): (Reach, &'static [What]),
    reason: &'static str,
) -> Allowed {
    Allowed { sign, by, reach, reason }
}

/// Whatever takes from a log what its node had acknowledged.
const LOST_RECORDS: &[What] =
    &[Did(Family::Bitflip), Did(Family::FsyncLie), Did(Family::Strace), Did(Family::Device)];

/// What the program says itself.
const OURS: &[Allowed] = &[
    allowed(
        "Input/output error",
        (Here, FAILED_CALL),
        "the error that was injected, as whoever met it says it",
    ),
    allowed(
        "is read-only after a failed fsync",
        (Here, FAILED_CALL),
        "what a failed sync of a bucket's directory must lead to, until the next start",
    ),
    allowed(
        "Read-only file system",
        (Here, &[Did(Family::Device)]),
        "what the kernel makes of a device whose journal failed",
    ),
    allowed(
        "an earlier write or flush failed",
        (Here, FAILED_CALL),
        "what a failed write of the metadata must lead to",
    ),
    allowed(
        "The operation lacked the necessary privileges",
        (Here, &[Did(Family::Clock)]),
        "a store of S3 refuses what was signed by a clock that is far off",
    ),
    allowed(
        "could not connect to peer",
        (Between, ANY_LOSS),
        "a peer that does not run or is cut off cannot be called",
    ),
    allowed("could not connect to the leader", (Between, ANY_LOSS), "the same, of the leader"),
    allowed(
        "rejected a replication stream",
        (Cluster, ANY_LOSS),
        "a leader of an earlier term learns of the next one by it",
    ),
    allowed(
        "found while opening the log",
        (Here, CRASH),
        "a crash leaves a torn tail, which is cut with a notice",
    ),
    allowed(
        "found while opening the log",
        (Disk, &[Did(Family::Bitflip)]),
        "damage is found, and repaired from a peer",
    ),
    allowed(
        "the log is corrupt",
        (Disk, LOST_RECORDS),
        "it is named, and repaired from the others",
    ),
    allowed("repaired the corrupt log", (Disk, LOST_RECORDS), "it was"),
    allowed(
        "could not repair the corrupt log",
        (Disk, LOST_RECORDS),
        "a node that was removed or alone has nobody to ask",
    ),
    allowed(
        "could not fetch entries from a member",
        (Cluster, ANY_LOSS),
        "who is asked for a repair may be lost",
    ),
    allowed("snapshot from a member", (Cluster, ANY_LOSS), "who is asked for a repair may be lost"),
    allowed(
        "peer request denied",
        (Cluster, &[Did(Family::Membership)]),
        "a member that was removed goes on calling until it is stopped",
    ),
    allowed(
        "leadership transfer failed",
        (Here, &[Away]),
        "a leader that stops while it has no majority finds nobody: at the end of a run they all stop",
    ),
    allowed(
        "the log is poisoned by",
        (Here, FAILED_CALL),
        "what a failed sync must lead to, as openraft and the engine repeat it",
    ),
    allowed(
        "the node stopped unexpectedly",
        (Here, FAILED_CALL),
        "what a failed sync or a damaged store must lead to",
    ),
    allowed(
        "the node stopped unexpectedly",
        (Disk, &[Did(Family::Bitflip)]),
        "the same, of damage that is met later",
    ),
    allowed(
        "stopping the Raft node after a fatal error",
        (Here, FAILED_CALL),
        "the same, as consensus says it",
    ),
    allowed(
        "stopping the Raft node after a fatal error",
        (Disk, &[Did(Family::Bitflip)]),
        "the same, of damage that is met later",
    ),
    allowed(
        "the metadata is corrupt",
        (Disk, &[Did(Family::Bitflip), Did(Family::Device)]),
        "damage that is met in use is named; a store that cannot be read is built anew too",
    ),
    allowed(
        "the metadata store is corrupt",
        (Disk, &[Did(Family::Bitflip), Did(Family::Device)]),
        "damage is set aside at a start, and named; a store that cannot be read is built anew too",
    ),
    allowed(
        "data file is corrupt, moving it aside",
        (Disk, &[Did(Family::Bitflip), Did(Family::Device), Did(Family::Powercut)]),
        "a member replaces what it finds damaged",
    ),
    allowed(
        "repaired a corrupt data file",
        (Disk, &[Did(Family::Bitflip), Did(Family::Device), Did(Family::Powercut)]),
        "it did",
    ),
    allowed(
        "a peer's copy of a data file does not match",
        (Cluster, &[Did(Family::Bitflip), Did(Family::Device)]),
        "a damaged copy that its owner has not met yet is given to nobody",
    ),
    allowed(
        "disk is full, pausing apply",
        (Here, &[Did(Family::Enospc), Did(Family::Device)]),
        "a full disk keeps a node from applying, and ends it no more",
    ),
    allowed(
        "is not on a majority of the voters yet",
        (Cluster, ANY_LOSS),
        "the others cannot make a file",
    ),
    allowed("rebuilt a corrupt snapshot", (Disk, &[Did(Family::Bitflip)]), "it is replaced"),
    allowed("replaced a corrupt snapshot", (Disk, &[Did(Family::Bitflip)]), "it is replaced"),
    allowed("the snapshot is corrupt", (Disk, &[Did(Family::Bitflip)]), "a member gives one"),
    allowed(
        "reopening the node",
        (Disk, &[Did(Family::Bitflip), Did(Family::Device)]),
        "that repairs what was found damaged in use",
    ),
    allowed(
        "moved a corrupt snapshot aside",
        (Disk, &[Did(Family::Bitflip)]),
        "the same, of a snapshot",
    ),
    allowed(
        "scrub found corruption",
        (Disk, &[Did(Family::Bitflip), Did(Family::Objstore)]),
        "it looked",
    ),
    allowed(
        "scrub could not read a data file",
        (Here, &[Did(Family::Objstore)]),
        "it lies in a store that did not answer",
    ),
    allowed(
        "is missing or corrupt",
        (Here, &[Did(Family::Objstore)]),
        "a call that failed because an object was damaged; where none was, its answer is an anomaly",
    ),
    allowed(
        "compaction aborted",
        (Here, &[Did(Family::Objstore)]),
        "what it reads was damaged, and nothing was changed",
    ),
    allowed(
        "shutdown grace period expired",
        (Here, &[Away]),
        "calls that wait for a majority are cut off by a stop",
    ),
    allowed(
        "No space left on device",
        (Here, &[Did(Family::Enospc)]),
        "the error of a full disk, as whoever met it says it; whether the node may end for it is judged by itself",
    ),
    allowed(
        "could not list the missing data files",
        (Cluster, ANY_LOSS),
        "files come from peers, and these were gone",
    ),
    allowed(
        " has been purged\"",
        (Cluster, ANY_LOSS),
        "a node that was given a snapshot has a file from a peer, and that was gone",
    ),
    allowed(
        "the outcome of the write is unknown",
        (Cluster, ANY_LOSS),
        "whoever led when it was proposed was lost; the job is done again",
    ),
    allowed("no leader with a quorum is available", (Cluster, ANY_LOSS), "the same"),
    allowed(
        "is waiting for another file of its table",
        (Cluster, ANY_LOSS),
        "files come from peers, and these were gone",
    ),
    allowed(
        "RequestTimeTooSkewed",
        (Here, &[Did(Family::Clock)]),
        "a store of S3 refuses whoever has a clock that is 15 minutes off",
    ),
    allowed(
        "reason=\"this node was shut down\"",
        (Here, &[Away]),
        "a job that a stop cut off is done after the next start",
    ),
    allowed("will try again", (Here, FAILED_STORAGE), "a background job whose disk or store fails"),
    allowed("could not list the planned data files", (Here, FAILED_STORAGE), "the same"),
    allowed("could not list the missing data files", (Here, FAILED_STORAGE), "the same"),
    allowed("could not resolve data file candidates", (Here, FAILED_STORAGE), "the same"),
    allowed("a periodic job failed", (Here, FAILED_CALL), "the same"),
    allowed(
        "a majority of the voters cannot connect to this leader",
        (Here, &[Did(Family::Partition), Did(Family::Wire)]),
        "it transfers leadership",
    ),
    allowed(
        "this leader has no quorum, and is quiet",
        (Cluster, ANY_LOSS),
        "it stops sending to the members that it still reaches, because it lost the others",
    ),
    allowed(
        "this leader cannot reach a bucket that other members reach",
        (Here, &[Did(Family::Bucket), Did(Family::Clock)]),
        "it transfers leadership; S3 refuses a request that a wrong clock signed",
    ),
    allowed(
        "a member's data file is corrupt",
        (Cluster, &[Did(Family::Bitflip), Did(Family::Device)]),
        "a corrupt copy is not adopted",
    ),
];

/// A line that somebody has to look at, unless it is explained.
#[derive(Debug, Clone, Copy)]
pub(super) struct Line<'a> {
    pub(super) node: NodeId,
    pub(super) at_ns: u64,
    pub(super) text: &'a str,
}

/// Whether a line is a warning, an error or a panic.
pub(super) fn is_noteworthy(line: &str) -> bool {
    line.contains(" WARN ") || line.contains(" ERROR ") || line.contains("panicked at")
}

/// Returns the sign by which the line is no surprise, and why; nothing when it is one. `places` says where each member is or
/// was.
pub(super) fn explanation(
    line: &Line<'_>,
    troubles: &Troubles,
    places: &BTreeMap<u64, NodeId>,
) -> Option<(&'static str, &'static str)> {
    if line.text.contains("panicked at") {
        return None;
    }
    let rules =
        OURS.iter().chain(THEIRS).filter(|rule| earlier_wording::contains(line.text, rule.sign));
    { rules }.find(|rule| is_met(rule, line, troubles, places)).map(|rule| (rule.sign, rule.reason))
}

fn is_met(
    rule: &Allowed,
    line: &Line<'_>,
    troubles: &Troubles,
    places: &BTreeMap<u64, NodeId>,
) -> bool {
    let Line { node, at_ns, text } = *line;
    let is_cause = |trouble: &&Trouble| rule.by.contains(&trouble.what);
    let mut now = troubles.at(at_ns).filter(is_cause);
    match rule.reach {
        Nobody => true,
        Cluster => now.next().is_some(),
        Here => now.any(|trouble| trouble.touches(node)),
        Disk => troubles.to_disk(node, at_ns).any(|trouble| is_cause(&trouble)),
        Between => {
            let others = named(text, places);
            let is_between =
                |trouble: &Trouble| others.iter().any(|other| trouble.is_between(node, *other));
            now.any(|trouble| others.is_empty() || is_between(trouble))
        }
    }
}

/// What stands before the id of a member.
const MEMBER: [&str; 5] = ["node=", "target=", "target: ", "from=", "->"];

/// Returns the places that a line names, by a member or by an address.
fn named(text: &str, places: &BTreeMap<u64, NodeId>) -> BTreeSet<NodeId> {
    let members = MEMBER.iter().flat_map(|sign| numbers_after(text, sign));
    let members = members.filter_map(|member| places.get(&member).copied());
    let is_named = |place: &&NodeId| text.contains(&format!("{}:", wire::address(place.0)));
    members.chain(places.values().filter(is_named).copied()).collect()
}

/// Returns the numbers that stand behind a sign.
fn numbers_after<'a>(text: &'a str, sign: &'a str) -> impl Iterator<Item = u64> + 'a {
    text.match_indices(sign).filter_map(|(at, sign)| {
        let rest = text.get(at + sign.len()..)?;
        let rest = rest.strip_prefix("Some(").unwrap_or(rest);
        let end = rest.find(|sign: char| !sign.is_ascii_digit()).unwrap_or(rest.len());
        rest.get(..end)?.parse().ok()
    })
}

#[cfg(test)]
mod tests {
    use super::super::troubles::Until;
    use super::*;

    const ONE: NodeId = NodeId(1);
    const TWO: NodeId = NodeId(2);
    const THREE: NodeId = NodeId(3);

    fn places() -> BTreeMap<u64, NodeId> {
        BTreeMap::from([(1, ONE), (2, TWO), (3, THREE), (4, TWO)])
    }

    fn is_explained(troubles: &Troubles, (node, at_ns): (NodeId, u64), text: &str) -> bool {
        assert!(is_noteworthy(text), "{text}");
        explanation(&Line { node, at_ns, text }, troubles, &places()).is_some()
    }

    fn one(what: What, node: NodeId) -> Troubles {
        let mut troubles = Troubles::default();
        troubles.begin(Trouble::new(what, vec![node], 100, Until::Now));
        troubles.settled(200);
        troubles
    }

    const LATE: u64 = 100_000_000_000;

    #[test]
    fn a_line_is_explained_by_what_was_done_to_that_node_at_that_time_alone() {
        let text = "2026-01-01T00:00:00Z ERROR alluvium: sync a segment: Input/output error";
        let troubles = one(Did(Family::Eio), ONE);
        assert!(is_explained(&troubles, (ONE, 150), text));
        assert!(!is_explained(&troubles, (TWO, 150), text), "of another node");
        assert!(!is_explained(&troubles, (ONE, 99), text), "before it");
        assert!(!is_explained(&troubles, (ONE, LATE), text), "long after it");
        assert!(!is_explained(&one(Did(Family::Pause), ONE), (ONE, 150), text), "another fault");
    }

    #[test]
    fn a_peer_that_is_named_may_be_the_one_that_was_away() {
        let text = "2026-01-01T00:00:00Z  WARN alluvium_peer::network: could not connect to peer node=4 reason";
        let troubles = one(Away, TWO);
        assert!(is_explained(&troubles, (ONE, 150), text), "member 4 is at the second place");
        assert!(!is_explained(&troubles, (ONE, 150), &text.replace("node=4", "node=3")));
        let mut cut = Troubles::default();
        let mut trouble =
            Trouble::new(Did(Family::Partition), vec![ONE, TWO, THREE], 100, Until::Now);
        trouble.links = vec![(3, 1), (1, 3)];
        cut.begin(trouble);
        assert!(!is_explained(&cut, (ONE, 150), text), "that link was whole");
        assert!(is_explained(&cut, (ONE, 150), &text.replace("node=4", "node=3")));
    }

    #[test]
    fn damage_explains_a_line_as_long_as_its_disk_is_there() {
        let text = "2026-01-01T00:00:00Z ERROR alluvium_engine::integrity::reopen: the metadata is corrupt";
        let mut troubles = one(Did(Family::Bitflip), TWO);
        assert!(is_explained(&troubles, (TWO, LATE), text));
        assert!(!is_explained(&troubles, (ONE, LATE), text));
        troubles.renewed(TWO, LATE);
        assert!(!is_explained(&troubles, (TWO, LATE + 1), text));
    }

    #[test]
    fn a_panic_is_never_explained() {
        let panic = "thread 'raft' panicked at raft/src/node.rs: will try again";
        assert!(!is_explained(&one(Did(Family::Enospc), ONE), (ONE, 150), panic));
    }

    #[test]
    fn members_are_named_by_their_ids_and_by_their_addresses() {
        let check = |text: &str, expected: &[NodeId]| {
            let found: Vec<NodeId> = named(text, &places()).into_iter().collect();
            assert_eq!(found, expected, "{text}");
        };
        check("HeartbeatWorker(id=1, target=3) failed to send a heartbeat", &[THREE]);
        check("timeout after 187.5ms when Vote 1->2, target: 2", &[TWO]);
        check("rejected a replication stream from=Some(4)", &[TWO]);
        check("ConnectError(\"tcp connect error\", 10.77.0.3:7172, Os { code: 111 })", &[THREE]);
        check("Unreachable node: 7 of 12", &[]);
    }

    #[test]
    fn a_line_that_names_nobody_may_be_about_anybody() {
        let text = " WARN openraft::replication: ReplicationCore recv RPCError: broken pipe";
        let troubles = one(Did(Family::Kill), TWO);
        assert!(is_explained(&troubles, (ONE, 150), text));
        assert!(!is_explained(&troubles, (ONE, LATE), text));
        let late = " WARN openraft: HeartbeatWorker(id=1, target=2) failed to send a heartbeat: Err(Elapsed(()))";
        assert!(is_explained(&troubles, (ONE, LATE), late), "a busy machine is enough");
    }

    #[test]
    fn a_line_of_an_earlier_release_is_explained_by_the_same_rule() {
        let text = " WARN alluvium_peer::network: a peer cannot be called node=4";
        assert!(is_explained(&one(Away, TWO), (ONE, 150), text));
        assert!(!is_explained(&one(Away, THREE), (ONE, 150), text));
        for (now, _) in earlier_wording::EARLIER {
            assert!(OURS.iter().any(|rule| rule.sign == *now), "no rule matches {now:?}");
        }
    }

    #[test]
    fn every_rule_says_why() {
        let mut rules = OURS.iter().chain(THEIRS);
        assert!(rules.all(|rule| !rule.reason.is_empty() && rule.sign.len() > 10));
    }
}
