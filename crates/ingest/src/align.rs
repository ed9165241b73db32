//! Columns of a file matched by name to the columns of a table.
//!
//! Only columns without a name in the file are matched by position. Invariant: an [`Alignment`]
//! has a source for every column that may not be NULL.

use std::sync::Arc;

use alluvium_rows::vector;
use alluvium_types::{Field, Schema};
use arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions, UInt32Array, new_null_array};
use arrow::datatypes::{DataType, SchemaRef};
use arrow::util::display::array_value_to_string;

use crate::builder::Builder;
use crate::convert::{Failure, convert};
use crate::files::{DataFile, Partition};
use crate::names::{self, Positions};
use crate::text::Fault;
use crate::{Error, Location};

/// Where each column of the table is in the file.
#[derive(Debug)]
pub(crate) struct Alignment {
    schema: Schema,
    arrow: SchemaRef,
    sources: Vec<Option<Origin>>,
    /// The positions of the file's columns that have no name, and no column in the table.
    unnamed: Vec<usize>,
}

#[derive(Debug, Clone)]
enum Origin {
    Position(usize),
    /// The one value that the file's path gives all its rows.
    Partition(ArrayRef),
}

/// Returns a schema with only some of its columns.
pub(crate) fn with_fields(schema: &Schema, fields: Vec<Field>) -> Schema {
    let mut key_columns = schema.key_columns.clone();
    key_columns.retain(|name| fields.iter().any(|field| field.name == *name));
    Schema { fields, key_columns }
}

/// Returns a schema in which some columns can be NULL, as they are in the rows that omit them.
pub(crate) fn with_nullable(schema: &Schema, columns: &[String]) -> Schema {
    let mut schema = schema.clone();
    for field in &mut schema.fields {
        field.nullable |= columns.contains(&field.name);
    }
    schema
}

impl Alignment {
    /// Its schema lacks those of the `defaulted` columns that have no source.
    pub(crate) fn new(
        file: &DataFile,
        header: &[String],
        schema: &Schema,
        defaulted: &[String],
    ) -> Result<Self, Error> {
        let (positions, mut sources) = (Positions::of(schema), vec![None; schema.fields.len()]);
        let (mut unknown, mut unnamed) = (Vec::new(), Vec::new());
        for (position, (written, name)) in header.iter().zip(names::of_header(header)).enumerate() {
            let columns = [positions.find(written), positions.find(&name)];
            match columns.into_iter().flatten().find(|column| sources[*column].is_none()) {
                Some(column) => sources[column] = Some(Origin::Position(position)),
                None if columns[0].is_some() => {
                    return Err(Error::Twice { name: file.source.name(), column: written.clone() });
                }
                None if written.trim().is_empty() => unnamed.push(position),
                None => unknown.push(name),
            }
        }
        for partition in &file.partitions {
            match positions.find(&partition.column) {
                Some(column) if sources[column].is_none() => {
                    let value = partition_value(file, partition, &schema.fields[column])?;
                    sources[column] = Some(Origin::Partition(value));
                }
                None if partition.is_required => unknown.push(partition.column.clone()),
                Some(_) | None => {}
            }
        }
        if !unknown.is_empty() {
            return Err(Error::Unknown { columns: unknown, known: column_names(schema) });
        }
        let mut pairs = Vec::from_iter(schema.fields.iter().cloned().zip(sources));
        pairs.retain(|(field, source)| source.is_some() || !defaulted.contains(&field.name));
        let (fields, sources): (Vec<_>, Vec<_>) = pairs.into_iter().unzip();
        let schema = &with_fields(schema, fields);
        let lacking = schema.fields.iter().zip(&sources);
        let lacking = lacking.filter(|(field, source)| !field.nullable && source.is_none());
        let columns: Vec<String> = lacking.map(|(field, _)| field.name.clone()).collect();
        if !columns.is_empty() {
            return Err(Error::Missing { columns, found: header.to_vec() });
        }
        let arrow = alluvium_rows::to_arrow(schema);
        Ok(Self { schema: schema.clone(), arrow, sources, unnamed })
    }

    /// As [`Self::new`], for Arrow columns. Each must have a column in the table.
    pub(crate) fn of_columns(
        file: &DataFile,
        columns: &arrow::datatypes::Schema,
        schema: &Schema,
        defaulted: &[String],
    ) -> Result<Self, Error> {
        let names = Vec::from_iter(columns.fields().iter().map(|field| field.name().clone()));
        let alignment = Self::new(file, &names, schema, defaulted)?;
        match alignment.unnamed.first() {
            Some(position) => Err(alignment.unnamed_error(*position)),
            None => Ok(alignment),
        }
    }

    pub(crate) fn schema(&self) -> &Schema {
        &self.schema
    }

    /// Reduces a batch size to bound the memory of the table's vectors, which NULLs take too.
    pub(crate) fn batch_rows(&self, rows: usize) -> usize {
        vector::batch_rows(&self.arrow, rows)
    }

    /// Returns the table's columns that the file has, with their positions in it.
    pub(crate) fn present(&self) -> impl Iterator<Item = (usize, &Field)> {
        self.schema.fields.iter().zip(&self.sources).filter_map(|(field, source)| match source {
            Some(Origin::Position(position)) => Some((*position, field)),
            Some(Origin::Partition(_)) | None => None,
        })
    }

    /// Returns the Arrow types of [`Alignment::present`].
    pub(crate) fn present_types(&self) -> impl Iterator<Item = &DataType> {
        let pairs = self.arrow.fields().iter().zip(&self.sources);
        pairs
            .filter(|(_, it)| matches!(it, Some(Origin::Position(_))))
            .map(|(it, _)| it.data_type())
    }

    /// Returns the positions that are not loaded. The caller must check that they are empty.
    pub(crate) fn unnamed(&self) -> &[usize] {
        &self.unnamed
    }

    pub(crate) fn unnamed_error(&self, position: usize) -> Error {
        let columns = vec![names::or_numbered("", position)];
        Error::Unknown { columns, known: column_names(&self.schema) }
    }

    /// Returns the rows in the table's order; `columns` are in the file's order.
    pub(crate) fn batch(
        &self,
        columns: &[ArrayRef],
        rows: usize,
        locate: impl Fn(usize) -> Location,
    ) -> Result<RecordBatch, Error> {
        let pairs = self.schema.fields.iter().zip(self.arrow.fields()).zip(&self.sources);
        let aligned = pairs.map(|((field, arrow), source)| {
            let column = match source {
                Some(Origin::Position(at)) => convert(&columns[*at], field, arrow.data_type()),
                Some(Origin::Partition(value)) => {
                    let positions = UInt32Array::from(vec![0; rows]);
                    arrow::compute::take(value, &positions, None).map_err(Failure::Arrow)
                }
                None => Ok(new_null_array(arrow.data_type(), rows)),
            };
            column.map_err(|failure| unconverted(failure, field, &locate))
        });
        let batch = loose_batch(&self.schema, aligned.collect::<Result<_, _>>()?, rows);
        alluvium_rows::conform(&batch, &self.schema).map_err(|source| {
            self.malformed(&source, &batch, &locate).unwrap_or_else(|| at_row(source, &locate))
        })
    }

    /// Returns the error for a value that is no UUID or no JSON, as for one of any other type.
    fn malformed(
        &self,
        source: &alluvium_rows::Error,
        batch: &RecordBatch,
        locate: impl Fn(usize) -> Location,
    ) -> Option<Error> {
        let alluvium_rows::Error::Format { column, row, .. } = source else { return None };
        let field = self.schema.field(column)?;
        let alluvium_types::DataType::Formatted(_) = field.data_type else { return None };
        let text = array_value_to_string(batch.column_by_name(column)?, *row).ok()?;
        Some(Fault::Invalid.at(locate(*row), field, &text))
    }
}

fn unconverted(failure: Failure, field: &Field, locate: impl Fn(usize) -> Location) -> Error {
    let source = match failure {
        Failure::Value { row, fault, text } => return fault.at(locate(row), field, &text),
        Failure::Changes { row } => {
            let expected = Box::new(field.data_type.clone());
            alluvium_rows::Error::Inexact { column: field.name.clone(), row, expected }
        }
        Failure::Arrow(source) => {
            alluvium_rows::Error::Arrow { operation: "convert a column", source }
        }
    };
    at_row(source, locate)
}

fn partition_value(
    file: &DataFile,
    partition: &Partition,
    field: &Field,
) -> Result<ArrayRef, Error> {
    let mut builder = Builder::new(field);
    let pushed = match &partition.value {
        Some(text) => builder.push_text(text),
        None => builder.push_null(field),
    };
    pushed.map_err(|_fault| Error::Partition {
        name: file.source.name(),
        column: field.name.clone(),
        expected: field.data_type.clone(),
    })?;
    builder.finish(Location::Row(1))
}

/// Puts the columns together without asking whether they fit: that is `conform`'s question.
fn loose_batch(schema: &Schema, columns: Vec<ArrayRef>, rows: usize) -> RecordBatch {
    let pairs = schema.fields.iter().zip(&columns);
    let fields = pairs.map(|(field, column)| {
        arrow::datatypes::Field::new(&field.name, column.data_type().clone(), true)
    });
    let arrow = Arc::new(arrow::datatypes::Schema::new(fields.collect::<Vec<_>>()));
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    RecordBatch::try_new_with_options(arrow, columns, &options)
        .expect("the fields were made from these columns, and a decoder gave them one length")
}

#[expect(clippy::wildcard_enum_match_arm, reason = "every other error is of the batch as a whole")]
fn at_row(source: alluvium_rows::Error, locate: impl Fn(usize) -> Location) -> Error {
    match source {
        alluvium_rows::Error::Null { column, row } => Error::Null { at: locate(row), column },
        alluvium_rows::Error::Vector { column, row, fault } => {
            Error::Vector { at: locate(row), column, fault }
        }
        alluvium_rows::Error::Inexact { row, .. } => {
            // The place counts from the start of the file, and its cause must not say another row.
            let first_row = match locate(0) {
                Location::Row(first) => usize::try_from(first - 1).unwrap_or(usize::MAX),
                Location::Line(_) => 0,
            };
            Error::Rows { at: locate(row), source: source.moved_by(first_row) }
        }
        _ => Error::Rows { at: locate(0), source },
    }
}

pub(crate) fn column_names(schema: &Schema) -> Vec<String> {
    schema.fields.iter().map(|field| field.name.clone()).collect()
}

/// Returns the names for a file without a header: `numbered` if the table has those, and otherwise
/// the table's own in their order, without those that the file's path gives a value.
pub(crate) fn by_position(file: &DataFile, numbered: &[String], schema: &Schema) -> Vec<String> {
    if numbered.iter().all(|name| schema.field(name).is_some()) {
        return numbered.to_vec();
    }
    let mut columns = column_names(schema);
    if numbered.len() < columns.len() {
        columns.retain(|name| {
            file.partitions.iter().all(|it| names::fold(&it.column) != names::fold(name))
        });
    }
    columns
}
