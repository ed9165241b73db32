//! The committed rows of a scan that the ordered index serves.
//!
//! A kept plan looks them up when it runs, and a whole plan while it is made.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{AsArray as _, RecordBatch};
use datafusion::arrow::compute::{concat_batches, filter_record_batch};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::Session;
use datafusion::common::DFSchema;
use datafusion::execution::TaskContext;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{Expr, lit};
use futures::future::ready;
use futures::{FutureExt as _, StreamExt as _, stream};

use alluvium_rows::KeyEncoder;
use alluvium_state_machine::catalog;

use super::conditions::alternatives;
use super::probes::{self, Choice, FirstRows};
use super::search_exec::{Batches, Plan, Search, SearchExec};
use crate::key_lookup::probe::{Index, Probe};
use crate::key_lookup::{Counter, Lookup, Miss};
use crate::scope::QueryScope;
use crate::snapshot::DatasetAt;
use crate::snapshot::uncommitted::{ChangedRows, Part, without};

/// A scan of a table.
pub(super) struct Scan<'a> {
    pub(super) scope: &'a QueryScope,
    pub(super) table: &'a DatasetAt,
    pub(super) indexes: &'a [Index],
    pub(super) changes: Option<&'a ChangedRows>,
    pub(super) projection: &'a [usize],
    pub(super) filters: &'a [Expr],
    pub(super) first_rows: &'a [FirstRows],
}

impl Scan<'_> {
    /// Returns the keys to which it is limited, if it is, and the probes for its committed rows.
    pub(super) fn choose(&self) -> (Option<Vec<Vec<u8>>>, Option<Choice>) {
        let of_keys = |keys: Vec<Vec<u8>>| {
            let index = self.indexes.first().filter(|it| it.is_primary());
            let choice = index.map(|index| Choice::of(Probe::of_whole_keys(index, &keys)));
            (Some(keys), choice)
        };
        let (keys, mut choice) = match self.scope.pending.part_of(self.table.key()) {
            Some(Part::Keys(Some(keys))) => of_keys(keys.clone()),
            Some(Part::Values { columns, values }) => {
                let index = self.indexes.iter().find(|it| it.begins_with(columns));
                (None, index.map(|index| Choice::of(Probe::of_prefixes(index, values))))
            }
            Some(Part::Keys(None) | Part::File(_) | Part::Unsealed | Part::Uncommitted) => {
                (None, None)
            }
            None => {
                let all = alternatives(self.table, self.indexes, self.filters);
                match probes::keys_of(self.table, &all) {
                    Some(keys) => of_keys(keys),
                    None => (None, probes::choose(self.indexes, &all, self.first_rows)),
                }
            }
        };
        let Some(changes) = self.changes else { return (keys, choice) };
        // The rows that the transaction has deleted do not count for a limit.
        let probes = choice.iter_mut().flat_map(|it| it.candidates.iter_mut().flatten());
        for limit in probes.filter_map(|it| it.limit.as_mut()) {
            limit.is_filtered |= !changes.hidden.is_empty();
        }
        // A lookup reads all files and unsealed rows of the snapshot.
        (keys, choice.filter(|_| !changes.loses_files() && !changes.loses_unsealed))
    }

    /// Returns the key prefixes of the streams to which the scan of a stream table is limited, if it
    /// is. Every append counts those of its streams among its keys.
    pub(super) fn streams(&self) -> Option<Vec<Vec<u8>>> {
        let (table, view) = (self.table, self.scope.sources.view.as_ref());
        catalog::stream_rules(view, table.key(), &table.schema).ok()??;
        let (_, prefix) = table.schema.key_columns.split_last()?;
        probes::values_of(prefix, &alternatives(table, self.indexes, self.filters))
    }

    /// Returns the projected rows that the transaction has not deleted, and the probes that found
    /// them. `count` gets such rows.
    pub(super) async fn look_up<'c>(
        &self,
        choice: &'c Choice,
        count: Counter<'_>,
        may_block: bool,
    ) -> Result<(Vec<RecordBatch>, Vec<&'c Probe>), Miss> {
        let lookup = |columns| {
            let lookup = self.scope.key_lookup(self.table, columns).ok_or(Miss::NeedsScan)?;
            Ok::<_, Miss>(Lookup { may_block, ..lookup })
        };
        let hidden = self.changes.map(|it| &it.hidden).filter(|it| !it.is_empty());
        if hidden.is_none() && !self.projection.is_empty() {
            return lookup(self.projection)?.union(&choice.candidates, count).await;
        }
        let columns = self.with_key_columns(&choice.candidates[0][0].index)?;
        let place = |column| columns.binary_search(column).expect("it was looked up");
        let places = Vec::from_iter(self.projection.iter().map(place));
        let visible = |mut batch: RecordBatch| {
            if let Some(hidden) = hidden {
                let encoder = KeyEncoder::new(&self.table.schema)?;
                let is_left = without(&encoder, &batch, |key| hidden.contains(key))?;
                batch = filter_record_batch(&batch, &is_left)?;
            }
            Ok(batch.project(&places)?)
        };
        let visible =
            |all: Vec<RecordBatch>| all.into_iter().map(visible).collect::<Result<Vec<_>, Miss>>();
        let count = |all| async move { count(visible(all)?).await }.boxed();
        let (all, used) = lookup(&columns)?.union(&choice.candidates, &count).boxed().await?;
        Ok((visible(all)?, used))
    }

    /// Returns the projected columns, and the key columns for a transaction's own deletes, ascending.
    fn with_key_columns(&self, index: &Index) -> Result<Vec<usize>, Miss> {
        let (arrow, mut columns) = (&self.table.arrow, self.projection.to_vec());
        columns
            .extend(self.table.schema.key_columns.iter().filter_map(|it| arrow.index_of(it).ok()));
        columns.sort_unstable();
        columns.dedup();
        if columns.is_empty() {
            // A batch needs a column.
            columns.push(arrow.index_of(&index.fields()[0].name)?);
        }
        Ok(columns)
    }
}

/// The result of a lookup in a whole plan.
#[derive(Debug)]
struct KeyRows {
    /// For `EXPLAIN`.
    description: String,
    rows: Vec<RecordBatch>,
}

/// Looks up the committed rows of a scan, and returns a plan that has them.
pub(super) async fn plan(
    scan: &Scan<'_>,
    choice: &Choice,
    state: &dyn Session,
) -> Result<Plan, Miss> {
    let schema: SchemaRef = Arc::new(scan.table.arrow.project(scan.projection)?);
    let passing = |batches: Vec<RecordBatch>| {
        let filter = conjunction(scan.filters.iter().cloned()).unwrap_or_else(|| lit(true));
        let filter =
            state.create_physical_expr(filter, &DFSchema::try_from(Arc::clone(&schema))?)?;
        let rows = concat_batches(&schema, &batches)?;
        let passes = filter.evaluate(&rows)?.into_array(rows.num_rows())?;
        Ok(passes.as_boolean_opt().ok_or(Miss::NeedsScan)?.true_count())
    };
    let count = |batches| ready(passing(batches)).boxed();
    let (mut rows, used) = scan.look_up(choice, &count, true).await?;
    if let [first, _, ..] = &rows[..] {
        rows = vec![concat_batches(first.schema_ref(), &rows)?];
    }
    let mut probes = Vec::from_iter(used.iter().map(ToString::to_string));
    probes.dedup();
    let (name, at) = (scan.table.name(), scan.table.at);
    let description = format!("dataset={name}, index={at}, {}", probes.join("; "));
    Ok(SearchExec::plan(KeyRows { description, rows }, schema, Vec::new()))
}

impl fmt::Display for KeyRows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.description)
    }
}

impl Search for KeyRows {
    fn name(&self) -> &'static str {
        "KeyLookupExec"
    }

    fn rows(&self) -> Option<usize> {
        Some(self.rows.iter().map(RecordBatch::num_rows).sum())
    }

    fn run(self: Arc<Self>, _inputs: Vec<Plan>, _context: Arc<TaskContext>) -> Batches {
        stream::iter(self.rows.clone()).map(Ok).boxed()
    }
}
