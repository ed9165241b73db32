//! CSV in which NULL and the empty string differ, as in PostgreSQL's `COPY`.
//!
//! The CSV writers of Arrow and of the `csv` crate decide on quotes by a field's text alone, so
//! they write both the same.

use std::fmt::Write as _;

use alluvium_rows::text::{LargeIntegers, flatten};
use arrow::array::{Array as _, RecordBatch};
use arrow::datatypes::Schema;
use arrow::util::display::{ArrayFormatter, FormatOptions};

use crate::error::Error;
use crate::format::Format;

/// Returns the line of column names.
pub(crate) fn header(schema: &Schema) -> String {
    let mut line = String::new();
    for (position, field) in schema.fields().iter().enumerate() {
        line.push_str(if position == 0 { "" } else { "," });
        push_field(&mut line, field.name());
    }
    line + "\n"
}

/// Returns a line for each row.
pub(crate) fn lines(batch: &RecordBatch) -> Result<String, Error> {
    let failed = |position: usize, error| {
        Error::value(Format::Csv, batch.schema_ref().field(position).name(), &error)
    };
    let flat = (0..batch.num_columns()).map(|position| {
        let column = batch.project(&[position]);
        let column = column.and_then(|column| flatten(&column, LargeIntegers::Numbers));
        column.map_err(|error| failed(position, error))
    });
    let flat = flat.collect::<Result<Vec<_>, _>>()?;
    let options = FormatOptions::new().with_display_error(false);
    let columns = flat.iter().enumerate().map(|(position, column)| {
        let texts = ArrayFormatter::try_new(column.column(0).as_ref(), &options);
        Ok((texts.map_err(|error| failed(position, error))?, column.column(0).logical_nulls()))
    });
    let columns = columns.collect::<Result<Vec<_>, Error>>()?;

    let (mut out, mut text) = (String::new(), String::new());
    for row in 0..batch.num_rows() {
        for (position, (texts, nulls)) in columns.iter().enumerate() {
            out.push_str(if position == 0 { "" } else { "," });
            let is_null = nulls.as_ref().is_some_and(|nulls| nulls.is_null(row));
            // A lone NULL is quoted too: most readers skip an empty line, and the row would be
            // lost.
            if !is_null || columns.len() == 1 {
                text.clear();
                texts.value(row).write(&mut text).map_err(|error| failed(position, error))?;
                push_field(&mut out, &text);
            }
        }
        out.push('\n');
    }
    Ok(out)
}

fn push_field(out: &mut String, text: &str) {
    match text.is_empty() || text.contains([',', '"', '\n', '\r']) {
        true => write!(out, "\"{}\"", text.replace('"', "\"\"")).expect("a string takes any text"),
        false => out.push_str(text),
    }
}
