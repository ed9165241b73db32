//! Opening the write-ahead log of a data directory.

use alluvium_metastore::RocksStore;
use alluvium_state_machine::MetaStore as _;
use alluvium_wal::{Options, StreamId, Wal, WalHandle, WalService};

use crate::config::Config;
use crate::error::Error;
use crate::store::data_dir::{DataDir, NodeIdentity, unusable};

/// The log's handle for everyone and the owner of its threads.
pub(crate) struct OpenLog {
    pub(crate) handle: WalHandle,
    pub(crate) service: WalService,
}

impl OpenLog {
    pub(crate) fn open(config: &Config, dir: &DataDir) -> Result<Self, Error> {
        let storage = config.machine.log_storage(&dir.wal());
        let storage = storage.map_err(|source| unusable(&dir.wal(), source))?;
        dir.refuse_deleted_log(&storage.list().map_err(|source| unusable(&dir.wal(), source))?)?;
        let options = log_options(dir.identity(), config.segment_bytes);
        let (wal, recovery) = Wal::open(storage, options)?;
        dir.mark_log_created();
        for notice in recovery.notices {
            tracing::warn!(%notice, "found while opening the log");
        }
        let (handle, service) = WalService::start(wal)?;
        Ok(Self { handle, service })
    }

    /// Refuses an empty log where something is that a log made.
    pub(crate) fn refuse_remains(&self, dir: &DataDir, store: &RocksStore) -> Result<(), Error> {
        match self.is_empty()? {
            true => dir.refuse_remains(store.raft().applied.is_some()),
            false => Ok(()),
        }
    }

    pub(crate) fn is_empty(&self) -> Result<bool, Error> {
        Ok(self.handle.state(StreamId(0))?.end().is_none())
    }
}

/// Refuses a segment size that the log cannot have, before anything is created.
pub(crate) fn check_segment_bytes(config: &Config) -> Result<(), Error> {
    use alluvium_wal::limits::{SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN, SEGMENT_HEADER_BYTES};
    let is_in_range = (SEGMENT_BYTES_MIN..=SEGMENT_BYTES_MAX).contains(&config.segment_bytes);
    if is_in_range && config.segment_bytes.is_multiple_of(SEGMENT_HEADER_BYTES) {
        return Ok(());
    }
    let reason = "segment_bytes must be a multiple of 4 KiB between 16 KiB and 1 GiB";
    Err(alluvium_raft::Error::Config { reason }.into())
}

/// Returns how the log of a directory is opened.
pub(crate) fn log_options(identity: NodeIdentity, segment_bytes: u64) -> Options {
    let owner = alluvium_wal::Owner { cluster: identity.cluster_id, node: identity.node_id };
    let mut options = Options::new(owner);
    options.segment_bytes = segment_bytes;
    options
}
