//! The snapshots of openraft's state machine: building one, and installing a received one.

use std::io;
use std::sync::Arc;

use openraft::storage::{RaftSnapshotBuilder, Snapshot};

use alluvium_state_machine::MetaStore;
use alluvium_wal::Reader;

use crate::error::Fault;
use crate::health::Health;
use crate::snapshots::{Current, SnapshotFile, Snapshots, SpaceLimit, open_state};
use crate::thread::on_thread;
use crate::type_config::{LogId, TypeConfig};

pub(super) type RaftSnapshot = openraft::type_config::alias::SnapshotOf<TypeConfig, SnapshotFile>;

pub(super) fn to_raft(current: &Current) -> Result<RaftSnapshot, Fault> {
    Ok(Snapshot { meta: current.raft_meta()?, snapshot: current.file.clone() })
}

/// Makes a snapshot the current one. Its state is imported afterwards.
///
/// After a crash in between, the snapshot is ahead of the state and is installed again. The other
/// order would leave a state that neither a snapshot nor the log accounts for.
pub(crate) fn adopt(
    snapshots: &Snapshots,
    file: &SnapshotFile,
    expected: Option<LogId>,
) -> Result<Current, Fault> {
    let current = snapshots.adopt(file)?;
    match current.last_log_id() == expected {
        true => Ok(current),
        false => Err(Fault::SnapshotMismatch { path: file.path.clone() }),
    }
}

/// Replaces the state with an adopted snapshot.
pub(crate) fn import(store: &dyn MetaStore, current: &Current) -> Result<(), Fault> {
    let mut source = open_state(&current.file.path)?;
    let imported = store.import(&mut source).map_err(Fault::Store)?;
    assert_eq!(imported.applied, current.meta.applied, "the file changed since it was verified");
    assert_eq!(store.digest(), imported.digest, "the store took another state than it read");
    Ok(())
}

/// Provides snapshots to openraft. A running node builds them before openraft asks
/// ([`crate::RaftNode::trigger_snapshot`]): openraft stops if a build fails, even on a full disk.
#[derive(Debug)]
pub(crate) enum SnapshotBuilder {
    /// The current snapshot.
    There(Box<Current>),
    /// Builds one. openraft may need that only at startup, and never does: recovery has built it.
    Make { store: Arc<dyn MetaStore>, snapshots: Snapshots, log: Reader, health: Health },
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> io::Result<RaftSnapshot> {
        let (store, snapshots, log, health) = match self {
            Self::There(current) => return to_raft(current).map_err(io::Error::other),
            Self::Make { store, snapshots, log, health } => (store, snapshots, log, health),
        };
        let (store, snapshots, log) = (Arc::clone(store), snapshots.clone(), log.clone());
        let build = move || to_raft(&snapshots.build(store.as_ref(), &log, SpaceLimit::Any)?);
        on_thread("snapshot-build", build).await.map_err(|fault| health.fail(fault))
    }
}
