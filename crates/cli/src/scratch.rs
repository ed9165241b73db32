//! Private temporary directories for rows. No erasure reaches them, so those of a killed command
//! are deleted by the next command that needs one, and by `alluvium erase`.

use std::fs::{self, DirEntry, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use crate::failure::Failure;

const PREFIX: &str = "alluvium-scratch-";
/// Locked while the directory is in use. It is empty until its creator has the lock.
const LOCK: &str = "lock";
/// Has the files. It is deleted before the lock, so that an interrupted deletion is repeated.
const FILES: &str = "files";

/// A directory in `TMPDIR`. Dropping it deletes it.
#[derive(Debug)]
pub(crate) struct Scratch {
    /// Closed first, because NFS cannot delete the directory of an open file.
    _lock: File,
    directory: TempDir,
}

impl Scratch {
    pub(crate) fn new() -> Result<Self, Failure> {
        Self::create().map_err(|error| Failure::io("create a temporary directory", &error))
    }

    /// Deletes the directories that this user's killed commands have left.
    pub(crate) fn delete_abandoned() {
        if let Err(error) = Self::create() {
            tracing::warn!(%error, "could not look for abandoned temporary files");
        }
    }

    pub(crate) fn join(&self, name: &str) -> PathBuf {
        self.directory.path().join(FILES).join(name)
    }

    /// Moves a file to a private path that no command deletes.
    pub(crate) fn keep(&self, name: &str) -> io::Result<PathBuf> {
        let kept = self.directory.path().with_extension(name);
        fs::set_permissions(self.join(name), Permissions::from_mode(0o600))?;
        alluvium_stdx::durable::rename(&self.join(name), &kept).map(|()| kept)
    }

    fn create() -> io::Result<Self> {
        let private = Permissions::from_mode(0o700);
        let directory = tempfile::Builder::new().prefix(PREFIX).permissions(private).tempdir()?;
        let lock = File::create_new(directory.path().join(LOCK))?;
        // On a file system without locks, the directory never counts as abandoned.
        if lock.lock().is_ok() {
            lock.set_len(1)?;
        }
        fs::create_dir(directory.path().join(FILES))?;
        let user = lock.metadata()?.uid();
        for entry in fs::read_dir(std::env::temp_dir()).into_iter().flatten().flatten() {
            if let Err(error) = delete_if_abandoned(&entry, user)
                && error.kind() != io::ErrorKind::NotFound
            {
                tracing::warn!(%error, path = ?entry.path(), "could not delete temporary files");
            }
        }
        Ok(Self { _lock: lock, directory })
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        self.directory.disable_cleanup(delete_files(self.directory.path()).is_err());
    }
}

fn delete_files(directory: &Path) -> io::Result<()> {
    match fs::remove_dir_all(directory.join(FILES)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        deleted => deleted,
    }
}

fn delete_if_abandoned(entry: &DirEntry, user: u32) -> io::Result<()> {
    let is_ours = entry.file_name().to_string_lossy().starts_with(PREFIX)
        && entry.metadata().is_ok_and(|it| it.is_dir() && it.uid() == user);
    if !is_ours {
        return Ok(());
    }
    let lock = File::options().write(true).open(entry.path().join(LOCK))?;
    let is_abandoned = 0 < lock.metadata()?.len() && lock.try_lock().is_ok();
    drop(lock);
    if is_abandoned {
        delete_files(&entry.path())?;
        fs::remove_dir_all(entry.path())?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kept_file_is_private_and_outlives_its_directory_and_the_next_one() {
        let scratch = Scratch::new().expect("created");
        let path = scratch.join("rows.jsonl");
        File::create_new(&path).expect("created");
        let kept = scratch.keep("rows.jsonl").expect("kept");
        drop(scratch);
        Scratch::new().expect("created");
        assert!(!path.exists());
        assert_eq!(kept.metadata().expect("exists").mode() & 0o777, 0o600);
        fs::remove_file(kept).expect("deleted");
    }
}
