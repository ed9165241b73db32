//! Clusters whose nodes speak through `crates/peer`, on a simulated network and clock, each from a seed.
//!
//! `tests/simulation` has more faults and more invariants, and a network of its own. This one has what that stands in for: streams of
//! appends, snapshots in parts, forwarded calls, connections that end. Invariant: it ends with an error exactly when a seed has failed.
//!
//! Reading order: `run` (faults, and the end), `machine` (a node), `client` (who writes and reads there), `judge`.

#![expect(clippy::print_stdout, reason = "its results are its output")]

mod client;
mod judge;
mod machine;
mod run;

use std::collections::BTreeMap;
use std::process::{Command, ExitCode};

use clap::Parser;
use tracing_subscriber::EnvFilter;

/// Seeds that failed once, each with what was wrong.
const FAILED: &str = include_str!("../seeds.txt");
/// Of so many seeds one is run twice, and must do the same.
const TWICE_EVERY: usize = 20;

/// Runs clusters over gRPC on a simulated network.
#[derive(Debug, Parser)]
struct Arguments {
    /// The seed, or the first of them.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// How many seeds.
    #[arg(long, default_value_t = 1)]
    iterations: u64,
    /// Also those that failed once.
    #[arg(long)]
    kept: bool,
    /// Print everything that happens with the one seed.
    #[arg(long)]
    trace: bool,
    /// Print what the nodes log, as a filter says: `info`.
    #[arg(long, value_name = "FILTER")]
    log: Option<String>,
}

fn main() -> ExitCode {
    let Arguments { seed, iterations, kept, trace, log } = Arguments::parse();
    if let Some(filter) = log {
        tracing_subscriber::fmt()
            .with_env_filter(EnvFilter::new(filter))
            .without_time()
            .with_ansi(false)
            .init();
    }
    if iterations == 1 && !kept {
        return run_one(seed, trace);
    }
    let kept =
        FAILED.lines().filter(|_| kept).filter_map(|line| line.split(' ').next()?.parse().ok());
    sweep(&(seed..seed + iterations).chain(kept).collect::<Vec<_>>())
}

fn run_one(seed: u64, has_trace: bool) -> ExitCode {
    let (events, verdict) = run::run(seed);
    for event in events.iter().filter(|_| has_trace) {
        println!("{}\t{}\t{:?}", event.at.as_millis(), event.what, event.numbers);
    }
    let Err(why) = verdict else { return ExitCode::SUCCESS };
    println!("{why}");
    ExitCode::FAILURE
}

/// Runs each seed in a process of its own: a second run in the same process is not the same as the first.
fn sweep(seeds: &[u64]) -> ExitCode {
    let (mut counts, mut failed) = (BTreeMap::<String, u64>::new(), 0);
    for (place, seed) in seeds.iter().enumerate() {
        let mut command = Command::new(std::env::current_exe().expect("this program"));
        command.args(["--trace", "--seed", &seed.to_string()]);
        let ended = command.output().expect("it starts");
        let trace = String::from_utf8_lossy(&ended.stdout);
        for what in trace.lines().filter_map(|line| line.split('\t').nth(1)) {
            *counts.entry(what.to_owned()).or_default() += 1;
        }
        let why = if !ended.status.success() {
            trace.lines().last().unwrap_or("it says nothing")
        } else if place % TWICE_EVERY == 0 && command.output().expect("it starts") != ended {
            "its second run is another one"
        } else {
            continue;
        };
        println!("seed {seed} fails: {why}\n  cargo xtask sim-transport --seed {seed} --trace");
        failed += 1;
    }
    counts.iter().for_each(|(what, count)| println!("{count:>10} {what}"));
    println!("{} seeds, {failed} failed", seeds.len());
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
