//! The scan of a kept plan. It holds no snapshot, and gets its bounds when it runs (ADR 0100).

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::{concat_batches, filter_record_batch};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::Expr;

use alluvium_rows::{KeyEncoder, slice_bytes};
use alluvium_types::Incarnation;

use super::by_key::{keys_of, with_key_columns};
use super::{DatasetTable, FirstRows, probes};
use crate::key_lookup::probe::{Index, Probe};
use crate::key_lookup::{BYTES_MAX, Lookup, Miss, ROWS_MAX};
use crate::scope::QueryScope;
use crate::snapshot::uncommitted::{ChangedRows, Part, without};
use crate::snapshot::{DatasetAt, with_schema};
use crate::stats::ScanKeys;

/// It is valid while no definition changes.
#[derive(Debug)]
pub struct KeptScan {
    /// Its index is that of the plan.
    table: DatasetAt,
    /// Its number in the statistics of the plan.
    reference: usize,
    projection: Vec<usize>,
    schema: SchemaRef,
    indexes: Vec<Index>,
    first_rows: Option<FirstRows>,
}

/// Where the committed rows of a scan are.
enum Committed {
    None,
    At(Probe),
}

impl KeptScan {
    /// Returns `None` for a scan of the past, or one that ranks rows.
    pub fn of(table: &DatasetTable, projection: Vec<usize>) -> PlanResult<Option<Self>> {
        let DatasetTable { dataset, scope, reference, first_rows, .. } = table;
        if dataset.at != scope.at || table.search.is_some() || table.schema != dataset.arrow {
            return Ok(None);
        }
        Ok(Some(Self {
            table: DatasetAt::clone(dataset),
            reference: *reference,
            schema: Arc::new(dataset.arrow.project(&projection)?),
            projection,
            indexes: probes::indexes(dataset, scope.sources.view.as_ref())?,
            first_rows: first_rows.clone(),
        }))
    }

    /// Returns whether it needs no whole scan for filters of this form.
    pub fn is_bounded(&self, scope: &QueryScope, filters: &[Expr]) -> bool {
        self.committed(scope, filters).is_ok()
    }

    /// Returns the result of a scan that is known to find nothing.
    #[must_use]
    pub fn nothing(&self) -> (RecordBatch, ScanKeys) {
        (RecordBatch::new_empty(Arc::clone(&self.schema)), (self.reference, Some(Vec::new())))
    }

    fn committed(
        &self,
        scope: &QueryScope,
        filters: &[Expr],
    ) -> Result<(Committed, ScanKeys), Miss> {
        let (key, changes) = (self.table.key(), scope.pending.of(self.table.key()));
        let (keys, is_restricted) = match scope.pending.part_of(key) {
            Some(Part::Keys(Some(keys))) => (Some(keys.clone()), true),
            Some(_) => return Err(Miss::NeedsScan),
            None => (keys_of(&self.table, filters), false),
        };
        let committed = match &keys {
            _ if key.incarnation == Incarnation::UNMADE && !is_restricted => Some(Committed::None),
            _ if changes.is_some_and(|it| it.loses_files() || it.loses_unsealed) => None,
            Some(keys) => Some(Committed::At(Probe::of_whole_keys(&self.indexes[0], keys))),
            None => {
                // A key that the transaction has deleted can have any number of rows.
                let first = self.first_rows.as_ref();
                let first = first.filter(|_| changes.is_none_or(|it| it.hidden.is_empty()));
                probes::choose(&self.table, &self.indexes, filters, first).map(Committed::At)
            }
        };
        Ok((committed.ok_or(Miss::NeedsScan)?, (self.reference, keys)))
    }

    /// Returns at least the rows that pass `filters`, with the changes of the transaction.
    pub async fn rows(
        &self,
        scope: &QueryScope,
        filters: &[Expr],
        may_block: bool,
    ) -> Result<(RecordBatch, ScanKeys), Miss> {
        let (committed, keys) = self.committed(scope, filters)?;
        let changes = scope.pending.of(self.table.key());
        let mut batches = match committed {
            Committed::None => Vec::new(),
            Committed::At(probe) => self.look_up(scope, &probe, changes, may_block).await?,
        };
        if let Some(ChangedRows { rows, .. }) = changes {
            let added = rows.in_memory().filter(|it| {
                rows.len() <= ROWS_MAX && it.iter().map(slice_bytes).sum::<u64>() <= BYTES_MAX
            });
            for batch in added.ok_or(Miss::NeedsScan)? {
                batches.push(with_schema(&self.schema, &batch.project(&self.projection)?)?);
            }
        }
        match <[_; 1]>::try_from(batches) {
            Ok([only]) => Ok((only, keys)),
            Err(all) => Ok((concat_batches(&self.schema, &all)?, keys)),
        }
    }

    async fn look_up(
        &self,
        scope: &QueryScope,
        probe: &Probe,
        changes: Option<&ChangedRows>,
        may_block: bool,
    ) -> Result<Vec<RecordBatch>, Miss> {
        let table = DatasetAt { at: scope.at, ..self.table.clone() };
        let hidden = changes.map(|it| &it.hidden).filter(|it| !it.is_empty());
        let is_plain = hidden.is_none() && !self.projection.is_empty();
        let columns = match is_plain {
            true => &self.projection,
            false => &with_key_columns(&table, &self.projection, probe).ok_or(Miss::NeedsScan)?,
        };
        let lookup = scope.key_lookup(&table, columns).ok_or(Miss::NeedsScan)?;
        let batches = Lookup { may_block, ..lookup }.probe(probe).await?;
        if is_plain {
            return Ok(batches);
        }
        let place = |column| columns.binary_search(column).expect("it was looked up");
        let places = Vec::from_iter(self.projection.iter().map(place));
        let left = |mut batch: RecordBatch| {
            if let Some(hidden) = hidden {
                let encoder = KeyEncoder::new(&table.schema)?;
                let is_left = without(&encoder, &batch, |key| hidden.contains(key))?;
                batch = filter_record_batch(&batch, &is_left)?;
            }
            Ok(batch.project(&places)?)
        };
        batches.into_iter().map(left).collect()
    }
}
