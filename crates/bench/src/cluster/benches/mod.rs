//! The benchmarks: what is asked of whom, in which order.
//!
//! Contenders run in turn within a round, each with a cluster of its own that is ended before the next one begins.
//! Invariant: the first contender of each case is Alluvium.

mod commits;
mod failover;
mod follower_reads;
mod history;
mod replicated_rows;
mod snapshot;
mod soak;

use std::future::Future;
use std::path::Path;

use anyhow::{Context as _, Result};
use clap::ValueEnum;

pub(crate) use self::commits::measure as measure_commits;
use crate::benches::SYNCED_MAJORITY as SYNCED;
use crate::closed_loop::{self, AsyncWork};
use crate::cluster::args::Args;
use crate::report::Section;
use crate::sample::Sample;
use crate::ui;

/// One benchmark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Benchmark {
    /// Commands of 256 B from 256 clients, and of 64 KiB, against etcd
    Commits,
    /// Rows appended in batches
    Rows,
    /// Write gap after kill -9 of the leader
    Failover,
    /// Queries on a follower
    Reads,
    /// A new node catching up from a snapshot
    Snapshot,
    /// A read by key after a million upserts; runs only when named
    History,
    /// Half an hour of mixed work with a large load and a restart; runs only when named
    Soak,
}

impl Benchmark {
    pub(crate) const ALL: [Self; 5] =
        [Self::Commits, Self::Rows, Self::Failover, Self::Reads, Self::Snapshot];

    pub(crate) async fn run(self, args: &Args, scratch: &Path) -> Result<Vec<Section>> {
        let one = |section| vec![section];
        match self {
            Self::Commits => commits::run(args, scratch).await,
            Self::Rows => replicated_rows::run(args, scratch).await.map(one),
            Self::Failover => failover::run(args, scratch).await.map(one),
            Self::Reads => follower_reads::run(args, scratch).await.map(one),
            Self::Snapshot => snapshot::run(args, scratch).await.map(one),
            Self::History => history::run(args, scratch).await.map(one),
            Self::Soak => soak::run(args, scratch).await.map(one),
        }
    }
}

/// Runs clients for `millis`, after a warm-up of a quarter of that. Returns their rate times `weight`.
async fn throughput(works: Vec<AsyncWork>, millis: u64, weight: f64) -> Result<Sample> {
    let sample = closed_loop::run_async_after(works, millis / 4, millis).await?.sample(1)?;
    Ok(Sample { value: sample.value * weight, ..sample })
}

/// Runs one turn of a contender in an empty directory, which is removed behind it.
async fn turn<T, F: Future<Output = Result<T>>>(
    scratch: &Path,
    what: String,
    work: impl FnOnce(std::path::PathBuf) -> F,
) -> Result<T> {
    ui::warn(&format!("    {what}"));
    let directory = tempfile::tempdir_in(scratch).context("make a directory")?;
    // Boxed: the future of a whole cluster is large.
    let outcome = Box::pin(work(directory.path().to_path_buf())).await;
    directory.close().context("remove what a cluster left")?;
    outcome
}
