//! The log as a witness: the index of each write, by the name that its client gave it.
//!
//! Each node keeps only the end of its log: what one has purged, or cannot show because it is down
//! or new, is known from another. Every acknowledged write must be in the log at the reported index
//! and nowhere else, and an entry that one node has committed is the same on every node, for ever.
//! An entry does not imply an effect, because apply may have rejected it. A log with a part that no
//! node has shown proves nothing.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry as Slot;

use alluvium_checker::configs::Config;
use alluvium_checker::{Call, History};
use alluvium_proto::v1::LogRecord;
use serde::Serialize;

use crate::recorder::{Ending, Trace};
use crate::workloads::Workload;

/// The first entry that a client may ask for: the one before it founds the cluster.
pub(crate) const FIRST: u64 = 1;

/// The kind of entries that say who votes.
const MEMBERSHIP: &str = "membership";

/// The first and the last index of a part of the log.
pub(crate) type Span = (u64, u64);

/// What an entry is, on whichever node and whenever it is read.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Entry {
    kind: String,
    actor: Option<String>,
    /// The session and the number in it.
    session: Option<(u64, u64)>,
    /// Who votes, of an entry that changes it.
    members: Option<String>,
    proposed_at_ms: Option<u64>,
    rows: Option<u64>,
    bytes: u64,
}

/// What one node has shown of its log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Shown {
    /// Where it is to be read on.
    #[serde(skip)]
    next: u64,
    /// The last entry that it showed.
    pub(crate) last: u64,
    /// How many entries it showed; those that are read again at the end count again.
    pub(crate) entries: u64,
    /// What it had no more, or never had because it was given a snapshot, when it was asked for it.
    pub(crate) missing: Vec<Span>,
}

/// What the logs of all nodes said, at any time.
#[derive(Debug, Default)]
pub(crate) struct Witness {
    /// By index, with the node that showed it first.
    entries: BTreeMap<u64, (u64, Entry)>,
    nodes: BTreeMap<u64, Shown>,
    /// Entries that were told in two ways.
    pub(crate) changed: Vec<String>,
    /// Whether every member showed its log up to the end of the run: what is behind the last entry is nowhere then.
    pub(crate) has_end: bool,
}

impl Witness {
    /// The first and the last entry that was read.
    pub(crate) fn span(&self) -> Option<Span> {
        let (first, last) = (self.entries.first_key_value()?, self.entries.last_key_value()?);
        Some((*first.0, *last.0))
    }

    /// What nobody showed, of all up to the last entry that somebody did.
    pub(crate) fn gaps(&self) -> Vec<Span> {
        let (mut gaps, mut expected) = (Vec::new(), FIRST);
        for index in self.entries.keys() {
            if expected < *index {
                gaps.push((expected, index - 1));
            }
            expected = index + 1;
        }
        if self.entries.is_empty() {
            gaps.push((FIRST, FIRST));
        }
        gaps
    }

    pub(crate) fn is_whole(&self) -> bool {
        self.gaps().is_empty()
    }

    /// What each node has shown.
    pub(crate) fn nodes(&self) -> &BTreeMap<u64, Shown> {
        &self.nodes
    }

    /// The indexes of each name.
    pub(crate) fn places(&self) -> BTreeMap<String, Vec<u64>> {
        let mut places = BTreeMap::<String, Vec<u64>>::new();
        for (index, (_, entry)) in &self.entries {
            // Parts of a long append and the clean-up behind a drop are no writes of their own.
            let is_write = !matches!(entry.kind.as_str(), "stage" | "expire");
            if let Some(actor) = entry.actor.as_ref().filter(|_| is_write) {
                places.entry(actor.clone()).or_default().push(*index);
            }
        }
        places
    }

    /// The sets of voters, one after another, and what of an entry could not be read.
    pub(crate) fn configs(&self) -> (Vec<Config>, Vec<String>) {
        let (mut configs, mut unread) = (Vec::new(), Vec::new());
        for (index, (_, entry)) in &self.entries {
            let Some(words) = &entry.members else { continue };
            match Config::parse(*index, words) {
                Some(config) => configs.push(config),
                None => unread.push(format!("the members at index {index} are {words:?}")),
            }
        }
        (configs, unread)
    }

    /// Describes the first entry whose time is later than `time_ms`. Log time follows such an entry.
    pub(crate) fn stamped_after(&self, time_ms: u64) -> Option<String> {
        self.entries.iter().find_map(|(index, (_, entry))| {
            let ahead_ms = entry.proposed_at_ms.filter(|it| time_ms < *it)? - time_ms;
            Some(format!("the entry at index {index} is stamped {ahead_ms} ms in the future"))
        })
    }

    /// Whether nothing can be said of an index: nobody showed it, and it may be there. That is told as a gap, or as a
    /// log that was not read.
    fn is_unknown(&self, index: u64) -> bool {
        let is_behind = self.span().is_none_or(|(_, last)| last < index);
        let is_behind_end = is_behind && self.has_end;
        !is_behind_end && !self.entries.contains_key(&index)
    }

    /// Where a node's log is to be read on.
    pub(crate) fn next_of(&self, node: u64) -> u64 {
        self.nodes.get(&node).map_or(FIRST, |shown| shown.next)
    }

    /// Lets a node's log be read from its beginning again.
    pub(crate) fn begin_again(&mut self, node: u64) {
        if let Some(shown) = self.nodes.get_mut(&node) {
            shown.next = FIRST;
        }
    }

    /// Takes what a node answered when it was asked for its log from [`Witness::next_of`] on. Says whether that was
    /// anything new: its log may go on behind it.
    pub(crate) fn take_page(&mut self, node: u64, mut records: Vec<LogRecord>) -> bool {
        let next = self.next_of(node);
        records.retain(|record| next <= record.index);
        let (Some(first), Some(last)) = (records.first(), records.last()) else { return false };
        let (first, last) = (first.index, last.index);
        let new = || Shown { next: FIRST, last: FIRST - 1, entries: 0, missing: Vec::new() };
        let shown = self.nodes.entry(node).or_insert_with(new);
        if shown.last + 1 < first {
            shown.missing.push((shown.last + 1, first - 1));
        }
        shown.entries += u64::try_from(records.len()).unwrap_or(0);
        (shown.next, shown.last) = (last + 1, shown.last.max(last));
        records.into_iter().for_each(|record| self.take(node, record));
        true
    }

    fn take(&mut self, node: u64, record: LogRecord) {
        let LogRecord { index, kind, actor, session, proposed_at_ms, rows, bytes, detail, .. } =
            record;
        let members = (kind == MEMBERSHIP).then_some(detail);
        let session = session.map(|session| (session.id, session.sequence));
        let told = Entry { kind, actor, session, members, proposed_at_ms, rows, bytes };
        match self.entries.entry(index) {
            Slot::Vacant(slot) => {
                slot.insert((node, told));
            }
            Slot::Occupied(known) if known.get().1 == told => {}
            Slot::Occupied(known) => {
                let (other, known) = known.get();
                self.changed.push(format!(
                    "node {node} has {told:?} at index {index}, where node {other} had {known:?} committed"
                ));
            }
        }
    }
}

/// Returns what acknowledged writes the log contradicts, with the time of the answer.
pub(crate) fn contradictions(witness: &Witness, traces: &[Trace]) -> Vec<(u64, String)> {
    let (mut found, all) = (Vec::new(), witness.places());
    for trace in traces {
        let (Some(tag), Ending::Ok, Some(index)) = (&trace.tag, trace.ending, trace.index) else {
            continue;
        };
        // A retry in a session is told the index of the first try, whose name is another: see `strange_numbers`.
        if trace.workload == Workload::W6 {
            continue;
        }
        let places = all.get(tag).map(Vec::as_slice).unwrap_or_default();
        let why = match places {
            [place] if *place == index => continue,
            [] if witness.is_unknown(index) => continue,
            [] => "is not in the log".to_owned(),
            [place] => format!("is at index {place}"),
            several => format!("is in the log {} times: {several:?}", several.len()),
        };
        let Trace { book, node, end_ns, .. } = trace;
        found.push((
            *end_ns,
            format!("{tag} of {book}: node {node} acknowledged it at index {index}, and it {why}"),
        ));
    }
    found
}

/// Returns what acknowledged numbers of sessions the log does not have where their clients were told, with the time of
/// the answer.
pub(crate) fn strange_numbers(
    witness: &Witness,
    (book, history): (&str, &History),
) -> Vec<(u64, String)> {
    let mut found = Vec::new();
    for operation in history.operations() {
        let (Call::Increment { session, sequence }, Some((_, index))) =
            (&operation.call, operation.answer())
        else {
            continue;
        };
        let number = (*session, *sequence);
        let entry = witness.entries.get(&index.0).map(|(_, entry)| entry);
        let why = match entry {
            Some(entry) if entry.session == Some(number) => continue,
            None if witness.is_unknown(index.0) => continue,
            None => "the log ends before it".to_owned(),
            Some(entry) => format!("the log has {entry:?} there"),
        };
        let detail = format!(
            "{book}: number {sequence} of session {session} was acknowledged at index {}, and {why}",
            index.0
        );
        found.push((operation.completed_ns.unwrap_or(operation.invoked_ns), detail));
    }
    found
}

#[cfg(test)]
impl Witness {
    /// A witness that read a log of these names, the first of them at the first index.
    pub(crate) fn of(names: &[&str]) -> Self {
        let mut witness = Self::default();
        let records = names.iter().zip(FIRST..).map(|(name, index)| record(index, name));
        witness.take_page(1, records.collect());
        witness
    }
}

#[cfg(test)]
fn record(index: u64, name: &str) -> LogRecord {
    let actor = (!name.is_empty()).then(|| name.to_owned());
    LogRecord { index, kind: "append".to_owned(), actor, bytes: 9, ..LogRecord::default() }
}

#[cfg(test)]
mod tests {
    use alluvium_checker::{Action, Event, LogIndex, NodeId, Outcome, ProcessId, Reply};
    use alluvium_proto::v1::Session;

    use super::*;

    fn ended(names: &[&str]) -> Witness {
        Witness { has_end: true, ..Witness::of(names) }
    }

    fn trace(tag: &str, index: Option<u64>) -> Trace {
        Trace {
            workload: Workload::W3,
            book: "w3-0001".to_owned(),
            position: 0,
            process: 1,
            node: 2,
            begin_ns: 1,
            end_ns: 2,
            ending: if index.is_some() { Ending::Ok } else { Ending::Info },
            reason: None,
            message: None,
            is_write: true,
            tag: Some(tag.to_owned()),
            index,
        }
    }

    #[test]
    fn an_entry_from_the_future_is_named() {
        let stamped = |index, ms| LogRecord { proposed_at_ms: Some(ms), ..record(index, "a") };
        let mut witness = Witness::default();
        witness.take_page(1, vec![record(1, ""), stamped(2, 90), stamped(3, 700), stamped(4, 95)]);
        assert_eq!(witness.stamped_after(700), None);
        let found = witness.stamped_after(100).expect("one is later");
        assert_eq!(found, "the entry at index 3 is stamped 600 ms in the future");
    }

    #[test]
    fn what_one_node_has_purged_is_known_from_another() {
        let mut witness = Witness::default();
        assert!(witness.take_page(1, vec![record(1, "a"), record(2, "b")]));
        assert!(witness.take_page(2, vec![record(1, "a")]));
        // The first one was away, and was given a snapshot.
        assert!(witness.take_page(1, vec![record(5, "e"), record(6, "f")]));
        assert_eq!((witness.gaps(), witness.next_of(1)), (vec![(3, 4)], 7));
        assert!(witness.take_page(2, vec![record(2, "b"), record(3, "c"), record(4, "d")]));
        assert_eq!((witness.gaps(), witness.next_of(2)), (Vec::new(), 5));
        assert!(!witness.take_page(2, Vec::new()) && !witness.take_page(2, vec![record(4, "x")]));
        assert_eq!(witness.nodes()[&1].missing, [(3, 4)]);
        assert_eq!(witness.changed, Vec::<String>::new());
        // A second reading of what is left finds what changed meanwhile, and no other hole.
        witness.begin_again(1);
        assert!(witness.take_page(1, vec![record(5, "e"), record(6, "g")]));
        assert_eq!((witness.nodes()[&1].missing.len(), witness.changed.len()), (1, 1));
    }

    #[test]
    fn a_node_that_joins_late_lacks_the_beginning_and_leaves_no_gap() {
        let mut witness = Witness::of(&["a", "b", "c"]);
        witness.take_page(4, vec![record(3, "c"), record(4, "d")]);
        assert_eq!((witness.gaps(), &witness.nodes()[&4].missing), (Vec::new(), &vec![(1, 2)]));
    }

    #[test]
    fn an_acknowledged_write_must_be_once_where_it_was_said_to_be() {
        let witness = ended(&["", "", "", "", "a", "", "b", "c", "c"]);
        let traces = [
            trace("a", Some(5)),
            trace("b", Some(6)),
            trace("c", Some(8)),
            trace("d", Some(4)),
            trace("doubtful", None),
        ];
        let found: Vec<String> =
            contradictions(&witness, &traces).into_iter().map(|(_, detail)| detail).collect();
        assert_eq!(found.len(), 3, "{found:?}");
        assert!(found[0].ends_with("it is at index 7") && found[1].contains("2 times"));
        assert!(found[2].ends_with("it is not in the log"));
    }

    #[test]
    fn what_nobody_showed_is_held_against_nobody_unless_it_is_elsewhere() {
        let mut witness = Witness::default();
        witness.take_page(1, vec![record(5, "a"), record(6, "b")]);
        assert_eq!((witness.gaps(), witness.span()), (vec![(1, 4)], Some((5, 6))));
        let traces = [trace("purged", Some(2)), trace("a", Some(5)), trace("c", Some(6))];
        let of = |witness: &Witness, traces: &[Trace]| contradictions(witness, traces).len();
        assert_eq!(of(&witness, &traces), 1, "another write is where c was said to be");
        assert_eq!(of(&witness, &[trace("b", Some(3))]), 1, "it is at another index");
        // What is behind the end is missing only where the end was read.
        let late = [trace("late", Some(9))];
        assert_eq!(of(&witness, &late), 0);
        witness.has_end = true;
        assert_eq!(of(&witness, &late), 1);
        assert!(!Witness::default().is_whole() && Witness::of(&["a", "b"]).is_whole());
    }

    #[test]
    fn an_acknowledged_number_of_a_session_is_where_its_client_was_told() {
        let session = |index, sequence| {
            let session = Some(Session { id: 7, sequence });
            LogRecord { session, ..record(index, "x") }
        };
        let mut witness = Witness::default();
        witness.take_page(1, vec![session(1, 1), session(2, 2), session(3, 2)]);
        let acknowledged = |sequence, index| {
            let (process, node) = (ProcessId(1), NodeId(1));
            let call = Call::Increment { session: 7, sequence };
            let reply = Reply::Incremented { count: 1 };
            let outcome = Outcome::Ok { reply, index: LogIndex(index) };
            let events = vec![
                Event { time_ns: 1, process, action: Action::Invoke { node, call } },
                Event { time_ns: 2, process, action: Action::Complete { outcome } },
            ];
            let history = History::new(events).expect("well formed");
            strange_numbers(&witness, ("w6-0001", &history)).len()
        };
        assert_eq!([(1, 1), (2, 2), (2, 1), (9, 9)].map(|(s, i)| acknowledged(s, i)), [0, 0, 1, 0]);
    }

    #[test]
    fn an_entry_that_another_node_has_otherwise_is_told() {
        let mut witness = Witness::of(&["a", "b"]);
        witness.take(2, record(2, "b"));
        assert_eq!(witness.changed, Vec::<String>::new());
        witness.take(3, record(2, "c"));
        assert_eq!(witness.changed.len(), 1);
        assert!(witness.changed[0].starts_with("node 3 has"), "{:?}", witness.changed);
    }
}
