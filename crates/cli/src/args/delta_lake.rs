//! The values of `--delta-lake`.

use clap::ValueEnum;

/// How other programs find the datasets in the buckets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum DeltaLake {
    /// They do not
    Off,
    /// As tables with deletion vectors, where rows of a file are hidden
    Vectors,
    /// As tables without: such files are rewritten first
    Compacted,
}
