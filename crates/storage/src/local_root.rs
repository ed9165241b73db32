//! The directory below a local bucket: containment, temporary files, publication, poisoning.
//!
//! Must not: follow a symbolic link, show a partial file under a final name, or report a name as durable
//! before its directory was synced. Invariant INV-S2: a file under a final name is complete and synced.

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path as FsPath, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use alluvium_stdx::{Prng, durable};
use object_store::path::Path;

use crate::error::{Error, Result};
use crate::layout::{check_key, lance};

pub(crate) const TEMPORARY_DIR: &str = ".tmp";
/// How long a temporary file of a shared directory may be somebody's who still writes it.
const LEFT_AFTER: Duration = Duration::from_secs(24 * 60 * 60);
/// Names tried before a temporary file is given up; a second try is already a surprise.
const TEMPORARY_NAMES_MAX: u32 = 16;

/// One step of a file operation: what an error names and where a test injects it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, thiserror::Error)]
pub enum Step {
    /// Open or prepare the bucket's root.
    #[error("open the bucket")]
    Open,
    /// Make a directory.
    #[error("create a directory")]
    MakeDir,
    /// Create a temporary file.
    #[error("create a temporary file")]
    Create,
    /// Write content.
    #[error("write")]
    Write,
    /// Sync content.
    #[error("sync a file")]
    SyncFile,
    /// Link or rename into place.
    #[error("publish a file")]
    Publish,
    /// Sync a directory.
    #[error("sync a directory")]
    SyncDir,
    /// Read content or metadata.
    #[error("read")]
    Read,
    /// Remove a file.
    #[error("remove a file")]
    Remove,
}

/// Called before each step; an error it returns is treated as the step's own failure.
pub type StepHook = Arc<dyn Fn(Step) -> io::Result<()> + Send + Sync>;

/// An opened bucket root.
pub(crate) struct Root {
    dir: PathBuf,
    temporary_dir: PathBuf,
    hook: Option<StepHook>,
    next_temporary: AtomicU64,
    /// What nobody else's temporary files are called in a directory that others write to, too.
    shared: Option<u64>,
    /// Directories whose own name is known to be synced in its parent. A directory that merely exists may
    /// be left from a process that died before its sync.
    durable_dirs: Mutex<BTreeSet<PathBuf>>,
    /// Held exclusively while empty directories of Lance tables are removed, and shared by whatever
    /// needs them to stay.
    lance_dirs: RwLock<()>,
    /// Invariant: once true, never false again; no write is accepted then. Never true of a shared directory.
    poisoned: AtomicBool,
}

impl std::fmt::Debug for Root {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Root").field("dir", &self.dir).finish_non_exhaustive()
    }
}

/// A file that is being written and has no final name yet; removed when dropped.
#[derive(Debug)]
pub(crate) struct Temporary {
    pub(crate) path: PathBuf,
    pub(crate) file: File,
}

impl Drop for Temporary {
    fn drop(&mut self) {
        // A leftover costs space, never correctness: the next open removes it.
        drop(fs::remove_file(&self.path));
    }
}

/// How a finished file takes its final name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Publish {
    /// Only when the name is free.
    Create,
    /// Whatever the name held before.
    Overwrite,
}

/// What a publication found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Published {
    Done,
    NameTaken,
}

impl Root {
    pub(crate) fn open(dir: &FsPath, hook: Option<StepHook>) -> Result<Self> {
        let at = |path: &FsPath, source| failed(Step::Open, path, source);
        durable::create_dir_all(dir).map_err(|e| at(dir, e))?;
        let dir = fs::canonicalize(dir).map_err(|e| at(dir, e))?;
        let temporary_dir = dir.join(TEMPORARY_DIR);
        durable::create_dir_all(&temporary_dir).map_err(|e| at(&temporary_dir, e))?;
        refuse_symlink(&temporary_dir)?;
        remove_leftovers(&temporary_dir)?;
        let durable_dirs = Mutex::new(BTreeSet::from([dir.clone()]));
        Ok(Self {
            dir,
            temporary_dir,
            hook,
            next_temporary: AtomicU64::new(0),
            shared: None,
            durable_dirs,
            lance_dirs: RwLock::default(),
            poisoned: AtomicBool::new(false),
        })
    }

    /// Returns the root of a directory that others write to, too. Nothing is asked of it before it is used. It was begun once
    /// (`begin_shared`): where it was not, something else is to be mounted, and whatever was written would be hidden behind that.
    pub(crate) fn shared(dir: &FsPath) -> Self {
        Self {
            dir: dir.to_path_buf(),
            temporary_dir: dir.join(TEMPORARY_DIR),
            hook: None,
            next_temporary: AtomicU64::new(0),
            shared: Some(Prng::from_machine().next_u64()),
            durable_dirs: Mutex::new(BTreeSet::from([dir.to_path_buf()])),
            lance_dirs: RwLock::default(),
            poisoned: AtomicBool::new(false),
        }
    }

    /// Opens what is there; every write is refused as after a failed sync.
    pub(crate) fn open_to_read(dir: &FsPath) -> Result<Self> {
        let dir = fs::canonicalize(dir).map_err(|source| failed(Step::Open, dir, source))?;
        Ok(Self {
            temporary_dir: dir.join(TEMPORARY_DIR),
            durable_dirs: Mutex::new(BTreeSet::from([dir.clone()])),
            lance_dirs: RwLock::default(),
            dir,
            hook: None,
            next_temporary: AtomicU64::new(0),
            shared: None,
            poisoned: AtomicBool::new(true),
        })
    }

    pub(crate) fn dir(&self) -> &FsPath {
        &self.dir
    }

    /// Returns the file of `key` after checking the key and every directory on the way to it.
    pub(crate) fn place(&self, key: &Path) -> Result<PathBuf> {
        check_key(key)?;
        let mut path = self.dir.clone();
        for part in key.parts() {
            refuse_symlink(&path)?;
            path.push(part.as_ref());
        }
        assert!(path.starts_with(&self.dir), "{key} leaves its bucket");
        assert!(path != self.dir, "{key} names the bucket itself");
        Ok(path)
    }

    /// Returns the path of a valid key, which may have links, unless reads need a timeout or a hook.
    pub(crate) fn direct_path(&self, key: &Path) -> Option<PathBuf> {
        let is_direct = !self.is_shared() && self.hook.is_none() && check_key(key).is_ok();
        is_direct.then(|| self.dir.join(key.as_ref()))
    }

    /// Makes the directories above `path`, each durable in its parent when this returns.
    pub(crate) fn make_parents(&self, path: &FsPath) -> Result<()> {
        let _kept = self.keep_lance_dirs(path);
        self.make_missing_parents(path)
    }

    fn make_missing_parents(&self, path: &FsPath) -> Result<()> {
        self.check_there()?;
        let below = path.strip_prefix(&self.dir).expect("the path is below the root");
        let mut dir = self.dir.clone();
        let parents = below.parent().into_iter().flat_map(FsPath::components);
        for component in parents {
            dir.push(component);
            // A user may have deleted it, to have a Delta log rebuilt for example.
            if self.lock_dirs().contains(&dir) && dir.is_dir() {
                continue;
            }
            self.make_dir(&dir)?;
            self.lock_dirs().insert(dir.clone());
        }
        Ok(())
    }

    fn make_dir(&self, dir: &FsPath) -> Result<()> {
        self.step(Step::MakeDir, dir, || match fs::create_dir(dir) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            other => other,
        })?;
        refuse_symlink(dir)?;
        self.sync_parent(dir)
    }

    pub(crate) fn temporary(&self) -> Result<Temporary> {
        self.refuse_poisoned()?;
        self.check_there()?;
        let own = self.shared.map_or_else(String::new, |own| format!("{own:016x}-"));
        for _ in 0..TEMPORARY_NAMES_MAX {
            let number = self.next_temporary.fetch_add(1, Ordering::Relaxed);
            let path = self.temporary_dir.join(format!("{own}{number:016x}"));
            let mut options = OpenOptions::new();
            options.read(true).write(true).create_new(true).mode(0o640);
            match self.step(Step::Create, &path, || options.open(&path)) {
                Ok(file) => return Ok(Temporary { path, file }),
                Err(Error::Io { source, .. }) if source.kind() == io::ErrorKind::AlreadyExists => {}
                Err(error) => return Err(error),
            }
        }
        Err(failed(Step::Create, &self.temporary_dir, io::ErrorKind::AlreadyExists.into()))
    }

    /// Makes a directory one that several machines may write to. It must be there; what dead writers left in it long ago goes.
    pub(crate) fn begin_shared(dir: &FsPath) -> Result<()> {
        refuse_symlink(dir)?;
        let root = Self::shared(dir);
        root.make_dir(&root.temporary_dir)?;
        remove_old(&root.temporary_dir)
    }

    /// Says whether others write to the directory, too.
    pub(crate) fn is_shared(&self) -> bool {
        self.shared.is_some()
    }

    /// Refuses a shared directory that was never begun, or is no longer the one that was.
    pub(crate) fn check_there(&self) -> Result<()> {
        if !self.is_shared() {
            return Ok(());
        }
        match fs::symlink_metadata(&self.temporary_dir) {
            Ok(_) => Ok(()),
            Err(error) if is_absent(&error) => {
                let why = "it is not the directory that was added; check that it is mounted";
                Err(Error::Away { root: self.dir.clone(), why })
            }
            Err(source) => Err(failed(Step::Open, &self.temporary_dir, source)),
        }
    }

    /// Syncs `temporary` and gives it the name `path`; the name is durable when this returns.
    ///
    /// A failed file sync is not final: the pages it lost belong to a file that is removed, and a retry
    /// writes them again to another. A failed directory sync is: the name may be visible and not durable.
    pub(crate) fn publish(
        &self,
        temporary: Temporary,
        path: &FsPath,
        how: Publish,
    ) -> Result<Published> {
        self.refuse_poisoned()?;
        self.step(Step::SyncFile, &temporary.path, || temporary.file.sync_all())?;
        let kept = self.keep_lance_dirs(path);
        if kept.is_some() {
            // They may have been removed while the file was written.
            self.make_missing_parents(path)?;
        }
        let named = self.step(Step::Publish, path, || match how {
            Publish::Create => fs::hard_link(&temporary.path, path),
            Publish::Overwrite =>
            {
                #[expect(clippy::disallowed_methods, reason = "sync_parent follows as a step")]
                fs::rename(&temporary.path, path)
            }
        });
        let taken = match named {
            Ok(()) => false,
            Err(Error::Io { source, .. }) if source.kind() == io::ErrorKind::AlreadyExists => true,
            Err(error) => return Err(error),
        };
        // Also when the name was taken: the winner may not have synced it yet, and the caller may
        // acknowledge on the strength of what it finds there.
        self.sync_parent(path)?;
        Ok(if taken { Published::NameTaken } else { Published::Done })
    }

    pub(crate) fn remove(&self, path: &FsPath) -> Result<()> {
        self.refuse_poisoned()?;
        let lock = || self.lance_dirs.write().unwrap_or_else(PoisonError::into_inner);
        let exclusive = self.is_in_lance_table(path).then(lock);
        match self.step(Step::Remove, path, || fs::remove_file(path)) {
            Ok(()) => self.sync_parent(path)?,
            Err(Error::Io { source, .. }) if is_absent(&source) => self.check_there()?,
            Err(error) => return Err(error),
        }
        if exclusive.is_some() {
            self.remove_empty_parents(path);
        }
        Ok(())
    }

    /// Each index segment has a directory, and LanceDB lists an empty one as a table. This stops at
    /// the first failure, which normally means that the directory is not empty.
    fn remove_empty_parents(&self, path: &FsPath) {
        for dir in path.ancestors().skip(1).take_while(|dir| self.is_in_lance_table(dir)) {
            if fs::remove_dir(dir).is_err() {
                break;
            }
            self.lock_dirs().remove(dir);
        }
    }

    fn keep_lance_dirs(&self, path: &FsPath) -> Option<RwLockReadGuard<'_, ()>> {
        let lock = || self.lance_dirs.read().unwrap_or_else(PoisonError::into_inner);
        self.is_in_lance_table(path).then(lock)
    }

    fn is_in_lance_table(&self, path: &FsPath) -> bool {
        path.strip_prefix(&self.dir).is_ok_and(|key| key.starts_with(lance::ROOT_DIR))
    }

    /// Gives a published file another name, whatever that held before; says whether it was there.
    pub(crate) fn rename(&self, from: &FsPath, to: &FsPath) -> Result<bool> {
        self.refuse_poisoned()?;
        self.make_parents(to)?;
        #[expect(clippy::disallowed_methods, reason = "sync_parent follows as a step")]
        match self.step(Step::Publish, to, || fs::rename(from, to)) {
            Ok(()) => {}
            Err(Error::Io { source, .. }) if is_absent(&source) => {
                return self.check_there().map(|()| false);
            }
            Err(error) => return Err(error),
        }
        // The new name first: between the two a power cut leaves both, and never none.
        self.sync_parent(to)?;
        self.sync_parent(from)?;
        Ok(true)
    }

    /// Opens the file of `key` for reading; `None` when it is not there.
    pub(crate) fn open_file(&self, key: &Path) -> Result<Option<(File, PathBuf)>> {
        let path = match self.place(key) {
            Ok(path) => path,
            Err(Error::Io { source, .. }) if is_absent(&source) => {
                return self.check_there().map(|()| None);
            }
            Err(error) => return Err(error),
        };
        let mut options = OpenOptions::new();
        options.read(true).custom_flags(libc::O_NOFOLLOW | libc::O_CLOEXEC);
        match self.step(Step::Read, &path, || options.open(&path)) {
            Ok(file) => Ok(Some((file, path))),
            Err(Error::Io { source, .. }) if is_absent(&source) => {
                self.check_there().map(|()| None)
            }
            Err(Error::Io { source, .. }) if source.raw_os_error() == Some(libc::ELOOP) => {
                Err(Error::SymbolicLink { path })
            }
            Err(error) => Err(error),
        }
    }

    /// Runs one step with its hook, and types its failure.
    pub(crate) fn step<T>(
        &self,
        step: Step,
        path: &FsPath,
        work: impl FnOnce() -> io::Result<T>,
    ) -> Result<T> {
        let hooked = self.hook.as_ref().map_or(Ok(()), |hook| hook(step));
        hooked.and_then(|()| work()).map_err(|source| failed(step, path, source))
    }

    pub(crate) fn refuse_poisoned(&self) -> Result<()> {
        if self.poisoned.load(Ordering::SeqCst) {
            return Err(Error::Poisoned { root: self.dir.clone() });
        }
        Ok(())
    }

    fn sync_parent(&self, path: &FsPath) -> Result<()> {
        let parent = path.parent().expect("the path is below the root");
        let synced = self.step(Step::SyncDir, parent, || durable::sync_dir(parent));
        if synced.is_err() {
            match self.is_shared() {
                // A server that was away. Whoever tries again finds the name taken, and syncs the directory again.
                true => self.lock_dirs().retain(|known| *known == self.dir),
                false => self.poisoned.store(true, Ordering::SeqCst),
            }
        }
        synced
    }

    fn lock_dirs(&self) -> std::sync::MutexGuard<'_, BTreeSet<PathBuf>> {
        self.durable_dirs.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns true for the two ways in which a file system says that a name leads nowhere.
pub(crate) fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

pub(crate) fn failed(step: Step, path: &FsPath, source: io::Error) -> Error {
    let path = path.to_path_buf();
    match source.raw_os_error() {
        Some(libc::ENOSPC | libc::EDQUOT) => Error::Full { step, path, source },
        Some(_) | None => Error::Io { step, path, source },
    }
}

fn refuse_symlink(path: &FsPath) -> Result<()> {
    match fs::symlink_metadata(path) {
        Ok(metadata) if metadata.is_symlink() => {
            Err(Error::SymbolicLink { path: path.to_path_buf() })
        }
        Ok(_) => Ok(()),
        // What is not there yet is no link; the caller makes it or reports it absent.
        Err(error) if is_absent(&error) => Ok(()),
        Err(source) => Err(failed(Step::Read, path, source)),
    }
}

/// Removes temporary files that nobody writes any more.
fn remove_old(dir: &FsPath) -> Result<()> {
    for entry in fs::read_dir(dir).map_err(|e| failed(Step::Open, dir, e))? {
        let path = entry.map_err(|e| failed(Step::Open, dir, e))?.path();
        // Another one may remove it at the same moment.
        let Ok(changed) = fs::symlink_metadata(&path).and_then(|metadata| metadata.modified())
        else {
            continue;
        };
        if changed.elapsed().is_ok_and(|age| LEFT_AFTER < age) {
            drop(fs::remove_file(&path));
        }
    }
    Ok(())
}

fn remove_leftovers(dir: &FsPath) -> Result<()> {
    let entries = fs::read_dir(dir).map_err(|e| failed(Step::Open, dir, e))?;
    for entry in entries {
        let path = entry.map_err(|e| failed(Step::Open, dir, e))?.path();
        fs::remove_file(&path).map_err(|e| failed(Step::Remove, &path, e))?;
    }
    durable::sync_dir(dir).map_err(|e| failed(Step::SyncDir, dir, e))
}
