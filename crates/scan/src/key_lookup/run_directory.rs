//! The directory of runs: a cache on local disk, which outlasts a restart.
//!
//! A run's name has its table, its data file, and a hash of all that its bytes depend on. In place
//! of a file, that of a merged run has its index.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use alluvium_semantics::error::Error;
use alluvium_state_machine::{View, catalog};
use alluvium_stdx::durable;
use alluvium_types::{DatasetKey, FileId, LogIndex};

use super::merged::{Merged, assign};
use super::{Miss, lock};
use crate::spill::failed;

/// The free space that runs leave to the log, the data files and spills.
const RESERVE_BYTES: u64 = 1 << 30;
const MERGED: &str = "_merged_";

pub(super) struct RunDirectory {
    path: PathBuf,
    /// The number of times that it was cleared. Files are added only under this lock.
    epoch: Mutex<u64>,
    /// It rises after a merged run has come or gone.
    version: AtomicU64,
}

fn prefix_of(dataset: DatasetKey, file: FileId) -> String {
    format!("{dataset}_{file}_")
}

pub(super) fn name_of(dataset: DatasetKey, file: FileId, hash: u128) -> String {
    format!("{}{hash:032x}", prefix_of(dataset, file))
}

pub(super) fn merged_prefix_of(dataset: DatasetKey, index: u128) -> String {
    format!("{dataset}{MERGED}{index:032x}_")
}

/// Returns a name without its last hash.
fn prefix_in(name: &str) -> &str {
    name.rfind('_').map_or(name, |end| &name[..=end])
}

impl RunDirectory {
    /// Deletes the incomplete files of an earlier process.
    pub(super) fn new(path: PathBuf) -> Self {
        let directory = Self { path, epoch: Mutex::new(0), version: AtomicU64::new(0) };
        for (name, _) in directory.list().unwrap_or_default() {
            if Path::new(&name).extension().is_some() {
                directory.remove(&name);
            }
        }
        directory
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn epoch(&self) -> u64 {
        *lock(&self.epoch)
    }

    pub(super) fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    pub(super) fn note_change(&self) {
        self.version.fetch_add(1, Ordering::AcqRel);
    }

    /// Opens the merged runs whose names have a prefix, and deletes those that are corrupt.
    pub(super) fn merged(&self, prefix: &str) -> io::Result<Vec<Arc<Merged>>> {
        let names = self.list()?.into_iter().map(|it| it.0);
        let open = |name: String| {
            let merged = Merged::open(name.clone(), self.open(&name)?);
            merged.inspect_err(|_| self.remove(&name)).ok().map(Arc::new)
        };
        Ok(names
            .filter(|it| prefix_in(it) == prefix && !it.contains('.'))
            .filter_map(open)
            .collect())
    }

    /// Returns the name and the size of each file.
    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        let entries = match fs::read_dir(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let described = |entry: fs::DirEntry| {
            let len_bytes = entry.metadata().map_or(0, |it| it.len());
            (entry.file_name().to_string_lossy().into_owned(), len_bytes)
        };
        entries.map(|entry| entry.map(described)).collect()
    }

    pub(super) fn open(&self, name: &str) -> Option<File> {
        File::open(self.path.join(name)).ok()
    }

    pub(super) fn remove(&self, name: &str) {
        if let Err(error) = fs::remove_file(self.path.join(name)) {
            tracing::debug!(target: "alluvium_query", %error, name, "could not delete a run");
        }
    }

    /// Refuses a run after which runs would take more space than is free. Its sort takes as much.
    pub(super) fn check_space(&self, bytes: u64) -> Result<(), Miss> {
        fs::create_dir_all(&self.path)?;
        let used: u64 = self.list()?.iter().map(|it| it.1).sum();
        let needed = RESERVE_BYTES.max(used).saturating_add(bytes.saturating_mul(2));
        if needed < durable::bytes_free(&self.path)? { Ok(()) } else { Err(Miss::NeedsScan) }
    }

    fn temporary(&self, name: &str) -> PathBuf {
        self.path.join(format!("{name}.tmp"))
    }

    /// Creates the file for a run, unless the directory was cleared since its rows were read.
    pub(super) fn create(&self, name: &str, epoch: u64) -> Result<File, Miss> {
        match *lock(&self.epoch) == epoch {
            true => Ok(File::create(self.temporary(name))?),
            false => Err(Miss::NeedsScan),
        }
    }

    /// Gives the file of [`Self::create`] its name if it is complete, and deletes it otherwise.
    /// Returns whether it has its name.
    #[expect(clippy::disallowed_methods, reason = "a lost run is built again")]
    pub(super) fn finish(&self, name: &str, outcome: Result<(), Miss>) -> bool {
        let (_no_clearing, path) = (lock(&self.epoch), self.temporary(name));
        let is_stored = outcome.is_ok() && fs::rename(&path, self.path.join(name)).is_ok();
        if !is_stored {
            self.remove(&format!("{name}.tmp"));
        }
        is_stored
    }

    /// Deletes all runs durably, also those that are being built.
    pub(super) fn clear(&self) -> Result<(), Error> {
        let mut epoch = lock(&self.epoch);
        *epoch += 1;
        for (name, _) in self.list().map_err(failed)? {
            match durable::remove_file(&self.path.join(name)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed(error)),
                Ok(()) | Err(_) => {}
            }
        }
        Ok(())
    }

    /// Deletes the runs of files that are not live, obsolete merged runs, and others while the disk
    /// is nearly full. Returns whether it has deleted any.
    pub(super) fn trim(&self, view: &dyn View) -> Result<bool, Error> {
        let runs = self.list().map_err(failed)?;
        if runs.is_empty() {
            return Ok(false);
        }
        let tables = BTreeSet::from_iter(runs.iter().filter_map(|it| it.0.split('_').next()));
        let prefixes = BTreeSet::from_iter(runs.iter().map(|it| prefix_in(&it.0)));
        // The prefixes of the runs to keep, and the exceptions.
        let (mut live, mut obsolete) = (BTreeSet::new(), BTreeSet::new());
        for table in catalog::stored(view)? {
            if !tables.contains(table.dataset.to_string().as_str()) {
                continue;
            }
            let files = catalog::file_list(view, table.dataset, LogIndex::MAX)?;
            let (files, own) = (
                Vec::from_iter(files.live.iter().map(|it| &**it)),
                format!("{}{MERGED}", table.dataset),
            );
            live.extend(files.iter().map(|it| prefix_of(table.dataset, it.file)));
            for prefix in prefixes.iter().filter(|it| it.starts_with(&own)) {
                let (merged, _) = assign(self.merged(prefix).map_err(failed)?, &files);
                obsolete.extend(
                    merged.iter().filter(|it| it.is_obsolete()).map(|it| it.merged.name.clone()),
                );
                live.insert((*prefix).to_owned());
            }
        }
        let (mut free, mut has_deleted) = (durable::bytes_free(&self.path).map_err(failed)?, false);
        for (name, len_bytes) in &runs {
            let is_live = live.contains(prefix_in(name)) && !obsolete.contains(name);
            if !is_live || free < RESERVE_BYTES / 2 {
                self.remove(name);
                (free, has_deleted) = (free + len_bytes, true);
            }
        }
        Ok(has_deleted)
    }
}
