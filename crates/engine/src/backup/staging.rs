//! Makes a restored data directory appear whole or not at all.
//!
//! The node is built in a subdirectory, since the target may be a mount point. The identity file
//! moves up last; until then a node refuses the directory, and another restore starts over. One
//! that has claimed a bucket leaves the node's identity and epochs, so that the next owns it too.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use alluvium_stdx::durable;
use alluvium_types::ErrorKind;

use super::fault_with_hint;
use crate::error::Error;
use crate::store::data_dir::{Claim, EPOCHS_FILE, IDENTITY_FILE, LOCK_FILE, unusable};

const STAGING: &str = "restore.alluvium.tmp";
const NODE: &str = "node";
/// An empty file, which marks a restore that has claimed a bucket.
const CLAIMED: &str = "claimed";
/// The directories of a new node.
const PARTS: [&str; 3] = ["buckets", "snapshots", "wal"];

/// A locked target directory. Dropping it removes an unfinished restore, unless that has claimed
/// a bucket.
#[derive(Debug)]
pub(super) struct Staging {
    root: PathBuf,
    /// Whether the restore created the directory.
    is_new: bool,
    /// Whether an earlier attempt has claimed a bucket for the node.
    pub(super) is_resumed: bool,
    _claim: Claim,
}

impl Staging {
    /// With `may_resume`, it takes over the node of an unfinished restore into a bucket.
    pub(super) fn begin(root: &Path, may_resume: bool) -> Result<Self, Error> {
        let (is_new, scratch) = (!root.exists(), root.join(STAGING));
        let claim = Claim::take(root)?;
        if scratch.exists() && !root.join(IDENTITY_FILE).exists() {
            if may_resume && scratch.join(CLAIMED).exists() {
                remove_all_but_identity(root).map_err(|error| unusable(root, error))?;
                return Ok(Self { root: root.to_owned(), is_new, is_resumed: true, _claim: claim });
            }
            remove_unfinished(root).map_err(|error| unusable(root, error))?;
        }
        if !matches!(claim.identity(), Ok(None)) {
            let message = format!("cannot restore into {}: it is not empty", root.display());
            let hint = "pass a new or empty directory as --data-dir";
            return Err(fault_with_hint(ErrorKind::Conflict, message, hint));
        }
        let staging = Self { root: root.to_owned(), is_new, is_resumed: false, _claim: claim };
        durable::create_dir_all(&staging.scratch()).map_err(|error| unusable(root, error))?;
        Ok(staging)
    }

    pub(super) fn scratch(&self) -> PathBuf {
        self.root.join(STAGING)
    }

    /// Returns where to build the node.
    pub(super) fn node(&self) -> PathBuf {
        self.scratch().join(NODE)
    }

    /// Keeps the node's identity after a failure, for the next attempt.
    pub(super) fn keep(&self) -> Result<(), Error> {
        let path = self.scratch().join(CLAIMED);
        durable::write(&path, &[]).map_err(|error| unusable(&self.root, error))
    }

    /// Moves the node into place. Its files must be closed.
    pub(super) fn publish(self) -> Result<(), Error> {
        let publish = || {
            let epochs = self.node().join(EPOCHS_FILE);
            if epochs.exists() {
                // A copy, because the next attempt would need it.
                durable::write(&self.root.join(EPOCHS_FILE), &fs::read(epochs)?)?;
            }
            for name in PARTS.into_iter().chain([IDENTITY_FILE]) {
                durable::rename(&self.node().join(name), &self.root.join(name))?;
            }
            fs::remove_dir_all(self.scratch())
        };
        publish().map_err(|error| unusable(&self.root, error))
    }

    fn discard(&self) -> io::Result<()> {
        remove_unfinished(&self.root)?;
        fs::remove_file(self.root.join(LOCK_FILE))?;
        if self.is_new { fs::remove_dir(&self.root) } else { Ok(()) }
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        if !self.root.join(IDENTITY_FILE).exists()
            && !self.scratch().join(CLAIMED).exists()
            && let Err(error) = self.discard()
        {
            tracing::warn!(path = %self.root.display(), %error, "could not remove a failed restore");
        }
    }
}

/// The staging directory goes last: it marks the other parts as those of a restore.
fn remove_unfinished(root: &Path) -> io::Result<()> {
    remove_published(root)?;
    remove(&root.join(STAGING))
}

fn remove_all_but_identity(root: &Path) -> io::Result<()> {
    remove_published(root)?;
    let scratch = root.join(STAGING);
    PARTS.into_iter().try_for_each(|name| remove(&scratch.join(NODE).join(name)))?;
    for entry in fs::read_dir(&scratch)? {
        let entry = entry?;
        if entry.file_name() != NODE && entry.file_name() != CLAIMED {
            remove(&entry.path())?;
        }
    }
    Ok(())
}

fn remove_published(root: &Path) -> io::Result<()> {
    remove(&root.join(durable::temporary_name(Path::new(EPOCHS_FILE))))?;
    PARTS.into_iter().chain([EPOCHS_FILE]).try_for_each(|name| remove(&root.join(name)))
}

fn remove(path: &Path) -> io::Result<()> {
    match path.is_dir() {
        true => fs::remove_dir_all(path),
        false if path.exists() => fs::remove_file(path),
        false => Ok(()),
    }
}
