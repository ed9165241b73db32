//! Makes a restored data directory appear whole or not at all.
//!
//! The node is built in a subdirectory, since the target may be a mount point. The identity file
//! moves up last; until then a node refuses the directory, and another restore starts over.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use alluvium_stdx::durable;
use alluvium_types::ErrorKind;

use super::fault_with_hint;
use crate::error::Error;
use crate::store::data_dir::{Claim, IDENTITY_FILE, LOCK_FILE, unusable};

const STAGING: &str = "restore.alluvium.tmp";
const NODE: &str = "node";
/// The contents of a new node, apart from its identity and lock.
const PARTS: [&str; 3] = ["buckets", "snapshots", "wal"];

/// A locked target directory. Dropping it removes an unfinished restore.
#[derive(Debug)]
pub(super) struct Staging {
    root: PathBuf,
    /// Whether the restore created the directory.
    is_new: bool,
    _claim: Claim,
}

impl Staging {
    pub(super) fn begin(root: &Path) -> Result<Self, Error> {
        let is_new = !root.exists();
        let claim = Claim::take(root)?;
        if root.join(STAGING).exists() && !root.join(IDENTITY_FILE).exists() {
            remove_unfinished(root).map_err(|error| unusable(root, error))?;
        }
        if !matches!(claim.identity(), Ok(None)) {
            let message = format!("cannot restore into {}: it is not empty", root.display());
            let hint = "pass a new or empty directory as --data-dir";
            return Err(fault_with_hint(ErrorKind::Conflict, message, hint));
        }
        let staging = Self { root: root.to_owned(), is_new, _claim: claim };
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

    /// Moves the node into place. Its files must be closed.
    pub(super) fn publish(self) -> Result<(), Error> {
        let mut names = PARTS.into_iter().chain([IDENTITY_FILE]);
        names
            .try_for_each(|name| durable::rename(&self.node().join(name), &self.root.join(name)))
            .and_then(|()| fs::remove_dir_all(self.scratch()))
            .map_err(|error| unusable(&self.root, error))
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
            && let Err(error) = self.discard()
        {
            tracing::warn!(path = %self.root.display(), %error, "could not remove a failed restore");
        }
    }
}

/// The staging directory goes last: it marks the other parts as those of a restore.
fn remove_unfinished(root: &Path) -> io::Result<()> {
    let paths = PARTS.into_iter().chain([STAGING]).map(|name| root.join(name));
    paths.filter(|path| path.exists()).try_for_each(fs::remove_dir_all)
}
