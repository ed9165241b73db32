//! Checks a completed erasure on this member. It has only the hashes of the keys.

use std::collections::BTreeSet;

use alluvium_materialize::{count_keys, file_key};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::{DatasetRecord, FileRecord};
use alluvium_types::LogIndex;
use object_store::path::Path;

use super::Eraser;
use super::job::Open;
use crate::error::{Error, error_chain};

/// The problems that one member reports, and the characters of each. They must fit one record.
pub(super) const PROBLEMS_MAX: usize = 8;
const PROBLEM_CHARS_MAX: usize = 400;

pub(super) type Matches<'a> = &'a (dyn Fn(&[u8]) -> bool + Sync);

impl Eraser {
    pub(super) async fn check(&self, open: &Open) -> Result<Vec<String>, Error> {
        let hashes = catalog::erasure_hashes(self.cx.view(), open.id)?;
        let matches = |key: &[u8]| hashes.contains(&open.record.hash(key));
        let at = self.cx.applied();
        let _lease = self.inventory.leases.take(at);
        self.inventory.await_all_files(at, false).await?;
        let mut problems = self.find_leftovers(open, &matches).await?;
        problems.extend(self.check_log(open)?);
        let mut read = BTreeSet::new();
        for table in &open.tables {
            problems.extend(self.check_tombstones(open.id, table, &matches)?);
            if self.cx.writes_to(&table.bucket) {
                problems.extend(self.check_files(open.id, table, &matches, &mut read).await?);
            }
        }
        problems.truncate(PROBLEMS_MAX);
        Ok(problems.iter().map(|it| it.chars().take(PROBLEM_CHARS_MAX).collect()).collect())
    }

    /// Looks for the log and the snapshots that the erasure has deleted.
    fn check_log(&self, open: &Open) -> Result<Vec<String>, Error> {
        let mut problems = Vec::new();
        let redacted_at = open.record.completion.as_ref().map_or(open.id, |end| end.redacted_at);
        if let Some(first) = self.cx.raft.log_bounds()?.first.filter(|first| *first < redacted_at) {
            problems.push(format!("the log still begins at index {first}"));
        }
        let old = self.cx.raft.snapshots_before(redacted_at)?.into_iter();
        problems.extend(old.map(|path| format!("{} may have the rows", path.display())));
        Ok(problems)
    }

    fn check_tombstones(
        &self,
        id: LogIndex,
        table: &DatasetRecord,
        matches: Matches<'_>,
    ) -> Result<Option<String>, Error> {
        let mut after = LogIndex(0);
        loop {
            let page = catalog::tombstone_page(self.cx.view(), table.dataset, (after, id))?;
            if let Some((index, ..)) = page.iter().find(|(.., keys)| keys.iter().any(matches)) {
                return Ok(Some(format!(
                    "the delete at index {index} of table {} has an erased key",
                    table.name
                )));
            }
            let Some((last, ..)) = page.last() else { return Ok(None) };
            after = *last;
        }
    }

    /// Reads the keys of all files with earlier rows, except for the objects in `read`.
    async fn check_files(
        &self,
        id: LogIndex,
        table: &DatasetRecord,
        matches: Matches<'_>,
        read: &mut BTreeSet<Path>,
    ) -> Result<Vec<String>, Error> {
        let context = match self.inventory.file_context(table.dataset) {
            // The search of the buckets reports one that is unusable.
            Err(Error::Storage(_)) => return Ok(Vec::new()),
            Err(error @ Error::BucketNotFound { .. }) => {
                return Ok(vec![format!("cannot read table {}: {error}", table.name)]);
            }
            context => context?,
        };
        let mut problems = Vec::new();
        let is_earlier = |file: &FileRecord| file.attested().is_some_and(|it| it.first_index < id);
        for file in catalog::files(self.cx.view(), table.dataset, LogIndex::MAX)? {
            let key = file_key(table.dataset, &file);
            if !is_earlier(&file) || !read.insert(key.clone()) {
                continue;
            }
            match count_keys(&context, &file, matches).await {
                Ok(rows) if rows.range(..id).next().is_none() => {}
                Ok(_) => problems.push(format!("file {key} has erased rows")),
                Err(_) if self.purged_at(table.dataset)?.is_some() => break,
                Err(error) => problems.push(format!("cannot read {key}: {}", error_chain(&error))),
            }
        }
        Ok(problems)
    }
}
