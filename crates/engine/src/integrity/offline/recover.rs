//! Recovery after the loss of a majority: bootstraps a new cluster from the directory of one
//! member.
//!
//! The old directory is not written. The new cluster has its own id, so that a returning member of
//! the old one cannot join it.

use std::path::Path;

use alluvium_materialize::file_key;
use alluvium_raft::{EntryFault, Error as Raft, Refounded, refound};
use alluvium_storage::FileDigest;
use alluvium_wal::{Wal, WalService};

use super::*;
use crate::store::bucket_registry::is_added;
use crate::store::data_dir::{Claim, NewIdentity, unusable};

/// What a recovery kept, and what may be lost.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Recovered {
    /// The new cluster's id; empty if nothing was created.
    pub cluster_id: String,
    /// The id of its one node.
    pub node_id: u64,
    /// The last index of the old log; everything up to it is recovered.
    pub index: LogIndex,
    /// The term of that entry. Among several members' directories, the most complete has the
    /// highest term and then the highest index.
    pub term: u64,
    /// The last index that the old node knew to be committed. Entries between it and `index` may
    /// never have been acknowledged; entries that other members acknowledged above `index` are
    /// lost.
    pub committed: LogIndex,
    /// Data files recovered.
    pub files: u64,
    /// Data files that are missing or corrupt on the old node, and entries that no member had, each
    /// with the reason. Their rows are lost, unless the file is in a shared bucket.
    pub missing: Vec<String>,
    /// Corruption in the old directory that did not matter, because the data was redundant.
    pub notices: Vec<String>,
    /// Corruption in the old directory with no intact copy there. If there is any, nothing is
    /// created.
    pub damage: Vec<String>,
}

/// Creates a single-node cluster from the directory of a member whose cluster has lost its
/// majority. Without `to`, it is a dry run.
///
/// # Errors
/// If the old directory cannot be read, or the new one exists or cannot be written. Corruption is
/// not an error: it is listed in the result, and nothing is created.
pub async fn recover_directory(config: &Config, to: Option<&Path>) -> Result<Recovered, Error> {
    check_segment_bytes(config)?;
    let dir = DataDir::look(&config.data_dir, config.node_id)?;
    let scratch = scratch_directory()?;
    let segment_bytes = config.segment_bytes;
    let look = blocking(move || Verifier::at(dir, scratch, segment_bytes)).await?;
    let mut recovered = look.recovered()?;
    let (Some(view), Some(log)) = (look.view.clone(), look.log.clone()) else {
        return Ok(recovered);
    };
    look.read_rows(&view, &log, &mut recovered)?;
    let old = look.old_files(&view, &mut recovered).await?;
    recovered.files = old.as_ref().map_or(0, |(_, whole)| whole.len() as u64);
    let (Some(to), Some((old, whole)), true) = (to, old, recovered.damage.is_empty()) else {
        return Ok(recovered);
    };
    let node_id = look.dir.identity().node_id;
    let identity = NewIdentity { node_id, cluster_id: None, joined: false };
    let claim = Claim::take(to)?;
    if claim.identity()?.is_some() {
        return Err(Error::NotADataDirectory {
            path: to.to_owned(),
            found: "an existing node".to_owned(),
        });
    }
    let new = claim.open(Some(node_id), identity, config.machine.as_ref())?;
    copy_files(&old, &new, &whole).await?;
    bootstrap(config, &new, view, log).await?;
    recovered.cluster_id = format!("{:032x}", new.identity().cluster_id);
    blocking(move || look.end()).await;
    Ok(recovered)
}

/// Writes the snapshot and the log of a new directory, whose node is the only member of `state`.
pub(crate) async fn bootstrap(
    config: &Config,
    new: &DataDir,
    state: Arc<RocksStore>,
    log: OfflineLog,
) -> Result<(), Error> {
    let (snapshots, node_id) = (new.snapshots(), new.identity().node_id);
    let made = move || Ok::<_, Error>(refound(state.as_ref(), &log, node_id, &snapshots));
    let Refounded { operations, .. } = blocking(made).await?.map_err(fault_error)?;
    // Last: a directory with an empty log and a snapshot is refused, so a recovery that is cut off starts nothing.
    let storage: Arc<dyn Storage> = config
        .machine
        .log_storage(&new.wal())
        .map_err(|source| Error::DirectoryUnusable { path: new.wal(), source })?;
    let (wal, _recovery) = Wal::open(storage, log_options(new.identity(), config.segment_bytes))?;
    let (handle, service) = WalService::start(wal)?;
    handle.append_durable(operations).await?;
    Ok(blocking(move || service.shutdown()).await?)
}

/// Creates the local bucket of a new directory.
pub(crate) async fn claim_bucket(new: &DataDir) -> Result<Bucket, Error> {
    let root = new.local_bucket();
    alluvium_stdx::durable::create_dir_all(&root).map_err(|source| unusable(&root, source))?;
    let bucket = RealMachine::default().bucket(DEFAULT_BUCKET, &root)?;
    bucket.check_identity(&identity_of(new, DEFAULT_BUCKET), Opening::Claim).await?;
    Ok(bucket)
}

impl Verifier {
    fn recovered(&self) -> Result<Recovered, Error> {
        let applied = self.view.as_ref().and_then(|view| view.raft().applied);
        let committed = self.log.as_ref().map(OfflineLog::committed).transpose()?.flatten();
        let is_needed = |damage: &&String| !self.made_without.contains(damage);
        Ok(Recovered {
            node_id: self.dir.identity().node_id,
            index: self.report.index,
            term: applied.map_or(0, |applied| applied.term),
            committed: committed.unwrap_or(LogIndex(0)).min(self.report.index),
            notices: self.made_without.clone(),
            damage: self.report.damage.iter().filter(is_needed).cloned().collect(),
            ..Recovered::default()
        })
    }

    /// Reads the rows that are in no file yet: a damaged snapshot may have had the only ones.
    fn read_rows(
        &self,
        view: &RocksStore,
        log: &OfflineLog,
        recovered: &mut Recovered,
    ) -> Result<(), Error> {
        for dataset in catalog::stored(view)? {
            for (index, delta) in catalog::deltas(view, dataset.dataset, LogIndex::MAX)? {
                let unread = delta.entries.iter().find_map(|entry| log.entry(entry.index).err());
                if let Some(error) = unread {
                    let (name, why) = (&dataset.name, error_chain(&error));
                    // The old cluster had gone on without them.
                    let is_lost = matches!(error, Raft::ReadEntry { source: EntryFault::Lost, .. });
                    let found =
                        if is_lost { &mut recovered.missing } else { &mut recovered.damage };
                    found.push(format!("{name}: the rows of log entry {index}: {why}"));
                }
            }
        }
        Ok(())
    }

    /// Opens the old bucket and reads its files; names those that are not there as they were, and returns the others.
    async fn old_files(
        &self,
        view: &RocksStore,
        recovered: &mut Recovered,
    ) -> Result<Option<(Bucket, Vec<IntactFile>)>, Error> {
        let root = self.dir.local_bucket();
        if !root.is_dir() {
            recovered
                .damage
                .push(format!("bucket {DEFAULT_BUCKET}: {} is missing", root.display()));
            return Ok(None);
        }
        let bucket = bucket_at(&root)?;
        let mut whole = Vec::new();
        for dataset in catalog::stored(view)? {
            for file in catalog::files(view, dataset.dataset, LogIndex::MAX)? {
                let Some(attested) = file.attested() else { continue };
                let key = file_key(dataset.dataset, &file);
                let digest = alluvium_materialize::storage_digest(&attested.digest);
                let why = match bucket.get(&key).await {
                    _ if is_added(&dataset.bucket) => {
                        format!(
                            "it is in bucket {}, which belongs to the old cluster; save the table with `alluvium bucket move`",
                            dataset.bucket
                        )
                    }
                    Ok(Some(bytes)) if FileDigest::of(&bytes) == digest => {
                        whole.push(IntactFile { key, digest });
                        continue;
                    }
                    Ok(Some(_)) => "it is corrupt".to_owned(),
                    Ok(None) => "it is missing".to_owned(),
                    Err(error) => error_chain(&error),
                };
                recovered.missing.push(format!("{}: {key}: {why}", dataset.name));
            }
        }
        Ok(Some((bucket, whole)))
    }
}

/// A data file that the old node has as it was.
struct IntactFile {
    key: object_store::path::Path,
    digest: FileDigest,
}

fn bucket_at(root: &Path) -> Result<Bucket, Error> {
    let store = Arc::new(DurableLocal::open_to_read(root)?);
    Ok(Bucket::over(DEFAULT_BUCKET, store, BucketKind::PerNode))
}

/// Copies files into the new node's bucket. One that changed since it was read ends it.
async fn copy_files(old: &Bucket, new: &DataDir, whole: &[IntactFile]) -> Result<(), Error> {
    let failed = |source| unusable(&new.local_bucket(), source);
    let bucket = claim_bucket(new).await?;
    for IntactFile { key, digest } in whole {
        let bytes = old.get(key).await?.filter(|bytes| FileDigest::of(bytes) == *digest);
        let changed = || std::io::Error::other(format!("{key} changed during recovery"));
        bucket.put_new(key, bytes.ok_or_else(|| failed(changed()))?).await?;
    }
    Ok(())
}
