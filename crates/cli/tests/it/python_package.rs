//! The tests of the Python package (`crates/python/tests`).

use crate::incidents::pytest_in;

const PACKAGE: &str = "../python";
const MERGE: &str =
    "tests/test_frames.py::test_merge_adds_and_widens_columns_in_the_commit_of_its_rows";

#[test]
fn the_api_works_on_an_embedded_node() {
    pytest_in(PACKAGE, &["tests/test_lake.py", MERGE]);
}

#[test]
fn streams_and_consumers() {
    pytest_in(PACKAGE, &["tests/test_eventsourcing.py", "-k", "quick"]);
}

mod slow {
    use super::{PACKAGE, pytest_in};

    #[test]
    fn frames() {
        pytest_in(PACKAGE, &["tests/test_frames.py", "-k", "not merge_adds"]);
    }

    #[test]
    fn the_examples_and_the_command_line() {
        pytest_in(PACKAGE, &["tests/test_manual.py", "tests/test_command_line.py"]);
    }

    #[test]
    fn streams_and_the_tests_of_eventsourcing() {
        let tests = ["tests/test_streams.py", "tests/test_eventsourcing.py", "-k", "not quick"];
        pytest_in(PACKAGE, &tests);
    }

    #[test]
    fn processes_and_clusters() {
        pytest_in(PACKAGE, &["tests/test_processes.py", "tests/test_cluster.py"]);
    }
}
