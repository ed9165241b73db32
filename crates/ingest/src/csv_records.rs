//! The CSV tokenizer: records, their fields and their line numbers.
//!
//! The `csv` crate drops what exact loading needs: whether a field was quoted, blank lines, and
//! whether the last quote was closed. At most one record is in memory.

use std::io::{self, BufRead};

use crate::dialect::Dialect;
use crate::limits::RECORD_BYTES_MAX;
use crate::{Error, Location, Options};

mod scanner;

use scanner::{Scanner, Span, State};

/// The records of a CSV file, after its header.
pub(crate) struct Records<R> {
    name: String,
    input: R,
    header: Vec<String>,
    scanner: Scanner,
    /// Bytes consumed so far.
    offset: usize,
    /// How many rows of only separators were skipped; `None` if they are kept.
    empty_rows: Option<u64>,
}

impl<R: BufRead> Records<R> {
    /// Opens a file at its first record, which is not read as a header.
    pub(crate) fn without_header(name: &str, input: R, dialect: Dialect) -> Result<Self, Error> {
        let scanner = Scanner::new(dialect.separator, dialect.has_spaces);
        let (name, header) = (name.to_owned(), Vec::new());
        let mut records = Self { name, input, header, scanner, offset: 0, empty_rows: None };
        while records.scanner.line <= dialect.skip_lines && records.skip_line()? {}
        Ok(records)
    }

    pub(crate) fn open(
        name: &str,
        input: R,
        dialect: Dialect,
        options: &Options,
    ) -> Result<Self, Error> {
        let mut records = Self::without_header(name, input, dialect)?;
        records.empty_rows = (!options.keep_empty_rows).then_some(0);
        let line = loop {
            match records.read()? {
                None => return Err(Error::Empty { name: name.to_owned() }),
                Some(_) if records.is_blank() => {}
                Some(line) => break line,
            }
        };
        let names = (0..records.scanner.fields.len()).map(|column| records.text(column, line));
        records.header = names.map(|name| name.map(str::to_owned)).collect::<Result<_, _>>()?;
        Ok(records)
    }

    pub(crate) fn header(&self) -> &[String] {
        &self.header
    }

    /// Reads the next record and checks its number of fields. Returns the line where it starts.
    ///
    /// A blank line is a record in a file with one column. In any other it is skipped, and so is a
    /// row of only separators.
    pub(crate) fn next(&mut self) -> Result<Option<u64>, Error> {
        while let Some(line) = self.read()? {
            let (expected, found) = (self.header.len(), self.scanner.fields.len());
            let is_empty =
                |it: &Span| !it.is_quoted && self.scanner.field(*it).trim_ascii().is_empty();
            let is_empty = 1 < expected && self.scanner.fields.iter().all(is_empty);
            match &mut self.empty_rows {
                _ if is_empty && found == 1 => {}
                Some(count) if is_empty => *count += 1,
                _ if expected == found => return Ok(Some(line)),
                _ => return Err(Error::Ragged { line, expected, found }),
            }
        }
        Ok(None)
    }

    /// Returns the line and the fields of the next record. A malformed one has a single field.
    pub(crate) fn next_leniently(&mut self) -> Option<(u64, Vec<String>)> {
        let line = self.scanner.line;
        match self.read() {
            Ok(read) => Some((read?, self.fields())),
            Err(Error::TextAfterQuote { .. }) => {
                self.skip_line().ok().map(|_| (line, vec!["\"".to_owned()]))
            }
            Err(_) => None,
        }
    }

    /// Returns the number of skipped rows that had only separators.
    pub(crate) fn empty_rows(&self) -> u64 {
        self.empty_rows.unwrap_or(0)
    }

    /// Returns the current record as a line of CSV.
    pub(crate) fn line_text(&self) -> String {
        let quote = |(field, span): (String, &Span)| match span.is_quoted {
            true => format!("\"{}\"", field.replace('"', "\"\"")),
            false => field,
        };
        let fields = self.fields().into_iter().zip(&self.scanner.fields).map(quote);
        fields.collect::<Vec<_>>().join(&char::from(self.scanner.separator).to_string())
    }

    fn fields(&self) -> Vec<String> {
        let text = |span: &Span| String::from_utf8_lossy(self.scanner.field(*span)).into();
        self.scanner.fields.iter().map(text).collect()
    }

    /// Skips the rest of a line, whatever quotes it has. Returns false at the end of the input.
    fn skip_line(&mut self) -> Result<bool, Error> {
        loop {
            let available = self.input.fill_buf().map_err(|it| read_error(&self.name, it))?;
            let Some(&byte) = available.first() else { return Ok(false) };
            self.input.consume(1);
            let was_after_cr = std::mem::replace(&mut self.scanner.is_after_cr, byte == b'\r');
            if byte == b'\r' || (byte == b'\n' && !was_after_cr) {
                self.scanner.line += 1;
                return Ok(true);
            }
        }
    }

    /// Returns a field of the current record.
    #[inline]
    pub(crate) fn text(&self, column: usize, line: u64) -> Result<&str, Error> {
        self.scanner.text(column).ok_or_else(|| Error::NotUtf8 {
            at: Location::Line(line),
            column: self.column_name(column),
        })
    }

    pub(crate) fn is_quoted(&self, column: usize) -> bool {
        self.scanner.fields[column].is_quoted
    }

    /// Returns whether the current record is a line without any character.
    pub(crate) fn is_blank(&self) -> bool {
        self.scanner.record().is_empty()
            && matches!(self.scanner.fields[..], [only] if !only.is_quoted)
    }

    /// Returns the offset of the first byte that was not read yet.
    pub(crate) fn offset(&self) -> usize {
        self.offset
    }

    fn column_name(&self, column: usize) -> String {
        self.header.get(column).cloned().unwrap_or_else(|| format!("number {}", column + 1))
    }

    fn read(&mut self) -> Result<Option<u64>, Error> {
        let (line, start) = (self.scanner.line, self.offset);
        self.scanner.begin_record();
        loop {
            let available = match self.input.fill_buf() {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                filled => filled.map_err(|source| read_error(&self.name, source))?,
            };
            if available.is_empty() {
                return self.end_of_input(line);
            }
            let used = self.scanner.scan(available);
            self.input.consume(used);
            self.offset += used;
            if RECORD_BYTES_MAX < self.offset - start {
                let (at, limit) = (Location::Line(line), RECORD_BYTES_MAX);
                return Err(Error::RecordTooLarge { at, limit });
            }
            if self.scanner.state == State::RecordEnd {
                return Ok(Some(line));
            }
            if self.scanner.state == State::Malformed {
                let (at, column) = self.open_quote();
                return Err(Error::TextAfterQuote { at, column, line: self.scanner.line });
            }
        }
    }

    fn end_of_input(&mut self, line: u64) -> Result<Option<u64>, Error> {
        match self.scanner.state {
            State::RecordStart => Ok(None),
            State::Quoted | State::Malformed => {
                let (at, column) = self.open_quote();
                Err(Error::UnclosedQuote { at, column })
            }
            State::FieldStart | State::Unquoted | State::AfterQuote | State::RecordEnd => {
                self.scanner.end_record();
                Ok(Some(line))
            }
        }
    }

    /// Returns where the quoted field that is being read starts.
    fn open_quote(&self) -> (Location, String) {
        (Location::Line(self.scanner.quote_line), self.column_name(self.scanner.fields.len()))
    }
}

fn read_error(name: &str, source: io::Error) -> Error {
    Error::Read { name: name.to_owned(), source }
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
                let (dialect, mut options) = (
                    Dialect { separator: b',', skip_lines: 0, has_spaces: false },
                    Options::default(),
                );
                options.keep_empty_rows = true;
                let mut records = Records::open("a.csv", input, dialect, &options).expect("header");
                let mut expected_line = 2;
                for row in &rows {
                    let line = records.next().expect("valid").expect("a record");
                    assert_eq!(line, expected_line);
                    assert_eq!([0, 1].map(|at| records.text(at, line).expect("text")), *row);
                    expected_line += 1 + row.concat().matches('\n').count() as u64;
                }
                assert_eq!(records.next().expect("valid"), None);
            }
        }
    }
}
