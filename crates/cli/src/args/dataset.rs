//! The arguments of `alluvium dataset`, and the log index options that other commands share.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

use super::{FirstDialect, Reading};

#[derive(Debug, Subcommand)]
pub(crate) enum Dataset {
    /// Create a table
    ///
    /// Creates the data directory if it is missing. Registering the same table again has no effect.
    ///
    /// Column types: boolean, int8 to int64, uint8 to uint64, float32, float64, utf8 (or text),
    /// binary, date, time, `timestamp(s|ms|us|ns[, zone])`, `decimal(precision, scale)`,
    /// `fixed_size_binary(bytes)`, `list<type>` and `vector(dimensions)`. Key columns are never
    /// nullable.
    ///
    /// A table name has up to 128 characters: letters, ASCII digits and `_`, and after the first
    /// also `-` and `.`. Its letters must be of one script, or Latin mixed with Chinese, Japanese
    /// or Korean, and must not all be lookalikes of Latin letters. `system` is reserved. A column
    /// name has up to 256 bytes of visible characters; two names must differ by more than case.
    ///
    /// Prints name, dataset_id, incarnation, schema_version, existing and index.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium dataset register flights --schema-from flights.csv --key id",
        "alluvium dataset register cities --column id:int64 --column name:utf8:not-null --key id",
        "alluvium dataset register docs --schema-from docs.csv --column 'e:vector(384)' --lance",
    ))]
    Register(Register),
    /// List tables
    #[command(after_help = examples!("alluvium dataset list --data-dir lake"))]
    List(AsOf),
    /// Show a table and its columns; with -o csv, only the columns
    #[command(after_help = examples!("alluvium dataset show flights"))]
    Show(Show),
    /// Add, widen, rename or drop columns in one atomic change
    ///
    /// Prints index and changes.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium dataset evolve flights --add gate:utf8 --widen delay:int64",
    ))]
    Evolve(Evolve),
    /// Turn a table's Lance option on or off
    ///
    /// While it is on, the table is also kept as a Lance table, which pylance and LanceDB read in
    /// place. A server writes or deletes that copy in the background. `dataset show` prints its
    /// location.
    ///
    /// Prints index and lance.
    #[command(verbatim_doc_comment, after_help = examples!("alluvium dataset lance flights on"))]
    Lance(Lance),
    /// Drop a table
    ///
    /// Its data is kept for 24 hours by default, in which `UNDROP TABLE` brings it back.
    ///
    /// Prompts for the table's name, and does nothing if the table changes in the meantime. Without
    /// a terminal, --yes is required.
    ///
    /// Prints index.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium dataset drop flights --dry-run",
        "alluvium dataset drop flights --yes",
    ))]
    Drop(DropDataset),
}

#[derive(Debug, Args)]
pub(crate) struct AsOf {
    /// Read the state as of this log index [default: the latest]
    #[arg(long, value_name = "INDEX")]
    pub(crate) as_of: Option<u64>,
}

/// The precondition of a write.
#[derive(Debug, Clone, Copy, Default, Args)]
pub(crate) struct Condition {
    /// Fail unless the table last changed at this log index; 0 requires that it does not exist
    #[arg(long, value_name = "INDEX")]
    pub(crate) expected_index: Option<u64>,
}

#[derive(Debug, Args)]
pub(crate) struct Show {
    /// Table name
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) as_of: AsOf,
}

#[derive(Debug, Args)]
#[group(skip)]
pub(crate) struct Register {
    /// Table name
    pub(crate) name: String,
    /// Infer the columns from this Parquet, CSV, JSON or Arrow IPC file
    #[arg(long, value_name = "FILE", required_unless_present = "column")]
    pub(crate) schema_from: Option<PathBuf>,
    /// Define a column, such as id:int64:not-null, or override an inferred one; repeatable
    #[arg(long, value_name = "NAME:TYPE[:not-null]")]
    pub(crate) column: Vec<String>,
    /// Comma-separated key columns, in key order; unique only in the postgresql dialect
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',')]
    pub(crate) key: Vec<String>,
    /// Bucket for the table's data files; `local` is each node's own disk
    #[arg(long, value_name = "NAME", default_value = "local")]
    pub(crate) files_in: String,
    /// Also keep the table as a Lance table
    #[arg(long)]
    pub(crate) lance: bool,
    #[command(flatten)]
    pub(crate) first: FirstDialect,
    #[command(flatten)]
    pub(crate) condition: Condition,
    #[command(flatten)]
    pub(crate) reading: Reading,
}

#[derive(Debug, Args)]
pub(crate) struct Lance {
    /// Table name
    pub(crate) name: String,
    /// The new state of the option
    pub(crate) state: Switch,
    #[command(flatten)]
    pub(crate) condition: Condition,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Switch {
    /// Write the Lance table, with the existing rows
    On,
    /// Delete the Lance table; the table keeps its rows
    Off,
}

#[derive(Debug, Args)]
pub(crate) struct Evolve {
    /// Table name
    pub(crate) name: String,
    /// Add a nullable column; repeatable
    #[arg(long, value_name = "NAME:TYPE")]
    pub(crate) add: Vec<String>,
    /// Change a column to a wider type, such as int32 to int64; repeatable
    #[arg(long, value_name = "NAME:TYPE")]
    pub(crate) widen: Vec<String>,
    /// Rename a column; repeatable
    #[arg(long, value_name = "OLD:NEW")]
    pub(crate) rename: Vec<String>,
    /// Drop a column; repeatable
    #[arg(long, value_name = "NAME")]
    pub(crate) drop: Vec<String>,
    #[command(flatten)]
    pub(crate) condition: Condition,
}

#[derive(Debug, Args)]
pub(crate) struct DropDataset {
    /// Table name
    pub(crate) name: String,
    /// Do not prompt for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
    /// Delete its rows, data files and history at once
    #[arg(long)]
    pub(crate) purge: bool,
    /// Show what would be deleted, without deleting it
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) condition: Condition,
}
