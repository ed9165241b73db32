//! Conversion of incoming rows to the columns and types of a table, for `INSERT`, `UPDATE` and
//! `COPY`.

use std::sync::Arc;

use alluvium_query::{Change, NewRows};
use alluvium_rows::vector;
use arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions, new_null_array};
use arrow::datatypes::{Field, SchemaRef};

use crate::error::{Error, StatementFault};
use crate::sql::query::SqlExecutor;

/// The target table and columns of a `COPY`.
#[derive(Debug, Clone)]
pub struct Intake {
    name: String,
    columns: Vec<String>,
    schema: SchemaRef,
}

impl Intake {
    /// Returns the table's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the columns that the input provides; the others are NULL.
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
        placed(texts, &self.columns, &self.schema)
    }
}

impl SqlExecutor {
    pub(crate) async fn intake(&self, insert: &str) -> Result<Intake, Error> {
        let (at, change) = self.plan_change(insert).await?;
        let new = new_rows(change);
        let target = self.proposer.current_target(&new.name, None, at)?;
        Ok(intake_of(new, &target.schema))
    }
}

pub(crate) fn new_rows(change: Change) -> NewRows {
    match change {
        Change::Insert(new) => new,
        Change::Create(_)
        | Change::CreateWith(..)
        | Change::Drop { .. }
        | Change::Alter { .. }
        | Change::Delete { .. }
        | Change::Update { .. }
        | Change::Access(_)
        | Change::Index(_)
        | Change::History(_)
        | Change::Catalog(_)
        | Change::PutView { .. }
        | Change::DropView { .. }
        | Change::RotateKey { .. }
        | Change::SetPolicy { .. }
        | Change::PauseJob { .. }
        | Change::CreateExtension
        | Change::Pin { .. } => unreachable!("an INSERT was taken apart"),
    }
}

pub(crate) fn intake_of(new: NewRows, schema: &alluvium_types::Schema) -> Intake {
    Intake { name: new.name, columns: new.columns, schema: alluvium_rows::to_arrow(schema) }
}

/// Puts the columns of an answer where they belong, as values of the dataset's types; the others are NULL.
pub(crate) fn placed(
    batch: &RecordBatch,
    columns: &[String],
    schema: &SchemaRef,
) -> Result<RecordBatch, Error> {
    let of_field = |field: &Arc<Field>| match columns.iter().position(|name| name == field.name()) {
        Some(place) => assigned(batch.column(place), field),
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
fn assigned(values: &ArrayRef, field: &Field) -> Result<ArrayRef, Error> {
    let is_vector = vector::dimensions(field.data_type()).is_some();
    if is_vector && vector::is_convertible(values.data_type()) {
        return Ok(Arc::clone(values));
    }
    let assigned = alluvium_rows::cast::assign(values.as_ref(), field.data_type());
    Ok(assigned
        .map_err(|reason| StatementFault::NotAValue { column: field.name().clone(), reason })?)
}
