//! The two builds: dev, for the demonstration and every test, and release.
//!
//! Cargo compiles a dependency once for each set of features, and the set depends on which packages
//! a command selects. So every dev build selects the whole workspace, and every release build the
//! binary's package alone.
//!
//! Dev builds compile our crates with clippy's driver, which lints and generates code in one pass.
//! `cargo clippy` would type-check every dependency a second time.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::{checkouts, child};

/// The package of the binary as it is delivered.
pub(crate) const CLI: &str = "alluvium-cli";
const EVERY_TARGET: [&str; 4] = ["build", "--bins", "--tests", "--examples"];
const CLIPPY: &str = "clippy-driver";
/// What separates the flags in `CLIPPY_ARGS`.
const CLIPPY_SEPARATOR: &str = "__CLIPPY_HACKERY__";

/// Returns a Cargo command that works on the dev build.
pub(crate) fn dev_cargo(args: &[&str]) -> Result<Command> {
    checkouts::enter()?;
    let mut command = child::cargo(args)?;
    command.args(["--workspace", "--locked"]);
    if has_clippy() {
        // A lint stops neither the demonstration nor a test run: `check_lints` reports it.
        let mut flags = vec!["--cap-lints=warn".to_owned()];
        flags.extend(checkouts::remap_flags()?);
        command.env("RUSTC_WORKSPACE_WRAPPER", CLIPPY);
        command.env("CLIPPY_ARGS", flags.join(CLIPPY_SEPARATOR));
    }
    Ok(command)
}

/// Returns a Cargo command that builds `packages` in release, as `cargo install` does: without the
/// flags of `.cargo/config.toml`, which only the simulators need.
pub(crate) fn release_cargo(packages: &[&str]) -> Result<Command> {
    checkouts::enter()?;
    let mut command = child::cargo(&["build", "--release"])?;
    command.args(packages.iter().flat_map(|package| ["--package", package]));
    command.env("CARGO_ENCODED_RUSTFLAGS", "");
    Ok(command)
}

/// Builds one unoptimized binary, and returns its path.
pub(crate) fn dev(name: &str) -> Result<PathBuf> {
    child::run(&mut dev_cargo(&["build", "--bin", name])?)?;
    Ok(child::target_dir()?.join("debug").join(name))
}

/// Builds every binary, test and example.
pub(crate) fn dev_with_tests() -> Result<()> {
    child::run(&mut dev_cargo(&EVERY_TARGET)?)
}

/// Fails if rustc or clippy warned in the dev build. Cargo repeats the warnings of what is built
/// already.
pub(crate) fn check_lints() -> Result<()> {
    ensure!(has_clippy(), "clippy is not installed: run `rustup component add clippy`");
    let messages =
        child::output(dev_cargo(&EVERY_TARGET)?.args(["--quiet", "--message-format=json"]))?;
    let count = count_warnings(&messages);
    ensure!(count == 0, "rustc and clippy have {count} warnings: the build printed them above");
    Ok(())
}

/// Builds the optimized binary, and returns its path.
pub(crate) fn release() -> Result<PathBuf> {
    child::run(release_cargo(&[CLI])?.arg("--locked"))?;
    Ok(child::target_dir()?.join("release/alluvium"))
}

fn has_clippy() -> bool {
    child::probe(CLIPPY, &["--version"]).is_some()
}

/// Counts the diagnostics in Cargo's JSON lines. After a build that succeeded, none is an error.
fn count_warnings(messages: &str) -> usize {
    messages.lines().filter(|line| line.contains(r#""reason":"compiler-message""#)).count()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{count_warnings, dev_cargo};
    use crate::child;

    /// Returns each package of the workspace's graph with its features.
    fn features(edges: &str) -> BTreeSet<String> {
        let words = ["tree", "--offline", "--workspace", "--prefix=none", "--format={p} {f}"];
        let mut tree = child::cargo(&words).expect("a command");
        let listed = child::output(tree.args(["--edges", edges])).expect("a tree");
        listed.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
    }

    #[test]
    fn dev_dependencies_change_the_features_of_nothing_that_the_binary_shares() {
        let (plain, with_tests) = (features("normal,build"), features("normal,build,dev"));
        assert!(plain.iter().any(|line| line.starts_with("datafusion v")));
        let changed: Vec<_> = plain.difference(&with_tests).collect();
        let advice = "name the dev-dependency under [dependencies] of tests/integration too";
        assert!(changed.is_empty(), "compiled twice: {changed:#?}; {advice}");
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "files that only this test reads")]
    fn a_denied_lint_of_clippy_builds_and_is_counted_also_when_nothing_is_compiled() {
        let directory = std::env::temp_dir().join(format!("alluvium-lint-{}", std::process::id()));
        std::fs::create_dir_all(directory.join("src")).expect("a directory");
        let package = "name = \"a\"\nversion = \"0.1.0\"\n";
        let lints = "[lints.clippy]\nunwrap_used = \"deny\"\n";
        for (name, text) in [
            ("Cargo.toml", format!("[package]\n{package}edition = \"2024\"\n{lints}[workspace]\n")),
            ("Cargo.lock", format!("version = 4\n\n[[package]]\n{package}")),
            ("src/lib.rs", "pub fn f(n: Option<u8>) -> u8 { n.unwrap() }".to_owned()),
        ] {
            std::fs::write(directory.join(name), text).expect("a file");
        }
        let counts = [(); 2].map(|()| {
            let mut build = dev_cargo(&["build", "--message-format=json"]).expect("a command");
            build.current_dir(&directory).env("CARGO_TARGET_DIR", directory.join("target"));
            count_warnings(&child::output(&mut build).expect("it builds"))
        });
        std::fs::remove_dir_all(&directory).expect("is removed");
        assert_eq!(counts, [1, 1]);
    }
}
