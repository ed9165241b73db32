//! openraft's state machine over the metadata store: one store commit per batch of entries.
//!
//! It runs on the runtime worker that openraft calls it on, and yields after a full batch of work.
//! Export and import take longer and have their own threads. No entry is ever skipped, and a
//! response is sent only after its entry's commit.

mod snapshot;

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use futures::{Stream, StreamExt};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use tokio::sync::{mpsc, watch};

use alluvium_state_machine::record::{AppliedEntry, RaftRecord};
use alluvium_state_machine::{
    BatchEntry, CommitBatch, Effect, EntryContent, MetaStore, StateDigest, apply_batch,
    payload_hash,
};
use alluvium_stdx::plant::is_awake;
use alluvium_types::{Checkpoint, Command, EntryKind, Envelope, LogIndex, Response};
use alluvium_wal::Reader;
use bytes::Bytes;

use crate::checkpoints::Checkpoints;
use crate::disk_full_retry::{DiskFull, DiskFullRetry, End};
use crate::durable_index::DurableIndex;
use crate::encoding::{
    MembershipState, applied_of, decode_kept_membership, encode_kept_membership, log_id_of_applied,
};
use crate::error::Fault;
use crate::health::{Health, chain};
use crate::limits;
use crate::log_store::reload;
use crate::long_apply::{BRIEF_BYTES_MAX, BRIEF_ENTRIES_MAX, beside_the_worker, is_brief};
use crate::quarantine::Quarantine;
use crate::snapshots::{SnapshotFile, Snapshots};
use crate::thread::on_thread;
use crate::type_config::{LogId, RaftEntry, SnapshotMeta, StoredMembership, TypeConfig};

use snapshot::{RaftSnapshot, SnapshotBuilder, to_raft};
pub(crate) use snapshot::{adopt, import};

/// The last applied index and its digest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppliedState {
    /// The last applied entry; zero before the first command.
    pub index: LogIndex,
    /// The digest of the state at that index.
    pub digest: StateDigest,
}

/// Sends effects to the engine. If the channel is full they are dropped; the state still has them.
pub type EffectSender = mpsc::Sender<Vec<Effect>>;

/// openraft's state machine.
#[derive(Debug)]
pub(crate) struct Applier {
    store: Arc<dyn MetaStore>,
    snapshots: Snapshots,
    log: Reader,
    synced: DurableIndex,
    effects: EffectSender,
    applied: watch::Sender<AppliedState>,
    checkpoints: Checkpoints,
    health: Health,
    patience: DiskFullRetry,
    /// Whether a long batch could delay heartbeats.
    pub(crate) has_peers: bool,
    /// The entries and bytes since the last yield.
    unyielded: (usize, u64),
}

type Responder = Option<ApplyResponder<TypeConfig>>;

impl Applier {
    pub(crate) fn new(
        store: Arc<dyn MetaStore>,
        snapshots: Snapshots,
        (log, synced): (Reader, DurableIndex),
        effects: EffectSender,
        (health, quarantine): (Health, Quarantine),
    ) -> (Self, End) {
        let applied = watch::Sender::new(state_of(store.as_ref()));
        let checkpoints = Checkpoints::new(quarantine);
        let (patience, end) = DiskFullRetry::new(health.clone());
        let applier = Self {
            store,
            snapshots,
            log,
            synced,
            effects,
            applied,
            checkpoints,
            health,
            patience,
            has_peers: false,
            unyielded: (0, 0),
        };
        (applier, end)
    }

    /// Returns the flag that is set while a full disk pauses apply.
    pub(crate) fn shortage(&self) -> DiskFull {
        self.patience.shortage().clone()
    }

    /// Returns the checkpoint tracker.
    pub(crate) fn checkpoints(&self) -> Checkpoints {
        self.checkpoints.clone()
    }

    /// Returns a watch on the applied index.
    pub(crate) fn applied(&self) -> watch::Receiver<AppliedState> {
        self.applied.subscribe()
    }
}

/// Returns a store's applied index and digest.
pub(crate) fn state_of(store: &dyn MetaStore) -> AppliedState {
    let index = store.raft().applied.map_or(LogIndex(0), |applied| applied.index);
    AppliedState { index, digest: store.digest() }
}

/// Entries that share one store commit, with their responders.
#[derive(Default)]
struct Batch {
    entries: Vec<RaftEntry>,
    responders: Vec<Responder>,
    bytes: u64,
}

fn is_full(entries: usize, bytes: u64) -> bool {
    limits::APPLY_ENTRIES_MAX <= entries || limits::APPLY_BYTES_MAX <= bytes
}

impl Batch {
    /// Takes entries until the batch is full or none is left.
    async fn take<S>(entries: &mut S) -> io::Result<Self>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + Send,
    {
        let mut batch = Self::default();
        while !is_full(batch.entries.len(), batch.bytes) {
            let Some(item) = entries.next().await else { break };
            let (entry, responder) = item?;
            let length = entry.payload.entry().as_bytes().len();
            batch.bytes = batch.bytes.saturating_add(u64::try_from(length).unwrap_or(u64::MAX));
            batch.entries.push(entry);
            batch.responders.push(responder);
        }
        Ok(batch)
    }

    fn last_index(&self) -> Option<LogIndex> {
        self.entries.last().map(|entry| LogIndex(entry.log_id.index))
    }
}

/// An entry with everything that the state machine borrows from it.
struct Decoded {
    id: AppliedEntry,
    content: Content,
}

enum Content {
    Command {
        envelope: Box<Envelope>,
        body: Bytes,
        payload_hash: u128,
    },
    Blank,
    /// `kept` is empty until [`keep_memberships`] has encoded `set` with the IDs used so far.
    Membership {
        set: StoredMembership,
        kept: Vec<u8>,
    },
}

impl Decoded {
    /// Fails closed: an undecodable entry stops the node, since skipping it would diverge.
    fn new(entry: &RaftEntry) -> Result<Self, Fault> {
        let id = applied_of(&entry.log_id);
        let framed = entry.payload.entry();
        let content = match (framed.kind(), entry.payload.membership()) {
            (EntryKind::Command, _) => {
                let envelope = framed.envelope();
                if envelope.is_err() && is_awake("unknown-command-skipped") {
                    return Ok(Self { id, content: Content::Blank });
                }
                let envelope = envelope
                    .map_err(|source| Fault::Entry { index: id.index, source: source.into() })?;
                let body = framed.body();
                let payload_hash = payload_hash(&envelope.command, &body);
                Content::Command { envelope: Box::new(envelope), body, payload_hash }
            }
            (EntryKind::Blank | EntryKind::Membership, None) => Content::Blank,
            (EntryKind::Blank | EntryKind::Membership, Some(membership)) => {
                let stored = StoredMembership::new(Some(entry.log_id), membership.clone());
                Content::Membership { set: stored, kept: Vec::new() }
            }
        };
        Ok(Self { id, content })
    }

    fn as_batch_entry(&self) -> BatchEntry<'_> {
        let content = match &self.content {
            Content::Command { envelope, body, payload_hash } => {
                EntryContent::Command { envelope, body, payload_hash: *payload_hash }
            }
            Content::Blank => EntryContent::Blank,
            Content::Membership { kept, .. } => EntryContent::Membership(kept),
        };
        BatchEntry { id: self.id, content }
    }

    fn is_brief(&self) -> bool {
        match &self.content {
            Content::Command { envelope, .. } => is_brief(&envelope.command),
            Content::Blank | Content::Membership { .. } => true,
        }
    }

    fn checkpoint(&self) -> Option<Checkpoint> {
        match &self.content {
            Content::Command { envelope, .. } => {
                let Command::Checkpoint(checkpoint) = envelope.command else { return None };
                Some(checkpoint)
            }
            Content::Blank | Content::Membership { .. } => None,
        }
    }
}

impl Applier {
    /// Commits a batch, waiting if the disk is full: the log has the entries, and the failed commit
    /// changed nothing. A violated invariant stops the node with the batch's index.
    ///
    /// openraft does not notice a panic in its state machine task: every proposal would hang.
    async fn commit(&mut self, entries: &[RaftEntry]) -> io::Result<Outcome> {
        let index = LogIndex(entries.first().map_or(0, |entry| entry.log_id.index));
        let mut outcome = Outcome::default();
        loop {
            let (store, checkpoints) = (self.store.as_ref(), &self.checkpoints);
            let commit =
                || commit_entries(store, entries, checkpoints, self.has_peers, &mut outcome);
            match unless_panicked(index, commit) {
                Ok(()) => break,
                Err(fault) => self.patience.after(fault).await?,
            }
        }
        self.patience.shortage().over();
        Ok(outcome)
    }

    /// Publishes the applied index, the responses and the effects of a committed batch.
    fn tell(&self, batch: Batch, outcome: Outcome) {
        let applied = state_of(self.store.as_ref());
        assert_eq!(Some(applied.index), batch.last_index(), "the store took the whole batch");
        self.applied.send_replace(applied);
        for (responder, response) in batch.responders.into_iter().zip(outcome.responses) {
            if let Some(responder) = responder {
                responder.send(response);
            }
        }
        self.hint(outcome.effects);
    }

    fn hint(&self, effects: Vec<Effect>) {
        if effects.is_empty() {
            return;
        }
        if let Err(error) = self.effects.try_send(effects) {
            // The engine finds the work again in the state, so this only delays it.
            tracing::debug!(%error, "could not pass apply effects to the engine");
        }
    }
}

/// Runs a step of apply, turning a panic into a fault. What it leaves behind is not used again.
fn unless_panicked<T>(
    index: LogIndex,
    step: impl FnOnce() -> Result<T, Fault>,
) -> Result<T, Fault> {
    let applied = catch_unwind(AssertUnwindSafe(step));
    applied.unwrap_or(Err(Fault::ApplyPanicked { index }))
}

/// The result of applying entries.
#[derive(Default)]
struct Outcome {
    /// One for each entry committed to the store.
    responses: Vec<Option<Response>>,
    effects: Vec<Effect>,
}

/// Applies the entries that have no outcome yet: one commit, plus one after each checkpoint.
fn commit_entries(
    store: &dyn MetaStore,
    entries: &[RaftEntry],
    checkpoints: &Checkpoints,
    has_peers: bool,
    outcome: &mut Outcome,
) -> Result<(), Fault> {
    let entries = &entries[outcome.responses.len()..];
    let first = LogIndex(entries.first().map_or(0, |entry| entry.log_id.index));
    let mut decoded = entries.iter().map(Decoded::new).collect::<Result<Vec<_>, _>>()?;
    keep_memberships(store, &mut decoded)?;
    let bytes = entries.iter().map(|entry| entry.payload.entry().as_bytes().len());
    let is_small = entries.len() <= BRIEF_ENTRIES_MAX && bytes.sum::<usize>() <= BRIEF_BYTES_MAX;
    let is_long = has_peers && !(is_small && decoded.iter().all(Decoded::is_brief));
    let entries = commit_first_membership(store, &decoded)?;
    let skipped = decoded.len() - entries.len();
    outcome.responses.extend(std::iter::repeat_n(None, skipped));
    for entries in entries.split_inclusive(|entry| entry.checkpoint().is_some()) {
        let batch: Vec<_> = entries.iter().map(Decoded::as_batch_entry).collect();
        let mut commit = || {
            let applied = apply_batch(store, &batch);
            let applied = applied.map_err(|source| Fault::Apply { index: first, source })?;
            assert_eq!(applied.responses.len(), batch.len(), "every entry has one outcome");
            store.commit(applied.commit).map_err(Fault::Store)?;
            outcome.responses.extend(applied.responses);
            outcome.effects.extend(applied.effects);
            Ok::<_, Fault>(())
        };
        if is_long { beside_the_worker(commit) } else { commit() }?;
        let Some(last) = entries.last() else { continue };
        if let Some(checkpoint) = last.checkpoint() {
            checkpoints.applied(checkpoint, last.id.index, store.digest());
        }
    }
    Ok(())
}

/// Encodes the memberships of a batch, each with the highest node ID used so far.
fn keep_memberships(store: &dyn MetaStore, decoded: &mut [Decoded]) -> Result<(), Fault> {
    let mut current: Option<MembershipState> = None;
    for entry in decoded {
        let Content::Membership { set, kept } = &mut entry.content else { continue };
        let mut next = match current.take() {
            Some(current) => current,
            None => decode_kept_membership(&store.raft().membership)
                .map_err(|source| Fault::StoredMembership { source })?,
        };
        next.advance(set.clone());
        *kept = encode_kept_membership(&next);
        current = Some(next);
    }
    Ok(())
}

/// Applies entry zero, if the batch starts with it, and returns the other entries.
///
/// openraft's entry zero is the initial membership. For the state machine, index zero precedes the
/// first entry, so it never sees this one.
fn commit_first_membership<'d>(
    store: &dyn MetaStore,
    decoded: &'d [Decoded],
) -> Result<&'d [Decoded], Fault> {
    let Some((first, rest)) = decoded.split_first() else { return Ok(decoded) };
    if first.id.index != LogIndex(0) {
        return Ok(decoded);
    }
    let membership = match &first.content {
        Content::Membership { kept, .. } => kept.clone(),
        Content::Blank => Vec::new(),
        Content::Command { .. } => return Err(Fault::CommandAtZero),
    };
    assert_eq!(store.raft(), RaftRecord::default(), "entry zero is applied once");
    let raft = RaftRecord { applied: Some(first.id), membership };
    store.commit(CommitBatch::without_mutations(raft)).map_err(Fault::Store)?;
    Ok(rest)
}

/// Replays entries into a store that no node serves. The responses were sent long ago.
pub(crate) fn apply_again(store: &dyn MetaStore, entries: &[RaftEntry]) -> Result<(), Fault> {
    let index = LogIndex(entries.first().map_or(0, |entry| entry.log_id.index));
    let checkpoints = Checkpoints::new(Quarantine::default());
    let mut outcome = Outcome::default();
    unless_panicked(index, || commit_entries(store, entries, &checkpoints, false, &mut outcome))
}

/// Yields to the other tasks of this worker.
async fn yield_now() {
    let mut yielded = false;
    std::future::poll_fn(|context| {
        if yielded {
            return std::task::Poll::Ready(());
        }
        yielded = true;
        context.waker().wake_by_ref();
        std::task::Poll::Pending
    })
    .await;
}

impl RaftStateMachine<TypeConfig> for Applier {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let raft = self.store.raft();
        let membership = decode_kept_membership(&raft.membership)
            .map_err(|source| self.health.fail(Fault::StoredMembership { source }))?;
        Ok((raft.applied.as_ref().map(log_id_of_applied), membership.stored))
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + Send,
    {
        let (log, health) = (self.log.clone(), self.health.clone());
        let mut entries = entries.map(|item| reload(item?, &log, &health)).fuse();
        loop {
            let batch = Batch::take(&mut entries).await?;
            let Some(last) = batch.last_index() else { return Ok(()) };
            let synced = self.synced.holds(last.0, &self.health).await;
            synced.map_err(|fault| io::Error::other(chain(fault.as_ref())))?;
            let outcome = self.commit(&batch.entries).await?;
            let (count, bytes) = self.unyielded;
            self.unyielded = (count + batch.entries.len(), bytes.saturating_add(batch.bytes));
            self.tell(batch, outcome);
            // Each yield wakes another worker.
            if is_full(self.unyielded.0, self.unyielded.1) {
                self.unyielded = (0, 0);
                yield_now().await;
            }
        }
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        match force {
            true => Some(self.get_snapshot_builder().await),
            false => self.snapshots.current().map(|current| SnapshotBuilder::There(current.into())),
        }
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder::Make {
            store: Arc::clone(&self.store),
            snapshots: self.snapshots.clone(),
            log: self.log.clone(),
            health: self.health.clone(),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        file: SnapshotFile,
    ) -> io::Result<()> {
        let (snapshots, expected) = (self.snapshots.clone(), meta.last_log_id);
        let adopt = move || adopt(&snapshots, &file, expected);
        let current = on_thread("snapshot-install", adopt).await;
        let current = current.map_err(|fault| self.health.fail(fault))?;
        loop {
            let (store, current) = (Arc::clone(&self.store), current.clone());
            let import = move || import(store.as_ref(), &current);
            // openraft now relies on the snapshot. If the disk has filled up meanwhile, apply
            // pauses and the state stays unchanged.
            match on_thread("snapshot-import", import).await {
                Ok(()) => break,
                Err(fault) => self.patience.after(fault).await?,
            }
        }
        self.patience.shortage().over();
        self.checkpoints.forget();
        self.applied.send_replace(state_of(self.store.as_ref()));
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<RaftSnapshot>> {
        let current = self.snapshots.current();
        if current.as_ref().is_some_and(|current| !current.file.is_there()) {
            self.health.findings().doubt_snapshots();
        }
        current
            .map(|current| to_raft(&current))
            .transpose()
            .map_err(|fault| self.health.fail(fault))
    }
}

#[cfg(test)]
mod tests;
