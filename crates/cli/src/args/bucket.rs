//! The arguments of `alluvium bucket`.

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum Bucket {
    /// List buckets and check that the node can reach them
    ///
    /// Prints name, place (its location), datasets, changed_at and problem (why it is unreachable).
    #[command(verbatim_doc_comment, after_help = examples!("alluvium bucket list"))]
    List,
    /// Add a bucket to the cluster
    #[command(after_help = examples!(
        "alluvium bucket add lake s3://my-bucket/lake --region eu-central-1 \\",
        "  --key-file /etc/alluvium/lake.keys",
        "alluvium bucket add archive file:///mnt/archive",
    ))]
    Add(NewBucket),
    /// Remove an empty or permanently lost bucket
    ///
    /// Move or drop its tables first. Prints index; with --lost, also objects_given_up.
    #[command(verbatim_doc_comment, after_help = examples!("alluvium bucket remove archive"))]
    Remove {
        /// Bucket name
        name: String,
        /// Remove it without contacting it. Discards the user objects in it, their rescue copies,
        /// and its pending deletions
        #[arg(long, verbatim_doc_comment)]
        lost: bool,
    },
    /// Move a table's data files to another bucket while reads and writes continue
    ///
    /// Prints index and files (the number copied).
    #[command(verbatim_doc_comment, after_help = examples!("alluvium bucket move flights lake"))]
    Move {
        /// Table name
        dataset: String,
        /// Destination bucket; `local` is each node's own disk
        #[arg(value_name = "BUCKET")]
        to: String,
    },
    /// Copy all buckets to a rescue bucket, which is read when another bucket fails
    #[command(after_help = examples!(
        "alluvium bucket rescue archive",
        "alluvium bucket rescue --none",
    ))]
    Rescue {
        /// Bucket that holds the copies
        #[arg(required_unless_present = "none")]
        name: Option<String>,
        /// Stop copying; existing copies are kept
        #[arg(long, conflicts_with = "name")]
        none: bool,
    },
    /// Show the progress of copying to the rescue bucket
    ///
    /// Prints bucket, objects, bytes, missing, missing_bytes, behind_ms and problem, if a rescue
    /// bucket is set.
    #[command(verbatim_doc_comment, after_help = examples!("alluvium bucket copies"))]
    Copies,
}

#[derive(Debug, Args)]
pub(crate) struct NewBucket {
    /// Bucket name: lowercase letters, digits and dashes
    pub(crate) name: String,
    /// `s3://BUCKET[/PREFIX]`, `file:///DIRECTORY` (shared by all nodes), or `memory://` (lost
    /// when all nodes stop)
    #[arg(verbatim_doc_comment)]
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
    /// Credentials file, at this path on every node and readable only by its owner
    /// [default: each node's AWS environment variables or instance role]
    #[arg(long, value_name = "FILE", verbatim_doc_comment)]
    pub(crate) key_file: Option<String>,
    /// Replace the settings of an existing bucket; its URL can change only while it is empty
    #[arg(long)]
    pub(crate) replace: bool,
}
