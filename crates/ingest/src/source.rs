//! The input of a load: a path or standard input, and its format.
//!
//! A binary format is detected by its first bytes, whatever the file's name is.

use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use bytes::Bytes;

use crate::encoding::{Detected, as_utf8};
use crate::limits::{RECEIVED_BYTES_MAX, SAMPLE_BYTES};
use crate::stream::{Counted, Stream, buffered, decompressed, peek};
use crate::workbook::{self, DateSystem, Sheet};
use crate::{Error, Options};

/// A format that rows are read from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Apache Parquet.
    Parquet,
    /// Separated values with a header.
    Csv,
    /// One JSON object a line.
    Ndjson,
    /// One JSON array of objects.
    Json,
    /// The Arrow IPC file format (also called Feather).
    ArrowFile,
    /// The Arrow IPC stream format.
    ArrowStream,
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Parquet => "Parquet",
            Self::Csv => "CSV",
            Self::Ndjson => "NDJSON",
            Self::Json => "JSON",
            Self::ArrowFile => "an Arrow IPC file",
            Self::ArrowStream => "an Arrow IPC stream",
        })
    }
}

/// Where bytes come from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// A file.
    Path(PathBuf),
    /// Standard input.
    Stdin,
    /// Bytes that somebody sent.
    Received(Bytes),
}

/// What to read, and how when the caller knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Source {
    /// Where bytes come from.
    pub input: Input,
    /// The format; none to find it out.
    pub format: Option<Format>,
}

impl Source {
    /// Returns a source for a file, or for standard input when the path is `-`.
    #[must_use]
    pub fn at(path: impl Into<PathBuf>) -> Self {
        let path = path.into();
        let input = if path.as_os_str() == "-" { Input::Stdin } else { Input::Path(path) };
        Self { input, format: None }
    }

    /// Returns the name by which messages call the source.
    #[must_use]
    pub fn name(&self) -> String {
        match &self.input {
            Input::Path(path) => path.display().to_string(),
            Input::Stdin => "standard input".to_owned(),
            Input::Received(_) => "the request".to_owned(),
        }
    }

    /// Returns whether the source can be read a second time, which a pipe cannot.
    pub(crate) fn can_reopen(&self) -> bool {
        match &self.input {
            Input::Path(path) => path.is_file(),
            Input::Stdin => false,
            Input::Received(_) => true,
        }
    }

    /// Opens the source, decompressed, and as UTF-8 if it is text.
    pub(crate) fn open(&self, options: &Options) -> Result<Opened, Error> {
        let name = self.name();
        let (raw, length, limit): (Box<dyn Read + Send>, _, _) = match &self.input {
            Input::Path(path) => {
                let failed = |source| Error::Open { name: name.clone(), source };
                let (file, length) = open_file(path).map_err(failed)?;
                (Box::new(file), Some(length), u64::MAX)
            }
            Input::Stdin => (Box::new(io::stdin()), None, u64::MAX),
            Input::Received(bytes) => {
                let length = Some(bytes.len() as u64);
                (Box::new(io::Cursor::new(bytes.clone())), length, RECEIVED_BYTES_MAX)
            }
        };
        let failed = |source| Error::Read { name: name.clone(), source };
        let position = Arc::new(AtomicU64::new(0));
        let counted = buffered(Counted { inner: raw, position: Arc::clone(&position) });
        let (mut stream, is_compressed) = decompressed(counted, limit).map_err(failed)?;
        let start = peek(&mut stream, 8).map_err(failed)?;
        if start.starts_with(b"PK\x03\x04") || start.starts_with(b"\xd0\xcf\x11\xe0") {
            return self.open_sheet(stream, options);
        }
        if start.is_empty() && self.format.is_none() {
            return Err(Error::Empty { name });
        }
        let extension = self.extension();
        let format = self.format.or_else(|| by_magic(&start)).or_else(|| by_extension(&extension));
        let encoding = Detected::default();
        let format = match format {
            Some(format @ (Format::Parquet | Format::ArrowFile)) if is_compressed => {
                return Err(Error::Compressed { name, format });
            }
            Some(format @ (Format::Parquet | Format::ArrowFile | Format::ArrowStream)) => format,
            Some(Format::Csv | Format::Ndjson | Format::Json) | None => {
                let given = options.encoding.map(|encoding| encoding.0);
                stream = as_utf8(stream, given, &encoding).map_err(failed)?;
                match format {
                    Some(format) => format,
                    None => by_look(&peek(&mut stream, 4096).map_err(failed)?, &extension),
                }
            }
        };
        Ok(Opened { name, format, stream, position, length, encoding, note: None, sheet: None })
    }

    fn open_sheet(&self, stream: Stream, options: &Options) -> Result<Opened, Error> {
        let name = self.name();
        if let (Input::Received(_), Some(format)) = (&self.input, self.format) {
            return Err(Error::Workbook {
                name,
                reason: format!("its Content-Type is that of {format}"),
            });
        }
        let Sheet { csv, dates, note } = workbook::read(self, stream, options.sheet.as_deref())?;
        let (position, length) = (Arc::default(), Some(csv.len() as u64));
        let stream =
            buffered(Counted { inner: io::Cursor::new(csv), position: Arc::clone(&position) });
        let (format, encoding) = (Format::Csv, Detected::default());
        Ok(Opened { name, format, stream, position, length, encoding, note, sheet: Some(dates) })
    }

    /// Returns the lowercase extension, ignoring that of a compression.
    fn extension(&self) -> String {
        let Input::Path(path) = &self.input else { return String::new() };
        extension_of(path)
    }
}

pub(crate) fn extension_of(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    let mut extensions = name.split('.').skip(1).collect::<Vec<_>>().into_iter().rev();
    extensions.find(|it| !matches!(*it, "gz" | "gzip" | "zst" | "zstd")).unwrap_or_default().into()
}

/// JSON is left out, because its content tells an array from lines.
pub(crate) fn by_extension(extension: &str) -> Option<Format> {
    match extension {
        "csv" | "tsv" | "tab" | "psv" => Some(Format::Csv),
        "parquet" | "pq" => Some(Format::Parquet),
        "arrow" | "feather" | "ipc" => Some(Format::ArrowFile),
        "arrows" => Some(Format::ArrowStream),
        _ => None,
    }
}

fn open_file(path: &Path) -> io::Result<(File, u64)> {
    let file = File::open(path)?;
    let metadata = file.metadata()?;
    if metadata.is_dir() {
        return Err(io::Error::from(io::ErrorKind::IsADirectory));
    }
    Ok((file, metadata.len()))
}

pub(crate) fn by_magic(start: &[u8]) -> Option<Format> {
    if start.starts_with(b"PAR1") {
        return Some(Format::Parquet);
    }
    if start.starts_with(b"ARROW1") {
        return Some(Format::ArrowFile);
    }
    start.starts_with(&[0xff; 4]).then_some(Format::ArrowStream)
}

fn by_look(text: &[u8], extension: &str) -> Format {
    let mut characters = text.iter().filter(|byte| !byte.is_ascii_whitespace());
    match (characters.next(), characters.next(), extension) {
        (Some(b'['), Some(b'{' | b']'), _) | (Some(b'['), _, "json") => Format::Json,
        (Some(b'{'), ..) | (_, _, "json" | "jsonl" | "ndjson") => Format::Ndjson,
        _ => Format::Csv,
    }
}

/// A source whose format is known, at its first byte.
pub(crate) struct Opened {
    pub(crate) name: String,
    pub(crate) format: Format,
    pub(crate) stream: Stream,
    pub(crate) position: Arc<AtomicU64>,
    pub(crate) length: Option<u64>,
    pub(crate) encoding: Detected,
    /// Which sheet of a workbook it is.
    pub(crate) note: Option<String>,
    /// The date system, if it is a sheet.
    pub(crate) sheet: Option<DateSystem>,
}

/// The start of a text.
pub(crate) struct Sample {
    pub(crate) bytes: Vec<u8>,
    /// Whether it is the whole text. Otherwise its last record may be incomplete.
    pub(crate) is_whole: bool,
}

impl Opened {
    /// Returns the start of the text, which stays in the stream.
    pub(crate) fn sample(&mut self) -> Result<Sample, Error> {
        let failed = |source| Error::Read { name: self.name.clone(), source };
        let mut bytes = peek(&mut self.stream, SAMPLE_BYTES).map_err(failed)?;
        let is_whole = bytes.len() < SAMPLE_BYTES;
        let line_end = bytes.iter().rposition(|byte| matches!(byte, b'\n' | b'\r'));
        if let Some(end) = line_end.filter(|_| !is_whole) {
            bytes.truncate(end + 1);
        }
        Ok(Sample { bytes, is_whole })
    }
}

impl Sample {
    /// Returns the whole text if the source can be read again, and otherwise this sample of it. Also
    /// returns whether it is whole.
    pub(crate) fn or_whole(
        &self,
        source: &Source,
        options: &Options,
    ) -> Result<(Stream, bool), Error> {
        match !self.is_whole && source.can_reopen() {
            true => Ok((source.open(options)?.stream, true)),
            false => Ok((Box::new(io::Cursor::new(self.bytes.clone())), self.is_whole)),
        }
    }
}
