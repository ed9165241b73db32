//! Opening the metadata store, which is rebuilt from snapshot and log if it is corrupt.

use alluvium_metastore::{OpenOptions, RocksStore};
use alluvium_raft::Fault;
use alluvium_state_machine::StoreError;
use alluvium_stdx::durable;
use alluvium_types::ErrorKind;

use crate::error::{Error, error_chain};
use crate::store::data_dir::{DataDir, unusable};

/// Opens the metadata. A damaged store is set aside and built anew: it is a cache of snapshot and log, and
/// where these two do not reach back far enough, consensus refuses to start.
pub(crate) fn open_store(dir: &DataDir) -> Result<RocksStore, Error> {
    let path = dir.metadata();
    let damage = match RocksStore::open(&path, OpenOptions::standard()) {
        Ok(_) if dir.is_suspect() => None,
        Err(StoreError::Corrupt { path, source }) => Some(StoreError::Corrupt { path, source }),
        opened => return Ok(opened?),
    };
    let cause = damage.as_ref().map_or("detected at run time".to_owned(), |e| error_chain(e));
    let Some(aside) = dir.damaged_metadata() else {
        tracing::error!(
            cause,
            "the metadata store is corrupt again, and the rebuild limit is reached"
        );
        return match damage {
            Some(damage) => Err(damage.into()),
            None => Ok(RocksStore::open(&path, OpenOptions::standard())?),
        };
    };
    tracing::warn!(
        cause,
        kept_at = %aside.display(),
        "the metadata store is corrupt, rebuilding it from the snapshot and the log"
    );
    durable::rename(&path, &aside).map_err(|source| unusable(&path, source))?;
    dir.trust_metadata()?;
    Ok(RocksStore::open(&path, OpenOptions::standard())?)
}

/// Says whether a node ended because its metadata cannot be believed. A disk that did not answer says nothing of what is on
/// it: the next start reads it again. Whatever else keeps the metadata from being read is taken for damage.
#[expect(clippy::wildcard_enum_match_arm, reason = "few of many faults are of the metadata")]
pub fn is_metadata_damage(fault: &Fault) -> bool {
    match fault {
        Fault::Apply { source, .. } | Fault::Store(StoreError::View { source }) => {
            source.kind() != ErrorKind::Unavailable
        }
        Fault::Store(StoreError::Corrupt { .. }) => true,
        _ => false,
    }
}
