//! The arguments of `alluvium import` and `alluvium connector`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};

use super::{Condition, FirstDialect, LoadMode};

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("selection").required(true).args(["table", "query", "schema", "all_tables"]))]
pub(crate) struct Import {
    /// Name of the table here; with --schema or --all-tables, of the schema
    pub(crate) name: String,
    /// postgresql://USER@HOST/DATABASE or mysql://USER@HOST/DATABASE, without a password
    #[arg(long, value_name = "URL")]
    pub(crate) from: String,
    /// Table or view to read, optionally with its schema
    #[arg(long, value_name = "NAME")]
    pub(crate) table: Option<String>,
    /// Query to read, in the source's SQL
    #[arg(long, value_name = "SQL", conflicts_with = "follow")]
    pub(crate) query: Option<String>,
    /// Follow all tables of a PostgreSQL schema or MySQL database, also later ones
    #[arg(long, value_name = "NAME", requires = "follow", conflicts_with_all = ["key", "column"])]
    pub(crate) schema: Option<String>,
    /// Follow all tables of the URL's database, also later ones
    #[arg(long, requires = "follow", conflicts_with_all = ["key", "column"])]
    pub(crate) all_tables: bool,
    /// Comma-separated tables that --schema or --all-tables leaves out, with * for any characters
    #[arg(long, value_name = "PATTERNS", value_delimiter = ',', conflicts_with_all = ["table", "query"])]
    pub(crate) exclude: Vec<String>,
    /// Variable of the node that holds the password [default on a data directory: PGPASSWORD or MYSQL_PWD]
    #[arg(long, value_name = "VARIABLE", conflicts_with = "password_file")]
    pub(crate) password_env: Option<String>,
    /// File of the node that holds the password
    #[arg(long, value_name = "PATH")]
    pub(crate) password_file: Option<PathBuf>,
    /// Comma-separated key columns of a new table [default: the primary key of the source]
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',')]
    pub(crate) key: Vec<String>,
    /// Override the type of a column of a new table, such as 'price:decimal(18,2)'; repeatable
    #[arg(long, value_name = "NAME:TYPE[:not-null]")]
    pub(crate) column: Vec<String>,
    /// What happens to the rows that the table already has
    #[arg(long, value_enum, default_value = "append")]
    pub(crate) mode: LoadMode,
    /// Keep applying the changes of the source table, as a job of the cluster
    #[arg(long)]
    pub(crate) follow: bool,
    /// Only print the columns and what they would lose
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) first: FirstDialect,
    #[command(flatten)]
    pub(crate) condition: Condition,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Connector {
    /// List the connectors
    ///
    /// Prints the rows of system.connectors.
    #[command(verbatim_doc_comment, after_help = examples!("alluvium connector list"))]
    List,
    /// Resume a paused connector, which copies its source table again
    #[command(after_help = examples!("alluvium connector resume orders"))]
    Resume {
        /// Table or schema name
        name: String,
    },
    /// Compare followed tables with their sources, while both take writes
    ///
    /// Prints table, result, rows, differing_ranges and index, and fails if a table is left different.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium connector verify orders --repair",
        "alluvium connector verify shop --every 24h",
    ))]
    Verify {
        /// Table or schema name
        name: String,
        /// Copy the key ranges that differ
        #[arg(long)]
        repair: bool,
        /// Let the connector verify at this interval instead; `never` stops the schedule
        #[arg(long, value_name = "DURATION")]
        every: Option<String>,
    },
    /// Drop a connector, and the replication slot of a source's last one; the rows stay
    #[command(after_help = examples!("alluvium connector drop orders"))]
    Drop {
        /// Table or schema name
        name: String,
    },
}
