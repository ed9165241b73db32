//! The arguments of `alluvium status`.

use clap::Args;

#[derive(Debug, Args)]
pub(crate) struct Status {}
