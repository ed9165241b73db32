//! Runs the examples of the README, the quickstart and the guides, and the drivers that they name.
//!
//! The `sh` and `sql` blocks of a page run in order as one script, in an empty directory and on
//! free addresses. Each `text` block must appear in its output.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use alluvium_stdx::loopback::free_address;

use crate::support::{Lake, Ran, program_at};

/// Starts every script: stops its servers on exit, and makes an HTTP error fail `curl`.
const PRELUDE: &str = r#"
trap 'kill -KILL $(jobs -p) 2> /dev/null || true' EXIT
export ALLUVIUM_LISTEN=127.0.0.1:7171
curl() { command curl --fail --silent --show-error "$@"; }
ln -s "$REPOSITORY/tests" tests
"#;

/// The server for pages that do not start their own.
const SERVER: &str = "
alluvium serve --data-dir lake --dialect postgresql --postgres 127.0.0.1:5432 &
until curl http://127.0.0.1:7171/readyz; do sleep 0.2; done
export ALLUVIUM_CONNECT=http://127.0.0.1:7171
";

/// Runs a `sql` block against [`SERVER`].
const PSQL: &str = "psql postgresql://ada@127.0.0.1:5432/alluvium --csv -v ON_ERROR_STOP=1";

/// Ends a script that waits for a server which never becomes ready.
const TIMEOUT: &str = "120s";

fn root() -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    root.canonicalize().expect("the crate is in the repository")
}

/// Returns the language and the text of each fenced block of a page.
fn blocks(page: &str) -> Vec<(String, String)> {
    let text = std::fs::read_to_string(root().join(page)).expect("the page exists");
    let fenced = text.split("```").skip(1).step_by(2);
    let blocks = fenced.map(|block| block.split_once('\n').expect("a fence ends its line"));
    blocks.map(|(language, text)| (language.to_owned(), text.to_owned())).collect()
}

/// Whether a block builds or installs the binary, which a test cannot repeat.
fn is_installation(block: &str) -> bool {
    block.lines().any(|line| line.split(' ').find(|word| !word.contains('=')) == Some("cargo"))
}

/// Replaces each `127.0.0.1:PORT` with a free address, the same one for the same port.
fn on_free_addresses(script: &str) -> String {
    let mut addresses = BTreeMap::new();
    let mut parts = script.split("127.0.0.1:");
    let mut replaced = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|c: char| c.is_ascii_digit());
        let port = part.strip_suffix(rest).expect("the rest is a suffix");
        replaced += &addresses.entry(port).or_insert_with(free_address).to_string();
        replaced += rest;
    }
    replaced
}

/// Runs `setup` and then the examples of `pages`, checks their output, and returns it.
fn run(setup: &str, pages: &[&str]) -> String {
    let mut script = format!("{PRELUDE}{setup}");
    let mut expected = Vec::new();
    for page in pages {
        let length_before = script.len();
        for (language, text) in blocks(page) {
            match language.as_str() {
                "sh" if !is_installation(&text) => script += &text,
                "sql" => script.extend([PSQL, " <<'SQL'\n", &text, "SQL\n"]),
                "text" => expected.push(text),
                _ => {}
            }
        }
        assert!(length_before < script.len(), "{page} has no example to run");
    }
    let script = on_free_addresses(&script).replace("/tmp/", "./");

    let home = tempfile::tempdir().expect("temporary directory");
    let binaries = Path::new(env!("CARGO_BIN_EXE_alluvium")).parent().expect("a directory");
    let path = format!("{}:{}", binaries.display(), std::env::var("PATH").expect("PATH is set"));
    let mut shell = program_at(Path::new("timeout"), home.path());
    shell.args([TIMEOUT, "bash", "-euxo", "pipefail", "-c", &script]);
    shell.env("PATH", path).env("REPOSITORY", root());
    let output = Ran::of(shell.output().expect("the shell starts")).ok();
    for text in expected {
        assert!(output.contains(&text), "expected\n{text}in\n{output}");
    }
    output
}

#[test]
fn the_readme_tour_runs() {
    let output = run("", &["README.md"]);
    assert!(2 <= output.matches("200000").count(), "appended, and visible at that index: {output}");
    let first_index = output.split_whitespace().skip_while(|word| *word != "index").nth(1);
    assert_eq!(first_index, Some("8"), "the log index that the README names: {output}");
    assert!(output.contains("(1 row)"), "psql prints a result: {output}");
    assert!(output.contains("\"rows\":[{"), "curl prints a result: {output}");
}

#[test]
fn the_quickstart_runs() {
    run("", &["docs/quickstart.md"]);
}

#[test]
fn the_loading_guide_runs() {
    run("", &["docs/guides/loading-data.md"]);
}

#[test]
fn the_clients_guide_runs() {
    run("", &["docs/guides/clients.md"]);
}

#[test]
fn the_guides_that_need_a_server_run() {
    // Later guides use tables of the first, and the last one changes the dialect.
    let pages = [
        "docs/guides/sql.md",
        "docs/guides/transactions.md",
        "docs/guides/constraints.md",
        "docs/guides/functions.md",
        "docs/guides/table-design.md",
        "docs/guides/clustering.md",
        "docs/guides/views.md",
        "docs/guides/materialized-views.md",
        "docs/guides/time-travel.md",
        "docs/guides/clones-and-branches.md",
        "docs/guides/change-feed.md",
        "docs/guides/erasure.md",
        "docs/guides/export.md",
        "docs/guides/delta-lake.md",
        "docs/guides/search.md",
        "docs/guides/lance.md",
        "docs/guides/indexes.md",
        "docs/guides/text-search.md",
        "docs/guides/dialects.md",
    ];
    run(SERVER, &pages);
}

#[test]
fn the_drivers_that_the_documentation_names_work_with_a_server_that_was_started_by_hand() {
    let python = std::env::var("ALLUVIUM_PYTHON").unwrap_or_else(|_| "python3".to_owned());
    let client = |name: &str| root().join("tests/integration/clients").join(name);
    let java = ["-cp", "/usr/share/java/postgresql.jar"].map(str::to_owned).to_vec();
    let clients = [
        (python.as_str(), Vec::new(), "python.py", "postgres"),
        (python.as_str(), Vec::new(), "flight.py", "listening"),
        ("java", java, "Jdbc.java", "postgres"),
    ];
    for (program, arguments, name, port) in clients {
        // Each client expects an empty lake.
        let mut lake = Lake::embedded();
        lake.start_server_with(&["--postgres", "127.0.0.1:0"]);
        let announced = &lake.server.as_ref().expect("it runs").announced[port];
        let port = announced.as_str().and_then(|url| url.rsplit(':').next()).expect("a port");
        let mut driver = Command::new(program);
        let driver = driver.args(arguments).arg(client(name)).arg(port);
        assert_eq!(Ran::of(driver.output().expect("it starts")).ok(), "all is well\n", "{name}");
    }
}
