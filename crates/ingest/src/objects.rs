//! The objects of a JSON text: one per line, indented one after another, or in one array.
//!
//! This module only finds where an object ends; `json` parses it. At most one object is in memory.

use std::io::{self, BufRead, Read as _};

use crate::limits::RECORD_BYTES_MAX;
use crate::stream::Stream;
use crate::{Error, Format, Location};

/// Where the next object is found.
pub(crate) enum Objects {
    /// A line each; blank lines are none.
    Lines,
    /// Objects of several lines each, as `jq` prints them.
    Indented,
    /// An element each.
    Elements(Elements),
}

/// How far an array was read.
#[derive(Default)]
pub(crate) struct Elements {
    has_begun: bool,
    is_over: bool,
}

/// Why there is no next element.
enum ArrayError {
    NoArray,
    TooLong,
    Unended,
    Trailing,
}

impl Objects {
    /// Returns where the objects of a text are, given its start.
    pub(crate) fn of(format: Format, sample: &[u8]) -> Self {
        let first_line = sample.trim_ascii_start().split(|byte| *byte == b'\n').next();
        match format {
            Format::Json => Self::Elements(Elements::default()),
            _ if first_line.is_some_and(|line| line.trim_ascii() == b"{") => Self::Indented,
            Format::Ndjson
            | Format::Csv
            | Format::Parquet
            | Format::ArrowFile
            | Format::ArrowStream => Self::Lines,
        }
    }

    /// Reads the next object's text into `text`; returns its place, or nothing at the end. `number` is that of the last.
    pub(crate) fn next(
        &mut self,
        name: &str,
        stream: &mut Stream,
        text: &mut Vec<u8>,
        number: u64,
    ) -> Result<Option<Location>, Error> {
        let failed = |source| Error::Read { name: name.to_owned(), source };
        let (limit, mut number) = (RECORD_BYTES_MAX, number);
        match self {
            Self::Lines => loop {
                let read = read_line(stream, text);
                number += 1;
                let at = Location::Line(number);
                let read =
                    read.map_err(failed)?.map_err(|TooLong| Error::RecordTooLarge { at, limit });
                if !read? {
                    return Ok(None);
                }
                if !text.trim_ascii().is_empty() {
                    return Ok(Some(at));
                }
            },
            Self::Indented => {
                let at = Location::Row(number + 1);
                match read_indented(stream, text).map_err(failed)? {
                    Ok(is_read) => Ok(is_read.then_some(at)),
                    Err(TooLong) => Err(Error::RecordTooLarge { at, limit }),
                }
            }
            Self::Elements(elements) => {
                let at = Location::Row(number + 1);
                match elements.next(stream, text).map_err(failed)? {
                    Ok(true) => Ok(Some(at)),
                    Ok(false) => Ok(None),
                    Err(ArrayError::TooLong) => Err(Error::RecordTooLarge { at, limit }),
                    Err(ArrayError::NoArray) => Err(Error::NotAnArray { name: name.to_owned() }),
                    Err(ArrayError::Unended) => Err(Error::ArrayUnended { name: name.to_owned() }),
                    Err(ArrayError::Trailing) => {
                        Err(Error::ArrayTrailing { name: name.to_owned() })
                    }
                }
            }
        }
    }
}

impl Elements {
    fn next(
        &mut self,
        stream: &mut Stream,
        element: &mut Vec<u8>,
    ) -> io::Result<Result<bool, ArrayError>> {
        if !self.has_begun {
            self.has_begun = true;
            if next_sign(stream)? != Some(b'[') {
                return Ok(Err(ArrayError::NoArray));
            }
            stream.consume(1);
            if next_sign(stream)? == Some(b']') {
                stream.consume(1);
                self.is_over = true;
            }
        }
        element.clear();
        if self.is_over {
            return Ok(if next_sign(stream)?.is_none() {
                Ok(false)
            } else {
                Err(ArrayError::Trailing)
            });
        }
        let mut nesting = Nesting::default();
        loop {
            let available = stream.fill_buf()?;
            if available.is_empty() {
                return Ok(Err(ArrayError::Unended));
            }
            let end = available.iter().position(|byte| nesting.ends_before(*byte));
            element.extend_from_slice(
                available.get(..end.unwrap_or(available.len())).unwrap_or_default(),
            );
            if RECORD_BYTES_MAX < element.len() {
                return Ok(Err(ArrayError::TooLong));
            }
            if let Some(end) = end {
                self.is_over = available.get(end) == Some(&b']');
                stream.consume(end + 1);
                return Ok(Ok(true));
            }
            let used = available.len();
            stream.consume(used);
        }
    }
}

/// Returns the next byte that is no white space, and leaves it in the stream.
fn next_sign(stream: &mut Stream) -> io::Result<Option<u8>> {
    loop {
        let available = stream.fill_buf()?;
        let space = available.iter().take_while(|byte| byte.is_ascii_whitespace()).count();
        let (sign, is_over) = (available.get(space).copied(), available.is_empty());
        stream.consume(space);
        if sign.is_some() || is_over {
            return Ok(sign);
        }
    }
}

/// Where in an element a byte stands.
#[derive(Default)]
struct Nesting {
    depth: usize,
    in_text: bool,
    is_escaped: bool,
}

impl Nesting {
    /// Says whether the element ended before this byte.
    fn ends_before(&mut self, byte: u8) -> bool {
        if self.in_text {
            self.in_text = self.is_escaped || byte != b'"';
            self.is_escaped = !self.is_escaped && byte == b'\\';
            return false;
        }
        match byte {
            b',' | b']' if self.depth == 0 => return true,
            b'"' => self.in_text = true,
            b'[' | b'{' => self.depth += 1,
            b']' | b'}' => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }
        false
    }
}

/// Reads a line of at most [`RECORD_BYTES_MAX`] bytes into `line`, without its end; false at the end.
fn read_line(stream: &mut impl BufRead, line: &mut Vec<u8>) -> io::Result<Result<bool, TooLong>> {
    line.clear();
    let limit = RECORD_BYTES_MAX as u64 + 1;
    let count = stream.by_ref().take(limit).read_until(b'\n', line)?;
    if count as u64 == limit && line.last() != Some(&b'\n') {
        return Ok(Err(TooLong));
    }
    while matches!(line.last(), Some(b'\n' | b'\r')) {
        line.pop();
    }
    Ok(Ok(count > 0))
}

/// Reads lines until their brackets are balanced; false at the end.
fn read_indented(stream: &mut Stream, object: &mut Vec<u8>) -> io::Result<Result<bool, TooLong>> {
    let (mut nesting, mut line) = (Nesting::default(), Vec::new());
    object.clear();
    loop {
        match read_line(stream, &mut line)? {
            Ok(true) if object.len() + line.len() <= RECORD_BYTES_MAX => {}
            Ok(true) | Err(TooLong) => return Ok(Err(TooLong)),
            Ok(false) => return Ok(Ok(!object.trim_ascii().is_empty())),
        }
        for byte in &line {
            nesting.ends_before(*byte);
        }
        object.extend_from_slice(&line);
        object.push(b'\n');
        if nesting.depth == 0 && !line.trim_ascii().is_empty() {
            return Ok(Ok(true));
        }
    }
}

/// A line over its limit.
struct TooLong;
