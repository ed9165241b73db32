//! What is wrong with a file, and where. Every message names the place; every hint is right for its cause.

use std::fmt;
use std::io;

use alluvium_rows::vector;
use alluvium_types::{DataType, ErrorKind};
use arrow::error::ArrowError;
use parquet::errors::ParquetError;

use crate::{Format, Source};

/// The most files that a message names.
const NAMES_SHOWN_MAX: usize = 20;

/// A place in a file, counted from one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Location {
    /// A line of a text file.
    Line(u64),
    /// A row of a file that has no lines.
    Row(u64),
}

impl Location {
    /// Returns the number of the line or row.
    #[must_use]
    pub fn number(self) -> u64 {
        let (Self::Line(number) | Self::Row(number)) = self;
        number
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line(line) => write!(f, "line {line}"),
            Self::Row(row) => write!(f, "row {row}"),
        }
    }
}

/// A file that cannot be read as rows of the dataset.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each message names its fields")]
pub enum Error {
    /// The file cannot be opened.
    #[error("cannot open {name}")]
    Open {
        name: String,
        #[source]
        source: io::Error,
    },
    /// Reading failed.
    #[error("cannot read {name}")]
    Read {
        name: String,
        #[source]
        source: io::Error,
    },
    /// There is nothing in it.
    #[error("{name} is empty")]
    Empty { name: String },
    /// A format that needs a seekable file came through a pipe.
    #[error("cannot read {format} from standard input: the format requires a seekable file")]
    NotSeekable { format: Format },
    /// A CSV record with another number of fields than the header.
    #[error("line {line}: found {found} fields, but the header has {expected}")]
    Ragged { line: u64, expected: usize, found: usize },
    /// A quoted CSV field that lasts to the end of the file.
    #[error("{at}, column {column:?}: the opening quote is never closed")]
    UnclosedQuote { at: Location, column: String },
    /// A quoted CSV field that is not followed by a separator or the end of its line.
    #[error("{at}, column {column:?}: text follows the closing quote on line {line}")]
    TextAfterQuote { at: Location, column: String, line: u64 },
    /// A line or object longer than any row can be.
    #[error("{at} exceeds the size limit of {limit} bytes")]
    RecordTooLarge { at: Location, limit: usize },
    /// Bytes that are not text.
    #[error("{at}, column {column:?}: not valid UTF-8")]
    NotUtf8 { at: Location, column: String },
    /// Bytes that are not text, where no column is known.
    #[error("{at}: not valid UTF-8")]
    NotText { at: Location },
    /// Text that is no value of its column's type.
    #[error("{at}, column {column:?}: {text:?} is not a valid {expected}")]
    Value { at: Location, column: String, text: String, expected: DataType },
    /// A value that the column's type would have to round or cut.
    #[error("{at}, column {column:?}: {text:?} does not fit {expected} exactly")]
    Inexact { at: Location, column: String, text: String, expected: DataType },
    /// A time with a UTC offset, for a type without a time zone.
    #[error("{at}, column {column:?}: {text:?} has a UTC offset, but {expected} has no time zone")]
    Offset { at: Location, column: String, text: String, expected: DataType },
    /// A value with a key that the struct of its column lacks.
    #[error("{at}, column {column:?}: {text:?} has a key that {expected} lacks")]
    NestedKey { at: Location, column: String, text: String, expected: DataType },
    /// A mix of JSON kinds. No reader returns this, since such a column is text.
    #[error("{at}, column {column:?}: cannot infer a type for a mix of objects and other values")]
    MixedKinds { at: Location, column: String },
    /// No value where one must be.
    #[error("{at}, column {column:?}: null value violates not-null constraint")]
    Null { at: Location, column: String },
    /// No value where the key of a new dataset would be.
    #[error("{at}, column {column:?}: null value in a key column")]
    NullKey { at: Location, column: String },
    /// A line or element that is not JSON.
    #[error("{at}, character {character}: not valid JSON: {reason}")]
    Json { at: Location, character: usize, reason: String },
    /// JSON that is not an object.
    #[error("{at}: expected a JSON object, found {found}")]
    NotAnObject { at: Location, found: &'static str },
    /// JSON that is not an array, where one is expected.
    #[error("{name} is not a JSON array")]
    NotAnArray { name: String },
    /// An array that was cut off.
    #[error("unterminated JSON array in {name}")]
    ArrayUnended { name: String },
    /// More than one array.
    #[error("unexpected data after the JSON array in {name}")]
    ArrayTrailing { name: String },
    /// The same key twice in a JSON object: parsers differ in which of them counts.
    #[error("{at}: duplicate key {column:?}")]
    TwiceAt { at: Location, column: String },
    /// The same column twice.
    #[error("duplicate column {column:?} in {name}")]
    Twice { name: String, column: String },
    /// Columns that the dataset does not have.
    #[error("columns do not exist in the table: {}", list(.columns))]
    Unknown { columns: Vec<String>, known: Vec<String> },
    /// A JSON object with columns that the dataset does not have.
    #[error("{at}: columns do not exist in the table: {}", list(.columns))]
    UnknownAt { at: Location, columns: Vec<String>, known: Vec<String> },
    /// A key that the first objects of a pipe lack. No reader returns this: each row can have it.
    #[error("{at}: column {column:?} is given here, but was left to its default in earlier rows")]
    LateKey { at: Location, column: String },
    /// Columns that rows must have and the file lacks.
    #[error("missing NOT NULL columns: {}", list(.columns))]
    Missing { columns: Vec<String>, found: Vec<String> },
    /// A type without a form in CSV. No reader returns this, since lists and structs are JSON.
    #[error("column {column:?}: type {data_type} is not supported in CSV")]
    NoTextForm { column: String, data_type: DataType },
    /// A sample without a single row.
    #[error("cannot infer column types: {name} has no rows")]
    NothingToInfer { name: String },
    /// Rows that the dataset does not take.
    #[error("{at}: {source}")]
    Rows {
        at: Location,
        #[source]
        source: alluvium_rows::Error,
    },
    /// A schema that no dataset can have.
    #[error("cannot create a table from the columns of {name}: {source}")]
    Schema {
        name: String,
        #[source]
        source: alluvium_rows::Error,
    },
    /// Not a Parquet file, or a damaged one.
    #[error("{name} is not a readable Parquet file: {source}")]
    Parquet {
        name: String,
        #[source]
        source: ParquetError,
    },
    /// Not an Arrow file, or a damaged one.
    #[error("cannot read {name} as {format}: {source}")]
    Arrow {
        name: String,
        format: Format,
        #[source]
        source: ArrowError,
    },
    /// A decoder gave up on damaged bytes.
    #[error("{name} is corrupt: cannot decode it as {format} near row {row}")]
    Damaged { name: String, format: Format, row: u64 },
    /// A value that a vector column cannot hold.
    #[error("{at}, column {column:?}: {fault}")]
    Vector { at: Location, column: String, fault: vector::Fault },
    /// A vector as NumPy displays it: abbreviated with `...`, or with `np.float32(...)`.
    #[error("{at}, column {column:?}: the vector is NumPy's display text, not a list of numbers")]
    NumpyText { at: Location, column: String },
    /// A type was declared for a column that the file lacks.
    #[error("column {column:?} does not exist in {name}")]
    NotInFile { name: String, column: String, found: Vec<String> },
    /// A number whose mark nothing else in the file explains.
    #[error("{at}, column {column:?}: {text:?} is ambiguous: it has a fraction, or thousands")]
    AmbiguousNumber { at: Location, column: String, text: String },
    /// A date whose order nothing else in the file explains.
    #[error("{at}, column {column:?}: the date {text:?} is ambiguous: day or month first")]
    AmbiguousDate { at: Location, column: String, text: String },
    /// A CSV file that two separators split equally well.
    #[error("the separator of {name} is ambiguous: {:?} or {:?}", separators[0], separators[1])]
    AmbiguousSeparator { name: String, separators: [char; 2] },
    /// A first row that looks like the rows below it.
    #[error("line {line} looks like data, not like a header")]
    AmbiguousHeader { line: u64 },
    /// A possible header below rows that may be titles or data.
    #[error(
        "the header is ambiguous: the rows above line {line} may be titles, or part of the table"
    )]
    AmbiguousTitle { line: u64 },
    /// `rows` rows of text between the header and columns of numbers.
    #[error("line {line} looks like a row of units or a second header row")]
    SecondHeader { line: u64, rows: usize },
    /// The header again, as in files that were concatenated.
    #[error("line {line} repeats the header")]
    RepeatedHeader { line: u64 },
    /// A row that sums those above it.
    #[error("line {line} looks like a row of totals")]
    Totals { line: u64 },
    /// A footer that is longer than the file, or than its limit.
    #[error("cannot skip a footer of {rows} rows: the last {limit} bytes have fewer rows")]
    Footer { rows: u16, limit: usize },
    /// Values that the type of a sample does not keep; see [`crate::Options::sample_types_except`].
    #[error("column {column:?} needs another type than its first rows")]
    Widened { column: String },
    /// A ZIP or OLE container that is not a workbook.
    #[error("{name} is an archive, or a workbook that is encrypted or corrupt")]
    Archive { name: String },
    /// A workbook that cannot be read.
    #[error("cannot read the workbook {name}: {reason}")]
    Workbook { name: String, reason: String },
    /// A format that needs a seekable file was compressed as a whole.
    #[error("cannot read {name}: {format} must not be compressed as a whole")]
    Compressed { name: String, format: Format },
    /// A folder or pattern without a file to load.
    #[error("no CSV, JSON, Parquet, Arrow or Excel files found for {name}")]
    NoFiles { name: String },
    /// A folder whose files are not all current.
    #[error("{name} is a Delta Lake table, whose files may hold deleted rows")]
    DeltaTable { name: String },
    /// The same, of another table format.
    #[error("{name} is an Apache {format} table, whose files may hold deleted or replaced rows")]
    TableFolder { name: String, format: &'static str },
    /// Files of a folder that may have rows, where leaving them out is not acceptable.
    #[error("cannot tell whether these files are data: {}", first_of(.names))]
    Unrecognized { names: Vec<String> },
    /// A folder name that is not a value of its column.
    #[error("the partition {column:?} in the path {name} is not a valid {expected}")]
    Partition { name: String, column: String, expected: DataType },
    /// A column that no type holds in all files.
    #[error("column {column:?} has type {found}, but {earlier} in an earlier file")]
    TypeConflict { column: String, earlier: String, found: String },
    /// An error in one of several files.
    #[error("{name}: {source}")]
    InFile {
        name: String,
        #[source]
        source: Box<Error>,
    },
}

impl Error {
    /// Adds the name of the file, if it is one of several.
    #[must_use]
    pub fn in_file(self, source: &Source, files: usize) -> Self {
        match files {
            1 => self,
            _ => Self::InFile { name: source.name(), source: Box::new(self) },
        }
    }

    /// Returns what the caller can do, where that is not plain from the message.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other messages need no hint")]
    pub fn hint(&self) -> Option<String> {
        let hint = match self {
            Self::NotSeekable { .. } => "pass the file's path, or pipe an Arrow IPC stream",
            Self::Ragged { found, expected, .. } if found > expected => {
                "quote a field that contains the separator, or set --separator or --skip-rows"
            }
            Self::Ragged { .. } => "write a field for every column; an empty field is NULL",
            Self::RecordTooLarge { .. } => "check for an unclosed quote at or before this position",
            Self::UnclosedQuote { .. } | Self::TextAfterQuote { .. } => {
                "close the quote, and write a quote inside a quoted field as \"\""
            }
            Self::Offset { .. } => "use a column with a time zone, such as timestamp(us, UTC)",
            Self::NestedKey { .. } => {
                "a struct cannot gain fields, so store the column as JSON: \
                 ALTER TABLE name ALTER COLUMN name TYPE jsonb USING to_jsonb(name)"
            }
            Self::Inexact { expected: DataType::Float32 | DataType::Float64, .. } => {
                "use a column type that holds the value, such as decimal(38, 2)"
            }
            Self::Value { expected: DataType::Binary | DataType::FixedSizeBinary(_), .. } => {
                "write two hexadecimal digits for each byte"
            }
            Self::NotUtf8 { .. } | Self::NotText { .. } => {
                "name the file's encoding with --encoding"
            }
            Self::AmbiguousNumber { .. } => "use --decimal comma or --decimal point",
            Self::AmbiguousDate { .. } => "use --date-order dmy or --date-order mdy",
            Self::AmbiguousSeparator { .. } => "use --separator",
            Self::AmbiguousHeader { .. } => {
                "use --no-header if it is data, or else --header-rows 1"
            }
            Self::RepeatedHeader { .. } => "remove it, or load it as data with --header-rows 1",
            Self::Totals { .. } => {
                "leave it out with --skip-footer COUNT or --rejects, or load it with --skip-footer 0"
            }
            Self::Archive { .. } => "unpack the archive, or save the workbook without a password",
            Self::LateKey { .. } => "save the input as a file, or give the key in its first row",
            Self::Compressed { .. } => "decompress the file first",
            Self::DeltaTable { .. } => "export its current rows with a Delta Lake reader first",
            Self::Unrecognized { .. } => {
                "name the data files with a pattern such as 'FOLDER/**/part-*'; \
                 --format loads text files without an extension"
            }
            Self::TypeConflict { .. } => "choose its type with --column NAME:TYPE",
            Self::InFile { source, .. } => return source.hint(),
            Self::NumpyText { .. } => "convert each array with .tolist() before writing the file",
            Self::NoTextForm { .. } => "use Parquet, NDJSON or Arrow IPC",
            Self::NothingToInfer { .. } => "define the columns with --column NAME:TYPE",
            Self::NullKey { .. } => "fill in the key value, or choose other columns with --key",
            Self::Json { at: Location::Line(_), .. } => "write one complete JSON object per line",
            Self::NotAnArray { .. } => "write the rows as an array of objects: [{...}, {...}]",
            _ => return self.hint_with_values(),
        };
        Some(hint.to_owned())
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the other messages need no hint")]
    fn hint_with_values(&self) -> Option<String> {
        Some(match self {
            Self::AmbiguousTitle { line } => {
                format!("use --skip-rows {} if they are titles, or else --skip-rows 0", line - 1)
            }
            Self::SecondHeader { line, rows } => {
                format!(
                    "skip it with --header-rows {}, take the names from it with --skip-rows {}, \
                     or load it with --header-rows 1",
                    rows + 1,
                    line - 1
                )
            }
            Self::TableFolder { format, .. } => {
                format!("export its current rows with a reader for {format} first")
            }
            Self::Unknown { known, .. } | Self::UnknownAt { known, .. } => {
                format!(
                    "the table has {}; add a column with `alluvium dataset evolve --add`",
                    list(known)
                )
            }
            Self::Missing { found, .. } | Self::NotInFile { found, .. } => {
                format!("the file has {}", list(found))
            }
            _ => return None,
        })
    }
}

impl Error {
    /// Returns the kind by which protocols report it.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "all others are what was sent")]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::RecordTooLarge { .. } => ErrorKind::ResourceExhausted,
            Self::Rows { source, .. } | Self::Schema { source, .. } => source.kind(),
            Self::InFile { source, .. } => source.kind(),
            Self::Read { source, .. } if source.kind() != io::ErrorKind::InvalidData => {
                ErrorKind::Internal
            }
            _ => ErrorKind::InvalidArgument,
        }
    }

    /// Returns where it is, as far as that is known: the line or row, and the column.
    #[must_use]
    pub fn place(&self) -> (Option<Location>, Option<&str>) {
        match self {
            Self::Ragged { line, .. }
            | Self::AmbiguousHeader { line }
            | Self::AmbiguousTitle { line }
            | Self::SecondHeader { line, .. }
            | Self::RepeatedHeader { line }
            | Self::Totals { line } => (Some(Location::Line(*line)), None),
            Self::RecordTooLarge { at, .. }
            | Self::NotText { at }
            | Self::Json { at, .. }
            | Self::NotAnObject { at, .. }
            | Self::UnknownAt { at, .. }
            | Self::Rows { at, .. } => (Some(*at), None),
            Self::NotUtf8 { at, column }
            | Self::Value { at, column, .. }
            | Self::Inexact { at, column, .. }
            | Self::Offset { at, column, .. }
            | Self::NestedKey { at, column, .. }
            | Self::UnclosedQuote { at, column }
            | Self::TextAfterQuote { at, column, .. }
            | Self::MixedKinds { at, column }
            | Self::Null { at, column }
            | Self::NullKey { at, column }
            | Self::Vector { at, column, .. }
            | Self::NumpyText { at, column }
            | Self::AmbiguousNumber { at, column, .. }
            | Self::AmbiguousDate { at, column, .. }
            | Self::LateKey { at, column }
            | Self::TwiceAt { at, column } => (Some(*at), Some(column)),
            Self::Twice { column, .. }
            | Self::NoTextForm { column, .. }
            | Self::Partition { column, .. }
            | Self::TypeConflict { column, .. }
            | Self::Widened { column }
            | Self::NotInFile { column, .. } => (None, Some(column)),
            Self::InFile { source, .. } => source.place(),
            Self::Open { .. }
            | Self::Read { .. }
            | Self::Empty { .. }
            | Self::NotSeekable { .. }
            | Self::NotAnArray { .. }
            | Self::ArrayUnended { .. }
            | Self::ArrayTrailing { .. }
            | Self::Unknown { .. }
            | Self::Missing { .. }
            | Self::NothingToInfer { .. }
            | Self::Schema { .. }
            | Self::Parquet { .. }
            | Self::Arrow { .. }
            | Self::AmbiguousSeparator { .. }
            | Self::Archive { .. }
            | Self::Workbook { .. }
            | Self::Compressed { .. }
            | Self::NoFiles { .. }
            | Self::DeltaTable { .. }
            | Self::TableFolder { .. }
            | Self::Unrecognized { .. }
            | Self::Footer { .. }
            | Self::Damaged { .. } => (None, None),
        }
    }
}

/// Lists the first names, and counts the others.
pub(crate) fn first_of(names: &[String]) -> String {
    match names.split_at_checked(NAMES_SHOWN_MAX) {
        Some((first, [_, ..])) => {
            format!("{} and {} more", first.join(", "), names.len() - first.len())
        }
        Some(_) | None => names.join(", "),
    }
}

fn list(names: &[String]) -> String {
    names.iter().map(|name| format!("{name:?}")).collect::<Vec<_>>().join(", ")
}
