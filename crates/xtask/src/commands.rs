//! Commands that build something and run it.

use crate::binary::Build;
use crate::checks::Extent;
use crate::tidy::doc_hash;
use crate::tree::Tree;
use crate::{binary, checkouts, child, setup, stats as size_tables, tidy as rules, ui};
use anyhow::{Context as _, Result, bail, ensure};
use std::process::Command;

const BENCH: &str = "crates/bench/Cargo.toml";
/// Peers that are programs of their own, with dependencies that the product must not share.
pub(crate) const BENCH_PEERS: [&str; 1] = ["crates/bench/peers/raft-engine/Cargo.toml"];
const TRANSPORT: &str = "alluvium-transport-simulation";
const CODEGEN: &str = "crates/proto/codegen/Cargo.toml";

/// Builds the binary and runs its demonstration. Other arguments than `--release` go to it.
pub(crate) fn demo(args: &[String]) -> Result<()> {
    let (is_release, args) = take_flag(args, "--release");
    setup::build_tools()?;
    let mut command = Command::new(if is_release {
        binary::release()?
    } else {
        Build::Dev.binary("alluvium")?
    });
    command.current_dir(child::root()?).arg("demo");
    if !args.iter().any(|arg| arg.starts_with("--data-dir")) {
        command.arg("--data-dir").arg(child::target_dir()?.join("demo"));
    }
    if !args.iter().any(|arg| arg.starts_with("--dialect")) {
        command.arg("--dialect=postgresql");
    }
    child::run(command.args(args))
}

/// Returns whether the arguments begin with `flag`, and those for the child command.
pub(crate) fn take_flag(args: &[String], flag: &str) -> (bool, Vec<String>) {
    let is_given = args.first().is_some_and(|first| first == flag);
    let mut rest = args.iter().skip(usize::from(is_given)).peekable();
    rest.next_if(|arg| is_given && *arg == "--");
    (is_given, rest.cloned().collect())
}

/// Checks the repository's own rules.
pub(crate) fn tidy() -> Result<()> {
    let found = rules::run(&Tree::read(&child::root()?)?);
    for violation in &found {
        ui::say(&violation.render());
    }
    ensure!(found.is_empty(), "tidy found {} violations", found.len());
    Ok(())
}

/// Formats the code and refreshes the hashes of the format pages.
#[expect(
    clippy::disallowed_methods,
    reason = "a page under version control need not survive a crash"
)]
pub(crate) fn fix() -> Result<()> {
    child::run(&mut child::cargo(&["fmt", "--all"])?)?;
    let root = child::root()?;
    let tree = Tree::read(&root)?;
    for (path, text) in doc_hash::refreshed(&tree) {
        std::fs::write(root.join(path), text).with_context(|| format!("write {path}"))?;
        ui::say(&format!("refreshed {path}"));
    }
    Ok(())
}

/// Runs the fault tests at every point: a kill before and after each call that changes a file.
pub(crate) fn fault(args: &[String]) -> Result<()> {
    let python = setup::test_tools(Extent::Quick)?;
    let mut tests =
        Build::Dev.test_cargo(&["nextest", "run", "--profile", "fault"], Extent::Quick)?;
    tests.args(args);
    child::run(tests.env("ALLUVIUM_PYTHON", python).env("ALLUVIUM_FAULT_POINTS", "all"))
}

/// Runs simulated clusters, optimized: a seed takes a twentieth of the time. The tests run some with debug assertions.
pub(crate) fn sim(args: &[String]) -> Result<()> {
    let run = ["run", "--release", "--quiet", "--package", "alluvium-simulation"];
    let is_planted = args.iter().any(|arg| arg == "--self-proof");
    let features = if is_planted { &["--features", "planted"][..] } else { &[] };
    checkouts::enter()?;
    child::run(child::cargo(&run)?.args(features).arg("--").args(args))
}

/// Runs clusters that speak gRPC on a simulated network, with debug assertions.
pub(crate) fn sim_transport(args: &[String]) -> Result<()> {
    setup::build_tools()?;
    Build::Dev.binary(TRANSPORT)?;
    run_sim_transport(Build::Dev, args)
}

/// Runs the simulated transport as it was last built.
pub(crate) fn run_sim_transport(build: Build, args: &[impl AsRef<std::ffi::OsStr>]) -> Result<()> {
    child::run(Command::new(build.path(TRANSPORT)?).args(args))
}

/// Runs the load under which openraft's issue 2116 lost a quorum, for minutes.
pub(crate) fn load(args: &[String]) -> Result<()> {
    let minutes: u64 = match args {
        [] => 5,
        [flag, minutes] if flag == "--minutes" => {
            minutes.parse().context("--minutes needs a whole number")?
        }
        _ => bail!("usage: cargo xtask load [--minutes N]"),
    };
    let python = setup::test_tools(Extent::Quick)?;
    // The tests' own build: its assertions are those under which openraft panicked.
    let mut tests =
        Build::Dev.test_cargo(&["nextest", "run", "--profile", "load"], Extent::Quick)?;
    tests.arg("--no-capture").env("ALLUVIUM_PYTHON", python);
    child::run(tests.env("ALLUVIUM_LOAD_SECONDS", (minutes * 60).to_string()))
}

/// Runs the benchmarks.
pub(crate) fn bench(args: &[String]) -> Result<()> {
    ensure!(child::root()?.join(BENCH).exists(), "{BENCH} does not exist");
    let python = setup::bench_tools()?;
    if args.iter().any(|arg| arg == "recall") {
        setup::bench_recall_tools()?;
    }
    if args.iter().any(|arg| arg == "events" || arg == "events-append") {
        setup::bench_events_tools()?;
    }
    if args.iter().any(|arg| arg == "search") {
        crate::client_tools::PGVECTOR.install()?;
    }
    for peer in BENCH_PEERS {
        child::run(binary::release_cargo(&[])?.args(["--manifest-path", peer]))?;
    }
    child::run(bench_command()?.env("ALLUVIUM_PYTHON", python).args(args))
}

/// Runs the three-node benchmarks, with this checkout's binary unless `--binary` names another.
pub(crate) fn bench_cluster(args: &[String]) -> Result<()> {
    setup::bench_cluster_tools()?;
    let mut command = bench_command()?;
    command.arg("cluster");
    if !args.iter().any(|arg| arg == "--binary" || arg.starts_with("--binary=")) {
        command.arg("--binary").arg(child::target_dir()?.join("release/alluvium"));
    }
    child::run(command.args(args))
}

/// Builds the benchmarks and returns the command that starts them.
fn bench_command() -> Result<Command> {
    // Together with the binary, so that both have the same features and share one release build.
    child::run(&mut binary::release_cargo(&[binary::CLI, "alluvium-bench"])?)?;
    let root = child::root()?;
    let mut command = Command::new(child::target_dir()?.join("release/alluvium-bench"));
    // Selects this checkout's page, also where several checkouts share the target directory.
    command.env("CARGO_MANIFEST_DIR", root.join("crates/bench")).current_dir(root);
    Ok(command)
}

/// Regenerates the committed protobuf code.
pub(crate) fn codegen(args: &[String]) -> Result<()> {
    ensure!(child::root()?.join(CODEGEN).exists(), "{CODEGEN} does not exist");
    checkouts::enter()?;
    let mut command = child::cargo(&["run", "--manifest-path", CODEGEN, "--"])?;
    child::run(command.args(args))
}

/// Prints how large files and functions are.
pub(crate) fn stats() -> Result<()> {
    let tree = Tree::read(&child::root()?)?;
    ui::say(&size_tables::render(&tree));
    Ok(())
}
