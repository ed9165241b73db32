//! Small reads that Linux can serve from its page cache. They run on the caller's thread, because a
//! switch to another costs several times the read.

use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;

const BYTES_MAX: u64 = 512 * 1024;

/// The page cache of one file system.
#[derive(Debug, Default)]
pub(crate) struct PageCache {
    /// As with NFS and FUSE, where opening a file can block too.
    is_unsupported: AtomicBool,
}

impl PageCache {
    /// Returns `None` if the read would block or fails. An ordinary read then reports any error.
    pub(crate) fn read(&self, path: &Path, ranges: &[Range<u64>]) -> Option<Vec<Bytes>> {
        let bytes = ranges.iter().try_fold(0_u64, |sum, it| {
            sum.checked_add(it.end.checked_sub(it.start).filter(|len| 0 < *len)?)
        })?;
        let is_tried =
            (1..=BYTES_MAX).contains(&bytes) && !self.is_unsupported.load(Ordering::Relaxed);
        is_tried.then(|| self.read_without_blocking(path, ranges)).flatten()
    }

    #[cfg(target_os = "linux")]
    fn read_without_blocking(&self, path: &Path, ranges: &[Range<u64>]) -> Option<Vec<Bytes>> {
        use rustix::fs::{CWD, Mode, OFlags, ResolveFlags, openat2};
        use rustix::io::{Errno, ReadWriteFlags, preadv2};

        let note = |error: &Errno| {
            if [Errno::NOSYS, Errno::OPNOTSUPP].contains(error) {
                self.is_unsupported.store(true, Ordering::Relaxed);
            }
        };
        let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK;
        let resolve = ResolveFlags::CACHED | ResolveFlags::NO_SYMLINKS;
        let file = openat2(CWD, path, flags, Mode::empty(), resolve).inspect_err(note).ok()?;
        let read = |range: &Range<u64>| {
            let mut buffer = vec![0; usize::try_from(range.end - range.start).ok()?];
            let mut slices = [std::io::IoSliceMut::new(&mut buffer)];
            let len = preadv2(&file, &mut slices, range.start, ReadWriteFlags::NOWAIT);
            (len.inspect_err(note).ok()? == buffer.len()).then(|| Bytes::from(buffer))
        };
        ranges.iter().map(read).collect()
    }

    #[cfg(not(target_os = "linux"))]
    fn read_without_blocking(&self, _path: &Path, _ranges: &[Range<u64>]) -> Option<Vec<Bytes>> {
        None
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn only_whole_ranges_of_a_file_without_links_are_returned() {
        let dir = tempfile::tempdir().expect("a directory");
        let dir = dir.path().canonicalize().expect("it exists");
        let mut file = tempfile::NamedTempFile::new_in(&dir).expect("a file");
        file.write_all(b"abcdef").expect("written");
        std::os::unix::fs::symlink(file.path(), dir.join("link")).expect("a link");
        let cache = PageCache::default();
        let found = cache.read(file.path(), &[0..1, 4..6]).map(|it| it.concat());
        let is_supported = !cache.is_unsupported.load(Ordering::Relaxed);
        assert_eq!(found, is_supported.then(|| b"aef".to_vec()));
        assert_eq!(cache.read(file.path(), &[0..1, 4..7]), None);
        assert_eq!(cache.read(&dir.join("link"), &[0..1, 4..6]), None);
    }
}
