//! The path of an export: written in a hidden directory beside it, synced, then renamed.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use alluvium_stdx::durable;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;
use tempfile::TempDir;

use crate::error::Error;
use crate::format::Format;

const FILE: &str = "a regular file";

/// What to do when the destination exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Existing {
    /// Fail.
    Refuse,
    /// Replace a regular file with a file, and a Lance dataset with a dataset.
    Replace,
}

/// The location and format of an export. Dropping it deletes what was not published.
#[derive(Debug)]
pub struct Destination {
    /// As the user named it, for messages.
    shown: PathBuf,
    /// Absolute, with symbolic links resolved.
    path: PathBuf,
    pub(crate) format: Format,
    existing: Existing,
    staging: TempDir,
}

impl Destination {
    /// Checks that an export can be written to `path`.
    ///
    /// # Errors
    /// When something is there that may not be replaced, or its directory is missing or read-only.
    pub fn prepare(path: &Path, format: Format, existing: Existing) -> Result<Self, Error> {
        let failed = |source| Error::Io { path: path.to_owned(), source };
        if format != Format::Lance && path.as_os_str().as_encoded_bytes().ends_with(b"/") {
            return Err(Error::NotReplaceable { path: path.to_owned(), expected: FILE });
        }
        let resolved = resolve(path).map_err(failed)?;
        check_existing(path, &resolved, format, existing)?;
        let parent = resolved.parent().expect("the root exists and is not replaceable");
        let staging = tempfile::Builder::new().prefix(".alluvium-export-").tempdir_in(parent);
        let staging = staging.map_err(failed)?;
        Ok(Self { shown: path.to_owned(), path: resolved, format, existing, staging })
    }

    /// Returns where the file or directory is written before it is published.
    pub(crate) fn staged(&self) -> PathBuf {
        self.staging.path().join("new")
    }

    pub(crate) fn failed(&self, source: io::Error) -> Error {
        Error::Io { path: self.shown.clone(), source }
    }

    /// Syncs the output and moves it to its path; returns its size in bytes.
    pub(crate) fn publish(mut self) -> Result<u64, Error> {
        let bytes = sync_tree(&self.staged()).map_err(|error| self.failed(error))?;
        // Again: the export may have taken hours.
        let is_taken = check_existing(&self.shown, &self.path, self.format, self.existing)?;
        let moved = if is_taken { self.replace() } else { self.create() };
        moved.map_err(|error| match error.kind() == io::ErrorKind::AlreadyExists {
            true => Error::Exists { path: self.shown.clone() },
            false => self.failed(error),
        })?;
        Ok(bytes)
    }

    fn create(&self) -> io::Result<()> {
        match self.rename_with(RenameFlags::NOREPLACE) {
            Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                durable::rename(&self.staged(), &self.path)
            }
            moved => moved,
        }
    }

    /// Leaves the old output in the staging directory, which is deleted.
    fn replace(&mut self) -> io::Result<()> {
        // What was private stays private.
        fs::set_permissions(self.staged(), self.path.metadata()?.permissions())?;
        if self.format != Format::Lance {
            return durable::rename(&self.staged(), &self.path);
        }
        match self.rename_with(RenameFlags::EXCHANGE) {
            Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                let old = self.staging.path().join("old");
                let moved = durable::rename(&self.path, &old)
                    .and_then(|()| durable::rename(&self.staged(), &self.path));
                if !self.path.exists() && durable::rename(&old, &self.path).is_err() {
                    // It has the only copy of the old dataset.
                    self.staging.disable_cleanup(true);
                }
                moved
            }
            moved => moved,
        }
    }

    /// Fails as `Unsupported` on file systems without such a rename, such as NFS.
    fn rename_with(&self, flags: RenameFlags) -> io::Result<()> {
        match renameat_with(CWD, self.staged(), CWD, &self.path, flags) {
            Ok(()) => durable::sync_dir(self.path.parent().expect("it is not the root")),
            Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP) => {
                Err(io::ErrorKind::Unsupported.into())
            }
            Err(other) => Err(other.into()),
        }
    }
}

fn resolve(path: &Path) -> io::Result<PathBuf> {
    match (path.canonicalize(), path.parent(), path.file_name()) {
        (Err(error), Some(parent), Some(name)) if error.kind() == io::ErrorKind::NotFound => {
            Ok(Path::new(".").join(parent).canonicalize()?.join(name))
        }
        (resolved, _, _) => resolved,
    }
}

/// Returns whether something is at `path` that may be replaced.
fn check_existing(
    shown: &Path,
    path: &Path,
    format: Format,
    existing: Existing,
) -> Result<bool, Error> {
    let failed = |source| Error::Io { path: shown.to_owned(), source };
    let found = match path.symlink_metadata() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        found => found.map_err(failed)?,
    };
    let (is_replaceable, expected) = match format == Format::Lance {
        true => (found.is_dir() && holds_only_lance(path).map_err(failed)?, "a Lance dataset"),
        false => (found.is_file(), FILE),
    };
    if !is_replaceable {
        return Err(Error::NotReplaceable { path: shown.to_owned(), expected });
    }
    match existing {
        Existing::Refuse => Err(Error::Exists { path: shown.to_owned() }),
        Existing::Replace => Ok(true),
    }
}

/// Returns whether a directory is empty, or a Lance dataset and nothing else.
fn holds_only_lance(directory: &Path) -> io::Result<bool> {
    const PARTS: [&str; 7] =
        ["_versions", "_transactions", "_deletions", "_indices", "_refs", "data", "tree"];
    let is_dataset = directory.join("_versions").is_dir();
    for entry in fs::read_dir(directory)? {
        let name = entry?.file_name();
        if !(is_dataset && PARTS.iter().any(|part| name == *part)) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Syncs a file, or a directory with all that is below it; returns the bytes of the files.
fn sync_tree(path: &Path) -> io::Result<u64> {
    let file = File::open(path)?;
    let metadata = file.metadata()?;
    let bytes = match metadata.is_dir() {
        true => fs::read_dir(path)?.map(|entry| sync_tree(&entry?.path())).sum(),
        false => Ok(metadata.len()),
    };
    file.sync_all()?;
    bytes
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "files that only these tests read")]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_file_that_appears_during_the_export_is_not_overwritten() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("out.csv");
        let destination = Destination::prepare(&path, Format::Csv, Existing::Refuse).unwrap();
        fs::write(destination.staged(), "ours").unwrap();
        fs::write(&path, "theirs").unwrap();
        let raced = destination.create().unwrap_err();
        assert_eq!(raced.kind(), io::ErrorKind::AlreadyExists);
        assert!(matches!(destination.publish(), Err(Error::Exists { .. })));
        assert_eq!(fs::read_to_string(&path).unwrap(), "theirs");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_symbolic_link_stays_and_its_target_is_replaced_with_the_same_mode() {
        let directory = tempfile::tempdir().unwrap();
        let (link, target) = (directory.path().join("link"), directory.path().join("target"));
        fs::write(&target, "old").unwrap();
        fs::set_permissions(&target, fs::Permissions::from_mode(0o600)).unwrap();
        std::os::unix::fs::symlink(&target, &link).unwrap();
        let destination = Destination::prepare(&link, Format::Csv, Existing::Replace).unwrap();
        fs::write(destination.staged(), "newer").unwrap();
        assert_eq!(destination.publish().unwrap(), 5);
        assert!(link.is_symlink());
        assert_eq!(target.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read_to_string(&target).unwrap(), "newer");
    }

    #[test]
    fn a_directory_with_other_files_is_never_replaced() {
        for entries in [&["data"][..], &["_versions", "notes"]] {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("out");
            entries.iter().for_each(|entry| fs::create_dir_all(path.join(entry)).unwrap());
            let refused = Destination::prepare(&path, Format::Lance, Existing::Replace);
            assert!(matches!(refused, Err(Error::NotReplaceable { .. })), "{refused:?}");
        }
    }
}
