//! `cargo xtask test` and `cargo xtask verify`: which checks run, and in which order.
//!
//! `test` is what continuous integration runs, within the time budgets of docs/internals/contributing.md. `--all`
//! adds what is long by nature; `.config/nextest.toml` lists those tests.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Result, ensure};

use crate::binary::Build;
use crate::commands::{self, BENCH_PEERS};
use crate::steps::Steps;
use crate::{
    child, conda, console, deny, dist, jepsen, lints, node, plants, previous, python, setup,
};

/// How much a run tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    Quick,
    All,
}

impl Extent {
    /// Returns the build that `test` runs on.
    pub(crate) fn build(self) -> Build {
        match self {
            Self::Quick => Build::Dev,
            Self::All => Build::Optimized,
        }
    }
}

/// The lengths of the sweeps, unless the environment sets them: variable, quick, all.
const SWEEPS: [(&str, &str, &str); 4] = [
    // Of each of eight shards of the log's model.
    ("ALLUVIUM_SEEDS", "125", "500"),
    // Of each kill test.
    ("ALLUVIUM_FAULT_POINTS", "12", "64"),
    // Directories that a power cut may leave.
    ("ALLUVIUM_CRASH_STATES", "1000", "10000"),
    // Of the differential test; each runs in four layouts.
    ("ALLUVIUM_SQL_STATEMENTS", "50", "300"),
];

/// The S3 server of the bucket tests in `--all`. Without its variable, they use a mock.
const MINIO: conda::Program = conda::Program {
    name: "minio-server",
    binary: "minio",
    version: "2025.01.20.14.49.07",
    build: "*",
    companions: &[],
    reason: "the bucket tests run on a real S3 server",
    variable: "ALLUVIUM_TEST_MINIO",
};

/// Installs what is missing, then runs every check and the tests. Other arguments go to nextest.
pub(crate) fn test(args: &[String]) -> Result<()> {
    let (is_all, args) = commands::take_flag(args, "--all");
    let extent = if is_all { Extent::All } else { Extent::Quick };
    let mut steps = Steps::default();
    if steps.run("install build tools", || setup::before_build(extent)).is_none() {
        return steps.conclude("test");
    }
    // Downloads, the checks that use one core and the releases fill the gaps of the build.
    let (python, built) = steps.concurrently(
        |steps| {
            let python = steps.run("install test tools", || setup::test_tools(extent))?;
            static_checks(steps);
            steps.run("Python lints", || python::lint(&python));
            steps.run("console lints and build", console::check);
            if is_all && args.is_empty() {
                steps.run("build the releases", previous::released);
            }
            Some(python)
        },
        |steps| build(steps, extent),
    );
    let (Some(python), Some(())) = (python, built) else { return steps.conclude("test") };
    let tests = || child::run(&mut nextest(extent.build(), extent, &python, &args)?);
    if !is_all {
        steps.run("tests", tests);
    }
    // These inject faults by the clock, and run alone.
    steps.run("jepsen", || jepsen::short_run(extent));
    if is_all {
        steps.run("jepsen: progress and readiness", jepsen::half_broken_runs);
        steps.run("injected bugs: simulator and jepsen", jepsen::prove);
    }
    // Each of these uses one core.
    steps.concurrently(
        |steps| {
            steps.run("doc tests", || doc_tests(extent));
            if is_all {
                long_checks(steps, &python);
            }
        },
        |steps| steps.run("console in a browser", || console::test(extent)),
    );
    if is_all {
        // Last, so that a failure of a short step shows within minutes.
        steps.run("tests", tests);
    }
    steps.conclude("test")
}

/// Runs nextest alone, with the long tests included, on the build of `test`, or with `--optimized`
/// on that of `test --all`. Other arguments go to nextest.
pub(crate) fn only_tests(args: &[String]) -> Result<()> {
    let (is_optimized, args) = commands::take_flag(args, "--optimized");
    let build = if is_optimized { Build::Optimized } else { Build::Dev };
    let python = setup::test_tools(Extent::All)?;
    child::run(&mut nextest(build, Extent::All, &python, &args)?)
}

/// The gate before a commit. Changes nothing.
pub(crate) fn verify() -> Result<()> {
    setup::build_tools()?;
    let mut steps = Steps::default();
    static_checks(&mut steps);
    build(&mut steps, Extent::Quick);
    steps.run("core tests", || child::run(&mut child::cargo(&["nextest", "run"])?));
    steps.run("doc links", doc_links);
    steps.conclude("verify")
}

fn static_checks(steps: &mut Steps) {
    steps.run("format", || child::run(&mut child::cargo(&["fmt", "--all", "--check"])?));
    steps.run("tidy", commands::tidy);
    steps.run("banned crates", deny::check_bans);
}

fn long_checks(steps: &mut Steps, python: &Path) {
    let build = Extent::All.build();
    let seeds = ["--kept", "--iterations=6"];
    steps.run("simulated transport", || commands::run_sim_transport(build, &seeds));
    steps.run("injected bugs: tests", || plants::prove(build));
    steps.run("cargo-deny", || deny::run(&[]));
    steps.run("packages", || dist::check(build));
    steps.run("deployment files", || deployment_files(build, python));
    steps.run("release workflow", dist::check_workflow);
    steps.run("benchmark peers", bench_peers);
}

/// Builds the tests and reports lints; returns `None` if the build failed.
fn build(steps: &mut Steps, extent: Extent) -> Option<()> {
    steps.run("build, with clippy", || extent.build().with_tests(extent))?;
    steps.run("lints", || lints::check(extent));
    Some(())
}

/// Compiles the peers of the benchmarks, which share sources with the workspace.
fn bench_peers() -> Result<()> {
    BENCH_PEERS.into_iter().try_for_each(|peer| {
        child::run(&mut child::cargo(&["check", "--quiet", "--locked", "--manifest-path", peer])?)
    })
}

fn nextest(build: Build, extent: Extent, python: &Path, args: &[String]) -> Result<Command> {
    let profile = if extent == Extent::All { "all" } else { "ci" };
    let mut tests =
        build.test_cargo(&["nextest", "run", "--profile", profile, "--no-tests=fail"], extent)?;
    tests.args(args).env("ALLUVIUM_PYTHON", python).env(node::VARIABLE, node::program()?);
    if extent == Extent::All {
        tests.env(MINIO.variable, MINIO.install()?);
    }
    if extent == Extent::All && selects_upgrade_tests(build, args)? {
        tests.env("ALLUVIUM_RELEASED_BINARIES", previous::released()?);
    }
    if std::env::var_os("NEXTEST_TEST_THREADS").is_none() {
        // More than there are cores: cluster tests mostly wait for timers and syncs.
        let cores = std::thread::available_parallelism()?.get();
        tests.env("NEXTEST_TEST_THREADS", (cores + 3).to_string());
    }
    for (name, quick, all) in SWEEPS {
        if std::env::var_os(name).is_none() {
            tests.env(name, if extent == Extent::All { all } else { quick });
        }
    }
    Ok(tests)
}

/// Returns whether nextest's arguments may select a test that needs the released binaries, which
/// take long to build.
fn selects_upgrade_tests(build: Build, args: &[String]) -> Result<bool> {
    if args.is_empty() {
        return Ok(true);
    }
    let mut list = build.cargo(&["nextest", "list", "--profile", "all"])?;
    list.args(
        args.iter().filter(|arg| !["--no-capture", "--no-fail-fast"].contains(&arg.as_str())),
    );
    let marks = [
        "rolling::slow::",
        "names_and_types_of_the_release",
        "connectors_of_release",
        "unrecorded_changes",
    ];
    // Listing fails for other arguments that only a run accepts.
    Ok(child::output(&mut list).map_or(true, |tests| marks.iter().any(|it| tests.contains(it))))
}

fn deployment_files(build: Build, python: &Path) -> Result<()> {
    let mut check = Command::new(python);
    check.current_dir(child::root()?).arg("tests/deploy/check.py");
    child::run(check.arg(build.path("alluvium")?))
}

/// `--doc` would start rustdoc for every library, also for those that set `doctest = false`. Only
/// the names of doc tests contain this filter.
fn doc_tests(extent: Extent) -> Result<()> {
    let mut tests = extent.build().test_cargo(&["test", "--quiet"], extent)?;
    let output = tests.args(["--", "(line"]).stderr(Stdio::inherit()).output()?;
    let printed = String::from_utf8_lossy(&output.stdout);
    ensure!(output.status.success(), "a doc test failed:\n{printed}");
    let has_run = |line: &str| line.starts_with("running ") && line != "running 0 tests";
    ensure!(printed.lines().any(has_run), "no doc test ran");
    Ok(())
}

fn doc_links() -> Result<()> {
    let mut command = child::cargo(&["doc", "--no-deps", "--quiet"])?;
    child::run(command.env("RUSTDOCFLAGS", "-D rustdoc::broken_intra_doc_links"))
}
