//! Builds and runs the Jepsen harness and the binary under test.
//!
//! The harness runs a renamed copy of the binary, so that a later build cannot replace it.

use std::collections::VecDeque;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context as _, Result, bail};

use crate::binary::{Build, CLI, release_cargo};
use crate::checks::Extent;
use crate::{child, previous, setup, ui};

const HARNESS: &str = "alluvium-jepsen";

/// The run of `cargo xtask test`: one fault of each of three families.
const QUICK: [&str; 6] = [
    "--nemesis",
    "kill/leader,partition/leader-minority,powercut/all",
    "--seconds",
    "15",
    "--seed",
    "1",
];
/// The run of `cargo xtask test --all` and of `--ci`: about two minutes. Its clients saturate the
/// machine, so [`HALF_BROKEN`] checks the progress under its one-way partition.
const SHORT: [&str; 7] = [
    "--safety-only",
    "--nemesis",
    "kill/leader,kill/all,pause/leader,partition/leader-minority,partition/oneway-in,wire/loss,\
     wire/dup-reorder,powercut/one,powercut/all",
    "--seconds",
    "50",
    "--seed",
    "1",
];
/// The further runs of `cargo xtask test --all`, each with the name of its output directory. They
/// check progress and readiness. The clocks have no shared bucket, so that an outlier must serve.
const HALF_BROKEN: [(&str, [&str; 4]); 2] = [
    (
        "clocks",
        [
            "--nodes",
            "3",
            "--nemesis",
            "clock/leader-days-ahead,clock/leader-hours-behind,clock/follower-hours-ahead",
        ],
    ),
    (
        "links",
        [
            "--nodes",
            "5",
            "--nemesis",
            "partition/oneway-in,partition/leader-inbound,partition/partial,bucket",
        ],
    ),
];
/// One round of faults, under a load that leaves five unoptimized nodes time for their file jobs.
const LIGHT_ROUND: [&str; 8] =
    ["--seconds", "1", "--workload", "w3,w5", "--clients", "4", "--rate", "20"];
/// The injected bugs that `cargo xtask test --all` must see caught.
const SHORT_PROOF: [&str; 5] = [
    "--self-proof",
    "--plants",
    "ack-before-fsync,stale-local-read,truncate-at-first-bad-checksum,retry-failed-fsync,\
     dedup-accepts-other-payload",
    "--seconds",
    "10",
];
/// What an optimized build needs to have the planted bugs; any other has them, asleep.
const PLANTED: &str = "alluvium-cli/planted";
const SIMULATOR: &str = "alluvium-simulation";
/// The injected bugs that the simulator must find there: each in seconds.
const SIMULATED_PROOF: [&str; 5] = [
    "--self-proof",
    "--plants",
    "ack-before-fsync,stale-local-read,wall-clock-in-apply,purge-beyond-snapshot,retry-under-a-new-number",
    "--iterations",
    "200",
];
/// What the harness ends with when the machine cannot do what was asked.
const SKIPPED: i32 = 3;
/// Lines of the harness that a failure repeats: its verdict and the reasons.
const REASONS_MAX: usize = 40;
/// Names the revision whose program is the version before, for the modes of `upgrade`.
const PREVIOUS_REVISION: &str = "--previous-revision";

/// Runs the harness in release. Its exit code says what the run was, so it is ours.
pub(crate) fn run(args: &[String]) -> Result<ExitCode> {
    setup::build_tools()?;
    let (revision, args) = previous_revision(args)?;
    let says = |name: &str| args.iter().any(|arg| arg == name);
    let is_planted = says("--self-proof") || says("--plant");
    // First, because both builds leave their program under one name.
    let previous = revision.map(|revision| previous::build(&revision)).transpose()?;
    let program = build(is_planted)?;
    let mut command = harness("release", (!says("--binary")).then_some(program.as_path()))?;
    if let Some(previous) = previous {
        command.arg("--previous").arg(previous);
    }
    if !says("--out") {
        command.arg("--out").arg(child::target_dir()?.join("jepsen/out"));
    }
    for arg in &args {
        match arg.as_str() {
            "--ci" => command.args(SHORT),
            other => command.arg(other),
        };
    }
    ui::step(&child::describe(&command));
    let status = command.status().context("start the harness")?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    Ok(code.map_or(ExitCode::FAILURE, ExitCode::from))
}

/// Takes the revision of the version before out of the arguments, which are the harness's otherwise.
fn previous_revision(args: &[String]) -> Result<(Option<String>, Vec<String>)> {
    let (mut revision, mut rest) = (None, Vec::new());
    let mut args = args.iter();
    while let Some(arg) = args.next() {
        match arg.strip_prefix(PREVIOUS_REVISION) {
            Some("") => {
                revision = Some(args.next().context("--previous-revision needs a value")?.clone())
            }
            Some(given) if given.starts_with('=') => revision = Some(given[1..].to_owned()),
            Some(_) | None => rest.push(arg.clone()),
        }
    }
    Ok((revision, rest))
}

/// Runs a short history on the build of the tests.
pub(crate) fn short_run(extent: Extent) -> Result<()> {
    let mut short = harness_of_tests(extent.build())?;
    short.args(if extent == Extent::All { SHORT.as_slice() } else { &QUICK });
    judge(short.arg("--out").arg(child::target_dir()?.join("jepsen/short")))
}

/// Injects each of some half-broken faults once, on the build of the tests.
pub(crate) fn half_broken_runs() -> Result<()> {
    let out = child::target_dir()?.join("jepsen");
    let runs = HALF_BROKEN.map(|(name, args)| {
        let mut run = harness_of_tests(Extent::All.build())?;
        judge(run.args(args).args(LIGHT_ROUND).arg("--out").arg(out.join(name)))
    });
    runs.into_iter().collect()
}

/// Shows, on the build of the tests, that the simulator and this harness find injected bugs.
pub(crate) fn prove() -> Result<()> {
    let (target, build) = (child::target_dir()?, Extent::All.build());
    let simulated = child::run(Command::new(build.path(SIMULATOR)?).args(SIMULATED_PROOF));
    let mut proof = harness_of_tests(build)?;
    simulated.and(judge(proof.args(SHORT_PROOF).arg("--out").arg(target.join("jepsen/proof"))))
}

/// Builds the binary and the harness in release; returns a copy of the binary.
fn build(is_planted: bool) -> Result<PathBuf> {
    let features = if is_planted { &["--features", PLANTED][..] } else { &[] };
    // One after the other: together they would have the features of both, which is another program
    // than the one that is delivered, and its heavy libraries once more.
    child::run(release_cargo(&[CLI])?.args(features))?;
    child::run(&mut release_cargo(&[HARNESS])?)?;
    keep("release", if is_planted { "alluvium-planted-release" } else { "alluvium-release" })
}

/// Copies the program that was built last to a name of its own.
pub(crate) fn keep(profile: &str, name: &str) -> Result<PathBuf> {
    let target = child::target_dir()?;
    let copy = kept(name)?;
    let built = target.join(profile).join("alluvium");
    // Not over the file: a process may run it.
    drop(std::fs::remove_file(&copy));
    std::fs::copy(&built, &copy).with_context(|| format!("copy {}", built.display()))?;
    Ok(copy)
}

pub(crate) fn kept(name: &str) -> Result<PathBuf> {
    let dir = child::target_dir()?.join("jepsen");
    std::fs::create_dir_all(&dir).with_context(|| format!("create {}", dir.display()))?;
    Ok(dir.join(name))
}

fn harness_of_tests(build: Build) -> Result<Command> {
    let profile = build.directory();
    harness(profile, Some(&keep(profile, &format!("alluvium-{profile}"))?))
}

fn harness(profile: &str, program: Option<&Path>) -> Result<Command> {
    let harness = child::target_dir()?.join(profile).join(HARNESS);
    let mut command = Command::new(harness);
    command.current_dir(child::root()?);
    if let Some(program) = program {
        command.arg("--binary").arg(program);
    }
    Ok(command)
}

fn judge(command: &mut Command) -> Result<()> {
    ui::step(&child::describe(command));
    let mut harness = command.stdout(Stdio::piped()).spawn().context("start the harness")?;
    let mut said = VecDeque::new();
    for line in
        BufReader::new(harness.stdout.take().context("capture the output of the harness")?).lines()
    {
        let line = line.context("read the output of the harness")?;
        ui::say(&line);
        said.push_back(line);
        if said.len() > REASONS_MAX {
            said.pop_front();
        }
    }
    let status = harness.wait().context("wait for the harness")?;
    match status.code() {
        Some(0) => Ok(()),
        // The harness said why.
        Some(SKIPPED) => {
            ui::say("SKIPPED: this machine cannot inject the selected faults");
            Ok(())
        }
        // Once more what it said last: by the end of a long log that is far above.
        _ => bail!("the harness failed ({status}):\n{}", Vec::from(said).join("\n")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What takes a release build minutes each, and what the harness must not build with features of its own.
    const HEAVY: [&str; 6] =
        ["datafusion", "librocksdb-sys", "object_store", "openraft", "parquet", "sqlparser"];

    #[test]
    fn the_harness_builds_none_of_the_heavy_libraries_again() {
        let names = |package: &str| {
            let words = ["tree", "--offline", "--edges", "normal,build", "--prefix", "none"];
            let mut tree = child::cargo(&words).expect("a command");
            let listed = child::output(tree.args(["--format", "{p}", "--package", package]));
            let listed = listed.expect("a tree");
            let name = |line: &str| line.split(' ').next().unwrap_or_default().to_owned();
            listed.lines().map(name).collect::<std::collections::BTreeSet<String>>()
        };
        let (program, harness) = (names("alluvium-cli"), names(HARNESS));
        for heavy in HEAVY {
            assert!(program.contains(heavy) && !harness.contains(heavy), "{heavy}");
        }
    }

    #[test]
    fn the_earlier_revision_is_ours_and_everything_else_the_harnesss() {
        let check = |args: &[&str], expected: Option<&str>| {
            let args: Vec<String> = args.iter().map(|arg| (*arg).to_owned()).collect();
            let (revision, rest) = previous_revision(&args).expect("it is named");
            assert_eq!((revision.as_deref(), rest), (expected, vec!["--ci".to_owned()]));
        };
        check(&["--ci"], None);
        check(&["--previous-revision", "v1", "--ci"], Some("v1"));
        check(&["--ci", "--previous-revision=HEAD~3"], Some("HEAD~3"));
        assert!(previous_revision(&["--previous-revision".to_owned()]).is_err_and(|_| true));
    }
}
