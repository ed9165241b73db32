//! Rows that are already in memory, such as a data frame. The rules are those of an Arrow file.

use alluvium_types::{DataType, Field, FieldId, Schema, SchemaChange, TextFormat};
use arrow::array::{ArrayRef, RecordBatch};
use arrow::datatypes::{DataType as ArrowType, Schema as ArrowSchema};

use crate::align::Alignment;
use crate::convert::is_exact;
use crate::names::Positions;
use crate::{DataFile, Error, Input, Location, Source, infer};

/// Converts batches to the columns of a table.
#[derive(Debug)]
pub struct FrameConverter {
    alignment: Alignment,
    rows: u64,
}

fn request() -> DataFile {
    Source { input: Input::Received(Default::default()), format: None }.into()
}

/// Returns the schema of a new table for a frame.
///
/// # Errors
/// If a column cannot be stored, or a key column is missing.
pub fn infer_frame(frame: &ArrowSchema, key_columns: &[String]) -> Result<Schema, Error> {
    infer::columnar_schema(&request().name(), frame, key_columns)
}

/// Returns the columns of a frame that a table lacks. They are nullable, for its older rows.
///
/// # Errors
/// If one cannot be stored.
pub fn added_columns(frame: &ArrowSchema, table: &Schema) -> Result<Vec<Field>, Error> {
    let positions = Positions::of(table);
    let new = frame.fields().iter().filter(|it| positions.find(it.name()).is_none()).cloned();
    let new = ArrowSchema::new(Vec::from_iter(new));
    if new.fields().is_empty() {
        return Ok(Vec::new());
    }
    let fields = infer_frame(&new, &[])?.fields;
    Ok(Vec::from_iter(fields.into_iter().map(|it| Field { nullable: true, ..it })))
}

/// Returns the changes that give a column the wider type of some rows, where a value needs it.
#[must_use]
pub fn widened_columns(rows: &RecordBatch, table: &Schema) -> Vec<SchemaChange> {
    let (positions, arrow) = (Positions::of(table), alluvium_rows::to_arrow(table));
    let columns = rows.schema_ref().fields().iter().zip(rows.columns());
    let changes = columns.filter_map(|(own, values)| {
        let nth = positions.find(own.name())?;
        let (field, target) = (&table.fields[nth], arrow.field(nth).data_type());
        let to = match (type_of(own)?, &field.data_type) {
            // The scale cannot change without a rewrite.
            (DataType::Decimal128(digits, own), DataType::Decimal128(_, scale)) => {
                let digits = i16::from(digits) - i16::from(own) + i16::from(*scale);
                DataType::Decimal128(u8::try_from(digits.min(38)).ok()?, *scale)
            }
            // pandas has floats for integers with NULLs.
            (DataType::Float64, _) if target.is_integer() && are_integers(values) => {
                DataType::Int64
            }
            (own, _) => own,
        };
        (field.data_type.widens_to(&to) && !is_exact(values, field, target))
            .then(|| SchemaChange::Widen { column: field.name.clone(), to })
    });
    changes.collect()
}

fn are_integers(values: &ArrayRef) -> bool {
    let field =
        Field { id: FieldId(0), name: String::new(), data_type: DataType::Int64, nullable: true };
    is_exact(values, &field, &ArrowType::Int64)
}

/// Returns the columns of a table that a frame lacks, or has with another type. The key stays.
#[must_use]
pub fn replaced_columns(frame: &ArrowSchema, table: &Schema) -> Vec<String> {
    let positions = Positions::of(table);
    let is_kept = |field: &Field| {
        let is_named =
            |name| positions.find(name).is_some_and(|nth| table.fields[nth].id == field.id);
        let Some(own) = frame.fields().iter().find(|it| is_named(it.name())) else { return false };
        match (&field.data_type, own.data_type()) {
            (_, own) if own.is_null() => true,
            // Arrow has no types for these.
            (DataType::Formatted(format), own) => {
                own.is_string() || (own.is_nested() && *format != TextFormat::Uuid)
            }
            (DataType::Vector(_), ArrowType::List(item) | ArrowType::LargeList(item)) => {
                item.data_type().is_floating()
            }
            // The text has neither ids nor nullability.
            (stored, _) => type_of(own).is_some_and(|it| it.to_string() == stored.to_string()),
        }
    };
    let others = table.shown_fields().iter().filter(|it| !table.key_columns.contains(&it.name));
    others.filter(|it| !is_kept(it)).map(|it| it.name.clone()).collect()
}

/// Returns the type that a new table would have for a column.
fn type_of(column: &arrow::datatypes::Field) -> Option<DataType> {
    let schema = infer_frame(&ArrowSchema::new(vec![column.clone()]), &[]).ok()?;
    schema.fields.into_iter().next().map(|it| it.data_type)
}

impl FrameConverter {
    /// Matches the columns by name. Its batches omit the `defaulted` columns that the frame lacks.
    ///
    /// # Errors
    /// If the frame has an unknown column, or lacks a required one.
    pub fn new(frame: &ArrowSchema, table: &Schema, defaulted: &[String]) -> Result<Self, Error> {
        Ok(Self { alignment: Alignment::of_columns(&request(), frame, table, defaulted)?, rows: 0 })
    }

    /// Converts the following rows for the table's new schema.
    ///
    /// # Errors
    /// As [`Self::new`].
    pub fn follow(
        &mut self,
        frame: &ArrowSchema,
        table: &Schema,
        defaulted: &[String],
    ) -> Result<(), Error> {
        self.alignment = Self::new(frame, table, defaulted)?.alignment;
        Ok(())
    }

    /// Converts the next batch, which has the frame's schema, in slices of bounded size.
    pub fn convert<'a>(
        &'a mut self,
        batch: &'a RecordBatch,
    ) -> impl Iterator<Item = Result<RecordBatch, Error>> + Send + 'a {
        let (rows, step) = (batch.num_rows(), self.alignment.batch_rows(batch.num_rows().max(1)));
        (0..rows).step_by(step).map(move |start| {
            let (slice, first) = (batch.slice(start, step.min(rows - start)), self.rows + 1);
            self.rows += slice.num_rows() as u64;
            let locate = |row| Location::Row(first + row as u64);
            self.alignment.batch(slice.columns(), slice.num_rows(), locate)
        })
    }
}
