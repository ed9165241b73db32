//! Handles corruption that a read or a scrub finds while the node runs.
//!
//! A corrupt snapshot is moved aside, but only after it was opened here and failed verification,
//! and is rebuilt from the state. A corrupt log is only reported: it is repaired when next opened.

use std::convert::Infallible;
use std::sync::{Arc, OnceLock};

use openraft::type_config::TypeConfigExt as _;
use tokio::sync::Notify;

use alluvium_wal::Error as Wal;

use crate::error::{EntryFault, Error, Fault};
use crate::health::chain;
use crate::limits;
use crate::node::RaftNode;
use crate::snapshots::{SnapshotFile, set_aside_if_damaged};
use crate::thread::on_thread;
use crate::type_config::TypeConfig;

/// Corruption that readers have found.
#[derive(Debug, Default)]
pub(crate) struct CorruptionReports {
    log: OnceLock<Wal>,
    of_log: Notify,
    of_snapshots: Notify,
}

impl CorruptionReports {
    /// Requests that the snapshots be verified again.
    pub(crate) fn doubt_snapshots(&self) {
        self.of_snapshots.notify_one();
    }
}

impl SnapshotFile {
    /// Verifies a snapshot that its receiver rejected, and moves it aside if it is corrupt here.
    /// The node builds a new one when it finds the file missing.
    pub async fn doubt(&self) {
        let path = self.path.clone();
        if let Err(fault) = on_thread("snapshot-check", move || set_aside_if_damaged(&path)).await {
            tracing::debug!(
                error = chain(&fault),
                "could not verify a snapshot that its receiver rejected"
            );
        }
    }
}

impl Fault {
    /// Returns whether this is corruption of the log or a snapshot, which the next start can repair
    /// from other members.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "few of many faults are damage")]
    pub fn is_repaired_by_peers(&self) -> bool {
        match self {
            Self::Log(error) => matches!(error, Wal::Corrupt { .. }),
            Self::Uncarried { source, .. } => matches!(
                source.as_ref(),
                Error::ReadLog { source: Wal::Corrupt { .. } }
                    | Error::ReadEntry { .. }
                    | Error::ReadSnapshot { .. }
            ),
            _ => false,
        }
    }
}

impl RaftNode {
    /// Records corruption that a scrub or a read found in the log.
    pub fn note_log_damage(&self, damage: &Wal) {
        let findings = self.health.findings();
        if matches!(damage, Wal::Corrupt { .. }) && findings.log.set(damage.clone()).is_ok() {
            findings.of_log.notify_waiters();
        }
    }

    /// Waits until corruption is found in the log of the running node, and returns the first
    /// finding.
    pub async fn log_damage(&self) -> Wal {
        let findings = self.health.findings();
        loop {
            let found = findings.of_log.notified();
            match findings.log.get() {
                Some(damage) => return damage.clone(),
                None => found.await,
            }
        }
    }

    /// Makes [`RaftNode::tend_snapshots`] verify the snapshots again.
    pub fn doubt_snapshots(&self) {
        self.health.findings().doubt_snapshots();
    }

    /// Moves corrupt snapshots aside and rebuilds the newest, as long as it is polled. If that one
    /// had rows that the log lacks, the node stops with a fault that
    /// [`Fault::is_repaired_by_peers`].
    pub async fn tend_snapshots(&self) -> Infallible {
        loop {
            self.health.findings().of_snapshots.notified().await;
            while let Err(error) = self.replace_damaged_snapshots().await {
                tracing::debug!(error = chain(&error), "could not replace a corrupt snapshot yet");
                TypeConfig::sleep(limits::ROOM_AGAIN).await;
            }
        }
    }

    pub(crate) async fn replace_damaged_snapshots(&self) -> Result<(), Error> {
        // The thread holds the permit, so that a shutdown waits for it.
        let turn = Arc::clone(&self.building).acquire_owned().await;
        self.check_running()?;
        let snapshots = self.snapshots.clone();
        let check = move || {
            let _turn = turn;
            snapshots.set_damaged_aside()
        };
        if let Err(fault) = on_thread("snapshot-check", check).await {
            tracing::warn!(error = chain(&fault), "could not verify the snapshots");
        }
        if self.snapshots.current().is_some_and(|current| !current.file.is_there()) {
            let index = self.trigger_snapshot().await?;
            tracing::warn!(%index, "rebuilt a corrupt snapshot");
        }
        Ok(())
    }

    /// Records why an entry could not be read.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others tell of no damage")]
    pub(crate) fn note_unread(&self, error: &Error) {
        match error {
            Error::ReadLog { source } => self.note_log_damage(source),
            Error::ReadEntry { source: EntryFault::Lost, .. } => {}
            Error::ReadEntry { .. } | Error::ReadSnapshot { .. } => self.doubt_snapshots(),
            _ => {}
        }
    }
}
