//! dbt, `pg_dump` and other PostgreSQL tools (`tests/tools`).

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::Ran;

fn python() -> PathBuf {
    std::env::var_os("ALLUVIUM_PYTHON").expect("`cargo xtask test` sets it").into()
}

/// Returns a program of the tools' own Python environment.
fn tool(name: &str) -> PathBuf {
    python().with_file_name("../tools/bin").join(name)
}

fn script(interpreter: &Path, name: &str) -> Command {
    let mut command = Command::new(interpreter);
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/tools").join(name));
    command.arg(env!("CARGO_BIN_EXE_alluvium")).env("PYTHONDONTWRITEBYTECODE", "1");
    command
}

#[test]
fn dbt_builds_a_project_whose_pg_dump_restores_in_postgresql() {
    Ran::of(script(&python(), "quick.py").arg(tool("dbt")).output().expect("starts")).ok();
}

mod slow {
    use super::{python, script, tool};
    use crate::support::Ran;

    #[test]
    fn the_usual_tools_work_unmodified() {
        Ran::of(script(&tool("python"), "run.py").output().expect("starts")).ok();
    }

    #[test]
    fn tools_that_need_constraints_and_sequences_work_unmodified() {
        let interpreter = python().with_file_name("../schemas/bin/python");
        Ran::of(script(&interpreter, "schemas/run.py").output().expect("starts")).ok();
    }

    #[test]
    fn rag_libraries_get_the_results_of_pgvector() {
        let interpreter = python().with_file_name("../rag/bin/python");
        Ran::of(script(&interpreter, "rag/run.py").output().expect("starts")).ok();
    }

    #[test]
    fn large_writes_work_on_three_nodes() {
        Ran::of(script(&tool("python"), "large.py").output().expect("starts")).ok();
    }
}
