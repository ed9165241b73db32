//! Incidents and the features for production (`tests/operations`).

use std::path::Path;
use std::process::Command;

use crate::support::Ran;

fn pytest(selection: &[&str]) {
    pytest_in("../../tests/operations", selection);
}

/// Runs pytest with the binary, in a directory relative to this crate.
pub(crate) fn pytest_in(directory: &str, selection: &[&str]) {
    let mut command =
        Command::new(std::env::var_os("ALLUVIUM_PYTHON").expect("`cargo xtask test` sets it"));
    command.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(directory));
    command.args(["-B", "-m", "pytest", "-q", "-p", "no:cacheprovider"]).args(selection);
    let ran = Ran::of(
        command.env("ALLUVIUM_BIN", env!("CARGO_BIN_EXE_alluvium")).output().expect("starts"),
    );
    assert_eq!(ran.code, Some(0), "{}{}", ran.out, ran.err);
}

#[test]
fn the_common_cases_work() {
    pytest(&["-k", "quick"]);
}

mod slow {
    use super::pytest;

    #[test]
    fn access() {
        pytest(&["test_access.py", "-k", "not quick"]);
    }

    #[test]
    fn materialized_views() {
        pytest(&["test_materialized_views.py", "-k", "not quick"]);
    }

    #[test]
    fn random_views() {
        pytest(&["test_random_views.py", "-k", "not quick and not leader"]);
    }

    #[test]
    fn random_views_in_a_cluster() {
        pytest(&["test_random_views.py", "-k", "leader"]);
    }

    #[test]
    fn backups() {
        pytest(&["test_backups.py", "-k", "not quick"]);
    }

    #[test]
    fn cluster() {
        pytest(&["test_cluster.py", "-k", "not quick"]);
    }

    #[test]
    fn half_broken_members() {
        pytest(&["test_half_broken.py", "-k", "not quick"]);
    }

    #[test]
    fn clocks() {
        pytest(&["test_clocks.py", "-k", "not quick"]);
    }

    #[test]
    fn recovery() {
        pytest(&["test_recovery.py", "-k", "not quick"]);
    }

    #[test]
    fn fencing() {
        pytest(&["test_fencing.py", "-k", "not quick"]);
    }

    #[test]
    fn distributed_queries() {
        pytest(&["test_distributed.py", "-k", "not quick"]);
    }

    #[test]
    fn shared_buckets() {
        pytest(&["test_shared_buckets.py", "-k", "not quick"]);
    }

    #[test]
    fn feed() {
        pytest(&["test_feed.py", "-k", "not quick"]);
    }

    #[test]
    fn streams() {
        pytest(&["test_streams.py", "test_reused_numbers.py", "-k", "not quick"]);
    }

    #[test]
    fn memory() {
        pytest(&["test_memory.py", "-k", "not quick and not concurrent"]);
    }

    #[test]
    fn memory_of_concurrent_writes() {
        pytest(&["test_memory.py", "-k", "concurrent and local"]);
    }

    #[test]
    fn memory_of_concurrent_writes_by_reference() {
        pytest(&["test_memory.py", "-k", "concurrent and not local"]);
    }

    #[test]
    fn queries() {
        pytest(&["test_queries.py", "-k", "not quick"]);
    }

    #[test]
    fn shell() {
        pytest(&["test_shell.py", "-k", "not quick"]);
    }

    #[test]
    fn definitions() {
        pytest(&["test_definitions.py", "-k", "not quick"]);
    }

    #[test]
    fn dependencies() {
        pytest(&[
            "test_dependencies.py",
            "test_schemas.py",
            "test_sequences.py",
            "-k",
            "not quick",
        ]);
    }

    #[test]
    fn erasure_scope() {
        pytest(&["test_erasure_scope.py", "-k", "not quick"]);
    }

    #[test]
    fn row_holders() {
        pytest(&["test_row_holders.py", "-k", "not quick"]);
    }

    #[test]
    fn row_check() {
        pytest(&["test_row_check.py", "test_rejects.py", "-k", "not quick"]);
    }

    #[test]
    fn upgrade_window() {
        pytest(&["test_upgrade_window.py", "-k", "not quick"]);
    }

    #[test]
    fn first_dialect() {
        pytest(&["test_first_dialect.py", "-k", "not quick"]);
    }

    #[test]
    fn erasure_restores() {
        pytest(&["test_erasure_restores.py"]);
    }

    #[test]
    fn unrecorded_changes() {
        pytest(&["test_unrecorded_changes.py"]);
    }

    #[test]
    fn outside_programs() {
        pytest(&["test_folders.py", "test_join.py", "test_outside_writers.py", "-k", "not quick"]);
    }

    #[test]
    fn settings_and_names() {
        pytest(&["test_session_settings.py", "test_sql_names_and_types.py", "-k", "not quick"]);
    }
}
