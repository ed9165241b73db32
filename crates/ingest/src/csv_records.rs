//! The CSV tokenizer: blocks of records, with their fields and line numbers.
//!
//! The `csv` crate drops what exact loading needs: whether a field was quoted, blank lines, and
//! whether the last quote was closed.

use std::io::{self, BufRead};

use crate::dialect::Dialect;
use crate::limits::{FOOTER_BYTES_MAX, RECORD_BYTES_MAX};
use crate::{Error, Location, names};

mod block;
mod scanner;
mod totals;

pub(crate) use block::{Block, Cell};
use scanner::{Scanner, Stop};

/// The most bytes that are taken from the input at once.
const READ_BYTES: usize = 32 * 1024;
/// A block counts as the last one if fewer bytes follow it, which may be notes below a table.
const NOTES_BYTES: usize = 256;

/// The records of a CSV file, after its header.
pub(crate) struct Records<R> {
    name: String,
    input: R,
    has_ended: bool,
    /// What was read and is in no block yet, and its first line.
    buffer: Vec<u8>,
    line: u64,
    dialect: Dialect,
    pub(crate) header: Vec<String>,
    /// Whether every name is in quotes, as from a program that quotes all text.
    pub(crate) is_header_quoted: bool,
    /// How many rows of only separators were skipped.
    pub(crate) empty_rows: u64,
    is_first_block: bool,
    /// The number of fields in the previous block.
    fields: usize,
}

impl<R: BufRead> Records<R> {
    /// Opens a file at its first record, which is not read as a header.
    pub(crate) fn without_header(name: &str, input: R, dialect: Dialect) -> Result<Self, Error> {
        let mut records = Self {
            name: name.to_owned(),
            input,
            has_ended: false,
            buffer: Vec::new(),
            line: 1,
            dialect,
            header: Vec::new(),
            is_header_quoted: false,
            empty_rows: 0,
            is_first_block: true,
            fields: 0,
        };
        while records.line <= dialect.skip_lines && records.skip_line()? {}
        Ok(records)
    }

    pub(crate) fn open(name: &str, input: R, dialect: Dialect) -> Result<Self, Error> {
        let mut records = Self::without_header(name, input, dialect)?;
        let first = loop {
            let scanner = records.scan(1)?;
            match scanner.rows.first() {
                None => return Err(Error::Empty { name: name.to_owned() }),
                Some(row) if row.is_blank() => drop(records.take(scanner)),
                Some(_) => break scanner,
            }
        };
        let row = first.rows[0];
        if dialect.header_rows == 0 {
            records.header = (0..row.width).map(|at| names::or_numbered("", at)).collect();
            return Ok(records);
        }
        let mut block = records.take(first);
        if let Some(rejected) = block.rejected.pop() {
            return Err(rejected.reason);
        }
        records.header = block.cells(&row).map(|cell| cell.text.to_owned()).collect();
        records.is_header_quoted = block.cells(&row).all(|cell| cell.is_quoted);
        for _ in 1..dialect.header_rows {
            records.read(1)?;
        }
        Ok(records)
    }

    /// Reads up to `rows` records, and rejects those that do not have the fields of the header.
    ///
    /// A blank line is a record in a file with one column. In any other it is skipped, and so is a
    /// row of only separators.
    pub(crate) fn next(&mut self, rows: usize) -> Result<Option<Block>, Error> {
        let mut scanner = self.scan(rows)?;
        if let Some(footer @ 1..) = self.dialect.footer_rows {
            self.fill(scanner.position + FOOTER_BYTES_MAX)?;
            if self.has_ended {
                self.cut_footer(footer)?;
                scanner = self.scan(rows)?;
            }
        }
        if scanner.rows.is_empty() {
            return Ok(None);
        }
        let (mut block, expected) = (self.take(scanner), self.header.len());
        let (mut rows, mut ragged) = (std::mem::take(&mut block.rows), Vec::new());
        rows.retain(|row| {
            let (line, found) = (row.line, row.width);
            if 1 < expected && block.is_empty(row) && (found == 1 || !self.dialect.keeps_empty_rows)
            {
                self.empty_rows += u64::from(1 < found);
                return false;
            }
            if expected != found {
                ragged.push((line, Error::Ragged { line, expected, found }));
            }
            true
        });
        block.rows = rows;
        block.reject(ragged);
        let is_first = std::mem::take(&mut self.is_first_block);
        if self.dialect.footer_rows.is_none() {
            self.fill(NOTES_BYTES)?;
            let is_last = self.has_ended && self.buffer.len() < NOTES_BYTES;
            let lines = totals::find(&block, totals::Part { is_first, is_last });
            block.reject(lines.into_iter().map(|line| (line, Error::Totals { line })));
        }
        Ok(Some(block))
    }

    /// Returns the line and the fields of the next record. A malformed one has a single field.
    pub(crate) fn next_leniently(&mut self) -> Option<(u64, Vec<String>)> {
        let line = self.line;
        match self.read(1) {
            Ok(block) => {
                Some((line, block.cells(block.rows.first()?).map(|it| it.text.into()).collect()))
            }
            Err(Error::TextAfterQuote { .. }) => {
                self.skip_line().ok().map(|_| (line, vec!["\"".to_owned()]))
            }
            Err(_) => None,
        }
    }

    /// Skips a line, whatever quotes it has. Returns false at the end of the input.
    fn skip_line(&mut self) -> Result<bool, Error> {
        if self.dialect.sheet.is_some() {
            return Ok(!self.read(1)?.rows.is_empty());
        }
        loop {
            if let Some(end) = self.buffer.iter().position(|byte| matches!(byte, b'\n' | b'\r')) {
                self.fill(end + 2)?;
                self.buffer.drain(..=end + usize::from(self.buffer[end..].starts_with(b"\r\n")));
                self.line += 1;
                return Ok(true);
            }
            self.buffer.clear();
            self.fill(1)?;
            if self.buffer.is_empty() {
                return Ok(false);
            }
        }
    }

    /// Removes the last rows that have a value from the buffer, which has the end of the input.
    fn cut_footer(&mut self, rows: u16) -> Result<(), Error> {
        let is_value = |byte: &u8| *byte != self.dialect.separator && !byte.is_ascii_whitespace();
        let (mut starts, mut scanner) = (Vec::new(), Scanner::new(self.dialect, 0, self.line));
        while scanner.position < self.buffer.len() {
            scanner = Scanner::new(self.dialect, scanner.position, scanner.line);
            scanner
                .scan(&self.buffer, true, usize::MAX)
                .map_err(|it| self.error(it, scanner.line))?;
            let filled =
                scanner.rows.iter().filter(|it| self.buffer[it.start..it.end].iter().any(is_value));
            starts.extend(filled.map(|row| row.start));
        }
        let first = starts.len().checked_sub(rows.into());
        let first = first.ok_or(Error::Footer { rows, limit: FOOTER_BYTES_MAX })?;
        self.buffer.truncate(starts[first]);
        self.dialect.footer_rows = Some(0);
        Ok(())
    }

    fn read(&mut self, rows: usize) -> Result<Block, Error> {
        self.scan(rows).map(|scanner| self.take(scanner))
    }

    /// Finds the next records, which stay in the buffer. A malformed one is an error once it is the
    /// first.
    fn scan(&mut self, rows: usize) -> Result<Scanner, Error> {
        let mut scanner = Scanner::new(self.dialect, 0, self.line);
        scanner.rows.reserve(rows.min(self.fields));
        scanner.spans.reserve(self.fields);
        loop {
            let scanned = scanner.scan(&self.buffer, self.has_ended, rows);
            let partial = self.buffer.len() - scanner.position;
            match scanned {
                // Doubling keeps the repeated scans of a long record linear.
                Err(Stop::Incomplete) if partial <= RECORD_BYTES_MAX => {
                    self.fill(scanner.position + (2 * partial).min(RECORD_BYTES_MAX) + 1)?;
                }
                Err(stop) if scanner.rows.is_empty() => return Err(self.error(stop, scanner.line)),
                Ok(()) | Err(_) => return Ok(scanner),
            }
        }
    }

    fn take(&mut self, scanner: Scanner) -> Block {
        let mut rest = Vec::with_capacity(self.buffer.len() + READ_BYTES);
        rest.extend_from_slice(&self.buffer[scanner.position..]);
        self.buffer.truncate(scanner.position);
        (self.line, self.fields) = (scanner.line, scanner.spans.len());
        Block::new(
            std::mem::replace(&mut self.buffer, rest),
            scanner.spans,
            scanner.rows,
            &self.header,
        )
    }

    /// Reads until the buffer has `length` bytes, or the input ends.
    fn fill(&mut self, length: usize) -> Result<(), Error> {
        while self.buffer.len() < length && !self.has_ended {
            let available = match self.input.fill_buf() {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                filled => {
                    filled.map_err(|source| Error::Read { name: self.name.clone(), source })?
                }
            };
            // Above the header, the buffer is moved for each line.
            let count = available.len().min(if self.header.is_empty() { 256 } else { READ_BYTES });
            self.buffer.extend_from_slice(&available[..count]);
            self.input.consume(count);
            self.has_ended = count == 0;
        }
        Ok(())
    }

    fn error(&self, stop: Stop, line: u64) -> Error {
        let name = |column| column_name(&self.header, column);
        match stop {
            Stop::Incomplete | Stop::TooLarge => {
                Error::RecordTooLarge { at: Location::Line(line), limit: RECORD_BYTES_MAX }
            }
            Stop::UnclosedQuote { opened, column } => {
                Error::UnclosedQuote { at: Location::Line(opened), column: name(column) }
            }
            Stop::TextAfterQuote { opened, column, line } => {
                Error::TextAfterQuote { at: Location::Line(opened), column: name(column), line }
            }
        }
    }
}

fn column_name(header: &[String], column: usize) -> String {
    header.get(column).cloned().unwrap_or_else(|| format!("number {}", column + 1))
}

#[cfg(test)]
mod tests {
    use std::io::BufReader;

    use alluvium_stdx::Prng;

    use super::*;

    #[test]
    fn fields_of_another_writer_are_read_back_at_any_buffer_size() {
        let mut prng = Prng::from_seed(3);
        let parts = ["a", "é", ",", "\"", "\n", "\r", "\r\n", " "];
        for terminator in [csv::Terminator::CRLF, csv::Terminator::Any(b'\n')] {
            let mut field = || -> String {
                (0..prng.below(4)).map(|_| *prng.pick(&parts).expect("parts")).collect()
            };
            let rows: Vec<[String; 2]> = (0..300).map(|_| [field(), field()]).collect();
            let mut writer = csv::WriterBuilder::new().terminator(terminator).from_writer(vec![]);
            writer.write_record(["a", "b"]).expect("header");
            rows.iter().for_each(|row| writer.write_record(row).expect("row"));
            let bytes = writer.into_inner().expect("flushed");
            for capacity in [1, 2, 7, 4096] {
                let input = BufReader::with_capacity(capacity, bytes.as_slice());
                let dialect = Dialect {
                    separator: b',',
                    header_rows: 1,
                    keeps_empty_rows: true,
                    ..Dialect::default()
                };
                let mut records = Records::open("a.csv", input, dialect).expect("header");
                let mut expected_line = 2;
                for rows in rows.chunks(17) {
                    let block = records.next(17).expect("valid").expect("records");
                    assert_eq!(block.rows.len(), rows.len());
                    for (found, row) in block.rows.iter().zip(rows) {
                        assert_eq!(found.line, expected_line);
                        assert_eq!([0, 1].map(|at| block.cell(found, at).text), *row);
                        expected_line += 1 + row.concat().matches('\n').count() as u64;
                    }
                }
                assert!(records.next(1).expect("valid").is_none());
            }
        }
    }
}
