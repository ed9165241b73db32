//! The scan of a kept plan. It holds no snapshot, and gets its bounds when it runs (ADR 0100).

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::concat_batches;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::Expr;

use alluvium_rows::slice_bytes;
use alluvium_types::Incarnation;

use super::by_key::Scan;
use super::{DatasetTable, FirstRows, probes};
use crate::key_lookup::probe::Index;
use crate::key_lookup::{BYTES_MAX, Counter, Miss, ROWS_MAX};
use crate::scope::QueryScope;
use crate::snapshot::uncommitted::{ChangedRows, Part};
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
    first_rows: Vec<FirstRows>,
}

impl KeptScan {
    /// Returns `None` for a scan of the past, or one that ranks rows.
    pub fn of(table: &DatasetTable, projection: Vec<usize>) -> PlanResult<Option<Self>> {
        let DatasetTable { dataset, scope, reference, first_rows, .. } = table;
        if dataset.at != scope.at
            || table.search.is_some()
            || table.schema != dataset.arrow
            || table.check_populated().is_err()
        {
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

    /// Returns whether it needs no whole scan for filters of this form. With `may_speculate`, a
    /// probe counts that is likely to find too many rows.
    pub fn is_bounded(&self, scope: &QueryScope, filters: &[Expr], may_speculate: bool) -> bool {
        let (_, choice) = self.scan(scope, &self.table, filters).choose();
        self.is_uncommitted(scope) || choice.is_some_and(|it| may_speculate || !it.is_speculative)
    }

    /// Returns the result of a scan that is known to find nothing.
    #[must_use]
    pub fn nothing(&self) -> (RecordBatch, ScanKeys) {
        (RecordBatch::new_empty(Arc::clone(&self.schema)), (self.reference, Some(Vec::new())))
    }

    /// Returns some of its rows as one batch.
    pub fn concat(&self, batches: Vec<RecordBatch>) -> Result<RecordBatch, Miss> {
        match <[_; 1]>::try_from(batches) {
            Ok([only]) => Ok(only),
            Err(all) => Ok(concat_batches(&self.schema, &all)?),
        }
    }

    /// Returns whether all its rows are those that the transaction has added.
    fn is_uncommitted(&self, scope: &QueryScope) -> bool {
        let key = self.table.key();
        key.incarnation == Incarnation::UNMADE
            && scope.pending.part_of(key).is_none_or(Part::is_hint)
    }

    fn scan<'a>(
        &'a self,
        scope: &'a QueryScope,
        table: &'a DatasetAt,
        filters: &'a [Expr],
    ) -> Scan<'a> {
        let Self { indexes, projection, first_rows, .. } = self;
        let changes = scope.pending.of(table.key());
        Scan { scope, table, indexes, changes, projection, filters, first_rows }
    }

    /// Returns at least the rows that pass `filters`, with the changes of the transaction.
    pub async fn rows(
        &self,
        scope: &QueryScope,
        filters: &[Expr],
        count: Counter<'_>,
        may_block: bool,
    ) -> Result<(RecordBatch, ScanKeys), Miss> {
        let table = DatasetAt { at: scope.at, ..self.table.clone() };
        let scan = self.scan(scope, &table, filters);
        let (keys, choice) = scan.choose();
        let mut batches = match self.is_uncommitted(scope) {
            true => Vec::new(),
            false => scan.look_up(&choice.ok_or(Miss::NeedsScan)?, count, may_block).await?.0,
        };
        if let Some(ChangedRows { rows, .. }) = scan.changes {
            let added = rows.in_memory().filter(|it| {
                rows.len() <= ROWS_MAX && it.iter().map(slice_bytes).sum::<u64>() <= BYTES_MAX
            });
            for batch in added.ok_or(Miss::NeedsScan)? {
                batches.push(with_schema(&self.schema, &batch.project(&self.projection)?)?);
            }
        }
        Ok((self.concat(batches)?, (self.reference, keys.or_else(|| scan.streams()))))
    }
}
