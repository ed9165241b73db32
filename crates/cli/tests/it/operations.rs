//! The walkthroughs of `docs/operations`, run as written.
//!
//! All `sh` blocks of a page form one shell session. Only the loopback addresses are replaced.

use std::collections::BTreeMap;
use std::path::Path;

use alluvium_stdx::loopback::free_address;

use crate::support::{Ran, program_at};

const LOOPBACK: &str = "127.0.0.1";

/// Ends a session that waits for something that never happens, and its servers with it.
const TIMEOUT: &str = "150s";

/// Stops the servers of a session that fails, and prints the end of their logs.
const PROLOGUE: &str = "trap 'set +e; kill -KILL $(jobs -p); wait; tail -n 20 ./*.log >&2' EXIT";

/// A page must stop the servers that it starts.
const EPILOGUE: &str = r#"test -z "$(jobs -pr)"; trap - EXIT"#;

fn shell_blocks(page: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/operations").join(page);
    let text = std::fs::read_to_string(path).expect("the page exists");
    let blocks = text.split("```sh\n").skip(1);
    blocks.map(|block| block.split_once("```").expect("the block is closed").0).collect()
}

/// Replaces each loopback address with a free one, and the bare host with their host.
fn with_free_addresses(script: &str) -> String {
    let mut addresses = BTreeMap::new();
    let host = free_address().ip().to_string();
    let mut parts = script.split(LOOPBACK);
    let mut replaced = parts.next().expect("a split has a first part").to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|c: char| c == ':' || c.is_ascii_digit());
        let address = match part.strip_suffix(rest).expect("it is a suffix") {
            "" => host.clone(),
            port => addresses.entry(port).or_insert_with(free_address).to_string(),
        };
        replaced.extend([address.as_str(), rest]);
    }
    replaced
}

/// Runs a page in a temporary directory until its first failing command. Returns standard output.
fn run(page: &str) -> String {
    let home = tempfile::tempdir().expect("temporary directory");
    let binaries = Path::new(env!("CARGO_BIN_EXE_alluvium")).parent().expect("a directory");
    let path = format!("{}:{}", binaries.display(), std::env::var("PATH").expect("PATH is set"));
    let script = format!("{PROLOGUE}\n{}{EPILOGUE}", with_free_addresses(&shell_blocks(page)));
    let mut shell = program_at(Path::new("timeout"), home.path());
    shell.args(["--kill-after=5s", TIMEOUT, "bash", "-euxo", "pipefail", "-c", &script]);
    shell.env("PATH", path).env("TMPDIR", home.path());
    Ran::of(shell.output().expect("the shell starts")).ok()
}

#[test]
fn the_cluster_page_runs_three_nodes_and_recovers_them() {
    let out = run("cluster.md");
    assert_eq!(out.matches("Lagos").count(), 3, "on a peer, after a crash, recovered: {out}");
    assert_eq!(out.matches("Kyoto").count(), 2, "after a crash, recovered: {out}");
}

#[test]
fn the_security_page_turns_on_authentication_and_tls() {
    let out = run("security.md");
    for expected in ["without a token: 401", "ada cannot write", "user=ada", "node-4.crt"] {
        assert!(out.contains(expected), "{expected} is missing from: {out}");
    }
    assert_eq!(out.matches("Lagos").count(), 3, "as ada, over TLS, with psql: {out}");
}

#[test]
fn the_backup_page_restores_a_single_node() {
    let out = run("backup-and-upgrade.md");
    assert!(out.contains("Lagos"), "{out}");
}

mod slow {
    #[test]
    fn the_scale_out_page_adds_a_query_node() {
        let out = super::run("scale-out.md");
        assert!(out.contains("spilled; node 2: ") && !out.contains(": 0 rows scanned"), "{out}");
    }
}
