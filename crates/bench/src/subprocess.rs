//! Paths and output of the programs that the benchmarks start.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};

/// Returns the path of this executable.
pub(crate) fn own_path() -> Result<PathBuf> {
    std::env::current_exe().context("locate the benchmark binary")
}

/// Returns the path of a program in the directory of this one.
pub(crate) fn beside(program: &str) -> Result<PathBuf> {
    Ok(own_path()?.with_file_name(program))
}

/// Returns the interpreter that has the peers.
pub(crate) fn python() -> OsString {
    std::env::var_os("ALLUVIUM_PYTHON").unwrap_or_else(|| "python3".into())
}

/// Returns the NATS server. Debian's is not on the path of every user.
pub(crate) fn nats_server() -> OsString {
    let debian = Some("/usr/sbin/nats-server").filter(|path| Path::new(path).exists());
    std::env::var_os("ALLUVIUM_NATS").unwrap_or_else(|| debian.unwrap_or("nats-server").into())
}

/// Returns the standard output of a program, or nothing if it cannot be started.
pub(crate) fn output(program: &str, args: &[&str]) -> String {
    let output = Command::new(program).args(args).output();
    output.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default()
}

/// Returns the last line that a program printed, which has the error if it failed.
pub(crate) fn last_line(printed: &[u8]) -> String {
    String::from_utf8_lossy(printed).trim_end().lines().next_back().unwrap_or_default().to_owned()
}
