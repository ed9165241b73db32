//! The versions of the compiler and the contenders. One that cannot be read is reported as unknown.

use crate::machine::UNKNOWN;
use crate::subprocess::{nats_server, output, python};

const LIBRARIES: [&str; 5] = ["deltalake", "duckdb", "polars", "pyarrow", "pylance"];

/// Returns the versions for the single-node benchmarks.
pub(crate) fn of_node() -> Vec<(&'static str, String)> {
    let rustc = after(&output("rustc", &["--version"]), "rustc ");
    let mut versions = vec![("rustc", rustc), ("raft-engine", locked("raft-engine"))];
    let listed = libraries();
    versions.extend(LIBRARIES.map(|library| (library, after(&listed, &format!("{library} ")))));
    versions
}

/// Returns the versions for the cluster benchmarks.
pub(crate) fn of_cluster() -> Vec<(&'static str, String)> {
    vec![("etcd", etcd())]
}

pub(crate) fn etcd() -> String {
    after(&output("etcd", &["--version"]), "etcd Version: ")
}

pub(crate) fn nats() -> String {
    after(&output(&nats_server().to_string_lossy(), &["--version"]), "nats-server: v")
}

/// Returns the rest of the first line that starts with `prefix`.
fn after(text: &str, prefix: &str) -> String {
    text.lines().find_map(|line| line.strip_prefix(prefix)).unwrap_or(UNKNOWN).to_owned()
}

fn libraries() -> String {
    let script = format!(
        "import importlib.metadata as m\nfor n in {LIBRARIES:?}:\n  try: print(n, m.version(n))\n  \
         except m.PackageNotFoundError: pass"
    );
    output(&python().to_string_lossy(), &["-c", &script])
}

/// Returns the version that the peer's Cargo.lock pins.
fn locked(package: &str) -> String {
    let lock = include_str!("../peers/raft-engine/Cargo.lock");
    let mark = format!("name = \"{package}\"\nversion = \"");
    let rest = lock.split_once(&mark).map(|(_, rest)| rest);
    rest.and_then(|rest| rest.split('"').next()).unwrap_or(UNKNOWN).to_owned()
}
