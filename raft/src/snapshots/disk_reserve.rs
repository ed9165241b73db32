//! Keeps a snapshot from filling the disk that the log needs.
//!
//! [`ReserveWriter`] leaves the reserve free, except for the few bytes written between two checks.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use alluvium_stdx::durable;

/// Bytes written between two checks of the free space.
const LOOK_EVERY_BYTES: u64 = 1024 * 1024;

/// There is less free space than a snapshot needs.
#[derive(Debug, thiserror::Error)]
#[error("{available} bytes available, {needed} needed")]
struct ReserveExceeded {
    available: u64,
    needed: u64,
}

/// Fails like a full disk if fewer than `needed` bytes are free at `path`, or if the free space
/// cannot be measured.
pub(crate) fn check_room(path: &Path, needed: u64) -> io::Result<()> {
    let full = io::ErrorKind::StorageFull;
    let available = durable::bytes_free(path).map_err(|source| io::Error::new(full, source))?;
    match available < needed {
        true => Err(io::Error::new(full, ReserveExceeded { available, needed })),
        false => Ok(()),
    }
}

/// Writes to a file as long as the reserve stays free.
pub(super) struct ReserveWriter<'a> {
    file: &'a File,
    path: &'a Path,
    reserve_bytes: u64,
    /// Bytes written since the last check.
    unseen: u64,
}

impl<'a> ReserveWriter<'a> {
    pub(super) fn new(file: &'a File, path: &'a Path, reserve_bytes: u64) -> Self {
        Self { file, path, reserve_bytes, unseen: 0 }
    }
}

impl Write for ReserveWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if 0 < self.reserve_bytes && LOOK_EVERY_BYTES <= self.unseen {
            check_room(self.path, self.reserve_bytes)?;
            self.unseen = 0;
        }
        let written = self.file.write(bytes)?;
        self.unseen = self.unseen.saturating_add(u64::try_from(written).unwrap_or(u64::MAX));
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_grows_into_the_reserve_ends_as_on_a_full_disk() {
        let dir = tempfile::tempdir().expect("temporary directory");
        let path = dir.path().join("file");
        let file = File::create(&path).expect("creates");
        let written = |reserve_bytes| {
            let mut sink = ReserveWriter::new(&file, &path, reserve_bytes);
            let mut parts = std::iter::repeat_n([0; 64 * 1024], 64);
            parts.try_for_each(|part| sink.write_all(&part))
        };
        written(0).expect("all may be taken");
        written(1).expect("more than that is free");
        let full = written(u64::MAX).expect_err("less than that is free");
        assert_eq!(full.kind(), io::ErrorKind::StorageFull);
    }
}
