//! The web console in `crates/server/console`: its build, lints and browser tests.
//!
//! The built files in `dist` are committed, so that `cargo build` needs no Node.js.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use crate::binary::Build;
use crate::checks::Extent;
use crate::{child, commands, conda, node, setup};

const DIRECTORY: &str = "crates/server/console";
/// What the result of the checks depends on.
const INPUTS: [&str; 3] = [DIRECTORY, "crates/proto/proto", "crates/xtask/src/console.rs"];
/// What npm, protoc and Playwright write among the inputs.
const OUTPUTS: [&str; 3] = ["node_modules", "generated", "test-results"];
const GRPCURL: conda::Program = conda::Program {
    name: "grpcurl",
    binary: "grpcurl",
    version: "1.9.3",
    build: "*",
    companions: &[],
    reason: "the tests call every service through reflection",
    variable: "ALLUVIUM_TEST_GRPCURL",
};

/// `cargo xtask console`: rebuilds `dist`. With `--test`, then runs the browser tests; other
/// arguments go to Playwright.
pub(crate) fn run(args: &[String]) -> Result<()> {
    let (is_test, args) = commands::take_flag(args, "--test");
    ensure!(is_test || args.is_empty(), "usage: cargo xtask console [--test [args]]");
    setup::test_tools(Extent::Quick)?;
    prepare()?;
    child::run(npm()?.args(["run", "build"]))?;
    if !is_test {
        return Ok(());
    }
    child::run(playwright(&Build::Dev.binary("alluvium")?, Extent::All)?.args(args))
}

/// Checks the console, unless its files and the protobuf files are as when it last passed in this
/// checkout.
#[expect(clippy::disallowed_methods, reason = "a lost stamp costs only another check")]
pub(crate) fn check() -> Result<()> {
    let (stamp, inputs) = (directory()?.join("node_modules/.checked"), inputs_hash()?);
    if std::fs::read_to_string(&stamp).is_ok_and(|checked| checked == inputs) {
        return Ok(());
    }
    lint_and_build()?;
    std::fs::write(&stamp, inputs).with_context(|| format!("write {}", stamp.display()))
}

fn inputs_hash() -> Result<String> {
    let mut hasher = DefaultHasher::new();
    for input in INPUTS {
        hash_files(&child::root()?.join(input), &mut hasher)
            .with_context(|| format!("read {input}"))?;
    }
    Ok(hasher.finish().to_string())
}

fn hash_files(path: &Path, hasher: &mut DefaultHasher) -> std::io::Result<()> {
    if !path.is_dir() {
        (path, std::fs::read(path)?).hash(hasher);
        return Ok(());
    }
    let entries = std::fs::read_dir(path)?.map(|entry| Ok(entry?.path()));
    let entries = entries.collect::<std::io::Result<BTreeSet<PathBuf>>>()?;
    let mut inputs = entries.iter().filter(|it| !OUTPUTS.iter().any(|name| it.ends_with(name)));
    inputs.try_for_each(|entry| hash_files(entry, hasher))
}

/// Runs ESLint and the type checkers, and fails if `dist` is not what the sources build.
fn lint_and_build() -> Result<()> {
    prepare()?;
    child::run(npm()?.args(["run", "lint"]))?;
    child::run(npm()?.args(["run", "typecheck"]))?;
    let fresh = child::target_dir()?.join("console");
    let build = ["run", "build", "--", "--logLevel=warn", "--emptyOutDir", "--outDir"];
    child::run(npm()?.args(build).arg(&fresh))?;
    ensure!(
        files(&fresh)? == files(&directory()?.join("dist"))?,
        "{DIRECTORY}/dist is stale: run `cargo xtask console` and commit the result"
    );
    Ok(())
}

/// Runs the browser tests against the binary of `extent`, as it was last built.
pub(crate) fn test(extent: Extent) -> Result<()> {
    child::run(&mut playwright(&extent.build().path("alluvium")?, extent)?)
}

fn playwright(binary: &Path, extent: Extent) -> Result<Command> {
    let mut command = npm()?;
    command.args(["test", "--"]);
    command.env("ALLUVIUM_TEST_BINARY", binary);
    match extent {
        Extent::Quick => command.arg("--grep=@quick"),
        Extent::All => command.env(GRPCURL.variable, GRPCURL.install()?),
    };
    Ok(command)
}

/// Installs the locked packages, and generates the clients from the protobuf files.
fn prepare() -> Result<()> {
    child::run(npm()?.args(["ci", "--prefer-offline", "--no-audit", "--no-fund"]))?;
    child::run(npm()?.args(["run", "generate"]))
}

fn directory() -> Result<PathBuf> {
    Ok(child::root()?.join(DIRECTORY))
}

fn npm() -> Result<Command> {
    let mut command = node::npm()?;
    command.current_dir(directory()?);
    Ok(command)
}

fn files(directory: &Path) -> Result<BTreeMap<OsString, Vec<u8>>> {
    let read = || -> std::io::Result<_> {
        let entries = std::fs::read_dir(directory)?.collect::<Result<Vec<_>, _>>()?;
        entries.iter().map(|entry| Ok((entry.file_name(), std::fs::read(entry.path())?))).collect()
    };
    read().with_context(|| format!("read {}", directory.display()))
}

#[cfg(test)]
mod tests {
    use super::{directory, files};

    #[test]
    fn the_lock_file_names_no_registry() {
        let lock = directory().expect("the checkout").join("package-lock.json");
        let text = std::fs::read_to_string(lock).expect("the lock file");
        assert!(text.contains("\"integrity\": \"sha512-") && !text.contains("\"resolved\""));
    }

    #[test]
    fn the_server_embeds_every_built_file() {
        let directory = directory().expect("the checkout");
        let source = std::fs::read_to_string(directory.join("../src/http/console.rs"));
        let source = source.expect("the module that serves the console");
        for name in files(&directory.join("dist")).expect("the built files").keys() {
            assert!(source.contains(&format!("built!({name:?})")), "{name:?}");
        }
    }
}
