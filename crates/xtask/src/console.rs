//! The web console in `crates/server/console`: its build, lints and browser tests.
//!
//! The built files in `dist` are committed, so that `cargo build` needs no Node.js.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use crate::checks::Extent;
use crate::{binary, child, commands, conda, setup};

const DIRECTORY: &str = "crates/server/console";
const GRPCURL: conda::Program = conda::Program {
    name: "grpcurl",
    version: "1.9.3",
    build: "*",
    reason: "the tests call every service through reflection",
    variable: "ALLUVIUM_TEST_GRPCURL",
};

/// `cargo xtask console`: rebuilds `dist`. With `--test`, then runs the browser tests; other
/// arguments go to Playwright.
pub(crate) fn run(args: &[String]) -> Result<()> {
    let (is_test, args) = commands::take_flag(args, "--test");
    ensure!(is_test || args.is_empty(), "usage: cargo xtask console [--test [args]]");
    let python = setup::test_tools(Extent::Quick)?;
    prepare(&python)?;
    child::run(npm(&python)?.args(["run", "build"]))?;
    if !is_test {
        return Ok(());
    }
    binary::dev("alluvium")?;
    child::run(playwright(&python, Extent::All)?.args(args))
}

/// Runs ESLint and the type checkers, and fails if `dist` is not what the sources build.
pub(crate) fn check(python: &Path) -> Result<()> {
    prepare(python)?;
    child::run(npm(python)?.args(["run", "lint"]))?;
    child::run(npm(python)?.args(["run", "typecheck"]))?;
    let fresh = child::target_dir()?.join("console");
    let build = ["run", "build", "--", "--logLevel=warn", "--emptyOutDir", "--outDir"];
    child::run(npm(python)?.args(build).arg(&fresh))?;
    ensure!(
        files(&fresh)? == files(&directory()?.join("dist"))?,
        "{DIRECTORY}/dist is stale: run `cargo xtask console` and commit the result"
    );
    Ok(())
}

/// Runs the browser tests against the dev binary, as it was last built.
pub(crate) fn test(python: &Path, extent: Extent) -> Result<()> {
    child::run(&mut playwright(python, extent)?)
}

fn playwright(python: &Path, extent: Extent) -> Result<Command> {
    let mut command = npm(python)?;
    command.args(["test", "--"]);
    command.env("ALLUVIUM_TEST_BINARY", child::target_dir()?.join("debug/alluvium"));
    match extent {
        Extent::Quick => command.arg("--grep=@quick"),
        Extent::All => command.env(GRPCURL.variable, GRPCURL.install()?),
    };
    Ok(command)
}

/// Installs the locked packages, and generates the clients from the protobuf files.
fn prepare(python: &Path) -> Result<()> {
    child::run(npm(python)?.args(["ci", "--prefer-offline", "--no-audit", "--no-fund"]))?;
    child::run(npm(python)?.args(["run", "generate"]))
}

fn directory() -> Result<PathBuf> {
    Ok(child::root()?.join(DIRECTORY))
}

/// Returns an npm command that uses the Node.js of the Python environment.
fn npm(python: &Path) -> Result<Command> {
    let inherited = std::env::var_os("PATH").unwrap_or_default();
    let own = python.parent().map(Path::to_path_buf);
    let path = std::env::join_paths(own.into_iter().chain(std::env::split_paths(&inherited)))?;
    let mut command = Command::new("npm");
    command.env("PATH", path).env("NPM_CONFIG_UPDATE_NOTIFIER", "false");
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
