//! Conversion of incoming rows to the columns and types of a table, for `INSERT`, `UPDATE` and
//! `COPY`.

use alluvium_query::SqlMode;
use std::sync::Arc;

use alluvium_query::{Change, Defaults, NewRows, Pending};
use alluvium_rows::vector;
use alluvium_state_machine::{Previewed, View};
use alluvium_types::TEMPORARY_SCHEMA;
use arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions, new_null_array};
use arrow::compute::concat_batches;
use arrow::datatypes::{Field, SchemaRef};
use futures::future::BoxFuture;

use crate::api::{Caller, SqlOptions};
use crate::error::{Error, StatementFault};
use crate::log::targets::Target;
use crate::sql::query::SqlExecutor;
use crate::sql::transaction::Isolation;

/// The target table and columns of a `COPY`.
#[derive(Debug, Clone)]
pub struct Intake {
    name: String,
    columns: Vec<String>,
    schema: SchemaRef,
    defaults: Defaults,
    mode: SqlMode,
    /// What `now()` is in them.
    now_ms: Option<u64>,
}

impl Intake {
    pub(crate) fn new(
        target: &Target,
        columns: &[String],
        (view, pending): (&dyn View, &Pending),
    ) -> Result<Self, Error> {
        let view = Previewed::new(view, pending.catalog.as_ref());
        Ok(Self {
            name: target.record.name.to_string(),
            columns: columns.to_vec(),
            schema: alluvium_rows::to_arrow(&target.schema),
            defaults: Defaults::of(&view, (target.record.dataset, &target.schema), columns)?,
            now_ms: pending.now_ms,
            mode: pending.mode(&view)?,
        })
    }

    /// Returns whether the table is temporary. Only a transaction can append to one.
    #[must_use]
    pub fn is_temporary(&self) -> bool {
        is_temporary(&self.name)
    }

    /// Returns the table's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the columns that the input provides.
    #[must_use]
    pub fn columns(&self) -> &[String] {
        &self.columns
    }

    /// Returns the fields of those columns.
    #[must_use]
    pub fn fields(&self) -> Vec<&Field> {
        let found = "an INSERT found it there";
        let field = |name: &String| self.schema.field_with_name(name).expect(found);
        self.columns.iter().map(field).collect()
    }

    /// Parses text values into rows of the table. Vectors are parsed when the rows are appended.
    ///
    /// # Errors
    /// [`StatementFault::NotAValue`] if a value is invalid for its column's type.
    pub fn rows(&self, texts: &RecordBatch) -> Result<RecordBatch, Error> {
        placed(texts, &self.columns, &self.schema, &self.mode)
    }
}

impl SqlExecutor {
    pub(crate) fn intake<'a>(&'a self, insert: &'a str) -> BoxFuture<'a, Result<Intake, Error>> {
        Box::pin(async move {
            let (at, change) = self.plan_change(&insert.into()).await?;
            let (new, pending) = (new_rows(change), self.pending());
            if is_temporary(&new.name) {
                let transaction = self.begin(Caller::default(), Isolation::Snapshot).await?;
                return transaction.intake(insert).await;
            }
            let target = self.proposer.current_target(&new.name, None, at)?;
            Intake::new(&target, &new.columns, (self.cx.view(), &pending))
        })
    }

    /// Returns values for the columns of an intake as rows of its table, with the defaults of the
    /// other columns.
    pub(crate) async fn complete_rows(
        &self,
        intake: &Intake,
        given: &RecordBatch,
    ) -> Result<RecordBatch, Error> {
        let Intake { columns, schema, defaults, now_ms, mode, .. } = intake;
        let (found, expected) = (given.num_columns(), columns.len());
        if found != expected {
            return Err(StatementFault::ColumnCount { found, expected }.into());
        }
        let Some(query) = defaults.query(given.num_rows()).filter(|_| 0 < given.num_rows()) else {
            return placed(given, columns, schema, mode);
        };
        let mut pending = Pending::default();
        (pending.now_ms, pending.zone) = (*now_ms, mode.zone.clone());
        let options = SqlOptions { local: true, ..SqlOptions::default() };
        let output = self.sql_over(&query, options, &Arc::new(pending)).await?;
        let values = concat_batches(&output.schema(), &output.collect().await?);
        let values = values.map_err(alluvium_rows::Error::from)?;
        let all = [columns, defaults.columns()].concat();
        let values = all.iter().zip(given.columns().iter().chain(values.columns()).cloned());
        placed(
            &RecordBatch::try_from_iter(values).map_err(alluvium_rows::Error::from)?,
            &all,
            schema,
            mode,
        )
    }
}

/// Returns the rows of a planned `INSERT`.
pub fn new_rows(change: Change) -> NewRows {
    let Change::Insert(new) = change else { unreachable!("a plain INSERT was analyzed") };
    new
}

/// Returns whether a name in the catalog is that of a temporary table.
pub(crate) fn is_temporary(name: &str) -> bool {
    name.split_once('.').is_some_and(|(schema, _)| schema == TEMPORARY_SCHEMA)
}

/// Puts the columns of an answer where they belong, as values of the dataset's types; the others are NULL.
pub fn placed(
    batch: &RecordBatch,
    columns: &[String],
    schema: &SchemaRef,
    mode: &SqlMode,
) -> Result<RecordBatch, Error> {
    let of_field = |field: &Arc<Field>| match columns.iter().position(|name| name == field.name()) {
        Some(place) => assigned(batch.column(place), field, mode),
        None => Ok(nulls(field, batch.num_rows())),
    };
    let values = schema.fields().iter().map(of_field).collect::<Result<Vec<_>, _>>()?;
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    // Whether a column may be NULL is checked with the rows, which name the row then.
    let nullable = schema.fields().iter().zip(&values).map(|(field, column)| {
        field.as_ref().clone().with_nullable(true).with_data_type(column.data_type().clone())
    });
    let nullable = Arc::new(arrow::datatypes::Schema::new(nullable.collect::<Vec<_>>()));
    let placed = RecordBatch::try_new_with_options(nullable, values, &options);
    Ok(placed.map_err(alluvium_rows::Error::from)?)
}

fn nulls(field: &Field, rows: usize) -> ArrayRef {
    match vector::dimensions(field.data_type()) {
        Some(dimensions) => Arc::new(vector::nulls(dimensions, rows)),
        None => new_null_array(field.data_type(), rows),
    }
}

/// Casts values to a column's type. Vectors are left to `conform`, whose errors name the row.
fn assigned(values: &ArrayRef, field: &Field, mode: &SqlMode) -> Result<ArrayRef, Error> {
    let is_vector = vector::dimensions(field.data_type()).is_some();
    if is_vector && vector::is_convertible(values.data_type()) {
        return Ok(Arc::clone(values));
    }
    let assigned = mode.assign(values, field.data_type());
    Ok(assigned
        .map_err(|reason| StatementFault::NotAValue { column: field.name().clone(), reason })?)
}
