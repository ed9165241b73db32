//! The defaults of the columns that new rows lack.

use std::sync::Arc;

use alluvium_query::{Defaults, Pending, QueryRequest, SqlMode};
use alluvium_rows::vector;
use alluvium_state_machine::{Previewed, catalog};
use arrow::array::{ArrayRef, Int64Array, RecordBatch, RecordBatchOptions};
use arrow::compute::concat_batches;
use arrow::datatypes::Field;
use futures::TryStreamExt as _;

use crate::effects::ClientEffects;
use crate::error::{Error, StatementFault};
use crate::log::targets::Target;
use crate::tables::ddl::Tables;

impl Tables {
    pub(crate) fn client_effects(&self) -> ClientEffects {
        let (shared, connection) = (Arc::clone(&self.effects), self.connection.clone());
        ClientEffects { shared, connection, proposer: self.proposer.detached() }
    }

    /// Evaluates defaults for a batch of rows. Of `seen`, only the catalog, the counters, the time and
    /// the time zone count.
    pub(crate) async fn default_values(
        &self,
        defaults: &Defaults,
        rows: usize,
        seen: &Pending,
    ) -> Result<Vec<(String, ArrayRef)>, Error> {
        let (effects, mut all) = (self.client_effects(), Vec::new());
        for (column, id) in defaults.sequences() {
            let values = Int64Array::from(effects.next_values(seen, *id, rows).await?);
            all.push((column.clone(), Arc::new(values) as ArrayRef));
        }
        let Some(query) = defaults.query(rows) else { return Ok(all) };
        let mut pending = Pending::default();
        (pending.catalog, pending.counters) = (Arc::clone(&seen.catalog), seen.counters.clone());
        (pending.now_ms, pending.zone) = (seen.now_ms, seen.zone.clone());
        pending.effects = Some(Arc::new(effects));
        let (rights, user) = (self.proposer.who.rights.clone(), self.proposer.who.user.clone());
        let request = QueryRequest {
            pending: Arc::new(pending),
            rights,
            user,
            ..QueryRequest::at(self.cx.applied())
        };
        let output = Box::pin(self.query.run(query, request)).await?;
        let (schema, batches) = (Arc::clone(&output.schema), output.try_collect::<Vec<_>>().await?);
        let values = concat_batches(&schema, &batches).map_err(alluvium_rows::Error::from)?;
        all.extend(defaults.columns().iter().cloned().zip(values.columns().iter().cloned()));
        Ok(all)
    }

    /// Adds the missing columns that have a default to a batch of rows. Also
    /// returns whether a retry may get other values.
    pub(crate) async fn with_defaults(
        &self,
        (target, seen): (&Target, &Pending),
        rows: &RecordBatch,
    ) -> Result<(RecordBatch, bool), Error> {
        let given = Vec::from_iter(rows.schema_ref().fields().iter().map(|it| it.name().clone()));
        let view = || Previewed::new(self.cx.view(), seen.catalog.as_ref());
        let defaults = Defaults::of(&view(), (target.record.dataset, &target.schema), &given)?;
        if defaults.is_empty() {
            return Ok((rows.clone(), false));
        }
        let mode = SqlMode { dialect: catalog::dialect(&view())?, zone: None };
        let values = self.default_values(&defaults, rows.num_rows(), seen).await?;
        let (mut fields, mut columns) =
            (rows.schema_ref().fields().to_vec(), rows.columns().to_vec());
        for (nth, field) in alluvium_rows::to_arrow(&target.schema).fields().iter().enumerate() {
            let Some((_, own)) = values.iter().find(|it| it.0 == *field.name()) else { continue };
            let (own, nth) = (assigned(own, field, &mode)?, nth.min(fields.len()));
            let loose =
                field.as_ref().clone().with_nullable(true).with_data_type(own.data_type().clone());
            fields.insert(nth, Arc::new(loose));
            columns.insert(nth, own);
        }
        let (schema, options) = (
            arrow::datatypes::Schema::new(fields),
            RecordBatchOptions::new().with_row_count(Some(rows.num_rows())),
        );
        let rows = RecordBatch::try_new_with_options(Arc::new(schema), columns, &options);
        Ok((rows.map_err(alluvium_rows::Error::from)?, defaults.may_vary()))
    }
}

/// Casts values to a column's type. Vectors are left to `conform`, whose errors name the row.
pub(crate) fn assigned(
    values: &ArrayRef,
    field: &Field,
    mode: &SqlMode,
) -> Result<ArrayRef, Error> {
    let is_vector = vector::dimensions(field.data_type()).is_some();
    if is_vector && vector::is_convertible(values.data_type()) {
        return Ok(Arc::clone(values));
    }
    let assigned = mode.assign(values, field.data_type());
    Ok(assigned
        .map_err(|reason| StatementFault::NotAValue { column: field.name().clone(), reason })?)
}
