//! The time at which a log line was written, by the harness's clock, because that of its node may
//! be wrong on purpose.
//!
//! A thread polls the lengths of the files. The time of a byte is never before it was written, and
//! at most one poll after it.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use alluvium_stdx::{Clock as _, SystemClock, spawn};

use crate::command::sleep;
use crate::limits;

/// How long each file was seen to be, and when it first was.
type Marks = BTreeMap<PathBuf, Vec<(u64, u64)>>;

/// See the module.
#[derive(Debug)]
pub(crate) struct LogClock {
    is_over: Arc<AtomicBool>,
    thread: Option<JoinHandle<Marks>>,
    marks: Marks,
}

impl LogClock {
    /// Begins to look at the logs in a directory.
    pub(crate) fn start(dir: PathBuf, clock: &Arc<SystemClock>) -> io::Result<Self> {
        let is_over = Arc::<AtomicBool>::default();
        let (flag, clock) = (Arc::clone(&is_over), Arc::clone(clock));
        let look = move || {
            let mut marks = Marks::new();
            while !flag.load(Ordering::SeqCst) {
                mark(&dir, &clock, &mut marks);
                sleep(limits::LOG_LOOK);
            }
            mark(&dir, &clock, &mut marks);
            marks
        };
        let thread = spawn::thread("log-clock", look)?;
        Ok(Self { is_over, thread: Some(thread), marks: Marks::new() })
    }

    /// Ends the looking, after a last look. What is written later has no time.
    pub(crate) fn stop(&mut self) {
        self.is_over.store(true, Ordering::SeqCst);
        if let Some(thread) = self.thread.take() {
            self.marks = thread.join().unwrap_or_default();
        }
    }

    /// Returns when the byte at an offset of a file was seen first; nothing when nobody saw it.
    pub(crate) fn written_ns(&self, file: &Path, offset: u64) -> Option<u64> {
        let marks = self.marks.get(file)?;
        let first = marks.partition_point(|(length, _)| *length <= offset);
        marks.get(first).map(|(_, at_ns)| *at_ns)
    }
}

impl Drop for LogClock {
    fn drop(&mut self) {
        self.stop();
    }
}

fn mark(dir: &Path, clock: &SystemClock, marks: &mut Marks) {
    // A file that cannot be looked at now is looked at again.
    let Ok(entries) = fs::read_dir(dir) else { return };
    for entry in entries.flatten() {
        let Ok(length) = entry.metadata().map(|metadata| metadata.len()) else { continue };
        let known = marks.entry(entry.path()).or_default();
        if known.last().map_or(0, |(last, _)| *last) < length {
            // After the look: whoever is told a time was there by then.
            known.push((length, clock.monotonic_ns()));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn a_byte_has_the_time_of_the_look_that_saw_it_first() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("n1-001.log");
        let mut file = fs::File::create(&path).expect("a file");
        let (clock, mut marks) = (SystemClock::new(), Marks::new());
        mark(dir.path(), &clock, &mut marks);
        file.write_all(b"one\n").expect("a write");
        mark(dir.path(), &clock, &mut marks);
        let between_ns = clock.monotonic_ns();
        file.write_all(b"two\n").expect("a write");
        mark(dir.path(), &clock, &mut marks);
        let known = LogClock { is_over: Arc::default(), thread: None, marks };
        let at = |offset| known.written_ns(&path, offset);
        assert!(at(0) == at(3) && at(3) < Some(between_ns), "{known:?}");
        assert!(at(4) == at(7) && at(4) > Some(between_ns), "{known:?}");
        assert_eq!((at(8), known.written_ns(dir.path(), 0)), (None, None));
    }
}
