//! Combines small appends, or updates by key, that wait for the same table into one log entry.
//!
//! No append waits for a timer: it waits only while earlier entries of its group are in flight.
//! An append with an expected index is never combined. If a combined entry is rejected, each
//! caller proposes its own, and gets its own result (ADR 0053).

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use alluvium_state_machine::payload_hash;
use alluvium_stdx::Spawner as _;
use alluvium_types::limits::WRITTEN_KEYS_MAX;
use alluvium_types::{DatasetKey, LogIndex, SchemaVersion, SessionRef, Share};
use futures::FutureExt as _;
use tokio::sync::oneshot;

use super::Appender;
use crate::api::Written;
use crate::error::Error;
use crate::tables::ddl::Tables;
use crate::tables::write::table_write::TableWrite;

/// Entries of one group that may be in flight: one can be prepared while the other is synced.
const IN_FLIGHT_MAX: usize = 2;
/// Arrow bytes of a combined entry.
const BYTES_MAX: u64 = 256 * 1024;

/// Arrow bytes of one append. Above this, copying it again costs more than its own entry does.
const SHARE_BYTES_MAX: u64 = 16 * 1024;

/// Appends that can share an entry: the table and its schema, whether they are upserts and whether
/// updates, and the actor that the log records.
type Group = (DatasetKey, SchemaVersion, [bool; 2], String);

/// The groups of a node that have an entry in flight.
#[derive(Debug, Default)]
pub(crate) struct Combiner {
    // Held to add or take appends, never across an await.
    groups: Mutex<BTreeMap<Group, Queue>>,
}

#[derive(Debug, Default)]
struct Queue {
    in_flight: usize,
    waiting: Vec<Waiting>,
}

#[derive(Debug)]
struct Waiting {
    appender: Appender,
    reply: Reply,
}

/// Takes the entry's index, or `None` if there was no effect. It is dropped if that is unknown.
type Reply = oneshot::Sender<Option<LogIndex>>;

/// The right to have an entry in flight.
struct Turn {
    tables: Tables,
    /// `None` once it is over.
    group: Option<Group>,
}

impl Combiner {
    fn groups(&self) -> MutexGuard<'_, BTreeMap<Group, Queue>> {
        self.groups.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Appender {
    /// Like [`Self::finish`], but the rows may share their entry, and its index, with others.
    ///
    /// # Errors
    /// As [`Self::finish`].
    pub async fn finish_combined(mut self) -> Result<Written, Error> {
        let Some(group) = self.group()? else { return Box::pin(self.finish()).await };
        let (reply, replied) = oneshot::channel();
        let turn = {
            let mut groups = self.tables.combiner.groups();
            let queue = groups.entry(group.clone()).or_default();
            if queue.in_flight < IN_FLIGHT_MAX {
                queue.in_flight += 1;
                Some(Turn { tables: self.tables.clone(), group: Some(group) })
            } else {
                queue.waiting.push(Waiting { appender: self.duplicate(), reply });
                None
            }
        };
        if let Some(turn) = turn {
            let written = Box::pin(self.finish()).await;
            turn.pass_on();
            return written;
        }
        match replied.await.map_err(|_unknown| alluvium_raft::Error::Ambiguous)? {
            Some(index) => Ok(Written { index, count: self.rows() as u64 }),
            // The cause may have been another caller's rows.
            None => Box::pin(self.finish()).await,
        }
    }

    fn group(&mut self) -> Result<Option<Group>, Error> {
        let Some(table) = &mut self.table else { return Ok(None) };
        if table.rules(&self.tables)?.has_unique() {
            return Ok(None);
        }
        let table = self.table.as_ref().expect("it was just used");
        let is_plain = self.caller.expected_index.is_none()
            && table.new_keys.is_none()
            && table.staged_rows == 0
            && !table.upload.is_replay
            && (self.caller.session.is_none() || self.tables.proposer.can_write_by_key()?);
        let is_small =
            (1..WRITTEN_KEYS_MAX).contains(&self.rows()) && self.waiting_bytes < SHARE_BYTES_MAX;
        let actor = self.tables.proposer.actor(&self.caller);
        let kind = [self.upsert, self.read.is_some()];
        let group = (table.dataset(), table.target.record.schema_version, kind, actor);
        Ok((is_plain && is_small).then_some(group))
    }

    /// Takes the session out of the caller, as a share of a combined entry. A retry may be proposed
    /// alone, so the share has the hash of that entry.
    fn take_share(&mut self) -> Result<Option<Share>, Error> {
        let Some((id, sequence)) = self.caller.session.take() else { return Ok(None) };
        let alone = self.duplicate().take_table()?.as_inline(&self.tables)?;
        let (Some((write, body)), Ok(rows)) = (alone, u32::try_from(self.rows())) else {
            return Err(alluvium_raft::Error::Unavailable.into());
        };
        let payload_hash = payload_hash(&write.command(), &body);
        Ok(Some(Share { session: SessionRef { id, sequence }, payload_hash, rows }))
    }

    fn duplicate(&self) -> Self {
        let table = self.table.as_ref().map(|table| {
            let mut copy = TableWrite::new(&self.tables, &self.caller, table.target.clone());
            (copy.is_upsert, copy.leadership) = (table.is_upsert, table.leadership);
            copy
        });
        Self {
            table,
            waiting: self.waiting.clone(),
            waiting_bytes: self.waiting_bytes,
            read: self.read,
            ..self.tables.appender(self.caller.clone(), &self.name, self.upsert)
        }
    }
}

impl Queue {
    /// Takes the oldest appends that fit one entry whose keys can still be declared.
    fn take(&mut self) -> Vec<Waiting> {
        let (mut rows, mut bytes) = (0, 0);
        let fit = self.waiting.iter().take_while(|Waiting { appender, .. }| {
            (rows, bytes) = (rows + appender.rows(), bytes + appender.waiting_bytes);
            rows <= WRITTEN_KEYS_MAX && bytes <= BYTES_MAX
        });
        let count = fit.count();
        self.waiting.drain(..count).collect()
    }
}

impl Turn {
    /// Takes the next appends to combine. If there are none, the turn is over.
    fn next(&mut self) -> Option<Vec<Waiting>> {
        let group = self.group.take()?;
        let mut groups = self.tables.combiner.groups();
        let queue = groups.get_mut(&group).expect("it has this turn");
        let next = queue.take();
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

    /// Commits what has queued up, in a task: one caller who goes away must not cancel the others.
    fn pass_on(mut self) {
        let mut next = self.next();
        if next.is_none() {
            return;
        }
        let tasks = self.tables.tasks.clone();
        let work = async move {
            while let Some(waiting) = next {
                commit(waiting).await;
                next = self.next();
            }
        };
        tasks.task("combined-append", work.boxed());
    }
}

/// If its holder is cancelled, those who wait propose for themselves.
impl Drop for Turn {
    fn drop(&mut self) {
        while let Some(waiting) = self.next() {
            reply_all(waiting.into_iter().map(|it| it.reply), None);
        }
    }
}

fn reply_all(replies: impl IntoIterator<Item = Reply>, index: Option<LogIndex>) {
    for reply in replies {
        // An error means that the caller has gone.
        reply.send(index).unwrap_or(());
    }
}

async fn commit(waiting: Vec<Waiting>) {
    let present = waiting.into_iter().filter(|waiting| !waiting.reply.is_closed());
    let (mut combined, mut shares, mut replies) = (None::<Appender>, Vec::new(), Vec::new());
    for Waiting { mut appender, reply } in present {
        let Ok(share) = appender.take_share() else {
            reply_all([reply], None);
            continue;
        };
        let (rows, read) = (std::mem::take(&mut appender.waiting), appender.read);
        let all = combined.get_or_insert(appender);
        all.waiting.append(rows);
        // All keys are checked from the oldest read on.
        all.read = all.read.min(read);
        shares.extend(share);
        replies.push(reply);
    }
    let Some(combined) = combined else { return };
    // Apply is cheapest for ascending sequence numbers.
    shares.sort_by_key(|share| (share.session.id, share.session.sequence));
    match combined.commit(shares).await {
        Ok(written) => reply_all(replies, Some(written.index)),
        Err(error) if error.had_no_effect() => reply_all(replies, None),
        Err(_) => drop(replies),
    }
}
