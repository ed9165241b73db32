//! Converts a block of CSV records to a batch, a column at a time.

use std::collections::BTreeMap;

use alluvium_rows::formatted::canonical_text;
use alluvium_types::{DataType, Field};
use arrow::array::{Array as _, ArrayRef, AsArray as _, RecordBatch, new_null_array};

use super::plain;
use crate::align::Alignment;
use crate::builder::Builder;
use crate::csv_records::Block;
use crate::csv_values::Spellings;
use crate::infer::CsvTypes;
use crate::text::Fault;
use crate::{Error, Location, Options, Rejected, RowOrigin};

/// What all threads need to convert the blocks of a file.
pub(super) struct Converter {
    pub(super) alignment: Alignment,
    pub(super) spellings: Spellings,
    /// What the sample showed, if the table's types were inferred from it alone.
    pub(super) sampled: Option<CsvTypes>,
    pub(super) width: usize,
    pub(super) options: Options,
}

pub(super) enum Converted {
    /// With the origins of its rows, if bad rows are set aside.
    Batch(RecordBatch, Vec<Rejected>, Vec<RowOrigin>),
    /// The block has a value that only the rest of the file can explain.
    Ambiguous(Block),
}

/// The first error of each bad row, by line.
type Faults = BTreeMap<u64, Error>;

impl Converter {
    pub(super) fn convert(&self, mut block: Block) -> Result<Converted, Error> {
        // A builder cannot take back a value, so a block is converted again without its bad rows.
        loop {
            let mut faults = Faults::new();
            let Some(columns) = self.columns(&block, &mut faults)? else {
                return Ok(Converted::Ambiguous(block));
            };
            let is_valid = faults.is_empty();
            block.reject(faults);
            if !self.options.rejects_rows && !block.rejected.is_empty() {
                return Err(block.rejected.swap_remove(0).reason);
            }
            if is_valid {
                let batch =
                    self.alignment.batch(&columns, block.rows.len(), |row| line_of(&block, row))?;
                let origins = if self.options.rejects_rows { block.origins() } else { Vec::new() };
                return Ok(Converted::Batch(batch, block.rejected, origins));
            }
        }
    }

    /// Returns the columns in the file's order, or `None` if the spellings need more evidence. They
    /// are incomplete if there are faults.
    fn columns(&self, block: &Block, faults: &mut Faults) -> Result<Option<Vec<ArrayRef>>, Error> {
        for &position in self.alignment.unnamed() {
            if block.column(position).any(|(_, cell)| !cell.text.trim().is_empty()) {
                return Err(self.alignment.unnamed_error(position));
            }
        }
        let empty = new_null_array(&arrow::datatypes::DataType::Null, block.rows.len());
        let (mut columns, mut unchecked) = (vec![empty; self.width], Vec::new());
        for ((position, field), data_type) in
            self.alignment.present().zip(self.alignment.present_types())
        {
            let column = plain::Column { block, position, field, spellings: &self.spellings };
            let plain = column.convert(data_type);
            // A column is also text if the sample has no value for it.
            if plain.is_none() || field.data_type == DataType::Utf8 {
                unchecked.push(position);
            }
            columns[position] = match plain {
                Some(values) => values,
                None => match self.parse(block, position, field, faults) {
                    Some(builder) => builder.finish(line_of(block, 0))?,
                    None => return Ok(None),
                },
            };
            if self.options.rejects_rows {
                check_format(block, position, field, &columns[position], faults);
            }
        }
        if let Some(sampled) = &self.sampled {
            sampled.confirm(block, &unchecked, |at| columns[at].data_type().is_string())?;
        }
        Ok(Some(columns))
    }

    fn parse(
        &self,
        block: &Block,
        position: usize,
        field: &Field,
        faults: &mut Faults,
    ) -> Option<Builder> {
        let mut builder = Builder::new(field);
        for (line, cell) in block.column(position) {
            let Err(fault) =
                self.spellings.push(&mut builder, position, field, cell, &self.options)
            else {
                continue;
            };
            if matches!(fault, Fault::AmbiguousNumber | Fault::AmbiguousDate)
                && !self.spellings.is_final
            {
                return None;
            }
            faults.entry(line).or_insert_with(|| fault.at(Location::Line(line), field, cell.text));
            builder = Builder::new(field);
            if !self.options.rejects_rows {
                break;
            }
        }
        Some(builder)
    }
}

/// Finds every value of a column that is no UUID or no JSON. A batch reports only its first.
fn check_format(
    block: &Block,
    position: usize,
    field: &Field,
    values: &ArrayRef,
    faults: &mut Faults,
) {
    let (DataType::Formatted(format), Some(texts)) =
        (&field.data_type, values.as_string_opt::<i32>())
    else {
        return;
    };
    // After a NULL that the column refuses, values are missing, and the block is converted again.
    if texts.len() != block.rows.len() {
        return;
    }
    for ((line, _), text) in block.column(position).zip(texts) {
        if let Some(text) = text.filter(|it| canonical_text(it, *format).is_err()) {
            faults
                .entry(line)
                .or_insert_with(|| Fault::Invalid.at(Location::Line(line), field, text));
        }
    }
}

fn line_of(block: &Block, row: usize) -> Location {
    Location::Line(block.rows.get(row).map_or(0, |row| row.line))
}
