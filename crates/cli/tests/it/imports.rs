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

#[test]
fn a_followed_schema_gets_new_tables_and_whole_transactions() {
    run("schemas.py", &["-k", "FromPostgres.test_a_transaction_is_atomic"]);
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
    fn a_table_never_differs_silently_from_postgresql() {
        run("divergence.py", &["FromPostgres"]);
    }

    #[test]
    fn a_table_never_differs_silently_from_mariadb() {
        run("divergence.py", &["FromMariadb"]);
    }

    #[test]
    fn the_connectors_of_release_356b83f5_move_to_one_stream() {
        let kept = std::env::var("ALLUVIUM_RELEASED_BINARIES").expect("run `cargo xtask nextest`");
        run("upgrade.py", &[BINARY, &format!("{kept}/alluvium-356b83f5-debug")]);
    }

    #[test]
    fn schemas_are_followed() {
        run("schemas.py", &[]);
    }

    #[test]
    fn connections_take_the_options_of_psql_and_mysql() {
        run("connections.py", &[]);
    }

    #[test]
    fn a_postgresql_schema_ends_equal_or_paused_after_random_ddl_and_kills() {
        run("random_ddl.py", &[BINARY, "postgresql"]);
    }

    #[test]
    fn a_mariadb_schema_ends_equal_or_paused_after_random_ddl_and_kills() {
        run("random_ddl.py", &[BINARY, "mariadb"]);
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
