//! The differential test against PostgreSQL (`tests/differential`), with a fixed seed.

use std::path::Path;
use std::process::Command;

use crate::support::Ran;

#[test]
fn generated_statements_give_the_results_of_postgresql_in_every_layout() {
    let variable = |name, default: &str| std::env::var(name).unwrap_or_else(|_| default.to_owned());
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/differential/run.py");
    let mut command = Command::new(variable("ALLUVIUM_PYTHON", "python3"));
    command.arg(script).args(["--binary", env!("CARGO_BIN_EXE_alluvium"), "--seed", "1"]);
    command.args(["--statements", &variable("ALLUVIUM_SQL_STATEMENTS", "50")]);
    Ran::of(command.output().expect("starts")).ok();
}
