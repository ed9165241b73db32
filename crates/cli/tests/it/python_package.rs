//! The tests of the Python package (`crates/python/tests`).

use crate::incidents::pytest_in;

const PACKAGE: &str = "../python";

#[test]
fn the_api_works_on_an_embedded_node() {
    pytest_in(PACKAGE, &["tests/test_lake.py"]);
}

mod slow {
    use super::{PACKAGE, pytest_in};

    #[test]
    fn the_examples_and_the_command_line() {
        pytest_in(PACKAGE, &["tests/test_manual.py", "tests/test_command_line.py"]);
    }

    #[test]
    fn processes_and_clusters() {
        pytest_in(PACKAGE, &["tests/test_processes.py", "tests/test_cluster.py"]);
    }
}
