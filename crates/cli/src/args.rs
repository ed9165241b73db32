//! The command line: clap definitions of every command and flag.
//!
//! The doc comments here are the help texts and the source of docs/reference/cli.md. clap does not
//! wrap them, so a text of several lines needs `verbatim_doc_comment`. Environment variables and
//! the configuration file are read in `config`.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};

/// Builds the end of a command's help from example command lines. A test parses each of them.
macro_rules! examples {
    ($($line:literal),+ $(,)?) => {
        concat!("Examples:", $("\n  ", $line),+)
    };
}

mod backup;
mod branch;
mod bucket;
mod cluster;
mod dataset;
mod dialect;
mod erase;
mod export;
mod file;
mod global;
mod import;
mod load;
mod profile;
mod rows;
mod search;
mod serve;
mod user;

pub(crate) use backup::{Backup, Destination, Location};
pub(crate) use branch::Branch;
pub(crate) use bucket::{Bucket, NewBucket};
pub(crate) use cluster::{Certs, Cluster, Dev, Founded, Peer};
pub(crate) use dataset::{AsOf, Condition, Dataset, DropDataset, Evolve, Lance, Register, Switch};
pub(crate) use dialect::FirstDialect;
pub(crate) use erase::{Erase, Erasure};
pub(crate) use export::{Export, ExportFormat};
pub(crate) use file::{File, FileScope};
pub(crate) use global::{Global, LogFormat};
pub(crate) use import::{Connector, Import};
pub(crate) use load::{LoadFiles, LoadMode, Reading};
pub(crate) use profile::Profile;
pub(crate) use rows::{Expire, Load, Named, Tombstone};
pub(crate) use search::Search;
pub(crate) use serve::{DeltaLake, LogSize, Reinstall, Serve};
pub(crate) use user::{GrantRole, Role, RoleOrNone, User};

/// What `--version` prints after the name.
const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("ALLUVIUM_COMMIT"), ")");

/// A replicated lakehouse: SQL tables in Parquet files, written through a Raft log
///
/// A command either opens a data directory itself (--data-dir) or connects to a running server
/// (--connect). Most global options can also be set in the environment, such as ALLUVIUM_DATA_DIR
/// and ALLUVIUM_CONNECT, or in the configuration file. ALLUVIUM_TOKEN holds the token for a server
/// that requires authentication, and ALLUVIUM_CA the CA certificate file for an https URL.
#[derive(Debug, Parser)]
#[command(name = "alluvium", version = VERSION, max_term_width = 100, verbatim_doc_comment)]
#[command(after_help = examples!(
    "alluvium demo",
    "alluvium load flights flights.csv --data-dir lake",
    "alluvium serve --data-dir lake",
    "alluvium sql 'SELECT count(*) FROM flights' --connect http://127.0.0.1:7171",
))]
pub(crate) struct Arguments {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a server on a data directory
    ///
    /// One port serves gRPC, Arrow Flight SQL, HTTP and the web console; --postgres adds the
    /// PostgreSQL protocol. A non-loopback address requires --auth and --tls-cert, or --insecure.
    ///
    /// SIGINT and SIGTERM stop the server with exit code 0, after up to 10 seconds for running
    /// requests. It exits with code 1 if the directory cannot be opened or the node fails, for
    /// example on a failed fsync; restart it to recover.
    ///
    /// Prints one JSON line when ready: listening, console, pid, node_id, and any postgres and peer.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium serve --data-dir lake",
        "alluvium serve --data-dir lake --postgres 127.0.0.1:5432 --auth",
        "alluvium serve --data-dir lake --listen 0.0.0.0:7171 --auth \\",
        "  --tls-cert certs/server.crt --tls-key certs/server.key",
        "alluvium serve --data-dir node-2 --listen 127.0.0.1:7271 \\",
        "  --peer 127.0.0.1:7272 --join 127.0.0.1:7172",
    ))]
    Serve(Box<Serve>),
    /// Run a development cluster on this machine until interrupted
    ///
    /// Each node is a separate process with a subdirectory of --data-dir, so you can kill one to
    /// watch a failover. Peer addresses are kept between runs; client ports change.
    ///
    /// Prints the JSON line of `serve` for each node once all nodes are voters.
    #[command(verbatim_doc_comment, after_help = examples!("alluvium dev --data-dir cluster"))]
    Dev(Dev),
    /// Manage cluster membership and leadership
    #[command(subcommand, after_help = examples!(
        "alluvium cluster status --connect http://127.0.0.1:7171",
    ))]
    Cluster(Cluster),
    /// Generate TLS certificates for cluster nodes or for the client port
    ///
    /// Creates a certificate authority (CA) in DIR, or uses the one that is there, and issues a
    /// certificate and key for each node. Existing files are never overwritten. Node certificates
    /// do not expire, so use them only where you control who has the keys.
    ///
    /// Prints node and cluster (with --server: names), and the paths authority, certificate, key.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium certs certs --nodes 1,2,3",
        "alluvium certs certs --server lake.example,10.0.0.2",
    ))]
    Certs(Certs),
    /// Manage users, tokens and privileges
    #[command(subcommand, after_help = examples!("alluvium user add ada --role reader"))]
    User(User),
    /// Manage the buckets that store data files
    #[command(subcommand, after_help = examples!(
        "alluvium bucket add lake s3://my-bucket/lake --region eu-central-1",
    ))]
    Bucket(Bucket),
    /// Create, list, verify and restore backups
    #[command(subcommand, after_help = examples!("alluvium backup create /mnt/backups"))]
    Backup(Backup),
    /// Repair or discard data files that are missing or corrupt
    #[command(subcommand, after_help = examples!("alluvium file repair /mnt/backups"))]
    File(File),
    /// Create, compare, merge and delete branches of all tables
    #[command(subcommand, after_help = examples!("alluvium branch create dev"))]
    Branch(Branch),
    /// Create, list, alter and drop tables
    #[command(subcommand, after_help = examples!(
        "alluvium dataset register flights --schema-from flights.csv --key id",
    ))]
    Dataset(Dataset),
    /// Load CSV, JSON, Parquet, Arrow or Excel files into a table, and create it if needed
    ///
    /// Either all rows of all files are loaded or none. The types of a new table are inferred from
    /// the whole files. Folders named COLUMN=VALUE add partition columns. Text may be compressed
    /// with gzip or zstd. Without a data directory or a server, it uses ./alluvium-data, which
    /// other commands then find too.
    ///
    /// Prints index, rows, files, rejected and created.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium load flights flights.csv",
        "alluvium load orders 'exports/*.csv.gz' --key id --mode upsert --column zip:text",
        "alluvium load events events/ --rejects bad_events --date-order dmy",
    ))]
    Load(Box<LoadFiles>),
    /// Import a table or query from PostgreSQL or MySQL, and create the table if needed
    ///
    /// The node connects to the database and loads one consistent snapshot atomically. With
    /// --follow it creates a connector, and the command returns once that has copied the table.
    ///
    /// Prints index, rows, position and created; with --dry-run, column, source_type, type and key.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium import orders --from postgresql://etl@db.example/shop --table orders",
        "alluvium import orders --from mysql://etl@db.example/shop --table orders --follow",
        "alluvium import shop --from postgresql://etl@db.example/shop --schema public --follow",
    ))]
    Import(Box<Import>),
    /// List, verify, resume and drop the connectors that `import --follow` creates
    #[command(subcommand, after_help = examples!("alluvium connector list"))]
    Connector(Connector),
    /// Append the rows of a file to a table
    ///
    /// Either all rows are loaded or none. Columns are matched by name, in any order; a
    /// nullable column that the file lacks is NULL.
    ///
    /// With --embed, the file omits the vector column. All rows are embedded before any is loaded,
    /// which needs space for the rows and their vectors in TMPDIR.
    ///
    /// Prints index and rows.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium append flights flights.parquet --data-dir lake",
        "alluvium append flights - --format csv --connect http://127.0.0.1:7171",
        "alluvium append docs texts.csv --embed body --model all-minilm",
    ))]
    Append(Load),
    /// Load the rows of a file, replacing existing rows that have the same keys
    ///
    /// The file is read as for `append`. Prints index and rows.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium upsert flights corrections.csv",
    ))]
    Upsert(Load),
    /// Delete rows by key or predicate
    ///
    /// Requires one of --key, --keys-from and --where. Queries stop returning the rows at once;
    /// they stay in the data files, and readable with AS OF, until `compact` and `expire`.
    ///
    /// Prints index and keys; with --dry-run, rows_that_would_be_hidden.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium tombstone flights --key 17 --key 18",
        "alluvium tombstone flights --where 'id < 1000' --dry-run",
    ))]
    Tombstone(Tombstone),
    /// Erase rows by key from all history and all files of every member, and print a receipt
    ///
    /// It cannot be undone. It also covers every table that ever had this name and has the same
    /// key, even if renamed, dropped or on a branch, and their clones and sources, but no backup.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium erase people --key 42 --dry-run",
        "alluvium erase people --key 42 -o json",
        "alluvium erase people --keys-from requests.csv --no-wait",
    ))]
    Erase(Erase),
    /// Write a table's unsealed rows from the log to Parquet data files
    ///
    /// Prints index, files and rows.
    #[command(verbatim_doc_comment, after_help = examples!("alluvium seal flights"))]
    Seal(Named),
    /// Seal a table, then rewrite its data files without the deleted rows
    ///
    /// Prints index, files_in, files_out, rows_in, rows_hidden, rows_out, bytes_in and bytes_out.
    #[command(verbatim_doc_comment, after_help = examples!("alluvium compact flights"))]
    Compact(Named),
    /// Compact a table, then index the rows that its indexes do not cover
    ///
    /// Prints index, files_in, files_out, rows_hidden and segments_built. The counts are 0 if there
    /// was nothing to do.
    #[command(verbatim_doc_comment, after_help = examples!("alluvium optimize docs"))]
    Optimize(Named),
    /// Discard a table's history and delete the data files that only it needs
    ///
    /// Raises the retention floor, the oldest log index that AS OF can read. This cannot be undone.
    ///
    /// Prints index and versions_pruned.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium expire flights",
        "alluvium expire flights --before 120",
    ))]
    Expire(Expire),
    /// Run SQL from an argument, a file, standard input or an interactive shell
    ///
    /// A script stops at its first error. The shell starts when standard input is a terminal; it
    /// supports `\dt`, `\d NAME`, `\timing`, `\q` and `\?`, and keeps its history in
    /// `alluvium/history` under `$XDG_DATA_HOME` or `~/.local/share`.
    ///
    /// Prints the rows of a query; for a statement that writes, statement, count and index.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium sql --data-dir lake",
        "alluvium sql 'SELECT origin, count(*) FROM flights GROUP BY origin' -o csv",
        "alluvium sql -f report.sql --as-of 120",
    ))]
    Sql(Sql),
    /// Search a table or view by vector, by text, or by both (hybrid)
    ///
    /// Prints the best rows with _distance (vector search) or _score.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium search docs --vector '[0.1,0.7,0.2]' -k 5 --where 'year > 2020'",
        "alluvium search docs 'river delta' --mode text --columns id,body",
        "alluvium search docs 'river delta' --mode hybrid --model all-minilm",
    ))]
    Search(Box<Search>),
    /// Manage profiles, which name the searchable tables and the Ollama models
    #[command(subcommand, after_help = examples!("alluvium profile activate library"))]
    Profile(Profile),
    /// Export a table or a query result as Parquet, Lance, CSV, JSON Lines or Arrow
    ///
    /// Prints index, rows, bytes and path.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium export flights flights.parquet",
        "alluvium export --sql 'SELECT * FROM flights WHERE delay > 60' late.csv --overwrite",
    ))]
    Export(Export),
    /// Show log entries, or follow the changes of a table
    #[command(subcommand, after_help = examples!("alluvium log tail -n 5"))]
    Log(Log),
    /// Check the log, snapshots, metadata and data files for corruption
    ///
    /// With --data-dir the check is offline and read-only, so it works on a copy or a read-only
    /// mount; a directory that is in use is rejected. It rebuilds the metadata from the oldest
    /// intact snapshot and the whole log, including unapplied entries, and compares digests along
    /// the way. This needs space for a copy of the metadata in TMPDIR. If the log cannot be opened,
    /// data files are checked against the metadata store and unsealed rows are not checked.
    ///
    /// With --connect the server checks itself, except for its snapshots, and repairs what it can.
    ///
    /// Prints index, digest_kept, digest_recomputed, entries, files, rows, damage (each corrupt
    /// file or log record), notices (offline only: what the next start would fix, such as a torn
    /// tail) and lance_tables (the number checked). Exits with code 1 if it finds corruption.
    #[command(verbatim_doc_comment, after_help = examples!("alluvium verify --data-dir lake"))]
    Verify,
    /// Show a node's health, Raft state and background jobs
    ///
    /// Prints the overall health, alarms and notices; the version and cluster format; the node and
    /// cluster IDs, leader and term; the log's bounds and size; the committed, applied, durable and
    /// snapshot indexes; the state digest; tables, jobs, job errors and the last scrub's findings.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium status --connect http://127.0.0.1:7171 --check",
    ))]
    Status(Status),
    /// Watch a server's health, members, jobs and queries in the terminal
    ///
    /// Updates every second, works without a quorum, and reconnects by itself. Press q to quit. If
    /// standard output is not a terminal, prints one screen and exits.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium top --connect http://127.0.0.1:7171",
    ))]
    Top,
    /// Collect information for a bug report
    #[command(subcommand, after_help = examples!("alluvium debug bundle node-1.json"))]
    Debug(DebugCommand),
    /// Run a self-checking demonstration: load, query, delete, crash and recover
    ///
    /// Uses --data-dir, which must be empty or hold an earlier demonstration; by default,
    /// `alluvium/demo` under `$XDG_CACHE_HOME` or `~/.cache`.
    #[command(verbatim_doc_comment, after_help = examples!("alluvium demo"))]
    Demo(Demo),
    /// Print the version; `alluvium --version` adds the commit
    #[command(after_help = examples!("alluvium version -o json"))]
    Version,
    /// Append rows until killed; started by `demo`
    #[command(hide = true)]
    DemoWriter,
}

#[derive(Debug, Args)]
pub(crate) struct Sql {
    /// SQL to run; without it, read standard input or start the shell
    pub(crate) query: Option<String>,
    /// Run the statements in this file
    #[arg(short, long, value_name = "FILE", conflicts_with = "query")]
    pub(crate) file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) as_of: AsOf,
    /// Read this node's state without contacting a quorum; results may be stale
    #[arg(long, conflicts_with = "as_of")]
    pub(crate) local: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Log {
    /// Show the most recent log entries
    #[command(after_help = examples!("alluvium log tail -n 5"))]
    Tail {
        /// Number of entries
        #[arg(short = 'n', long, default_value_t = 20)]
        limit: u32,
    },
    /// Show one log entry
    #[command(after_help = examples!("alluvium log show 120 -o json"))]
    Show {
        /// Log index of the entry
        index: u64,
    },
    /// Print the changes of a table or view as JSON lines, in log order
    ///
    /// To resume, pass the _cursor of the last line to --from. With a data directory, which nothing
    /// else can write to, it ends at the latest change.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium log follow flights",
        "alluvium log follow flights --from 0 --no-wait",
        "alluvium log follow flights --where 'delay > 60'",
    ))]
    Follow {
        /// Table or view name
        table: String,
        /// Cursor or log index to continue after [default: now]
        #[arg(long, value_name = "CURSOR")]
        from: Option<alluvium_engine::FeedCursor>,
        /// Print only the inserted and deleted rows for which this SQL condition holds
        #[arg(long = "where", value_name = "CONDITION")]
        filter: Option<String>,
        /// Exit at the latest change instead of waiting for more
        #[arg(long)]
        no_wait: bool,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum DebugCommand {
    /// Write a node's status, members, jobs, metrics, settings and last log entries to a JSON file
    ///
    /// The file has no rows, predicates, SQL or secrets. It does have the names of tables, users and
    /// buckets, addresses, paths and error messages. It needs the admin role and no quorum. A part
    /// that cannot be read is replaced by its error.
    ///
    /// Prints path, bytes and errors (the number of such parts).
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium debug bundle node-1.json --connect http://127.0.0.1:7171",
    ))]
    Bundle {
        /// The file to create
        #[arg(default_value = "alluvium-debug.json")]
        file: PathBuf,
        /// Replace the file if it exists
        #[arg(long)]
        overwrite: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Status {
    /// Exit with code 1 if the node has an alarm
    #[arg(long)]
    pub(crate) check: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Demo {
    /// Parquet file of flights to load [default: the built-in 200,000 flights]
    #[arg(long, value_name = "FILE")]
    pub(crate) sample: Option<PathBuf>,
    /// SQL dialect in which to leave the data directory
    #[arg(long, value_name = "DIALECT", value_parser = dialect::dialects())]
    pub(crate) dialect: Option<alluvium_types::Dialect>,
}

#[cfg(test)]
mod tests;
