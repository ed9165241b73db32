//! The arguments of `alluvium export`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

use super::AsOf;

#[derive(Debug, Args)]
#[command(override_usage = "alluvium export [OPTIONS] <TABLE> <PATH>\n       \
                            alluvium export [OPTIONS] --sql <QUERY> <PATH>")]
pub(crate) struct Export {
    /// Table or view to export; omit it with --sql
    #[arg(value_name = "TABLE")]
    pub(crate) first: Option<PathBuf>,
    /// File or `s3://` or `https://` URL to write; a directory for Lance
    #[arg(value_name = "PATH")]
    pub(crate) second: Option<PathBuf>,
    /// Export the result of this query instead of a table
    #[arg(long, value_name = "QUERY")]
    pub(crate) sql: Option<String>,
    /// File format [default: detected from the extension of PATH]
    #[arg(long, value_enum)]
    pub(crate) format: Option<ExportFormat>,
    #[command(flatten)]
    pub(crate) as_of: AsOf,
    /// Replace an existing file or Lance dataset at PATH
    #[arg(long)]
    pub(crate) overwrite: bool,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum ExportFormat {
    Parquet,
    Lance,
    Csv,
    #[value(alias = "ndjson")]
    Jsonl,
    #[value(alias = "arrow-file")]
    Arrow,
}
