//! The last stage: each member deletes the log, the snapshots and the metadata files that had the
//! rows or their keys.

use std::sync::Arc;

use alluvium_metastore::RocksStore;
use alluvium_state_machine::StoreError;
use alluvium_types::{Command, LogIndex, Swept};

use super::Eraser;
use super::job::Open;
use crate::api::Caller;
use crate::error::Error;
use crate::runtime::blocking::blocking;
use crate::store::data_dir::unusable;

impl Eraser {
    /// Returns the index up to which the log is gone.
    pub(super) async fn purge_log(&self, open: &Open) -> Result<LogIndex, Error> {
        let fresh = self.cx.raft.start_fresh_log().await?;
        // An entry that does nothing. All entries of the earlier segments are below it.
        let mark = Command::Swept(Swept { dataset: open.record.roots[0], files: Vec::new() });
        let mark = self.proposer.propose(&Caller::system(), mark, &[]).await?.index;
        let upto = LogIndex(mark.0 - 1);
        while let Some(cause) = self.truncator.purge_through(upto).await? {
            self.wait_for(cause).await;
        }
        while !fresh.is_complete() {
            self.wait_for("the old log segments to be deleted").await;
        }
        Ok(upto)
    }

    pub(super) async fn purge_snapshots(&self, before: LogIndex) -> Result<(), Error> {
        let cx = Arc::clone(&self.cx);
        let discard = move || {
            for path in cx.raft.snapshots_before(before)? {
                alluvium_stdx::durable::remove_file(&path).map_err(|it| unusable(&path, it))?;
            }
            Ok(())
        };
        blocking(discard).await
    }

    pub(super) async fn purge_set_aside(&self) -> Result<(), Error> {
        let cx = Arc::clone(&self.cx);
        let remove = |path: &std::path::PathBuf| {
            std::fs::remove_dir_all(path).map_err(|it| unusable(path, it))
        };
        blocking(move || cx.dir.set_aside()?.iter().try_for_each(remove)).await
    }

    pub(super) async fn purge_metadata(&self) -> Result<(), Error> {
        let on_store = |call: fn(&RocksStore) -> Result<bool, StoreError>| {
            let store = Arc::clone(&self.cx.store);
            blocking(move || call(&store))
        };
        while !on_store(RocksStore::discard_old_values).await? {
            self.wait_for("a scrub or a snapshot of the metadata").await;
        }
        while !on_store(RocksStore::delete_replaced_files).await? {
            self.wait_for("the readers of the old metadata files").await;
        }
        Ok(())
    }
}
