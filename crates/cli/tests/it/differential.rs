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
    Ran::of(command.args(["--seed", "1"]).args(args).output().expect("starts")).ok();
}

#[test]
fn generated_statements_give_the_results_of_postgresql_in_every_layout() {
    run("run.py", &["--statements", &variable("ALLUVIUM_SQL_STATEMENTS", "50")]);
}

mod slow {
    #[test]
    fn statements_keep_the_names_and_types_of_the_release() {
        let kept = std::env::var("ALLUVIUM_RELEASED_BINARIES").expect("run `cargo xtask nextest`");
        super::run("released.py", &["--released", &format!("{kept}/alluvium-356b83f5-debug")]);
    }

    #[test]
    fn functions_give_the_results_of_postgresql_for_generated_arguments() {
        super::run("functions.py", &[]);
    }
}
