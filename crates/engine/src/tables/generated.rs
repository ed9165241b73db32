//! Generated columns (ADR 0082). The row check computes them, before it conforms the rows.

use std::collections::BTreeMap;
use std::sync::Arc;

use alluvium_query::Formula;
use alluvium_state_machine::{View, catalog};
use alluvium_types::Schema;
use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::compute::concat_batches;
use arrow::datatypes::{Field, SchemaRef};

use super::ddl::Tables;
use super::declared_types::fit;
use super::defaults::{SLICE_BYTES, assigned, fixed_width, place_for, value_bytes};
use super::rounding::RoundingCheck;
use crate::error::Error;
use crate::log::targets::Target;

/// The rows for which values of unknown size are computed at once.
const PIECE_ROWS: usize = 64;

/// Computes the generated columns of a table, if it has any.
#[derive(Debug, Default)]
pub(super) struct Generator {
    /// Each has its position and its field.
    columns: Vec<(usize, Field, Arc<Formula>)>,
    rounding: RoundingCheck,
    /// All columns of the table; `None` without generated ones.
    table: Option<SchemaRef>,
}

impl Tables {
    pub(super) fn generator(
        &self,
        view: &dyn View,
        target @ Target { record, schema }: &Target,
        declared_types: &BTreeMap<String, String>,
    ) -> Result<Generator, Error> {
        let (mut all, mut columns) = (catalog::constraints(view, record.dataset)?, Vec::new());
        // The others are of a later schema version, for which the log rejects the write.
        all.retain(|it| {
            it.generated_column().is_some()
                && it.since <= record.schema_version
                && it.columns.iter().all(|it| schema.field(it).is_some())
        });
        if all.is_empty() {
            return Ok(Generator::default());
        }
        let table = alluvium_rows::to_arrow(schema);
        for (nth, field) in table.fields().iter().enumerate() {
            if let Some(own) = all.iter().find(|it| it.generated_column() == Some(field.name())) {
                let field = field.as_ref().clone().with_nullable(true);
                columns.push((nth, field, self.query.formula(own, schema, declared_types)?));
            }
        }
        Ok(Generator { columns, rounding: self.rounding_check(view, target)?, table: Some(table) })
    }
}

impl Generator {
    pub(super) fn is_empty(&self) -> bool {
        self.columns.is_empty()
    }

    /// Returns the first rows with the generated columns, which replace any that the rows have. It
    /// stops once the new values fill a slice. Errors count rows from `first_row`.
    pub(super) fn fill_first(
        &self,
        declared_types: &BTreeMap<String, String>,
        rows: &RecordBatch,
        first_row: usize,
    ) -> Result<RecordBatch, Error> {
        if self.is_empty() {
            return Ok(rows.clone());
        }
        let count = rows.num_rows();
        if count <= PIECE_ROWS
            || self.columns.iter().all(|it| fixed_width(it.1.data_type()).is_some())
        {
            return Ok(self.fill(declared_types, rows, first_row)?.0);
        }
        let (mut pieces, mut done, mut bytes) = (Vec::new(), 0, 0);
        while done < count && bytes < SLICE_BYTES {
            let piece = rows.slice(done, PIECE_ROWS.min(count - done));
            let (piece, added) = self.fill(declared_types, &piece, first_row + done)?;
            (done, bytes) = (done + piece.num_rows(), bytes + added);
            pieces.push(piece);
        }
        Ok(concat_batches(pieces[0].schema_ref(), &pieces).map_err(alluvium_rows::Error::from)?)
    }

    /// Also returns the bytes of the new values.
    fn fill(
        &self,
        declared_types: &BTreeMap<String, String>,
        rows: &RecordBatch,
        first_row: usize,
    ) -> Result<(RecordBatch, u64), Error> {
        let (mut fields, mut columns, mut bytes) =
            (rows.schema_ref().fields().to_vec(), rows.columns().to_vec(), 0);
        let table = self.table.as_ref().expect("it has generated columns");
        for (nth, field, formula) in &self.columns {
            let inputs =
                inputs(rows, formula.inputs()).map_err(|error| error.moved_by(first_row))?;
            let values = formula.evaluate(&fit(declared_types, inputs)?)?;
            self.rounding.check(field.name(), &values)?;
            let values = assigned(&values, field, formula.mode())?;
            bytes += value_bytes(&values);
            let given = fields.iter().position(|it| it.name() == field.name());
            let start = given.unwrap_or_else(|| place_for(&fields, table, *nth));
            let replaced = start..start + usize::from(given.is_some());
            fields.splice(
                replaced.clone(),
                [field.clone().with_data_type(values.data_type().clone()).into()],
            );
            columns.splice(replaced, [values]);
        }
        let (schema, count) = (arrow::datatypes::Schema::new(fields), Some(rows.num_rows()));
        let options = RecordBatchOptions::new().with_row_count(count);
        let rows = RecordBatch::try_new_with_options(schema.into(), columns, &options);
        Ok((rows.map_err(alluvium_rows::Error::from)?, bytes))
    }
}

/// Returns some columns of the rows, as the table will store them.
pub(super) fn inputs(
    rows: &RecordBatch,
    wanted: &Schema,
) -> Result<RecordBatch, alluvium_rows::Error> {
    let places = wanted.fields.iter().filter_map(|it| rows.schema_ref().index_of(&it.name).ok());
    let own = rows.project(&Vec::from_iter(places))?;
    if wanted.fields.is_empty() { Ok(own) } else { alluvium_rows::conform(&own, wanted) }
}
