//! The arguments of `alluvium export`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

use super::AsOf;

#[derive(Debug, Args)]
#[command(override_usage = "alluvium export [OPTIONS] <TABLE> <PATH>\n       \
                            alluvium export [OPTIONS] --sql <QUERY> <PATH>")]
pub(crate) struct Export {
    /// The table or view; with --sql, leave it out
    #[arg(value_name = "TABLE")]
    pub(crate) first: Option<PathBuf>,
    /// The file to write; for Lance, the directory
    #[arg(value_name = "PATH")]
    pub(crate) second: Option<PathBuf>,
    /// Export the result of this query instead of a table
    #[arg(long, value_name = "QUERY")]
    pub(crate) sql: Option<String>,
    /// The format [default: by the extension of PATH]
    #[arg(long, value_enum)]
    pub(crate) format: Option<ExportFormat>,
    #[command(flatten)]
    pub(crate) as_of: AsOf,
    /// Replace the file or Lance dataset at PATH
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
