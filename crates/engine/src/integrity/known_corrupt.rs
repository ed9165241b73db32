//! The list of the data files that were found corrupt, so that their alarms outlast a restart.
//!
//! It has one file ID on each line. It is only a hint: each of those files is read again, and
//! without the list the next scrub finds the same.

use std::collections::BTreeSet;
use std::time::Duration;

use alluvium_state_machine::catalog;
use alluvium_stdx::durable;
use alluvium_types::{FileId, LogIndex};

use super::findings::{Corrupt, Integrity};
use crate::error::{Error, error_chain};
use crate::holders;
use crate::runtime::blocking::blocking;

const STORE_EVERY: Duration = Duration::from_secs(1);

/// The list as it is on the disk; `None` until its alarms were raised.
#[derive(Debug, Default)]
pub(crate) struct KnownCorrupt(tokio::sync::Mutex<Option<BTreeSet<FileId>>>);

impl Integrity {
    /// Raises the alarms that the node had when it stopped, and then keeps the list current for as
    /// long as it is awaited.
    pub(crate) async fn persist_findings(&self) {
        self.cx.lifecycle.until_caught_up().await;
        let mut stored = self.known_corrupt.0.lock().await;
        let files = self.read_list().await;
        if let Err(error) = self.report_again(&files) {
            return tracing::warn!(error = error_chain(&error), "could not look up corrupt files");
        }
        *stored = Some(files);
        drop(stored);
        loop {
            tokio::time::sleep(STORE_EVERY).await;
            self.store_findings().await;
        }
    }

    async fn read_list(&self) -> BTreeSet<FileId> {
        let path = self.cx.dir.corrupt_files();
        let text = blocking(move || std::fs::read_to_string(path)).await.unwrap_or_default();
        text.lines().filter_map(|it| it.parse().ok()).map(FileId).collect()
    }

    fn report_again(&self, files: &BTreeSet<FileId>) -> Result<(), Error> {
        for &file in files {
            for table in holders::tables(self.cx.view())? {
                if catalog::file(self.cx.view(), table.dataset, file, LogIndex::MAX)?.is_some() {
                    let detail =
                        format!("data file {file} was missing or corrupt before a restart");
                    self.report_corruption(Corrupt::File(table.dataset, file), &detail);
                }
            }
        }
        Ok(())
    }

    /// Writes the list if it has changed. After a failure, the next call tries again.
    pub(super) async fn store_findings(&self) {
        let mut stored = self.known_corrupt.0.lock().await;
        let found = self.findings.list();
        let mut files = BTreeSet::from_iter(found.iter().filter_map(|it| it.0.file()));
        if stored.as_ref().map_or(files.is_empty(), |stored| *stored == files) {
            return;
        }
        if stored.is_none() {
            // Those of the last run are not among the findings yet.
            files.append(&mut self.read_list().await);
        }
        let text = String::from_iter(files.iter().map(|file| format!("{}\n", file.0)));
        let path = self.cx.dir.corrupt_files();
        let write = move || match text.is_empty() {
            true => durable::remove_file(&path),
            false => durable::write(&path, text.as_bytes()),
        };
        match blocking(write).await {
            Ok(()) => *stored = stored.is_some().then_some(files),
            Err(error) => tracing::debug!(%error, "could not store the list of corrupt files"),
        }
    }
}
