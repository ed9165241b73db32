//! The production store: one current RocksDB, which an import replaces as a whole.
//!
//! The pointer always names a complete generation. A failed flush is never retried.

use std::convert::Infallible;
use std::fmt;
use std::io::{Read, Write};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use alluvium_state_machine::record::{AppliedEntry, RaftRecord};
use alluvium_state_machine::{
    CommitBatch, MetaStore, SnapshotError, SnapshotMeta, SnapshotReader, SnapshotWriter,
    StateDigest, StoreError, Table, VersionKey, VersionWrite, ViewError, catalog,
    is_lost_on_install, resolve,
};
use alluvium_stdx::durable;
use alluvium_stdx::memory::scaled;
use alluvium_types::LogIndex;

use crate::changes::{Changed, Changes, changed_by};
use crate::generation;
use crate::generation::{Generation, Mode, State};
use crate::pointer::{self, Pointer};

mod reads;

/// Bytes of rows of an import that are written at once.
const IMPORT_BATCH_BYTES: usize = 4 * 1024 * 1024;

/// How much memory a store may use. It bounds speed, never what is kept.
#[derive(Debug, Clone)]
pub struct OpenOptions {
    /// Bytes of blocks kept in memory.
    pub block_cache_bytes: usize,
    /// Bytes of a write buffer; three may exist at once.
    pub write_buffer_bytes: usize,
}

impl OpenOptions {
    /// What production uses: 64 MiB of cache, 16 MiB a write buffer.
    #[must_use]
    pub fn standard() -> Self {
        Self {
            block_cache_bytes: scaled(64 << 20).max(16 << 20),
            write_buffer_bytes: scaled(16 << 20).max(8 << 20),
        }
    }
}

/// Metadata in RocksDB.
pub struct RocksStore {
    root: PathBuf,
    options: OpenOptions,
    place: RwLock<Lifecycle>,
    /// Tells when no generation is open any more, those that a reader still holds included.
    all_closed: Mutex<Receiver<Infallible>>,
    /// Held by commits and by the moment of an import at which generations change.
    writing: Mutex<()>,
    /// Held by whoever writes the pointer; taken before `writing`.
    pointing: Mutex<()>,
    /// Set when a write or flush failed for another reason than a full disk; nothing is written any more.
    poisoned: AtomicBool,
    changes: Changes,
}

/// What the store reads and writes.
enum Lifecycle {
    Open(Current),
    /// With what was known at the end.
    Closed(State),
}

#[derive(Clone)]
struct Current {
    number: u64,
    generation: Arc<Generation>,
    /// Given to the next generation, too.
    open: Sender<Infallible>,
}

/// The store was closed, so nothing is read or written any more.
#[derive(Debug, thiserror::Error)]
#[error("the metadata store is closed")]
struct Closed;

/// The store failed before, so it must not be written.
#[derive(Debug, thiserror::Error)]
#[error("an earlier write or flush failed; reopen the store")]
struct Poisoned;

/// Entries are missing that were flushed.
#[derive(Debug, thiserror::Error)]
#[error("entries up to index {flushed} were flushed, but the store ends at {found}")]
struct Lost {
    flushed: u64,
    found: u64,
}

/// The steps of an import, between any two of which a crash must do no harm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ImportStep {
    Begun,
    Writing,
    Written,
    Verified,
    Pointed,
    Cleaned,
}

impl RocksStore {
    /// Opens the store in a directory of its own, or creates it there.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] with the path when it is damaged: delete the directory and restore a
    /// snapshot.
    pub fn open(root: &Path, options: OpenOptions) -> Result<Self, StoreError> {
        let failed = |source| StoreError::File { path: root.to_path_buf(), source };
        durable::create_dir_all(root).map_err(failed)?;
        let pointer::Current { number, flushed } = match Pointer::read(root)? {
            Some(Pointer::Ready(current)) => current,
            Some(Pointer::Creating) | None => create(root, &options)?,
        };
        pointer::remove_others(root, Some(number))?;
        let dir = pointer::directory(root, number);
        let generation = Generation::open(&dir, Mode::Existing, &options)?;
        Self::over(root, options, number, generation, flushed)
    }

    /// Opens the store in a directory for reading what is there; returns none when it was never made. No file below
    /// `root` is made, changed or locked; what RocksDB notes of the opening goes below `notes`. Every write is refused.
    ///
    /// # Errors
    /// As [`RocksStore::open`].
    pub fn open_to_read(
        root: &Path,
        notes: &Path,
        options: OpenOptions,
    ) -> Result<Option<Self>, StoreError> {
        let there = root.try_exists();
        if !there.map_err(|source| StoreError::File { path: root.to_path_buf(), source })? {
            return Ok(None);
        }
        let pointer::Current { number, flushed } = match Pointer::read(root)? {
            Some(Pointer::Ready(current)) => current,
            Some(Pointer::Creating) | None => return Ok(None),
        };
        let dir = pointer::directory(root, number);
        let generation = Generation::open(&dir, Mode::ReadOnly { notes }, &options)?;
        let store = Self::over(root, options, number, generation, flushed)?;
        store.poisoned.store(true, Ordering::Release);
        Ok(Some(store))
    }

    fn over(
        root: &Path,
        options: OpenOptions,
        number: u64,
        generation: Generation,
        flushed: u64,
    ) -> Result<Self, StoreError> {
        check_flushed(&generation, flushed)?;
        let (open, all_closed) = mpsc::channel();
        let generation = Arc::new(generation.told_by(open.clone()));
        Ok(Self {
            root: root.to_path_buf(),
            options,
            place: RwLock::new(Lifecycle::Open(Current { number, generation, open })),
            all_closed: Mutex::new(all_closed),
            writing: Mutex::new(()),
            pointing: Mutex::new(()),
            poisoned: AtomicBool::new(false),
            changes: Changes::new(),
        })
    }

    /// Returns the datasets whose files changed, or moved, since this was asked last. For one who keeps what it finds of them.
    #[must_use]
    pub fn changed_files(&self) -> Changed {
        self.changes.take()
    }

    /// Says where the store was found damaged, and how, if a read, a write or a scrub has.
    #[must_use]
    pub fn damage(&self) -> Option<String> {
        self.generation().ok()?.damage()
    }

    /// Reads everything from the disk again, and compares it with the digest. `pace` is told of each mebibyte, and may wait.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`]; another one when the disk does not answer, or `pace` breaks.
    pub fn scrub(&self, pace: &mut dyn FnMut(u64) -> ControlFlow<()>) -> Result<(), StoreError> {
        self.generation()?.scrub(&self.options, pace)
    }

    /// Returns the applied index, the stored digest and the recomputed digest of one consistent
    /// snapshot, so that they can be compared while entries are applied.
    ///
    /// # Errors
    /// A local fault.
    pub fn digests(&self) -> Result<(LogIndex, StateDigest, StateDigest), StoreError> {
        digests(self.generation()?.as_ref())
    }

    /// Rewrites all files without the overwritten and deleted values. Returns false if it must be
    /// called again, because a scrub or an export still reads them. The values have left the disk
    /// once [`Self::delete_replaced_files`] returns true.
    ///
    /// # Errors
    /// A local fault, or a disk without space.
    pub fn discard_old_values(&self) -> Result<bool, StoreError> {
        self.check_writable()?;
        let pointing = self.pointing.lock().unwrap_or_else(PoisonError::into_inner);
        let current = self.current()?;
        pointer::remove_others(&self.root, Some(current.number))?;
        drop(pointing);
        current.generation.file_lists.clear();
        self.poison_on_error(current.generation.compact())
    }

    /// Deletes the files that [`Self::discard_old_values`] has replaced. Returns false if it must be
    /// called again, because a read may still hold one.
    ///
    /// # Errors
    /// A local fault, or a disk without space.
    pub fn delete_replaced_files(&self) -> Result<bool, StoreError> {
        self.check_writable()?;
        self.poison_on_error(self.generation()?.delete_replaced_files())
    }

    /// Imports, and tells of each step: the crash tests copy the directory there.
    pub(crate) fn import_in_steps(
        &self,
        source: &mut dyn Read,
        step: &mut dyn FnMut(ImportStep),
    ) -> Result<SnapshotMeta, StoreError> {
        let _pointing = self.pointing.lock().unwrap_or_else(PoisonError::into_inner);
        let before = self.current()?;
        let number = before.number + 1;
        pointer::remove(&self.root, number)?;
        step(ImportStep::Begun);
        let dir = pointer::directory(&self.root, number);
        let built = self.build(&dir, source, step);
        let (generation, meta) = match built {
            Ok(built) => built,
            Err(error) => {
                pointer::remove(&self.root, number)?;
                return Err(error);
            }
        };
        step(ImportStep::Verified);
        let failed = |source| StoreError::File { path: self.root.clone(), source };
        durable::sync_dir(&self.root).map_err(failed)?;
        let writing = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        let flushed = index_of(meta.applied);
        Pointer::Ready(pointer::Current { number, flushed }).write(&self.root)?;
        step(ImportStep::Pointed);
        let generation = Arc::new(generation.told_by(before.open.clone()));
        let next = Current { number, generation, open: before.open.clone() };
        drop(self.replace(Lifecycle::Open(next)));
        self.changes.add(Changed::All);
        drop(writing);
        // A reader may still hold it; the next open removes what stays.
        if let Some(generation) = Arc::into_inner(before.generation) {
            drop(generation);
            pointer::remove(&self.root, before.number)?;
        }
        step(ImportStep::Cleaned);
        Ok(meta)
    }

    /// Builds a generation from a stream, and reads it back.
    fn build(
        &self,
        dir: &Path,
        source: &mut dyn Read,
        step: &mut dyn FnMut(ImportStep),
    ) -> Result<(Generation, SnapshotMeta), StoreError> {
        let generation = Generation::open(dir, Mode::Create, &self.options)?;
        let (mut rows, mut bytes) = (Vec::new(), 0);
        let nothing = || (RaftRecord::default(), StateDigest::default());
        let meta = SnapshotReader::new(source)?.read(&mut |at, value| {
            if is_lost_on_install(at.table) {
                return Ok(());
            }
            bytes += at.key.0.len() + value.as_ref().map_or(0, Vec::len);
            rows.push((at, VersionWrite::Store(value)));
            if bytes >= IMPORT_BATCH_BYTES {
                let (raft, digest) = nothing();
                bytes = 0;
                generation.commit(std::mem::take(&mut rows), raft, digest)?;
                step(ImportStep::Writing);
            }
            Ok(())
        })?;
        let membership = meta.membership.clone();
        let raft = RaftRecord { applied: meta.applied, membership };
        generation.commit(rows, raft, meta.digest)?;
        let flushed = generation.flush()?;
        generation.state().durable = flushed;
        generation.state().defined_at = meta.applied;
        step(ImportStep::Written);
        let (_, _, found) = digests(&generation)?;
        if found != meta.digest && !Table::ALL.into_iter().any(is_lost_on_install) {
            let claimed = meta.digest;
            return Err(SnapshotError::Digest { claimed, found }.into());
        }
        Ok((generation, meta))
    }

    fn current(&self) -> Result<Current, StoreError> {
        match &*self.place.read().unwrap_or_else(PoisonError::into_inner) {
            Lifecycle::Open(current) => Ok(current.clone()),
            Lifecycle::Closed(_) => {
                Err(StoreError::Open { path: self.root.clone(), source: Box::new(Closed) })
            }
        }
    }

    fn generation(&self) -> Result<Arc<Generation>, StoreError> {
        Ok(self.current()?.generation)
    }

    /// Returns what to read a table from.
    fn view(&self, table: Table) -> Result<Arc<Generation>, ViewError> {
        self.generation().map_err(generation::boxed(table))
    }

    /// Returns what `of` takes of the state beside the tables; of a closed store, of what it was at the end.
    fn state<T>(&self, of: impl FnOnce(&State) -> T) -> T {
        match &*self.place.read().unwrap_or_else(PoisonError::into_inner) {
            Lifecycle::Open(current) => of(&current.generation.state()),
            Lifecycle::Closed(state) => of(state),
        }
    }

    fn replace(&self, next: Lifecycle) -> Lifecycle {
        let mut place = self.place.write().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut *place, next)
    }

    fn flush_current(&self) -> Result<Option<AppliedEntry>, StoreError> {
        // An import must not change generations between the flush and the pointer.
        let _pointing = self.pointing.lock().unwrap_or_else(PoisonError::into_inner);
        let Current { number, generation, .. } = self.current()?;
        let applied = generation.flush()?;
        let flushed = index_of(applied);
        Pointer::Ready(pointer::Current { number, flushed }).write(&self.root)?;
        generation.state().durable = applied;
        Ok(applied)
    }

    fn check_writable(&self) -> Result<(), StoreError> {
        if self.poisoned.load(Ordering::Acquire) {
            return Err(StoreError::Commit { path: self.root.clone(), source: Box::new(Poisoned) });
        }
        Ok(())
    }

    /// A disk without space refuses, and harms nothing: RocksDB keeps what it has, goes on when there is room, and refuses
    /// whole batches until then.
    fn poison_on_error<T>(&self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        if result.as_ref().is_err_and(|error| !durable::lacks_space(error)) {
            self.poisoned.store(true, Ordering::Release);
        }
        result
    }
}

/// Creates the first generation. A crash in between leaves a pointer that says so.
fn create(root: &Path, options: &OpenOptions) -> Result<pointer::Current, StoreError> {
    const FIRST: u64 = 1;
    Pointer::Creating.write(root)?;
    pointer::remove_others(root, None)?;
    drop(Generation::open(&pointer::directory(root, FIRST), Mode::Create, options)?);
    let failed = |source| StoreError::File { path: root.to_path_buf(), source };
    durable::sync_dir(root).map_err(failed)?;
    let current = pointer::Current { number: FIRST, flushed: 0 };
    Pointer::Ready(current).write(root)?;
    Ok(current)
}

/// Refuses a generation that is older than what a flush promised.
fn check_flushed(generation: &Generation, flushed: u64) -> Result<(), StoreError> {
    let found = index_of(generation.state().raft.applied);
    if flushed <= found {
        return Ok(());
    }
    let source = Box::new(Lost { flushed, found });
    Err(StoreError::Corrupt { path: generation.dir().to_path_buf(), source })
}

fn index_of(applied: Option<AppliedEntry>) -> u64 {
    applied.map_or(0, |applied| applied.index.0)
}

fn digests(generation: &Generation) -> Result<(LogIndex, StateDigest, StateDigest), StoreError> {
    let mut digest = StateDigest::default();
    let (raft, stored) = generation.for_each_version(&mut |at, value| {
        digest.add(at.table, &at.key, at.version, value);
        Ok(())
    })?;
    Ok((LogIndex(index_of(raft.applied)), stored, digest))
}

impl MetaStore for RocksStore {
    fn raft(&self) -> RaftRecord {
        self.state(|state| state.raft.clone())
    }

    fn digest(&self) -> StateDigest {
        self.state(|state| state.digest)
    }

    fn commit(&self, batch: CommitBatch) -> Result<StateDigest, StoreError> {
        let _writing = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        self.check_writable()?;
        let generation = self.generation()?;
        let (digest, applied) = {
            let state = generation.state();
            (state.digest, state.raft.applied)
        };
        let raft = batch.raft().clone();
        let resolved = resolve(generation.as_ref(), digest, applied, batch)?;
        let changed = changed_by(resolved.writes.keys());
        generation.file_lists.begin(LogIndex(index_of(raft.applied)), resolved.writes.keys());
        let written = generation.commit(resolved.writes, raft, resolved.digest);
        generation.file_lists.end();
        self.poison_on_error(written)?;
        // Behind the write: whoever takes it looks at what was written.
        generation.file_hints.note(&changed);
        self.changes.add(changed);
        Ok(resolved.digest)
    }

    fn flush(&self) -> Result<Option<AppliedEntry>, StoreError> {
        self.check_writable()?;
        let flushed = self.flush_current();
        self.poison_on_error(flushed)
    }

    fn durable(&self) -> Option<AppliedEntry> {
        self.state(|state| state.durable)
    }

    fn export(&self, sink: &mut dyn Write) -> Result<SnapshotMeta, StoreError> {
        // Before the first byte: a store that is closed meanwhile is still read to the end.
        let generation = self.generation()?;
        let mut writer = SnapshotWriter::of_format(sink, catalog::format(generation.as_ref())?)?;
        let (raft, digest) = generation
            .for_each_version(&mut |at: &VersionKey, value| Ok(writer.row(at, value)?))?;
        Ok(writer.finish(&raft, digest)?)
    }

    fn import(&self, source: &mut dyn Read) -> Result<SnapshotMeta, StoreError> {
        self.check_writable()?;
        self.import_in_steps(source, &mut |_| {})
    }

    fn recompute_digest(&self) -> Result<StateDigest, StoreError> {
        Ok(self.digests()?.2)
    }

    fn close(&self) {
        // Nothing that writes files goes on behind this, or begins.
        let pointing = self.pointing.lock().unwrap_or_else(PoisonError::into_inner);
        let writing = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        self.poisoned.store(true, Ordering::Release);
        let last = self.state(State::clone);
        drop(self.replace(Lifecycle::Closed(last)));
        drop((writing, pointing));
        let all_closed = self.all_closed.lock().unwrap_or_else(PoisonError::into_inner);
        // Nothing is ever sent: this ends when the last sender is dropped.
        let Err(mpsc::RecvError) = all_closed.recv();
    }
}

impl fmt::Debug for RocksStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RocksStore")
            .field("root", &self.root)
            .field("applied", &self.state(|state| state.raft.applied))
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
