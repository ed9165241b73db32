//! Cluster benchmarks: three nodes of Alluvium and of etcd run in turn on one disk.
//!
//! It drives real processes through their public APIs. Absolute figures on a shared machine mean
//! little, so the report compares contenders within a round.

mod alluvium;
mod args;
mod benches;
pub(crate) mod connect;
mod daemon;
mod etcd;
mod etcd_api;
mod keyed;
mod limits;
mod nats;
mod rows;

use alluvium_stdx::SystemClock;
use anyhow::{Context as _, Result, bail};
use clap::Parser as _;
use tokio::signal::unix::{SignalKind, signal};

use crate::cluster::args::Args;
pub(crate) use crate::cluster::benches::measure_commits;
use crate::machine::Machine;
use crate::page::{self, Conditions};
use crate::report::{self, Suite};
use crate::scratch::Scratch;
use crate::{ui, versions};

/// Runs the subcommand `cluster` with its arguments.
pub(crate) fn main(words: &[String]) -> Result<()> {
    let words = std::iter::once("bench-cluster").chain(words.iter().map(String::as_str));
    let mut args = Args::parse_from(words).completed();
    args.binary = args.binary.canonicalize().context("locate the alluvium binary")?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    runtime.context("start a runtime")?.block_on(async {
        let mut interrupt = signal(SignalKind::interrupt()).context("catch signals")?;
        let mut terminate = signal(SignalKind::terminate()).context("catch signals")?;
        // What is dropped ends its processes.
        tokio::select! {
            outcome = Box::pin(run(&args)) => outcome,
            _ = interrupt.recv() => bail!("interrupted"),
            _ = terminate.recv() => bail!("interrupted"),
        }
    })
}

/// Runs the benchmarks one after the other; a contender that failed is shown as such and does not hide the others.
async fn run(args: &Args) -> Result<()> {
    let scratch = Scratch::new(args.dir.as_deref())?;
    let machine = Machine::describe(scratch.path(), &SystemClock::new(), versions::of_cluster());
    ui::say(&machine.list());
    let mut sections = Vec::new();
    for benchmark in &args.benchmarks {
        ui::warn(&format!("==> {benchmark:?}"));
        for section in benchmark.run(args, scratch.path()).await? {
            ui::say(&section.render(Suite::Cluster));
            sections.push(section);
        }
    }
    if args.write {
        let (rounds, quick, millis) = (args.rounds, args.quick, args.millis);
        let preface = Some(format!(
            "Each timed run starts a new cluster and lasts {millis} ms after a warm-up."
        ));
        page::write(
            &Conditions { suite: Suite::Cluster, machine, rounds, quick, preface },
            &sections,
        )?;
    }
    report::check(&sections)
}
