//! The directory of runs: a cache on local disk, which outlasts a restart.
//!
//! A run's name has its table, its data file, and a hash of all that its bytes depend on.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use alluvium_semantics::error::Error;
use alluvium_state_machine::{View, catalog};
use alluvium_stdx::durable;
use alluvium_types::{DatasetKey, FileId, LogIndex};

use super::{Miss, lock};
use crate::spill::failed;

/// The free space that runs leave to the log, the data files and spills.
const RESERVE_BYTES: u64 = 1 << 30;

pub(super) struct RunDirectory {
    path: PathBuf,
    /// The number of times that it was cleared. Files are added only under this lock.
    epoch: Mutex<u64>,
}

fn prefix_of(dataset: DatasetKey, file: FileId) -> String {
    format!("{dataset}_{file}_")
}

pub(super) fn name_of(dataset: DatasetKey, file: FileId, hash: u128) -> String {
    format!("{}{hash:032x}", prefix_of(dataset, file))
}

impl RunDirectory {
    /// Deletes the incomplete files of an earlier process.
    pub(super) fn new(path: PathBuf) -> Self {
        let directory = Self { path, epoch: Mutex::new(0) };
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
    #[expect(clippy::disallowed_methods, reason = "a lost run is built again")]
    pub(super) fn finish(&self, name: &str, outcome: Result<(), Miss>) {
        let (_no_clearing, path) = (lock(&self.epoch), self.temporary(name));
        if outcome.is_err() || fs::rename(&path, self.path.join(name)).is_err() {
            self.remove(&format!("{name}.tmp"));
        }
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

    /// Deletes the runs of files that are not live, and others while the disk is nearly full.
    /// Returns whether it has deleted any.
    pub(super) fn trim(&self, view: &dyn View) -> Result<bool, Error> {
        let runs = self.list().map_err(failed)?;
        if runs.is_empty() {
            return Ok(false);
        }
        let tables = BTreeSet::from_iter(runs.iter().filter_map(|it| it.0.split('_').next()));
        let mut live = BTreeSet::new();
        for table in catalog::stored(view)? {
            if tables.contains(table.dataset.to_string().as_str()) {
                let files = catalog::file_list(view, table.dataset, LogIndex::MAX)?;
                live.extend(files.live.iter().map(|it| prefix_of(table.dataset, it.file)));
            }
        }
        let (mut free, mut has_deleted) = (durable::bytes_free(&self.path).map_err(failed)?, false);
        for (name, len_bytes) in &runs {
            let is_live = name.rfind('_').is_some_and(|end| live.contains(&name[..=end]));
            if !is_live || free < RESERVE_BYTES / 2 {
                self.remove(name);
                (free, has_deleted) = (free + len_bytes, true);
            }
        }
        Ok(has_deleted)
    }
}
