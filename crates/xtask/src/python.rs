//! Lints of Python files: Ruff on all of them, and mypy on those that are not tests.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::child;
use crate::tree::Tree;
use crate::wheel::PACKAGE;

/// Files that predate these checks, and are exempt. The list does not grow.
const EXEMPT: [&str; 13] = [
    "crates/bench/peers/append_deltalake.py",
    "crates/bench/peers/compact.py",
    "crates/bench/peers/exchange.py",
    "crates/bench/peers/sql_duckdb.py",
    "crates/bench/peers/tpch.py",
    "crates/parquet/tests/it/interop.py",
    "tests/integration/clients/dashboard.py",
    "tests/integration/clients/delta_lake.py",
    "tests/integration/clients/flight.py",
    "tests/integration/clients/http_schema.py",
    "tests/integration/clients/python.py",
    "tests/integration/clients/tpch.py",
    "tests/mutants/run.py",
];

/// Runs both tools from the environment of `interpreter`.
pub(crate) fn lint(interpreter: &Path) -> Result<()> {
    let root = child::root()?;
    let tree = Tree::read(&root)?;
    let (all, sources) = select(&tree);
    let run = |words: &[&str], files: &[&str]| {
        let mut command = Command::new(interpreter);
        command.current_dir(&root).arg("-m").args(words).args(files);
        if files.is_empty() { Ok(()) } else { child::run(&mut command) }
    };
    let ruff = run(&["ruff", "check", "--no-cache", "--config", ".config/ruff.toml"], &all);
    let cache = format!("--cache-dir={}", child::target_dir()?.join("mypy").display());
    let (package, scripts): (Vec<_>, Vec<_>) =
        sources.into_iter().partition(|it| it.starts_with(PACKAGE));
    // One at a time: scripts in different directories may have the same module name.
    let mypy = scripts
        .chunks(1)
        .chain([&package[..]])
        .map(|files| run(&["mypy", "--config-file=.config/mypy.ini", &cache], files));
    mypy.fold(ruff, Result::and)
}

/// Returns the files for Ruff, and those for mypy.
fn select(tree: &Tree) -> (Vec<&str>, Vec<&str>) {
    let paths = tree.paths.iter().map(String::as_str);
    let all: Vec<&str> =
        paths.filter(|path| path.ends_with(".py") && !EXEMPT.contains(path)).collect();
    let is_test =
        |path: &str| path.split('/').any(|part| part == "tests" || part.starts_with("test_"));
    let sources = all.iter().copied().filter(|path| !is_test(path)).collect();
    (all, sources)
}

#[cfg(test)]
mod tests {
    use super::{Tree, select};

    #[test]
    fn new_files_are_linted_and_new_sources_are_type_checked() {
        let paths =
            ["crates/bench/peers/tpch.py", "crates/bench/peers/new.py", "tests/new.py", "a.md"];
        let tree = Tree::of(&paths.map(|path| (path, "")));
        let (all, sources) = select(&tree);
        assert_eq!(all, ["crates/bench/peers/new.py", "tests/new.py"]);
        assert_eq!(sources, ["crates/bench/peers/new.py"]);
    }
}
