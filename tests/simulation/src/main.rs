//! The command: runs seeds, and prints how to reproduce one that failed.
//!
//! It exits with an error exactly when a seed has failed.

use std::cmp::Reverse;
use std::io::{self, Write as _};
use std::process::ExitCode;

use alluvium_simulation::{Counts, Less, Plan, Sweep, run, shrink, sweep};
use alluvium_stdx::{Clock as _, SystemClock};
use clap::Parser;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;

/// The product's: with that of the system, an eighth of a sweep is spent in it.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Seeds between two lines that tell how far a sweep is.
const ROUND_SEEDS: u64 = 1_000;

/// Runs whole clusters in one process, each from a seed.
#[derive(Debug, Parser)]
struct Arguments {
    /// The seed, or the first of them.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// How many seeds.
    #[arg(long, default_value_t = 1)]
    iterations: u64,
    /// How many at once.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Print everything that happens with the one seed.
    #[arg(long)]
    trace: bool,
    /// Print what the nodes log, as a filter says: `info`, `alluvium=debug`. Lines begin with the time, as those of a trace do.
    #[arg(long, value_name = "FILTER")]
    log: Option<String>,
    /// Leave these faults out, by their numbers in the run.
    #[arg(long, value_delimiter = ',')]
    skip: Vec<u64>,
    /// Have at most so many clients.
    #[arg(long)]
    clients: Option<u64>,
    /// Leave out what the network does by itself.
    #[arg(long)]
    calm_network: bool,
    /// Have all clocks run right.
    #[arg(long)]
    right_clocks: bool,
    /// Leave out the kinds of faults that came later: for seeds that failed before them.
    #[arg(long)]
    first_faults: bool,
    /// Leave out moves of datasets, and leaders that are taken for gone.
    #[arg(long)]
    at_rest: bool,
    /// Do not look for the least of the first seed that fails.
    #[arg(long)]
    no_shrink: bool,
    /// Look for each planted bug, in the seeds from `--seed` on; ends with an error unless all are found.
    #[cfg(any(feature = "planted", debug_assertions))]
    #[arg(long)]
    self_proof: bool,
    /// With `--self-proof`: only these bugs.
    #[cfg(any(feature = "planted", debug_assertions))]
    #[arg(long, value_delimiter = ',')]
    plants: Vec<String>,
}

fn main() -> io::Result<ExitCode> {
    let arguments = Arguments::parse();
    #[cfg(any(feature = "planted", debug_assertions))]
    if arguments.self_proof {
        return prove_all(&arguments);
    }
    if let Some(filter) = &arguments.log {
        print_logs(EnvFilter::try_new(filter).map_err(io::Error::other)?);
    }
    match arguments.iterations {
        1 => run_one(&arguments),
        _ => run_many(&arguments),
    }
}

fn print_logs(filter: EnvFilter) {
    let stamp: fn(&mut Writer<'_>) -> std::fmt::Result = |line| {
        let (now, process) = alluvium_simulated_runtime::here_and_now();
        write!(line, "{:>12} process {}", now.as_nanos(), process.0)
    };
    tracing_subscriber::fmt().with_env_filter(filter).with_timer(stamp).with_ansi(false).init();
}

fn run_one(arguments: &Arguments) -> io::Result<ExitCode> {
    let less = Less {
        skipped: arguments.skip.iter().copied().collect(),
        clients: arguments.clients,
        calm_network: arguments.calm_network,
        right_clocks: arguments.right_clocks,
        first_faults: arguments.first_faults,
        at_rest: arguments.at_rest,
    };
    let plan = less.of(Plan::from_seed(arguments.seed));
    let mut out = io::stdout().lock();
    writeln!(out, "{plan:#?}")?;
    let outcome = run(plan, arguments.trace);
    out.write_all(outcome.trace.as_bytes())?;
    write_counts(&mut out, &outcome.counts)?;
    write_faults(&mut out, &outcome.injected)?;
    writeln!(
        out,
        "{:.1} s have passed, trace {:016x}",
        outcome.lasted.as_secs_f64(),
        outcome.hash
    )?;
    let Some(violation) = outcome.violation else { return Ok(ExitCode::SUCCESS) };
    writeln!(out, "seed {} fails: {violation}", arguments.seed)?;
    Ok(ExitCode::FAILURE)
}

fn run_many(arguments: &Arguments) -> io::Result<ExitCode> {
    let clock = SystemClock::new();
    let swept = sweep_in_rounds(arguments)?;
    let took_ms = (clock.monotonic_ns() / 1_000_000).max(1);
    let mut out = io::stdout().lock();
    write_counts(&mut out, &swept.counts)?;
    write_faults(&mut out, &swept.injected)?;
    let (seeds, simulated_s) = (arguments.iterations, swept.lasted.as_secs());
    let a_minute = |count: u64| count * 60_000 / took_ms;
    let rate = a_minute(seeds);
    // In hundredths: a slow machine does less than an hour in a minute.
    let hours = a_minute(simulated_s * 100) / 3_600;
    let (whole, part) = (hours / 100, hours % 100);
    writeln!(out, "{seeds} seeds, {rate} a minute; {whole}.{part:02} simulated hours a minute")?;
    writeln!(out, "{simulated_s} simulated seconds in all")?;
    let first = swept.failed.first().cloned();
    for (seed, violation) in swept.failed {
        writeln!(out, "seed {seed} fails: {violation}\n  cargo xtask sim --seed {seed}")?;
    }
    let Some((seed, violation)) = first else { return Ok(ExitCode::SUCCESS) };
    if arguments.no_shrink {
        return Ok(ExitCode::FAILURE);
    }
    writeln!(out, "the least of seed {seed} that still fails so:")?;
    writeln!(out, "  cargo xtask sim --seed {seed}{}", shrink(seed, &violation))?;
    Ok(ExitCode::FAILURE)
}

/// Sweeps, and says after each round how far it is and what has failed: a long sweep may be ended before its last seed.
fn sweep_in_rounds(arguments: &Arguments) -> io::Result<Sweep> {
    let end = arguments.seed.saturating_add(arguments.iterations);
    let (mut swept, mut next) = (Sweep::default(), arguments.seed);
    while next < end {
        let count = ROUND_SEEDS.min(end - next);
        let round = sweep(next, count, arguments.jobs);
        next += count;
        if next < end {
            let failed: Vec<u64> = round.failed.iter().map(|(seed, _)| *seed).collect();
            writeln!(io::stderr(), "swept up to seed {}; of these failed: {failed:?}", next - 1)?;
        }
        swept = swept.with(round);
    }
    Ok(swept)
}

/// Writes the table of faults, the most frequent first.
fn write_faults(out: &mut impl io::Write, injected: &Counts) -> io::Result<()> {
    let mut kinds: Vec<_> = injected.iter().collect();
    kinds.sort_by_key(|(kind, count)| (Reverse(**count), **kind));
    let all: u64 = injected.values().sum();
    writeln!(out, "{all} faults of {} kinds:", kinds.len())?;
    for (kind, count) in kinds {
        writeln!(out, "{count:>10} {kind}")?;
    }
    Ok(())
}

/// Seeds in which a planted bug is looked for, unless `--iterations` says how many.
#[cfg(any(feature = "planted", debug_assertions))]
const PROOF_SEEDS: u64 = 20_000;

#[cfg(any(feature = "planted", debug_assertions))]
fn prove_all(arguments: &Arguments) -> io::Result<ExitCode> {
    use alluvium_simulation::proof::{PLANTS, prove};
    // Bugs panic by the thousand.
    std::panic::set_hook(Box::new(|_panic| {}));
    let is_named = |name: &str| arguments.plants.iter().any(|named| named == name);
    let unknown = arguments.plants.iter().find(|name| !PLANTS.iter().any(|p| p.name == *name));
    if let Some(name) = unknown {
        return Err(io::Error::other(format!("there is no plant {name}")));
    }
    let count = if arguments.iterations > 1 { arguments.iterations } else { PROOF_SEEDS };
    let seeds = (arguments.seed, count);
    let mut out = io::stdout().lock();
    writeln!(out, "{:<4} {:<32} {:<8} {:>6} {:>8}", "", "plant", "by", "seed", "seconds")?;
    let mut is_all = true;
    for plant in PLANTS.iter().filter(|p| arguments.plants.is_empty() || is_named(p.name)) {
        let proof = prove(*plant, seeds, arguments.jobs);
        is_all &= proof.is_caught();
        let (by, seed, text) = match &proof.found {
            _ if proof.fails_anyway => ("NO", String::new(), "that seed fails without it, too"),
            Some((seed, violation)) => (violation.id, seed.to_string(), violation.text.as_str()),
            None => ("NO", String::new(), ""),
        };
        let (number, seconds) = (format!("X{}", plant.number), proof.took.as_secs_f64());
        writeln!(out, "{number:<4} {:<32} {by:<8} {seed:>6} {seconds:>8.1}  {text}", plant.name)?;
    }
    Ok(if is_all { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn write_counts(out: &mut impl io::Write, counts: &Counts) -> io::Result<()> {
    for (what, count) in counts {
        writeln!(out, "{count:>10} {what}")?;
    }
    Ok(())
}
