//! The formats of an export.

use std::fmt;
use std::path::Path;

/// A format of an export.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// One Parquet file.
    Parquet,
    /// A directory with one Lance dataset.
    Lance,
    /// Comma-separated values below a header.
    Csv,
    /// One JSON object for each line.
    Jsonl,
    /// The Arrow IPC file format, also known as Feather.
    Arrow,
}

impl Format {
    /// Returns the format that a path's extension names.
    #[must_use]
    pub fn of_path(path: &Path) -> Option<Self> {
        match path.extension()?.to_str()?.to_ascii_lowercase().as_str() {
            "parquet" | "pq" => Some(Self::Parquet),
            "lance" => Some(Self::Lance),
            "csv" => Some(Self::Csv),
            "jsonl" | "ndjson" => Some(Self::Jsonl),
            "arrow" | "feather" | "ipc" => Some(Self::Arrow),
            _ => None,
        }
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Parquet => "Parquet",
            Self::Lance => "Lance",
            Self::Csv => "CSV",
            Self::Jsonl => "JSON Lines",
            Self::Arrow => "Arrow",
        })
    }
}
