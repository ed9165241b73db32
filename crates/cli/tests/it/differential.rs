//! The differential tests against PostgreSQL (`tests/differential`), with a fixed seed.

use std::path::Path;
use std::process::Command;

use crate::support::Ran;

fn variable(name: &str, default: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| default.to_owned())
}

fn run(script: &str, args: &[&str]) {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/differential");
    let mut command = Command::new(variable("ALLUVIUM_PYTHON", "python3"));
    command.arg(directory.join(script)).args(["--binary", env!("CARGO_BIN_EXE_alluvium")]);
    Ran::of(command.args(args).output().expect("starts")).ok();
}

#[test]
fn generated_statements_give_the_results_of_postgresql_in_every_layout() {
    run("run.py", &["--statements", &variable("ALLUVIUM_SQL_STATEMENTS", "50")]);
}

#[test]
fn the_postgresql_dialect_has_its_names_types_and_values_in_a_time_zone() {
    run("dialect.py", &["'europe/berlin'"]);
}

#[test]
fn a_sample_of_all_combinations_of_types_agrees_with_postgresql() {
    run("exhaustive.py", &["--parts=29"]);
}

mod slow {
    #[test]
    fn the_first_half_of_all_combinations_of_types_agrees_with_postgresql() {
        super::run("exhaustive.py", &["--part=0", "--parts=2"]);
    }

    #[test]
    fn the_second_half_of_all_combinations_of_types_agrees_with_postgresql() {
        super::run("exhaustive.py", &["--part=1", "--parts=2"]);
    }

    #[test]
    fn generated_statements_agree_with_distribution_forced() {
        super::run("run.py", &["--statements=200", "--scale-out", "--tiny-writes"]);
    }

    #[test]
    fn generated_statements_agree_when_every_write_is_large() {
        super::run("run.py", &["--statements=150", "--layouts=restarted", "--tiny-writes"]);
    }

    #[test]
    fn materialized_views_of_generated_queries_agree_with_postgresql() {
        super::run("materialized.py", &[]);
    }

    #[test]
    fn every_construct_agrees_with_postgresql_for_every_type_of_column() {
        super::run("constructs.py", &[]);
    }

    #[test]
    fn the_postgresql_dialect_agrees_in_other_zones_and_on_generated_statements() {
        super::run("dialect.py", &["'UTC'", "INTERVAL '-03:30' HOUR TO MINUTE"]);
        super::run(
            "run.py",
            &["--statements=100", "--dialect=postgresql", "--time-zone=Asia/Kolkata"],
        );
    }

    #[test]
    fn statements_keep_the_names_and_types_of_the_releases() {
        let kept = std::env::var("ALLUVIUM_RELEASED_BINARIES").expect("run `cargo xtask nextest`");
        let released = |commit| format!("--released={kept}/alluvium-{commit}-debug");
        super::run("released.py", &[&released("356b83f5")]);
        super::run("released.py", &[&released("9db9ac46"), "--without", "second_key", "uppercase"]);
    }

    #[test]
    fn stored_sql_keeps_the_names_and_types_of_the_release_and_its_values() {
        let kept = std::env::var("ALLUVIUM_RELEASED_BINARIES").expect("run `cargo xtask nextest`");
        let released = format!("--released={kept}/alluvium-9db9ac46-debug");
        for dialect in ["--dialect=alluvium", "--dialect=postgresql"] {
            super::run("stored.py", &[&released, dialect, "--parts=29"]);
        }
    }

    #[test]
    fn functions_give_the_results_of_postgresql_for_generated_arguments() {
        super::run("functions.py", &[]);
    }
}
