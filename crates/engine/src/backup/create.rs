//! Creating a backup of a running node.
//!
//! The manifest is written last, so an interrupted backup does not exist. The next one skips the
//! objects that it left.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read as _;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use alluvium_materialize::storage_digest;
use alluvium_state_machine::{Key, MetaStore as _, Table, View, catalog};
use alluvium_storage::BucketKind;
use alluvium_types::codec::CLONE_FORMAT;
use alluvium_types::{BucketPlace, Command, ErasureChange, ErrorKind, LogIndex, Role};
use alluvium_wal::{Reader, StreamId};
use bytes::Bytes;
use futures::FutureExt as _;

use super::coverage::Coverage;
use super::files::{DataFile, data_files, run_transfers};
use super::manifest::{FORMAT_VERSION, Log, Manifest, Object, encode_records};
use super::repository::Repository;
use super::state::{Scratch, scratch_error};
use super::{Created, fault, fault_with_hint};
use crate::api::Caller;
use crate::backup::manifest::CONTENT;
use crate::context::Context;
use crate::error::{Error, error_chain};
use crate::files::copies::{PeerFile, read_file};
use crate::files::inventory::FileInventory;
use crate::holders::{self, Holder};
use crate::log::proposer::Proposer;
use crate::runtime::blocking::blocking;

/// The size of a chunk of the snapshot or the log. A log entry is never split.
const CHUNK_BYTES: u64 = 8 * 1024 * 1024;
const CHUNK_ENTRIES_MAX: u64 = 16_384;

/// Creates backups on behalf of one client.
#[derive(Debug)]
pub(crate) struct BackupWriter {
    pub(crate) log: Reader,
    pub(crate) proposer: Proposer,
    pub(crate) inventory: Arc<FileInventory>,
    pub(crate) cx: Arc<Context>,
}

/// Writes chunks, and counts the bytes of those that are new.
struct Upload<'a> {
    repository: &'a Repository,
    copied_bytes: u64,
    coverage: Coverage,
}

impl BackupWriter {
    pub(crate) async fn create(&self, place: &BucketPlace) -> Result<Created, Error> {
        self.proposer.who.check_role(Role::Admin)?;
        Repository::initialize(&self.cx.config, place).await?;
        let repository = Repository::open_to_write(self.cx.config.machine.as_ref(), place)?;
        self.cx.unless_stopping(Box::pin(self.write(&repository, place))).await
    }

    /// Returns the newest intact backup, which must be of this cluster.
    pub(super) async fn newest(&self, repository: &Repository) -> Result<Option<Manifest>, Error> {
        let mut names = repository.names().await?;
        while let Some(name) = names.pop() {
            let Some(manifest) = repository.intact_manifest(&name).await? else { continue };
            if manifest.cluster_id == self.cluster_id() {
                return Ok(Some(manifest));
            }
            return Err(foreign(repository, &format!("cluster ({})", manifest.cluster_id)));
        }
        Ok(None)
    }

    fn cluster_id(&self) -> String {
        format!("{:032x}", self.cx.cluster_id())
    }

    /// Records a new location, for the receipts of erasures. It never raises the cluster format,
    /// because a backup is the way back from an upgrade.
    async fn note_location(&self, place: &BucketPlace) -> Result<(), Error> {
        let (view, location) = (self.cx.store.as_ref(), place.url.clone());
        let is_known = catalog::backup_locations(view)?.iter().any(|(url, _)| *url == location);
        if is_known || catalog::format(view)? < CLONE_FORMAT {
            return Ok(());
        }
        let command = Command::Erasure(ErasureChange::NoteBackups { location });
        self.proposer.propose(&Caller::system(), command, &[]).await.map(drop)
    }

    pub(super) async fn write(
        &self,
        repository: &Repository,
        place: &BucketPlace,
    ) -> Result<Created, Error> {
        let previous = self.newest(repository).await?;
        self.note_location(place).await?;
        let time_ms = self.cx.clock.wall_ms();
        let at_least = self.proposer.linearizable().await?;
        // Taken before the snapshot, so that garbage collection keeps all of its files.
        let _lease = self.inventory.leases.take(at_least);
        let scratch = Scratch::within(&self.cx.dir.spill())?;
        let (source, path) = (self.cx.raft.new_snapshot(at_least).await?, scratch.snapshot());
        // The node deletes its snapshot once it has two newer ones.
        let link = move || {
            let copy = |_| std::fs::copy(&source.snapshot.path, &path).map(drop);
            let linked = std::fs::hard_link(&source.snapshot.path, &path).or_else(copy);
            linked.map_err(|error| scratch_error(&path, error))
        };
        blocking(link).await?;
        let state = scratch.import("state").await?;
        let index = state.raft().applied.map_or(0, |applied| applied.index.0);
        let digest = state.digest().to_string();
        let is_ahead =
            |it: &Manifest| index < it.index || (index == it.index && digest != it.digest);
        if previous.as_ref().is_some_and(is_ahead) {
            return Err(foreign(
                repository,
                "history of this cluster, whose directory was rolled back",
            ));
        }
        self.inventory.buckets.check_backup_epoch(&place.url, &repository.bucket).await?;
        let (files, mut notices) = (data_files(state.as_ref())?, self.omissions(state.as_ref())?);

        let mut upload = Upload { repository, copied_bytes: 0, coverage: Coverage::of(&files) };
        let mut log = None;
        // The log first: it may be purged at any time.
        if let Some(after) = previous.as_ref().map(|it| it.index).filter(|it| *it < index) {
            let chunks = self.copy_log(&mut upload, after + 1..=index).await?;
            log = chunks.map(|chunks| Log { after, chunks });
            notices.extend(log_notice(after, log.is_some(), upload.coverage.gap));
        }
        let snapshot = upload.file(&scratch.snapshot()).await?;
        self.inventory.await_all_files(LogIndex(index), false).await?;
        let mut transfers = Vec::new();
        for file in &files {
            transfers.push((file.digest.len_bytes, self.copy_file(repository, file).boxed()));
        }
        let mut copied_bytes = upload.copied_bytes + run_transfers(transfers).await?;

        let clock_ms = catalog::clock(state.as_ref())?;
        let snapshot_bytes: u64 = snapshot.iter().map(|it| it.bytes).sum();
        let manifest = Manifest {
            format: FORMAT_VERSION,
            cluster_id: self.cluster_id(),
            index,
            time_ms: time_ms.max(clock_ms),
            clock_ms,
            digest,
            tables: catalog::list(state.as_ref(), LogIndex::MAX)?.len() as u64,
            files: files.len() as u64,
            bytes: snapshot_bytes + files.iter().map(|it| it.digest.len_bytes).sum::<u64>(),
            snapshot,
            log,
        };
        copied_bytes += complete(repository, &manifest, &files, &upload.coverage).await?;
        tracing::info!(location = repository.url, index, copied_bytes, "backup complete");
        Ok(Created { backup: upload.coverage.summary(&manifest), copied_bytes, notices })
    }

    /// Returns a notice for all that a restore of this state would lack.
    fn omissions(&self, view: &dyn View) -> Result<Vec<String>, Error> {
        use Holder as H;
        let mut notices = Vec::new();
        for holder in Holder::all() {
            match holder {
                H::UserObjects => {
                    let objects =
                        view.scan_prefix(Table::Blob, &Key::empty(), LogIndex::MAX)?.len();
                    notices.extend((0 < objects).then(|| {
                        format!("user objects are not backed up; the buckets have {objects}")
                    }));
                }
                H::Log => {
                    for table in holders::tables(view)? {
                        let (name, lost) =
                            (holders::label(&table), self.proposer.first_lost(table.dataset)?);
                        notices.extend(lost.map(|index| {
                            format!("table {name} has lost the rows of log entry {index}")
                        }));
                    }
                }
                // A backup has a snapshot and the data files.
                H::Snapshots | H::MetadataFiles | H::Records(_) | H::DataFiles => {}
                // The restored cluster writes them again.
                H::DeltaLogs | H::LanceTables | H::Caches => {}
                // No table needs them.
                H::SetAside | H::StrayObjects | H::UnfinishedObjects | H::HiddenObjects => {}
                H::Readers | H::HeldResults | H::JobErrors => {}
                H::RemovedBuckets | H::Sources | H::Backups => {}
            }
        }
        Ok(notices)
    }

    /// Returns `None` if the log no longer has all of the entries.
    async fn copy_log(
        &self,
        upload: &mut Upload<'_>,
        entries: RangeInclusive<u64>,
    ) -> Result<Option<Vec<Object>>, Error> {
        let (mut next, mut chunks) = (*entries.start(), Vec::new());
        while next <= *entries.end() {
            let range = next..(entries.end() + 1).min(next + CHUNK_ENTRIES_MAX);
            let log = self.log.clone();
            let records =
                blocking(move || log.read_limited(StreamId(0), range, CHUNK_BYTES)).await?;
            if records.first().is_none_or(|first| first.index != next) {
                return Ok(None);
            }
            next += records.len() as u64;
            upload.coverage.add_entries(&records);
            chunks.push(upload.chunk(encode_records(&records)).await?);
        }
        // The log has blank entries in their place.
        for lost in self.cx.raft.lost_entries().into_iter().filter(|it| entries.contains(&it.0)) {
            upload.coverage.add_gap(lost);
        }
        Ok(Some(chunks))
    }

    /// Returns the bytes copied.
    async fn copy_file(&self, repository: &Repository, file: &DataFile) -> Result<u64, Error> {
        let object = file.object();
        if repository.has(&object).await? {
            return Ok(0);
        }
        repository.put(&object, Box::pin(self.read_file(file)).await?).await?;
        Ok(object.bytes)
    }

    /// Reads the attested bytes from the file's bucket, or else from wherever there is a copy.
    async fn read_file(&self, file: &DataFile) -> Result<Bytes, Error> {
        let (inventory, digest) = (&self.inventory, storage_digest(&file.digest));
        let bucket = inventory.buckets.get(&file.bucket)?;
        let rescue = inventory.buckets.rescue_of(&file.bucket)?;
        let error = match read_file(&bucket, &file.key, digest.clone(), rescue).await {
            Ok(bytes) => return Ok(bytes),
            Err(error) => error,
        };
        if bucket.kind() == BucketKind::PerNode
            && let PeerFile::Found(bytes) =
                inventory.read_from_peers(&file.bucket, &file.key, &digest).await
        {
            return Ok(bytes);
        }
        let copy = inventory.read_copy(file.dataset, &file.bucket, &file.key, &digest).await;
        copy.ok_or_else(|| {
            let message =
                format!("could not back up {}: {}", file.description(), error_chain(&error));
            fault(error.kind(), message)
        })
    }
}

impl Upload<'_> {
    async fn chunk(&mut self, bytes: Bytes) -> Result<Object, Error> {
        let hashed = bytes.clone();
        let object = blocking(move || Object::of(&hashed)).await;
        if !self.repository.has(&object).await? {
            self.repository.put(&object, bytes).await?;
            self.copied_bytes += object.bytes;
        }
        Ok(object)
    }

    async fn file(&mut self, path: &Path) -> Result<Vec<Object>, Error> {
        let file = Arc::new(File::open(path).map_err(|error| scratch_error(path, error))?);
        let mut chunks = Vec::new();
        loop {
            let file = Arc::clone(&file);
            let read = move || {
                let mut bytes = Vec::new();
                file.as_ref().take(CHUNK_BYTES).read_to_end(&mut bytes).map(|_| bytes)
            };
            let bytes = blocking(read).await.map_err(|error| scratch_error(path, error))?;
            if bytes.is_empty() {
                return Ok(chunks);
            }
            chunks.push(self.chunk(bytes.into()).await?);
        }
    }
}

/// Describes the points after the backup at index `after` that cannot be restored, if there are any.
fn log_notice(after: u64, has_log: bool, gap: Option<LogIndex>) -> Option<String> {
    if !has_log {
        return Some(format!(
            "the log was purged after the backup at index {after}; no point between that backup and this one can be restored"
        ));
    }
    gap.map(|index| {
        format!("the rows of log entry {index} are in no backup; points from there to this backup may not be restorable")
    })
}

/// Writes the manifest and the coverage, and returns their size. A prune that did not see the
/// manifest may have deleted an object that this backup had found in place; it is withdrawn then.
async fn complete(
    repository: &Repository,
    manifest: &Manifest,
    files: &[DataFile],
    coverage: &Coverage,
) -> Result<u64, Error> {
    let (name, bytes) = repository.put_manifest(manifest).await?;
    let stored: BTreeSet<_> =
        repository.list(CONTENT).await?.into_iter().map(|it| it.location).collect();
    if manifest.objects(files).iter().all(|it| stored.contains(&it.key())) {
        let coverage = coverage.encode();
        let bytes = bytes + coverage.len() as u64;
        return repository.write(&Coverage::key(&name), coverage).await.map(|()| bytes);
    }
    repository.delete(&name.key()).await?;
    let message = format!("objects at {} were deleted during the backup", repository.url);
    Err(fault_with_hint(ErrorKind::Conflict, message, "run the backup again"))
}

fn foreign(repository: &Repository, owner: &str) -> Error {
    let message = format!("backup location {} belongs to another {owner}", repository.url);
    let hint = "use a new location; a restored cluster needs its own too";
    fault_with_hint(ErrorKind::Precondition, message, hint)
}
