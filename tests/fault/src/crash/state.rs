//! The contents of a directory: enough to compare it, and to recreate it.
//!
//! Two states are equal when a process that opens them cannot tell them apart by names and bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher as _;
use std::path::Path;

use alluvium_stdx::FixedState;
use anyhow::{Context as _, Result};

/// Directories and files by their paths within it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct State {
    pub(crate) directories: BTreeSet<String>,
    pub(crate) files: BTreeMap<String, Vec<u8>>,
}

impl State {
    /// Reads a directory.
    ///
    /// # Errors
    /// When something in it cannot be read, or has a name that is not UTF-8.
    pub fn read(dir: &Path) -> Result<Self> {
        let mut state = Self::default();
        let mut directories = vec![String::new()];
        while let Some(above) = directories.pop() {
            for entry in std::fs::read_dir(dir.join(&above))? {
                let entry = entry?;
                let name = entry.file_name().into_string().ok().context("a name is not UTF-8")?;
                let path = if above.is_empty() { name } else { format!("{above}/{name}") };
                if entry.file_type()?.is_dir() {
                    state.directories.insert(path.clone());
                    directories.push(path);
                } else {
                    state.files.insert(path, std::fs::read(entry.path())?);
                }
            }
        }
        Ok(state)
    }

    /// Makes the directory `dir`, which must not be there, with all that belongs into it.
    ///
    /// # Errors
    /// When something cannot be made.
    #[expect(clippy::disallowed_methods, reason = "the power went: nobody waits for these files")]
    pub fn write(&self, dir: &Path) -> Result<()> {
        std::fs::create_dir(dir)?;
        // Those above come first: they are shorter.
        self.directories.iter().try_for_each(|path| std::fs::create_dir(dir.join(path)))?;
        self.files.iter().try_for_each(|(path, bytes)| std::fs::write(dir.join(path), bytes))?;
        Ok(())
    }

    /// Returns a number that equal states share, and others do not.
    #[must_use]
    pub fn digest(&self) -> u64 {
        FixedState.hash_one(self)
    }

    /// Returns the first path at which two states differ.
    #[must_use]
    pub fn difference<'a>(&'a self, other: &'a Self) -> Option<&'a str> {
        let paths = self.directories.symmetric_difference(&other.directories);
        let files = self.files.keys().chain(other.files.keys());
        let differs = |path: &&String| self.files.get(*path) != other.files.get(*path);
        paths.chain(files.filter(differs)).next().map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_reads_back_and_a_difference_is_named() {
        let root = tempfile::tempdir().expect("temporary directory");
        let mut state = State::default();
        state.directories.extend(["a".to_owned(), "a/b".to_owned()]);
        state.files.extend([("a/b/c".to_owned(), vec![1, 2]), ("d".to_owned(), vec![])]);
        state.write(&root.path().join("node")).expect("writes");
        let found = State::read(&root.path().join("node")).expect("reads");
        assert_eq!((found.difference(&state), found.digest()), (None, state.digest()));
        state.files.insert("a/b/c".to_owned(), vec![1]);
        assert_eq!(found.difference(&state), Some("a/b/c"));
        assert_ne!(found.digest(), state.digest());
    }
}
