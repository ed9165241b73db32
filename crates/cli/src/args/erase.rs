//! The arguments of `alluvium erase`.

use std::path::PathBuf;

use clap::{ArgAction, ArgGroup, Args, Subcommand};

#[derive(Debug, Args)]
#[command(subcommand_negates_reqs = true, group = ArgGroup::new("keys").required(true))]
pub(crate) struct Erase {
    #[command(subcommand)]
    pub(crate) command: Option<Erasure>,
    /// Table name; after `--` if it is `status` or `verify`
    #[arg(required = true)]
    pub(crate) name: Option<String>,
    /// Key to erase: one value per key column, comma-separated and quoted as in CSV; repeatable
    #[arg(long, value_name = "VALUES", group = "keys")]
    #[arg(action = ArgAction::Append, allow_negative_numbers = true)]
    pub(crate) key: Vec<String>,
    /// Read the keys to erase from a file that has the key columns
    #[arg(long, value_name = "FILE", group = "keys")]
    pub(crate) keys_from: Option<PathBuf>,
    /// Return once the rows are deleted; the server continues the erasure
    #[arg(long)]
    pub(crate) no_wait: bool,
    /// List the tables and count the rows that would be erased, and change nothing
    #[arg(long, conflicts_with = "no_wait")]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Erasure {
    /// Print the progress or the receipt of an erasure
    #[command(after_help = examples!("alluvium erase status 17 --wait -o json"))]
    Status {
        /// Erasure ID, as in system.erasures
        id: u64,
        /// Wait until it is complete
        #[arg(long)]
        wait: bool,
    },
    /// Have every member check an erasure again; exits with an error if one finds a problem
    #[command(after_help = examples!("alluvium erase verify receipt.json", "alluvium erase verify 17"))]
    Verify {
        /// File with the receipt as JSON, or an erasure ID
        receipt: String,
    },
}
