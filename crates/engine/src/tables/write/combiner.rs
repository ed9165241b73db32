//! Combines the commits of small writes that wait for the same tables into one (ADR 0053).
//!
//! No write waits for a timer: it waits only while earlier commits of its group are in flight. If a
//! combined commit is rejected, each caller proposes its own, and gets its own result.

mod member;

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use alluvium_stdx::Spawner as _;
use alluvium_types::LogIndex;
use futures::FutureExt as _;
use tokio::sync::oneshot;

use self::member::{Group, Member};
use super::WriteSet;
use super::activity::Activity;
use super::read_set::ReadSet;
use crate::api::Caller;
use crate::error::Error;
use crate::tables::ddl::Tables;

/// Commits of one group that may be in flight: one can be prepared while the other is synced.
const IN_FLIGHT_MAX: usize = 2;

/// The groups of a node that have a commit in flight.
#[derive(Debug, Default)]
pub(crate) struct Combiner {
    // Held to add or take writes, never across an await.
    groups: Mutex<BTreeMap<Group, Queue>>,
}

#[derive(Debug, Default)]
struct Queue {
    in_flight: usize,
    waiting: Vec<(Member, Reply)>,
}

/// Takes the index of the commit, or `None` if there was no effect. It is dropped if that is unknown.
type Reply = oneshot::Sender<Option<LogIndex>>;

/// What becomes of a write that may be combined.
pub(super) enum Combined {
    Committed(LogIndex),
    /// The caller commits it, and holds the turn meanwhile.
    Alone(Option<Turn>),
}

/// The right to have a commit in flight. When it is dropped, a task commits what has queued up, so
/// that one caller who goes away cancels no other.
pub(super) struct Turn(Option<Box<Held>>);

struct Held {
    tables: Tables,
    /// `None` once the turn is over.
    group: Option<Group>,
    /// The writes that conflict with its commit. In another turn they could overtake it, and have
    /// it rejected for all of its callers.
    deferred: Vec<(Member, Reply)>,
}

impl Combiner {
    fn groups(&self) -> MutexGuard<'_, BTreeMap<Group, Queue>> {
        self.groups.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Tables {
    /// Waits for a commit with other writes, if this one is small and others are in flight. Its rows
    /// must have been admitted, and `reads` must have their unique values.
    pub(super) async fn combine(
        &self,
        caller: &Caller,
        write: &mut WriteSet,
        reads: &ReadSet,
    ) -> Result<Combined, Error> {
        let Some(group) = Group::of(self, caller, write, reads)? else {
            return Ok(Combined::Alone(None));
        };
        let (mut member, (reply, replied)) = (None, oneshot::channel());
        loop {
            {
                let mut groups = self.combiner.groups();
                let queue = groups.entry(group.clone()).or_default();
                if queue.in_flight < IN_FLIGHT_MAX {
                    queue.in_flight += 1;
                    let held =
                        Held { tables: self.clone(), group: Some(group), deferred: Vec::new() };
                    return Ok(Combined::Alone(Some(Turn(Some(Box::new(held))))));
                }
                if let Some(member) = member {
                    queue.waiting.push((member, reply));
                    break;
                }
            }
            // A lone write does not pay for this.
            member = Member::of(self, caller, write, reads)?;
            if member.is_none() {
                return Ok(Combined::Alone(None));
            }
        }
        let replied = replied.await;
        // The cause of a rejection may have been another caller's write.
        if replied == Ok(None) {
            return Ok(Combined::Alone(None));
        }
        // No later check may replace the result of a proposal.
        write.tables.iter_mut().for_each(|table| table.leadership = None);
        Ok(Combined::Committed(replied.ok().flatten().ok_or(alluvium_raft::Error::Ambiguous)?))
    }

    async fn commit_together(&self, waiting: Vec<(Member, Reply)>) {
        let (mut members, mut replies) = (Vec::new(), Vec::new());
        for (mut member, reply) in waiting.into_iter().filter(|it| !it.1.is_closed()) {
            if member.is_unchanged(self) {
                members.push(member);
                replies.push(reply);
            } else {
                reply_all([reply], None);
            }
        }
        let Some((tables, caller, mut write, mut reads)) = Member::united(members) else { return };
        let committed = async {
            let entry = write.entry(&tables, &mut reads, &mut Activity::default()).await;
            // Staged rows stay invisible.
            let Ok(entry) = entry else { return Ok(None) };
            tables.propose_validated(&caller, &mut reads, &mut write, &entry).await.map(Some)
        };
        match committed.await {
            Ok(index) => reply_all(replies, index),
            Err(error) if error.had_no_effect() => reply_all(replies, None),
            Err(_) => drop(replies),
        }
    }
}

impl Held {
    /// Takes the next writes to combine. If there are none, the turn is over.
    fn next(&mut self) -> Option<Vec<(Member, Reply)>> {
        let group = self.group.take()?;
        let mut groups = self.tables.combiner.groups();
        let queue = groups.get_mut(&group).expect("it has this turn");
        queue.waiting.splice(0..0, std::mem::take(&mut self.deferred));
        let next = member::take_compatible(&mut queue.waiting, &mut self.deferred);
        if !next.is_empty() {
            self.group = Some(group);
            return Some(next);
        }
        queue.in_flight -= 1;
        if queue.in_flight == 0 {
            groups.remove(&group);
        }
        None
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let Some(mut held) = self.0.take() else { return };
        let mut next = held.next();
        if next.is_none() {
            return;
        }
        let tasks = held.tables.tasks.clone();
        let work = async move {
            while let Some(waiting) = next {
                held.tables.commit_together(waiting).await;
                next = held.next();
            }
        };
        tasks.task("combined-append", work.boxed());
    }
}

/// If its task is cancelled, those who wait propose for themselves.
impl Drop for Held {
    fn drop(&mut self) {
        while let Some(waiting) = self.next() {
            reply_all(waiting.into_iter().map(|it| it.1), None);
        }
    }
}

fn reply_all(replies: impl IntoIterator<Item = Reply>, index: Option<LogIndex>) {
    for reply in replies {
        // An error means that the caller has gone.
        reply.send(index).unwrap_or(());
    }
}
