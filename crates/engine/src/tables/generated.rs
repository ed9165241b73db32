//! Generated columns (ADR 0082). Every write computes them, before its rows are conformed.

use std::collections::BTreeMap;
use std::sync::Arc;

use alluvium_query::Formula;
use alluvium_state_machine::{View, catalog};
use alluvium_types::{Object, Schema};
use arrow::array::{RecordBatch, RecordBatchOptions};

use super::ddl::Tables;
use super::declared_types::fit;
use super::defaults::assigned;
use crate::error::Error;
use crate::log::targets::Target;
use crate::runtime::blocking::blocking;

/// A batch with more bytes is computed on a blocking thread.
const INLINE_BYTES_MAX: u64 = 16 * 1024;

/// Computes the generated columns of a table, if it has any.
#[derive(Debug, Clone)]
pub(crate) struct Generator(Option<Arc<Columns>>);

#[derive(Debug)]
struct Columns {
    schema: Schema,
    declared_types: BTreeMap<String, String>,
    /// By the position of their column.
    formulas: BTreeMap<usize, Arc<Formula>>,
}

impl Tables {
    pub(crate) fn generator(&self, view: &dyn View, table: &Target) -> Result<Generator, Error> {
        let (Target { record, schema }, mut formulas) = (table, BTreeMap::new());
        let mut all = catalog::constraints(view, record.dataset)?;
        // The others are of a later schema version, for which the log rejects the write.
        all.retain(|it| {
            it.generated_column().is_some()
                && it.since <= record.schema_version
                && it.columns.iter().all(|it| schema.field(it).is_some())
        });
        if all.is_empty() {
            return Ok(Generator(None));
        }
        let declared_types = catalog::declared_types(view, &Object::Dataset(record.dataset))?;
        for (nth, field) in schema.fields.iter().enumerate() {
            if let Some(own) = all.iter().find(|it| it.generated_column() == Some(&field.name)) {
                formulas.insert(nth, self.query.formula(own, schema, &declared_types)?);
            }
        }
        Ok(Generator(Some(Arc::new(Columns { schema: schema.clone(), declared_types, formulas }))))
    }
}

impl Generator {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Adds the generated columns to some rows, or replaces their values. Errors count rows from
    /// `first_row`.
    pub(crate) async fn fill(
        &self,
        rows: RecordBatch,
        first_row: usize,
    ) -> Result<RecordBatch, Error> {
        if self.is_empty() || alluvium_rows::slice_bytes(&rows) <= INLINE_BYTES_MAX {
            return self.fill_now(rows, first_row);
        }
        let this = self.clone();
        Box::pin(blocking(move || this.fill_now(rows, first_row))).await
    }

    /// As [`Self::fill`], for rows that are conformed and stay so.
    pub(crate) async fn refill(&self, rows: RecordBatch) -> Result<RecordBatch, Error> {
        let Some(table) = &self.0 else { return Ok(rows) };
        let rows = alluvium_rows::conform(&self.fill(rows, 0).await?, &table.schema)?;
        fit(&table.declared_types, rows)
    }

    pub(crate) fn fill_now(
        &self,
        rows: RecordBatch,
        first_row: usize,
    ) -> Result<RecordBatch, Error> {
        let Some(Columns { schema, declared_types, formulas }) = self.0.as_deref() else {
            return Ok(rows);
        };
        let table = alluvium_rows::to_arrow(schema);
        let (mut fields, mut columns) =
            (rows.schema_ref().fields().to_vec(), rows.columns().to_vec());
        for (nth, formula) in formulas {
            let inputs =
                inputs(&rows, formula.inputs()).map_err(|error| error.moved_by(first_row))?;
            let field = table.field(*nth).clone().with_nullable(true);
            let values = assigned(
                &formula.evaluate(&fit(declared_types, inputs)?)?,
                &field,
                formula.mode(),
            )?;
            let given = fields.iter().position(|it| it.name() == field.name());
            let start = given.unwrap_or(fields.len().min(*nth));
            let replaced = start..start + usize::from(given.is_some());
            fields.splice(
                replaced.clone(),
                [field.with_data_type(values.data_type().clone()).into()],
            );
            columns.splice(replaced, [values]);
        }
        let (schema, count) = (arrow::datatypes::Schema::new(fields), Some(rows.num_rows()));
        let options = RecordBatchOptions::new().with_row_count(count);
        let rows = RecordBatch::try_new_with_options(schema.into(), columns, &options);
        Ok(rows.map_err(alluvium_rows::Error::from)?)
    }
}

/// Returns some columns of the rows, as the table will store them.
fn inputs(rows: &RecordBatch, wanted: &Schema) -> Result<RecordBatch, alluvium_rows::Error> {
    let places = wanted.fields.iter().filter_map(|it| rows.schema_ref().index_of(&it.name).ok());
    let own = rows.project(&Vec::from_iter(places))?;
    if wanted.fields.is_empty() { Ok(own) } else { alluvium_rows::conform(&own, wanted) }
}
