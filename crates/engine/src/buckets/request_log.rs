//! The log of failed bucket requests, kept in Parquet files so that it survives a restart.
//!
//! It never delays a request or a start: a file that cannot be read or written is skipped. A merged
//! file contains all files before it, so it does not matter when those are deleted.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use alluvium_parquet::{Projection, StreamedFile, read_file};
use alluvium_query::{failure_rows, failures_in};
use alluvium_stdx::{Clock, durable};
use alluvium_storage::{Failure, Journal};
use tokio::sync::Mutex;

use crate::error::{Error, error_chain};
use crate::runtime::blocking::blocking;
use crate::runtime::lifecycle::Lifecycle;

/// How often new failures are written down.
const FLUSH_EVERY: Duration = Duration::from_secs(60);
/// Files that are there before they become one.
const FILES_MAX: usize = 16;
/// Bytes of a file that is read: more than all failures of a journal take.
const FILE_BYTES_MAX: u64 = 64 * 1024 * 1024;
const EXTENSION: &str = ".parquet";
/// Ends the name of a file that stands for all before it.
const WHOLE: &str = "-all";

/// The failures that this node knows of, and their files.
#[derive(Debug)]
pub struct RequestLog {
    dir: PathBuf,
    journal: Journal,
    /// Held while a file is written: one at a time.
    pub written: Mutex<Written>,
}

/// The state of the log on disk.
#[derive(Debug, Default)]
pub struct Written {
    /// The files that exist.
    pub files: Vec<Name>,
    /// How many failures the files and their predecessors have had.
    seen: u64,
}

/// A file's name: its number, and whether it stands for all before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name {
    /// The file's sequence number.
    pub number: u64,
    /// Whether the file supersedes all earlier ones.
    pub is_whole: bool,
}

impl Name {
    fn parse(text: &str) -> Option<Self> {
        let stem = text.strip_suffix(EXTENSION)?;
        let (number, is_whole) = match stem.strip_suffix(WHOLE) {
            Some(number) => (number, true),
            None => (stem, false),
        };
        Some(Self { number: number.parse().ok()?, is_whole })
    }

    /// Returns the file's path in a directory.
    pub fn path(self, dir: &Path) -> PathBuf {
        let whole = if self.is_whole { WHOLE } else { "" };
        dir.join(format!("{:010}{whole}{EXTENSION}", self.number))
    }
}

impl RequestLog {
    /// Reads what an earlier run of the node wrote down.
    pub fn open(dir: PathBuf, clock: Arc<dyn Clock>) -> Self {
        let files = names(&dir).unwrap_or_else(|error| {
            tracing::info!(%error, "could not load the bucket error log");
            Vec::new()
        });
        let whole = files.iter().rposition(|name| name.is_whole).unwrap_or(0);
        let mut failures = Vec::new();
        for name in &files[whole..] {
            let path = name.path(&dir);
            match read(&path) {
                Ok(found) => failures.extend(found),
                Err(error) => {
                    tracing::info!(error, path = %path.display(), "skipped an unreadable file of the bucket error log");
                }
            }
        }
        let journal = Journal::new(clock, failures);
        let (_, seen) = journal.since(0);
        Self { dir, journal, written: Mutex::new(Written { files, seen }) }
    }

    /// Returns the failures that are held in memory.
    pub fn journal(&self) -> &Journal {
        &self.journal
    }

    /// Writes down what failed since the last time; returns how many failures that were.
    pub async fn flush(&self) -> Result<u64, Error> {
        let mut written = self.written.lock().await;
        let (new, seen) = self.journal.since(written.seen);
        if new.is_empty() {
            return Ok(0);
        }
        let count = new.len() as u64;
        match FILES_MAX <= written.files.len() {
            true => self.replace(&mut written).await?,
            false => {
                let name = self.write(&written, new, false).await?;
                written.files.push(name);
                written.seen = seen;
            }
        }
        Ok(count)
    }

    /// Flushes every minute, and once more when the node stops.
    pub(crate) async fn run(&self, lifecycle: &Lifecycle) {
        let mut is_last = false;
        while !is_last {
            is_last = lifecycle.until_stopped(tokio::time::sleep(FLUSH_EVERY)).await.is_none();
            if let Err(error) = self.flush().await {
                tracing::info!(error = error_chain(&error), "could not write the bucket error log");
            }
        }
    }

    /// Makes one file of all; returns how many failures it has.
    pub async fn compact(&self) -> Result<u64, Error> {
        let mut written = self.written.lock().await;
        self.replace(&mut written).await?;
        Ok(self.journal.since(0).0.len() as u64)
    }

    async fn replace(&self, written: &mut Written) -> Result<(), Error> {
        let (all, seen) = self.journal.since(0);
        let name = self.write(written, all, true).await?;
        let (old, dir) = (std::mem::replace(&mut written.files, vec![name]), self.dir.clone());
        written.seen = seen;
        let removed = blocking(move || {
            old.into_iter().try_for_each(|name| durable::remove_file(&name.path(&dir)))
        });
        removed.await.map_err(|source| self.unusable(source))
    }

    /// Writes the failures to the next file, and returns its name.
    pub async fn write(
        &self,
        written: &Written,
        failures: Vec<Failure>,
        is_whole: bool,
    ) -> Result<Name, Error> {
        let number = written.files.last().map_or(0, |name| name.number) + 1;
        let (name, dir) = (Name { number, is_whole }, self.dir.clone());
        let bytes = encoded(&failures, |source| self.unusable(source))?;
        let done = blocking(move || {
            durable::create_dir_all(&dir)?;
            durable::write(&name.path(&dir), &bytes)
        });
        done.await.map_err(|source| self.unusable(source))?;
        Ok(name)
    }

    fn unusable(&self, source: io::Error) -> Error {
        Error::DirectoryUnusable { path: self.dir.clone(), source }
    }
}

/// Lists the log's files in a directory.
pub fn names(dir: &Path) -> io::Result<Vec<Name>> {
    let entries = match std::fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut found = Vec::new();
    for entry in entries {
        found.extend(entry?.file_name().to_str().and_then(Name::parse));
    }
    found.sort_unstable();
    Ok(found)
}

fn read(path: &Path) -> Result<Vec<Failure>, String> {
    let bytes = durable::read_bounded(path, FILE_BYTES_MAX).map_err(|error| error.to_string())?;
    let batches = read_file(bytes.into(), &Projection::All);
    let batches = batches.map_err(|error| error_chain(&error))?;
    let failures = batches.iter().map(failures_in).collect::<Option<Vec<_>>>();
    Ok(failures.ok_or("unexpected columns")?.concat())
}

fn encoded(
    failures: &[Failure],
    unwritten: impl FnOnce(io::Error) -> Error,
) -> Result<Vec<u8>, Error> {
    let rows = failure_rows(failures)?;
    let write = || {
        let mut file = StreamedFile::new(&rows.schema())?;
        file.write(&rows)?;
        file.finish()
    };
    write().map_err(|source: alluvium_parquet::Error| unwritten(io::Error::other(source)))
}
