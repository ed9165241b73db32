//! The wheel of the Python package, with the binary in it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::child;

pub(crate) const PACKAGE: &str = "crates/python";
/// PyPI's default limit for a file.
pub(crate) const BYTES_MAX: u64 = 100_000_000;
const PIP: [&str; 4] = ["-m", "pip", "--quiet", "--disable-pip-version-check"];

/// Creates a virtual environment, and returns its interpreter.
fn environment(directory: &Path) -> Result<PathBuf> {
    child::run(Command::new("python3").args(["-m", "venv"]).arg(directory))?;
    Ok(directory.join("bin/python"))
}

/// Builds the source distribution, and from it the wheel, into `out`, which has no other.
pub(crate) fn build(
    binary: &Path,
    glibc: Option<&str>,
    work: &Path,
    out: &Path,
) -> Result<PathBuf> {
    let python = environment(&work.join("venv"))?;
    child::run(Command::new(&python).args(PIP).args(["install", "build"]))?;
    let mut build = Command::new(python);
    build.args(["-m", "build", "--outdir"]).arg(out).env("PYTHONDONTWRITEBYTECODE", "1");
    build.env("ALLUVIUM_WHEEL_BINARY", binary).env("ALLUVIUM_WHEEL_GLIBC", glibc.unwrap_or(""));
    child::run(build.arg(child::root()?.join(PACKAGE)))?;
    let mut files = fs::read_dir(out)?.filter_map(Result::ok).map(|entry| entry.path());
    files.find(|it| it.extension().is_some_and(|it| it == "whl")).context("no wheel was built")
}

/// Installs the wheel in a new environment, where it runs the README's example and joins a cluster.
pub(crate) fn check(wheel: &Path, work: &Path) -> Result<()> {
    let python = environment(&work.join("venv"))?;
    child::run(Command::new(&python).args(PIP).args(["install", "polars", "pytest"]).arg(wheel))?;
    let mut tests = Command::new(python);
    // `-I` ignores `PYTHONPATH` and the current directory, so the checkout is not imported.
    tests.args([
        "-I",
        "-B",
        "-m",
        "pytest",
        "-q",
        "-p",
        "no:cacheprovider",
        "-k",
        "readme or replica",
    ]);
    let directory = child::root()?.join(PACKAGE).join("tests");
    tests.args(["test_manual.py", "test_cluster.py"].map(|it| directory.join(it)));
    child::run(tests.env_remove("ALLUVIUM_BIN").current_dir(work))
}
