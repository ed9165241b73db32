//! Node.js: the machine's own if it is recent enough, and otherwise one from conda-forge.

use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use crate::{child, conda};

const MAJOR_VERSION_MIN: u32 = 26;
/// The environment variable that names the binary, for xtask and for the tests.
pub(crate) const VARIABLE: &str = "ALLUVIUM_TEST_NODE";
const NODE: conda::Program = conda::Program {
    name: "nodejs",
    binary: "node",
    version: "26.10.0",
    build: "*",
    companions: &[],
    reason: "it builds and tests the console",
    variable: VARIABLE,
};

/// Returns the binary, which is installed if it is missing.
pub(crate) fn program() -> Result<PathBuf> {
    let script =
        format!("parseInt(process.versions.node) >= {MAJOR_VERSION_MIN} ? process.execPath : ''");
    match child::probe("node", &["--print", &script]).as_deref().map(str::trim) {
        Some(own) if !own.is_empty() && std::env::var_os(VARIABLE).is_none() => Ok(own.into()),
        Some(_) | None => NODE.install(),
    }
}

/// Returns an npm command that uses that binary.
pub(crate) fn npm() -> Result<Command> {
    let inherited = std::env::var_os("PATH").unwrap_or_default();
    let own = program()?.parent().map(PathBuf::from);
    let path = std::env::join_paths(own.into_iter().chain(std::env::split_paths(&inherited)))?;
    let mut command = Command::new("npm");
    command.env("PATH", path).env("NPM_CONFIG_UPDATE_NOTIFIER", "false");
    Ok(command)
}
