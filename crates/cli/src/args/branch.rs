//! The arguments of `alluvium branch`.

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum Branch {
    /// Create a branch with a clone of every table; use it with --branch
    #[command(after_help = examples!("alluvium branch create dev"))]
    Create {
        /// Branch name
        name: String,
    },
    /// List the branches
    #[command(after_help = examples!("alluvium branch list"))]
    List,
    /// Show what a merge would change in each table
    #[command(after_help = examples!("alluvium branch diff dev", "alluvium branch diff dev --conflicts"))]
    Diff {
        /// Branch name
        name: String,
        /// List the first 1,000 conflicts instead
        #[arg(long)]
        conflicts: bool,
    },
    /// Apply a branch's changes to main atomically, and delete the branch
    ///
    /// With any conflict, nothing changes.
    #[command(after_help = examples!("alluvium branch merge dev"))]
    Merge {
        /// Branch name
        name: String,
    },
    /// Delete a branch and its changes
    #[command(after_help = examples!("alluvium branch delete dev"))]
    Delete {
        /// Branch name
        name: String,
    },
}
