//! The text and CSV formats of `COPY`.
//!
//! [`Reader`] reads back exactly what `write_row` writes, including text that looks like NULL.

use alluvium_engine::{CopyColumns, CopyFormat};
use bytes::{Buf as _, Bytes, BytesMut};

use super::{ROW_BYTES_MAX, Row, RowBuffer};
use crate::failure::{Failure, state};

/// An iterator over the column values of a `DataRow` message.
pub(super) struct Cells<'a>(&'a [u8]);

impl<'a> Cells<'a> {
    pub(super) fn of(row: &'a [u8]) -> Self {
        Self(row)
    }
}

impl<'a> Iterator for Cells<'a> {
    type Item = Option<&'a [u8]>;

    fn next(&mut self) -> Option<Self::Item> {
        let (length, rest) = self.0.split_at_checked(size_of::<i32>())?;
        let length = i32::from_be_bytes(length.try_into().expect("four bytes"));
        // A negative length stands for NULL.
        let Ok(length) = usize::try_from(length) else {
            self.0 = rest;
            return Some(None);
        };
        let (value, rest) = rest.split_at_checked(length)?;
        self.0 = rest;
        Some(Some(value))
    }
}

/// Returns for each column whether an option applies to it.
pub(super) fn forced(
    option: &str,
    named: &CopyColumns,
    columns: &[String],
) -> Result<Vec<bool>, Failure> {
    named.flags(columns).map_err(|name| {
        let message = format!("{option} column {name:?} is not among the columns of the COPY");
        Failure::new(state::NO_COLUMN, message)
    })
}

/// Encodes a row as a line of text or CSV. `force_quote` may have fewer flags than it has columns.
pub(super) fn write_row<'a>(
    cells: impl Iterator<Item = Option<&'a [u8]>>,
    format: &CopyFormat,
    force_quote: &[bool],
) -> Bytes {
    let mut line = BytesMut::new();
    for (place, cell) in cells.enumerate() {
        if 0 < place {
            line.extend_from_slice(&[byte(format.delimiter)]);
        }
        match cell {
            None => line.extend_from_slice(format.null.as_bytes()),
            Some(value) if force_quote.get(place) == Some(&true) => {
                write_quoted(value, format, &mut line)
            }
            Some(value) if format.is_csv => write_csv(value, format, &mut line),
            Some(value) => write_escaped(value, format, &mut line),
        }
    }
    line.extend_from_slice(b"\n");
    line.freeze()
}

fn byte(letter: char) -> u8 {
    u8::try_from(letter).expect("the letters of a format are ASCII")
}

fn write_csv(value: &[u8], format: &CopyFormat, line: &mut BytesMut) {
    let quote = byte(format.quote);
    let is_special = |letter: &u8| [quote, byte(format.delimiter), b'\n', b'\r'].contains(letter);
    if !value.iter().any(is_special) && value != format.null.as_bytes() && value != b"\\." {
        line.extend_from_slice(value);
        return;
    }
    write_quoted(value, format, line);
}

fn write_quoted(value: &[u8], format: &CopyFormat, line: &mut BytesMut) {
    let (quote, escape) = (byte(format.quote), byte(format.escape));
    line.extend_from_slice(&[quote]);
    for letter in value {
        if [quote, escape].contains(letter) {
            line.extend_from_slice(&[escape]);
        }
        line.extend_from_slice(&[*letter]);
    }
    line.extend_from_slice(&[quote]);
}

fn write_escaped(value: &[u8], format: &CopyFormat, line: &mut BytesMut) {
    for letter in value {
        match letter {
            b'\\' => line.extend_from_slice(b"\\\\"),
            b'\n' => line.extend_from_slice(b"\\n"),
            b'\r' => line.extend_from_slice(b"\\r"),
            b'\t' => line.extend_from_slice(b"\\t"),
            other if *other == byte(format.delimiter) => line.extend_from_slice(&[b'\\', *other]),
            other => line.extend_from_slice(&[*other]),
        }
    }
}

/// An incremental parser for the text and CSV formats.
#[derive(Debug)]
pub(super) struct Reader {
    format: CopyFormat,
    columns: Vec<String>,
    /// Whether `FORCE_NULL` and `FORCE_NOT_NULL` apply, for each column.
    forced: Vec<(bool, bool)>,
    /// Input that has not been parsed into rows yet.
    bytes: BytesMut,
    /// How many of those bytes were scanned. `is_quoted` and `is_escaped` are the state there.
    seen: usize,
    is_quoted: bool,
    is_escaped: bool,
    rows: RowBuffer,
    lines: u64,
    is_over: bool,
}

impl Reader {
    pub(super) fn new(format: CopyFormat, columns: &[String]) -> Result<Self, Failure> {
        let null = forced("FORCE_NULL", &format.force_null, columns)?;
        let not_null = forced("FORCE_NOT_NULL", &format.force_not_null, columns)?;
        Ok(Self {
            format,
            columns: columns.to_vec(),
            forced: null.into_iter().zip(not_null).collect(),
            bytes: BytesMut::new(),
            seen: 0,
            is_quoted: false,
            is_escaped: false,
            rows: RowBuffer::default(),
            lines: 0,
            is_over: false,
        })
    }

    /// Parses the next chunk of input.
    pub(super) fn read(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        self.bytes.extend_from_slice(bytes);
        while let Some(end) = self.line_end() {
            let mut line = self.bytes.split_to(end + 1);
            line.truncate(end);
            self.line(&line)?;
        }
        match self.bytes.len() <= ROW_BYTES_MAX {
            true => Ok(()),
            false => {
                Err(self
                    .bad("the row exceeds the limit of 16 MiB, or a quoted field is unterminated"))
            }
        }
    }

    /// Ends the input, and parses a last line that has no newline.
    pub(super) fn end(&mut self) -> Result<(), Failure> {
        if self.is_quoted {
            return Err(self.bad("unterminated quoted field"));
        }
        let rest = self.bytes.split();
        match rest.has_remaining() {
            true => self.line(&rest),
            false => Ok(()),
        }
    }

    /// Takes the buffered rows if they fill a batch or the input has ended.
    pub(super) fn take(&mut self, is_end: bool) -> Option<Vec<Row>> {
        self.rows.take(is_end)
    }

    /// Finds the end of the first line. A quoted or escaped newline does not end a line.
    fn line_end(&mut self) -> Option<usize> {
        let (quote, escape) = (byte(self.format.quote), byte(self.format.escape));
        while let Some(letter) = self.bytes.get(self.seen).copied() {
            self.seen += 1;
            if !self.format.is_csv {
                match letter {
                    _ if self.is_escaped => self.is_escaped = false,
                    b'\\' => self.is_escaped = true,
                    b'\n' => return Some(std::mem::take(&mut self.seen) - 1),
                    _ => {}
                }
            } else if self.is_quoted && letter == escape && escape != quote && !self.is_escaped {
                self.is_escaped = true;
            } else if self.is_escaped {
                self.is_escaped = false;
            } else if letter == quote {
                // A doubled quote closes the quoted section and reopens it.
                self.is_quoted = !self.is_quoted;
            } else if letter == b'\n' && !self.is_quoted {
                return Some(std::mem::take(&mut self.seen) - 1);
            }
        }
        None
    }

    fn line(&mut self, line: &[u8]) -> Result<(), Failure> {
        self.lines += 1;
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        // Older clients send this end-of-data marker.
        self.is_over |= line == b"\\.";
        let is_header = self.format.has_header && self.lines == 1;
        if self.is_over || (is_header && !self.format.matches_header) {
            return Ok(());
        }
        let Ok(text) = std::str::from_utf8(line) else {
            return Err(self.bad("invalid UTF-8"));
        };
        let row = match self.format.is_csv {
            true => split_csv(text, &self.format, if is_header { &[] } else { &self.forced }),
            false => split_escaped(text, &self.format),
        };
        if row.len() != self.columns.len() {
            let (found, expected) = (row.len(), self.columns.len());
            return Err(self.bad(&format!("expected {expected} columns, found {found}")));
        }
        if is_header {
            return self.check_header(&row);
        }
        self.rows.add(row);
        Ok(())
    }

    fn check_header(&self, header: &Row) -> Result<(), Failure> {
        let mut names = header.iter().zip(&self.columns);
        let Some((found, expected)) = names.find(|(found, name)| found.as_ref() != Some(*name))
        else {
            return Ok(());
        };
        let found = found.as_ref().unwrap_or(&self.format.null);
        Err(self.bad(&format!("expected column {expected:?} in the header, found {found:?}")))
    }

    fn bad(&self, why: &str) -> Failure {
        Failure::new(
            state::BAD_COPY,
            format!("invalid COPY data in line {}: {why}", self.lines.max(1)),
        )
    }
}

fn split_csv(line: &str, format: &CopyFormat, forced: &[(bool, bool)]) -> Row {
    let CopyFormat { delimiter, quote, escape, null, .. } = format;
    let push = |row: &mut Row, cell: String, was_quoted: bool| {
        let (force_null, force_not_null) = forced.get(row.len()).copied().unwrap_or_default();
        let can_be_null = if was_quoted { force_null } else { !force_not_null };
        row.push((!can_be_null || cell != *null).then_some(cell));
    };
    let (mut row, mut value) = (Vec::new(), String::new());
    let (mut was_quoted, mut is_quoted) = (false, false);
    let mut letters = line.chars().peekable();
    while let Some(letter) = letters.next() {
        if is_quoted
            && letter == *escape
            && letters.peek().is_some_and(|next| next == quote || next == escape)
        {
            value.extend(letters.next());
        } else if letter == *quote {
            (was_quoted, is_quoted) = (true, !is_quoted);
        } else if letter == *delimiter && !is_quoted {
            push(&mut row, std::mem::take(&mut value), was_quoted);
            was_quoted = false;
        } else {
            value.push(letter);
        }
    }
    push(&mut row, value, was_quoted);
    row
}

fn split_escaped(line: &str, format: &CopyFormat) -> Row {
    let mut row = Vec::new();
    let (mut raw, mut value) = (String::new(), String::new());
    let mut letters = line.chars();
    let mut next = letters.next();
    while let Some(letter) = next {
        raw.push(letter);
        if letter == format.delimiter {
            raw.pop();
            let cell = std::mem::take(&mut value);
            row.push((std::mem::take(&mut raw) != format.null).then_some(cell));
        } else if letter == '\\' {
            let escaped = letters.next();
            raw.extend(escaped);
            value.extend(escaped.map(unescaped));
        } else {
            value.push(letter);
        }
        next = letters.next();
    }
    row.push((raw != format.null).then_some(value));
    row
}

fn unescaped(letter: char) -> char {
    match letter {
        'b' => '\u{8}',
        'f' => '\u{c}',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\u{b}',
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader(format: CopyFormat, columns: usize) -> Reader {
        Reader::new(format, &vec![String::new(); columns]).expect("no option names a column")
    }

    #[test]
    fn what_is_written_is_read_as_it_was_however_it_is_cut() {
        let cells = ["plain", "", "a\tb", "c\nd", "e\\f", "g\"h,i", "\\N", "\\.", "é", "\r"];
        let row: Row = cells.iter().map(|cell| Some((*cell).to_owned())).chain([None]).collect();
        for format in [true, false].map(CopyFormat::new) {
            let written = row.iter().map(|cell| cell.as_ref().map(String::as_bytes));
            let line = write_row(written, &format, &[]);
            for size in [1, 3, line.len()] {
                let mut reader = reader(format.clone(), row.len());
                for piece in line.chunks(size) {
                    reader.read(piece).expect("it was written here");
                }
                reader.end().expect("nothing is left");
                assert_eq!(reader.take(true), Some(vec![row.clone()]), "{format:?} by {size}");
            }
        }
    }

    #[test]
    fn a_line_that_fits_no_row_is_named() {
        let failure = reader(CopyFormat::new(true), 2)
            .read(b"1,2\n3\n")
            .expect_err("the second has one value");
        assert!(failure.into_info().message.contains("line 2"));
        let mut reader = reader(CopyFormat::new(true), 1);
        reader.read(b"\"open\n").expect("it may be closed yet");
        assert!(reader.end().is_err());
    }

    #[test]
    fn a_header_and_an_old_end_are_no_rows() {
        let mut reader = reader(CopyFormat { has_header: true, ..CopyFormat::new(true) }, 1);
        reader.read(b"name\r\nx\r\n\\.\r\n").expect("one row");
        assert_eq!(reader.take(true), Some(vec![vec![Some("x".to_owned())]]));
    }

    #[test]
    fn the_values_of_a_row_message_are_found() {
        let mut row = Vec::new();
        row.extend_from_slice(&2_i32.to_be_bytes());
        row.extend_from_slice(b"ab");
        row.extend_from_slice(&(-1_i32).to_be_bytes());
        let cells: Vec<_> = Cells::of(&row).collect();
        assert_eq!(cells, [Some(b"ab".as_slice()), None]);
    }
}
