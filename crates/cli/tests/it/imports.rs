//! Imports from real PostgreSQL and MariaDB servers (`tests/import`).

use std::path::Path;
use std::process::Command;

use crate::support::Ran;

const BINARY: &str = env!("CARGO_BIN_EXE_alluvium");

fn run(script: &str, arguments: &[&str]) {
    let python = std::env::var("ALLUVIUM_PYTHON").unwrap_or_else(|_| "python3".to_owned());
    let mut command = Command::new(python);
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/import").join(script));
    command.args(arguments).env("ALLUVIUM_BINARY", BINARY).env("PYTHONDONTWRITEBYTECODE", "1");
    Ran::of(command.output().expect("starts")).ok();
}

#[test]
fn both_databases_are_copied_and_followed_with_exact_types() {
    run("checks.py", &["-k", "types_are_exact"]);
}

mod slow {
    use super::{BINARY, run};

    #[test]
    fn postgresql_passes_every_check() {
        run("checks.py", &["FromPostgres"]);
    }

    #[test]
    fn mariadb_passes_every_check() {
        run("checks.py", &["FromMariadb"]);
    }

    #[test]
    fn following_postgresql_loses_and_repeats_nothing_when_either_side_is_killed() {
        run("crash.py", &[BINARY, "postgresql"]);
    }

    #[test]
    fn following_mariadb_loses_and_repeats_nothing_when_either_side_is_killed() {
        run("crash.py", &[BINARY, "mysql"]);
    }
}
