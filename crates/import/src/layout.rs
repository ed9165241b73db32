//! The columns of a source matched to those of a table, and rows of text built into its batches.

use std::sync::Arc;

use alluvium_ingest::TextColumn;
use alluvium_types::{DataType, Field, Schema};
use arrow::array::{RecordBatch, new_null_array};
use arrow::datatypes::SchemaRef;

use crate::limits::{BATCH_BYTES, BATCH_ROWS};
use crate::postgres::parse_array;
use crate::{Description, Error};

/// Where each column of a source goes in a table.
#[derive(Debug, Clone)]
pub struct Layout {
    /// The table, with every column nullable: the write checks for NULLs.
    pub(crate) schema: Schema,
    /// The position in the table of each column of the source.
    pub(crate) targets: Vec<usize>,
    /// The position in the table of each key column of the source.
    pub(crate) key_targets: Vec<usize>,
}

impl Layout {
    /// Matches columns by name, ignoring case. Other columns of the table are NULL.
    ///
    /// # Errors
    /// [`Error::Columns`] if the table lacks a column of the source.
    pub fn new(source: &Description, table: &Schema) -> Result<Self, Error> {
        let mut targets = Vec::new();
        for column in &source.columns {
            let (name, data_type) = (&column.name, &column.data_type);
            let reason = match Self::position(table, name) {
                Some(target) if targets.contains(&target) => {
                    format!("the source has two columns named {name:?}")
                }
                Some(target) => {
                    targets.push(target);
                    continue;
                }
                None => format!(
                    "the table has no column {name:?}; add it with `alluvium dataset evolve TABLE --add '{name}:{data_type}'`"
                ),
            };
            return Err(Error::Columns { reason });
        }
        let key_targets = source.key_positions().into_iter().map(|at| targets[at]).collect();
        let mut schema = table.clone();
        schema.fields.iter_mut().for_each(|field| field.nullable = true);
        Ok(Self { schema, targets, key_targets })
    }

    /// Returns the position of the column of a table that takes a source column.
    #[must_use]
    pub fn position(table: &Schema, name: &str) -> Option<usize> {
        let name = name.to_lowercase();
        table.fields.iter().position(|field| field.name.to_lowercase() == name)
    }

    /// Returns the key columns of the table, in the order of the source's key.
    #[must_use]
    pub fn key_names(&self) -> Vec<&str> {
        self.key_targets.iter().map(|at| self.schema.fields[*at].name.as_str()).collect()
    }
}

/// Collects rows whose values go to some columns of a table.
#[derive(Debug)]
pub(crate) struct RowBuilder {
    schema: SchemaRef,
    /// Each with its position in the table, and whether it is a list.
    columns: Vec<(TextColumn, usize, bool)>,
    rows: usize,
    bytes: usize,
}

impl RowBuilder {
    pub(crate) fn new(table: &Schema, targets: &[usize]) -> Self {
        let column = |at: &usize| {
            let field: &Field = &table.fields[*at];
            (TextColumn::new(field.clone()), *at, matches!(field.data_type, DataType::List(_)))
        };
        let (schema, columns) = (alluvium_rows::to_arrow(table), targets.iter().map(column));
        Self { schema, columns: columns.collect(), rows: 0, bytes: 0 }
    }

    pub(crate) fn width(&self) -> usize {
        self.columns.len()
    }

    /// Adds one value. Each column gets one before [`Self::end_row`].
    pub(crate) fn push(&mut self, column: usize, text: Option<&str>) -> Result<(), Error> {
        let (values, _, is_list) = &mut self.columns[column];
        self.bytes += text.map_or(0, str::len);
        Ok(match text {
            Some(text) if *is_list => values.push_list(text, parse_array(text).as_deref()),
            _ => values.push(text),
        }?)
    }

    pub(crate) fn end_row(&mut self) {
        self.rows += 1;
    }

    pub(crate) fn is_full(&self) -> bool {
        BATCH_ROWS <= self.rows || BATCH_BYTES <= self.bytes
    }

    /// Returns the rows since the last call.
    pub(crate) fn take(&mut self) -> Result<RecordBatch, Error> {
        let rows = std::mem::take(&mut self.rows);
        self.bytes = 0;
        let mut arrays = vec![None; self.schema.fields().len()];
        for (values, at, _) in &mut self.columns {
            arrays[*at] = Some(values.take()?);
        }
        let arrays = arrays.into_iter().zip(self.schema.fields());
        let arrays =
            arrays.map(|(it, field)| it.unwrap_or_else(|| new_null_array(field.data_type(), rows)));
        let batch = RecordBatch::try_new(Arc::clone(&self.schema), arrays.collect());
        Ok(batch.map_err(alluvium_rows::Error::from)?)
    }
}
