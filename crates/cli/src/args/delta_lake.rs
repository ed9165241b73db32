//! The values of `--delta-lake`.

use clap::ValueEnum;

/// Which Delta Lake tables are written beside the data files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum DeltaLake {
    /// No Delta Lake tables
    Off,
    /// Versions are log indexes; deleted rows are in inline deletion vectors
    Vectors,
    /// Versions are log indexes; files with deleted rows are rewritten first
    Compacted,
    /// Contiguous versions, with a last-checkpoint file and deletion vectors in files
    Contiguous,
}
