//! Clients: each does one thing after the other, and asks again under the same number when it is told nothing.
//!
//! They know only what they are told. Invariant: a retry is the same command, byte for byte but for its time.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use alluvium_simulated_raft::Error;
use alluvium_stdx::Prng;
use alluvium_stdx::plant::is_awake;
use alluvium_types::{
    DatasetKey, LogIndex, Outcome, Rejection, Response, Sequence, SessionId, SessionRef,
};

use super::commands::{command, entry_of, read};
use super::{Cluster, Event, Note, Phase};
use crate::invariants::{Name, Read, Violation, hold};

/// A client.
pub(super) struct Client {
    id: u64,
    session: Option<SessionId>,
    sequence: u64,
    attempt: u64,
    doing: Option<Doing>,
    /// Who leads, as it was told.
    leader: Option<u64>,
    /// Writes and reads that were answered since all is calm.
    served: [bool; 2],
    changed_at: LogIndex,
    /// The last number that was answered.
    answered: Option<SessionRef>,
}

/// What a client does now.
#[derive(Debug, Clone)]
pub(super) struct Doing {
    pub(super) what: What,
    pub(super) name: Name,
    /// What it writes to or reads: a retry is the same command, whatever became of that.
    pub(super) dataset: Option<DatasetKey>,
    /// The newest index that any client knew when it began.
    floor: u64,
    /// Whether each node that was asked has said that it proposed nothing.
    is_refused: bool,
    tries: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum What {
    Open {
        ttl_ms: u64,
    },
    Register {
        is_varied: bool,
    },
    Append {
        session: SessionRef,
        expected: Option<LogIndex>,
    },
    /// An append in parts, some of which are there.
    Upload {
        session: SessionRef,
        parts: u32,
        there: u32,
    },
    /// Other rows under a number that was answered: they must be refused.
    Misuse {
        session: SessionRef,
    },
    Drop,
    Read,
}

/// What the next client is to do that would have appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wish {
    /// End the dataset.
    Drop,
    /// Append in parts.
    Upload { parts: u32 },
}

impl Wish {
    pub(super) fn upload(prng: &mut Prng) -> Self {
        Self::Upload { parts: *prng.pick(&[2, 3, 4, 7]).expect("there are some") }
    }
}

/// What a client is told.
pub(super) enum Said {
    Wrote(Result<Response, Error>),
    Saw(Result<(Read, LogIndex), Error>),
    /// No connection was made.
    Nothing,
}

impl Client {
    pub(super) fn new(number: u64) -> Self {
        Self {
            id: number + 1,
            session: None,
            sequence: 0,
            attempt: 0,
            doing: None,
            leader: None,
            served: [false; 2],
            changed_at: LogIndex(0),
            answered: None,
        }
    }

    pub(super) fn is_done(&self) -> bool {
        self.doing.is_none() && self.served == [true; 2]
    }
}

impl Cluster {
    pub(super) fn begin(&mut self, at: usize) {
        let is_calm = self.phase == Phase::Calm;
        let (floor, dataset) = (self.reads.newest(), self.dataset);
        let (drawn, conditional) = (self.prng.below(4), self.prng.one_in(4));
        let (is_varied, ttl_ms) = (self.is_varied(), self.session_ms());
        let misuses = is_varied && !is_calm && self.prng.one_in(8);
        // Half of what is done while a leader is alone are reads, which alone reach it.
        let reads = drawn == 0 || (drawn == 1 && self.alone.is_some());
        let Some(client) = self.clients.get_mut(at) else { return };
        if client.doing.is_some() || (is_calm && client.is_done()) {
            return;
        }
        let misused = client.answered.filter(|_| misuses);
        let what = match (client.session, dataset, misused) {
            (None, _, _) => What::Open { ttl_ms },
            (Some(_), None, _) => What::Register { is_varied },
            (Some(_), Some(_), Some(session)) => What::Misuse { session },
            (Some(_), Some(_), None) if reads || (is_calm && client.served[0]) => What::Read,
            (Some(id), Some(_), None) => {
                client.sequence += 1;
                let session = SessionRef { id, sequence: Sequence(client.sequence) };
                let expected = conditional.then_some(client.changed_at);
                What::Append { session, expected }
            }
        };
        let what = match what {
            What::Append { session, .. } => match self.wishes.pop() {
                Some(Wish::Drop) => What::Drop,
                Some(Wish::Upload { parts }) => What::Upload { session, parts, there: 0 },
                None => what,
            },
            What::Open { .. }
            | What::Register { .. }
            | What::Upload { .. }
            | What::Misuse { .. }
            | What::Drop
            | What::Read => what,
        };
        let name = (client.id, client.attempt + 1);
        client.doing = Some(Doing { what, name, dataset, floor, is_refused: true, tries: 0 });
        self.ask(at);
    }

    /// Has the next client that would append do something else.
    pub(super) fn wish(&mut self, wish: Wish) -> bool {
        self.wishes.push(wish);
        true
    }

    /// Sends what a client does now to the leader that it knows, or to any node.
    fn ask(&mut self, at: usize) {
        let nodes: Vec<u64> = self.wanted.iter().copied().collect();
        let drawn = *self.prng.pick(&nodes).expect("some are wanted");
        let way = self.way();
        let patience = Duration::from_millis(300 + self.prng.below(3_000));
        let alone = self.alone;
        let Some(client) = self.clients.get_mut(at) else { return };
        let Some(doing) = &mut client.doing else { return };
        if let What::Append { session, .. } = &mut doing.what
            && 0 < doing.tries
            && is_awake("retry-under-a-new-number")
        {
            client.sequence += 1;
            session.sequence = Sequence(client.sequence);
        }
        doing.tries += 1;
        client.attempt += 1;
        let (attempt, node) = (client.attempt, client.leader.take().unwrap_or(drawn));
        // Who reads does not know that the others have another leader; who writes finds them.
        let node = match alone {
            Some(alone) if doing.what == What::Read => alone,
            Some(alone) if alone == node => {
                { nodes.into_iter() }.find(|id| *id != alone).unwrap_or(node)
            }
            Some(_) | None => node,
        };
        self.after(way, Event::Reach(at, attempt, node));
        self.after(patience, Event::GiveUp(at, attempt));
    }

    /// Has a node serve a request.
    pub(super) fn reach(&mut self, at: usize, attempt: u64, node: u64) {
        let doing = self.clients.get(at).filter(|client| client.attempt == attempt);
        let Some(doing) = doing.and_then(|client| client.doing.clone()) else { return };
        let wall_ms = self.checked_wall_ms(node).unwrap_or_else(|| self.wall_ms(node));
        let Some(machine) = self.machines.get(&node) else { return };
        let Some((process, node)) = machine.serving() else {
            return self.answer(at, attempt, Said::Nothing);
        };
        let (notes, store) = (Rc::clone(&self.notes), Arc::clone(&machine.store));
        let question = self.answers.ask(process);
        let serve = async move {
            let said = match command(&doing) {
                Some((command, body)) => {
                    let entry = entry_of(&doing, command, &body, wall_ms);
                    Said::Wrote(node.propose(entry).await)
                }
                None => Said::Saw(read(&node, &store, &doing).await),
            };
            let mut notes = notes.borrow_mut();
            notes.push(Note::Answered(question));
            notes.push(Note::Said(at, attempt, said));
        };
        self.world.spawn(process, serve);
    }

    /// Sends an answer on its way, unless it is lost.
    pub(super) fn answer(&mut self, at: usize, attempt: u64, said: Said) {
        if self.phase == Phase::Chaos && self.prng.one_in(20) {
            self.trace.inject("answer lost");
            return self.trace.count(self.world.now(), "answer lost", [at as u64, attempt, 0]);
        }
        let way = self.way();
        self.after(way, Event::Hear(at, attempt, Box::new(said)));
    }

    pub(super) fn give_up(&mut self, at: usize, attempt: u64) {
        let Some(client) = self.clients.get_mut(at) else { return };
        if client.attempt == attempt
            && let Some(doing) = &mut client.doing
        {
            doing.is_refused = false;
            self.try_again(at);
        }
    }

    pub(super) fn hear(&mut self, at: usize, attempt: u64, said: Said) -> Result<(), Violation> {
        let Some(client) = self.clients.get_mut(at) else { return Ok(()) };
        if client.attempt != attempt {
            return Ok(());
        }
        let Some(doing) = client.doing.clone() else { return Ok(()) };
        match said {
            Said::Wrote(Ok(response)) => self.wrote(at, &doing, response),
            Said::Saw(Ok((read, changed_at))) => {
                client.changed_at = changed_at;
                client.served[1] |= self.phase == Phase::Calm;
                self.trace.count(self.world.now(), "read", [at as u64, read.index, read.rows]);
                self.reads.saw(doing.floor, read)?;
                self.end(at);
                Ok(())
            }
            Said::Wrote(Err(error)) | Said::Saw(Err(error)) => {
                if let Error::NotLeader { hint } = &error {
                    client.leader = Some(hint.node);
                }
                if matches!(error, Error::Ambiguous)
                    && let Some(doing) = &mut client.doing
                {
                    doing.is_refused = false;
                }
                self.try_again(at);
                Ok(())
            }
            Said::Nothing => {
                self.try_again(at);
                Ok(())
            }
        }
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the others are answers to nothing asked here"
    )]
    fn wrote(&mut self, at: usize, doing: &Doing, response: Response) -> Result<(), Violation> {
        let index = response.index.0;
        let now = self.world.now();
        self.trace.count(now, "write", [at as u64, doing.name.1, index]);
        let is_misuse = matches!(doing.what, What::Misuse { .. });
        hold("INV-R24", !is_misuse || matches!(response.outcome, Outcome::Rejected(_)), || {
            format!("other rows under a number that was used were answered by {response:?}")
        })?;
        self.reads.wrote(doing.floor, index)?;
        let Some(client) = self.clients.get_mut(at) else { return Ok(()) };
        match response.outcome {
            Outcome::SessionOpened { session } => {
                client.session = Some(session);
                client.sequence = 0;
                client.answered = None;
            }
            Outcome::Registered { dataset, .. } => {
                self.dataset = Some(dataset);
                self.datasets.insert(dataset);
            }
            Outcome::Staged { part, .. } => return self.staged(at, part),
            Outcome::Dropped => self.forget(doing.dataset),
            Outcome::Appended { .. } => {
                client.served[0] |= self.phase == Phase::Calm;
                client.changed_at = response.index;
                if let What::Append { session, .. } | What::Upload { session, .. } = doing.what {
                    client.answered = Some(session);
                }
                self.acknowledged.written(doing.name, index);
            }
            Outcome::Rejected(Rejection::ExpectedIndex { actual, .. }) => {
                client.changed_at = actual;
                self.acknowledged.rejected(doing.name);
            }
            Outcome::Rejected(Rejection::SequenceConflict { .. }) if is_misuse => {
                self.acknowledged.rejected(doing.name);
            }
            // Somebody has dropped it meanwhile.
            Outcome::Rejected(Rejection::DatasetNotFound { .. }) => {
                self.acknowledged.rejected(doing.name);
                self.forget(doing.dataset);
            }
            // Its parts were for a dataset that is gone, or are too old by the clock of a leader.
            Outcome::Rejected(Rejection::Upload { .. } | Rejection::TooManyUploads { .. })
                if matches!(doing.what, What::Upload { .. }) =>
            {
                self.acknowledged.rejected(doing.name);
            }
            // The clocks of leaders differ by more than a session lives.
            Outcome::Rejected(Rejection::SessionExpired { .. }) => client.session = None,
            other => {
                let text = format!("{:?} was answered by {other:?}", doing.what);
                return Err(Violation { id: "INV-R13", text });
            }
        }
        self.end(at);
        Ok(())
    }

    /// Goes on with the next part, or with the append itself.
    fn staged(&mut self, at: usize, part: u32) -> Result<(), Violation> {
        if let Some(client) = self.clients.get_mut(at)
            && let Some(doing) = &mut client.doing
            && let What::Upload { there, .. } = &mut doing.what
        {
            *there = part + 1;
            doing.is_refused = false;
        }
        self.ask(at);
        Ok(())
    }

    /// Forgets a dataset that is gone: the next client makes it anew.
    fn forget(&mut self, gone: Option<DatasetKey>) {
        if self.dataset == gone {
            self.dataset = None;
        }
    }

    fn try_again(&mut self, at: usize) {
        let gives_up = self.phase != Phase::Calm && self.prng.one_in(12);
        let pause = Duration::from_millis(5 + self.prng.below(100));
        let Some(client) = self.clients.get_mut(at) else { return };
        // Nothing that is still said of the last try is heard.
        client.attempt += 1;
        let attempt = client.attempt;
        let Some(doing) = &client.doing else { return };
        if gives_up {
            if doing.is_refused {
                self.acknowledged.refused(doing.name);
            }
            self.trace.count(self.world.now(), "given up", [at as u64, attempt, 0]);
            return self.end(at);
        }
        self.after(pause, Event::Retry(at, attempt));
    }

    pub(super) fn retry(&mut self, at: usize, attempt: u64) {
        if self.clients.get(at).is_some_and(|client| client.attempt == attempt) {
            self.ask(at);
        }
    }

    fn end(&mut self, at: usize) {
        if let Some(client) = self.clients.get_mut(at) {
            client.doing = None;
        }
        // A lasting fault takes much time, and few operations suffice to check its safety.
        let is_slow = self.plan.lasting.is_some() && self.phase == Phase::Chaos;
        self.within(if is_slow { 2_000_000 } else { 40_000 }, Event::Begin(at));
    }
}
