//! The steps of a command, each with its result and its time.
//!
//! A failed step does not stop the later ones, so that one run shows everything that is wrong.

use std::time::Duration;

use anyhow::{Result, bail};

use crate::ui;

#[derive(Default)]
pub(crate) struct Steps {
    done: Vec<Step>,
}

struct Step {
    name: &'static str,
    took: Duration,
    failure: Option<String>,
}

impl Steps {
    /// Runs a step; returns its value if it succeeded.
    #[expect(clippy::disallowed_types, reason = "xtask does not depend on stdx and its clock")]
    pub(crate) fn run<T>(
        &mut self,
        name: &'static str,
        step: impl FnOnce() -> Result<T>,
    ) -> Option<T> {
        let start = std::time::Instant::now();
        let outcome = step();
        let failure = outcome.as_ref().err().map(|error| format!("{error:#}"));
        if let Some(failure) = &failure {
            ui::warn(&format!("{name}: {failure}"));
        }
        self.done.push(Step { name, took: start.elapsed(), failure });
        outcome.ok()
    }

    /// Prints the time of each step, and fails if any of them did.
    pub(crate) fn conclude(self, command: &str) -> Result<()> {
        ui::warn(&self.table());
        let failed = self.done.iter().filter_map(|step| Some((step.name, step.failure.as_ref()?)));
        let reasons: Vec<String> = failed.map(|(name, why)| format!("\n{name}: {why}")).collect();
        let count = self.done.len();
        if reasons.is_empty() {
            ui::step(&format!("{command}: all {count} steps passed"));
            return Ok(());
        }
        bail!("{command}: {} of {count} steps failed:{}", reasons.len(), reasons.concat())
    }

    fn table(&self) -> String {
        let line = |took: Duration, name: &str, result: &str| {
            let seconds = took.as_secs();
            format!("\n{:>4} min {:>2} s  {name}{result}", seconds / 60, seconds % 60)
        };
        let lines = self.done.iter().map(|step| {
            line(step.took, step.name, if step.failure.is_some() { ": FAILED" } else { "" })
        });
        let total = self.done.iter().map(|step| step.took).sum();
        lines.chain([line(total, "total", "")]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, Step, Steps};
    use anyhow::anyhow;

    #[test]
    fn one_failed_step_fails_the_command_and_is_named() {
        let mut steps = Steps::default();
        assert_eq!(steps.run("a", || Ok(1)), Some(1));
        assert_eq!(steps.run("b", || Err::<(), _>(anyhow!("x"))), None);
        steps.run("c", || Ok(()));
        let error = steps.conclude("test").expect_err("b failed");
        assert_eq!(error.to_string(), "test: 1 of 3 steps failed:\nb: x");

        let mut steps = Steps::default();
        steps.run("a", || Ok(()));
        steps.conclude("test").expect("nothing failed");
    }

    #[test]
    fn the_table_has_the_time_of_each_step_and_their_sum() {
        let step =
            |name, seconds, failure| Step { name, took: Duration::from_secs(seconds), failure };
        let done = vec![step("build", 754, None), step("tests", 9, Some("x".to_owned()))];
        let expected = "\n  12 min 34 s  build\n   0 min  9 s  tests: FAILED\n  12 min 43 s  total";
        assert_eq!(Steps { done }.table(), expected);
    }
}
