//! The repository's task runner: `cargo xtask <command>`.
//!
//! It is the first thing that runs on a fresh machine, so it has few dependencies and needs no
//! system package.

mod binary;
mod checkouts;
mod checks;
mod child;
mod client_tools;
mod commands;
mod conda;
mod console;
mod deny;
mod dist;
mod glibc;
mod jepsen;
mod lexer;
mod lints;
mod manifest;
mod node;
mod ollama;
mod pins;
mod plants;
mod previous;
mod python;
mod setup;
mod source;
mod stats;
mod steps;
mod tidy;
mod tree;
mod ui;
mod wheel;

use std::process::ExitCode;

const USAGE: &str = "\
usage: cargo xtask <command>

  demo [--release] [-- args]  build `alluvium` and run the demonstration
  test [--all] [-- args]      install the test tools, then run all checks and tests;
                              --all adds the long tests and cargo-deny, on an optimized build
  nextest [--optimized] [args]
                              run selected tests, long ones included, without the checks
  verify                      pre-commit checks: format, tidy, bans, clippy, core tests, doc links
  tidy                        check the repository's own rules
  deny [args]                 run cargo-deny (default: bans, licenses, sources)
  fix                         format the code and refresh the hashes in docs/internals/formats
  dist [--binary F --glibc V] build a tarball, a .deb and a wheel of the smallest binary, or of one
                              that was built on an older glibc
  bench [-- args]             run the single-node benchmarks
  bench-cluster [-- args]     run the three-node benchmarks against etcd
  load [--minutes N]          write, snapshot and purge on three nodes (default: 5 minutes)
  fault [-- args]             run tests/fault with a kill at every point; takes hours
  sim [-- args]               run the simulator: --seed N, --iterations K --jobs J, or --self-proof
  sim-transport [-- args]     run gRPC clusters on a simulated network: --seed N, --iterations K
  jepsen [-- args]            inject faults into a real cluster; --ci takes two minutes
  plants                      check that tests catch the injected bugs that sim and jepsen cannot
  codegen                     regenerate the committed protobuf code
  console [--test [args]]     rebuild the committed files of the web console; --test then runs
                              its browser tests
  stats                       print file and function sizes per crate
";

fn main() -> ExitCode {
    let mut args: Vec<String> = std::env::args().skip(1).collect();
    if let Ok(packages) = std::env::var(lints::LINT_ONLY) {
        return lints::wrap_compiler(&packages, args).unwrap_or_else(|error| failure(&error));
    }
    if args.is_empty() {
        ui::warn(USAGE);
        return ExitCode::from(2);
    }
    let command = args.remove(0);
    let rest: &[String] = match args.first() {
        Some(dashes) if dashes == "--" => &args[1..],
        Some(_) | None => &args,
    };
    if command == "jepsen" {
        return jepsen::run(rest).unwrap_or_else(|error| failure(&error));
    }
    let outcome = match command.as_str() {
        "demo" => commands::demo(rest),
        "test" => checks::test(rest),
        "nextest" => checks::only_tests(rest),
        "dist" => dist::run(rest),
        "verify" => checks::verify(),
        "tidy" => commands::tidy(),
        "deny" => deny::run(rest),
        "fix" => commands::fix(),
        "bench" => commands::bench(rest),
        "bench-cluster" => commands::bench_cluster(rest),
        "fault" => commands::fault(rest),
        "load" => commands::load(rest),
        "sim-transport" => commands::sim_transport(rest),
        "sim" => commands::sim(rest),
        "plants" => plants::prove(binary::Build::Dev),
        "codegen" => commands::codegen(rest),
        "console" => console::run(rest),
        "stats" => commands::stats(),
        "help" | "-h" | "--help" => {
            ui::say(USAGE);
            Ok(())
        }
        unknown => {
            ui::warn(&format!("unknown command `{unknown}`\n\n{USAGE}"));
            return ExitCode::from(2);
        }
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => failure(&error),
    }
}

fn failure(error: &anyhow::Error) -> ExitCode {
    ui::warn(&format!("error: {error:#}"));
    ExitCode::FAILURE
}
