//! The three-way comparison of one table.
//!
//! The branch's change feed names the keys to compare. A key stands for all rows that have it, and
//! two versions of it are equal if they have the same rows, in any order.

use std::collections::BTreeMap;
use std::sync::Arc;

use alluvium_parquet::row_hashes;
use alluvium_query::CHANGE_COLUMN;
use alluvium_rows::{KeyEncoder, adapt, conform, slice_bytes};
use alluvium_state_machine::catalog;
use alluvium_types::{DatasetKey, LogIndex, Schema, SchemaChange, SchemaVersion};
use arrow::array::{AsArray as _, BooleanArray, RecordBatch};
use arrow::compute::filter_record_batch;
use futures::StreamExt as _;

use super::BranchDiff;
use crate::api::SqlOptions;
use crate::error::Error;
use crate::sql::query::SqlExecutor;
use crate::sql::stream::QueryStream;
use crate::sql::transaction::check_bytes;

/// What the entry of a key takes beside the key.
const KEY_BYTES: u64 = 160;

/// What a merge does to a table of the main branch.
pub(super) struct RowChanges {
    pub(super) dataset: DatasetKey,
    /// Its schema before the merge.
    pub(super) schema_version: SchemaVersion,
    pub(super) columns: Vec<SchemaChange>,
    pub(super) is_truncated: bool,
    /// The keys whose rows are replaced with `rows`, ascending.
    pub(super) keys: Vec<Vec<u8>>,
    pub(super) rows: Vec<RecordBatch>,
}

/// The number of a key's rows and the sum of their hashes.
type Fingerprint = (u64, u128);

#[derive(Debug, Clone, Copy)]
enum Side {
    Base,
    Branch,
    Main,
}

/// A table that exists on both branches, and has changed on the one to merge.
pub(super) struct Comparison<'a> {
    pub(super) main: &'a SqlExecutor,
    pub(super) branch: &'a SqlExecutor,
    pub(super) name: &'a str,
    pub(super) base: LogIndex,
    pub(super) at: LogIndex,
}

/// The changed keys of a table, and rows under the schema that the merge leaves it with.
struct Collected {
    target: Schema,
    /// `None` without a key.
    encoder: Option<KeyEncoder>,
    /// By [`Side`].
    keys: BTreeMap<Vec<u8>, [Fingerprint; 3]>,
    rows: Vec<RecordBatch>,
    bytes: u64,
    is_truncated: bool,
}

impl Comparison<'_> {
    /// Adds counts and conflicts to the last table of `diff`.
    pub(super) async fn run(&self, diff: &mut BranchDiff) -> Result<Option<RowChanges>, Error> {
        let base = self.branch.proposer.target_at(self.name, None, self.base)?.schema;
        let ours = self.branch.proposer.target_at(self.name, None, self.at)?.schema;
        let main = self.main.proposer.target_at(self.name, None, self.at)?;
        let (dataset, theirs) = (main.record.dataset, main.schema);
        if base != ours && base != theirs && ours != theirs {
            diff.conflict(Vec::new(), "columns changed on both");
            return Ok(None);
        }
        let target = if base == theirs { ours.clone() } else { theirs.clone() };
        let columns = changes_between(&theirs, &target);
        if !columns.is_empty() {
            diff.last().change = "altered";
        }
        let has_main_changed =
            self.base < catalog::counters(self.main.cx.view(), dataset)?.changed_at;
        let encoder =
            (!target.key_columns.is_empty()).then(|| KeyEncoder::new(&target)).transpose()?;
        let mut found = Collected {
            target,
            encoder,
            keys: BTreeMap::new(),
            rows: Vec::new(),
            bytes: 0,
            is_truncated: false,
        };
        let changes = format!("SELECT * FROM changes('public.\"{}\"', {})", self.name, self.base);
        if found.read_changes(self.query(self.branch, &changes).await?, &ours).await? {
            let all = format!("SELECT * FROM public.\"{}\"", self.name);
            let mut table = self.query(self.branch, &all).await?;
            while let Some(batch) = table.next().await {
                found.keep(&adapt(&batch?, &ours, &found.target)?)?;
            }
        }
        let (mut keys, is_truncated) = (Vec::new(), found.is_truncated && found.encoder.is_none());
        if found.encoder.is_none() {
            diff.last().inserted = found.rows.iter().map(|rows| rows.num_rows() as u64).sum();
            if is_truncated {
                diff.last().change = "truncated";
            }
            if is_truncated && has_main_changed {
                diff.conflict(Vec::new(), "truncated on the branch, changed on main");
            }
        } else if found.is_truncated || !found.keys.is_empty() {
            let all = |at: LogIndex| format!("SELECT * FROM public.\"{}\" AS OF {at}", self.name);
            found
                .read_side(Side::Base, self.query(self.branch, &all(self.base)).await?, &base)
                .await?;
            found
                .read_side(Side::Branch, self.query(self.branch, &all(self.at)).await?, &ours)
                .await?;
            if has_main_changed {
                found
                    .read_side(Side::Main, self.query(self.main, &all(self.at)).await?, &theirs)
                    .await?;
            }
            keys = found.decide(has_main_changed, diff)?;
        }
        let (schema_version, rows) = (main.record.schema_version, found.rows);
        Ok(Some(RowChanges { dataset, schema_version, columns, is_truncated, keys, rows }))
    }

    async fn query(&self, side: &SqlExecutor, text: &str) -> Result<QueryStream, Error> {
        let options = SqlOptions { local: true, ..SqlOptions::default() };
        side.sql_at(text, self.at, options, &Arc::default()).await
    }
}

impl Collected {
    /// Collects the keys that the branch has changed or, without a key, the rows that it has added.
    /// Returns whether the whole table has to be read instead.
    async fn read_changes(
        &mut self,
        mut changes: QueryStream,
        own: &Schema,
    ) -> Result<bool, Error> {
        while let Some(batch) = changes.next().await {
            let batch = batch?;
            let kinds =
                batch.column_by_name(CHANGE_COLUMN).expect("the feed has it").as_string::<i32>();
            let truncation = kinds.iter().rposition(|kind| kind == Some("truncate"));
            let first = truncation.unwrap_or(0);
            if truncation.is_some() {
                self.is_truncated = true;
                self.rows.clear();
            }
            if self.encoder.is_none() && kinds.iter().any(|kind| kind == Some("delete")) {
                // Rows without a key cannot be named, so the branch's replace all of them.
                (self.is_truncated, self.rows, self.bytes) = (true, Vec::new(), 0);
                return Ok(true);
            }
            let is_row = |(row, kind)| first <= row && matches!(kind, Some("insert" | "delete"));
            let rows = selected(&batch, kinds.iter().enumerate().map(is_row).collect())?;
            let rows = adapt(&rows, own, &self.target)?;
            let Some(encoder) = &self.encoder else {
                self.keep(&rows)?;
                continue;
            };
            encoder.encode_rows(&rows, |_, key| {
                if self.keys.insert(key.to_vec(), Default::default()).is_none() {
                    self.bytes += KEY_BYTES + key.len() as u64;
                }
                Ok(())
            })?;
            check_bytes(self.bytes)?;
        }
        Ok(false)
    }

    /// Adds up the rows of the changed keys on one side, and keeps those of the branch.
    async fn read_side(
        &mut self,
        side: Side,
        mut table: QueryStream,
        own: &Schema,
    ) -> Result<(), Error> {
        // A truncation has changed every key of the base.
        let is_all = self.is_truncated && matches!(side, Side::Base);
        while let Some(batch) = table.next().await {
            let batch = adapt(&batch?, own, &self.target)?;
            let (mut is_changed, mut keys) = (Vec::new(), Vec::new());
            self.encoder.as_ref().expect("it has a key").encode_rows(&batch, |_, key| {
                is_changed.push(is_all || self.keys.contains_key(key));
                keys.extend(is_changed.last().is_some_and(|it| *it).then(|| key.to_vec()));
                Ok(())
            })?;
            let rows = selected(&batch, is_changed)?;
            let hashes = row_hashes(&rows).expect("a table has only types that can be hashed");
            for (key, hash) in keys.into_iter().zip(hashes) {
                self.bytes += if is_all { KEY_BYTES + key.len() as u64 } else { 0 };
                let (count, sum) = &mut self.keys.entry(key).or_default()[side as usize];
                (*count, *sum) = (*count + 1, sum.wrapping_add(hash));
            }
            check_bytes(self.bytes)?;
            if matches!(side, Side::Branch) {
                self.keep(&rows)?;
            }
        }
        Ok(())
    }

    fn keep(&mut self, rows: &RecordBatch) -> Result<(), Error> {
        if 0 < rows.num_rows() {
            self.bytes = check_bytes(self.bytes + slice_bytes(rows))?;
            self.rows.push(conform(rows, &self.target)?);
        }
        Ok(())
    }

    /// Returns the keys that get the rows of the branch, and keeps only those rows.
    fn decide(
        &mut self,
        has_main_changed: bool,
        diff: &mut BranchDiff,
    ) -> Result<Vec<Vec<u8>>, Error> {
        let (encoder, mut taken) = (self.encoder.as_ref().expect("it has a key"), Vec::new());
        for (key, [base, branch, main]) in std::mem::take(&mut self.keys) {
            let main = if has_main_changed { main } else { base };
            if branch == base || branch == main {
                continue;
            }
            if main != base {
                let reason = match (base.0, branch.0, main.0) {
                    (0, ..) => "inserted on both",
                    (_, 0, _) => "deleted on the branch, updated on main",
                    (_, _, 0) => "updated on the branch, deleted on main",
                    _ => "updated on both",
                };
                diff.conflict(encoder.describe(&key)?, reason);
                continue;
            }
            match (base.0, branch.0) {
                (0, _) => diff.last().inserted += 1,
                (_, 0) => diff.last().deleted += 1,
                _ => diff.last().updated += 1,
            }
            taken.push(key);
        }
        for rows in &mut self.rows {
            let mut is_taken = Vec::new();
            encoder.encode_rows(rows, |_, key| {
                is_taken.push(taken.binary_search_by(|it| it.as_slice().cmp(key)).is_ok());
                Ok(())
            })?;
            *rows = selected(rows, is_taken)?;
        }
        Ok(taken)
    }
}

fn selected(batch: &RecordBatch, rows: Vec<bool>) -> Result<RecordBatch, Error> {
    Ok(filter_record_batch(batch, &BooleanArray::from(rows)).map_err(alluvium_rows::Error::from)?)
}

/// Returns the steps from a schema to one that descends from it.
fn changes_between(from: &Schema, to: &Schema) -> Vec<SchemaChange> {
    let mut changes = Vec::new();
    for old in &from.fields {
        let column = old.name.clone();
        let Some(new) = to.fields.iter().find(|new| new.id == old.id) else {
            changes.push(SchemaChange::Drop { column });
            continue;
        };
        if new.data_type != old.data_type {
            changes.push(SchemaChange::Widen { column: column.clone(), to: new.data_type.clone() });
        }
        if new.name != old.name {
            changes.push(SchemaChange::Rename { column, to: new.name.clone() });
        }
    }
    let added = to.fields.iter().filter(|new| from.fields.iter().all(|old| old.id != new.id));
    changes.extend(added.cloned().map(SchemaChange::Add));
    changes
}
