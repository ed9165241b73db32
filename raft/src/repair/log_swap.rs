//! The directories of a log repair, and the swap of the rebuilt log for the corrupt one.
//!
//! A crash at any point leaves either a complete new log or the unchanged corrupt one.

use std::fmt::Debug;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use alluvium_stdx::durable;
use alluvium_wal::{FsStorage, Storage};

/// The locations of a corrupt log and its replacement: directories, or the simulator's disks.
pub trait LogPlaces: Send + Sync + Debug {
    /// Returns the corrupt log.
    fn damaged(&self) -> Arc<dyn Storage>;

    /// Returns an empty location for the new log, discarding what an earlier attempt left.
    ///
    /// # Errors
    /// If the storage fails.
    fn begin(&self) -> io::Result<Arc<dyn Storage>>;

    /// Replaces the corrupt log with the new one, which is written and synced.
    ///
    /// # Errors
    /// If the storage fails.
    fn exchange(&self) -> io::Result<()>;
}

/// Corrupt logs that are kept for diagnosis.
const KEPT: u64 = 2;

/// A log directory and its siblings: `<log>.repairing` while the new log is written,
/// `<log>.repaired` once it is complete, and `damaged-log.<n>` for the newest corrupt logs.
#[derive(Debug, Clone)]
pub struct DirectoryPlaces {
    log: PathBuf,
}

impl DirectoryPlaces {
    /// Returns the locations around `log`, and completes a swap that a crash interrupted.
    ///
    /// Call it at every start, before the log is opened.
    ///
    /// # Errors
    /// If the file system fails.
    pub fn settle(log: &Path) -> io::Result<Self> {
        let places = Self { log: log.to_path_buf() };
        remove(&places.beside("repairing"))?;
        if places.beside("repaired").try_exists()? {
            places.put_in_place()?;
        }
        Ok(places)
    }

    fn beside(&self, state: &str) -> PathBuf {
        self.log.with_added_extension(state)
    }

    fn kept(&self, number: u64) -> PathBuf {
        self.log.with_file_name(format!("damaged-log.{number}"))
    }

    /// The old log may already be moved, in which case only the last step remains.
    fn put_in_place(&self) -> io::Result<()> {
        if self.log.try_exists()? {
            let mut number = 1;
            for entry in fs::read_dir(self.log.parent().unwrap_or(Path::new(".")))? {
                let name = entry?.file_name().to_string_lossy().into_owned();
                let known = name.strip_prefix("damaged-log.").and_then(|known| known.parse().ok());
                number = known.map_or(number, |known: u64| number.max(known.saturating_add(1)));
            }
            durable::rename(&self.log, &self.kept(number))?;
            if let Some(old) = number.checked_sub(KEPT) {
                remove(&self.kept(old))?;
            }
        }
        durable::rename(&self.beside("repaired"), &self.log)
    }
}

impl LogPlaces for DirectoryPlaces {
    fn damaged(&self) -> Arc<dyn Storage> {
        Arc::new(FsStorage::existing(&self.log))
    }

    fn begin(&self) -> io::Result<Arc<dyn Storage>> {
        remove(&self.beside("repairing"))?;
        Ok(Arc::new(FsStorage::open(&self.beside("repairing"))?))
    }

    fn exchange(&self) -> io::Result<()> {
        durable::rename(&self.beside("repairing"), &self.beside("repaired"))?;
        self.put_in_place()
    }
}

fn remove(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
