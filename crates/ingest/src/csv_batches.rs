//! CSV records as batches. Threads take turns to split a block off the file, and convert their
//! blocks in parallel. Batches and errors keep the order of the file.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

use alluvium_stdx::spawn::{side_by_side, workers};
use alluvium_types::Schema;
use arrow::array::RecordBatch;

use crate::align::{Alignment, by_position};
use crate::csv_records::{Block, Records};
use crate::csv_values::Spellings;
use crate::dialect::{self, Dialect};
use crate::files::DataFile;
use crate::infer::sampled_types;
use crate::limits::BATCH_ROWS;
use crate::rejected::Rejects;
use crate::source::{Input, Opened, Source};
use crate::stream::Stream;
use crate::text::Fault;
use crate::{Error, Location, Options};

mod converter;
mod plain;

use converter::{Converted, Converter};

/// The blocks that each thread converts before their batches are returned.
const BLOCKS_PER_THREAD: usize = 4;

/// Batches of a CSV file.
pub(crate) struct CsvBatches {
    blocks: Blocks,
    converter: Converter,
    ready: VecDeque<Result<Converted, Error>>,
    threads: usize,
    source: Source,
    dialect: Dialect,
}

/// The part of the work that is sequential.
struct Blocks {
    records: Records<Stream>,
    count: u64,
    /// The first of the blank lines that no value has followed yet.
    blank_line: Option<u64>,
}

impl CsvBatches {
    pub(crate) fn open(
        file: &DataFile,
        mut opened: Opened,
        schema: &Schema,
        options: &Options,
    ) -> Result<Self, Error> {
        let (sample, source) = (opened.sample()?, file.source.clone());
        let dialect = dialect::detect(&opened, &sample.bytes, Some(schema), options)?;
        let mut records = Records::open(&opened.name, opened.stream, dialect)?;
        if dialect.header_rows == 0 {
            records.header = by_position(file, &records.header, schema);
        }
        let alignment = Alignment::new(file, &records.header, schema, &options.defaulted)?;
        let mut start =
            Records::open(&opened.name, &sample.bytes[..], dialect.of_sample(sample.is_whole))?;
        start.header.clone_from(&records.header);
        let is_final = sample.is_whole || !source.can_reopen();
        let converter = Converter {
            spellings: Spellings::survey(start, &alignment, dialect, options, is_final),
            sampled: sampled_types(&opened.name, &sample, dialect, options)?,
            alignment,
            width: records.header.len(),
            options: options.clone(),
        };
        // A pipe may be slow, and a server has other requests to run.
        let threads =
            if !is_final && matches!(source.input, Input::Path(_)) { workers() } else { 1 };
        let blocks = Blocks { records, count: 0, blank_line: None };
        Ok(Self { blocks, converter, ready: VecDeque::new(), threads, source, dialect })
    }

    pub(crate) fn schema(&self) -> &Schema {
        self.converter.alignment.schema()
    }

    /// Describes what differs from plain CSV, as far as the file was read.
    pub(crate) fn notes(&self) -> Vec<String> {
        let Dialect { separator, skip_lines, has_spaces, header_rows, .. } = self.dialect;
        let empty_rows = self.blocks.records.empty_rows;
        let own = [
            (separator != b',').then(|| format!("separator {:?}", char::from(separator))),
            has_spaces.then(|| "spaces after separators ignored".to_owned()),
            match header_rows {
                0 => Some("no header".to_owned()),
                _ => (0 < skip_lines).then(|| format!("header on line {}", skip_lines + 1)),
            },
            (0 < empty_rows).then(|| format!("empty rows skipped: {empty_rows}")),
        ];
        let Converter { spellings, alignment, .. } = &self.converter;
        own.into_iter().flatten().chain(spellings.notes(alignment)).collect()
    }

    pub(crate) fn next(&mut self, rejects: &mut Rejects) -> Result<Option<RecordBatch>, Error> {
        loop {
            if self.ready.is_empty() {
                self.convert_blocks();
            }
            match self.ready.pop_front().transpose()? {
                None => return Ok(None),
                Some(Converted::Batch(batch, bad, _))
                    if batch.num_rows() == 0 && bad.is_empty() => {}
                Some(Converted::Batch(batch, bad, origins)) => {
                    rejects.note(origins.into_iter());
                    bad.into_iter().try_for_each(|row| rejects.add(row.reason, || row.text))?;
                    return Ok(Some(batch));
                }
                Some(Converted::Ambiguous(block)) => {
                    self.survey_whole_file()?;
                    self.ready.push_front(self.converter.convert(block));
                }
            }
        }
    }

    fn convert_blocks(&mut self) {
        let count = if self.threads == 1 { 1 } else { self.threads * BLOCKS_PER_THREAD };
        let (blocks, converter) = (Mutex::new(&mut self.blocks), &self.converter);
        let mut done = side_by_side("csv-reader", self.threads, vec![(); count], |()| {
            let mut blocks = blocks.lock().unwrap_or_else(PoisonError::into_inner);
            let (block, number) = (blocks.next(&converter.alignment).transpose(), blocks.count);
            drop(blocks);
            (number, block.map(|block| converter.convert(block?)))
        });
        done.sort_by_key(|(number, _)| *number);
        self.ready.extend(done.into_iter().filter_map(|(_, converted)| converted));
    }

    fn survey_whole_file(&mut self) -> Result<(), Error> {
        let Converter { spellings, alignment, options, .. } = &mut self.converter;
        if !spellings.is_final {
            let opened = self.source.open(options)?;
            let mut records = Records::open(&opened.name, opened.stream, self.dialect)?;
            records.header.clone_from(&self.blocks.records.header);
            spellings.revise(Spellings::survey(records, alignment, self.dialect, options, true));
        }
        Ok(())
    }
}

impl Blocks {
    fn next(&mut self, alignment: &Alignment) -> Result<Option<Block>, Error> {
        self.count += 1;
        let Some(mut block) = self.records.next(alignment.batch_rows(BATCH_ROWS))? else {
            return Ok(None);
        };
        // In a file whose only column is not nullable, such as a list of keys, blank lines at the
        // end are ignored. Anywhere else such a line is a NULL.
        if let ([_], Some((_, field))) = (&self.records.header[..], alignment.present().next())
            && !field.nullable
        {
            for row in &block.rows {
                match (row.is_blank(), self.blank_line) {
                    (true, None) => self.blank_line = Some(row.line),
                    (false, Some(line)) => {
                        return Err(Fault::Null.at(Location::Line(line), field, ""));
                    }
                    _ => {}
                }
            }
            block.rows.retain(|row| !row.is_blank());
        }
        Ok(Some(block))
    }
}
