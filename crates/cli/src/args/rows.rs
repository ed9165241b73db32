//! The arguments of the commands that load, delete, seal, compact and expire a table's rows.

use std::path::PathBuf;

use clap::{ArgAction, ArgGroup, Args};

use super::{Condition, Reading};

#[derive(Debug, Args)]
pub(crate) struct Load {
    /// Table name
    pub(crate) name: String,
    /// Parquet, CSV, JSON or Arrow IPC file; `-` reads standard input (not for Parquet)
    pub(crate) file: PathBuf,
    /// Compute each row's vector from this text column, with Ollama
    #[arg(long, value_name = "COLUMN")]
    pub(crate) embed: Option<String>,
    /// Vector column to fill [default: the table's only one]
    #[arg(long, value_name = "COLUMN", requires = "embed")]
    pub(crate) into: Option<String>,
    /// Embedding model [default: that of the active profile]
    #[arg(long, requires = "embed")]
    pub(crate) model: Option<String>,
    #[command(flatten)]
    pub(crate) condition: Condition,
    #[command(flatten)]
    pub(crate) reading: Reading,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("keys").required(true))]
pub(crate) struct Tombstone {
    /// Table name
    pub(crate) name: String,
    /// Key to delete: one value per key column, comma-separated and quoted as in CSV; repeatable
    #[arg(long, value_name = "VALUES", group = "keys")]
    #[arg(action = ArgAction::Append, allow_negative_numbers = true)]
    pub(crate) key: Vec<String>,
    /// Read the keys to delete from a file that has the key columns
    #[arg(long, value_name = "FILE", group = "keys")]
    pub(crate) keys_from: Option<PathBuf>,
    /// SQL predicate that selects the keys to delete
    #[arg(long = "where", value_name = "PREDICATE", group = "keys")]
    pub(crate) predicate: Option<String>,
    /// Count the rows that would be deleted, without deleting them
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) condition: Condition,
}

#[derive(Debug, Args)]
pub(crate) struct Named {
    /// Table name
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) condition: Condition,
}

#[derive(Debug, Args)]
pub(crate) struct Expire {
    /// Table name
    pub(crate) name: String,
    /// Oldest log index that stays readable [default: the latest]
    #[arg(long, value_name = "INDEX")]
    pub(crate) before: Option<u64>,
    #[command(flatten)]
    pub(crate) condition: Condition,
}
