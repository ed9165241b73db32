//! Checks a completed erasure on this member. It has only the hashes of the keys.

use std::collections::BTreeSet;

use alluvium_materialize::{count_keys, file_key, object_key};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::{DatasetRecord, FileRecord};
use alluvium_types::LogIndex;
use object_store::path::Path;

use super::Eraser;
use super::job::Open;
use crate::error::{Error, error_chain};

/// The problems that one member reports, and the characters of each. They must fit one record.
const PROBLEMS_MAX: usize = 8;
const PROBLEM_CHARS_MAX: usize = 400;

type Matches<'a> = &'a (dyn Fn(&[u8]) -> bool + Sync);

impl Eraser {
    pub(super) async fn check(&self, open: &Open) -> Result<Vec<String>, Error> {
        let hashes = catalog::erasure_hashes(self.cx.view(), open.id)?;
        let matches = |key: &[u8]| hashes.contains(&open.record.hash(key));
        let at = self.cx.applied();
        let _lease = self.inventory.leases.take(at);
        self.inventory.await_files(at, false).await?;
        let mut problems = self.check_remains(open).await?;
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

    /// Looks for what the erasure has deleted.
    async fn check_remains(&self, open: &Open) -> Result<Vec<String>, Error> {
        let (buckets, mut problems) = (&self.inventory.buckets, Vec::new());
        let rescue = buckets.rescue()?.filter(|_| self.cx.leads());
        for file in catalog::erased_files(self.cx.view(), open.id)? {
            let key = object_key(file.owner, file.file, file.generation);
            if let Some(bucket) = buckets.bucket_to_empty(&file.bucket).await?
                && bucket.head(&key).await?.is_some()
            {
                problems.push(format!("the replaced file {key} is in bucket {}", file.bucket));
            }
            if let Some((_, rescue)) = &rescue
                && rescue.whole(&key).await?.1.is_some()
            {
                problems.push(format!("the rescue bucket has a copy of the replaced file {key}"));
            }
        }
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
        let (context, mut problems) = (self.inventory.file_context(table.dataset)?, Vec::new());
        let is_earlier = |file: &FileRecord| file.attested().is_some_and(|it| it.first_index < id);
        let lance = self.lance.directory.indexed_version(table);
        for file in catalog::files(self.cx.view(), table.dataset, LogIndex::MAX)? {
            let key = file_key(table.dataset, &file);
            if let Some(lance) = lance.as_ref().map(|it| it.version())
                && lance.files.contains_key(&file.file)
                && lance.twin_of(&file).is_none()
            {
                problems.push(format!(
                    "the Lance table of {} has erased rows of file {}",
                    table.name, file.file
                ));
            }
            if !is_earlier(&file) || !read.insert(key.clone()) {
                continue;
            }
            match count_keys(&context, &file, matches).await {
                Ok(rows) if rows.range(..id).next().is_none() => {}
                Ok(_) => problems.push(format!("file {key} has erased rows")),
                Err(error) => problems.push(format!("cannot read {key}: {}", error_chain(&error))),
            }
        }
        Ok(problems)
    }
}
