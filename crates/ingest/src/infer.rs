//! Type inference for CSV and JSON.
//!
//! The first mebibyte decides what kind of value a column has. A later value of another kind is an
//! error when the file is loaded.

use std::io::{Cursor, Read};

use arrow::datatypes::Schema;

use crate::csv_records::Records;
use crate::json::parse_object;
use crate::limits::SAMPLE_BYTES;
use crate::objects::{Elements, Objects};
use crate::source::{Opened, Source, Stream};
use crate::{Error, Format};

mod csv_types;
mod json_types;
mod numeric;

use csv_types::CsvTypes;
use json_types::JsonTypes;

/// Takes a sample off the start of the stream, and puts it back in front.
pub(crate) fn sample(opened: &mut Opened) -> Result<Sample, Error> {
    let mut bytes = Vec::new();
    let taken = opened.stream.by_ref().take(SAMPLE_BYTES as u64).read_to_end(&mut bytes);
    taken.map_err(|source| opened.read_error(source))?;
    let is_whole = bytes.len() < SAMPLE_BYTES;
    let empty: Box<dyn std::io::BufRead + Send> = Box::new(std::io::empty());
    let rest = std::mem::replace(&mut opened.stream, empty);
    opened.stream = Box::new(Cursor::new(bytes.clone()).chain(rest));
    Ok(Sample { bytes, is_whole })
}

/// The start of a file, and whether that is all of it.
pub(crate) struct Sample {
    bytes: Vec<u8>,
    is_whole: bool,
}

impl Sample {
    /// Returns the columns of a text file, and the complete records of the sample.
    pub(crate) fn infer(&self, source: &Source, format: Format) -> Result<(Schema, &[u8]), Error> {
        match format {
            Format::Ndjson => self.infer_json(&source.name(), Objects::Lines),
            Format::Json => self.infer_json(&source.name(), Objects::Elements(Elements::default())),
            Format::Csv | Format::Parquet | Format::ArrowFile | Format::ArrowStream => {
                self.infer_csv(source)
            }
        }
    }

    fn infer_csv(&self, source: &Source) -> Result<(Schema, &[u8]), Error> {
        let name = source.name();
        let mut records = Records::open(&name, self.bytes.as_slice())?;
        let mut types = CsvTypes::new(records.header());
        let mut end = None;
        loop {
            let read = records.next();
            // The end of the sample may have cut this record.
            if !self.is_whole && records.offset() == self.bytes.len() {
                break;
            }
            let Some(line) = read? else { break };
            for column in 0..records.header().len() {
                types.observe(column, records.text(column, line)?, records.is_quoted(column));
            }
            end = Some(records.offset());
        }
        let Some(end) = end else { return Err(Error::NothingToInfer { name }) };
        if !self.is_whole && types.needs_late_values() && source.can_reopen() {
            observe_whole_file(source, &mut types)?;
        }
        Ok((types.schema(), self.bytes.get(..end).unwrap_or_default()))
    }

    fn infer_json(&self, name: &str, mut places: Objects) -> Result<(Schema, &[u8]), Error> {
        let is_lines = matches!(places, Objects::Lines);
        let end = match self.is_whole || !is_lines {
            true => self.bytes.len(),
            false => self.bytes.iter().rposition(|byte| *byte == b'\n').unwrap_or(0),
        };
        let whole = self.bytes.get(..end).unwrap_or_default();
        let mut stream: Stream = Box::new(Cursor::new(whole.to_vec()));
        let (mut types, mut text, mut last) = (JsonTypes::default(), Vec::new(), 0);
        loop {
            let at = match places.next(name, &mut stream, &mut text, last) {
                Ok(Some(at)) => at,
                Ok(None) => break,
                // The sample's end, not the array's.
                Err(Error::ArrayUnended { .. }) if !self.is_whole => break,
                Err(error) => return Err(error),
            };
            last = at.number();
            types.observe(&parse_object(&text, at)?, at)?;
        }
        if last == 0 {
            return Err(Error::NothingToInfer { name: name.to_owned() });
        }
        Ok((Schema::new(types.fields()), whole))
    }
}

/// Reads the file to its end for values that the load cannot catch. A postal code such as `00501`
/// after the sample is a valid integer, for example.
fn observe_whole_file(source: &Source, types: &mut CsvTypes) -> Result<(), Error> {
    let opened = source.open()?;
    let mut records = Records::open(&opened.name, opened.stream)?;
    let width = records.header().len();
    // The load reports a malformed record.
    while let Ok(Some(line)) = records.next() {
        for column in 0..width {
            types.observe_late(column, || records.text(column, line).unwrap_or_default());
        }
    }
    Ok(())
}
