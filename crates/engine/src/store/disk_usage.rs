//! Measuring the size of the log and the free space of its disk.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};

use alluvium_stdx::durable;

use crate::config::Config;
use crate::store::data_dir::DataDir;

/// One measurement.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DiskUsage {
    /// The size of the log's files.
    pub(crate) log_bytes: u64,
    /// The same, with the newest segment counted at no more than the configured segment size. It
    /// is preallocated, and may date from a larger setting.
    pub(crate) closed_bytes: u64,
    pub(crate) free_bytes: u64,
}

/// A source of measurements: the file system, or the simulator.
pub(crate) trait DiskProbe: Debug + Send + Sync {
    fn usage(&self) -> io::Result<DiskUsage>;
}

/// Measures a data directory.
#[derive(Debug)]
pub(crate) struct DirectoryProbe {
    pub(crate) root: PathBuf,
    pub(crate) wal: PathBuf,
    pub(crate) segment_bytes: u64,
    /// Whether a measurement has found segments.
    pub(crate) had_segments: AtomicBool,
}

impl DirectoryProbe {
    pub(crate) fn new(config: &Config, dir: &DataDir) -> Self {
        Self {
            root: config.data_dir.clone(),
            wal: dir.wal(),
            segment_bytes: config.segment_bytes,
            had_segments: false.into(),
        }
    }
}

impl DiskProbe for DirectoryProbe {
    fn usage(&self) -> io::Result<DiskUsage> {
        let (mut log_bytes, mut segments) = (0, BTreeMap::new());
        // A custom `Machine` may keep the log elsewhere.
        let files = self.wal.exists().then(|| std::fs::read_dir(&self.wal)).transpose()?;
        for file in files.into_iter().flatten() {
            let file = file?;
            let bytes = match file.metadata() {
                Ok(metadata) => metadata.len(),
                // A segment was purged since the directory was read.
                Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
                Err(error) => return Err(error),
            };
            log_bytes += bytes;
            let name = file.file_name().to_string_lossy().into_owned();
            if name.starts_with(alluvium_wal::SEGMENT_PREFIX) {
                segments.insert(name, bytes);
            }
        }
        if self.had_segments.fetch_or(!segments.is_empty(), Ordering::Relaxed) && log_bytes == 0 {
            let message = format!("the log in {} was deleted or moved", self.wal.display());
            return Err(io::Error::new(io::ErrorKind::NotFound, message));
        }
        let newest = segments.pop_last().map_or(0, |(_, bytes)| bytes);
        let closed_bytes = log_bytes - newest.saturating_sub(self.segment_bytes);
        Ok(DiskUsage { log_bytes, closed_bytes, free_bytes: durable::bytes_free(&self.root)? })
    }
}
