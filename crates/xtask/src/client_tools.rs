//! The PostgreSQL tools that `tests/tools` runs. Their dependencies conflict with those of the other
//! tests, so they have their own Python environment, within the main one.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::child;
use crate::setup::add_pins;

/// Later versions of dbt-core download from GitHub, and ibis drops no table with a later sqlglot.
const PINS: [(&str, &str); 11] = [
    ("adbc-driver-postgresql", "1.13.0"),
    ("asyncpg", "0.32.0"),
    ("dbt-core", "1.10.23"),
    ("dbt-postgres", "1.9.1"),
    ("ibis-framework[postgres]", "12.0.0"),
    ("pandas", "3.1.2"),
    ("pgcli", "4.7.1"),
    ("psycopg[binary]", "3.3.11"),
    ("pymysql", "1.2.4"),
    ("sqlalchemy", "2.1.10"),
    ("sqlglot", "28.10.0"),
];

/// Installs what is missing. `interpreter` is that of the main environment.
pub(crate) fn install(interpreter: &Path) -> Result<()> {
    let directory = interpreter.with_file_name("../tools");
    let own = directory.join("bin/python");
    if !own.exists() {
        child::run(Command::new("python3").args(["-m", "venv"]).arg(&directory))?;
    }
    add_pins(&own, &PINS)
}
