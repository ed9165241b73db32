//! The metadata and the log of a backup, opened in a temporary directory.

use std::fs::{File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use alluvium_metastore::{OpenOptions, RocksStore};
use alluvium_raft::OfflineLog;
use alluvium_state_machine::{MetaStore as _, catalog};
use alluvium_types::limits::LOG_TIME_AHEAD_MS_MAX;
use alluvium_types::{Attest, Command, Entry, EntryKind, ErrorKind, LogIndex, Maintenance};
use alluvium_wal::limits::{MIB, SEGMENT_BYTES_MIN};
use alluvium_wal::{
    FsStorage, Operation, Options, Owner, Position, Record, StreamId, Wal, WalHandle, WalService,
};
use tempfile::TempDir;

use super::fault;
use super::manifest::{Log, Manifest, decode_records};
use super::repository::Repository;
use crate::error::Error;
use crate::integrity::offline::fault_error;
use crate::runtime::blocking::blocking;
use crate::store::data_dir::BACKUP_SCRATCH;

/// A segment of the temporary log fits any chunk.
const SEGMENT_BYTES: u64 = 32 * MIB;
const STREAM: StreamId = StreamId(0);

/// A temporary directory with a snapshot file.
#[derive(Debug)]
pub(super) struct Scratch(TempDir);

/// The state of one backup, to which the log of the next can be applied.
pub(super) struct State {
    pub(super) store: Arc<RocksStore>,
    pub(super) log: OfflineLog,
    service: WalService,
    /// Last, so that it is removed after the others are closed.
    scratch: Scratch,
}

/// What a restore needs to know of a log.
#[derive(Debug, Default)]
pub(super) struct Landmarks {
    pub(super) attests: Vec<(LogIndex, Attest)>,
    /// Each entry that advanced the log time, with that time.
    times: Vec<(LogIndex, u64)>,
    /// The log time before the first entry.
    base_ms: u64,
}

pub(super) fn scratch_error(path: &Path, source: io::Error) -> Error {
    Error::ScratchUnusable { path: path.to_owned(), source }
}

impl Scratch {
    pub(super) fn within(parent: &Path) -> Result<Self, Error> {
        let mut builder = tempfile::Builder::new();
        // A snapshot has rows and password hashes.
        builder.prefix(BACKUP_SCRATCH).permissions(Permissions::from_mode(0o700));
        builder.tempdir_in(parent).map(Self).map_err(|error| scratch_error(parent, error))
    }

    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }

    pub(super) fn snapshot(&self) -> PathBuf {
        self.0.path().join("snapshot")
    }

    /// Verifies the snapshot's state, and returns it in a store called `name`.
    pub(super) async fn import(&self, name: &str) -> Result<Arc<RocksStore>, Error> {
        let (root, snapshot) = (self.0.path().join(name), self.snapshot());
        blocking(move || {
            let store = RocksStore::open(&root, OpenOptions::standard())?;
            alluvium_raft::restore(&store, &snapshot).map_err(fault_error)?;
            Ok(Arc::new(store))
        })
        .await
    }

    /// Opens an empty log that also reads the entries which the snapshot carries.
    async fn open_log(
        &self,
        segment_bytes: u64,
    ) -> Result<(OfflineLog, WalHandle, WalService), Error> {
        let (root, snapshot) =
            (self.0.path().join(format!("wal-{segment_bytes}")), self.snapshot());
        blocking(move || {
            let storage = FsStorage::open(&root).map_err(|error| scratch_error(&root, error))?;
            let mut options = Options::new(Owner { cluster: 1, node: 1 });
            options.segment_bytes = segment_bytes;
            let (handle, service) = WalService::start(Wal::open(Arc::new(storage), options)?.0)?;
            let log = OfflineLog::new(handle.reader().clone()).with_snapshot(&snapshot);
            Ok((log.map_err(fault_error)?, handle, service))
        })
        .await
    }
}

impl State {
    /// Downloads a snapshot into a new directory below `parent`, and checks its digest.
    pub(super) async fn load(
        repository: &Repository,
        manifest: &Manifest,
        parent: &Path,
    ) -> Result<Self, Error> {
        let scratch = Scratch::within(parent)?;
        let path = scratch.snapshot();
        let file = Arc::new(File::create(&path).map_err(|error| scratch_error(&path, error))?);
        for chunk in &manifest.snapshot {
            let (bytes, file) =
                (repository.get(chunk, "part of a snapshot").await?, Arc::clone(&file));
            let written = blocking(move || file.as_ref().write_all(&bytes)).await;
            written.map_err(|error| scratch_error(&path, error))?;
        }
        let store = scratch.import("state").await?;
        check_digest(&store, manifest, "snapshot")?;
        let (log, _, service) = scratch.open_log(SEGMENT_BYTES_MIN).await?;
        Ok(Self { store, log, service, scratch })
    }

    /// Downloads the log of the `next` backup, and checks that it leads from this state to that one.
    pub(super) async fn load_log(
        &mut self,
        repository: &Repository,
        next: &Manifest,
        Log { after, chunks }: &Log,
    ) -> Result<Landmarks, Error> {
        let (log, handle, service) = self.scratch.open_log(SEGMENT_BYTES).await?;
        (self.log, self.service) = (log, service);
        // Nothing reads the tag of a purged entry here.
        let upto = Position { index: *after, tag: 0 };
        handle.append_durable(vec![Operation::Purge { stream: STREAM, upto }]).await?;
        let base_ms = catalog::clock(self.store.as_ref())?;
        let mut landmarks = Landmarks { base_ms, ..Landmarks::default() };
        for chunk in chunks {
            let what = "log entries";
            let records = decode_records(repository.get(chunk, what).await?);
            let records =
                records.ok_or_else(|| repository.corrupt(&chunk.key(), what, "is not valid"))?;
            let mut appends = Vec::new();
            for Record { index, tag, payload } in records {
                landmarks.add(LogIndex(index), &Entry::parse(payload.clone())?)?;
                appends.push(Operation::Append { stream: STREAM, index, tag, payload });
            }
            handle.append_durable(appends).await?;
        }
        let replayed = self.scratch.import("replayed").await?;
        replay(&self.log, &replayed, LogIndex::MAX).await?;
        check_digest(&replayed, next, "log")?;
        Ok(landmarks)
    }

    pub(super) async fn replay_to(&self, index: LogIndex) -> Result<(), Error> {
        replay(&self.log, &self.store, index).await
    }
}

impl Landmarks {
    /// Returns the last index at a time, up to `last`; `None` if a wrong clock hides it.
    pub(super) fn index_at(&self, time_ms: u64, last: LogIndex, now_ms: u64) -> Option<LogIndex> {
        let later = self.times.iter().find(|(_, at_ms)| time_ms < *at_ms);
        let is_ahead = later.is_some_and(|it| LOG_TIME_AHEAD_MS_MAX < it.1.saturating_sub(now_ms));
        let is_before = time_ms < self.base_ms && self.times.first() == later;
        (!is_ahead && !is_before).then(|| later.map_or(last, |(index, _)| LogIndex(index.0 - 1)))
    }

    fn add(&mut self, index: LogIndex, entry: &Entry) -> Result<(), Error> {
        if entry.kind() != EntryKind::Command {
            return Ok(());
        }
        let envelope = entry.envelope()?;
        if let Command::Maintenance(Maintenance::RewindClock(rewind)) = envelope.command {
            let right = self.times.partition_point(|(_, time_ms)| *time_ms <= rewind.to_ms);
            let first = self.times.drain(right..).next().map_or(index, |(first, _)| first);
            self.times.push((first, rewind.to_ms));
        }
        if self.times.last().is_none_or(|(_, time_ms)| *time_ms < envelope.proposed_at_ms) {
            self.times.push((index, envelope.proposed_at_ms));
        }
        self.attests.extend(envelope.command.attestation().map(|it| (index, it.clone())));
        Ok(())
    }
}

async fn replay(log: &OfflineLog, store: &Arc<RocksStore>, upto: LogIndex) -> Result<(), Error> {
    let (log, store) = (log.clone(), Arc::clone(store));
    blocking(move || log.replay(store.as_ref(), upto).map_err(fault_error)).await
}

fn check_digest(store: &RocksStore, manifest: &Manifest, part: &str) -> Result<(), Error> {
    let (index, digest) = (store.raft().applied.map(|it| it.index.0), store.digest().to_string());
    if index == Some(manifest.index) && digest == manifest.digest {
        return Ok(());
    }
    let message = format!(
        "the {part} of the backup at index {} gives digest {digest}, but {} was recorded",
        manifest.index, manifest.digest
    );
    Err(fault(ErrorKind::Corrupt, message))
}
