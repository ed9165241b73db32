//! The arguments of `alluvium backup`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum Backup {
    /// Back up a cluster while it runs
    ///
    /// Copies only what the location lacks, so repeating an interrupted backup continues it. The
    /// node does the copying: with --connect, a directory or key file is on the server's machine.
    ///
    /// Prints the fields of `backup list`, copied_bytes, location and notices.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium backup create /mnt/backups --connect http://127.0.0.1:7171",
        "alluvium backup create s3://my-bucket/backups --region eu-central-1",
    ))]
    Create(Location),
    /// List the backups at a location; needs no server
    ///
    /// Omits a backup that lacks an object; `backup verify` names it.
    ///
    /// Prints index, time, restorable_from (every index from there to this backup can be restored),
    /// tables, files, bytes and digest.
    #[command(verbatim_doc_comment, after_help = examples!("alluvium backup list /mnt/backups"))]
    List(Location),
    /// Read all backups at a location and check them for corruption; needs no server
    ///
    /// Prints backups, files and problems. Exits with code 1 if there is a problem.
    #[command(verbatim_doc_comment, after_help = examples!("alluvium backup verify /mnt/backups"))]
    Verify(Location),
    /// Restore a backup into a new --data-dir, as the first node of a new cluster
    ///
    /// Either the whole backup is restored or nothing. All tables end up in the bucket `local`, or in
    /// the new one of --files-in. Other buckets are removed, and connectors are paused.
    ///
    /// Prints cluster_id, index, digest, tables, files and notices.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium backup restore /mnt/backups --data-dir restored",
        "alluvium backup restore /mnt/backups --data-dir restored --to 2026-03-01T14:04:00Z",
        "alluvium backup restore /mnt/backups --data-dir restored \\",
        "  --files-in lake --files-url s3://my-bucket/restored",
        "alluvium backup restore /mnt/backups --table orders --as orders_old",
    ))]
    Restore {
        #[command(flatten)]
        location: Location,
        /// A log index, or a timestamp, in UTC unless it has an offset [default: the newest backup]
        #[arg(long, value_name = "INDEX|TIME")]
        to: Option<String>,
        /// Restore only this table, into the existing cluster of --connect or --data-dir.
        /// Prints table, rows, backup_index and index
        #[arg(long, value_name = "NAME", verbatim_doc_comment)]
        table: Option<String>,
        /// Name of the restored table, which must not exist [default: its name in the backup]
        #[arg(long = "as", value_name = "NAME", requires = "table")]
        new_name: Option<String>,
        #[command(flatten)]
        destination: Box<Destination>,
    },
    /// Delete old backups, and the data that only they need; needs no server
    ///
    /// Prints kept, deleted and freed_bytes.
    #[command(verbatim_doc_comment, after_help = examples!("alluvium backup prune /mnt/backups --keep 14d"))]
    Prune {
        #[command(flatten)]
        location: Location,
        /// How many backups to keep, or how far back from the newest a restore must reach
        #[arg(long, value_name = "COUNT|TIME")]
        keep: String,
        /// Only print what would be deleted
        #[arg(long)]
        dry_run: bool,
    },
}

/// The bucket that a restore fills.
#[derive(Debug, Args)]
pub(crate) struct Destination {
    /// Bucket for the data files: with --table one of the cluster, and otherwise a new one at
    /// --files-url [default: local]
    #[arg(long, value_name = "NAME", verbatim_doc_comment)]
    pub(crate) files_in: Option<String>,
    /// Location of the new bucket, which must be empty: a directory, or `s3://BUCKET[/PREFIX]`
    #[arg(long, value_name = "LOCATION", requires = "files_in", conflicts_with = "table")]
    pub(crate) files_url: Option<String>,
    /// As --endpoint, for the new bucket
    #[arg(long, value_name = "URL", requires = "files_url")]
    pub(crate) files_endpoint: Option<String>,
    /// As --region, for the new bucket
    #[arg(long, value_name = "REGION", requires = "files_url")]
    pub(crate) files_region: Option<String>,
    /// As --allow-http, for the new bucket
    #[arg(long, requires = "files_endpoint")]
    pub(crate) files_allow_http: bool,
    /// As --key-file, for the new bucket; every node needs it at this path
    #[arg(long, value_name = "FILE", requires = "files_url")]
    pub(crate) files_key_file: Option<PathBuf>,
}

/// Where backups are stored.
#[derive(Debug, Default, Args)]
pub(crate) struct Location {
    /// A directory, or `s3://BUCKET[/PREFIX]`
    #[arg(value_name = "LOCATION")]
    pub(crate) url: String,
    /// Endpoint of an S3-compatible store other than Amazon S3
    #[arg(long, value_name = "URL")]
    pub(crate) endpoint: Option<String>,
    /// S3 region
    #[arg(long)]
    pub(crate) region: Option<String>,
    /// Allow an unencrypted (http) endpoint
    #[arg(long, requires = "endpoint")]
    pub(crate) allow_http: bool,
    /// Credentials file, readable only by its owner [default: the AWS environment variables]
    #[arg(long, value_name = "FILE")]
    pub(crate) key_file: Option<PathBuf>,
}
