//! The options that settle what a reader would otherwise detect.

use std::str::FromStr;

/// How to read a text file. What is `None` is detected.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Options {
    /// The separator of CSV fields.
    pub separator: Option<Separator>,
    /// The character encoding. A byte order mark overrides it.
    pub encoding: Option<Encoding>,
    /// The number of lines above the header of a CSV file.
    pub skip_rows: Option<u64>,
    /// The number of rows of a CSV header. The first has the names; without one, columns go by position.
    pub header_rows: Option<u16>,
    /// The number of rows at the end of a CSV file that are not data. Empty rows do not count.
    pub skip_footer: Option<u16>,
    /// Load a CSV row that has only separators as a row of NULLs.
    pub keep_empty_rows: bool,
    /// The unquoted CSV fields that mean NULL, besides the empty one.
    pub nulls: Option<Vec<String>>,
    /// The columns with a default. The batches lack those of them that the file lacks. Where only
    /// some JSON objects lack one, their batch says so as in [`alluvium_rows::omitted`].
    pub defaulted: Vec<String>,
    /// The decimal mark of numbers in CSV.
    pub decimal: Option<DecimalMark>,
    /// The order of day and month in CSV dates that end with the year.
    pub date_order: Option<DateOrder>,
    /// The sheet of a workbook.
    pub sheet: Option<String>,
    /// Infer JSON columns in the order of the file, instead of sorted by name.
    pub keys_in_file_order: bool,
    /// Set bad rows aside instead of failing; see [`crate::Reader::take_rejected`].
    pub rejects_rows: bool,
    /// Infer the types of a CSV file from its start, except those of these declared columns. A
    /// reader then fails with [`crate::Error::Widened`] where the whole file would give other types.
    pub sample_types_except: Option<Vec<alluvium_types::Field>>,
}

/// The value of an option is not valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected {0}")]
pub struct InvalidOption(&'static str);

/// An ASCII character that separates fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Separator(pub(crate) u8);

impl FromStr for Separator {
    type Err = InvalidOption;

    fn from_str(text: &str) -> Result<Self, InvalidOption> {
        match text.as_bytes() {
            b"tab" | b"\\t" => Ok(Self(b'\t')),
            [byte] if !matches!(byte, b'"' | b'\n' | b'\r') => Ok(Self(*byte)),
            _ => Err(InvalidOption("`tab`, or one ASCII character other than a quote or line end")),
        }
    }
}

/// A character encoding, parsed from its WHATWG label.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Encoding(pub(crate) &'static encoding_rs::Encoding);

impl FromStr for Encoding {
    type Err = InvalidOption;

    fn from_str(text: &str) -> Result<Self, InvalidOption> {
        let found = encoding_rs::Encoding::for_label_no_replacement(text.as_bytes());
        found.map(Self).ok_or(InvalidOption("a name such as utf-8, windows-1250 or shift_jis"))
    }
}

/// What separates the fraction of a number. The other character groups thousands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DecimalMark {
    /// `1,234.5`
    Point,
    /// `1.234,5`
    Comma,
}

impl FromStr for DecimalMark {
    type Err = InvalidOption;

    fn from_str(text: &str) -> Result<Self, InvalidOption> {
        match text {
            "point" | "." => Ok(Self::Point),
            "comma" | "," => Ok(Self::Comma),
            _ => Err(InvalidOption("`point` or `comma`")),
        }
    }
}

/// How to read a date such as 03/04/2025.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DateOrder {
    /// The 3rd of April.
    DayFirst,
    /// The 4th of March.
    MonthFirst,
}

impl FromStr for DateOrder {
    type Err = InvalidOption;

    fn from_str(text: &str) -> Result<Self, InvalidOption> {
        match text.to_ascii_lowercase().as_str() {
            "dmy" => Ok(Self::DayFirst),
            "mdy" => Ok(Self::MonthFirst),
            _ => Err(InvalidOption("`dmy` or `mdy`")),
        }
    }
}
