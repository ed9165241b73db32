//! The CSV encoder of an export. Its errors name the column.

use alluvium_rows::text::{EmptyString, Formulas, LargeIntegers, csv_header, csv_lines, flatten};
use arrow::array::RecordBatch;
use arrow::datatypes::Schema;

use crate::error::Error;
use crate::format::Format;

/// Returns the line of column names.
pub(crate) fn header(schema: &Schema, formulas: Formulas) -> String {
    csv_header(schema.fields().iter().map(|field| field.name().as_str()), formulas)
}

/// Returns a line for each row.
pub(crate) fn lines(batch: &RecordBatch, formulas: Formulas) -> Result<String, Error> {
    let failed = |(position, error)| {
        Error::value(Format::Csv, batch.schema_ref().field(position).name(), &error)
    };
    let flat = flatten(batch, LargeIntegers::Numbers).map_err(|error| {
        let alone = |position| flatten(&batch.project(&[position])?, LargeIntegers::Numbers);
        let position = (0..batch.num_columns()).find(|position| alone(*position).is_err());
        failed((position.unwrap_or(0), error))
    })?;
    csv_lines(&flat, formulas, EmptyString::Quoted).map_err(failed)
}
