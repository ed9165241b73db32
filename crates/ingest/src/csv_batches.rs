//! CSV records as batches. At most one batch is in memory.

use alluvium_types::{Field, Schema};
use arrow::array::{ArrayRef, RecordBatch, new_null_array};

use crate::align::Alignment;
use crate::builder::Builder;
use crate::csv_records::Records;
use crate::csv_values::Spellings;
use crate::dialect::{self, Dialect};
use crate::files::DataFile;
use crate::limits::{BATCH_BYTES, BATCH_ROWS};
use crate::rejected::Rejects;
use crate::source::{Opened, Source};
use crate::stream::Stream;
use crate::text::Fault;
use crate::{Error, Location, Options};

/// Batches of a CSV file.
pub(crate) struct CsvBatches {
    records: Records<Stream>,
    alignment: Alignment,
    /// The columns of the table that the file has, with their positions in it.
    columns: Vec<(usize, Field)>,
    spellings: Spellings,
    source: Source,
    dialect: Dialect,
    options: Options,
}

impl CsvBatches {
    pub(crate) fn open(
        file: &DataFile,
        mut opened: Opened,
        schema: &Schema,
        options: &Options,
    ) -> Result<Self, Error> {
        let (sample, name) = (opened.sample()?, opened.name);
        let dialect = dialect::detect(&name, &sample.bytes, Some(schema), options)?;
        let records = Records::open(&name, opened.stream, dialect, options)?;
        let alignment = Alignment::new(file, records.header(), schema)?;
        let columns = alignment.present().map(|(at, field)| (at, field.clone())).collect();
        let start = Records::open(&name, sample.bytes.as_slice(), dialect, options)?;
        let is_final = sample.is_whole || !file.source.can_reopen();
        let spellings =
            Spellings::survey(start, (&alignment, dialect.separator), options, is_final);
        let (source, options) = (file.source.clone(), options.clone());
        Ok(Self { records, alignment, columns, spellings, source, dialect, options })
    }

    /// Describes what differs from plain CSV, as far as the file was read.
    pub(crate) fn notes(&self) -> Vec<String> {
        let Dialect { separator, skip_lines, has_spaces } = self.dialect;
        let empty_rows = self.records.empty_rows();
        let own = [
            (separator != b',').then(|| format!("separator {:?}", char::from(separator))),
            has_spaces.then(|| "spaces after separators ignored".to_owned()),
            (0 < skip_lines).then(|| format!("header on line {}", skip_lines + 1)),
            (0 < empty_rows).then(|| format!("empty rows skipped: {empty_rows}")),
        ];
        own.into_iter().flatten().chain(self.spellings.notes(&self.alignment)).collect()
    }

    pub(crate) fn next(&mut self, rejects: &mut Rejects) -> Result<Option<RecordBatch>, Error> {
        let mut builders = self.builders();
        // A builder cannot take back part of a row, so a row that may be rejected is tried first.
        let mut trial = rejects.is_on().then(|| self.builders());
        let (mut lines, mut count, start) = (Vec::new(), 0, self.records.offset());
        let batch_rows = self.alignment.batch_rows(BATCH_ROWS);
        while count < batch_rows && self.records.offset() - start < BATCH_BYTES {
            let Some(line) = self.records.next().transpose() else { break };
            if let Ok(line) = line
                && self.is_blank_end(line)?
            {
                break;
            }
            count += 1;
            let pushed = line.and_then(|line| {
                trial.iter_mut().try_for_each(|trial| self.push_row(trial, line))?;
                self.push_row(&mut builders, line).map(|()| lines.push(line))
            });
            if let Err(error) = pushed {
                rejects.add(error, || Some(self.records.line_text()))?;
                trial = Some(self.builders());
            }
        }
        if count == 0 {
            return Ok(None);
        }
        let empty = new_null_array(&arrow::datatypes::DataType::Null, lines.len());
        let mut columns: Vec<ArrayRef> = vec![empty; self.records.header().len()];
        let locate = |row: usize| Location::Line(lines.get(row).copied().unwrap_or(0));
        for ((position, _), builder) in self.columns.iter().zip(builders) {
            columns[*position] = builder.finish(locate(0))?;
        }
        self.alignment.batch(&columns, lines.len(), locate).map(Some)
    }

    fn builders(&self) -> Vec<Builder> {
        self.columns.iter().map(|(_, field)| Builder::new(field)).collect()
    }

    fn push_row(&mut self, builders: &mut [Builder], line: u64) -> Result<(), Error> {
        for &position in self.alignment.unnamed() {
            if !self.records.text(position, line)?.trim().is_empty() {
                return Err(self.alignment.unnamed_error(position));
            }
        }
        for (column, builder) in builders.iter_mut().enumerate() {
            match self.push_field(builder, column, line) {
                Err(Error::AmbiguousNumber { .. } | Error::AmbiguousDate { .. })
                    if !self.spellings.is_final =>
                {
                    self.survey_whole_file(line)?;
                    self.push_field(builder, column, line)
                }
                pushed => pushed,
            }?;
        }
        Ok(())
    }

    fn push_field(&self, builder: &mut Builder, column: usize, line: u64) -> Result<(), Error> {
        let (position, field) = &self.columns[column];
        let (text, is_quoted) =
            (self.records.text(*position, line)?, self.records.is_quoted(*position));
        let pushed =
            self.spellings.push(builder, (*position, field), (text, is_quoted), &self.options);
        pushed.map_err(|fault| fault.at(Location::Line(line), field, text))
    }

    fn survey_whole_file(&mut self, line: u64) -> Result<(), Error> {
        let Self { source, dialect, options, alignment, spellings, .. } = self;
        let opened = source.open(options)?;
        let records = Records::open(&opened.name, opened.stream, *dialect, options)?;
        spellings
            .revise(Spellings::survey(records, (alignment, dialect.separator), options, true), line)
    }

    /// Handles a blank line in a file whose only column is not nullable, such as a list of keys.
    /// Blank lines at the end are ignored. Anywhere else the line is a NULL.
    fn is_blank_end(&mut self, line: u64) -> Result<bool, Error> {
        let [(_, field)] = self.columns.as_slice() else { return Ok(false) };
        if field.nullable || !self.records.is_blank() {
            return Ok(false);
        }
        while self.records.next()?.is_some() {
            if !self.records.is_blank() {
                return Err(Fault::Null.at(Location::Line(line), field, ""));
            }
        }
        Ok(true)
    }
}
