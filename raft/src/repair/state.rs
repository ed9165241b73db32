//! Starts a member whose snapshot is corrupt and cannot be rebuilt from its state or its log, by
//! fetching a snapshot from another member.
//!
//! A snapshot holds only committed entries, so any member's is correct. The log is not modified,
//! and a log that lost entries is still reported. The node keeps its vote and acknowledged entries,
//! and does not take part in Raft before it has what its log purged.

use std::sync::Arc;

use openraft::type_config::TypeConfigExt as _;

use alluvium_state_machine::MetaStore;
use alluvium_types::LogIndex;
use alluvium_wal::{Reader, WalHandle};

use super::{OtherMembers, RepairPeers};
use crate::applier::EffectSender;
use crate::config::RaftConfig;
use crate::error::{Error, Fault, LeaderHint};
use crate::frame::Frame;
use crate::health::chain;
use crate::limits;
use crate::log_store::STREAM;
use crate::network::PeerNetwork;
use crate::node::RaftNode;
use crate::reinstall::members_of;
use crate::snapshots::{Snapshots, was_set_aside};
use crate::thread::on_thread;
use crate::type_config::{Membership, TypeConfig};

impl RaftNode {
    /// Starts a node like [`RaftNode::start_with_peers`]. If it lacks a snapshot, it asks the other
    /// members until one sends it, and reports the cause and the members through `tell`.
    ///
    /// # Errors
    /// As [`RaftNode::start_with_peers`], also if neither the state nor the log names another
    /// member.
    pub async fn start_as_member(
        config: RaftConfig,
        wal: WalHandle,
        store: Arc<dyn MetaStore>,
        effects: EffectSender,
        peers: impl PeerNetwork + RepairPeers + Clone,
        tell: &(dyn Fn(&Fault, &[LeaderHint]) + Send + Sync),
    ) -> Result<Self, Error> {
        let start = || {
            let (store, effects) = (Arc::clone(&store), effects.clone());
            Self::start_with_peers(config.clone(), wal.clone(), store, effects, peers.clone())
        };
        let fault = match start().await {
            Err(Error::Poisoned { fault }) => fault,
            started => return started,
        };
        let poisoned = |fault| Error::Poisoned { fault: Arc::new(fault) };
        let Some(at_least) = wanted(&fault, &config, wal.reader()) else {
            return Err(Error::Poisoned { fault });
        };
        let mut others =
            OtherMembers::of(config.node_id, &members_of(&store.raft()).map_err(poisoned)?);
        let (dir, log) = (config.snapshots_dir.clone(), wal.reader().clone());
        let read = move || Ok((Snapshots::open(&dir)?, newest_membership(&log)?));
        let (snapshots, membership) = on_thread("repair-read", read).await.map_err(poisoned)?;
        others.note(membership.iter());
        if others.all().is_empty() {
            return Err(Error::Poisoned { fault });
        }
        loop {
            tell(&fault, &others.all());
            // They may know members that joined meanwhile.
            others.ask(&peers).await;
            let members = others.all();
            if fetch_snapshot(&peers, &members, at_least, &snapshots).await.map_err(poisoned)? {
                tracing::warn!("replaced a corrupt snapshot with one from another member");
                return start().await;
            }
            TypeConfig::sleep(limits::REPAIR_AGAIN).await;
        }
    }
}

/// Returns the index that a snapshot must reach to fix a startup fault, if a snapshot can.
#[expect(clippy::wildcard_enum_match_arm, reason = "few of many faults are for want of a snapshot")]
fn wanted(fault: &Fault, config: &RaftConfig, log: &Reader) -> Option<LogIndex> {
    match fault {
        Fault::HistoryMissing { purged, .. } => Some(*purged),
        Fault::Uncarried { source, .. } if matches!(**source, Error::NotInLog { .. }) => {
            Some(LogIndex(log.state(STREAM).ok()?.purged?.index))
        }
        // The process exited between a snapshot install and the purge that follows it.
        Fault::LogBehindState { applied, .. } => {
            was_set_aside(&config.snapshots_dir, *applied).then_some(*applied)
        }
        _ => None,
    }
}

fn newest_membership(log: &Reader) -> Result<Option<Membership>, Fault> {
    let state = log.state(STREAM).map_err(Fault::Log)?;
    let (Some(first), Some(last)) = (state.first_index, state.last) else { return Ok(None) };
    for index in (first..=last.index).rev() {
        let frame = Frame::parse(log.read_record(STREAM, index).map_err(Fault::Log)?.payload);
        let frame = frame.map_err(|source| Fault::Entry { index: LogIndex(index), source })?;
        if let Some(membership) = frame.membership() {
            return Ok(Some(membership.clone()));
        }
    }
    Ok(None)
}

/// Fetches a snapshot from one of `members`. Returns whether a valid one arrived.
pub(super) async fn fetch_snapshot(
    peers: &impl RepairPeers,
    members: &[LeaderHint],
    at_least: LogIndex,
    snapshots: &Snapshots,
) -> Result<bool, Fault> {
    for member in members {
        let path = snapshots.receiving("repair")?;
        if let Err(reason) = peers.snapshot(member, at_least, &path).await {
            tracing::warn!(node = member.node, %reason, "could not fetch a snapshot from a member");
            continue;
        }
        let snapshots = snapshots.clone();
        match on_thread("repair-snapshot", move || snapshots.take_in(&path)).await {
            // The first fault concerns the file and its entries, the second the state in it.
            Err(fault @ (Fault::Snapshot { .. } | Fault::Store(_))) => {
                tracing::warn!(node = member.node, error = %chain(&fault),
                    "could not fetch an intact snapshot from a member");
            }
            taken => return taken.map(|_| true),
        }
    }
    Ok(false)
}
