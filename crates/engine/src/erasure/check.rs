//! Checks a completed erasure on this member. It has only the hashes of the keys.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_materialize::{count_keys, file_key};
use alluvium_state_machine::catalog::{ErasedKeys, RowSelector, SchemaHistory};
use alluvium_state_machine::record::{DatasetRecord, FileRecord};
use alluvium_state_machine::{RowValues, catalog};
use alluvium_types::{DatasetKey, KeyBlock, LogIndex, Schema};
use object_store::path::Path;

use super::Eraser;
use super::job::Open;
use crate::error::{Error, error_chain};
use crate::holders::Holder;

/// The problems that one member reports, and the characters of each. They must fit one record.
pub(super) const PROBLEMS_MAX: usize = 8;
const PROBLEM_CHARS_MAX: usize = 400;

pub(super) type Matches<'a> = &'a ErasedRows;

/// Tells the erased rows of the covered tables by the hashes of their keys.
pub(super) struct ErasedRows {
    keys: ErasedKeys,
    tables: BTreeMap<DatasetKey, SchemaHistory>,
}

impl ErasedRows {
    /// Returns what was erased from a schema version of a table, if anything.
    pub(super) fn select(&self, table: DatasetKey, schema: &Schema) -> Option<RowSelector<'_>> {
        self.keys.select(self.tables.get(&table)?, schema)
    }
}

impl Eraser {
    pub(super) async fn check(&self, open: &Open) -> Result<Vec<String>, Error> {
        let keys = ErasedKeys::hashed(self.cx.view(), open.id, &open.record)?;
        let mut matches = ErasedRows { keys, tables: BTreeMap::new() };
        for table in &open.tables {
            matches.tables.insert(table.dataset, SchemaHistory::of(self.cx.view(), table)?);
        }
        let at = self.cx.applied();
        let _lease = self.inventory.leases.take(at);
        self.inventory.await_all_files(at, false).await?;
        let mut problems = Vec::new();
        for holder in Holder::all() {
            problems.extend(self.check_holder(holder, open, &matches).await?);
        }
        problems.truncate(PROBLEMS_MAX);
        Ok(problems.iter().map(|it| it.chars().take(PROBLEM_CHARS_MAX).collect()).collect())
    }

    async fn check_holder(
        &self,
        holder: Holder,
        open: &Open,
        matches: Matches<'_>,
    ) -> Result<Vec<String>, Error> {
        use {Holder as H, RowValues as R};
        let redacted_at = open.record.completion.as_ref().map_or(open.id, |end| end.redacted_at);
        let mut problems = Vec::new();
        match holder {
            H::Log => {
                let first = self.cx.raft.log_bounds()?.first.filter(|first| *first < redacted_at);
                problems.extend(first.map(|it| format!("the log still begins at index {it}")));
            }
            H::Snapshots => {
                let old = self.cx.raft.snapshots_before(redacted_at)?.into_iter();
                problems.extend(old.map(|path| format!("{} may have the rows", path.display())));
            }
            H::DataFiles => {
                let mut read = BTreeSet::new();
                for table in &open.tables {
                    if self.cx.writes_to(&table.bucket) {
                        problems
                            .extend(self.check_files(open.id, table, matches, &mut read).await?);
                    }
                }
                problems.extend(self.check_views(open.id)?);
            }
            H::StrayObjects => problems = self.find_leftovers(open, matches).await?,
            H::HiddenObjects => problems = self.find_hidden(open, matches).await?,
            H::Records(R::Tombstones) => {
                for table in &open.tables {
                    problems.extend(self.check_tombstones(open.id, table, matches)?);
                }
            }
            H::Records(R::ErasureKeys) => {
                let keys = catalog::erasure_keys(self.cx.view(), open.id)?;
                problems.extend(keys.map(|_| "the metadata still has the keys".to_owned()));
            }
            H::Records(R::PauseReasons) => problems = self.check_pause_reasons(open)?,
            // The search for stray objects reads the Lance files, and a Delta log has no values.
            H::LanceTables | H::DeltaLogs => {}
            // These cannot be searched by key. What they have now has come after the erasure.
            H::SetAside | H::MetadataFiles | H::UnfinishedObjects | H::JobErrors => {}
            H::Readers | H::HeldResults | H::Caches => {}
            H::Records(R::FileStatistics | R::StagedKeys) => {}
            // An erasure does not change these.
            H::RemovedBuckets | H::Sources | H::Backups | H::UserObjects => {}
            H::Records(R::KeyHashes | R::UserText) => {}
        }
        Ok(problems)
    }

    /// A rebuilt view has no key to search for, so none of its rows may be older than the erasure.
    fn check_views(&self, id: LogIndex) -> Result<Vec<String>, Error> {
        let (view, mut problems) = (self.cx.view(), Vec::new());
        for rebuilt in catalog::rebuilt_views(view, id)? {
            let Some(table) = catalog::dataset(view, rebuilt.table, LogIndex::MAX)? else {
                continue;
            };
            let files = catalog::files(view, table.dataset, LogIndex::MAX)?;
            if table.floor < rebuilt.floor
                || files.iter().any(|file| file.attested().is_some_and(|it| it.first_index < id))
            {
                problems.push(format!(
                    "materialized view {} has rows from before its rebuild",
                    table.name
                ));
            }
        }
        Ok(problems)
    }

    fn check_tombstones(
        &self,
        id: LogIndex,
        table: &DatasetRecord,
        matches: Matches<'_>,
    ) -> Result<Option<String>, Error> {
        let (mut after, history) = (LogIndex(0), &matches.tables[&table.dataset]);
        let has_erased = |index: LogIndex, keys: &KeyBlock| {
            // A clone has the tombstones of its source under the schema of its own creation.
            let then = history.at(index.max(LogIndex(table.dataset.incarnation.0)));
            let rows = then.and_then(|it| matches.select(table.dataset, &it.schema));
            rows.is_some_and(|rows| keys.iter().any(|key| rows.matches(key)))
        };
        loop {
            let page = catalog::tombstone_page(self.cx.view(), table.dataset, after, id)?;
            if let Some((index, ..)) = page.iter().find(|(index, _, keys)| has_erased(*index, keys))
            {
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
            let version = file.schema_version;
            let schema = catalog::schema(self.cx.view(), table.dataset, version, LogIndex::MAX)?;
            let Some(selector) = matches.select(table.dataset, &schema) else { continue };
            match count_keys(&context, &file, &selector).await {
                Ok(rows) if rows.range(..id).next().is_none() => {}
                Ok(_) => problems.push(format!("file {key} has erased rows")),
                Err(_) if self.purged_at(table.dataset)?.is_some() => break,
                Err(error) => problems.push(format!("cannot read {key}: {}", error_chain(&error))),
            }
        }
        Ok(problems)
    }
}
