//! Collections that move to local files when they outgrow memory (ADR 0069).
//!
//! A file is written once, verified when it is read, and deleted with its last reference. It is not
//! synced: the node deletes those that are left when it starts.

pub mod hash_join;
pub mod hashes;
pub mod spool;

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};

use xxhash_rust::xxh3::xxh3_64;

use alluvium_semantics::error::Error;
use alluvium_stdx::durable;

/// The free space that spill files leave to the log and the metadata.
const RESERVE_BYTES: u64 = 256 * 1024 * 1024;

/// Returns the size from which a write or a join counts as large. A debug build lowers it if
/// `ALLUVIUM_TINY_WRITES` is set, so that generated tests reach that code with a few rows.
pub fn threshold<T: From<u8>>(usual: T) -> T {
    if is_forced() { 2.into() } else { usual }
}

/// Returns whether a few rows take the paths for large inputs: see [`threshold`].
pub fn is_forced() -> bool {
    static IS_TINY: LazyLock<bool> =
        LazyLock::new(|| std::env::var_os("ALLUVIUM_TINY_WRITES").is_some());
    cfg!(debug_assertions) && *IS_TINY
}

/// A collection that can spill. It grows in memory until its owner calls [`Spill::spill`], which
/// blocks. Clones share their files.
pub trait Spill: Clone + Send + 'static {
    /// Returns whether it should spill now.
    fn is_full(&self) -> bool;

    /// Moves what it has in memory to a file.
    ///
    /// # Errors
    /// [`Error::Spill`]; it then has the same contents.
    fn spill(&mut self, directory: &SpillDirectory) -> Result<(), Error>;
}

/// The directory of spill files.
#[derive(Debug, Clone)]
pub struct SpillDirectory(Arc<PathBuf>);

impl SpillDirectory {
    /// Uses a directory that no other process writes to.
    #[must_use]
    pub fn new(path: PathBuf) -> Self {
        Self(Arc::new(path))
    }

    fn check_space(&self, bytes: usize) -> Result<(), Error> {
        fs::create_dir_all(self.0.as_ref()).map_err(failed)?;
        if durable::bytes_free(&self.0).map_err(failed)? < RESERVE_BYTES + bytes as u64 {
            return Err(failed(io::ErrorKind::StorageFull.into()));
        }
        Ok(())
    }

    pub fn write(&self, bytes: &[u8], block_bytes: usize) -> Result<Arc<SpillFile>, Error> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        self.check_space(bytes.len())?;
        let file = SpillFile {
            path: self.0.join(format!("write-{}", NEXT.fetch_add(1, Ordering::Relaxed))),
            directory: self.clone(),
            block_bytes,
            checksums: bytes.chunks(block_bytes).map(xxh3_64).collect(),
        };
        File::create(&file.path).and_then(|mut it| it.write_all(bytes)).map_err(failed)?;
        Ok(Arc::new(file))
    }
}

/// It is opened for each read, so that a large write holds no file descriptors.
#[derive(Debug)]
pub struct SpillFile {
    path: PathBuf,
    directory: SpillDirectory,
    block_bytes: usize,
    checksums: Vec<u64>,
}

impl SpillFile {
    pub(crate) fn read(&self, block: usize) -> Result<Vec<u8>, Error> {
        let mut bytes = Vec::with_capacity(self.block_bytes);
        let mut file = File::open(&self.path).map_err(failed)?;
        file.seek(SeekFrom::Start((block * self.block_bytes) as u64)).map_err(failed)?;
        file.take(self.block_bytes as u64).read_to_end(&mut bytes).map_err(failed)?;
        match xxh3_64(&bytes) == self.checksums[block] {
            true => Ok(bytes),
            false => Err(failed(io::Error::new(io::ErrorKind::InvalidData, "checksum mismatch"))),
        }
    }
}

impl Drop for SpillFile {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_file(&self.path) {
            tracing::debug!(target: "alluvium_query", %error, "could not delete a spill file");
        }
    }
}

pub(crate) fn failed(source: io::Error) -> Error {
    Error::Spill { source: Arc::new(source) }
}
