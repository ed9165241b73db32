//! Splits buffered bytes into records and fields, as RFC 4180 does.
//!
//! A record ends with LF, CR LF or CR, and a quote inside an unquoted field is an ordinary character.

use super::block::{Quoting, Row, Span};
use crate::dialect::Dialect;
use crate::limits::{BATCH_BYTES, BLOCK_FIELDS, RECORD_BYTES_MAX};

/// Why the record at the scanner's position was not read.
#[derive(Debug, Clone, Copy)]
pub(super) enum Stop {
    /// It may continue after the buffered bytes.
    Incomplete,
    TooLarge,
    UnclosedQuote {
        opened: u64,
        column: usize,
    },
    TextAfterQuote {
        opened: u64,
        column: usize,
        line: u64,
    },
}

/// The records found in a buffer so far.
pub(super) struct Scanner {
    dialect: Dialect,
    /// The offset and the line of the next record.
    pub(super) position: usize,
    pub(super) line: u64,
    pub(super) rows: Vec<Row>,
    pub(super) spans: Vec<Span>,
}

impl Scanner {
    pub(super) fn new(dialect: Dialect, position: usize, line: u64) -> Self {
        Self { dialect, position, line, rows: Vec::new(), spans: Vec::new() }
    }

    /// Reads records until there are `rows` of them, a block is full, or the input has ended.
    pub(super) fn scan(&mut self, bytes: &[u8], has_ended: bool, rows: usize) -> Result<(), Stop> {
        let mut marks = Marks::new(bytes, self.position, self.dialect.separator);
        let start = self.rows.first().map_or(self.position, |row| row.start);
        while self.rows.len() < rows
            && self.position - start < BATCH_BYTES
            && self.spans.len() < BLOCK_FIELDS
            && !(has_ended && self.position == bytes.len())
        {
            let first = self.spans.len();
            self.record(&mut marks, has_ended).inspect_err(|_| self.spans.truncate(first))?;
        }
        Ok(())
    }

    #[inline]
    fn record(&mut self, marks: &mut Marks<'_>, has_ended: bool) -> Result<(), Stop> {
        let (bytes, first) = (marks.bytes, self.spans.len());
        let (mut start, mut line) = (self.position, self.line);
        let end = loop {
            let mut end = marks.next();
            if bytes.get(end) != Some(&b'"') {
                self.spans.push(Span::new(start, end, Quoting::None));
            } else if end == start {
                end = self.quoted(marks, start, self.spans.len() - first, &mut line, has_ended)?;
            } else {
                continue;
            }
            if bytes.get(end) != Some(&self.dialect.separator) {
                break end;
            }
            start = end + 1;
            if self.dialect.has_spaces {
                start += bytes[start..].iter().take_while(|byte| **byte == b' ').count();
            }
        };
        let next = match bytes[end..] {
            [] | [b'\r'] if !has_ended => return Err(Stop::Incomplete),
            [] => end,
            [b'\r', b'\n', ..] => marks.next() + 1,
            _ => end + 1,
        };
        if RECORD_BYTES_MAX < next - self.position {
            return Err(Stop::TooLarge);
        }
        let width = self.spans.len() - first;
        self.rows.push(Row { line: self.line, start: self.position, end, first, width });
        (self.position, self.line) = (next, line + 1);
        Ok(())
    }

    /// Reads the field whose opening quote is at `start`. Returns the offset after its closing one.
    #[inline]
    fn quoted(
        &mut self,
        marks: &mut Marks<'_>,
        start: usize,
        column: usize,
        line: &mut u64,
        has_ended: bool,
    ) -> Result<usize, Stop> {
        let (opened, mut quoting) = (*line, Quoting::Plain);
        loop {
            let at = marks.next();
            match marks.bytes[at..] {
                [] if has_ended => return Err(Stop::UnclosedQuote { opened, column }),
                [] => return Err(Stop::Incomplete),
                [b'"', b'"', ..] => {
                    marks.next();
                    quoting = Quoting::Escaped;
                }
                [b'"', ..] => {
                    self.spans.push(Span::new(start + 1, at, quoting));
                    let malformed = Stop::TextAfterQuote { opened, column, line: *line };
                    return Some(marks.next()).filter(|end| *end == at + 1).ok_or(malformed);
                }
                // The lines of a sheet are its rows.
                [byte, ..] => *line += u64::from(byte == b'\n' && self.dialect.sheet.is_none()),
            }
        }
    }
}

/// The offsets of separators, quotes and line ends, found 64 bytes at a time.
struct Marks<'a> {
    bytes: &'a [u8],
    separator: u8,
    base: usize,
    /// A bit for each mark from `base` on that was not returned yet.
    bits: u64,
}

impl<'a> Marks<'a> {
    fn new(bytes: &'a [u8], base: usize, separator: u8) -> Self {
        Self { bytes, separator, base, bits: marks_of(&bytes[base..], separator) }
    }

    /// Returns the length of the bytes if no mark is left.
    #[inline]
    fn next(&mut self) -> usize {
        while self.bits == 0 {
            self.base += 64;
            let Some(rest) = self.bytes.get(self.base..) else { return self.bytes.len() };
            self.bits = marks_of(rest, self.separator);
        }
        let at = self.base + self.bits.trailing_zeros() as usize;
        self.bits &= self.bits - 1;
        at
    }
}

/// The compiler turns the comparisons into vector instructions.
#[inline(never)]
fn marks_of(bytes: &[u8], separator: u8) -> u64 {
    /// Moves the lowest bit of each byte into the highest byte.
    const GATHER: u64 = 0x0102_0408_1020_4080;
    let mut flags = [0_u8; 64];
    for (flag, &byte) in flags.iter_mut().zip(bytes) {
        *flag = u8::from((byte == separator) | (byte == b'"') | (byte == b'\n') | (byte == b'\r'));
    }
    let words = flags.as_chunks::<8>().0.iter().rev();
    words.fold(0, |bits, word| bits << 8 | u64::from_le_bytes(*word).wrapping_mul(GATHER) >> 56)
}
