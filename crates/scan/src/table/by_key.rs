//! A scan that the ordered index serves: it is replaced by a lookup, made while it is planned.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::concat_batches;
use datafusion::common::ScalarValue;
use datafusion::error::Result as PlanResult;
use datafusion::execution::TaskContext;
use datafusion::logical_expr::Expr;
use futures::{StreamExt as _, stream};

use super::DatasetTable;
use super::lookup::values_of;
use super::search_exec::{Batches, Plan, Search, SearchExec};
use crate::key_lookup::probe::Probe;
use crate::key_lookup::{KEYS_MAX, encode_column};
use crate::snapshot::DatasetAt;

/// Returns the distinct encoded keys outside which no row passes all `filters`, if they are few.
pub(super) fn keys_of(dataset: &DatasetAt, filters: &[Expr]) -> Option<Vec<Vec<u8>>> {
    let mut keys = Some(vec![Vec::new()]).filter(|_| dataset.is_keyed())?;
    for field in dataset.schema.key_fields() {
        let column = dataset.arrow.field_with_name(&field.name).ok()?;
        let values = filters.iter().filter_map(|it| values_of(it, column)).min_by_key(Vec::len)?;
        if KEYS_MAX < keys.len() * values.len() {
            return None;
        }
        let values = encode_column(field, ScalarValue::iter_to_array(values).ok()?).ok()?;
        let extended =
            |key: &Vec<u8>| values.iter().map(|it| [&key[..], it].concat()).collect::<Vec<_>>();
        keys = keys.iter().flat_map(extended).collect();
    }
    keys.sort();
    keys.dedup();
    Some(keys)
}

/// Returns the projected columns, and the key columns for a transaction's own deletes, ascending.
pub(super) fn with_key_columns(
    table: &DatasetAt,
    projection: &[usize],
    probe: &Probe,
) -> Option<Vec<usize>> {
    let mut columns = projection.to_vec();
    columns.extend(table.schema.key_columns.iter().filter_map(|it| table.arrow.index_of(it).ok()));
    columns.sort_unstable();
    columns.dedup();
    if columns.is_empty() {
        // A batch needs a column.
        columns.push(table.arrow.index_of(&probe.index.fields()[0].name).ok()?);
    }
    Some(columns)
}

/// The result of a lookup.
#[derive(Debug, Clone)]
pub(super) struct KeyRows {
    dataset: Arc<DatasetAt>,
    probe: Arc<Probe>,
    /// The positions in the table of the columns of `rows`.
    columns: Vec<usize>,
    rows: Vec<RecordBatch>,
}

impl KeyRows {
    pub(super) async fn find(
        table: &DatasetTable,
        probe: Probe,
        projection: &[usize],
    ) -> Option<Self> {
        let dataset = Arc::clone(&table.dataset);
        let columns = with_key_columns(&dataset, projection, &probe)?;
        let mut rows = table.scope.key_lookup(&dataset, &columns)?.probe(&probe).await.ok()?;
        if let [first, _, ..] = &rows[..] {
            rows = vec![concat_batches(first.schema_ref(), &rows).ok()?];
        }
        Some(Self { dataset, probe: Arc::new(probe), columns, rows })
    }

    pub(super) fn plan(&self, projection: &[usize]) -> PlanResult<Plan> {
        let place = |column| self.columns.binary_search(column).expect("it was looked up");
        let places: Vec<usize> = projection.iter().map(place).collect();
        let rows = self.rows.iter().map(|row| row.project(&places)).collect::<Result<_, _>>()?;
        let projected = Self { columns: projection.to_vec(), rows, ..self.clone() };
        Ok(SearchExec::plan(
            projected,
            Arc::new(self.dataset.arrow.project(projection)?),
            Vec::new(),
        ))
    }
}

impl fmt::Display for KeyRows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Probe { index, ranges, has_whole_keys, limit } = self.probe.as_ref();
        write!(f, "dataset={}, index={}, ", self.dataset.name(), self.dataset.at)?;
        if *has_whole_keys {
            return write!(f, "keys={}", ranges.len());
        }
        let columns = Vec::from_iter(index.fields().iter().map(|it| it.name.as_str()));
        write!(f, "columns=[{}], ranges={}", columns.join(", "), ranges.len())?;
        let end = |is_descending| if is_descending { "last" } else { "first" };
        limit.map_or(Ok(()), |it| write!(f, ", {}={}", end(it.is_descending), it.rows))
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
