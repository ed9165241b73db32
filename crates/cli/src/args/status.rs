//! The arguments of `alluvium status`.

use clap::Args;

#[derive(Debug, Args)]
pub(crate) struct Status {
    /// Exit with 1 if the node has an alarm
    #[arg(long)]
    pub(crate) check: bool,
}
