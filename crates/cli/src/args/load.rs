//! The arguments of `alluvium load`, and the flags of every command that reads a file.

use std::path::PathBuf;

use alluvium_ingest::{DateOrder, DecimalMark, Encoding, Format, Options, Separator};
use clap::{Args, ValueEnum};

use super::{Condition, FirstDialect};

#[derive(Debug, Args)]
pub(crate) struct LoadFiles {
    /// Table name
    pub(crate) name: String,
    /// Files, folders or quoted glob patterns, also on `s3://`; `https://` URLs; `-` reads standard input
    #[arg(required = true, value_name = "PATH")]
    pub(crate) paths: Vec<PathBuf>,
    /// Comma-separated key columns of a new table; unique only in the postgresql dialect
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',')]
    pub(crate) key: Vec<String>,
    /// Override the inferred type of a column of a new table, such as zip:text; repeatable
    #[arg(long, value_name = "NAME:TYPE[:not-null]")]
    pub(crate) column: Vec<String>,
    /// What happens to the rows that the table already has
    #[arg(long, value_enum, default_value = "append")]
    pub(crate) mode: LoadMode,
    /// Record bad rows in this table, which is created if needed, and load the others
    #[arg(long, value_name = "TABLE")]
    pub(crate) rejects: Option<String>,
    #[command(flatten)]
    pub(crate) first: FirstDialect,
    #[command(flatten)]
    pub(crate) condition: Condition,
    #[command(flatten)]
    pub(crate) reading: Reading,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum LoadMode {
    /// Keep them
    Append,
    /// Replace those that have the key of a new row
    Upsert,
    /// Replace all of them; AS OF still reads them
    Replace,
}

impl LoadMode {
    /// Returns its number in requests.
    pub(crate) fn number(self) -> i32 {
        use alluvium_proto::v1::LoadMode as Wire;
        i32::from(match self {
            Self::Append => Wire::Append,
            Self::Upsert => Wire::Upsert,
            Self::Replace => Wire::Replace,
        })
    }
}

/// Flags that override what the reader detects.
#[derive(Debug, Args)]
pub(crate) struct Reading {
    /// File format [default: detected from the first bytes and the extension]
    #[arg(long, value_enum)]
    format: Option<FileFormat>,
    /// CSV field separator, such as ';' or tab [default: detected]
    #[arg(long, value_name = "CHARACTER")]
    separator: Option<Separator>,
    /// Character encoding, such as windows-1250 [default: UTF-8, UTF-16 or Windows-1252]
    #[arg(long, value_name = "NAME")]
    encoding: Option<Encoding>,
    /// Number of lines above the CSV header [default: detected]
    #[arg(long, value_name = "COUNT")]
    skip_rows: Option<u64>,
    /// The CSV file has no header: match columns by position, or name them column_1, column_2, ...
    #[arg(long, conflicts_with = "header_rows")]
    no_header: bool,
    /// Number of CSV header rows, of which the first has the names [default: detected]
    #[arg(long, value_name = "COUNT")]
    header_rows: Option<u16>,
    /// Number of last CSV rows to leave out [default: a row of totals is refused]
    #[arg(long, value_name = "COUNT")]
    skip_footer: Option<u16>,
    /// Load a CSV row that has only separators as a row of NULLs
    #[arg(long)]
    keep_empty_rows: bool,
    /// CSV field that means NULL, or '' for none; repeatable [default: NA, NULL and the like]
    #[arg(long, value_name = "TEXT", allow_negative_numbers = true)]
    null: Vec<String>,
    /// Decimal mark in CSV: point or comma [default: detected]
    #[arg(long, value_name = "MARK")]
    decimal: Option<DecimalMark>,
    /// Order of a CSV date such as 03/04/2025: dmy or mdy [default: detected]
    #[arg(long, value_name = "ORDER")]
    date_order: Option<DateOrder>,
    /// Sheet of a workbook [default: the first with a value]
    #[arg(long, value_name = "NAME")]
    sheet: Option<String>,
}

/// A file's format.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum FileFormat {
    Parquet,
    Csv,
    Ndjson,
    Json,
    ArrowFile,
    ArrowStream,
}

impl Reading {
    pub(crate) fn format(&self) -> Option<Format> {
        self.format.map(|format| match format {
            FileFormat::Parquet => Format::Parquet,
            FileFormat::Csv => Format::Csv,
            FileFormat::Ndjson => Format::Ndjson,
            FileFormat::Json => Format::Json,
            FileFormat::ArrowFile => Format::ArrowFile,
            FileFormat::ArrowStream => Format::ArrowStream,
        })
    }

    pub(crate) fn options(&self) -> Options {
        let mut options = Options::default();
        options.separator = self.separator;
        options.encoding = self.encoding;
        options.skip_rows = self.skip_rows;
        options.header_rows = self.header_rows.or(self.no_header.then_some(0));
        options.skip_footer = self.skip_footer;
        options.keep_empty_rows = self.keep_empty_rows;
        options.nulls = Some(self.null.clone()).filter(|nulls| !nulls.is_empty());
        options.decimal = self.decimal;
        options.date_order = self.date_order;
        options.sheet.clone_from(&self.sheet);
        options
    }
}
