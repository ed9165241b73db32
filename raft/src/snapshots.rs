//! A node's snapshot files: written atomically, and verified before use.
//!
//! A file is named after its last index. It holds a state machine export and the log entries that
//! this state refers to. Nothing is applied here. A file with its final name was complete and
//! synced, and `current` was read back and verified.

mod carried;
mod check;
mod disk_reserve;
mod format;
mod write;

use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use alluvium_state_machine::{MetaStore, SnapshotMeta, StateDigest};
use alluvium_stdx::durable;
use alluvium_types::LogIndex;
use alluvium_wal::{Reader, Record};

use crate::encoding::{decode_kept_membership, log_id_of_applied};
use crate::error::{Error, Fault};
use crate::limits;
use crate::log_access::read_record;
use crate::type_config::{LogId, SnapshotMeta as RaftSnapshotMeta};

use check::Checked;

pub(crate) use carried::Carried;
pub(crate) use check::{open_state, read_to_end};
pub(crate) use disk_reserve::check_room;
pub(crate) use format::resealed;
pub(crate) use write::Unfinished;

pub(crate) const SUFFIX: &str = ".alvs";
const BUILDING: &str = "building.tmp";
const ADOPTING: &str = "adopting.tmp";
/// A partly received snapshot: kept across disconnects and restarts, and used only once complete.
const RECEIVING: &str = ".part";
/// The extension of a corrupt snapshot, which is kept for diagnosis and never read again.
const DAMAGED: &str = "damaged";

/// A snapshot file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotFile {
    /// Its path.
    pub path: PathBuf,
    /// Its length in bytes.
    pub bytes: u64,
    /// The digest of its rows. With the last log ID and the length, it identifies the snapshot.
    pub digest: StateDigest,
}

impl SnapshotFile {
    /// Returns whether the file still exists with the same length.
    pub(crate) fn is_there(&self) -> bool {
        fs::metadata(&self.path).is_ok_and(|found| found.len() == self.bytes)
    }
}

/// A verified snapshot.
#[derive(Debug, Clone)]
pub(crate) struct Current {
    pub(crate) meta: SnapshotMeta,
    pub(crate) file: SnapshotFile,
    pub(crate) carried: Arc<Carried>,
}

/// The result of verifying a snapshot file.
#[derive(Debug)]
pub struct CheckedSnapshot {
    /// The file.
    pub path: PathBuf,
    /// Its length in bytes.
    pub bytes: u64,
    /// Its metadata, or why it is invalid.
    pub found: Result<SnapshotMeta, Fault>,
}

/// Verifies every snapshot in a directory, oldest first: its rows against its digest, and its
/// carried entries against its rows. Changes nothing, and ignores files removed meanwhile.
///
/// `pace` receives the bytes read since its last call, and may block. If it breaks, the current
/// file and the remaining ones are omitted.
///
/// # Errors
/// If the directory cannot be listed. A file's fault is in the returned list.
pub fn check_snapshots(
    dir: &Path,
    pace: &mut dyn FnMut(u64) -> ControlFlow<()>,
) -> Result<Vec<CheckedSnapshot>, Fault> {
    let mut names = match fs::exists(dir) {
        Ok(false) => Vec::new(),
        Ok(true) => list(dir)?,
        Err(source) => return Err(file_fault(dir, source)),
    };
    names.retain(|name| name.ends_with(SUFFIX));
    names.sort();
    let mut checked = Vec::new();
    for name in names {
        let path = dir.join(name);
        let file = match File::open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            file => file.map_err(|source| file_fault(&path, source))?,
        };
        let bytes = file.metadata().map_err(|source| file_fault(&path, source))?.len();
        let mut paced = Paced { file, pace: &mut *pace, unpaid: 0, is_stopped: false };
        let found = read_to_end(&mut BufReader::new(&mut paced)).map(|(meta, _)| meta);
        if paced.is_stopped || paced.settle().is_break() {
            break;
        }
        checked.push(CheckedSnapshot { path, bytes, found });
    }
    Ok(checked)
}

/// A rate-limited file reader.
struct Paced<'a> {
    file: File,
    pace: &'a mut dyn FnMut(u64) -> ControlFlow<()>,
    unpaid: u64,
    is_stopped: bool,
}

impl Paced<'_> {
    fn settle(&mut self) -> ControlFlow<()> {
        match std::mem::take(&mut self.unpaid) {
            0 => ControlFlow::Continue(()),
            unpaid => (self.pace)(unpaid),
        }
    }
}

impl Read for Paced<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if limits::CHECK_BYTES <= self.unpaid && self.settle().is_break() {
            self.is_stopped = true;
            return Err(io::Error::other("the snapshot read was cancelled"));
        }
        let read = self.file.read(buffer)?;
        self.unpaid = self.unpaid.saturating_add(u64::try_from(read).unwrap_or(u64::MAX));
        Ok(read)
    }
}

/// The snapshot directory. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct Snapshots {
    dir: PathBuf,
    /// Shared by the builder, which openraft runs beside apply, and by snapshot senders.
    current: Arc<Mutex<Option<Current>>>,
    /// The size that recent builds reached before the disk was full. The next one needs more.
    outgrown: Arc<AtomicU64>,
}

/// How much disk space a snapshot may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SpaceLimit {
    /// All of it: the node cannot start without the snapshot.
    Any,
    /// It starts only if it fits with this many bytes left free, and is aborted at that limit.
    Beside(u64),
}

impl Snapshots {
    /// Removes unfinished files and verifies the newest snapshot, falling back to an older one.
    pub(crate) fn open(dir: &Path) -> Result<Self, Fault> {
        durable::create_dir_all(dir).map_err(|source| file_fault(dir, source))?;
        let mut names = list(dir)?;
        for name in names.extract_if(.., |name| name.ends_with(".tmp")) {
            let path = dir.join(name);
            durable::remove_file(&path).map_err(|source| file_fault(&path, source))?;
        }
        names.retain(|name| name.ends_with(SUFFIX));
        names.sort();
        let mut current = None;
        for name in names.into_iter().rev() {
            if current.is_some() {
                break;
            }
            current = verified_or_set_aside(&dir.join(name))?;
        }
        let (dir, current) = (dir.to_path_buf(), Arc::new(Mutex::new(current)));
        Ok(Self { dir, current, outgrown: Arc::default() })
    }

    /// Verifies all snapshots again, and moves corrupt ones aside. The current one's carried
    /// entries remain readable, each verified by its own checksum.
    pub(crate) fn set_damaged_aside(&self) -> Result<(), Fault> {
        let mut names = list(&self.dir)?.into_iter().filter(|name| name.ends_with(SUFFIX));
        names.try_for_each(|name| set_aside_if_damaged(&self.dir.join(name)))
    }

    /// Returns the newest verified snapshot.
    pub(crate) fn current(&self) -> Option<Current> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the entries that the newest verified snapshot carries.
    pub(crate) fn carried(&self) -> Option<Arc<Carried>> {
        let current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        current.as_ref().map(|current| Arc::clone(&current.carried))
    }

    /// Writes the state of `store` and the entries of `log` that it refers to as the new current
    /// snapshot. Returns a newer one instead, if that was installed meanwhile and purged the log.
    ///
    /// Purged entries come from the current snapshot. It has them: a purge never passes it, and an
    /// entry at or below it that the state refers to now was referred to then.
    ///
    /// A build that runs out of space leaves nothing behind, and its fault [`Fault::lacks_space`].
    pub(crate) fn build(
        &self,
        store: &dyn MetaStore,
        log: &Reader,
        room: SpaceLimit,
    ) -> Result<Current, Fault> {
        let path = self.dir.join(BUILDING);
        let reserve_bytes = match room {
            SpaceLimit::Any => 0,
            SpaceLimit::Beside(reserve_bytes) => {
                let needed = reserve_bytes.saturating_add(self.expected_bytes());
                check_room(&self.dir, needed).map_err(|source| file_fault(&path, source))?;
                reserve_bytes
            }
        };
        let built = self.write(&path, store, log, reserve_bytes);
        if built.as_ref().is_err_and(Fault::lacks_space) {
            let bytes = fs::metadata(&path).map_or(0, |metadata| metadata.len());
            self.outgrown.fetch_max(bytes, Ordering::Relaxed);
            durable::remove_file(&path).map_err(|source| file_fault(&path, source))?;
        }
        built
    }

    /// Estimates the size of the next snapshot from the previous ones.
    fn expected_bytes(&self) -> u64 {
        let last = self.current().map_or(0, |current| current.file.bytes);
        last.max(self.outgrown.load(Ordering::Relaxed))
    }

    fn write(
        &self,
        path: &Path,
        store: &dyn MetaStore,
        log: &Reader,
        reserve_bytes: u64,
    ) -> Result<Current, Fault> {
        // Flush first, so that the log can be purged as soon as the snapshot exists.
        store.flush().map_err(Fault::Store)?;
        let unfinished = Unfinished::export(path, store, reserve_bytes)?;
        let applied = unfinished.applied();
        let entry = |index| read_record(log, || self.carried(), index);
        let fault = match unfinished.carry(&entry) {
            Ok(finished) => {
                self.outgrown.store(0, Ordering::Relaxed);
                return self.publish(path, finished);
            }
            Err(fault) => fault,
        };
        let newer = self.current().filter(|current| applied < current.meta.applied);
        let newer = newer.filter(|_| matches!(fault, Fault::Uncarried { .. })).ok_or(fault)?;
        tracing::info!(path = %newer.file.path.display(), "a newer snapshot was installed");
        durable::remove_file(path).map_err(|source| file_fault(path, source))?;
        Ok(newer)
    }

    /// Starts a snapshot for a node whose log is not open.
    pub(crate) fn begin(&self, store: &dyn MetaStore) -> Result<Unfinished, Fault> {
        Unfinished::export(&self.dir.join(BUILDING), store, 0)
    }

    /// Adds the entries to the result of [`Snapshots::begin`], and makes it the current snapshot.
    pub(crate) fn finish(
        &self,
        unfinished: Unfinished,
        entry: &dyn Fn(LogIndex) -> Result<Record, Error>,
    ) -> Result<Current, Fault> {
        self.publish(&self.dir.join(BUILDING), unfinished.carry(entry)?)
    }

    /// Verifies a snapshot from another source and makes it the current one.
    pub(crate) fn adopt(&self, file: &SnapshotFile) -> Result<Current, Fault> {
        let path = self.dir.join(ADOPTING);
        let failed = |source| file_fault(&path, source);
        if file.path.parent() == Some(self.dir.as_path()) {
            return match is_snapshot_name(&file.path) {
                true => self.verify_own(file),
                false => self.take_in(&file.path),
            };
        }
        fs::copy(&file.path, &path).map_err(failed)?;
        File::open(&path).and_then(|file| file.sync_all()).map_err(failed)?;
        self.publish(&path, check::open(&path)?)
    }

    fn verify_own(&self, file: &SnapshotFile) -> Result<Current, Fault> {
        let Checked { meta, carried } = check::open(&file.path)?;
        let current = Current { meta, file: file.clone(), carried: Arc::new(carried) };
        self.set_current(current.clone());
        Ok(current)
    }

    /// Turns a file that was received into this directory into a snapshot.
    pub(crate) fn take_in(&self, path: &Path) -> Result<Current, Fault> {
        let failed = |source| file_fault(path, source);
        File::open(path).and_then(|file| file.sync_all()).map_err(failed)?;
        self.publish(path, check::open(path)?)
    }

    /// Returns the path for an incoming snapshot, and removes other partly received ones.
    pub(crate) fn receiving(&self, name: &str) -> Result<PathBuf, Fault> {
        let name = format!("{name}{RECEIVING}");
        let mut others = list(&self.dir)?;
        others.retain(|other| other.ends_with(RECEIVING) && *other != name);
        for other in others {
            let path = self.dir.join(other);
            durable::remove_file(&path).map_err(|source| file_fault(&path, source))?;
        }
        Ok(self.dir.join(name))
    }

    /// Fails if the disk cannot hold the rest of the snapshot at `path` or, if complete, its state.
    pub(crate) fn check_received(
        &self,
        path: &Path,
        bytes: u64,
        reserve_bytes: u64,
    ) -> Result<(), Fault> {
        let have = match fs::metadata(path) {
            Ok(metadata) => metadata.len(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            Err(source) => return Err(file_fault(path, source)),
        };
        let taken = match bytes.saturating_sub(have) {
            // The new metadata is built beside the old, and is smaller than in the file. An invalid
            // file is detected when it is installed.
            0 => check::state_bytes(path).unwrap_or(bytes),
            missing => missing,
        };
        let room = check_room(&self.dir, reserve_bytes.saturating_add(taken));
        room.map_err(|source| file_fault(path, source))
    }

    fn publish(&self, temporary: &Path, checked: Checked) -> Result<Current, Fault> {
        let Checked { meta, carried } = checked;
        let path = self.dir.join(name_of(&meta));
        durable::rename(temporary, &path).map_err(|source| file_fault(&path, source))?;
        let metadata = fs::metadata(&path).map_err(|source| file_fault(&path, source))?;
        assert!(metadata.len() > 0, "a published snapshot has at least a header");
        let carried = Arc::new(carried.renamed(&path));
        let file = SnapshotFile { path, bytes: metadata.len(), digest: meta.digest };
        let current = Current { meta, file, carried };
        self.set_current(current.clone());
        self.prune()?;
        Ok(current)
    }

    /// The current snapshot never regresses: a build may finish after a newer one was installed.
    fn set_current(&self, new: Current) {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let newer = current.as_ref().is_none_or(|old| old.meta.applied <= new.meta.applied);
        if newer {
            *current = Some(new);
        }
    }

    /// Returns the snapshots before an index, corrupt and partial ones too, but not the current
    /// one.
    pub(crate) fn before(&self, before: LogIndex) -> Result<Vec<PathBuf>, Fault> {
        let current = self.current().and_then(|current| current.meta.applied);
        let first = format!("{:020}", before.0.min(current.map_or(0, |it| it.index.0)));
        // Each name begins with the index of its last entry.
        let names = list(&self.dir)?.into_iter().filter(|name| *name < first);
        Ok(names.map(|name| self.dir.join(name)).collect())
    }

    fn prune(&self) -> Result<(), Fault> {
        let mut names = list(&self.dir)?;
        names.retain(|name| name.ends_with(SUFFIX));
        names.sort();
        let surplus = names.len().saturating_sub(limits::SNAPSHOTS_KEPT);
        for name in &names[..surplus] {
            let path = self.dir.join(name);
            durable::remove_file(&path).map_err(|source| file_fault(&path, source))?;
        }
        Ok(())
    }
}

impl Current {
    /// Returns the log ID of its last entry.
    pub(crate) fn last_log_id(&self) -> Option<LogId> {
        self.meta.applied.as_ref().map(log_id_of_applied)
    }

    /// Returns its metadata in openraft's form.
    pub(crate) fn raft_meta(&self) -> Result<RaftSnapshotMeta, Fault> {
        let membership = decode_kept_membership(&self.meta.membership);
        let last_membership = membership
            .map_err(|source| Fault::Membership { path: self.file.path.clone(), source })?
            .stored;
        Ok(RaftSnapshotMeta { last_log_id: self.last_log_id(), last_membership })
    }
}

/// Names sort in log order: the index has a fixed width, and a committed index has only one term.
pub(crate) fn name_of(meta: &SnapshotMeta) -> String {
    let index = meta.applied.map_or(0, |applied| applied.index.0);
    format!("{index:020}{SUFFIX}")
}

fn is_snapshot_name(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().ends_with(SUFFIX))
}

fn verified_or_set_aside(path: &Path) -> Result<Option<Current>, Fault> {
    match check::open(path) {
        Ok(Checked { meta, carried }) => {
            let metadata = fs::metadata(path).map_err(|source| file_fault(path, source))?;
            let (path, bytes) = (path.to_path_buf(), metadata.len());
            let file = SnapshotFile { path, bytes, digest: meta.digest };
            Ok(Some(Current { meta, file, carried: Arc::new(carried) }))
        }
        // Not corrupt: the version that wrote it can still read it under this name.
        Err(fault) if fault.is_newer_snapshot() => Err(fault),
        Err(fault) => set_aside(path, &fault).map(|()| None),
    }
}

/// Verifies a running node's snapshot, and moves it aside if corrupt. A missing one was superseded.
pub(crate) fn set_aside_if_damaged(path: &Path) -> Result<(), Fault> {
    match verify(path) {
        Ok(_) => Ok(()),
        Err(Fault::SnapshotFile { source, .. }) if source.kind() == io::ErrorKind::NotFound => {
            Ok(())
        }
        Err(fault) if is_of_the_system(&fault) => Err(fault),
        Err(fault) => set_aside(path, &fault),
    }
}

/// Returns whether a system call failed, which implies nothing about the file's bytes.
fn is_of_the_system(fault: &(dyn std::error::Error + 'static)) -> bool {
    let causes = std::iter::successors(Some(fault), |error| error.source());
    let mut causes = causes.filter_map(|cause| cause.downcast_ref::<io::Error>());
    causes.any(|cause| cause.raw_os_error().is_some())
}

fn set_aside(path: &Path, fault: &Fault) -> Result<(), Fault> {
    tracing::error!(path = %path.display(), error = %crate::health::chain(fault),
        "moved a corrupt snapshot aside");
    let aside = path.with_extension(DAMAGED);
    durable::rename(path, &aside).map_err(|source| file_fault(&aside, source))
}

/// Returns whether the snapshot that ended at an index was moved aside.
pub(crate) fn was_set_aside(dir: &Path, index: LogIndex) -> bool {
    dir.join(format!("{:020}.{DAMAGED}", index.0)).exists()
}

/// Verifies a snapshot's rows against its digest, and its carried entries against its rows.
pub(crate) fn verify(path: &Path) -> Result<SnapshotMeta, Fault> {
    check::open(path).map(|checked| checked.meta)
}

/// Writes, syncs and verifies a snapshot file of `store` and the entries that it refers to.
pub(crate) fn write_snapshot(
    path: &Path,
    store: &dyn MetaStore,
    entry: &dyn Fn(LogIndex) -> Result<Record, Error>,
) -> Result<SnapshotMeta, Fault> {
    Ok(Unfinished::export(path, store, 0)?.carry(entry)?.meta)
}

/// Verifies the snapshot at `path` and returns the entries that it carries.
pub(crate) fn open_carried(path: &Path) -> Result<Carried, Fault> {
    check::open(path).map(|checked| checked.carried)
}

pub(crate) fn list(dir: &Path) -> Result<Vec<String>, Fault> {
    let failed = |source| file_fault(dir, source);
    let entries = fs::read_dir(dir).map_err(failed)?;
    let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    names.collect::<io::Result<_>>().map_err(failed)
}

pub(crate) fn file_fault(path: &Path, source: io::Error) -> Fault {
    Fault::SnapshotFile { path: path.to_path_buf(), source }
}

#[cfg(test)]
mod tests;
