//! The arguments of `alluvium file`.

use clap::{Args, Subcommand};

use super::Location;

#[derive(Debug, Subcommand)]
pub(crate) enum File {
    /// Put back data files that are missing or corrupt
    ///
    /// Takes each from another member, the rescue bucket, the disk cache, the rows that it was made
    /// from, or the backups at LOCATION, and accepts only the bytes that the log attests. With
    /// --connect, a directory or key file is on the server's machine.
    ///
    /// Prints checked, repaired, lost and files. Exits with code 1 if a file is still lost.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium file repair /mnt/backups --table orders",
        "alluvium file repair s3://my-bucket/backups --id 4711",
    ))]
    #[command(mut_arg("url", |it| it.required(false)))]
    Repair {
        #[command(flatten)]
        location: Option<Location>,
        #[command(flatten)]
        scope: FileScope,
    },
    /// Discard the rows of data files that are missing or corrupt, and have no copy
    ///
    /// Every table that uses such a file loses its rows, and the history that needs it. Without
    /// --confirm, nothing changes: the command shows what would be lost.
    ///
    /// Prints discarded, notices, obstacles, confirmation, index and files.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium file discard --table orders",
        "alluvium file discard --table orders --confirm 9f2c41d07be3a865",
    ))]
    Discard {
        #[command(flatten)]
        scope: FileScope,
        /// The confirmation that the same command printed without this option
        #[arg(long, value_name = "CONFIRMATION")]
        confirm: Option<String>,
    },
}

/// Which data files to read.
#[derive(Debug, Args)]
pub(crate) struct FileScope {
    /// Read only the files of this table [default: those of all tables, also dropped ones]
    #[arg(long, value_name = "NAME")]
    pub(crate) table: Option<String>,
    /// Read only the file with this ID, as errors and alarms name it; repeatable
    #[arg(long, value_name = "ID")]
    pub(crate) id: Vec<u64>,
}
