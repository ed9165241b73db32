//! The builds: dev, for the demonstration and the tests; its optimized variant; and release.
//!
//! Cargo compiles a dependency once for each set of features, and the set depends on which packages
//! a command selects. So every dev build selects the whole workspace, and every release build the
//! binary's package alone.
//!
//! Dev builds compile our crates with clippy's driver, which lints and generates code in one pass.
//! `cargo clippy` would type-check every dependency a second time.

use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use crate::checks::Extent;
use crate::{checkouts, child};

/// The package of the binary as it is delivered.
pub(crate) const CLI: &str = "alluvium-cli";
/// The packages that the default test run only lints. Without them, no feature of a dependency
/// changes.
pub(crate) const ONLY_WITH_ALL: [&str; 2] = ["alluvium-bench", "alluvium-transport-simulation"];
pub(crate) const EVERY_TARGET: [&str; 4] = ["build", "--bins", "--tests", "--examples"];
const CLIPPY: &str = "clippy-driver";
/// What separates the flags in `CLIPPY_ARGS`.
const CLIPPY_SEPARATOR: &str = "__CLIPPY_HACKERY__";

/// A build of the whole workspace, with debug assertions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Build {
    /// The fastest to compile.
    Dev,
    /// For the long tests.
    Optimized,
}

impl Build {
    /// Returns the name of its directory in the target directory.
    pub(crate) fn directory(self) -> &'static str {
        match self {
            Self::Dev => "debug",
            Self::Optimized => "optimized",
        }
    }

    /// Returns the path of a binary, as it was last built.
    pub(crate) fn path(self, name: &str) -> Result<PathBuf> {
        Ok(child::target_dir()?.join(self.directory()).join(name))
    }

    /// Returns a Cargo command that works on this build.
    pub(crate) fn cargo(self, args: &[&str]) -> Result<Command> {
        checkouts::enter()?;
        let mut command = child::cargo(args)?;
        command.args(["--workspace", "--locked"]);
        if self == Self::Optimized {
            let is_nextest = args.first() == Some(&"nextest");
            command.args([if is_nextest { "--cargo-profile" } else { "--profile" }, "optimized"]);
        }
        if has_clippy() {
            // A lint stops neither the demonstration nor a test run: `lints::check` reports it.
            let mut flags = vec!["--cap-lints=warn".to_owned()];
            flags.extend(checkouts::remap_flags()?);
            command.env("RUSTC_WORKSPACE_WRAPPER", CLIPPY);
            command.env("CLIPPY_ARGS", flags.join(CLIPPY_SEPARATOR));
        }
        Ok(command)
    }

    /// Returns a Cargo command that works on the packages that the tests of `extent` need.
    pub(crate) fn test_cargo(self, args: &[&str], extent: Extent) -> Result<Command> {
        let mut command = self.cargo(args)?;
        if extent == Extent::Quick {
            command.args(ONLY_WITH_ALL.iter().flat_map(|package| ["--exclude", package]));
        }
        Ok(command)
    }

    /// Builds one binary, and returns its path.
    pub(crate) fn binary(self, name: &str) -> Result<PathBuf> {
        child::run(&mut self.cargo(&["build", "--bin", name])?)?;
        self.path(name)
    }

    /// Builds the binaries, tests and examples of `extent`.
    pub(crate) fn with_tests(self, extent: Extent) -> Result<()> {
        child::run(&mut self.test_cargo(&EVERY_TARGET, extent)?)
    }
}

/// Returns a Cargo command that builds `packages` in release, without the flags of
/// `.cargo/config.toml`, which only dev builds and the simulators need.
pub(crate) fn release_cargo(packages: &[&str]) -> Result<Command> {
    optimized_cargo("release", packages)
}

fn optimized_cargo(profile: &str, packages: &[&str]) -> Result<Command> {
    checkouts::enter()?;
    let mut command = child::cargo(&["build", "--profile", profile])?;
    command.args(packages.iter().flat_map(|package| ["--package", package]));
    command.env("CARGO_ENCODED_RUSTFLAGS", "");
    Ok(command)
}

/// Builds the release binary, and returns its path.
pub(crate) fn release() -> Result<PathBuf> {
    child::run(release_cargo(&[CLI])?.arg("--locked"))?;
    Ok(child::target_dir()?.join("release/alluvium"))
}

/// Builds the smallest binary, for the packages, and returns its path.
pub(crate) fn distribution() -> Result<PathBuf> {
    child::run(optimized_cargo("distribution", &[CLI])?.arg("--locked"))?;
    Ok(child::target_dir()?.join("distribution/alluvium"))
}

pub(crate) fn has_clippy() -> bool {
    child::probe(CLIPPY, &["--version"]).is_some()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::ONLY_WITH_ALL;
    use crate::child;

    /// Returns each package of the workspace's graph with its features.
    fn features(edges: &str, excluded: &[&str]) -> BTreeSet<String> {
        let words = ["tree", "--offline", "--workspace", "--prefix=none", "--format={p} {f}"];
        let mut tree = child::cargo(&words).expect("a command");
        tree.args(excluded.iter().flat_map(|package| ["--exclude", package]));
        let listed = child::output(tree.args(["--edges", edges])).expect("a tree");
        listed.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
    }

    #[test]
    fn dev_dependencies_change_the_features_of_nothing_that_the_binary_shares() {
        let (plain, with_tests) =
            (features("normal,build", &[]), features("normal,build,dev", &[]));
        assert!(plain.iter().any(|line| line.starts_with("datafusion v")));
        let changed: Vec<_> = plain.difference(&with_tests).collect();
        let advice = "name the dev-dependency under [dependencies] of tests/integration too";
        assert!(changed.is_empty(), "compiled twice: {changed:#?}; {advice}");
    }

    #[test]
    fn the_default_run_has_the_features_of_the_whole_workspace() {
        let edges = "normal,build,dev";
        let (whole, default) = (features(edges, &[]), features(edges, &ONLY_WITH_ALL));
        assert!(default.len() < whole.len());
        let changed: Vec<_> = default.difference(&whole).collect();
        assert!(changed.is_empty(), "compiled twice: {changed:#?}");
    }
}
