//! The benchmarks: Alluvium and its peers run in turn on one disk.
//!
//! Absolute figures on a shared machine mean little, so the report compares contenders within a
//! round. `benches` has the single-node benchmarks: each contender runs in its own process (`work`,
//! or a script in `peers/`), so that its peak memory can be measured, and prints one result line.
//! `cluster` has the three-node benchmarks.

mod args;
mod benches;
mod closed_loop;
mod cluster;
mod contest;
mod machine;
mod page;
mod plan;
mod report;
mod results;
mod same;
mod sample;
mod scratch;
mod stats;
mod subprocess;
mod ui;
mod versions;
mod work;

use std::process::ExitCode;

use anyhow::{Context as _, Result};

use crate::args::Command;
use crate::contest::{ABSENT, Absent, Harness};
use crate::machine::Machine;
use crate::page::Conditions;
use crate::report::Suite;

/// The allocator of the `alluvium` binary.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let outcome = match Command::parse(&words) {
        Ok(Command::Measure(params)) => work::answer(&params),
        Ok(Command::Contest(request)) => contest(&request),
        Ok(Command::Cluster(words)) => cluster::main(&words),
        Err(usage) => {
            ui::warn(&format!("error: {usage:#}\n\n{}", args::USAGE));
            return ExitCode::from(2);
        }
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) if error.is::<Absent>() => {
            ui::warn(&error.to_string());
            ExitCode::from(ABSENT)
        }
        Err(error) => {
            ui::warn(&format!("error: {error:#}"));
            ExitCode::FAILURE
        }
    }
}

/// Runs benchmarks one after the other; a failed one is shown as such and does not hide the others.
fn contest(request: &args::Request) -> Result<()> {
    let harness = Harness::new(request).context("prepare the run")?;
    let machine =
        Machine::describe(harness.scratch.path(), harness.clock.as_ref(), versions::of_node());
    let mut sections = Vec::new();
    for benchmark in &request.benchmarks {
        ui::warn(&format!("==> {}", benchmark.name()));
        let section = benchmark.run(&harness);
        let section = section.with_context(|| format!("benchmark `{}`", benchmark.name()))?;
        ui::say(&section.render(Suite::Node));
        sections.push(section);
    }
    if request.write {
        let (rounds, quick) = (harness.plan.rounds, harness.plan.quick);
        let run = Conditions { suite: Suite::Node, machine, rounds, quick, preface: None };
        page::write(&run, &sections)?;
    }
    report::check(&sections)
}
