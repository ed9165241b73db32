//! Injected bugs that neither the simulator nor the Jepsen harness can reach. Each has a test that
//! must fail while the bug is enabled.

use anyhow::{Context as _, Result};

use crate::binary::Build;
use crate::{child, ui};

/// The number in the catalogue of `docs/internals/testing.md`, the plant, and the test.
const PLANTS: [(u8, &str, &str); 4] = [
    (28, "any-certificate", "without_the_right_certificate_no_message_is_read"),
    (29, "unchecked-key", "keys_that_leave_the_bucket_or_hide_in_it_are_refused"),
    (
        30,
        "unknown-command-skipped",
        "a_command_that_this_program_does_not_know_stops_the_node_and_is_not_skipped",
    ),
    (31, "upsert-without-dependency", "interleaved_small_writes_are_isolated"),
];

/// How nextest ends when tests were built and run, and one failed.
const TEST_FAILED: i32 = 100;

/// Enables each bug in turn, and reports how long its test took to fail.
pub(crate) fn prove(build: Build) -> Result<()> {
    let tests = ["nextest", "run", "--profile", "all"];
    child::run(build.cargo(&tests)?.arg("--no-run"))?;
    for (number, plant, test) in PLANTS {
        let mut command = build.cargo(&tests)?;
        command.args([
            "--color",
            "never",
            "--no-tests",
            "fail",
            "-E",
            &format!("test(/::{test}$/)"),
        ]);
        let ended = command.env("ALLUVIUM_PLANT", plant).output().context("start nextest")?;
        let said = String::from_utf8_lossy(&ended.stderr);
        let took = time_to_fail(&said).filter(|_| ended.status.code() == Some(TEST_FAILED));
        let took =
            took.with_context(|| format!("X{number} {plant} was not caught by {test}:\n{said}"))?;
        ui::say(&format!("X{number} {plant} caught after {took}"));
    }
    Ok(())
}

/// Returns the time in nextest's first line of a test that failed.
fn time_to_fail(said: &str) -> Option<&str> {
    let line = said.lines().find_map(|line| line.trim_start().strip_prefix("FAIL ["))?;
    Some(line.split_once(']')?.0.trim())
}

#[cfg(test)]
mod tests {
    use super::time_to_fail;

    #[test]
    fn a_bug_is_found_by_a_test_that_fails_and_by_no_other() {
        assert_eq!(time_to_fail("  Starting 1\n    FAIL [   0.31s] (1/1) a b::c"), Some("0.31s"));
        assert_eq!(time_to_fail("  Starting 1\n    PASS [   0.31s] (1/1) a b::c"), None);
    }
}
