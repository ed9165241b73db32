//! The PostgreSQL tools that `tests/tools` runs, and recent Lance readers. Their dependencies conflict
//! with those of the other tests, so they have their own Python environments, within the main one.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::setup::add_pins;
use crate::{child, conda};

/// What the default run needs. Later versions of dbt-core download from GitHub.
const DBT_PINS: [(&str, &str); 2] = [("dbt-core", "1.10.23"), ("dbt-postgres", "1.9.1")];

/// What only the long test needs. ibis drops no table with a later sqlglot.
const LONG_PINS: [(&str, &str); 9] = [
    ("adbc-driver-postgresql", "1.13.0"),
    ("asyncpg", "0.32.0"),
    ("ibis-framework[postgres]", "12.0.0"),
    ("pandas", "3.1.2"),
    ("pgcli", "4.7.1"),
    ("psycopg[binary]", "3.3.11"),
    ("pymysql", "1.2.4"),
    ("sqlalchemy", "2.1.11"),
    ("sqlglot", "28.10.0"),
];

/// What `tests/tools/schemas` needs. SQLMesh needs another sqlglot and pandas than [`LONG_PINS`].
const SCHEMA_PINS: [(&str, &str); 10] = [
    ("alembic", "1.20.1"),
    ("dlt", "1.31.0"),
    ("duckdb", "1.5.5"),
    ("duckdb-extension-postgres-scanner", "1.5.5"),
    ("duckdb-extensions", "1.5.5"),
    ("psycopg[binary]", "3.3.11"),
    ("psycopg2-binary", "2.9.13"),
    ("pymysql", "1.2.4"),
    ("sqlalchemy", "2.1.11"),
    ("sqlmesh", "0.236.4"),
];

/// The main environment has the oldest supported readers, with the Lance library of our releases.
const LANCE_PINS: [(&str, &str); 2] = [("pylance", "15.0.0"), ("lancedb", "0.42.1")];

/// What `tests/tools/rag` needs.
const RAG_PINS: [(&str, &str); 7] = [
    ("haystack-ai", "3.4.1"),
    ("langchain-core", "1.9.8"),
    ("langchain-postgres", "0.0.19"),
    ("llama-index-core", "0.14.26"),
    ("llama-index-vector-stores-postgres", "0.9.0"),
    ("pgvector-haystack", "8.1.2"),
    ("pymysql", "1.2.4"),
];

pub(crate) const PGVECTOR: conda::Program = conda::Program {
    name: "pgvector",
    binary: "postgres",
    version: "0.8.1",
    build: "*",
    companions: &["postgresql=18.6"],
    reason: "searches are compared with its results",
    variable: "ALLUVIUM_TEST_PGVECTOR",
};

const POSTGRESQL: conda::Program = conda::Program {
    name: "postgresql",
    binary: "postgres",
    version: "18.6",
    build: "*",
    companions: &[],
    reason: "the tests exchange dumps with it, and connect from its postgres_fdw",
    variable: "ALLUVIUM_TEST_POSTGRES",
};

/// Installs dbt, if it is missing. `interpreter` is that of the main environment.
pub(crate) fn install_dbt(interpreter: &Path) -> Result<()> {
    install_pins(interpreter, "tools", &DBT_PINS)
}

/// Installs every tool that is missing.
pub(crate) fn install(interpreter: &Path) -> Result<()> {
    // With dbt, so that pip chooses versions of shared dependencies that suit it too.
    install_pins(interpreter, "tools", &[DBT_PINS.as_slice(), &LONG_PINS].concat())?;
    install_pins(interpreter, "lance", &LANCE_PINS)?;
    POSTGRESQL.install()?;
    PGVECTOR.install()?;
    install_pins(interpreter, "rag", &RAG_PINS)?;
    install_pins(interpreter, "schemas", &SCHEMA_PINS)
}

fn install_pins(interpreter: &Path, environment: &str, pins: &[(&str, &str)]) -> Result<()> {
    let directory = interpreter.with_file_name(format!("../{environment}"));
    let own = directory.join("bin/python");
    if !own.exists() {
        child::run(Command::new("python3").args(["-m", "venv"]).arg(&directory))?;
    }
    add_pins(&own, pins)
}
